//! Runs a cluster of three members in memory. Each Enter stops one of them.
//!
//! ```sh
//! cargo run --bin three_members
//! ```

use std::error::Error;
use std::io;
use std::net::TcpListener;

use kvorum::Server;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    // The members must know each other's peer URLs before they start.
    let peers = [("a", free_url()?), ("b", free_url()?), ("c", free_url()?)];
    let start = |(name, url): &(&str, String)| {
        Server::builder().name(name).peer_url(url).initial_cluster(peers.clone()).start()
    };
    let servers = tokio::try_join!(start(&peers[0]), start(&peers[1]), start(&peers[2]))?;
    let servers = <[Server; 3]>::from(servers);
    let endpoints = servers.each_ref().map(Server::client_url).join(",");
    println!("Try: etcdctl --endpoints {endpoints} endpoint status -w table");
    for server in servers {
        println!("Press Enter to stop the member at {}.", server.client_url());
        io::stdin().read_line(&mut String::new())?;
        server.shutdown().await?;
    }
    Ok(())
}

fn free_url() -> io::Result<String> {
    Ok(format!("http://{}", TcpListener::bind("127.0.0.1:0")?.local_addr()?))
}
