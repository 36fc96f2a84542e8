//! Watches that resume after their session with a member is lost, with no gap and no duplicate.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::watch::{Event, WatchCreateRequest, WatchRequest, WatchResponse};

use crate::HELD_BYTES;
use crate::io::WatchId;

/// The watches of one session, or of one gRPC stream, that have not ended.
#[derive(Default)]
pub struct Watches {
    watches: BTreeMap<WatchId, Watch>,
    /// The watches that have to be created in the session.
    pending: BTreeSet<WatchId>,
    /// The create requests in flight, in order. A refusal has no id, so it is matched by order.
    creating: VecDeque<WatchId>,
    last_id: i64,
}

/// One watch, and how far its caller has come.
#[derive(Clone, Debug)]
pub struct Watch {
    create: WatchCreateRequest,
    /// The first revision that the caller has not seen; 0 if the watch starts with the next change,
    /// whose revision is not known yet.
    next_revision: i64,
    /// Whether the caller has received the `created` response.
    created: bool,
    /// The events of a revision that may be incomplete. A member sends events in order, so all
    /// belong to one revision, which is `next_revision` or later.
    held: Vec<Event>,
}

/// What to do with a member's answer.
#[derive(Debug, PartialEq, Eq)]
pub enum WatchAction {
    /// Ignore it: it repeats known events, or its watch has ended.
    Nothing,
    /// Pass this response to the caller.
    Deliver(WatchId, WatchResponse),
    /// Pass this response to the caller, and cancel the watch at the member.
    Abort(WatchId, WatchResponse),
}

impl Watches {
    /// An id that no watch has had.
    pub fn next_id(&mut self) -> WatchId {
        self.last_id += 1;
        WatchId(self.last_id)
    }

    pub(crate) fn len(&self) -> usize {
        self.watches.len()
    }

    /// Adds a watch, which [`pop_create_request`](Self::pop_create_request) then returns.
    pub fn start(&mut self, id: WatchId, create: WatchCreateRequest) {
        self.watches.insert(id, Watch::new(WatchCreateRequest { watch_id: id.0, ..create }));
        self.pending.insert(id);
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The next request that creates a watch in the session.
    pub fn pop_create_request(&mut self) -> Option<WatchRequest> {
        let id = self.pending.pop_first()?;
        let watch = self.watches.get_mut(&id)?;
        self.creating.push_back(id);
        Some(watch.resume())
    }

    /// Removes a watch. Returns whether it has to be canceled at the member too.
    pub(crate) fn end(&mut self, id: WatchId) -> bool {
        self.watches.remove(&id).is_some() && !self.pending.remove(&id)
    }

    /// Forgets all watches. Their ids are not used again.
    pub fn clear(&mut self) {
        *self = Self { last_id: self.last_id, ..Self::default() };
    }

    /// Handles the loss of the session: all watches have to be created again.
    pub fn session_lost(&mut self) {
        self.creating.clear();
        for id in self.watches.keys() {
            self.pending.insert(*id);
        }
    }

    /// Handles an answer of the member in the session.
    pub fn handle(&mut self, mut response: WatchResponse) -> WatchAction {
        let Some(id) = self.resolve_id(&response) else { return WatchAction::Nothing };
        response.watch_id = id.0;
        let Some(watch) = self.watches.get_mut(&id) else { return WatchAction::Nothing };
        if response.canceled {
            self.watches.remove(&id);
            self.pending.remove(&id);
            return WatchAction::Deliver(id, response);
        }
        if watch.filter_response(&mut response) {
            return WatchAction::Deliver(id, response);
        }
        if watch.held_bytes() > HELD_BYTES {
            self.watches.remove(&id);
            let reason = format!("one revision has more than {HELD_BYTES} bytes of events");
            return WatchAction::Abort(id, canceled(id, reason));
        }
        WatchAction::Nothing
    }

    fn resolve_id(&mut self, response: &WatchResponse) -> Option<WatchId> {
        if response.created && response.watch_id == -1 {
            return self.creating.pop_front();
        }
        let id = WatchId(response.watch_id);
        if response.created || response.canceled {
            self.creating.retain(|other| *other != id);
        }
        Some(id)
    }
}

impl Watch {
    /// A watch whose caller has received nothing yet.
    #[must_use]
    pub fn new(create: WatchCreateRequest) -> Self {
        Self { next_revision: create.start_revision, create, created: false, held: Vec::new() }
    }

    /// The request that creates the watch on a new stream, from where its caller is.
    pub fn resume(&mut self) -> WatchRequest {
        self.held.clear();
        WatchCreateRequest { start_revision: self.next_revision, ..self.create.clone() }.into()
    }

    /// The request of the caller.
    #[must_use]
    pub fn request(&self) -> &WatchCreateRequest {
        &self.create
    }

    /// The revision up to which the caller has all events; `None` until the watch is created.
    #[must_use]
    pub fn revision(&self) -> Option<i64> {
        self.created.then_some(self.next_revision - 1)
    }

    /// Reduces the response to new events of complete revisions. Returns whether to deliver it.
    pub fn filter_response(&mut self, response: &mut WatchResponse) -> bool {
        let fragment = std::mem::take(&mut response.fragment);
        let is_first_created = response.created && !self.created;
        let is_progress = !response.created && response.events.is_empty() && !fragment;
        let is_lagging = response.header.revision.saturating_add(1) < self.next_revision;
        self.created |= response.created;
        if response.created && self.next_revision == 0 {
            self.advance_past(response.header.revision);
        }
        response.events = self.complete_events(std::mem::take(&mut response.events), fragment);
        if let Some(last) = response.events.last() {
            self.advance_past(last.kv.mod_revision);
            return true;
        }
        if is_progress {
            self.advance_past(response.header.revision);
        }
        // Progress from a lagging member is dropped, so that the caller's revision never decreases.
        is_first_created || (is_progress && !is_lagging)
    }

    /// Records that the caller has seen everything up to this revision.
    fn advance_past(&mut self, revision: i64) {
        self.next_revision = self.next_revision.max(revision.saturating_add(1));
    }

    /// Returns the new events of complete revisions. Holds back the events of the last revision if
    /// more fragments may follow.
    fn complete_events(&mut self, events: Vec<Event>, fragment: bool) -> Vec<Event> {
        let next_revision = self.next_revision;
        self.held.extend(events.into_iter().filter(|event| event.kv.mod_revision >= next_revision));
        let Some(last) = self.held.last().filter(|_| fragment) else {
            return std::mem::take(&mut self.held);
        };
        let last = last.kv.mod_revision;
        let complete = self.held.partition_point(|event| event.kv.mod_revision < last);
        let rest = self.held.split_off(complete);
        std::mem::replace(&mut self.held, rest)
    }

    fn held_bytes(&self) -> usize {
        let kv_bytes = |kv: &api::kv::KeyValue| kv.key.len() + kv.value.len();
        let events = self.held.iter();
        events
            .map(|e| size_of::<Event>() + kv_bytes(&e.kv) + e.prev_kv.as_ref().map_or(0, kv_bytes))
            .sum()
    }
}

/// The answer for a watch that the client itself ends.
pub(crate) fn canceled(id: WatchId, reason: impl Into<String>) -> WatchResponse {
    let cancel_reason = reason.into();
    WatchResponse { watch_id: id.0, canceled: true, cancel_reason, ..WatchResponse::default() }
}
