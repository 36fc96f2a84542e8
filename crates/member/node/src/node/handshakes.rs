//! Carries out the handshakes of [`crate::peers::handshake`], by which members accept or refuse
//! each other, and by which this member forms or joins its cluster.

use api::frame::{CloseCode, Hello, MemberIdentity, PeerBody};
use api::identity::{Boot, Formation, HistoryOrigin, RaftId};
use api::member_keys::{PublicKey, Roster};
use api::{ErrorKind, Reason};

use super::Node;
use crate::consensus::raft_node::RaftNode;
use crate::host::config::{LinkId, Urls};
use crate::host::notice::Notice;
use crate::host::outbox::OnDurable;
use crate::host::phase::Phase;
use crate::peers::handshake::{Action, Handshaker, is_for};
use crate::peers::rosters::Rosters;

impl Node {
    /// Handles the identity that a peer sends on a direct link. Older links to the same boot (run)
    /// of the peer are closed, verified ones only after the handshake.
    pub(super) fn identify_peer(&mut self, link: LinkId, identity: MemberIdentity) {
        self.record_cluster_of(&identity.name, identity.formed.map(|(cluster, _)| cluster));
        let handshaker = self.handshaker();
        if handshaker.was_removed(&identity) && handshaker.may_notify_removed(link) {
            return self.handle_present(link, identity);
        }
        if let Some(reason) = handshaker.other_conversion(&identity) {
            return self.local.close(link, CloseCode::Foreign, reason);
        }
        if !handshaker.may_handshake(&identity) {
            let reason = handshaker.refusal_reason(&identity.name);
            return self.local.close(link, CloseCode::Foreign, reason);
        }
        self.local.peers.add_unknown_peer(&identity.name);
        self.local.peers.set_remote(link, &identity);
        self.close_replaced(link);
        self.handle_present(link, identity);
    }

    fn close_replaced(&mut self, link: LinkId) {
        for older in self.local.peers.take_replaced(link) {
            let reason = "a newer connection of the same member has replaced this one".to_owned();
            self.local.close(older, CloseCode::Replaced, reason);
        }
    }

    /// Handles a peer that has become reachable by this link.
    pub(super) fn handle_present(&mut self, link: LinkId, identity: MemberIdentity) {
        let is_direct = self.local.peers.is_direct(link);
        // A relay may announce a member that has ended, so there only a list is an answer.
        if identity.formed.is_none() && self.handshaker().may_join_by(link) {
            self.record_cluster_of(&identity.name, None);
        }
        let is_new = self.local.identity.formed().is_none() && identity.formed.is_none();
        let has_found_cluster = self.search().is_some_and(|search| search.has_found_cluster());
        if is_new && self.local.is_refused() && is_direct && !has_found_cluster {
            // Try again to form a cluster: the refusal came from members of an earlier cluster,
            // and peers without a cluster have taken their place.
            self.local.phase = Phase::Forming;
        }
        let is_refused = self.local.is_refused();
        let action = self.handshaker().handle_present(link, identity, is_refused);
        self.run_actions(action);
    }

    /// Handles frames that are addressed by name: hellos, ballots, admissions and refusals.
    /// The sender has proven `key`.
    pub(super) fn handle_named_frame(
        &mut self,
        link: LinkId,
        (from, key): (&str, PublicKey),
        body: PeerBody<'_>,
    ) {
        let may_vote = self.handshaker().may_form_by(link, from)
            && self.local.peers.key_of_unformed(from).is_none_or(|known| known == key);
        match body {
            PeerBody::Hello(hello) if hello.me.name == from && hello.key == Some(key) => {
                self.handle_hello(link, &hello, true);
            }
            PeerBody::Proposal(proposal) if may_vote => self.vote_on(link, from, &proposal),
            PeerBody::Vote(vote) if may_vote => self.count_vote(from, vote),
            PeerBody::Formation(list) if self.handshaker().may_join_by(link) => {
                let action = self.handshaker().handle_formation(&list);
                if matches!(action, Some(Action::Refused(_))) {
                    self.record_cluster_of(from, Some(list.cluster_id()));
                }
                self.run_actions(action);
            }
            PeerBody::Admitted { member, formation, origin, roster, receipt }
                if self.local.identity.formed().is_none()
                    && self.handshaker().is_admitted(link, receipt) =>
            {
                self.join(formation, RaftId(member), origin, roster);
            }
            PeerBody::Admitted { receipt: Some(_), .. }
                if self.local.identity.formed().is_none()
                    && self.local.config.membership.invitation.is_some() =>
            {
                let reason = "its directory was admitted by another invitation, and this one is no \
                              longer valid; start it with the first link, or ask for a new one";
                self.enter_refused(Reason::new(ErrorKind::InvitationExpired, reason.into()));
            }
            PeerBody::Refused {
                incarnation,
                boot,
                reason,
                removed,
                by,
                origin,
                member,
                past,
                kind,
            } if is_for(&self.local.identity, incarnation, boot)
                    // A stranger can provoke a keyed refusal of this boot under another id.
                    && member == self.local.identity.formed().map(|ids| ids.1.0)
                    && self.obeys((from, key), (link, by), origin.unwrap_or_default(), removed) =>
            {
                let history = (origin.unwrap_or_default(), &past.unwrap_or_default());
                match removed {
                    true => self.handle_removal((from, link, by), history, reason),
                    false => self.enter_refused(Reason::received(kind, reason)),
                }
            }
            _ => {}
        }
    }

    /// Handles a hello. Unless its sender has proven the key in it, it is only an introduction.
    pub(super) fn handle_hello(&mut self, link: LinkId, hello: &Hello, is_proven: bool) {
        let from = hello.me.name.as_str();
        let is_verified = |node: &mut Self| {
            let handshake = node.local.peers.handshake(from, (hello.me.boot, link));
            handshake.is_some_and(|handshake| handshake.is_verified())
        };
        let was_verified = is_verified(self);
        if self.local.peers.is_direct(link) {
            self.record_backup_of(hello);
        }
        let peer = (from, hello.me.formed.map(|(_, id)| id));
        if let Some(record) = self.local.identity.show_boot(peer) {
            self.local.outbox.record_before_hellos(record);
        }
        let actions = self.handshaker().handle_hello(link, hello, is_proven);
        self.run_actions(actions);
        if !was_verified && is_verified(self) {
            self.close_replaced(link);
        }
        self.bootstrap_if_due();
    }

    /// Whether to obey a refusal. Only a member of the same history can stop this one, or one that
    /// has forked from it, and so has removed this member.
    fn obeys(
        &mut self,
        (from, key): (&str, PublicKey),
        (link, boot): (LinkId, Option<Boot>),
        theirs: HistoryOrigin,
        is_removal: bool,
    ) -> bool {
        let cluster = self.local.identity.formed().map(|(cluster, _)| cluster);
        let ours = self.local.identity.origin();
        let refuser = self.local.peers.refuser(from, link, boot, cluster).cloned();
        refuser.is_some_and(|peer| self.handshaker().may_stop(link, &peer, key))
            && (cluster.is_none()
                || ours.matches(theirs)
                || is_removal && theirs.forks > ours.forks)
    }

    pub(super) fn enter_refused(&mut self, reason: Reason) {
        if let Some(running) = self.stage.running().filter(|running| running.raft.is_leader()) {
            running.raft.step_down();
        }
        self.local.phase = Phase::Refused(reason);
        self.stage.elections().cancel();
    }

    pub(super) fn handshaker(&mut self) -> Handshaker<'_> {
        let raft = self.stage.raft();
        Handshaker {
            now: self.local.now(),
            date_ms: self.local.clock.date_ms(),
            cluster: &self.local.config.cluster,
            token: &self.local.config.token,
            key: self.local.config.cluster_key,
            initial: &self.local.config.initial,
            urls: self.local.config.urls.get(&self.local.config.name).unwrap_or(Urls::none()),
            known_urls: &self.local.config.urls,
            leads: raft.is_some_and(|raft| raft.is_leader() && raft.has_committed_in_term()),
            knows_members: raft.is_some_and(RaftNode::knows_members),
            has_leader: raft.is_some_and(|raft| {
                raft.is_leader() || self.local.peers.up_since(RaftId(raft.leader())).is_some()
            }),
            joins: self.local.config.membership.joins,
            invitation: self.local.config.membership.invitation,
            is_permanent: self.local.config.membership.is_permanent,
            shown_name: &self.local.config.shown_name,
            rules: self.local.rules(&self.state),
            members: &self.state.members,
            applied: self.state.applied,
            raft,
            level: self.local.config.level,
            identity: &mut self.local.identity,
            peers: &mut self.local.peers,
        }
    }

    pub(super) fn retry_hellos(&mut self) {
        if matches!(self.local.phase, Phase::Forming | Phase::Running | Phase::Leaving { .. }) {
            let actions = self.handshaker().retry();
            self.run_actions(actions);
        }
    }

    fn run_actions(&mut self, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            match action {
                Action::Send(link, frame) => self.local.outbox.send_identity(link, frame),
                Action::RecordBoot { name, boot, record, restarted } => {
                    if let Some(peer) = restarted {
                        self.compare_after_restart_of(peer);
                    }
                    self.local
                        .outbox
                        .record_identity(vec![record], OnDurable::BootRecorded(name, boot));
                }
                Action::Accept { name, boot } => {
                    if let Some(OnDurable::BootRecorded(name, boot)) =
                        self.local.outbox.after_identity(OnDurable::BootRecorded(name, boot))
                    {
                        self.accept(&name, boot);
                    }
                }
                Action::Close(link, reason) => self.local.close(link, CloseCode::Foreign, reason),
                Action::Form(list) => self.form(list),
                Action::Claim(claim) => {
                    if let Some(running) = self.stage.running() {
                        running.claims.queue(claim);
                    }
                }
                Action::Record(record) => self.local.outbox.record_raft(vec![record]),
                Action::AskRoster => self.ask_for_roster(),
                Action::Refused(reason) => self.enter_refused(reason.into()),
                Action::Warn(reason) => self.local.notify(Notice::OldRelease(reason)),
            }
        }
    }

    /// Records that a running cluster has admitted this member. raft starts once that is durable.
    fn join(
        &mut self,
        list: Formation,
        id: RaftId,
        origin: Option<HistoryOrigin>,
        roster: Option<Roster>,
    ) {
        self.local.config.token.clone_from(&list.token);
        self.local.peers.set_key(list.cluster_key());
        let record = self.local.identity.join(list, id, origin.filter(|origin| origin.id != 0));
        let roster = roster.map(|roster| {
            self.local.peers.rosters = Rosters::new(roster);
            self.local.peers.rosters.record()
        });
        let records = roster.into_iter().chain([record]).collect();
        self.local.outbox.record_identity(records, OnDurable::Formed);
    }

    /// Records the list of members. raft starts once it is durable.
    pub(super) fn form(&mut self, list: Formation) {
        self.local.config.token.clone_from(&list.token);
        self.local.peers.set_key(list.cluster_key());
        let is_first =
            list.members.first().is_some_and(|first| first.name == self.local.config.name);
        let record = self.local.identity.form(list);
        self.local.outbox.record_identity(vec![record], OnDurable::Formed);
        // Avoid a split vote in the first election: the first listed member campaigns at once, and
        // the others wait.
        match is_first {
            true => self.stage.elections().schedule_now(self.local.now()),
            false => self.stage.elections().schedule(&mut self.local, 300, 600),
        }
    }

    /// Sends the list, which is now durable, to the listed members that wait for it.
    pub(super) fn send_member_list(&mut self) {
        let list = self.local.identity.formation();
        let is_listed = |name: &String| list.is_some_and(|list| list.member(name).is_some());
        let waiting: Vec<_> =
            self.local.peers.unformed().into_iter().filter(|(name, _)| is_listed(name)).collect();
        for (name, link) in waiting {
            let key = self.local.peers.key_of_unformed(&name);
            let action = self.handshaker().send_list(link, &name, key);
            self.run_actions(action);
        }
    }

    pub(super) fn accept(&mut self, name: &str, boot: Boot) {
        if let Some(link) = self.local.peers.accept(name, boot) {
            let action = self.handshaker().send_hello(name, (boot, link));
            self.run_actions(action);
        }
    }
}
