//! Watches that resume after their session with a member is lost, with no gap and no duplicate.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::watch::{Event, WatchCreateRequest, WatchRequest, WatchResponse};

use crate::HELD_BYTES;
use crate::io::WatchId;

/// All watches that have not ended.
#[derive(Default)]
pub(crate) struct Watches {
    watches: BTreeMap<WatchId, Watch>,
    /// The watches that have to be created in the session.
    pending: BTreeSet<WatchId>,
    /// The create requests in flight, in order. A refusal has no id, so it is matched by order.
    creating: VecDeque<WatchId>,
    last_id: i64,
}

struct Watch {
    create: WatchCreateRequest,
    /// The first revision that the caller has not seen; 0 if the watch starts with the next change,
    /// whose revision is not known yet.
    next_revision: i64,
    /// Whether the caller has received the `created` response.
    created: bool,
    /// The events of a revision that may be incomplete. Invariant: all belong to one revision,
    /// which is `next_revision` or later.
    held: Vec<Event>,
}

/// What to do with a member's answer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WatchAction {
    /// Ignore it: it repeats known events, or its watch has ended.
    Nothing,
    /// Pass this response to the caller.
    Deliver(WatchId, WatchResponse),
    /// Pass this response to the caller, and cancel the watch at the member.
    Abort(WatchId, WatchResponse),
}

impl Watches {
    pub(crate) fn next_id(&mut self) -> WatchId {
        self.last_id += 1;
        WatchId(self.last_id)
    }

    pub(crate) fn len(&self) -> usize {
        self.watches.len()
    }

    pub(crate) fn start(&mut self, id: WatchId, mut create: WatchCreateRequest) {
        create.watch_id = id.0;
        // Always request fragments, because encoding a huge response would block the member.
        create.fragment = true;
        let next_revision = create.start_revision;
        self.watches.insert(id, Watch { create, next_revision, created: false, held: Vec::new() });
        self.pending.insert(id);
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The next request that creates a watch in the session.
    pub(crate) fn pop_create_request(&mut self) -> Option<WatchRequest> {
        let id = self.pending.pop_first()?;
        let watch = self.watches.get(&id)?;
        self.creating.push_back(id);
        let create =
            WatchCreateRequest { start_revision: watch.next_revision, ..watch.create.clone() };
        Some(WatchRequest::Create(create))
    }

    /// Removes a watch. Returns whether it has to be canceled at the member too.
    pub(crate) fn end(&mut self, id: WatchId) -> bool {
        self.watches.remove(&id).is_some() && !self.pending.remove(&id)
    }

    /// Handles the loss of the session: all watches have to be created again.
    pub(crate) fn session_lost(&mut self) {
        self.creating.clear();
        for (id, watch) in &mut self.watches {
            watch.held.clear();
            self.pending.insert(*id);
        }
    }

    /// Handles an answer of the member in the session.
    pub(crate) fn handle(&mut self, mut response: WatchResponse) -> WatchAction {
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
    /// Reduces the response to new events of complete revisions. Returns whether to deliver it.
    fn filter_response(&mut self, response: &mut WatchResponse) -> bool {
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
