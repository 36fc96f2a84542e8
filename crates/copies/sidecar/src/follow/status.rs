//! Probes the followed cluster, and describes the replica's state for `endpoint status`.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::maintenance::AlarmType;
use api::sidecar::MemberState;
use api::status_lines::{ReplicaNote, ReplicaStatus};
use api::{Code, Result};
use tokio::sync::watch;

use super::leader::fed_by_nobody;
use super::source::Source;
use crate::member::{Member, lock};
use crate::runtime::{sleep, timeout};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A member that needs longer for a probe is frozen or has no majority, and the next one is tried.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The parts of the status that are not in the replicated state.
pub(super) struct Report {
    /// The lag as text.
    lag: String,
    /// The id of the leader, if it runs without `--follow`.
    pub(super) idle_leader: Option<u64>,
    /// The result of the last comparison.
    pub(super) comparison: String,
    /// The error that has interrupted the replicator.
    pub(super) interruption: Option<String>,
    /// The reason why the users could not be brought up to date.
    pub(super) users: Option<String>,
    /// The progress in loading a backup of the followed cluster.
    pub(super) loading: Option<String>,
    /// The ids under which the followed cluster has the alarm CORRUPT.
    alarms: Vec<u64>,
}

impl Default for Report {
    fn default() -> Self {
        Self {
            lag: "is not connected yet".into(),
            idle_leader: None,
            comparison: "not compared".into(),
            interruption: None,
            users: None,
            loading: None,
            alarms: Vec::new(),
        }
    }
}

impl Report {
    /// Says how far behind this member is, and why if nobody feeds it. Errors use this, too.
    fn progress(&self) -> String {
        match self.idle_leader {
            Some(id) => format!("{}. It {}", fed_by_nobody(id), self.lag),
            None => self.lag.clone(),
        }
    }
}

/// The status of the replica, to which all its parts report.
pub(super) struct Status {
    source: Arc<Source>,
    member: Arc<Member>,
    report: Mutex<Report>,
    /// Whether the followed cluster has not answered the last probe.
    is_source_down: watch::Sender<bool>,
}

impl Status {
    pub(super) fn new(source: Arc<Source>, member: Arc<Member>) -> Self {
        Self { source, member, report: <_>::default(), is_source_down: <_>::default() }
    }

    /// Measures how far behind this member is, and leaves a member that does not answer.
    pub(super) async fn probe_source(&self) -> Infallible {
        loop {
            let probe = timeout(PROBE_TIMEOUT, self.probe()).await;
            let probe = probe.unwrap_or_else(|| Err(self.source.no_answer()));
            let is_down = probe.as_ref().is_err_and(|error| {
                !matches!(
                    error.code(),
                    Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated
                )
            });
            if is_down {
                self.source.fail_over();
            }
            self.is_source_down.send_replace(is_down);
            self.member.host.set_follow_lag(probe.as_ref().ok().map(|(behind, _)| *behind));
            self.update(|report| match probe {
                Ok((behind, alarms)) => {
                    (report.lag, report.alarms) = (format!("is {behind} revisions behind"), alarms);
                }
                Err(error) => report.lag = format!("does not know how far behind it is: {error}"),
            });
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Returns the lag in revisions, and the ids of the alarms CORRUPT.
    async fn probe(&self) -> Result<(i64, Vec<u64>)> {
        let source = &self.source;
        let (_, newest, status) =
            tokio::try_join!(source.fetch_auth_enabled(), source.newest(), source.status())?;
        // Take the alarms from the status, because etcd writes each request for them to its log.
        let corrupt = status.alarms().into_iter().filter(|it| it.alarm() == AlarmType::Corrupt);
        let alarms = corrupt.map(|alarm| alarm.member_id).collect();
        Ok(((newest - self.member.reached()).max(0), alarms))
    }

    pub(super) fn is_source_down(&self) -> bool {
        *self.is_source_down.borrow()
    }

    pub(super) async fn until_source_is_down(&self) {
        // This cannot fail, because `self` owns the sender.
        let _ = self.is_source_down.subscribe().wait_for(|is_down| *is_down).await;
    }

    /// Whether the leader ran without `--follow` when it was last asked.
    pub(super) fn is_unfed(&self) -> bool {
        lock(&self.report).idle_leader.is_some()
    }

    /// See [`Report::progress`].
    pub(super) fn progress(&self) -> String {
        lock(&self.report).progress()
    }

    /// Changes the status, and passes its line to the member.
    pub(super) fn update(&self, update: impl FnOnce(&mut Report)) {
        let mut report = lock(&self.report);
        update(&mut report);
        let MemberState { follows, cluster, followed, is_finishing, differs_at, .. } =
            self.member.state();
        if follows == Some(false) {
            return;
        }

        let mut notes = vec![ReplicaNote::Other(match differs_at {
            0 => format!("{}; {}", report.progress(), report.comparison),
            revision => format!("differs at revision {revision}. {}", self.advice()),
        })];
        notes.extend(report.loading.clone().map(ReplicaNote::Other));
        if let Some(error) = report.interruption.as_ref().filter(|_| differs_at == 0) {
            notes.push(ReplicaNote::Other(format!("following is interrupted: {error}")));
        }
        if !self.source.settings.prefix.is_empty() {
            let prefix = String::from_utf8_lossy(&self.source.settings.prefix);
            notes.push(ReplicaNote::OnlyPrefix(format!("{prefix:?}")));
        }
        if is_finishing || report.alarms.contains(&cluster) {
            notes.push(ReplicaNote::Other(format!(
                "`follow finish` has begun and is not complete, so neither cluster may accept \
                 writes: run `kvorum ctl follow finish` again, or go back with `etcdctl alarm \
                 disarm` at cluster {followed:x}"
            )));
        } else if let Some(id) = report.alarms.first() {
            notes.push(ReplicaNote::Other(fenced_by_another(followed, *id)));
        }
        notes.extend(report.users.clone().map(ReplicaNote::UsersOutdated));

        let urls = self.source.settings.urls.clone();
        let line = ReplicaStatus::Following { urls, notes }.to_string();
        let is_unfed = report.idle_leader.is_some();
        self.member.update_status(|lines| (lines.follow, lines.is_unfed) = (line, is_unfed));
    }

    /// The choices of an operator whose replica differs from the followed cluster.
    pub(super) fn advice(&self) -> String {
        let command = |dir: &str| shlex::try_join(["mv", dir, &format!("{dir}.old")]).ok();
        let discard = match self.source.settings.data_dir.as_deref().and_then(command) {
            Some(command) => format!("run `{command}`"),
            None => "move its data away (`mv DIR DIR.old`, if it has a directory)".into(),
        };
        format!(
            "The replica serves no clients, and keeps its data, which may be the only good copy: \
             `kvorum ctl snapshot save` saves it, `kvorum ctl follow finish --force` makes it a \
             cluster of its own, and `kvorum ctl follow verify` compares again. \
             To load anew, stop each member of the replica, {discard}, and start it again"
        )
    }
}

pub(super) fn fenced_by_another(cluster: u64, id: u64) -> String {
    format!(
        "cluster {cluster:x} accepts no writes: it has the alarm CORRUPT under the id {id:x}, \
         from one of its members or from another replica that takes its place"
    )
}
