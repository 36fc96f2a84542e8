//! The parts that a member has in every phase, and that are not replicated: who it is, its time,
//! and its connections to its host, its peers and its clients.

mod budget;

use api::frame::{CloseCode, Frame, PeerBody};
use api::identity::{ClusterId, RaftId};
use api::report::{MemberReport, Role};
use api::session::{Answer, Response, ServerMessage};
use api::{Reason, Result};

use crate::clients::caller::Caller;
use crate::clients::header_fields::HeaderFields;
use crate::clients::sessions::Sessions;
use crate::clients::sidecar::Sidecar;
use crate::clock::{Clock, Time};
use crate::consensus::raft_node::RaftNode;
use crate::consensus::request_id::Requester;
use crate::host::config::{Config, LinkId};
use crate::host::io::Output;
use crate::host::notice::Notice;
use crate::host::outbox::Outbox;
use crate::host::phase::Phase;
use crate::host::policies::Policies;
use crate::host::status::{LeaseCounts, Reporter};
use crate::identity::Identity;
use crate::peers::handshake::{Addressee, named_frame, refusal};
use crate::peers::{Handshake, Peers};
use crate::retention::Retained;
use crate::rng::Rng;
use crate::state::applied_state::AppliedState;
use crate::state::membership::{Members, Rules};
use crate::state::replicated::Replicated;

pub(crate) struct Local {
    pub(crate) config: Config,
    pub(crate) identity: Identity,
    pub(crate) phase: Phase,
    pub(crate) clock: Clock,
    pub(crate) rng: Rng,
    pub(crate) peers: Peers,
    pub(crate) sessions: Sessions,
    pub(crate) sidecar: Sidecar,
    pub(crate) outbox: Outbox,
    pub(crate) reporter: Reporter,
    /// Not in the outbox, because they must not delay a turn.
    pub(crate) notices: Vec<Notice>,
    /// The serial number of the last lease that this member has named for an invitation.
    pub(crate) invitation_serial: u64,
    /// See [`Control::Offline`](crate::Control::Offline).
    pub(crate) offline: Option<String>,
    /// The requests of clients since the start, without those that observe the cluster.
    pub(crate) requests: u64,
    pub(crate) lease_counts: LeaseCounts,
    pub(crate) policies: Policies,
    pub(crate) retained: Retained,
}

impl Local {
    pub(crate) fn now(&self) -> Time {
        self.clock.now()
    }

    /// The time that a new command carries, if leases end by the wall clock.
    pub(crate) fn wall_ms(&self) -> Option<u64> {
        self.policies.has_wall_leases().then(|| self.clock.wall())
    }

    /// The time at which a request that arrives now times out.
    pub(crate) fn request_deadline(&self) -> Time {
        self.now() + self.config.timing.request_ms()
    }

    pub(crate) fn is_refused(&self) -> bool {
        matches!(self.phase, Phase::Refused(_))
    }

    pub(crate) fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Left | Phase::Flushing | Phase::Flushed | Phase::Halted(_))
    }

    pub(crate) fn notify(&mut self, notice: Notice) {
        self.notices.push(notice);
    }

    /// Stops this member permanently, for an error that its host can only show.
    pub(crate) fn halt(&mut self, error: String) {
        self.halt_for(error.into());
    }

    /// Stops this member permanently. Its last report is repeated with the reason.
    pub(crate) fn halt_for(&mut self, reason: Reason) {
        self.phase = Phase::Halted(reason.clone());
        let report = self.reporter.take_last().unwrap_or_else(|| self.bare_report());
        self.send_report(MemberReport { role: Role::Halted(reason.clone()), ..report });
        self.outbox.push(Output::Halt(reason));
    }

    /// A report with only the identity of this member.
    pub(crate) fn bare_report(&self) -> MemberReport {
        let (cluster, raft) = self.identity.formed().unzip();
        let name = self.identity.name().to_owned();
        let boot = self.identity.boot();
        MemberReport { name, cluster, raft, boot, ..MemberReport::default() }
    }

    /// Sends a report to the host and, through relays, to consoles.
    pub(crate) fn send_report(&mut self, report: MemberReport) {
        self.reporter.sent(self.now(), report.clone());
        let links: Vec<LinkId> =
            self.peers.links().filter(|&link| self.peers.is_attached(link)).collect();
        for link in links {
            self.outbox.send(link, Frame::Report(report.clone()).encode());
        }
        self.outbox.push(Output::Report(report));
    }

    /// This boot as the source of request ids. `raft` is this member's id.
    pub(crate) fn requester(&self, raft: RaftId) -> Requester {
        Requester { raft, nonce: self.identity.boot().nonce }
    }

    /// Sends a frame to a peer, if it is reachable.
    pub(crate) fn send_to(&mut self, to: RaftId, body: &PeerBody<'_>) {
        let fragment_bytes = self.config.limits.fragment_bytes;
        let now = self.now();
        let send = |link, frame| self.outbox.send(link, frame);
        self.peers.send(&self.identity, to, body, fragment_bytes, now, send);
    }

    /// Sends a frame of the handshake to a peer, once this member's identity is durable.
    pub(crate) fn send_by_name(&mut self, link: LinkId, to: Addressee<'_>, body: &PeerBody<'_>) {
        if let Some(frame) = named_frame(&self.identity, &mut self.peers, link, to, body) {
            self.outbox.send_identity(link, frame);
        }
    }

    /// Like [`Self::send_by_name`], for a peer that belongs to no cluster yet.
    pub(crate) fn send_to_unformed(&mut self, link: LinkId, name: &str, body: &PeerBody<'_>) {
        self.send_by_name(link, (name, self.peers.key_of_unformed(name)), body);
    }

    /// Refuses a connected member, which has sent a frame by this link.
    pub(crate) fn refuse_member(&mut self, link: LinkId, id: RaftId, why: &str) {
        let peer = self.peers.name_of(id).and_then(|name| self.peers.by_name.get(name));
        let handshake = peer.and_then(|it| it.handshakes.get(&(it.active.as_ref()?.boot, link)));
        if let Some(Handshake { identity, key, .. }) = handshake.cloned() {
            let reason = Reason::from(why).given_by(self.identity.name());
            let refusal = refusal(&self.identity, &identity, reason, None);
            self.send_by_name(link, (&identity.name, key), &refusal);
        }
    }

    /// Closes a link to a peer. A link to a relay stays open, because other members use it as well.
    pub(crate) fn close(&mut self, link: LinkId, code: CloseCode, reason: String) {
        if self.peers.is_direct(link) {
            self.outbox.push(Output::Close { link, code, reason });
        }
    }

    /// Closes the link on a protocol violation; behind a relay, resets the handshake.
    pub(crate) fn close_if_invalid(
        &mut self,
        link: LinkId,
        from: RaftId,
        result: Result<(), String>,
    ) {
        if result.is_err() {
            let reason = "an invalid raft message".to_owned();
            self.close(link, CloseCode::Malformed, reason);
            self.peers.reset_handshake(from);
        }
    }

    /// The initial members with which this member cannot form a cluster yet.
    pub(crate) fn awaited(&self) -> Vec<String> {
        let peers = self.peers.by_name.iter().filter(|_| !self.config.membership.joins);
        peers.filter(|(_, peer)| peer.unformed().is_none()).map(|(name, _)| name.clone()).collect()
    }

    /// The members that were saved with the store; the initial members if none were.
    pub(crate) fn members_in(&self, applied_state: AppliedState) -> Members {
        let (_, _, members) = applied_state.into_parts();
        match self.identity.formation().filter(|_| members.is_empty()) {
            Some(formation) => Members::formed(formation, &self.config.learners),
            None => members,
        }
    }

    /// The rules of membership at the cluster's level.
    pub(crate) fn rules(&self, state: &Replicated) -> Rules {
        let cluster = self.identity.formed().map_or(ClusterId(0), |(cluster, _)| cluster);
        Rules::new(cluster, state.level)
    }

    pub(crate) fn header_fields(&self, term: u64) -> HeaderFields {
        let formed = self.identity.formed();
        HeaderFields {
            cluster: formed.map_or(0, |(cluster, _)| cluster.0),
            member: formed.map_or(0, |(_, member)| member.0),
            term,
        }
    }

    /// Answers a client, at this term of raft and this revision of the store.
    pub(crate) fn reply(
        &mut self,
        caller: Caller,
        result: Result<Response>,
        term: u64,
        revision: i64,
    ) {
        let fields = self.header_fields(term);
        let message = match fields.fill_result(result) {
            Err(error) if caller.is_watch() => {
                ServerMessage::Watch(fields.watch_rejection(revision, &error))
            }
            result => ServerMessage::Response(Answer { id: caller.id, result }),
        };
        self.sessions.deliver(caller.session, message, &mut self.outbox);
    }
}

/// The leader, if it is reachable, and its term.
pub(crate) fn reachable_leader(local: &Local, raft: &RaftNode) -> Option<(RaftId, u64)> {
    if raft.is_leader() {
        return Some((raft.id(), raft.term()));
    }
    let leader = raft.leader();
    local.peers.up().contains(&leader).then(|| (RaftId(leader), raft.term()))
}
