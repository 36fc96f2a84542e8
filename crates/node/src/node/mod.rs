//! The node: dispatches each input from its host (the code that does the I/O), and runs all
//! components in *turns*, rounds with a limited amount of work.

mod apply;
mod bootstrap;
mod jobs;
mod leader;
mod level;
mod life;
mod links;
mod logins;
mod propose;
mod reconfigure;
mod reports;
mod requests;
mod sidecar;
mod snapshots;
mod space;
mod time;
#[cfg(feature = "testing")]
mod view;
mod voting;
mod waits;

use std::collections::VecDeque;

use api::Result;
use api::frame::PeerBody;
use api::identity::{ClusterId, Formation, RaftId};
use api::session::{Answer, ClientMessage, Hold, ServerMessage};
use mvcc::base::SharedBase;
use mvcc::{Budget, Store, Watchers};
use raft::eraftpb::{ConfState, Message, MessageType};
use wal::Recovered;

use crate::alarms::Alarms;
use crate::applied_state::AppliedState;
use crate::auth::{Passwords, SecretRng, Tokens, Users};
use crate::bootstrap::Bootstrap;
use crate::caller::{Caller, Origin};
use crate::clock::Clock;
use crate::committed::Committed;
use crate::config::{Config, LinkId, StartError, check_config};
use crate::followed::Followed;
use crate::header_fields::HeaderFields;
use crate::identity::{Identity, raft_start, stored};
use crate::io::{Input, Output};
use crate::leader_requests::LeaderRequests;
use crate::leases::Leases;
use crate::level::Level;
use crate::log::LogPosition;
use crate::membership::Members;
use crate::outbox::{OnDurable, Outbox};
use crate::paged_read::PagedRead;
use crate::peers::Peers;
use crate::phase::Phase;
use crate::proposals::Proposals;
use crate::raft_node::{RaftNode, RaftStart};
use crate::read::Reads;
use crate::rng::{Rng, mix_all};
use crate::scheduler::StoreScheduler;
use crate::sessions::Sessions;
use crate::snapshots::Snapshots;
use crate::space::Space;
use crate::status::Reporter;
use crate::waits::Wait;

/// Counting keys in the background gets this fraction of a turn's read budget. The share is small,
/// because no caller waits for the count.
const KEY_COUNT_BUDGET_DIVISOR: usize = 8;

/// One running member.
pub struct Node {
    config: Config,
    identity: Identity,
    phase: Phase,
    clock: Clock,
    rng: Rng,
    secret: SecretRng,
    peers: Peers,
    bootstrap: Bootstrap,
    /// `None` before [`Phase::Running`].
    raft: Option<RaftNode>,
    /// The state from which raft starts; `None` once it has started.
    raft_start: Option<RaftStart>,
    state: State,
    scheduler: StoreScheduler,
    snapshots: Snapshots,
    space: Space,
    waits: Vec<Wait<Self>>,
    passwords: Passwords,
    outbox: Outbox,
    reporter: Reporter,
    sidecar: sidecar::Sidecar,
    /// Whether leases never expire: see [`Self::freeze_leases`].
    has_frozen_leases: bool,
}

/// The replicated state, and the clients' requests that wait for it.
struct State {
    store: Store,
    alarms: Alarms,
    users: Users,
    /// Empty until the cluster has formed.
    members: Members,
    followed: Followed,
    /// Not replicated: each member derives the tokens from the logins that it applies.
    tokens: Tokens,
    level: Level,
    /// The index of the last applied entry.
    applied: u64,
    committed: Committed,
    /// The last entry that is in the base (the on-disk part of the store).
    flushed: LogPosition,
    /// The members at the time of that entry.
    flushed_conf: ConfState,
    watchers: Watchers,
    sessions: Sessions,
    proposals: Proposals,
    reads: Reads,
    leader_requests: LeaderRequests,
    leases: Leases,
    /// Large reads in progress.
    paged_reads: VecDeque<(Caller, PagedRead)>,
}

impl Node {
    /// Starts a node from the contents of its directory: its log, and the base that
    /// [`generation`](crate::generation) names.
    pub fn new(
        mut config: Config,
        now: u64,
        recovered: &Recovered,
        base: Option<SharedBase>,
    ) -> Result<Self, StartError> {
        check_config(&mut config)?;
        let (identity, records) = Identity::open(&config, &recovered.slots)?;
        config.token = identity.token().to_owned();
        let applied_state =
            base.as_ref().map(|base| AppliedState::of(base.summary())).transpose()?;
        let applied_state = applied_state.unwrap_or_default();
        let flushed = applied_state.applied;
        let raft_start = raft_start(recovered, flushed.index)?;
        let mut rng = Rng::new(mix_all(&[config.seed, config.nonce]));
        let others = config.initial.iter().filter(|name| **name != config.name);
        // Use the configured peers only until the cluster has formed. From then on they come from
        // the replicated state.
        let others = others.filter(|_| identity.formation().is_none());
        let key = identity.formation().map_or(config.cluster_key, Formation::cluster_key);
        let peers = Peers::new(others, key, Rng::new(rng.next()));
        let store = base.map_or_else(Store::new, Store::with_base);
        let level = Level::new(applied_state.level, config.level)?;
        let followed = applied_state.followed.unwrap_or_default();
        let (alarms, users, members) = applied_state.into_parts();
        let state = State {
            level,
            alarms,
            users,
            members,
            followed,
            tokens: Tokens::default(),
            applied: flushed.index,
            committed: Committed::default(),
            flushed,
            flushed_conf: ConfState::default(),
            watchers: Watchers::new(&store).with_step_rows(config.limits.watch_rows),
            store,
            sessions: Sessions::default(),
            proposals: Proposals::default(),
            reads: Reads::default(),
            leader_requests: LeaderRequests::default(),
            leases: Leases::default(),
            paged_reads: VecDeque::new(),
        };
        let mut outbox = Outbox::new(recovered.next);
        outbox.record_identity(records, OnDurable::Start);
        let secret = SecretRng::new(config.logins.secret);
        Ok(Self {
            config,
            identity,
            phase: Phase::Starting,
            clock: Clock::new(now),
            rng,
            secret,
            peers,
            bootstrap: Bootstrap::default(),
            raft: None,
            raft_start: Some(raft_start),
            state,
            scheduler: StoreScheduler::new(stored(&recovered.slots)?),
            snapshots: Snapshots::default(),
            space: Space::default(),
            waits: Vec::new(),
            passwords: Passwords::default(),
            outbox,
            reporter: Reporter::default(),
            sidecar: <_>::default(),
            has_frozen_leases: false,
        })
    }

    /// Handles an event. `now` is the time of the host's clock, preferably one that never steps
    /// back. Call [`Self::poll`] until it returns `None` before waiting for more events.
    pub fn handle(&mut self, now: u64, input: Input<'_>) {
        if self.is_over() {
            return;
        }
        let now = self.clock.at(now);
        self.advance_time(now);
        // Any input allows a new turn, except for these: a host may send them while it is still
        // carrying out the outputs of the last turn.
        self.clock.must_yield &= matches!(
            input,
            Input::LinkFull { .. }
                | Input::FreeSpace { .. }
                | Input::Client { message: ClientMessage::Hold(Hold { is_held: true }), .. }
        );
        match input {
            Input::Tick => {}
            Input::LinkUp { link, kind } => self.link_up(link, kind),
            Input::LinkDown { link } => self.link_down(link),
            Input::LinkFull { link } => self.set_link_full(link, true),
            Input::LinkWritable { link } => self.set_link_full(link, false),
            Input::Frame { link, bytes } => self.handle_frame(link, bytes),
            Input::Client { session, message } => {
                self.handle_client_message(Origin::Host, session, message);
            }
            Input::Persisted { number } => self.handle_persisted(number),
            Input::Done(done) => self.handle_job_done(done),
            Input::Hashed(hashing) => self.handle_hashed(&hashing),
            Input::FreeSpace { bytes, low } => self.handle_free_space(bytes, low),
            Input::Sidecar(message) => self.handle_sidecar(message),
            Input::Leave => self.leave(),
        }
    }

    /// Returns the next output, if any. A turn does a limited amount of work, so that no host is
    /// blocked for long. [`Self::wake_at`] returns when to continue.
    #[must_use]
    pub fn poll(&mut self) -> Option<Output> {
        if self.outbox.is_empty() && !self.is_over() && !std::mem::take(&mut self.clock.must_yield)
        {
            self.turn();
            self.clock.must_yield = self.has_pending_work();
        }
        let next = self.state_for_sidecar().or_else(|| self.outbox.pop().map(sidecar::redirect));
        self.clock.must_yield &= next.is_some();
        next
    }

    fn is_refused(&self) -> bool {
        matches!(self.phase, Phase::Refused(_))
    }

    fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Left | Phase::Halted(_))
    }

    /// Stops this member permanently.
    fn halt(&mut self, reason: String) {
        self.phase = Phase::Halted(reason.clone());
        self.report();
        self.outbox.push(Output::Halt(reason));
    }

    /// The ids of the cluster and of this member, once the cluster has formed.
    pub(crate) fn me(&self) -> Option<(ClusterId, RaftId)> {
        self.identity.formed()
    }

    fn header_fields(&self) -> HeaderFields {
        let formed = self.me();
        HeaderFields {
            cluster: formed.map_or(0, |(cluster, _)| cluster.0),
            member: formed.map_or(0, |(_, member)| member.0),
            term: self.raft.as_ref().map_or(0, RaftNode::term),
        }
    }

    fn answer(&mut self, caller: Caller, result: Result<api::session::Response>) {
        if let Some(Origin::Member(member)) = self.state.sessions.origin(caller.session) {
            return self.answer_member(member, caller.id, result);
        }
        let message = match self.header_fields().fill_result(result) {
            Err(error) if caller.is_watch() => ServerMessage::Watch(self.watch_rejection(&error)),
            result => ServerMessage::Response(Answer { id: caller.id, result }),
        };
        self.state.sessions.deliver(caller.session, message, &mut self.outbox);
    }

    /// Records whether the send queue of a link (a connection) is full. While it is, the watches
    /// and reads of the link's clients are paused.
    fn set_link_full(&mut self, link: LinkId, full: bool) {
        for session in self.state.sessions.set_link_full(link, full) {
            self.update_hold(session);
        }
        self.clock.watches_pending = true;
    }

    /// Pauses or resumes the watches of a session, depending on whether it can receive events.
    fn update_hold(&mut self, session: u64) {
        self.state.watchers.hold(session, self.state.sessions.is_held(session));
        self.clock.watches_pending = true;
    }

    /// Runs every component once.
    fn turn(&mut self) {
        self.outbox.extend(self.state.sessions.release());
        self.answer_waits();
        self.campaign_if_due();
        self.propose_waiting();
        self.raise_level();
        self.remove_others();
        self.revoke_expired();
        self.send_leader_requests();
        self.begin_read();
        self.run_raft();
        // Forward after applying: the writes just answered no longer count against the byte limit.
        self.forward_waiting();
        self.answer_reads();
        self.resume_reads();
        self.step_watches();
        self.state.store.free_flushed(self.config.limits.apply_entries);
        self.count_keys();
        self.start_job();
        self.outbox.flush();
        self.send_raft();
        self.report_if_changed();
        if self.may_leave() {
            self.phase = Phase::Left;
            self.outbox.push(Output::Left);
        }
    }

    fn begin_read(&mut self) {
        let me = self.me();
        let nonce = self.identity.boot().nonce;
        let (Some(raft), Some((_, me))) = (&mut self.raft, me) else { return };
        if !raft.has_committed_in_term() {
            return;
        }
        let (term, timeout) = (raft.term(), self.config.timing.read_retry_ms());
        let context = self.state.reads.next_context((me, nonce), self.clock.now, timeout, term);
        if let Some(context) = context {
            raft.read_index(context);
        }
    }

    /// Counts the store's keys in the background, if the base has no saved count.
    fn count_keys(&mut self) {
        if self.state.store.needs_count() {
            let mut budget = Budget::new(self.config.limits.read_keys / KEY_COUNT_BUDGET_DIVISOR);
            if let Err(error) = self.state.store.count_step(&mut budget) {
                self.halt(error.to_string());
            }
        }
    }

    /// Sends raft's messages, one frame to each peer. Messages to an unreachable peer are dropped,
    /// because raft retries.
    fn send_raft(&mut self) {
        let Some(raft) = &mut self.raft else { return };
        let (snapshots, messages): (Vec<Message>, Vec<Message>) = raft
            .take_messages()
            .into_iter()
            .partition(|message| message.msg_type() == MessageType::MsgSnapshot);
        for group in messages.chunk_by(|a, b| a.to == b.to) {
            let encoded: Vec<Vec<u8>> = group.iter().map(prost::Message::encode_to_vec).collect();
            for bodies in split_into_frames(&encoded) {
                self.send_to(RaftId(group[0].to), &PeerBody::Raft(bodies));
            }
        }
        for message in snapshots {
            self.offer_snapshot(&message);
        }
    }

    /// Sends a frame to a peer, if it is reachable.
    fn send_to(&mut self, to: RaftId, body: &PeerBody<'_>) {
        let boot = self.identity.boot();
        let Some((cluster, me)) = self.me() else { return };
        if let Some((link, frame)) = self.peers.frame((cluster, me, boot), to, body) {
            self.outbox.send(link, frame);
        }
    }

    fn step_watches(&mut self) {
        if !std::mem::take(&mut self.clock.watches_pending) {
            return;
        }
        let fields = self.header_fields();
        let step = match self.state.watchers.step(&self.state.store) {
            Ok(step) => step,
            Err(error) => return self.halt(error.to_string()),
        };
        self.clock.watches_pending |= step.more;
        for (session, mut response) in step.messages {
            fields.fill(&mut response.header);
            let message = ServerMessage::Watch(response);
            self.state.sessions.deliver(session, message, &mut self.outbox);
        }
    }
}

/// Groups messages so that no frame is too large. A single message always fits, because raft limits
/// an append to `RAFT_BATCH_BYTES` plus one request.
fn split_into_frames(messages: &[Vec<u8>]) -> Vec<Vec<&[u8]>> {
    let mut groups: Vec<Vec<&[u8]>> = Vec::new();
    let mut left = 0usize;
    for message in messages {
        match groups.last_mut().filter(|_| message.len() <= left) {
            Some(group) => group.push(message),
            None => {
                groups.push(vec![message]);
                left = 2 * api::limits::RAFT_BATCH_BYTES;
            }
        }
        left = left.saturating_sub(message.len());
    }
    groups
}
