//! `gateway start`: forwards TCP connections to members, so that clients need to know only one
//! address. The bytes pass unchanged, TLS included.

use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use clap::{Args, Subcommand};
use futures_util::future::join_all;
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use units::duration::parse_duration;

use crate::log::USER_LOG;
use crate::transport::ACCEPT_BACKOFF;
use crate::transport::bind::{Listener, bind};
use crate::transport::settings::configure_tcp;
use crate::transport::url::ListenUrl;

/// The time after which a member that does not accept a connection counts as down.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The subcommands of `gateway`, as in etcd.
#[derive(Debug, Subcommand)]
pub(crate) enum GatewayCommand {
    /// Start the gateway
    Start,
}

/// Flags of `gateway start`. As with etcd, they may also precede `start`.
#[derive(Debug, Args)]
pub(crate) struct GatewayArgs {
    /// The address to listen on
    #[arg(long, global = true, value_name = "HOST:PORT", default_value = "127.0.0.1:23790")]
    listen_addr: String,
    /// Members to forward to, separated by commas
    #[arg(long, global = true, value_delimiter = ',', default_value = "127.0.0.1:2379")]
    endpoints: Vec<String>,
    /// How long to avoid a member that could not be reached, such as 1m0s
    #[arg(long, global = true, default_value = "1m0s", value_parser = parse_duration)]
    retry_delay: Duration,
}

/// A member, and the time until which it counts as down.
struct Member {
    address: String,
    down_until: Mutex<Option<Instant>>,
}

struct Members {
    all: Vec<Member>,
    next: AtomicUsize,
    retry_delay: Duration,
}

/// Forwards connections until the process ends.
pub(crate) async fn run(args: GatewayArgs) -> Result<()> {
    let mut all = Vec::new();
    for endpoint in &args.endpoints {
        let (_, address) =
            ctl::split_endpoint(endpoint).map_err(|why| anyhow!("--endpoints: {why}"))?;
        if !address.is_empty() {
            all.push(Member { address, down_until: Mutex::default() });
        }
    }
    let members: &'static Members = Box::leak(Box::new(Members {
        all,
        next: AtomicUsize::new(0),
        retry_delay: args.retry_delay,
    }));
    ensure!(!members.all.is_empty(), "--endpoints names no member");
    let url = ListenUrl::of_address("http", &args.listen_addr);
    let url = url.map_err(|why| anyhow!("--listen-addr: {why}"))?;
    let (urls, listeners) = bind("--listen-addr", &[url]).await?;
    let (_, address) = ctl::split_endpoint(&urls[0].to_string()).map_err(anyhow::Error::msg)?;
    tracing::info!(target: USER_LOG, "ready to proxy client requests at {address}");
    join_all(listeners.into_iter().map(|listener| members.accept(listener))).await;
    Ok(())
}

impl Members {
    async fn accept(&'static self, listener: Listener) {
        let Listener::Tcp { socket, .. } = listener else { return };
        loop {
            match socket.accept().await {
                Ok((client, _)) => drop(tokio::spawn(self.serve(client))),
                Err(error) => {
                    tracing::warn!("cannot accept a connection: {error}");
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    async fn serve(&self, mut client: TcpStream) {
        // If no member is up, the connection is closed, and the client tries again.
        let Some(mut member) = self.connect().await else { return };
        configure_tcp(&client);
        configure_tcp(&member);
        // After an error both connections are closed, so that both ends notice it.
        let _ = copy_bidirectional(&mut client, &mut member).await;
    }

    /// Connects to the next member that is up. Members that count as down are tried last.
    async fn connect(&self) -> Option<TcpStream> {
        let first = self.next.fetch_add(1, Ordering::Relaxed);
        let round_robin = (0..self.all.len()).map(|n| &self.all[(first + n) % self.all.len()]);
        let (up, down): (Vec<_>, Vec<_>) = round_robin.partition(|member| !member.is_down());
        for member in up.into_iter().chain(down) {
            if let Some(stream) = member.connect(self.retry_delay).await {
                return Some(stream);
            }
        }
        None
    }
}

impl Member {
    fn is_down(&self) -> bool {
        let down_until = *self.down_until.lock().unwrap_or_else(PoisonError::into_inner);
        down_until.is_some_and(|until| until > Instant::now())
    }

    async fn connect(&self, retry_delay: Duration) -> Option<TcpStream> {
        let why = match timeout(CONNECT_TIMEOUT, TcpStream::connect(&self.address)).await {
            Ok(Ok(stream)) => {
                self.set_down_until(None);
                return Some(stream);
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".into(),
        };
        tracing::warn!("{} cannot be reached: {why}", self.address);
        self.set_down_until(Some(Instant::now() + retry_delay));
        None
    }

    fn set_down_until(&self, until: Option<Instant>) {
        *self.down_until.lock().unwrap_or_else(PoisonError::into_inner) = until;
    }
}
