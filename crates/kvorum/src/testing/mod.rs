//! A cluster for tests, which fails on command.
//!
//! ```no_run
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), kvorum::Error> {
//! let cluster = kvorum::testing::Cluster::start().await?;
//! // Connect any client of etcd to `cluster.endpoints()`, and then:
//! let crashed = cluster.crash("leader").await?;
//! assert_ne!(cluster.leader().await?, crashed);
//! cluster.restart(&crashed).await?;
//! cluster.shutdown().await
//! # }
//! ```

// ```text
//  Cluster ─┐                       ┌─ Member ── thread: the library's server, on a `disk`
//  route  ──┼─► control ─► members ─┼─ Member          ▲          ▲
//  chaos  ──┘                       └─ Member ── ports ┘          └─ server::faults
//    ▲                                             └─ clients
//    └─ plan
// ```

mod chaos;
mod clients;
pub(crate) mod clusters;
mod control;
mod disk;
mod member;
mod members;
pub(crate) mod plan;
mod ports;
mod route;
mod settings;
mod tls;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use api::Bytes;
use faults::{Deviation, Fault, Lease, Scheduled};
use tokio::sync::oneshot;

pub(crate) use self::chaos::Kinds;
use self::control::Started;
pub use self::settings::ClusterBuilder;
use self::settings::Settings;
use self::tls::Certificates;
use crate::library::{Error, outcome};

/// The members of a cluster, unless it is given another number.
pub(crate) const MEMBERS: usize = 3;

/// Members in memory, on free ports of 127.0.0.1. They are named `m1`, `m2` and so on.
///
/// Where a fault takes a member, that is its name, `"leader"` or `"follower"`, and the fault
/// returns the name. Each fault returns when it has taken effect: the members of the majority have
/// a leader and serve, and the others know that they have none. A fault that is not possible, such
/// as freezing a member that is down, is an [`Error`].
///
/// The cluster has threads of its own, so it works with any executor. Dropping it stops the members
/// in the background.
pub struct Cluster {
    started: Started,
    certificates: Option<Certificates>,
    /// Dropping this stops the cluster.
    running: oneshot::Sender<()>,
    ended: oneshot::Receiver<anyhow::Result<()>>,
}

/// What has happened in a cluster.
pub(crate) struct Summary {
    pub(crate) has_client: bool,
    pub(crate) timeline: String,
    pub(crate) suspicions: String,
    /// The faults that came by themselves.
    pub(crate) steps: Vec<Scheduled>,
    /// What those have done to the clients.
    pub(crate) hits: faults::Hits,
    /// Those that have not hit their recorded calls in a replay, by their indexes.
    pub(crate) deviations: BTreeMap<usize, Deviation>,
    /// The faults that were armed, and never fired.
    pub(crate) unfired: Vec<String>,
}

#[allow(clippy::missing_errors_doc, reason = "the type says when a fault fails")]
impl Cluster {
    /// Starts three members, and waits until each can serve writes.
    pub async fn start() -> Result<Self, Error> {
        Self::builder().start().await
    }

    /// Begins to configure a cluster.
    pub fn builder() -> ClusterBuilder {
        ClusterBuilder::new()
    }

    /// The URLs for clients, that of `m1` first. They stay the same when a member restarts.
    #[must_use]
    pub fn endpoints(&self) -> &[String] {
        &self.started.endpoints
    }

    /// The URL for clients of the member with this name.
    pub fn endpoint(&self, name: &str) -> Result<&str, Error> {
        let Started { names, endpoints, .. } = &self.started;
        let index = names.iter().position(|other| other == name);
        let unknown = || Error(anyhow!("there is no member {name:?}; use {}", names.join(", ")));
        Ok(&endpoints[index.ok_or_else(unknown)?])
    }

    /// The URL to which other processes can send faults by HTTP.
    #[must_use]
    pub fn faults_url(&self) -> &str {
        &self.started.faults_url
    }

    /// The faults so far and the errors that clients were given, as lines of text.
    #[must_use]
    pub fn timeline(&self) -> String {
        self.started.faults.rules.lock().timeline.to_string()
    }

    /// Patterns in the traffic so far behind which there is often a bug of a client, as lines of
    /// text.
    #[must_use]
    pub fn suspicions(&self) -> String {
        self.started.faults.rules.lock().traffic.to_string()
    }

    /// The words of each [`lose_answer`](Self::lose_answer) that no write has met so far.
    #[must_use]
    pub fn unfired(&self) -> Vec<String> {
        self.started.faults.rules.lock().unfired()
    }

    /// With [TLS](ClusterBuilder::tls): the directory with `ca.crt`, `client.crt` and `client.key`.
    #[must_use]
    pub fn tls_dir(&self) -> Option<&Path> {
        self.certificates.as_ref().map(Certificates::dir)
    }

    /// URLs for one client, by which [`cut_client`](Self::cut_client) knows it.
    pub async fn endpoints_for(&self, client: &str) -> Result<Vec<String>, Error> {
        self.hit(Fault::Client(client.into())).await
    }

    /// The name of the leader. Waits during an election, and fails without a majority.
    pub async fn leader(&self) -> Result<String, Error> {
        self.hit_one(Fault::Find("leader".into())).await
    }

    /// The name of a member that follows the leader.
    pub async fn follower(&self) -> Result<String, Error> {
        self.hit_one(Fault::Find("follower".into())).await
    }

    /// Ends a member at once, as a power failure does. Its port refuses connections.
    pub async fn crash(&self, member: &str) -> Result<String, Error> {
        self.hit_one(Fault::Crash(member.into())).await
    }

    /// Starts a member again with what it had synced. Crashes it first if it runs.
    pub async fn restart(&self, member: &str) -> Result<String, Error> {
        self.hit_one(Fault::Restart(member.into())).await
    }

    /// Pauses a member, as SIGSTOP does. Its connections stay open, and it answers nothing.
    pub async fn freeze(&self, member: &str) -> Result<String, Error> {
        self.hit_one(Fault::Freeze(member.into())).await
    }

    /// Lets a frozen member go on.
    pub async fn thaw(&self, member: &str) -> Result<String, Error> {
        self.hit_one(Fault::Thaw(member.into())).await
    }

    /// Cuts the links of a member to all others. Clients still reach it.
    pub async fn isolate(&self, member: &str) -> Result<String, Error> {
        self.hit_one(Fault::Isolate(member.into())).await
    }

    /// Cuts the links between these members and the rest. Each `"follower"` is another one.
    pub async fn split(&self, members: &[&str]) -> Result<Vec<String>, Error> {
        if members.is_empty() {
            return Err(Error(anyhow!("split needs the members of one side")));
        }
        self.hit(Fault::Split(members.iter().map(|&member| member.into()).collect())).await
    }

    /// Delays each message on the links of a member, or on all links.
    pub async fn slow(
        &self,
        delay: Duration,
        member: Option<&str>,
    ) -> Result<Option<String>, Error> {
        Ok(self.hit(Fault::Slow(delay, member.map(Into::into))).await?.pop())
    }

    /// Lets nothing pass between the members and the client with this
    /// [name](Self::endpoints_for), or any one client. Its connections stay open.
    pub async fn cut_client(&self, client: Option<&str>) -> Result<(), Error> {
        self.hit(Fault::CutClient(client.map(Into::into))).await.map(drop)
    }

    /// Keeps the present state for [`rewind`](Self::rewind).
    pub async fn save(&self) -> Result<(), Error> {
        self.hit(Fault::Save).await.map(drop)
    }

    /// Restarts all members with the state at the last [`save`](Self::save), or at the start.
    /// Revisions go back, as after a restore from a backup.
    pub async fn rewind(&self) -> Result<(), Error> {
        self.hit(Fault::Rewind).await.map(drop)
    }

    /// Undoes [`isolate`](Self::isolate), [`split`](Self::split), [`slow`](Self::slow) and
    /// [`cut_client`](Self::cut_client).
    pub async fn heal(&self) -> Result<(), Error> {
        self.hit(Fault::Heal).await.map(drop)
    }

    /// Crashes the leader, and others until there is no majority. Returns their names.
    pub async fn lose_majority(&self) -> Result<Vec<String>, Error> {
        self.hit(Fault::LoseMajority).await
    }

    /// Starts and thaws all members, heals all links, disarms [`no_space`](Self::no_space) and
    /// [`lose_answer`](Self::lose_answer), and waits for a leader.
    pub async fn recover(&self) -> Result<(), Error> {
        self.hit(Fault::Recover).await.map(drop)
    }

    /// Ends a lease as if its time were over, and deletes its keys.
    pub async fn expire_lease(&self, id: i64) -> Result<(), Error> {
        self.hit(Fault::ExpireLease(Lease::of(id))).await.map(drop)
    }

    /// Compacts all history, so that open watches end as compacted. This adds two revisions.
    pub async fn compact(&self) -> Result<(), Error> {
        self.hit(Fault::Compact(Duration::ZERO)).await.map(drop)
    }

    /// Ends all tokens, so that users have to log in again.
    pub async fn end_tokens(&self) -> Result<(), Error> {
        self.hit(Fault::EndTokens).await.map(drop)
    }

    /// Closes the connections of the clients of a member, or of all members.
    pub async fn drop_connections(&self, member: Option<&str>) -> Result<Option<String>, Error> {
        Ok(self.hit(Fault::DropConnections(member.map(Into::into))).await?.pop())
    }

    /// Raises the alarm NOSPACE: puts and new leases are refused.
    pub async fn no_space(&self) -> Result<(), Error> {
        self.hit(Fault::NoSpace).await.map(drop)
    }

    /// Lets the next write of this key be applied, and answers it with `request timed out`.
    pub async fn lose_answer(&self, key: impl AsRef<[u8]>) -> Result<(), Error> {
        self.hit(Fault::LoseAnswer(Some(Bytes::copy_from_slice(key.as_ref())))).await.map(drop)
    }

    /// Stops the members, and waits until their ports are free.
    pub async fn shutdown(self) -> Result<(), Error> {
        drop(self.running);
        outcome(self.ended).await
    }

    pub(crate) fn summary(&self) -> Summary {
        let state = self.started.faults.rules.lock();
        Summary {
            has_client: state.has_client || !state.schedule.taken().is_empty(),
            timeline: state.timeline.to_string(),
            suspicions: state.traffic.to_string(),
            steps: state.schedule.taken().to_vec(),
            hits: state.schedule.hits().clone(),
            deviations: state.schedule.deviations(),
            unfired: state.unfired(),
        }
    }

    /// Starts the cluster's thread, and waits until the members are ready.
    async fn run(settings: Settings, certificates: Option<Certificates>) -> Result<Self, Error> {
        let ((running, stopped), (ready, started)) = (oneshot::channel(), oneshot::channel());
        let (end, ended) = oneshot::channel();
        // Sending fails if the `Cluster`, or the future of this function, has been dropped.
        let run = move || drop(end.send(control::run(settings, ready, stopped)));
        let thread = std::thread::Builder::new().name("kvorum cluster".into()).spawn(run);
        thread.context("cannot start a thread for the cluster").map_err(Error)?;
        let Ok(started) = started.await else {
            outcome(ended).await?;
            return Err(Error(anyhow!("the cluster has stopped before it was ready")));
        };
        Ok(Self { started, certificates, running, ended })
    }

    async fn hit(&self, fault: Fault) -> Result<Vec<String>, Error> {
        self.started.control.inject(fault).await.map_err(Error)
    }

    async fn hit_one(&self, fault: Fault) -> Result<String, Error> {
        Ok(self.hit(fault).await?.pop().expect("the fault names one member"))
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("endpoints", &self.endpoints()).finish_non_exhaustive()
    }
}
