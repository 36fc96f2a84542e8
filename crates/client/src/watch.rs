//! Watches that outlive their sessions.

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
    /// The watches whose creation was sent, in order. If one is refused, the answer has no id.
    creating: VecDeque<WatchId>,
    last: i64,
}

struct Watch {
    create: WatchCreateRequest,
    /// The first revision that the caller has not seen; 0 if the watch starts with the next change,
    /// whose revision is not known yet.
    next: i64,
    /// Whether the caller knows that the watch is created.
    reported: bool,
    /// The events of a revision that may be incomplete. Invariant: all belong to one revision,
    /// which is `next` or later.
    held: Vec<Event>,
}

/// What to do with a member's answer.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WatchAction {
    /// Ignore it: it repeats known events, or its watch has ended.
    Nothing,
    /// Pass this response to the caller.
    Deliver(WatchId, WatchResponse),
    /// Pass this response to the caller, and end the watch at the member.
    GiveUp(WatchId, WatchResponse),
}

impl Watches {
    pub(crate) fn next_id(&mut self) -> WatchId {
        self.last += 1;
        WatchId(self.last)
    }

    pub(crate) fn len(&self) -> usize {
        self.watches.len()
    }

    pub(crate) fn start(&mut self, id: WatchId, mut create: WatchCreateRequest) {
        create.watch_id = id.0;
        // The client joins the fragments for the caller.
        create.fragment = true;
        let next = create.start_revision;
        self.watches.insert(id, Watch { create, next, reported: false, held: Vec::new() });
        self.pending.insert(id);
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The next request that creates a watch in the session.
    pub(crate) fn create_next(&mut self) -> Option<WatchRequest> {
        let id = self.pending.pop_first()?;
        let watch = self.watches.get(&id)?;
        self.creating.push_back(id);
        let create = WatchCreateRequest { start_revision: watch.next, ..watch.create.clone() };
        Some(WatchRequest::Create(create))
    }

    /// Ends a watch whose caller has gone. Returns whether the member knows of the watch.
    pub(crate) fn end(&mut self, id: WatchId) -> bool {
        self.watches.remove(&id).is_some() && !self.pending.remove(&id)
    }

    /// Handles the loss of the session: all watches have to be created again.
    pub(crate) fn lost(&mut self) {
        self.creating.clear();
        for (id, watch) in &mut self.watches {
            watch.held.clear();
            self.pending.insert(*id);
        }
    }

    /// Handles an answer of the member in the session.
    pub(crate) fn handle(&mut self, mut response: WatchResponse) -> WatchAction {
        let Some(id) = self.watch_of(&response) else { return WatchAction::Nothing };
        response.watch_id = id.0;
        let Some(watch) = self.watches.get_mut(&id) else { return WatchAction::Nothing };
        if response.canceled {
            self.watches.remove(&id);
            self.pending.remove(&id);
            return WatchAction::Deliver(id, response);
        }
        if watch.take(&mut response) {
            return WatchAction::Deliver(id, response);
        }
        if watch.held_bytes() > HELD_BYTES {
            self.watches.remove(&id);
            let reason = format!("one revision has more than {HELD_BYTES} bytes of events");
            return WatchAction::GiveUp(id, canceled(id, reason));
        }
        WatchAction::Nothing
    }

    fn watch_of(&mut self, response: &WatchResponse) -> Option<WatchId> {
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
    /// Removes events from the answer that the caller has seen. Returns false if nothing is left.
    fn take(&mut self, response: &mut WatchResponse) -> bool {
        let fragment = std::mem::take(&mut response.fragment);
        let is_new = response.created && !self.reported;
        let progress = !response.created && response.events.is_empty() && !fragment;
        let behind = response.header.revision.saturating_add(1) < self.next;
        if response.created {
            self.reported = true;
            self.reach(response.header.revision, self.next == 0);
        }
        response.events = self.ready(std::mem::take(&mut response.events), fragment);
        if let Some(last) = response.events.last() {
            self.reach(last.kv.mod_revision, true);
            return true;
        }
        // There are no events up to that revision. If the member is behind, the caller gets no
        // answer, because its revision would go back.
        self.reach(response.header.revision, progress);
        is_new || (progress && !behind)
    }

    /// If `reached` is set, records that the caller has seen everything up to this revision.
    fn reach(&mut self, revision: i64, reached: bool) {
        if reached {
            self.next = self.next.max(revision.saturating_add(1));
        }
    }

    /// Returns the new events of complete revisions. Holds back the events of the last revision if
    /// more fragments may follow.
    fn ready(&mut self, events: Vec<Event>, fragment: bool) -> Vec<Event> {
        let next = self.next;
        self.held.extend(events.into_iter().filter(|event| event.kv.mod_revision >= next));
        let Some(last) = self.held.last().filter(|_| fragment) else {
            return std::mem::take(&mut self.held);
        };
        let last = last.kv.mod_revision;
        let whole = self.held.partition_point(|event| event.kv.mod_revision < last);
        let rest = self.held.split_off(whole);
        std::mem::replace(&mut self.held, rest)
    }

    fn held_bytes(&self) -> usize {
        let of = |kv: &api::kv::KeyValue| kv.key.len() + kv.value.len();
        let events = self.held.iter();
        events.map(|e| size_of::<Event>() + of(&e.kv) + e.prev_kv.as_ref().map_or(0, of)).sum()
    }
}

/// The answer for a watch that the client itself ends.
pub(crate) fn canceled(id: WatchId, reason: impl Into<String>) -> WatchResponse {
    let cancel_reason = reason.into();
    WatchResponse { watch_id: id.0, canceled: true, cancel_reason, ..WatchResponse::default() }
}
