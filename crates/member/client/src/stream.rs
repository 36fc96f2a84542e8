//! Raw watch streams, for callers that resume their watches themselves. Each has its own session,
//! which passes watch requests and responses between the caller and a member.
//!
//! The client always requests fragments from members, because encoding an answer with very many
//! events would block a member. It joins the fragments for callers that did not ask for them.

use std::collections::VecDeque;

use api::Message;
use api::error::Error;
use api::limits::ANSWER_BYTES;
use api::session::ServerMessage;
use api::watch::{Event, WatchRequest, WatchResponse};
use litemap::LiteMap;

use crate::io::StreamId;

/// All streams that have not ended. A stream's id is the number of its session.
#[derive(Default)]
pub(crate) struct Streams(LiteMap<StreamId, Stream>);

#[derive(Default)]
pub(crate) struct Stream {
    /// For each unanswered create request, in order: whether the caller accepts fragments.
    creating: VecDeque<bool>,
    /// Reassembly buffers by watch id, for the watches whose caller does not accept fragments.
    reassembly: LiteMap<i64, Fragments>,
}

/// The fragments of one response, received so far.
#[derive(Default)]
struct Fragments {
    events: Vec<Event>,
    /// The size of the messages in which they arrived.
    bytes: usize,
}

impl Streams {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn start(&mut self, id: StreamId) {
        self.0.insert(id, Stream::default());
    }

    pub(crate) fn contains(&self, id: StreamId) -> bool {
        self.0.contains_key(&id)
    }

    pub(crate) fn get(&mut self, id: StreamId) -> Option<&mut Stream> {
        self.0.get_mut(&id)
    }

    /// Ends a stream. Returns false if it had ended before.
    pub(crate) fn end(&mut self, id: StreamId) -> bool {
        self.0.remove(&id).is_some()
    }

    pub(crate) fn sessions(&self) -> impl Iterator<Item = u64> {
        self.0.keys().map(|stream| stream.0)
    }

    /// Ends all streams, because the link is down.
    pub(crate) fn end_all(&mut self) -> impl Iterator<Item = StreamId> + use<> {
        std::mem::take(&mut self.0).into_iter().map(|(id, _)| id)
    }
}

impl Stream {
    /// Makes a create request ask for fragments, and records whether the caller asked for them.
    pub(crate) fn prepare_request(&mut self, mut request: WatchRequest) -> WatchRequest {
        if let WatchRequest::Create(create) = &mut request {
            let fragment = std::mem::replace(&mut create.fragment, true);
            self.creating.push_back(fragment);
        }
        request
    }

    /// Handles a message of the member in the stream's session. Returns the response for the
    /// caller, if there is one. A `Response` is invalid here, because a stream sends no calls.
    pub(crate) fn handle(&mut self, body: &[u8]) -> Result<Option<WatchResponse>, Error> {
        match ServerMessage::decode(body) {
            Ok(ServerMessage::Watch(response)) => self.reassemble(response, body.len()),
            Ok(ServerMessage::Lost(error)) => Err(error),
            Ok(ServerMessage::Response(_) | ServerMessage::Nothing) => {
                Err(invalid_message("an unsolicited response"))
            }
            Err(error) => Err(invalid_message(&error.to_string())),
        }
    }

    fn reassemble(
        &mut self,
        mut response: WatchResponse,
        bytes: usize,
    ) -> Result<Option<WatchResponse>, Error> {
        let id = response.watch_id;
        let accepts_fragments = response.created.then(|| self.creating.pop_front()).flatten();
        if response.canceled {
            self.reassembly.remove(&id);
        } else if accepts_fragments == Some(false) {
            self.reassembly.insert(id, Fragments::default());
        }
        let Some(buffer) = self.reassembly.get_mut(&id) else { return Ok(Some(response)) };
        buffer.events.append(&mut response.events);
        buffer.bytes += bytes;
        if buffer.bytes > ANSWER_BYTES {
            return Err(Error::Invalid(format!(
                "kvorum: one answer has more than {ANSWER_BYTES} bytes of events; watch with \
                 fragments"
            )));
        }
        if response.fragment {
            return Ok(None);
        }
        response.events = std::mem::take(buffer).events;
        Ok(Some(response))
    }
}

pub(crate) fn invalid_message(detail: &str) -> Error {
    Error::Unavailable(format!("the member sent an invalid message: {detail}"))
}
