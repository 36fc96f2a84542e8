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
//! A session stays with its member until either side ends it or disconnects. The relay reads
//! the bodies of messages only to detect the end of a session.
//!
//! A member gets large requests in pieces once it has sent a piece of session 0, which no console
//! has. It answers each with an empty piece, so relay and console see the progress on a slow line.

use std::collections::BTreeMap;

use api::error::Error;
use api::frame::Frame;
use api::limits;
use api::noise::OrderedSession;
use api::report::Role;

use crate::outputs::Outputs;
use crate::room::{Member, Room};

/// The encoding of `ClientMessage::End(End {})`: field 3 without contents.
const END: &[u8] = &[0x1a, 0];

/// The cluster name of a page whose URL has no `?cluster=`.
const DEFAULT_CLUSTER: &str = "default";

/// The first byte of each encoded `ServerMessage::Lost`: field 3.
const LOST: u8 = 0x1a;

/// Maps a console's session numbers to the member's connection and session number.
pub(crate) type ConsoleSessions = BTreeMap<u64, (u64, u64)>;

#[derive(Default)]
pub(crate) struct MemberSessions {
    /// Maps the member's session numbers to the console's connection and session number.
    routes: BTreeMap<u64, (u64, u64)>,
    /// The highest number used. Numbers are never reused.
    last_session: u64,
    /// Whether the member has asked for large requests in pieces.
    joins_pieces: bool,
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
        let Some(routes) = self.consoles.get_mut(&console) else { return };
        let route = match routes.get(&session) {
            Some(route) => *route,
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
        let joins_pieces = self.members.get(&member).is_some_and(|it| it.sessions.joins_pieces);
        if joins_pieces && body.len() > limits::FRAGMENT_BYTES {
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

    fn open_session(&mut self, console: u64, session: u64) -> Result<(u64, u64), Error> {
        let conn = self.choose_member().ok_or_else(|| self.no_member_error())?;
        if self.is_full(conn) {
            return Err(Error::TooManyRequests);
        }
        let member = self.members.get_mut(&conn).expect("the chosen member is connected");
        let sessions = &mut member.sessions;
        sessions.last_session += 1;
        sessions.routes.insert(sessions.last_session, (console, session));
        let route = (conn, sessions.last_session);
        if let Some(routes) = self.consoles.get_mut(&console) {
            routes.insert(session, route);
        }
        Ok(route)
    }

    fn is_full(&self, member: u64) -> bool {
        self.members.get(&member).is_some_and(|member| member.full)
    }

    /// Chooses the member for a new session by [`preference`], then by oldest connection. Members
    /// with a full queue rank last, and strangers are never chosen.
    fn choose_member(&self) -> Option<u64> {
        let rank = |conn: u64, member: &Member| (member.full, preference(member), conn);
        let trusted = self.members.iter().filter(|(conn, _)| self.is_trusted(**conn));
        let best = trusted.min_by_key(|(conn, member)| rank(**conn, member));
        best.map(|(conn, _)| *conn)
    }

    fn no_member_error(&self) -> Error {
        let (name, page) = (&self.name, &self.page);
        if self.members.values().any(|member| member.identity.formed.is_some()) {
            return Error::Unavailable(format!(
                "no member of cluster {name:?} whose key is known here is connected. If the \
                 connected ones have replaced all others, restart the hub"
            ));
        }
        let query =
            if name == DEFAULT_CLUSTER { String::new() } else { format!("?cluster={name}") };
        Error::Unavailable(format!(
            "no member of cluster {name:?} is connected: open {page}{query} in the browser that \
             holds it"
        ))
    }

    fn end_session(&mut self, console: u64, session: u64) {
        let route = self.consoles.get_mut(&console).and_then(|routes| routes.remove(&session));
        let Some((conn, member_session)) = route else { return };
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
        let Some(member) = self.members.get(&conn) else { return };
        let Some(&(console, session)) = member.sessions.routes.get(&member_session) else { return };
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
        let Some(&(console, session)) = member.sessions.routes.get(&member_session) else { return };
        out.send(console, &Frame::Piece { session, last, body });
    }

    /// Fails the sessions of a member that has disconnected.
    pub(crate) fn fail_sessions(&mut self, member: &Member, out: &mut Outputs) {
        for (console, session) in member.sessions.routes.values() {
            if let Some(routes) = self.consoles.get_mut(console) {
                routes.remove(session);
            }
            let name = &member.identity.name;
            let text = format!(
                "member {name:?} disconnected before it answered; a write may or may not have \
                 happened"
            );
            out.session_lost(*console, *session, Error::Unavailable(text));
        }
    }

    /// Removes a console, and ends its sessions at the members.
    pub(crate) fn remove_console(&mut self, console: u64, out: &mut Outputs) {
        let Some(routes) = self.consoles.remove(&console) else { return };
        for (conn, member_session) in routes.into_values() {
            if let Some(member) = self.members.get_mut(&conn) {
                member.sessions.routes.remove(&member_session);
                out.send(conn, &Frame::Client { session: member_session, body: END });
            }
        }
    }
}

/// Ranks a member for new sessions by its last reported role; lower is better.
fn preference(member: &Member) -> u8 {
    let formed = member.identity.formed.is_some();
    match member.report.as_ref().map(|(report, _)| report) {
        Some(report) => match report.role {
            Role::Refused(_) | Role::Halted(_) => 4,
            _ if !formed => 3,
            Role::Leader => 0,
            Role::Follower if report.leader.is_some() => 1,
            _ => 2,
        },
        None if formed => 2,
        None => 3,
    }
}

#[cfg(test)]
mod tests {
    use api::Message;
    use api::session::{ClientMessage, End, ServerMessage};

    use super::*;

    #[test]
    fn end_messages_have_a_fixed_encoding() {
        assert_eq!(ClientMessage::End(End {}).encode_to_vec(), END);
        assert_eq!(ServerMessage::Lost(Error::NoLeader).encode_to_vec().first(), Some(&LOST));
    }
}
