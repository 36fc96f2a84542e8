//! The hub's consoles. The hub has one for each cluster that clients use. All gRPC calls and watch
//! streams for the cluster share the console's link to the relay.
//!
//! ```text
//!  Put ───┐ TaskRequest ┌──────────┐ Frame::Client ┌───────┐
//!  Range ─┼────────────►│ one task ├──────────────►│ relay │◄──► a member
//!  Watch ─┘◄────────────┤          │◄──────────────┤       │
//!           answers     └──────────┘ Frame::Server └───────┘
//! ```

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::frame::{ClientKind, Frame, Register};
use relay::AccessPolicy;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tonic::Status;

use super::DEFAULT_CLUSTER;
use super::console_client::ConsoleClient;
use crate::net::link::Ended;
use crate::net::queue::Outgoing;
use crate::net::relay::{RelayHandle, RelayLink};
use crate::net::stop::Stop;
use crate::net::task::{TaskHandle, TaskRequest};

/// The most clusters that a hub serves.
const CONSOLES: usize = 64;
/// The pause before a console registers again after the relay has closed its link.
const ATTACH_PAUSE: Duration = Duration::from_millis(100);
/// The interval at which a console checks whether there has been no leader for too long.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// All consoles, by cluster.
#[derive(Clone)]
pub(crate) struct Consoles {
    relay: RelayHandle,
    stop: Stop,
    tasks: Arc<Mutex<BTreeMap<String, TaskHandle>>>,
}

impl Consoles {
    /// Starts without consoles.
    pub(crate) fn new(relay: RelayHandle, stop: Stop) -> Self {
        Self { relay, stop, tasks: Arc::default() }
    }

    /// A handle to the console of a cluster, which is started if necessary.
    pub(super) fn of(&self, cluster: &str) -> Result<TaskHandle, Status> {
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(task) = tasks.get(cluster) {
            return Ok(task.clone());
        }
        // The default cluster is served even if there are too many consoles.
        if tasks.len() >= CONSOLES && cluster != DEFAULT_CLUSTER {
            let text = format!("this hub serves {CONSOLES} clusters already");
            return Err(Status::resource_exhausted(text));
        }
        let (task, asks) = TaskHandle::new();
        tokio::spawn(run(cluster.to_owned(), self.relay.clone(), self.stop.clone(), asks));
        tasks.insert(cluster.to_owned(), task.clone());
        Ok(task)
    }
}

async fn run(
    cluster: String,
    relay: RelayHandle,
    mut stop: Stop,
    mut asks: mpsc::UnboundedReceiver<TaskRequest>,
) {
    let mut console_client = ConsoleClient::new();
    let mut look = interval(CHECK_INTERVAL);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while let Ok(mut link) = attach(&cluster, &relay).await {
        loop {
            tokio::select! {
                // Requests wait in the channel until the relay has answered.
                ask = asks.recv(), if console_client.attached => match ask {
                    Some(ask) => console_client.take(ask),
                    None => return,
                },
                next = link.next() => match next {
                    // The process is stopping, so callers get this as the reason, and not that
                    // there are no members.
                    _ if stop.is_ordered() => return,
                    Some(Outgoing::Frame(frame)) => console_client.handle(&frame),
                    Some(Outgoing::Close { reason, .. }) => {
                        console_client.down(&reason);
                        break;
                    }
                    None => return,
                },
                () = console_client.wake() => console_client.wake_up(),
                _ = look.tick() => console_client.look_for_leader(),
                () = stop.ordered() => return,
            }
            if console_client.handle_output(&link).await.is_err() {
                return;
            }
        }
        // Without a link, requests fail at once with the relay's reason.
        let mut pause = std::pin::pin!(sleep(ATTACH_PAUSE));
        loop {
            tokio::select! {
                ask = asks.recv() => match ask {
                    Some(ask) => console_client.take(ask),
                    None => return,
                },
                () = pause.as_mut() => break,
            }
            console_client.answer_all();
        }
    }
}

/// Opens a link to the relay, and registers there as a console.
async fn attach(cluster: &str, relay: &RelayHandle) -> Result<RelayLink, Ended> {
    let link = relay.open(AccessPolicy::All).await?;
    let register =
        Register { cluster: cluster.to_owned(), build: String::new(), who: ClientKind::Console };
    link.sender().send(Frame::Register(register).encode().into()).await?;
    Ok(link)
}
