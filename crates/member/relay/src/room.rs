//! A *room* holds all connections that use one cluster name, and forwards frames between them.

use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;
use api::frame::{Attached, ClientKind, CloseCode, Frame, MemberIdentity, Register, Route};
use api::identity::ClusterId;
use api::member_keys::{KeyPair, Roster};
use api::noise::Entropy;
use api::report::MemberReport;

use crate::ROOM_MEMBERS;
use crate::binding::{BindingChange, BoundBy, HostedMember};
use crate::choice::term_of_leader;
use crate::io::AccessPolicy;
use crate::member_keys::NamedKey;
use crate::outputs::{Outputs, Refusal};
use crate::session::{ConsoleSessions, MemberSessions};

/// The members and consoles that are connected under one cluster name. A console is a client that
/// is not a member, such as the page.
///
/// Its methods are in five files: this one handles connections, status reports, and frames between
/// members; `binding` admits members; `keys` tells them from strangers; `session` forwards the
/// requests of consoles to the members that `choice` selects.
#[derive(Default)]
pub(crate) struct Room {
    pub(crate) name: String,
    /// The address of the page, for error messages.
    pub(crate) page: String,
    /// See [`Config::public`](crate::Config::public).
    pub(crate) public: bool,
    pub(crate) members: BTreeMap<u64, Member>,
    pub(crate) consoles: BTreeMap<u64, ConsoleSessions>,
    /// The access policy of each connection, including those in `waiting`.
    pub(crate) policies: BTreeMap<u64, AccessPolicy>,
    /// The cluster that owns the name durably.
    pub(crate) bound: Option<ClusterId>,
    pub(crate) bound_by: BoundBy,
    /// The change of `bound` that is being saved.
    pub(crate) saving: Option<BindingChange>,
    /// Registrations that are queued until `saving` has ended. A member that registers again is in
    /// `members` as well.
    pub(crate) waiting: Vec<(u64, MemberIdentity)>,
    /// The members that were evicted when the name was released. They may not bind it again.
    pub(crate) evicted: BTreeSet<HostedMember>,
    /// The relay's own key and its source of random bytes, if it checks the keys of members.
    pub(crate) key_pair: Option<(KeyPair, Entropy)>,
    /// The keys with which members have registered, including those in `waiting`.
    pub(crate) keys: BTreeMap<u64, NamedKey>,
    /// The members of the cluster that owns the name; empty while they are not known.
    pub(crate) roster: Roster,
}

/// A connected member.
pub(crate) struct Member {
    pub(crate) identity: MemberIdentity,
    /// The member's latest status report, and its encoded frame for new consoles.
    pub(crate) report: Option<(MemberReport, Bytes)>,
    pub(crate) sessions: MemberSessions,
    /// Whether the queue of its connection is nearly full. Consoles then cannot send it anything.
    pub(crate) full: bool,
    liveness: Liveness,
}

impl Member {
    /// Whether the member has no vote, according to its report.
    pub(crate) fn is_observer(&self) -> bool {
        self.report.as_ref().is_some_and(|(report, _)| report.observers.contains(&report.name))
    }

    /// Whether the member is a guest without a vote, according to its report.
    pub(crate) fn is_guest(&self) -> bool {
        let report = self.report.as_ref();
        self.is_observer() && report.is_some_and(|(report, _)| report.guests.contains(&report.name))
    }
}

/// Whether a member answers the frames of its peers: see [`Room::check_liveness`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Liveness {
    /// No peer has sent the member a frame since its last own frame.
    #[default]
    Responsive,
    /// The member has not answered a frame that was sent after the last check.
    AnswerPending,
    /// The member has not answered a frame that was sent before the last check.
    AnswerOverdue,
}

impl Room {
    pub(crate) fn new(name: String, bound: Option<ClusterId>, page: String, public: bool) -> Self {
        Self { name, page, public, bound, ..Self::default() }
    }

    /// Whether no connection is here, and no change of `bound` is being saved.
    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
            && self.consoles.is_empty()
            && self.waiting.is_empty()
            && self.saving.is_none()
    }

    /// Adds a console. It need not wait for `saving`, because a console does not affect the
    /// binding.
    pub(crate) fn register_console(&mut self, conn: u64, out: &mut Outputs) {
        self.consoles.insert(conn, ConsoleSessions::default());
        self.send_attached(conn, out);
        for (_, frame) in self.members.values().filter_map(|member| member.report.as_ref()) {
            out.send_encoded(conn, frame.clone());
        }
    }

    /// Handles a frame from a connection in this room.
    pub(crate) fn frame(
        &mut self,
        conn: u64,
        frame: Frame<'_>,
        bytes: &Bytes,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if self.consoles.contains_key(&conn) {
            return self.console_frame(conn, frame, out);
        }
        if let Some(member) = self.members.get_mut(&conn) {
            member.liveness = Liveness::Responsive;
        }
        let mut decrypted = Vec::new();
        match crate::member_keys::decrypt(conn, frame, &mut decrypted, out)? {
            Frame::Register(register) => self.register_again(conn, register, out),
            Frame::Peer { route, .. } | Frame::Sealed { route, .. } => {
                self.forward_to_peer(conn, &route, bytes, out)
            }
            Frame::Proof { proof, response } => self.check_proof(conn, (proof, response), out),
            Frame::Roster(roster) => {
                self.take_roster(conn, roster);
                Ok(())
            }
            Frame::Report(report) => self.report(conn, report, bytes, out),
            Frame::Server { session, body } => {
                self.forward_answer(conn, session, body, out);
                Ok(())
            }
            Frame::Piece { session, last, body } => {
                self.forward_piece(conn, session, (last, body), out);
                Ok(())
            }
            Frame::Unknown => Ok(()),
            _ => Err(Refusal::malformed("a frame that a member may not send")),
        }
    }

    fn console_frame(
        &mut self,
        conn: u64,
        frame: Frame<'_>,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        match frame {
            Frame::Client { session, body } => {
                self.forward_request(conn, session, body, out);
                Ok(())
            }
            // A console of a server must not release the name of the server's cluster.
            Frame::Rebind { .. }
                if matches!(
                    self.policies.get(&conn),
                    Some(AccessPolicy::OfServer | AccessPolicy::Consoles)
                ) =>
            {
                let reason = "it is the name of a server's own cluster".into();
                out.send(conn, &Frame::Rebound { reason });
                Ok(())
            }
            Frame::Rebind { hosted } => self.rebind(conn, hosted, out),
            Frame::Unknown => Ok(()),
            _ => Err(Refusal::malformed("a frame that a console may not send")),
        }
    }

    /// Updates the identity of a member that registers again because its cluster has formed
    /// (bootstrapped). Only the cluster id and the raft id may change.
    fn register_again(
        &mut self,
        conn: u64,
        register: Register,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        let Register { cluster, who, .. } = register;
        let (ClientKind::Member(new), Some(old)) = (who, self.identity_of(conn)) else {
            return Err(Refusal::malformed("a member registered again as a console"));
        };
        let same = new.name == old.name && new.incarnation == old.incarnation;
        let same = same && new.boot == old.boot && cluster == self.name;
        if !same || (old.formed.is_some() && new.formed != old.formed) {
            return Err(Refusal::malformed("a member registered again with another identity"));
        }
        // Update the identity now, so that frames with the new ids pass while `saving` is set.
        if let Some(member) = self.members.get_mut(&conn) {
            member.identity = new.clone();
        }
        if let Some((_, waiting)) = self.waiting.iter_mut().find(|(other, _)| *other == conn) {
            *waiting = new;
            return Ok(());
        }
        self.register(conn, new, out)
    }

    /// The identity with which a connection has registered, whether it is admitted or waits.
    pub(crate) fn identity_of(&self, conn: u64) -> Option<&MemberIdentity> {
        let member = self.members.get(&conn).map(|member| &member.identity);
        let waiting = || self.waiting.iter().find(|(other, _)| *other == conn);
        member.or_else(|| waiting().map(|(_, identity)| identity))
    }

    /// Admits a member: announces it to the room, and sends it the list of the other members.
    pub(crate) fn admit(
        &mut self,
        conn: u64,
        identity: MemberIdentity,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        let report = self.replace_older(conn, &identity, out);
        let count = self.members.len();
        match self.members.get_mut(&conn) {
            Some(member) => member.identity = identity.clone(),
            None if count >= ROOM_MEMBERS => {
                let reason = format!("{ROOM_MEMBERS} members of this name are connected already");
                return Err(Refusal::new(CloseCode::Full, reason));
            }
            None => {
                let sessions = MemberSessions::default();
                let identity = identity.clone();
                let liveness = Liveness::default();
                let member = Member { identity, report, sessions, full: false, liveness };
                self.members.insert(conn, member);
            }
        }
        self.send_attached(conn, out);
        out.send_all(self.others(conn), &Frame::Present(identity));
        Ok(())
    }

    /// Closes the connections that a member's new one replaces. Returns the last report on them.
    pub(crate) fn replace_older(
        &mut self,
        conn: u64,
        identity: &MemberIdentity,
        out: &mut Outputs,
    ) -> Option<(MemberReport, Bytes)> {
        let mut report = None;
        for older in self.same_boots(conn, identity) {
            if self.may_replace(conn, older) {
                let reason = "a newer connection of the same member has replaced this one";
                out.refuse(older, Refusal::new(CloseCode::Replaced, reason));
                report = self.remove_member(older, out).and_then(|member| member.report);
            }
        }
        report
    }

    /// The other connections of a member: those with the same boot (one run of a member), and the
    /// same name and data directory or raft id. Peers are not told that one of these is gone.
    fn same_boots(&self, conn: u64, new: &MemberIdentity) -> Vec<u64> {
        let same = |old: &MemberIdentity| {
            let directory = old.incarnation == new.incarnation;
            let raft = old.formed.is_some() && old.formed == new.formed;
            old.name == new.name && old.boot == new.boot && (directory || raft)
        };
        let members = self.members.iter();
        let same = members.filter(|(other, old)| **other != conn && same(&old.identity));
        same.map(|(other, _)| *other).collect()
    }

    /// Confirms a registration, and lists the other connected members.
    fn send_attached(&self, conn: u64, out: &mut Outputs) {
        out.send(conn, &Frame::Attached(Attached { bound: self.bound }));
        for (_, member) in self.members.iter().filter(|(other, _)| **other != conn) {
            out.send(conn, &Frame::Present(member.identity.clone()));
        }
    }

    pub(crate) fn set_full(&mut self, conn: u64, full: bool) {
        if let Some(member) = self.members.get_mut(&conn) {
            member.full = full;
        }
    }

    fn others(&self, conn: u64) -> impl Iterator<Item = u64> {
        let all = self.members.keys().chain(self.consoles.keys());
        all.copied().filter(move |other| *other != conn)
    }

    /// Removes a closed connection of a member or console.
    pub(crate) fn leave(&mut self, conn: u64, out: &mut Outputs) {
        self.waiting.retain(|(other, _)| *other != conn);
        self.remove_console(conn, out);
        let Some(Member { identity, .. }) = self.remove_member(conn, out) else { return };
        // Peers know a boot by its name alone, and a stranger may have registered the same one.
        let is_same = |other: &Member| {
            other.identity.name == identity.name && other.identity.boot == identity.boot
        };
        if !self.members.values().any(is_same) {
            out.send_all(self.others(conn), &Frame::Gone(identity));
        }
    }

    fn remove_member(&mut self, conn: u64, out: &mut Outputs) -> Option<Member> {
        self.policies.remove(&conn);
        self.keys.remove(&conn);
        let member = self.members.remove(&conn)?;
        self.fail_sessions(&member, out);
        Some(member)
    }

    /// Forwards a frame between members to each connection that its route names as the receiver.
    /// The route must name the true sender.
    fn forward_to_peer(
        &mut self,
        conn: u64,
        route: &Route,
        bytes: &Bytes,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if !self.identity_of(conn).is_some_and(|identity| is_sender(identity, route)) {
            return Err(Refusal::malformed("a frame in the name of another member"));
        }
        // A member may send frames only once it is admitted. Earlier frames are dropped.
        if !self.members.contains_key(&conn) {
            return Ok(());
        }
        for (other, member) in &mut self.members {
            if *other != conn && is_receiver(&member.identity, route) {
                out.send_encoded(*other, bytes.clone());
                // Expect no answer to handshake frames, which are routed by name: the last one is
                // never answered, and the members may then switch to a direct connection.
                let expects_answer = matches!(route, Route::Members { .. });
                if expects_answer && member.liveness == Liveness::Responsive {
                    member.liveness = Liveness::AnswerPending;
                }
            }
        }
        Ok(())
    }

    /// Returns the connections of members that no longer answer their peers. Only members that lead
    /// or follow a leader are checked, because others may have nothing to send.
    pub(crate) fn check_liveness(&mut self) -> Vec<u64> {
        let mut silent = Vec::new();
        for (conn, member) in &mut self.members {
            match member.liveness {
                Liveness::Responsive => {}
                Liveness::AnswerOverdue if term_of_leader(member).is_some() => silent.push(*conn),
                _ => member.liveness = Liveness::AnswerOverdue,
            }
        }
        silent
    }

    /// Stores the report of a member, and forwards it to all consoles.
    fn report(
        &mut self,
        conn: u64,
        report: MemberReport,
        bytes: &Bytes,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if !self.identity_of(conn).is_some_and(|identity| is_about(&report, identity)) {
            return Err(Refusal::malformed("a report of another member"));
        }
        if let Some(member) = self.members.get_mut(&conn) {
            // The relay reads only the member's own name in the lists, so the rest is not kept.
            let own =
                |names: &[String]| names.iter().find(|it| **it == report.name).cloned().into_iter();
            let report = MemberReport {
                peers: Default::default(),
                observers: own(&report.observers).collect(),
                guests: own(&report.guests).collect(),
                entries: Default::default(),
                ..report
            };
            let before = term_of_leader(member);
            member.report = Some((report, bytes.clone()));
            member.sessions.was_cut_off &= term_of_leader(member) <= before;
            if member.identity.formed.is_some() && !member.is_guest() {
                self.bound_by = BoundBy::Cluster;
            }
            for console in self.consoles.keys() {
                out.send_encoded(*console, bytes.clone());
            }
        }
        Ok(())
    }
}

/// Whether a route names this member as the sender.
fn is_sender(identity: &MemberIdentity, route: &Route) -> bool {
    match route {
        Route::Names { from, .. } => *from == identity.name,
        Route::Members { cluster, from, from_boot, .. } => {
            identity.formed == Some((*cluster, *from)) && identity.boot == *from_boot
        }
    }
}

/// Whether a route names this member as the receiver.
fn is_receiver(identity: &MemberIdentity, route: &Route) -> bool {
    match route {
        Route::Names { to, .. } => *to == identity.name,
        Route::Members { cluster, to, to_boot, .. } => {
            identity.formed == Some((*cluster, *to)) && identity.boot == *to_boot
        }
    }
}

/// Whether a report is about this member. If its cluster has just formed, the report may contain
/// its new ids before it registers again with them.
fn is_about(report: &MemberReport, identity: &MemberIdentity) -> bool {
    let ids = report.cluster.zip(report.raft);
    let formed = identity.formed.is_none() || ids == identity.formed;
    report.name == identity.name && report.boot == identity.boot && formed
}
