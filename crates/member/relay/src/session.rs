//! Forwards requests from consoles to members, and the answers back.
//!
//! A *session* is the exchange between one console and one member. Each console numbers its own
//! sessions, so the relay translates these numbers into numbers that are unique for the member.
//!
//! ```text
//!  console 7            room                      member 3
//!  Client{1, ..} ────► (7, 1) ⇄ (3, 12) ────► Client{12, ..}
//!  Server{1, ..} ◄──── (7, 1) ⇄ (3, 12) ◄──── Server{12, ..}
//! ```
//!
//! A session stays with its member until either side ends it or disconnects, or the member is
//! [cut off](crate::choice). The relay reads only the kind of a message, and forwards it once.
//!
//! | a session whose member is cut off | what the relay does                                     |
//! |-----------------------------------|---------------------------------------------------------|
//! | no pending call, and no watch     | moves it with its next message; the console sees nothing|
//! | any other                         | reports it as lost at the second check in a row         |
//!
//! The first check is not enough, because members hear of a new leader one after the other.
//!
//! A session that finds no member is *refused*: the relay forwards none of its messages, even if a
//! member connects before the console has ended it. So the console knows that no write in that
//! session was applied. After any other loss of a session, its writes may have been.
//!
//! A member gets large requests in pieces once it has sent a piece of session 0, which no console
//! has. It answers each with an empty piece, so relay and console see the progress on a slow line.

use std::collections::BTreeMap;

use api::error::Error;
use api::frame::Frame;
use api::limits;
use api::noise::OrderedSession;

use crate::outputs::Outputs;
use crate::room::{Member, Room};

/// The encoding of `ClientMessage::End(End {})`: field 3 without contents.
const END: &[u8] = &[0x1a, 0];

/// The cluster name of a page whose URL has no `?cluster=`.
const DEFAULT_CLUSTER: &str = "default";

/// The first byte of each encoded `ServerMessage::Lost`: field 3.
const LOST: u8 = 0x1a;

/// The first bytes of `ClientMessage::Request`, `ClientMessage::Cancel` and
/// `ServerMessage::Response`.
const REQUEST: u8 = 0x0a;
const CANCEL: u8 = 0x2a;
const RESPONSE: u8 = 0x0a;

/// The routes of a console's sessions, by its numbers for them.
pub(crate) type ConsoleSessions = BTreeMap<u64, Route>;

/// Where the messages of a console's session go.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    /// To a member's connection, under the member's number for the session.
    Member(u64, u64),
    /// Nowhere, because the first message has found no member.
    Refused,
}

#[derive(Default)]
pub(crate) struct MemberSessions {
    /// The sessions, by the member's session numbers.
    routes: BTreeMap<u64, Session>,
    /// The highest number used. Numbers are never reused.
    last_session: u64,
    /// Whether the member has asked for large requests in pieces.
    joins_pieces: bool,
    /// Whether the member was cut off at the last check, and has found no new leader since.
    pub(crate) was_cut_off: bool,
}

struct Session {
    /// The console's connection.
    console: u64,
    /// The console's number for the session.
    number: u64,
    state: State,
}

/// What the member holds for a session, and would be lost by a move.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// This many calls have no answer yet.
    Calls(u64),
    /// The session has had a watch, or a message of an unknown kind.
    Watches,
}

impl State {
    fn after_request(self, body: &[u8]) -> Self {
        match (self, body.first()) {
            (Self::Calls(pending), Some(&REQUEST)) => Self::Calls(pending + 1),
            (_, Some(&CANCEL)) => self,
            _ => Self::Watches,
        }
    }

    fn after_response(self) -> Self {
        match self {
            Self::Calls(pending) => Self::Calls(pending.saturating_sub(1)),
            Self::Watches => self,
        }
    }
}

impl Room {
    /// Forwards a message of a console to its member. The first message opens the session.
    pub(crate) fn forward_request(
        &mut self,
        console: u64,
        session: u64,
        body: &[u8],
        out: &mut Outputs,
    ) {
        let is_end = body == END;
        self.leave_if_cut_off(console, session, out);
        let Some(routes) = self.consoles.get_mut(&console) else { return };
        let route = match routes.get(&session) {
            Some(&Route::Member(conn, member_session)) => (conn, member_session),
            Some(Route::Refused) if is_end => return self.end_session(console, session),
            Some(Route::Refused) => return,
            None if is_end => return,
            None if routes.len() >= limits::CONSOLE_SESSIONS => {
                return out.session_lost(console, session, Error::TooManyRequests);
            }
            None => match self.open_session(console, session) {
                Ok(route) => route,
                Err(error) => return out.session_lost(console, session, error),
            },
        };
        let (member, member_session) = route;
        let fits = body.len() < limits::FRAME_BYTES - 2 * OrderedSession::OVERHEAD_BYTES;
        if !fits || self.is_full(member) && !is_end {
            // Drop the message and end the session, so that later messages cannot run without it.
            // Report a lost connection: "too many requests" would imply that earlier requests in
            // flight had no effect.
            out.send(member, &Frame::Client { session: member_session, body: END });
            self.end_session(console, session);
            let error = if fits { Error::TimeoutConnectionLost } else { Error::RequestTooLarge };
            return out.session_lost(console, session, error);
        }
        let Some(Member { sessions, .. }) = self.members.get_mut(&member) else { return };
        if let Some(open) = sessions.routes.get_mut(&member_session) {
            open.state = open.state.after_request(body);
        }
        if sessions.joins_pieces && body.len() > limits::FRAGMENT_BYTES {
            let mut pieces = body.chunks(limits::FRAGMENT_BYTES);
            while let Some(body) = pieces.next() {
                let last = pieces.len() == 0;
                out.send(member, &Frame::Piece { session: member_session, last, body });
            }
        } else {
            out.send(member, &Frame::Client { session: member_session, body });
        }
        if is_end {
            self.end_session(console, session);
        }
    }

    /// Ends an idle session at a member that is cut off, so that it opens again at another one.
    fn leave_if_cut_off(&mut self, console: u64, session: u64, out: &mut Outputs) {
        let route = self.consoles.get(&console).and_then(|routes| routes.get(&session));
        let Some(&Route::Member(conn, member_session)) = route else { return };
        let open = self.members.get(&conn).and_then(|it| it.sessions.routes.get(&member_session));
        if open.is_some_and(|open| open.state == State::Calls(0)) && self.is_cut_off(conn) {
            out.send(conn, &Frame::Client { session: member_session, body: END });
            self.end_session(console, session);
        }
    }

    /// Ends the sessions of the members that are cut off, and were so at the last check too.
    pub(crate) fn check_sessions(&mut self, out: &mut Outputs) {
        for conn in Vec::from_iter(self.members.keys().copied()) {
            let has_sessions = !self.members[&conn].sessions.routes.is_empty();
            let is_cut_off = has_sessions && self.is_cut_off(conn);
            let Some(member) = self.members.get_mut(&conn) else { continue };
            let was_cut_off = std::mem::replace(&mut member.sessions.was_cut_off, is_cut_off);
            if is_cut_off && was_cut_off {
                let routes = std::mem::take(&mut member.sessions.routes);
                let cause = format!("member {:?} lost its leader", member.identity.name);
                for &session in routes.keys() {
                    out.send(conn, &Frame::Client { session, body: END });
                }
                self.lose_sessions(&routes, &cause, out);
            }
        }
    }

    fn open_session(&mut self, console: u64, session: u64) -> Result<(u64, u64), Error> {
        let Some(conn) = self.choose_member() else {
            self.set_route(console, session, Route::Refused);
            return Err(self.no_member_error());
        };
        if self.is_full(conn) {
            return Err(Error::TooManyRequests);
        }
        let member = self.members.get_mut(&conn).expect("the chosen member is connected");
        let sessions = &mut member.sessions;
        sessions.last_session += 1;
        let open = Session { console, number: session, state: State::Calls(0) };
        sessions.routes.insert(sessions.last_session, open);
        let member_session = sessions.last_session;
        self.set_route(console, session, Route::Member(conn, member_session));
        Ok((conn, member_session))
    }

    fn set_route(&mut self, console: u64, session: u64, route: Route) {
        if let Some(routes) = self.consoles.get_mut(&console) {
            routes.insert(session, route);
        }
    }

    fn is_full(&self, member: u64) -> bool {
        self.members.get(&member).is_some_and(|member| member.full)
    }

    fn no_member_error(&self) -> Error {
        let name = &self.name;
        let page = &self.page;
        if self.members.values().any(|member| member.identity.formed.is_some()) {
            return Error::Unavailable(format!(
                "no member of cluster {name:?} whose key is known here is connected, so nothing \
                 was sent. If the connected ones have replaced all others, restart the hub"
            ));
        }
        let query =
            if name == DEFAULT_CLUSTER { String::new() } else { format!("?cluster={name}") };
        Error::Unavailable(format!(
            "no member of cluster {name:?} is connected, so nothing was sent: open {page}{query} \
             in the browser that holds it"
        ))
    }

    fn end_session(&mut self, console: u64, session: u64) {
        let route = self.consoles.get_mut(&console).and_then(|routes| routes.remove(&session));
        let Some(Route::Member(conn, member_session)) = route else { return };
        if let Some(member) = self.members.get_mut(&conn) {
            member.sessions.routes.remove(&member_session);
        }
    }

    /// Forwards an answer of a member to its console. If the session is unknown, it has ended
    /// meanwhile.
    pub(crate) fn forward_answer(
        &mut self,
        conn: u64,
        member_session: u64,
        body: &[u8],
        out: &mut Outputs,
    ) {
        let Some(member) = self.members.get_mut(&conn) else { return };
        let Some(open) = member.sessions.routes.get_mut(&member_session) else { return };
        if body.first() == Some(&RESPONSE) {
            open.state = open.state.after_response();
        }
        let console = open.console;
        let session = open.number;
        out.send(console, &Frame::Server { session, body });
        if body.first() == Some(&LOST) {
            self.end_session(console, session);
        }
    }

    /// Like [`forward_answer`](Self::forward_answer), for one frame of a multi-frame answer.
    pub(crate) fn forward_piece(
        &mut self,
        conn: u64,
        member_session: u64,
        (last, body): (bool, &[u8]),
        out: &mut Outputs,
    ) {
        let Some(member) = self.members.get_mut(&conn) else { return };
        member.sessions.joins_pieces |= member_session == 0;
        let Some(open) = member.sessions.routes.get_mut(&member_session) else { return };
        if last {
            open.state = open.state.after_response();
        }
        out.send(open.console, &Frame::Piece { session: open.number, last, body });
    }

    /// Fails the sessions of a member that has disconnected.
    pub(crate) fn fail_sessions(&mut self, member: &Member, out: &mut Outputs) {
        let cause = format!("member {:?} disconnected", member.identity.name);
        self.lose_sessions(&member.sessions.routes, &cause, out);
    }

    fn lose_sessions(&mut self, sessions: &BTreeMap<u64, Session>, cause: &str, out: &mut Outputs) {
        for &Session { console, number, .. } in sessions.values() {
            if let Some(routes) = self.consoles.get_mut(&console) {
                routes.remove(&number);
            }
            let text = format!("{cause} before it answered; a write may or may not have happened");
            out.session_lost(console, number, Error::Unavailable(text));
        }
    }

    /// Removes a console, and ends its sessions at the members.
    pub(crate) fn remove_console(&mut self, console: u64, out: &mut Outputs) {
        let Some(routes) = self.consoles.remove(&console) else { return };
        for route in routes.into_values() {
            if let Route::Member(conn, member_session) = route
                && let Some(member) = self.members.get_mut(&conn)
            {
                member.sessions.routes.remove(&member_session);
                out.send(conn, &Frame::Client { session: member_session, body: END });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use api::Message;
    use api::session::{Cancel, ClientMessage, End, ServerMessage};

    use super::*;

    #[test]
    fn end_messages_have_a_fixed_encoding() {
        assert_eq!(ClientMessage::End(End {}).encode_to_vec(), END);
        assert_eq!(ServerMessage::Lost(Error::NoLeader).encode_to_vec().first(), Some(&LOST));
        let cancel = ClientMessage::Cancel(Cancel { id: 1 });
        assert_eq!(cancel.encode_to_vec().first(), Some(&CANCEL));
    }
}
