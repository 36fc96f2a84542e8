//! Requests of clients on a watch stream.

use api::watch::{FilterType, WatchCreateRequest, WatchRequest, WatchResponse};
use api::{Bytes, Error, Result};

use super::{Session, Watch, Watchers};
use crate::key_range::KeyRange;
use crate::store::{Store, header};

/// The watch id in an answer that is not for a single watch.
const NO_WATCH: i64 = -1;

impl Watchers {
    /// Handles a request of a client. [`Watchers::step`] returns the answer.
    pub fn request(&mut self, store: &Store, session: u64, request: &WatchRequest) -> Result<()> {
        // Send earlier changes first, so that a new watch does not receive them.
        self.changed(store)?;
        match request {
            WatchRequest::Create(create) => self.create(store, session, create),
            WatchRequest::Cancel(cancel) => self.cancel(store, session, cancel.watch_id),
            WatchRequest::Progress(_) => self.progress(store, session),
            // As in etcd, an empty message is ignored.
            WatchRequest::Nothing => {}
        }
        Ok(())
    }

    /// Sends the response to a watch that the node has refused. It has no ID, so its client tells
    /// the watch by the order of responses.
    pub fn refuse(&mut self, session: u64, response: WatchResponse) {
        self.queue.push_back((session, response));
    }

    fn create(&mut self, store: &Store, session: u64, request: &WatchCreateRequest) {
        let (watch_id, reason) = match self.try_create(store, session, request) {
            Ok(id) => (id, None),
            Err(error) => (NO_WATCH, Some(error.text().to_owned())),
        };
        self.answer(
            store,
            session,
            WatchResponse {
                watch_id,
                created: true,
                canceled: reason.is_some(),
                cancel_reason: reason.unwrap_or_default(),
                ..WatchResponse::default()
            },
        );
    }

    fn try_create(
        &mut self,
        store: &Store,
        session: u64,
        request: &WatchCreateRequest,
    ) -> Result<i64> {
        let range = range(request)?;
        // The limit is for the whole member, and a single session may use all of it.
        let max = self.limits.watches;
        let full = self.count >= self.limits.watches;
        let state = self.sessions.entry(session).or_default();
        let id = state.free_id(request.watch_id)?;
        if full {
            return Err(Error::Unavailable(format!(
                "kvorum: this member has reached its limit of {max} watches; use another member"
            )));
        }

        let start = request.start_revision;
        let next_revision = store.revision() + 1;
        let behind = match start {
            // A large write is still being matched. Start behind, so as not to be matched with it.
            0 if self.unmatched.is_some() => Some(next_revision),
            0 => None,
            start => (start < next_revision || self.unmatched.is_some()).then_some(start),
        };
        let watch = Watch {
            range,
            start,
            no_put: request.has_filter(FilterType::NoPut),
            no_delete: request.has_filter(FilterType::NoDelete),
            prev_kv: request.prev_kv,
            fragment: request.fragment,
            progress_notify: request.progress_notify,
            idle: true,
            behind,
        };
        match behind {
            None => self.synced.insert((session, id), &watch),
            Some(_) if state.held => {}
            Some(next) => drop(self.behind.insert((next, (session, id)))),
        }
        state.watches.insert(id, watch);
        self.count += 1;
        debug_assert!(self.synced.len() + self.behind.len() <= self.count);
        Ok(id)
    }

    fn cancel(&mut self, store: &Store, session: u64, watch_id: i64) {
        if self.remove((session, watch_id)).is_some() {
            let canceled = WatchResponse { watch_id, canceled: true, ..WatchResponse::default() };
            self.answer(store, session, canceled);
        }
    }

    /// Answers a request for progress, but only if all watches of the session were sent everything
    /// up to the store's revision, and none of them begins later.
    fn progress(&mut self, store: &Store, session: u64) {
        let Some(state) = self.sessions.get(&session) else { return };
        let done = |watch: &Watch| watch.behind.is_none() && watch.start <= store.revision();
        if self.unmatched.is_none() && !state.watches.is_empty() && state.watches.values().all(done)
        {
            let progress = WatchResponse { watch_id: NO_WATCH, ..WatchResponse::default() };
            self.answer(store, session, progress);
        }
    }

    fn answer(&mut self, store: &Store, session: u64, response: WatchResponse) {
        let header = header(store.revision());
        self.queue.push_back((session, WatchResponse { header, ..response }));
    }
}

impl Session {
    /// The id for a new watch: the requested one, or the next free one from 0 on.
    fn free_id(&mut self, requested: i64) -> Result<i64> {
        if requested != 0 {
            return match self.watches.contains_key(&requested) {
                true => Err(Error::WatchDuplicateId),
                false => Ok(requested),
            };
        }
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Ok(self.next_id - 1)
    }
}

/// The keys to watch. An empty key means the smallest one, `\0`.
///
/// As in etcd, a negative start revision counts as compacted.
fn range(request: &WatchCreateRequest) -> Result<KeyRange> {
    if request.start_revision < 0 {
        return Err(Error::Compacted);
    }
    let smallest = Bytes::from_static(&[0]);
    let key = if request.key.is_empty() { &smallest } else { &request.key };
    let range = KeyRange::new(key, &request.range_end);
    if range.is_empty() { Err(Error::WatchEmptyRange) } else { Ok(range) }
}
