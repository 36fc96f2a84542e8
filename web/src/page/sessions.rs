//! Lets clients embedded in this page, such as the terminal, use the page as if it were a member.
//! They speak the client protocol over a message port, and the page's own client forwards their
//! requests.

use api::Message;
use api::session::{Answer, Call, ClientMessage, ServerMessage};
use web_sys::MessagePort;

use super::{Page, TIMEOUTS};
use crate::browser::port::Port;
use crate::rules::branch;
use crate::rules::source::Source;

impl Page {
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
            // Ignore unknown messages: the client may be of another version.
            Ok(ClientMessage::Nothing) | Err(_) => {}
        });
    }
}
