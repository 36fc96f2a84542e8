//! The hub has no member, so it forwards gRPC calls to the members at its relay. For each cluster
//! it registers there as a console: a client that also sees the members and their status. All calls
//! and watch streams for a cluster share that console's link.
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
use crate::calls::task::{TaskHandle, TaskRequest};
use crate::services::relay::{RelayHandle, RelayLink};
use crate::transport::link::Ended;
use crate::transport::queue::Outgoing;
use crate::transport::stop::Stop;

/// The limit on the clusters for which a hub forwards calls.
const MAX_CONSOLES: usize = 64;
/// The pause before a console registers again after the relay has closed its link.
const REGISTER_DELAY: Duration = Duration::from_millis(100);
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
    pub(crate) fn new(relay: RelayHandle, stop: Stop) -> Self {
        Self { relay, stop, tasks: Arc::default() }
    }

    /// A handle to the console of a cluster, which is started if necessary.
    pub(super) fn get_or_start(&self, cluster: &str) -> Result<TaskHandle, Status> {
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(task) = tasks.get(cluster) {
            return Ok(task.clone());
        }
        // The default cluster is served even if there are too many consoles.
        if tasks.len() >= MAX_CONSOLES && cluster != DEFAULT_CLUSTER {
            let text = format!("this hub serves {MAX_CONSOLES} clusters already");
            return Err(Status::resource_exhausted(text));
        }
        let (task, requests) = TaskHandle::new();
        tokio::spawn(run(cluster.to_owned(), self.relay.clone(), self.stop.clone(), requests));
        tasks.insert(cluster.to_owned(), task.clone());
        Ok(task)
    }
}

async fn run(
    cluster: String,
    relay: RelayHandle,
    mut stop: Stop,
    mut requests: mpsc::UnboundedReceiver<TaskRequest>,
) {
    let mut console_client = ConsoleClient::new();
    let mut leader_check = interval(CHECK_INTERVAL);
    leader_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while let Ok(mut link) = register(&cluster, &relay).await {
        loop {
            tokio::select! {
                // Requests wait in the channel until the relay has accepted the console.
                request = requests.recv(), if console_client.is_registered => match request {
                    Some(request) => console_client.handle_request(request),
                    None => return,
                },
                next = link.next() => match next {
                    // On shutdown, callers should get `Stopped`, not an error about missing
                    // members.
                    _ if stop.is_signaled() => return,
                    Some(Outgoing::Frame(frame)) => console_client.handle_frame(&frame),
                    Some(Outgoing::Close { reason, .. }) => {
                        console_client.handle_link_down(&reason);
                        break;
                    }
                    None => return,
                },
                () = console_client.wait_for_timer() => console_client.handle_timer(),
                _ = leader_check.tick() => console_client.end_leaderless_streams(),
                () = stop.signaled() => return,
            }
            if console_client.handle_output(&link).await.is_err() {
                return;
            }
        }
        // During the pause, fail requests at once with the relay's reason for closing the link.
        let mut pause = std::pin::pin!(sleep(REGISTER_DELAY));
        loop {
            tokio::select! {
                request = requests.recv() => match request {
                    Some(request) => console_client.handle_request(request),
                    None => return,
                },
                () = pause.as_mut() => break,
            }
            console_client.answer_all();
        }
    }
}

/// Opens a link to the relay, and registers there as a console.
async fn register(cluster: &str, relay: &RelayHandle) -> Result<RelayLink, Ended> {
    let link = relay.open(AccessPolicy::All).await?;
    let register = Register {
        cluster: cluster.to_owned(),
        build: String::new(),
        who: ClientKind::Console,
        key: None,
    };
    link.sender().send(Frame::Register(register).encode().into()).await?;
    Ok(link)
}
