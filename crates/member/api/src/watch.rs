//! Watches. Messages, fields and numbers are etcd's (`etcdserverpb.Watch*`, `mvccpb.Event`).

use bytes::Bytes;
use prost::{Enumeration, Message};

use crate::error::Error;
use crate::kv::{KeyValue, ResponseHeader};
use crate::limits::{REQUEST_BYTES, REQUEST_OVERHEAD_BYTES};
use crate::one_of::one_of;

/// The size from which an answer is split, if the client asked for fragments.
const FRAGMENT_BYTES: usize = REQUEST_BYTES + REQUEST_OVERHEAD_BYTES;

/// Bytes of an event besides keys and values: a generous estimate of tags and integers.
const EVENT_BYTES: usize = 64;

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum EventType {
    /// The key was written.
    Put = 0,
    /// The key was deleted. The event's pair then contains only key and `mod_revision`.
    Delete = 1,
}

/// A change of one key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Event {
    /// The kind of change: an [`EventType`].
    #[prost(enumeration = "EventType", tag = "1")]
    pub kind: i32,
    /// The pair after the change.
    #[prost(message, required, tag = "2")]
    pub kv: KeyValue,
    /// The pair before the change, if the client requested it, and it existed and is not compacted.
    #[prost(message, optional, tag = "3")]
    pub prev_kv: Option<KeyValue>,
}

impl Event {
    /// The size of the event in a message, estimated.
    #[must_use]
    pub fn estimated_size(&self) -> usize {
        let kv = |kv: &KeyValue| kv.key.len() + kv.value.len();
        EVENT_BYTES + kv(&self.kv) + self.prev_kv.as_ref().map_or(0, kv)
    }
}

one_of! {
    /// A message of a client on a watch stream. Watch ids belong to the session.
    WatchRequest {
        /// Starts a watch.
        Create(WatchCreateRequest) = 1,
        /// Ends a watch.
        Cancel(WatchCancelRequest) = 2,
        /// Asks for the progress of all watches of the session, in one answer.
        Progress(WatchProgressRequest) = 3,
    }
}

/// Starts a watch over `[key, range_end)`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchCreateRequest {
    /// The first key; an empty one stands for the smallest key, the byte 0.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The end of the range, as in [`RangeRequest`](crate::kv::RangeRequest).
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// The first revision to report; 0 stands for the next one.
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
    /// Whether to send progress notifications while there are no events.
    #[prost(bool, tag = "4")]
    pub progress_notify: bool,
    /// The kinds of events to leave out. As in etcd, an unknown filter has no effect.
    #[prost(enumeration = "FilterType", repeated, tag = "5")]
    pub filters: Vec<i32>,
    /// Whether to fill [`Event::prev_kv`].
    #[prost(bool, tag = "6")]
    pub prev_kv: bool,
    /// The id of the watch. For 0 the member chooses the next free one, beginning with 0.
    #[prost(int64, tag = "7")]
    pub watch_id: i64,
    /// Whether to split answers that are too large for one message.
    #[prost(bool, tag = "8")]
    pub fragment: bool,
}

impl WatchCreateRequest {
    /// Whether the watch has this filter.
    pub fn has_filter(&self, filter: FilterType) -> bool {
        self.filters.contains(&filter.into())
    }
}

/// A kind of events that a watch leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum FilterType {
    /// Puts.
    NoPut = 0,
    /// Deletions.
    NoDelete = 1,
}

/// Ends a watch.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct WatchCancelRequest {
    /// The id of the watch. An unknown id is ignored.
    #[prost(int64, tag = "1")]
    pub watch_id: i64,
}

/// Asks for progress.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct WatchProgressRequest {}

/// A message of a member on a watch stream.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchResponse {
    /// The header, with the revision of the last event, or the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The id of the watch; -1 if it could not be created, and for the progress of the whole
    /// session.
    #[prost(int64, tag = "2")]
    pub watch_id: i64,
    /// Whether this is the answer to a [`WatchCreateRequest`].
    #[prost(bool, tag = "3")]
    pub created: bool,
    /// Whether the watch has ended.
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    /// If this is not 0, the watch has ended because revisions before this one are compacted.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// The reason why the watch has ended.
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    /// Whether more fragments of the same response follow.
    #[prost(bool, tag = "7")]
    pub fragment: bool,
    /// The events, in the order of revisions. All events of a revision are in one response, unless
    /// `fragment` is set.
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Event>,
}

impl WatchResponse {
    /// The size of all events in a message, estimated.
    #[must_use]
    pub fn event_bytes(&self) -> usize {
        self.events.iter().map(Event::estimated_size).sum()
    }

    /// Whether the watch was refused because its token has ended or is missing. etcd reports that
    /// only in the text.
    #[must_use]
    pub fn needs_login(&self) -> bool {
        Error::OF_LOGINS.iter().any(|error| self.cancel_reason.ends_with(error.text()))
    }

    /// Splits the answer into fragments that a client's transport accepts. An event is never split.
    #[must_use]
    pub fn into_fragments(mut self) -> Vec<Self> {
        if self.event_bytes() < FRAGMENT_BYTES {
            return vec![self];
        }
        let mut pieces = Vec::new();
        let mut piece = Vec::new();
        let mut bytes = 0;
        for event in std::mem::take(&mut self.events) {
            let size = event.estimated_size();
            if !piece.is_empty() && bytes + size >= FRAGMENT_BYTES {
                let events = std::mem::take(&mut piece);
                pieces.push(Self { events, fragment: true, ..self.clone() });
                bytes = 0;
            }
            bytes += size;
            piece.push(event);
        }
        pieces.push(Self { events: piece, ..self });
        pieces
    }
}
