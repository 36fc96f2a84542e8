//! Handles links (connections to peers and relays), and the frames (messages) that arrive on them.
//! Also starts early elections when the leader is known to be unreachable.

use api::error::Code;
use api::frame::{ClientKind, CloseCode, Frame, MemberIdentity, PeerBody, Register, Route};
use api::identity::{Boot, Formation, RaftId};
use api::session::Answer;
use api::{Error, Message};

use super::Node;
use crate::caller::Origin;
use crate::config::{LinkId, LinkKind, Urls};
use crate::greeting::{Action, Greeting, is_for};
use crate::io::Output;
use crate::outbox::OnDurable;
use crate::phase::Phase;
use crate::raft_node::RaftNode;
use crate::sessions::lost;

/// The maximum number of times that the delay between campaigns doubles. At that cap it is about an
/// election timeout or more.
const CAMPAIGN_BACKOFF_STEPS: u32 = 3;

impl Node {
    pub(super) fn link_up(&mut self, link: LinkId, kind: LinkKind) {
        self.peers.link_up(link, kind);
        self.register(link);
    }

    pub(super) fn link_down(&mut self, link: LinkId) {
        let direct = self.peers.is_direct(link);
        let lost = self.peers.link_down(link);
        if direct {
            // On a direct link, treat the close as the loss of the peer. A peer behind a relay
            // counts as lost only when the relay reports it.
            lost.into_iter().for_each(|id| self.handle_peer_lost(id));
        }
        self.outbox.drop_link(link);
        for session in self.state.sessions.end_link(link) {
            self.state.watchers.end(session);
        }
    }

    /// Registers this member on all links, when it starts and when its cluster has formed.
    pub(super) fn register_all(&mut self) {
        let links: Vec<LinkId> = self.peers.links().collect();
        for link in links {
            self.register(link);
            if let Some(identity) = self.peers.take_early(link) {
                self.identify_peer(link, identity);
            }
        }
    }

    fn register(&mut self, link: LinkId) {
        if matches!(self.phase, Phase::Starting) {
            return;
        }
        let identity = self.identity.member_identity();
        let frame = match self.peers.is_direct(link) {
            true => Frame::Present(identity),
            false => Frame::Register(Register {
                cluster: self.config.cluster.clone(),
                build: self.config.build.clone(),
                who: ClientKind::Member(identity),
            }),
        };
        self.outbox.send_identity(link, frame.encode());
    }

    /// Handles a frame. An invalid frame is dropped. If it came from a peer, its link is closed; a
    /// link to a relay stays open, because others use it as well.
    pub(super) fn handle_frame(&mut self, link: LinkId, bytes: &[u8]) {
        if !self.peers.has_link(link) {
            return;
        }
        match Frame::decode(bytes) {
            // A starting member cannot answer yet. Keep a peer's identity, which is sent only once,
            // and drop all other frames.
            Ok(frame) if matches!(self.phase, Phase::Starting) => match frame {
                Frame::Present(identity) if self.peers.is_direct(link) => {
                    self.peers.keep_early(link, identity);
                }
                _ => {}
            },
            Ok(frame) if self.peers.is_direct(link) => self.handle_direct_frame(link, frame),
            Ok(frame) => self.handle_relay_frame(link, frame),
            Err(error) => self.close(link, error.close_code(), error.to_string()),
        }
    }

    fn handle_direct_frame(&mut self, link: LinkId, frame: Frame<'_>) {
        match frame {
            Frame::Present(identity) => self.identify_peer(link, identity),
            Frame::Peer { route, body } => self.handle_peer_frame(link, &route, body),
            // Nothing to do: after a refusal the peer closes the link, and the host shows why.
            Frame::Refused { .. } | Frame::Unknown => {}
            _ => {
                let reason = "a frame that a member may not send to a member".to_owned();
                self.close(link, CloseCode::Malformed, reason);
            }
        }
    }

    /// Handles the identity that a peer sends on a direct link. Older links to the same boot (run)
    /// of the peer are closed.
    fn identify_peer(&mut self, link: LinkId, identity: MemberIdentity) {
        let mut greeting = self.greeting();
        if greeting.was_removed(&identity) {
            return self.handle_present(link, identity);
        }
        if let Some(reason) = greeting.other_conversion(&identity) {
            return self.close(link, CloseCode::Foreign, reason);
        }
        if !greeting.may_greet(&identity) {
            let reason = greeting.refusal_reason(&identity.name);
            return self.close(link, CloseCode::Foreign, reason);
        }
        for older in self.peers.set_remote(link, &identity) {
            let reason = "a newer connection of the same member has replaced this one".to_owned();
            self.close(older, CloseCode::Replaced, reason);
        }
        self.handle_present(link, identity);
    }

    /// Closes a link to a peer. A link to a relay stays open, because other members use it as well.
    fn close(&mut self, link: LinkId, code: CloseCode, reason: String) {
        if self.peers.is_direct(link) {
            self.outbox.push(Output::Close { link, code, reason });
        }
    }

    fn handle_relay_frame(&mut self, link: LinkId, frame: Frame<'_>) {
        match frame {
            Frame::Attached(_) => {
                self.peers.attached(link);
                self.reporter.force();
            }
            Frame::Present(identity) => self.handle_present(link, identity),
            Frame::Gone(identity) => self.handle_gone(link, &identity),
            // A private cluster ignores plain frames: the relay could have forged them.
            Frame::Peer { .. } if self.peers.encrypts(link) => {}
            Frame::Peer { route, body } => self.handle_peer_frame(link, &route, body),
            Frame::Sealed { route, body } => match self.peers.open(&route, body) {
                Some(body) => self.handle_peer_frame(link, &route, &body),
                None => self.handle_undecryptable(&route),
            },
            Frame::Client { session, .. } if self.peers.encrypts(link) => {
                self.outbox.push(lost(Origin::Link(link), session, private_cluster_error()));
            }
            Frame::Client { session, body } => {
                self.handle_client_frame(Origin::Link(link), session, body);
            }
            Frame::Refused { code, reason } => self.handle_relay_refusal(code, reason),
            Frame::Register(_)
            | Frame::Report(_)
            | Frame::Server { .. }
            | Frame::Piece { .. }
            | Frame::Rebind { .. }
            | Frame::Rebound { .. }
            | Frame::Unknown => {}
        }
    }

    /// Handles a peer that has become reachable by this link.
    fn handle_present(&mut self, link: LinkId, identity: MemberIdentity) {
        let is_new = self.me().is_none() && identity.formed.is_none();
        if is_new && self.is_refused() && self.peers.is_direct(link) {
            // Try again to form a cluster: the refusal came from a member of an earlier cluster,
            // and a peer without a cluster has taken its place.
            self.phase = Phase::Forming;
        }
        let is_refused = self.is_refused();
        let action = self.greeting().handle_present(link, identity, is_refused);
        self.run_actions(action);
    }

    /// Handles a relay's report that a peer has disconnected.
    fn handle_gone(&mut self, link: LinkId, identity: &MemberIdentity) {
        if let Some(id) = self.peers.remove_gone(link, identity) {
            self.handle_peer_lost(id);
        }
    }

    /// Handles the loss of the last link to a member. If it led, schedules a campaign without
    /// waiting for the election timeout.
    fn handle_peer_lost(&mut self, id: RaftId) {
        let Some(raft) = self.raft.as_mut().filter(|raft| raft.leader() == id.0) else { return };
        raft.forget_leader();
        let pause = self.config.timing.campaign_delay(&mut self.rng, 10, 150);
        self.clock.campaign_at = Some(self.clock.now + pause);
    }

    /// Handles a frame that cannot be decrypted. A member that joins a private cluster without its
    /// key is refused.
    fn handle_undecryptable(&mut self, route: &Route) {
        let Route::Names { from, .. } = route else { return };
        let may_refuse = self.peers.may_refuse(from, None) && self.peers.lacks_key();
        if self.me().is_none() && !self.is_refused() && may_refuse {
            let reason = "this cluster is private, and its key is not known here: join with an \
                 invitation link";
            self.enter_refused(reason.into());
        }
    }

    fn handle_peer_frame(&mut self, link: LinkId, route: &Route, body: &[u8]) {
        if self.is_refused() {
            return;
        }
        let body = match PeerBody::decode(body) {
            Ok(body) => body,
            Err(error) => {
                self.close(link, error.close_code(), error.to_string());
                return self.reset_handshake(link, route);
            }
        };
        match (route, body) {
            (Route::Names { from, .. }, body) => self.handle_named_frame(link, from, body),
            (Route::Members { cluster, from, from_boot, to, to_boot, counter }, body) => {
                let is_for_me =
                    self.me() == Some((*cluster, *to)) && self.identity.boot() == *to_boot;
                if is_for_me && self.peers.receive(link, (*from, *from_boot), *counter) {
                    self.handle_member_frame(link, *from, body);
                }
            }
        }
    }

    /// Handles frames that are addressed by name: hellos, ballots, admissions and refusals.
    fn handle_named_frame(&mut self, link: LinkId, from: &str, body: PeerBody<'_>) {
        match body {
            PeerBody::Hello(hello) if hello.me.name == from => {
                let actions = self.greeting().handle_hello(link, &hello);
                self.run_actions(actions);
                self.bootstrap_if_due();
            }
            PeerBody::Proposal(proposal) => self.vote_on(link, from, &proposal),
            PeerBody::Vote(vote) => self.count_vote(from, vote),
            PeerBody::Formation(list) => {
                let action = self.greeting().handle_formation(&list);
                self.run_actions(action);
            }
            PeerBody::Admitted { member, formation } if self.me().is_none() => {
                self.join(formation, RaftId(member));
            }
            PeerBody::Refused { incarnation, boot, reason, removed }
                if is_for(&self.identity, incarnation, boot)
                    && self.peers.may_refuse(from, self.me().map(|(cluster, _)| cluster)) =>
            {
                match removed {
                    true => self.halt(reason),
                    false => self.enter_refused(reason),
                }
            }
            _ => {}
        }
    }

    /// Handles frames between two members whose handshake is complete.
    fn handle_member_frame(&mut self, link: LinkId, from: RaftId, body: PeerBody<'_>) {
        match body {
            PeerBody::Raft(messages) => {
                for message in messages {
                    let Some(raft) = &mut self.raft else { return };
                    let stepped = raft.step(from.0, message);
                    if stepped.is_err() {
                        return self.close_if_invalid(link, from, stepped);
                    }
                }
                // Run raft after each frame, so that a burst of appends does not grow into a single
                // batch that is too large for the log.
                self.run_raft();
            }
            PeerBody::Forward { term, commands } => self.handle_forwarded(from, term, &commands),
            PeerBody::NoSpace { term, nonce, sequence } => {
                self.handle_declined(from, (term, nonce, sequence), Error::NoSpace);
            }
            PeerBody::Declined { term, nonce, sequence, error } => {
                self.handle_declined(from, (term, nonce, sequence), error);
            }
            PeerBody::LeaderRequests { calls } => self.handle_leader_requests(from, &calls),
            PeerBody::Answered { answer } => match Answer::decode(answer) {
                Ok(answer) => self.handle_leader_answer(answer),
                Err(error) => self.close_if_invalid(link, from, Err(error.to_string())),
            },
            PeerBody::FreeSpace { bytes } => self.handle_peer_free_space(from, bytes),
            PeerBody::Ask { id, from: revision, anew } => {
                self.handle_piece_request(from, id, revision, anew);
            }
            PeerBody::Offer { id, message } => {
                let offered = self.handle_offer(from, id, message);
                self.close_if_invalid(link, from, offered);
            }
            PeerBody::Piece { id, from: revision, next, rows, summary } => {
                let taken = self.handle_piece(from, id, revision, next, (rows, summary));
                self.close_if_invalid(link, from, taken);
            }
            PeerBody::Hello(_)
            | PeerBody::Formation(_)
            | PeerBody::Proposal(_)
            | PeerBody::Vote(_)
            | PeerBody::Admitted { .. }
            | PeerBody::Refused { .. }
            | PeerBody::Unknown => {}
        }
    }

    /// Closes the link on a protocol violation; behind a relay, resets the handshake.
    fn close_if_invalid(&mut self, link: LinkId, from: RaftId, result: Result<(), String>) {
        if result.is_err() {
            let reason = "an invalid raft message".to_owned();
            self.close(link, CloseCode::Malformed, reason);
            self.peers.reset_handshake(from);
        }
    }

    /// Resets the handshake with the sender of an invalid frame. Other members are not affected.
    fn reset_handshake(&mut self, link: LinkId, route: &Route) {
        if let Route::Members { from, from_boot, counter, .. } = route
            && self.peers.receive(link, (*from, *from_boot), *counter)
        {
            self.peers.reset_handshake(*from);
        }
    }

    fn handle_relay_refusal(&mut self, code: CloseCode, reason: String) {
        match code {
            CloseCode::Foreign | CloseCode::NameTaken | CloseCode::Rebound => {
                self.enter_refused(reason);
            }
            // Give up only before joining. Afterwards this code just means that the relay's server
            // has not yet applied the entry that admitted this member.
            CloseCode::Uninvited if self.identity.formation().is_none() => {
                self.enter_refused(reason);
            }
            // These codes concern the link or the page, not the member.
            CloseCode::Malformed
            | CloseCode::TooLarge
            | CloseCode::Reload
            | CloseCode::Replaced
            | CloseCode::Slow
            | CloseCode::Unsaved
            | CloseCode::Uninvited
            | CloseCode::Full => {}
        }
    }

    fn enter_refused(&mut self, reason: String) {
        if let Some(raft) = self.raft.as_mut().filter(|raft| raft.is_leader()) {
            raft.step_down();
        }
        self.phase = Phase::Refused(reason);
        self.clock.campaign_at = None;
    }

    pub(super) fn greeting(&mut self) -> Greeting<'_> {
        Greeting {
            now: self.clock.now,
            cluster: &self.config.cluster,
            token: &self.config.token,
            key: self.config.cluster_key,
            initial: &self.config.initial,
            urls: self.config.urls.get(&self.config.name).unwrap_or(Urls::none()),
            known_urls: &self.config.urls,
            leads: self
                .raft
                .as_ref()
                .is_some_and(|raft| raft.is_leader() && raft.has_committed_in_term()),
            joins: self.config.membership.joins,
            invitation: self.config.membership.invitation,
            is_permanent: self.config.membership.is_permanent,
            shown_name: &self.config.shown_name,
            rules: self.rules(),
            members: &self.state.members,
            last_index: self.raft.as_ref().map_or(0, RaftNode::last_index),
            level: self.config.level,
            identity: &mut self.identity,
            peers: &mut self.peers,
        }
    }

    pub(super) fn retry_hellos(&mut self) {
        if matches!(self.phase, Phase::Forming | Phase::Running | Phase::Leaving { .. }) {
            let actions = self.greeting().retry();
            self.run_actions(actions);
        }
    }

    pub(super) fn run_actions(&mut self, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            match action {
                Action::Send(link, frame) => self.outbox.send_identity(link, frame),
                Action::RecordBoot { name, boot, record } => {
                    self.outbox.record_identity(vec![record], OnDurable::BootRecorded(name, boot));
                }
                Action::Accept { name, boot } => {
                    if let Some(OnDurable::BootRecorded(name, boot)) =
                        self.outbox.after_identity(OnDurable::BootRecorded(name, boot))
                    {
                        self.accept(&name, boot);
                    }
                }
                Action::Form(list) => self.form(list),
                Action::Claim(claim) => self.propose_claim(claim),
                Action::RemoveGuest(guest) => self.remove_guest(guest),
                Action::Refused(reason) => self.enter_refused(reason),
            }
        }
    }

    /// Records that a running cluster has admitted this member. raft starts once that is durable.
    fn join(&mut self, list: Formation, id: RaftId) {
        self.config.token.clone_from(&list.token);
        self.peers.set_key(list.cluster_key());
        let record = self.identity.join(list, id);
        self.outbox.record_identity(vec![record], OnDurable::Formed);
    }

    /// Records the list of members. raft starts once it is durable.
    pub(super) fn form(&mut self, list: Formation) {
        self.peers.set_key(list.cluster_key());
        let is_first = list.members.first().is_some_and(|first| first.name == self.config.name);
        let record = self.identity.form(list);
        self.outbox.record_identity(vec![record], OnDurable::Formed);
        // Avoid a split vote in the first election: the first listed member campaigns at once, and
        // the others wait.
        let timing = self.config.timing;
        let wait = if is_first { 0 } else { timing.campaign_delay(&mut self.rng, 300, 600) };
        self.clock.campaign_at = Some(self.clock.now + wait);
    }

    /// Sends the list, which is now durable, to the listed members that wait for it.
    pub(super) fn send_member_list(&mut self) {
        let list = self.identity.formation();
        let is_listed = |name: &String| list.is_some_and(|list| list.member(name).is_some());
        let waiting: Vec<_> =
            self.peers.unformed().into_iter().filter(|(name, _)| is_listed(name)).collect();
        for (name, link) in waiting {
            let action = self.greeting().send_list(link, &name);
            self.run_actions(action);
        }
    }

    pub(super) fn accept(&mut self, name: &str, boot: Boot) {
        if let Some(link) = self.peers.accept(name, boot) {
            let action = self.greeting().greet(name, (boot, link));
            self.run_actions(action);
        }
    }

    /// Records the entries that peers have acknowledged, so that a rolled-back directory is
    /// noticed.
    pub(super) fn remember_acknowledged(&mut self) {
        let Some(raft) = self.raft.as_ref().filter(|raft| raft.is_leader()) else { return };
        for &id in raft.members() {
            if let (Some(index), Some(name)) =
                (raft.acknowledged(id), self.peers.name_of(RaftId(id)))
            {
                self.identity.acknowledge(name, RaftId(id), index);
            }
        }
    }

    /// Stands for election without waiting for raft's timeout when the leader is known to be
    /// missing: at the start, and when a relay has reported that the leader is gone. Pre-votes make
    /// this harmless.
    pub(super) fn campaign_if_due(&mut self) {
        let now = self.clock.now;
        let refused = self.is_refused();
        if self.raft.as_ref().is_some_and(RaftNode::has_committed_in_term) {
            self.clock.campaigns = 0;
        }
        let Some(raft) = self.raft.as_mut().filter(|raft| raft.leader() == 0) else {
            // A leader is known, so cancel the campaign. If raft has not started yet, keep the time
            // that `form` has set for the first election.
            if self.raft.is_some() {
                self.clock.campaign_at = None;
            }
            return;
        };
        let up = self.peers.up().iter().filter(|id| raft.voters().contains(id)).count() + 1;
        if refused || raft.is_learner() || up <= raft.voters().len() / 2 {
            return;
        }
        // Back off exponentially: with slow disks, candidates that retry after the same short pause
        // would collide each time.
        let backoff = self.clock.campaigns.min(CAMPAIGN_BACKOFF_STEPS);
        let timing = self.config.timing;
        let mut pause = |low, high| timing.campaign_delay(&mut self.rng, low, high);
        let (low, high) = (100 << backoff, 300 << backoff);
        let term_before = std::mem::replace(&mut self.clock.campaign_term, raft.term());
        let new_term = term_before != raft.term();
        if new_term {
            self.clock.campaign_pause = pause(low, high);
        }
        if let Some(at) =
            self.clock.campaign_at.as_mut().filter(|_| new_term || raft.has_unsynced_vote())
        {
            // Another member is campaigning. Postpone this member's campaign until its vote is
            // durable and the candidate has had time to win.
            *at = (now + self.clock.campaign_pause).max(*at);
        }
        let at = *self.clock.campaign_at.get_or_insert_with(|| {
            if raft.awaits_votes() {
                // A leadership transfer has already made this member a candidate. Give that
                // election time to finish.
                now + pause(low, high)
            } else if raft.led_last() {
                // The former leader campaigns first, and the others wait, because two candidates at
                // once may split the vote.
                now
            } else {
                now + pause(20, 150)
            }
        });
        // `campaign` refuses while the log is unsynced; the next call then tries again.
        if at <= now && raft.campaign() {
            self.clock.campaigns += 1;
            self.clock.campaign_at = Some(now + pause(low, high));
        }
    }
}

/// The error for a client behind a relay of a private cluster. The relay's operator could pretend
/// to be such a client.
fn private_cluster_error() -> Error {
    let text = "kvorum: this cluster is private: its members do not serve clients through this \
         hub. Connect to a member directly, in its page or at its server";
    Error::Other(Code::PermissionDenied, text.into())
}
