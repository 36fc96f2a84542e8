//! Runs one member until Enter is pressed. With an argument, it keeps its data in that directory.
//!
//! ```sh
//! cargo run --bin one_member -- my-data
//! ```

use std::error::Error;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let builder = match std::env::args_os().nth(1) {
        Some(dir) => kvorum::Server::builder().data_dir(dir),
        None => kvorum::Server::builder().in_memory(),
    };
    let server = builder.start().await?;
    println!("Try: etcdctl --endpoints {} put greeting hello", server.client_url());
    println!("Press Enter to stop.");
    std::io::stdin().read_line(&mut String::new())?;
    Ok(server.shutdown().await?)
}
