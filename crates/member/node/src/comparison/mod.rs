//! Members compare their data at a *checkpoint*: a log entry after which all of them must have the
//! same revision, compact revision, keys, leases and users.
//!
//! ```text
//!  a start, a join, a snapshot ──► leader ──► checkpoint in the log ──► each hashes its store,
//!  an upgrade, the flags' times ─────┘                                   while writes go on
//!                                                                           │ Compared
//!  as a majority of the voters ──► goes on                                  ▼
//!  unlike such a majority ───────► stops, and keeps its data   ◄── each judges only itself
//!  no such majority ─────────────► reports a difference, and tries again later
//! ```
//!
//! No checkpoint reaches a member whose committed entries the leader lacks or contradicts. It asks
//! for one all the same, and a leader that has a majority refuses it. Until then it ignores that
//! leader, so that members whose logs agree can elect another. Before a snapshot replaces data that
//! is not confirmed, the histories of both are compared.
//!
//! A member that is down, has skipped the entry by a snapshot, or has compacted before its hash was
//! complete, is *not compared*. [`comparer`] has the exchange.

pub(crate) mod comparer;

use std::collections::VecDeque;

use api::frame::Fingerprint;
use api::identity::RaftId;
use api::status_lines::COMPARED;
use litemap::LiteMap;
use mvcc::HashCursor;
use sha2::{Digest, Sha256};

use crate::clock::Time;
use crate::consensus::log::LogPosition;
use crate::formation::beginning::first_u64;
use crate::host::config::Timing;
use crate::state::level::Checkpoint;
use crate::state::membership::Members;
use crate::state::replicated::Replicated;

/// The number of its own fingerprints that a member keeps for peers that hash more slowly.
const FINGERPRINTS_KEPT: usize = 16;

/// The first and the longest pause after a comparison that has not confirmed this member's data.
const RETRY_MS: (u64, u64) = (5000, 300_000);

/// The reason with which a leader refuses a member whose log does not fit.
pub(crate) const OTHER_HISTORY: &str = "its log has committed entries that a majority of the \
    voters lacks, so their directories were rolled back. This member has stopped, and keeps its \
    directory as it is. To go on with the data of the others, remove it, add it again, and start \
    it with an empty directory";

/// What a comparison means for this member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A majority of the voters has the same data.
    Confirmed,
    /// A majority of the voters agrees on other data.
    Outvoted,
    /// No majority of the voters is known to agree.
    Undecided,
}

/// The result of a comparison. Members are listed by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The index of the checkpoint.
    pub index: u64,
    /// This member's revision at the checkpoint.
    pub revision: i64,
    /// What the comparison means for this member.
    pub verdict: Verdict,
    /// The other members with the same data.
    pub equal: Vec<String>,
    /// The members with other data.
    pub different: Vec<String>,
    /// The voters that have not said what they have.
    pub not_compared: Vec<String>,
}

/// One comparison, as this member takes part in it.
pub(crate) struct Round {
    pub(crate) index: u64,
    pub(crate) checkpoint: Checkpoint,
    /// The voters at the checkpoint.
    pub(crate) voters: Vec<RaftId>,
    /// This member's fingerprint. It lacks its hash while there is a `cursor`.
    pub(crate) own: Fingerprint,
    pub(crate) cursor: Option<HashCursor>,
    pub(crate) others: LiteMap<RaftId, Fingerprint>,
    pub(crate) began_at: Time,
    /// The time of the hash's last step.
    pub(crate) stepped_at: Time,
    /// The longest time between two steps, if that exceeds a heartbeat. A frozen member does not
    /// hash, so this time says nothing about how long the others need.
    pub(crate) pause_ms: u64,
    /// The time after which voters that have not answered count as not compared.
    pub(crate) deadline: Time,
    /// The time at which this member last sent its fingerprint to those voters.
    pub(crate) sent_at: Time,
    /// The members for which this one has raised an alarm; 0 is the whole cluster.
    pub(crate) alarms: Vec<u64>,
}

impl Round {
    /// The fingerprint that a majority of the voters has.
    pub(crate) fn majority(&self, me: RaftId) -> Option<Fingerprint> {
        let of = |id: &RaftId| if *id == me { Some(&self.own) } else { self.others.get(id) };
        let known = || self.voters.iter().filter_map(of);
        let has_majority = |one: &&Fingerprint| {
            known().filter(|other| other == one).count() > self.voters.len() / 2
        };
        known().find(has_majority).copied()
    }

    /// The other voters whose fingerprints are not known.
    pub(crate) fn missing(&self, me: RaftId) -> impl Iterator<Item = RaftId> {
        self.voters.iter().copied().filter(move |id| *id != me && !self.others.contains_key(id))
    }

    /// Whether this member still hashes, or waits for voters.
    pub(crate) fn is_open(&self, me: RaftId, now: Time) -> bool {
        self.cursor.is_some() || now < self.deadline && self.missing(me).next().is_some()
    }
}

/// The state of this member's comparisons.
#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) round: Option<Round>,
    pub(crate) outcome: Option<Outcome>,
    /// Whether no majority has confirmed the data since this member or a peer has started again.
    pub(crate) is_start_unchecked: bool,
    /// The time at which this member has last learned of a peer's restart.
    pub(crate) peer_restarted_at: Time,
    /// Whether this member is no guest, and it or a peer has started again.
    pub(crate) compares_after_start: bool,
    /// The leaders whose logs contradict an entry that is committed here, each with the time until
    /// which raft gets none of its messages.
    pub(crate) conflicts: LiteMap<RaftId, Time>,
    /// The time at which these leaders are next told of that.
    pub(crate) report_at: Time,
    /// The message for the user about the last of them, until this member follows a majority again.
    pub(crate) conflict: Option<String>,
    /// This member's last fingerprints, with the indexes of their checkpoints.
    fingerprints: VecDeque<(u64, Fingerprint)>,
    /// The last entry of the log at the start.
    last_at_start: LogPosition,
    /// The time until which clients may wait for the comparison after the start.
    pub(crate) start_deadline: Time,
    /// The time before which this member asks for no checkpoint.
    pub(crate) ask_at: Time,
    retries: u32,
    /// As the leader: the highest index that a member had applied when it asked for a checkpoint.
    pub(crate) requested: Option<u64>,
    /// As the leader: the term and the index of the last checkpoint that it has proposed.
    pub(crate) proposed: (u64, u64),
    /// The times of the last periodic checks: of all data, and for a new compaction.
    pub(crate) checked_at: (Time, Time),
    /// The compact revision at the last check that could raise an alarm.
    pub(crate) checked_compaction: i64,
}

impl Comparison {
    /// Whether a round has no outcome yet, or a conflict has to be reported.
    pub(crate) fn needs_ticks(&self, me: RaftId, now: Time) -> bool {
        let is_judged = |index| self.outcome.as_ref().is_some_and(|it| it.index == index);
        self.round.as_ref().is_some_and(|round| round.is_open(me, now) || !is_judged(round.index))
            || self.is_start_unchecked
            || !self.conflicts.is_empty()
    }

    pub(crate) fn new(
        last_at_start: LogPosition,
        now: Time,
        timing: Timing,
        compares: bool,
    ) -> Self {
        Self {
            is_start_unchecked: compares,
            compares_after_start: compares,
            last_at_start,
            start_deadline: now + timing.request_ms(),
            checked_at: (now, now),
            ..Self::default()
        }
    }

    /// Asks for a comparison because a peer has started again, perhaps on an older state of its
    /// disk. The peer's own comparison may have missed this member; if not, it serves for both.
    pub(crate) fn handle_peer_restart(&mut self, now: Time) {
        (self.is_start_unchecked, self.compares_after_start) = (true, true);
        (self.peer_restarted_at, self.ask_at, self.retries) = (now, now, 0);
    }

    /// Whether an entry was in the log at the start. A new leader may overwrite the end of that log
    /// with entries of a later term.
    pub(crate) fn is_replayed(&self, entry: LogPosition) -> bool {
        entry.index <= self.last_at_start.index && entry.term <= self.last_at_start.term
    }

    /// Whether this member has just started, and is in a hurry to compare its data.
    pub(crate) fn is_starting(&self, now: Time) -> bool {
        self.is_start_unchecked && now < self.start_deadline
    }

    /// Whether a majority of the voters had this member's data in the last comparison, even if
    /// others have yet to answer.
    pub(crate) fn is_confirmed(&self, me: RaftId) -> bool {
        let hashed = self.round.as_ref().filter(|round| round.cursor.is_none());
        hashed.is_some_and(|round| round.majority(me) == Some(round.own))
            || self.outcome.as_ref().is_some_and(|outcome| outcome.verdict == Verdict::Confirmed)
    }

    pub(crate) fn is_hashing(&self) -> bool {
        self.round.as_ref().is_some_and(|round| round.cursor.is_some())
    }

    /// Records that a member wants a checkpoint after the entry `applied`.
    pub(crate) fn request(&mut self, applied: u64) {
        self.requested = self.requested.max(Some(applied));
    }

    /// Drops all that concerns a store which a snapshot has replaced.
    pub(crate) fn forget_store(&mut self) {
        (self.round, self.outcome) = (None, None);
        (self.ask_at, self.retries) = (Time::default(), 0);
    }

    pub(crate) fn keep(&mut self, index: u64, fingerprint: Fingerprint) {
        if self.fingerprints.len() >= FINGERPRINTS_KEPT {
            self.fingerprints.pop_front();
        }
        self.fingerprints.push_back((index, fingerprint));
    }

    pub(crate) fn fingerprint_at(&self, index: u64) -> Option<Fingerprint> {
        self.fingerprints.iter().find(|(at, _)| *at == index).map(|(_, fingerprint)| *fingerprint)
    }

    /// Delays this member's next request, for twice as long as the last time.
    pub(crate) fn back_off(&mut self, now: Time) {
        // A member that catches up after its start meets old checkpoints, which often fail.
        if self.is_starting(now) {
            return;
        }
        let (first, longest) = RETRY_MS;
        self.ask_at = now + (first << self.retries.min(8)).min(longest);
        self.retries += 1;
    }

    /// Whether another member has other data, and no majority has said whose is right.
    pub(crate) fn is_disputed(&self) -> bool {
        self.outcome.as_ref().is_some_and(Outcome::is_disputed)
    }

    /// Whether the data is disputed by a member that has not been removed since.
    pub(crate) fn is_disputed_among(&self, members: &Members) -> bool {
        let mut different = self.outcome.iter().flat_map(|outcome| &outcome.different);
        self.is_disputed() && different.any(|name| members.iter().any(|m| m.name == *name))
    }

    /// The line for the member's status, if its data is disputed.
    pub(crate) fn dispute(&self) -> Option<String> {
        self.outcome
            .as_ref()
            .filter(|outcome| outcome.is_disputed())
            .map(|o| format!("kvorum: {o}"))
            .or_else(|| self.conflict.as_ref().map(|text| format!("kvorum: {text}")))
    }
}

impl Outcome {
    pub(crate) fn is_disputed(&self) -> bool {
        self.verdict == Verdict::Undecided && !self.different.is_empty()
    }
}

/// The result for the user, with what to do.
impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{COMPARED}{}", self.revision)?;
        let parts = [
            ("differs from that of", &self.different),
            ("equals that of", &self.equal),
            ("was not compared with that of", &self.not_compared),
        ];
        let parts = parts.iter().filter(|(_, names)| !names.is_empty());
        for (count, (relation, names)) in parts.enumerate() {
            let separator = if count == 0 { "" } else { "; it" };
            write!(f, "{separator} {relation} {}", names.join(", "))?;
        }
        f.write_str(match self.verdict {
            _ if self.different.is_empty() => "",
            Verdict::Confirmed => ". A majority of the voters has this member's data",
            Verdict::Outvoted => {
                ". A majority of the voters agrees on other data, so this member has stopped, and \
                 keeps its directory as it is. Remove it, add it again, and start it with an empty \
                 directory"
            }
            Verdict::Undecided => {
                ". No majority of the voters agrees, so all go on. Compare them with `kvorum ctl \
                 diff`, and remove the members whose data is wrong"
            }
        })
    }
}

/// The fingerprint of the state, without its hash. It leaves out what the members of one etcd may
/// store differently: the hashes of passwords, the auth revision, and the TTLs of leases.
pub(crate) fn fingerprint(state: &Replicated) -> Fingerprint {
    let mut hash = Sha256::new();
    state.store.leases().for_each(|(id, _)| hash.update(id.to_be_bytes()));
    let mut auth = state.users.stored();
    auth.revision = 0;
    auth.users.iter_mut().for_each(|user| (user.password, user.options) = <_>::default());
    hash.update(api::Message::encode_to_vec(&auth));
    let revision = state.store.revision();
    let compact_revision = state.store.compact_revision();
    Fingerprint { revision, compact_revision, hash: 0, unversioned: first_u64(hash) }
}
