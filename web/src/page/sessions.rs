//! Lets clients embedded in this page, such as the terminal, use the page as if it were a member.
//! They speak the client protocol over a message port, and the page's own client forwards their
//! requests. A client may also have a session with one particular member of this page.

use api::session::{Answer, Call, ClientMessage, ServerMessage};
use api::{Error, Message};
use leptos::prelude::*;
use litemap::LiteMap;
use web_sys::MessagePort;

use super::{Page, TIMEOUTS};
use crate::browser::port::Port;
use crate::browser::worker::ToWorker;
use crate::rules::branch;
use crate::rules::source::Source;

/// The first number of a session with a particular member. The page's own client counts from 1.
const FIRST_MEMBER_SESSION: u64 = 1 << 48;

/// The ports of the clients that have a session with a particular member, by session number.
#[derive(Default)]
pub(super) struct MemberSessions {
    ports: LiteMap<u64, Port>,
    opened: u64,
}

impl Page {
    /// Connects this port to one member of this page. No other member answers in its place.
    pub(crate) fn serve_by(self, name: String, port: MessagePort) {
        // A branch has only one member, and must refuse some requests.
        if self.source == Source::Branch {
            return self.serve(port);
        }
        self.member_sessions.update_value(|sessions| sessions.opened += 1);
        let session = FIRST_MEMBER_SESSION + self.member_sessions.with_value(|all| all.opened);
        Port::open(port, move |port, body| {
            let runs = untrack(|| self.lifecycle(&name)).is_some_and(|state| state.is_serving());
            self.member_sessions.update_value(|all| drop(all.ports.insert(session, port.clone())));
            match ClientMessage::decode(&*body) {
                Ok(ClientMessage::Request(Call { id, .. })) if !runs => {
                    let result = Err(Error::Unavailable(format!("member {name} does not run")));
                    port.send(&ServerMessage::Response(Answer { id, result }).encode_to_vec());
                }
                Ok(ClientMessage::End(_)) => {
                    self.member_sessions.update_value(|all| drop(all.ports.remove(&session)));
                    port.close();
                }
                _ => {}
            }
            if runs {
                self.send_to_worker(&name, &ToWorker::Client { session, body });
            }
        });
    }

    /// The port of a session that [`serve_by`](Self::serve_by) has opened.
    pub(super) fn member_port(self, session: u64) -> Option<Port> {
        self.member_sessions.with_value(|all| all.ports.get(&session).cloned())
    }

    /// Answers on this port as a member would.
    pub(crate) fn serve(self, port: MessagePort) {
        let mut stream = None;
        Port::open(port, move |port, body| match ClientMessage::decode(&*body) {
            Ok(ClientMessage::Request(call)) => {
                let (port, id) = (port.clone(), call.id);
                let reply = move |result| {
                    port.send(&ServerMessage::Response(Answer { id, result }).encode_to_vec());
                };
                match branch::refusal(&call.request).filter(|_| self.source == Source::Branch) {
                    Some(error) => reply(Err(error)),
                    None => {
                        let Call { credentials, request, .. } = call;
                        self.call_as(credentials, &request, TIMEOUTS, move |a| reply(a.result));
                    }
                }
            }
            Ok(ClientMessage::Watch(call)) => {
                let stream = *stream.get_or_insert_with(|| {
                    let port = port.clone();
                    self.open_stream(move |result| {
                        let message = match result {
                            Ok(response) => ServerMessage::Watch(response),
                            Err(error) => ServerMessage::Lost(error),
                        };
                        port.send(&message.encode_to_vec());
                    })
                });
                self.send_on_stream(stream, call);
            }
            Ok(ClientMessage::End(_)) => {
                if let Some(stream) = stream.take() {
                    self.close_stream(stream);
                }
                port.close();
            }
            // Ignore other messages: the client may be of another version.
            Ok(ClientMessage::Hold(_) | ClientMessage::Nothing) | Err(_) => {}
        });
    }
}
