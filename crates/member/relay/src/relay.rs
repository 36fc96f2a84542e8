//! Accepts connections of members and consoles, and groups them into
//! *rooms*, one for each cluster name.

use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;
use api::frame::{ClientKind, CloseCode, Frame, MemberIdentity, Register};
use api::identity::ClusterId;
use api::limits;
use api::member_keys::{KeyPair, PublicKey, Roster};
use api::noise::Entropy;

use crate::BINDINGS;
use crate::gate::{Applicant, rejection};
use crate::inquiry::{Inquiry, unanswered};
use crate::io::{AccessPolicy, Config, Input, Output};
use crate::member_keys::NamedKey;
use crate::outputs::{Outputs, Refusal};
use crate::room::Room;

/// All rooms of a hub.
///
/// ```text
///  Opened       Register            Saved, if it waits for a binding
///  ──────► new ─────────► waiting ─────────────────────────────────► in its room
///           │                │                                          │
///           └────────────────┴─── Closed, Slow, or a bad frame ─────────┴──► forgotten
/// ```
pub struct Relay {
    build: String,
    page: String,
    public: bool,
    only: Option<String>,
    /// The cluster that owns each name, as saved on disk. Invariant: equals each room's `bound`.
    bindings: BTreeMap<String, ClusterId>,
    /// The names whose eviction is being saved. No room waits for these results.
    evicting: BTreeSet<String>,
    key_pair: Option<(KeyPair, Entropy)>,
    rooms: BTreeMap<String, Room>,
    /// The rosters of the bound names that have no room now.
    rosters: BTreeMap<String, Roster>,
    conns: BTreeMap<u64, ConnState>,
    out: Outputs,
}

/// The state of a connection.
enum ConnState {
    /// No client has registered yet. The policy decides which clients may register.
    Unregistered(AccessPolicy),
    /// A member waits at the gate.
    Applying(Box<Applicant>),
    /// A member is turned away, and waits to hear whether it was removed.
    TurnedAway(Box<Inquiry>),
    /// A client has registered for the room of this name.
    Registered(String),
}

impl Relay {
    /// A relay without connections.
    pub fn new(config: Config) -> Self {
        let Config { build, page, bindings, public, only, entropy } = config;
        Self {
            build,
            page,
            public,
            only,
            bindings,
            evicting: BTreeSet::new(),
            key_pair: entropy.map(|entropy| (KeyPair::new(entropy.bytes()), entropy)),
            rooms: BTreeMap::new(),
            rosters: BTreeMap::new(),
            conns: BTreeMap::new(),
            out: Outputs::default(),
        }
    }

    /// Handles an input. Call [`poll`](Self::poll) until it returns `None` before the next input.
    pub fn handle(&mut self, input: Input) {
        match input {
            Input::Opened { conn, policy } => self.open(conn, policy),
            Input::Frame { conn, bytes } => self.frame(conn, &bytes),
            Input::Admitted { conn } => self.admit(conn),
            Input::Rejected { conn } => self.reject(conn),
            Input::Closed { conn } => self.remove_conn(conn),
            Input::Slow { conn } => self.close_slow(conn),
            Input::Full { conn } => self.set_full(conn, true),
            Input::Writable { conn } => self.set_full(conn, false),
            Input::CheckLiveness => self.check_liveness(),
            Input::CheckSessions => {
                self.rooms.values_mut().for_each(|room| room.check_sessions(&mut self.out));
            }
            Input::Resumed => {
                if let Some((_, entropy)) = &self.key_pair {
                    self.out.skip_nonces(entropy);
                }
            }
            Input::Saved { name } => self.saved(&name, Ok(())),
            Input::NotSaved { name, reason } => self.saved(&name, Err(reason)),
        }
        // Forget the connections that were just closed. They have already left their rooms.
        for conn in self.out.take_ended() {
            self.conns.remove(&conn);
            self.out.sessions.remove(&conn);
        }
    }

    /// Returns the next output, if any.
    #[must_use]
    pub fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    /// The cluster that owns a name durably.
    pub fn bound(&self, name: &str) -> Option<ClusterId> {
        self.bindings.get(name).copied()
    }

    /// What the member on a gated connection has proven, while it waits for its admission: its key,
    /// then the challenge, and then the unchecked proof of an invitation, if it has one.
    pub fn ticket(&self, conn: u64) -> Option<&[u8]> {
        match self.conns.get(&conn)? {
            ConnState::Applying(applicant) => applicant.ticket.as_deref(),
            _ => None,
        }
    }

    fn admit(&mut self, conn: u64) {
        if self.ticket(conn).is_some()
            && let Some(ConnState::Applying(applicant)) = self.conns.remove(&conn)
            && let Err(refusal) =
                self.register(conn, AccessPolicy::OfServer, applicant.register, Some(applicant.key))
        {
            self.refuse(conn, refusal);
        }
    }

    fn reject(&mut self, conn: u64) {
        let (name, identity, key) = match self.conns.get(&conn) {
            Some(ConnState::Applying(applicant)) => match &applicant.register {
                Register { cluster, who: ClientKind::Member(it), key, .. } => {
                    (cluster, Some(it), *key)
                }
                Register { cluster, .. } => (cluster, None, None),
            },
            Some(ConnState::Registered(name)) => {
                let room = self.rooms.get(name);
                let key = room.and_then(|room| room.keys.get(&conn)).map(|named| named.key);
                (name, room.and_then(|room| room.identity_of(conn)), key)
            }
            Some(ConnState::TurnedAway(_)) => return self.refuse(conn, unanswered()),
            _ => return,
        };
        let (name, identity) = (name.clone(), identity.cloned());
        let theirs = identity.as_ref().and_then(|it| it.formed).map(|(cluster, _)| cluster);
        let refusal = rejection(theirs, self.bound(&name));
        if let Err(refusal) = self.turn_away(conn, &name, identity.zip(key), refusal) {
            self.refuse(conn, refusal);
        }
    }

    /// Keeps a member out of its room. One of the room's own cluster first gets an answer.
    fn turn_away(
        &mut self,
        conn: u64,
        name: &str,
        member: Option<(MemberIdentity, PublicKey)>,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let is_ours = |(cluster, _)| self.bound(name) == Some(cluster);
        let Some((member, key)) = member.filter(|(it, _)| it.formed.is_some_and(is_ours)) else {
            return Err(refusal);
        };
        check_name("member", &member.name, limits::MEMBER_NAME_CHARS)?;
        self.remove_conn(conn);
        let room = self.rooms.get(name);
        let inquiry = Inquiry::begin(room, (conn, member, key), refusal, &mut self.out)?;
        self.conns.insert(conn, ConnState::TurnedAway(Box::new(inquiry)));
        Ok(())
    }

    /// Ends a connection that was turned away, if the answer is from the member that was asked.
    fn end_inquiry(&mut self, from: u64, conn: u64, notice: &[u8]) {
        if matches!(self.conns.get(&conn), Some(ConnState::TurnedAway(it)) if it.asked == from)
            && let Some(ConnState::TurnedAway(inquiry)) = self.conns.remove(&conn)
        {
            let refusal = inquiry.end(conn, notice, &mut self.out);
            self.refuse(conn, refusal);
        }
    }

    fn refuse(&mut self, conn: u64, refusal: Refusal) {
        self.out.refuse(conn, refusal);
        self.remove_conn(conn);
    }

    fn open(&mut self, conn: u64, policy: AccessPolicy) {
        if self.conns.contains_key(&conn) {
            return;
        }
        if self.conns.len() >= limits::RELAY_CONNECTIONS {
            let reason = format!("the hub serves {} connections already", self.conns.len());
            return self.out.refuse(conn, Refusal::new(CloseCode::Full, reason));
        }
        self.conns.insert(conn, ConnState::Unregistered(policy));
    }

    fn frame(&mut self, conn: u64, bytes: &Bytes) {
        let Some(state) = self.conns.get_mut(&conn) else { return };
        let mut frame = Frame::decode(bytes);
        if let (Ok(Frame::Register(register)), Some(only)) = (&mut frame, &self.only) {
            register.cluster.clone_from(only);
        }
        let result = match (frame, state) {
            (Err(error), _) => Err(Refusal::new(error.close_code(), error.to_string())),
            (Ok(Frame::Register(register)), &mut ConnState::Unregistered(policy)) => {
                self.apply(conn, policy, register)
            }
            (Ok(frame), ConnState::Applying(applicant)) => {
                applicant.frame(conn, frame, &mut self.out)
            }
            (Ok(_), ConnState::Unregistered(_)) => {
                Err(Refusal::malformed("the first frame must be Register"))
            }
            (Ok(_), ConnState::TurnedAway(_)) => Ok(()),
            (Ok(Frame::InquiryAnswer { conn: about, notice }), ConnState::Registered(_)) => {
                self.end_inquiry(conn, about, notice);
                Ok(())
            }
            (Ok(frame), ConnState::Registered(name)) => match self.rooms.get_mut(name) {
                Some(room) => room.frame(conn, frame, bytes, &mut self.out),
                None => Ok(()),
            },
        };
        if let Err(refusal) = result {
            self.refuse(conn, refusal);
        }
    }

    /// Registers a client, unless it has to pass the gate first.
    fn apply(
        &mut self,
        conn: u64,
        policy: AccessPolicy,
        register: Register,
    ) -> Result<(), Refusal> {
        match (policy, &register.who) {
            (AccessPolicy::Gated { .. }, ClientKind::Member(_)) => {
                let own = self.key_pair.as_ref();
                let applicant = Applicant::challenge(conn, register, own, &mut self.out)?;
                self.conns.insert(conn, ConnState::Applying(Box::new(applicant)));
                Ok(())
            }
            (AccessPolicy::Gated { admits_console: false }, _) => {
                Err(Refusal::new(CloseCode::Uninvited, "a console needs the cluster's token"))
            }
            (AccessPolicy::Gated { .. }, _) => {
                self.register(conn, AccessPolicy::Consoles, register, None)
            }
            _ => self.register(conn, policy, register, None),
        }
    }

    fn register(
        &mut self,
        conn: u64,
        policy: AccessPolicy,
        register: Register,
        proven: Option<NamedKey>,
    ) -> Result<(), Refusal> {
        let Register { cluster, build, who, key } = register;
        check_build(&self.build, &build)?;
        check_name("cluster", &cluster, limits::NAME_CHARS)?;
        if let (AccessPolicy::Consoles, ClientKind::Member(identity)) = (policy, &who) {
            let member = key.map(|key| (identity.clone(), key));
            return self.turn_away(conn, &cluster, member, not_invited(&identity.name));
        }
        if !self.rooms.contains_key(&cluster) {
            let bound = self.bound(&cluster);
            if bound.is_none() && self.public && self.bindings.len() >= BINDINGS {
                self.evict_idle_binding();
            }
            if bound.is_none() && self.bindings.len() >= BINDINGS {
                let reason = format!("the hub has reached its limit of {BINDINGS} clusters");
                return Err(Refusal::new(CloseCode::Full, reason));
            }
            let room = Room {
                key_pair: self.key_pair.clone(),
                roster: self.rosters.remove(&cluster).unwrap_or_default(),
                ..Room::new(cluster.clone(), bound, self.page.clone(), self.public)
            };
            self.rooms.insert(cluster.clone(), room);
        }
        // Record the connection first, so that `remove_conn` finds the room and cleans it up if the
        // client is refused below.
        self.conns.insert(conn, ConnState::Registered(cluster.clone()));
        let room = self.rooms.get_mut(&cluster).expect("the room was created above");
        room.policies.insert(conn, policy);
        match who {
            ClientKind::Console => room.register_console(conn, &mut self.out),
            ClientKind::Member(identity) => {
                check_name("member", &identity.name, limits::MEMBER_NAME_CHARS)?;
                match proven {
                    Some(key) => drop(room.keys.insert(conn, key)),
                    None => room.challenge(conn, key, &mut self.out),
                }
                room.register(conn, identity, &mut self.out)?;
            }
        }
        Ok(())
    }

    /// Evicts the binding of a disconnected cluster, so that a public hub can always accept new
    /// clusters. The evicted cluster can bind its name again, as other users do not know the name.
    fn evict_idle_binding(&mut self) {
        let idle = self.bindings.keys().find(|name| !self.rooms.contains_key(*name)).cloned();
        if let Some(name) = idle {
            self.bindings.remove(&name);
            self.out.save(&name, None);
            self.evicting.insert(name);
        }
    }

    fn close_slow(&mut self, conn: u64) {
        if self.conns.contains_key(&conn) {
            let reason = "the connection reads too slowly; its send queue is full".to_owned();
            self.out.close(conn, CloseCode::Slow, reason);
            self.remove_conn(conn);
        }
    }

    fn check_liveness(&mut self) {
        debug_assert!(
            self.rooms.iter().all(|(name, room)| room.bound.as_ref() == self.bindings.get(name))
        );
        for conn in self.rooms.values_mut().flat_map(Room::check_liveness).collect::<Vec<_>>() {
            let reason = "the member does not answer its peers".to_owned();
            self.out.close(conn, CloseCode::Slow, reason);
            self.remove_conn(conn);
        }
        let waiting = self.conns.iter().filter(|(_, it)| matches!(it, ConnState::TurnedAway(_)));
        for conn in waiting.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.refuse(conn, unanswered());
        }
    }

    fn set_full(&mut self, conn: u64, full: bool) {
        if let Some(ConnState::Registered(name)) = self.conns.get(&conn)
            && let Some(room) = self.rooms.get_mut(name)
        {
            room.set_full(conn, full);
        }
    }

    /// Removes a connection, and its room if that is then empty.
    fn remove_conn(&mut self, conn: u64) {
        self.out.sessions.remove(&conn);
        let Some(ConnState::Registered(name)) = self.conns.remove(&conn) else { return };
        if let Some(room) = self.rooms.get_mut(&name) {
            room.leave(conn, &mut self.out);
            self.remove_if_empty(&name);
        }
    }

    fn saved(&mut self, name: &str, result: Result<(), String>) {
        // Results come in order. If the name is being bound again, that result is still to come.
        if self.evicting.remove(name) {
            return;
        }
        let Some(room) = self.rooms.get_mut(name) else { return };
        match result {
            Ok(()) => room.saved(&mut self.out),
            Err(reason) => room.not_saved(&reason, &mut self.out),
        }
        match room.bound {
            Some(cluster) => self.bindings.insert(name.to_owned(), cluster),
            None => self.bindings.remove(name),
        };
        self.remove_if_empty(name);
    }

    fn remove_if_empty(&mut self, name: &str) {
        if self.rooms.get(name).is_some_and(Room::is_empty)
            && let Some(room) =
                self.rooms.remove(name).filter(|room| !room.roster.members.is_empty())
        {
            self.rosters.insert(room.name, room.roster);
        }
    }
}

fn not_invited(member: &str) -> Refusal {
    let reason = format!(
        "this server's cluster has no open invitation, so member {member:.64?} cannot join it; \
         ask for a new invitation (kvorum ctl member invite)"
    );
    Refusal::new(CloseCode::Uninvited, reason)
}

fn check_build(ours: &str, theirs: &str) -> Result<(), Refusal> {
    if ours.is_empty() || theirs.is_empty() || ours == theirs {
        return Ok(());
    }
    let reason = format!("the page is of build {theirs:.64}, the hub of build {ours}; reload it");
    Err(Refusal::new(CloseCode::Reload, reason))
}

fn check_name(kind: &str, name: &str, max: usize) -> Result<(), Refusal> {
    let chars = name.chars().count();
    if chars == 0 {
        return Err(Refusal::malformed(format!("a {kind} without a name")));
    }
    if chars > max {
        let reason = format!("a {kind}'s name of {chars} characters; the limit is {max}");
        return Err(Refusal::malformed(reason));
    }
    Ok(())
}
