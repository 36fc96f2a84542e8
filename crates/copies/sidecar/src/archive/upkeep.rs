//! The leader's work in the background, one task at a time: it checks that the archive can still be
//! restored, writes a new *full state* (a copy of the whole store), and deletes expired objects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use archive::{Catalog, RestorePoint, Retention, expired_objects, replacing_states};
use tokio::sync::oneshot;
use tracing::{info, warn};

use super::writer::{FullState, Writer};
use crate::member::Member;
use crate::runtime::{elapsed_since, now_ms};

/// A new full state is due once the changes since the previous state exceed both this size and the
/// size of the store.
const STATE_BYTES: u64 = 64 * 1024 * 1024;
/// A new full state is due after this time, if anything has changed.
const STATE_INTERVAL_MS: u64 = 24 * 60 * 60 * 1000;
/// For a member that sleeps, a new full state is due after this many objects with changes, because
/// each of its uploads lists them.
const STATE_CHANGES: usize = 1000;
const STATE_RETRY_MS: u64 = 60 * 60 * 1000;
/// How often the leader checks that its full state is still there: a lifecycle rule may remove it.
const CHECK_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// The limit on the objects that are held in memory while they are read back.
const READ_BYTES: u64 = 64 * 1024 * 1024;

pub(super) struct Upkeep {
    writer: Writer,
    keep: Option<Retention>,
    member: Arc<Member>,
    /// The state from which the newest moment is restored.
    state: FullState,
    /// Whether this leader has written or read that state and the changes after it.
    pub(super) is_verified: bool,
    /// The time after which the state counts as old.
    renew_ms: u64,
    checked_ms: u64,
    /// The size of the changes archived since the last full state.
    pub(super) changed_bytes: u64,
    /// Receives the outcome of the running task. Dropping it cancels the task.
    task: Option<oneshot::Receiver<Outcome>>,
}

enum Outcome {
    /// The reason why the newest moment cannot be restored, if there is one.
    Checked(Result<Option<String>>),
    Renewed(Result<FullState>),
}

impl Upkeep {
    pub(super) fn new(
        mut writer: Writer,
        keep: Option<Retention>,
        member: Arc<Member>,
        state: FullState,
    ) -> Self {
        writer.archive.memory_bytes = writer.archive.memory_bytes.min(READ_BYTES);
        let renew_ms = state.marker.time_ms + STATE_INTERVAL_MS;
        Self {
            writer,
            keep,
            member,
            state,
            is_verified: Default::default(),
            renew_ms,
            checked_ms: Default::default(),
            changed_bytes: Default::default(),
            task: Default::default(),
        }
    }

    /// Continues with a state that this leader has just written.
    pub(super) fn adopt(&mut self, state: FullState) {
        info!(revision = state.name.revision, "the archive has a full state");
        (self.state, self.is_verified, self.task) = (state, true, None);
        (self.renew_ms, self.checked_ms) = (state.marker.time_ms + STATE_INTERVAL_MS, now_ms());
    }

    /// Collects the outcome of a task, or starts one that is due. Returns the reason if the newest
    /// moment has turned out not to be restorable.
    pub(super) fn tick(&mut self, store_bytes: u64) -> Option<String> {
        let Some(task) = &mut self.task else {
            self.start_due_task(store_bytes);
            return None;
        };
        let outcome = task.try_recv().ok()?;
        self.task = None;
        match outcome {
            Outcome::Checked(Ok(None)) => self.is_verified = true,
            Outcome::Checked(Ok(fault)) => return fault,
            Outcome::Checked(Err(error)) => warn!("cannot check the archive: {error:#}"),
            Outcome::Renewed(Ok(state)) => self.adopt(state),
            Outcome::Renewed(Err(error)) => {
                (self.renew_ms, self.changed_bytes) =
                    (now_ms() + STATE_RETRY_MS, self.changed_bytes.max(1));
                warn!("cannot archive a new full state; changes are still archived: {error:#}");
            }
        }
        None
    }

    /// The upkeep of a member that sleeps: writes a full state if one is due, and with each new
    /// state deletes what has expired. `changes` counts the objects after the last state.
    pub(super) async fn run_once(&self, changes: usize, has_new_state: bool) {
        let Writer { archive, cluster, .. } = &self.writer;
        let is_due =
            self.changed_bytes > 0 && (now_ms() > self.renew_ms || changes >= STATE_CHANGES);
        let mut keep = self.keep;
        // Earlier histories go first: a time whose state has expired must not be sought in them.
        if let Some(retention) = keep.filter(|_| is_due || has_new_state)
            && let Err(error) = archive.delete_predecessors(cluster, &retention).await
        {
            warn!("cannot delete an expired history from the archive: {error:#}");
            keep = None;
        }
        if is_due && let Err(error) = renew(&self.writer, &self.member, keep).await {
            warn!("cannot archive a new full state; changes are still archived: {error:#}");
        }
    }

    fn start_due_task(&mut self, store_bytes: u64) {
        let (writer, member, keep) = (self.writer.clone(), self.member.clone(), self.keep);
        let is_old = self.changed_bytes > 0 && now_ms() > self.renew_ms;
        if is_old || self.changed_bytes > store_bytes.max(STATE_BYTES) {
            self.changed_bytes = 0;
            self.spawn(async move { Outcome::Renewed(renew(&writer, &member, keep).await) });
        } else if elapsed_since(self.checked_ms) >= CHECK_INTERVAL {
            self.checked_ms = now_ms();
            let (state, is_verified) = (self.state, self.is_verified);
            self.spawn(async move { Outcome::Checked(check(&writer, state, is_verified).await) });
        }
    }

    fn spawn(&mut self, work: impl Future<Output = Outcome> + Send + 'static) {
        let (mut done, outcome) = oneshot::channel();
        self.task = Some(outcome);
        self.member.spawn(async move {
            tokio::select! {
                biased;
                () = done.closed() => {}
                outcome = work => drop(done.send(outcome)),
            }
        });
    }
}

/// Says why the newest moment cannot be restored; `None` if it can. Objects that are verified
/// already are not read again.
async fn check(writer: &Writer, state: FullState, is_verified: bool) -> Result<Option<String>> {
    if !writer.is_listed(state).await? {
        return Ok(Some(format!("objects of {} are missing", state.name)));
    }
    if is_verified {
        return Ok(None);
    }
    let Writer { archive, cluster, .. } = writer;
    let mut catalog = archive.catalog(cluster, RestorePoint::Revision(state.name.revision)).await?;
    catalog.changes = catalog.changes_after(state.name.revision).to_vec();
    catalog.states = vec![(state.name, state.marker)];
    let report = archive.verify(cluster, &catalog, drop).await?;
    Ok((!report.survey.reaches_end).then(|| report.faults.into_iter().next().unwrap_or_default()))
}

async fn renew(writer: &Writer, member: &Member, keep: Option<Retention>) -> Result<FullState> {
    let (state, _) = writer.write_state(member).await?;
    if let Some(keep) = keep
        && let Err(error) = delete_expired(writer, &keep).await
    {
        warn!("cannot delete expired objects from the archive: {error:#}");
    }
    Ok(state)
}

/// Deletes the objects that the policy no longer needs, after it has read back the states that
/// replace them. A state that is not whole replaces nothing.
async fn delete_expired(writer: &Writer, keep: &Retention) -> Result<()> {
    let Writer { archive, cluster, .. } = writer;
    let mut catalog = archive.catalog(cluster, RestorePoint::Revision(0)).await?;
    let (now_ms, mut whole) = (now_ms(), BTreeSet::new());
    loop {
        let unread = replacing_states(&catalog, keep, now_ms).difference(&whole).last().copied();
        let Some((state, marker)) = unread else { break };
        let objects: Catalog = catalog.objects_of(state, marker).collect();
        match archive.verify(cluster, &objects, drop).await?.faults.first() {
            None => drop(whole.insert((state, marker))),
            Some(fault) => {
                warn!("older objects of the archive are kept in place of {state}: {fault}");
                catalog.states.retain(|&(other, _)| other != state);
                catalog.pieces.retain(|&(other, _)| other != state);
            }
        }
    }
    archive.remove_all(cluster, expired_objects(&catalog, keep, now_ms)).await
}
