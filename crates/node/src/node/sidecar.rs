//! The node's interface to its *sidecar*: a component in the same process that follows another
//! cluster or writes the archive.
//!
//! ```text
//!  client ─► node ─ Route ─► sidecar ─┬─ Reply ─► node ─► client   the followed cluster answered
//!                                     └─ Pass ──► node ─► client   this member answers
//! ```

use api::session::{Call, ClientMessage, Credentials, Request, ServerMessage};
use api::sidecar::{
    FromSidecar, MemberState, RESTORED_FROM, SessionAnswer, SessionCall, SessionMessage,
    SidecarTasks, StatusLines,
};
use api::{Code, Error, Result};

use super::Node;
use crate::caller::{Caller, Origin};
use crate::io::Output;
use crate::raft_node::RaftNode;
use crate::sessions::lost;

/// The session id that is reserved for the sidecar's own calls.
const SESSION: u64 = u64::MAX;

#[derive(Default)]
pub(super) struct Sidecar {
    tasks: SidecarTasks,
    /// The member's state, as it was last sent.
    sent: MemberState,
    restored_from: u64,
    lines: StatusLines,
}

impl Sidecar {
    /// The sidecar's lines for the member's status.
    pub(super) fn status_lines(&self) -> impl Iterator<Item = String> {
        let StatusLines { follow, archive } = &self.lines;
        [follow, archive].into_iter().filter(|line| !line.is_empty()).cloned()
    }
}

/// Routes the answers in the sidecar's own session to the sidecar. Other outputs stay unchanged.
pub(super) fn redirect(output: Output) -> Output {
    match output {
        Output::Reply { session: SESSION, message: ServerMessage::Response(answer) } => {
            Output::Sidecar(answer.into())
        }
        output => output,
    }
}

impl Node {
    pub(super) fn handle_sidecar(&mut self, message: FromSidecar) {
        match message {
            FromSidecar::SidecarTasks(tasks) => {
                // A new sidecar has started. End the old one's session, so that its pending answers
                // do not reach the new one.
                self.end_session(Origin::Host, SESSION);
                let restored_from = restored_from(&self.config.token).unwrap_or(0);
                self.sidecar = Sidecar { tasks, restored_from, ..Sidecar::default() };
                self.scheduler.archived = if tasks.archives { 0 } else { i64::MAX };
            }
            FromSidecar::Call(call) => {
                self.handle_client_message(Origin::Host, SESSION, call.into());
            }
            FromSidecar::Pass(SessionMessage { session, message }) => {
                if let Some((origin, session)) = self.state.sessions.find(session) {
                    self.handle_client_message(origin, session, message);
                }
            }
            FromSidecar::Reply(reply) => self.reply_for_sidecar(reply),
            FromSidecar::Archived(archived) => {
                self.scheduler.archived = archived.revision;
                self.scheduler.is_archive_failing = archived.is_failing;
            }
            FromSidecar::Status(lines) => self.sidecar.lines = lines,
            FromSidecar::Nothing => {}
        }
    }

    fn reply_for_sidecar(&mut self, SessionAnswer { session, answer }: SessionAnswer) {
        let caller = Caller { session, id: answer.id };
        match (answer.result, self.state.sessions.find(session)) {
            // End the session instead of rejecting the watch: clients reopen a broken stream, but
            // do not retry a rejected watch.
            (Err(error), Some((origin, session)))
                if caller.is_watch() && error.code() == Code::Unavailable =>
            {
                self.outbox.push(lost(origin, session, error));
                self.end_session(origin, session);
            }
            (result, _) => self.answer(caller, result),
        }
    }

    /// Whether a client's message is routed through the sidecar, which decides where it is served.
    pub(super) fn is_routed(&self, message: &mut ClientMessage) -> bool {
        let is_own = |credentials: &Credentials| credentials.is_own;
        self.sidecar.tasks.follows
            && self.state.followed.state() != Some(false)
            && message.credentials_mut().is_some_and(|slot| !slot.as_ref().is_some_and(is_own))
    }

    /// Refuses to read keys for a client if they differ from those of the followed cluster. The
    /// sidecar may read them, to compare them again.
    pub(super) fn check_equal(&self, caller: Caller, request: &Request) -> Result<()> {
        let reads_keys =
            matches!(request, Request::Range(_) | Request::RangePart(_) | Request::Txn(_));
        let is_sidecar =
            || self.state.sessions.find(caller.session) == Some((Origin::Host, SESSION));
        match self.state.followed.check_equal() {
            Err(error) if reads_keys && !is_sidecar() => Err(error),
            _ => Ok(()),
        }
    }

    /// Hands a request to the sidecar that only the sidecar can answer.
    pub(super) fn ask_sidecar(&mut self, caller: Caller, request: Request) -> Result<()> {
        let SidecarTasks { follows, archives } = self.sidecar.tasks;
        let refusal = match request {
            Request::Finish(_) | Request::Verify(_) if !self.state.followed.is_following() => {
                "kvorum: this server does not follow another cluster"
            }
            Request::Finish(_) | Request::Verify(_) if !follows => {
                "kvorum: start this server with --follow, even if the followed cluster is gone"
            }
            Request::ArchiveRange(_) if !archives => "kvorum: this server has no archive",
            request => {
                let (session, call) = (caller.session, Call::new(caller.id, request));
                self.outbox.push(Output::Sidecar(SessionCall { session, call }.into()));
                return Ok(());
            }
        };
        Err(Error::Other(Code::FailedPrecondition, refusal.into()))
    }

    /// The message that sends the sidecar this member's state; `None` if there is no sidecar, or
    /// the state is unchanged.
    pub(super) fn state_for_sidecar(&mut self) -> Option<Output> {
        if self.sidecar.tasks == SidecarTasks::default() {
            return None;
        }
        let (followed, store) = (self.state.followed, &self.state.store);
        let is_readable = followed.is_following() && !followed.is_incomplete();
        let state = MemberState {
            cluster: self.me().map_or(0, |(cluster, _)| cluster.0),
            leads: self.raft.as_ref().is_some_and(RaftNode::is_leader),
            follows: followed.state(),
            reached: if is_readable { store.revision() } else { 0 },
            purged: store.base().map_or(-1, |base| base.summary().purge.target),
            restored_from: self.sidecar.restored_from,
            has_auth: self.state.users.is_enabled(),
            followed: followed.cluster,
            is_finishing: followed.is_finishing,
            differs_at: followed.differs_at,
            awaits_archive: self.awaits_archive(),
            prefix: followed.prefix,
        };
        let before = std::mem::replace(&mut self.sidecar.sent, state);
        (before != state).then(|| Output::Sidecar(state.into()))
    }
}

/// If this cluster was restored from an archive, parses the original cluster's id from the token.
fn restored_from(token: &str) -> Option<u64> {
    u64::from_str_radix(token.strip_prefix(RESTORED_FROM)?.get(..16)?, 16).ok()
}
