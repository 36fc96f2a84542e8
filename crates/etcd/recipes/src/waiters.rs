//! The callers of one process that wait for a lock or an election. They share one copy of its queue
//! and one watch, so a deleted key wakes only its own waiter and the new holder.
//!
//! ```text
//!  watch ──► the waiter that follows it ──► copy of the queue ──► wakes the waiters it concerns
//! ```
//!
//! No task runs in the background. One of the waiters follows the watch, and when it leaves, the
//! youngest takes over. The watch keeps the login of the waiter that has opened it, so only that
//! waiter fails with it. The others begin again, with their own logins.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use api::kv::{KeyValue, RangeResponse, ResponseHeader};
use api::watch::{EventType, WatchResponse};
use api::{Bytes, Code, Error, Result};
use litemap::LiteMap;

use crate::Member;
use crate::queue::{Queue, QueuedKey, next_changes};

/// The waiters of all locks and elections of one cluster. `E` is the type of a watch.
pub struct Waiters<E>(Shared<LiteMap<Bytes, Shared<WaiterGroup<E>>>>);

type Shared<T> = Arc<Mutex<T>>;

/// The waiters of one lock or election. Both lists are in the order of create revisions.
struct WaiterGroup<E> {
    /// The keys of the queue as of `header`, each with its create revision.
    keys: VecDeque<(i64, Bytes)>,
    header: ResponseHeader,
    watch: WatchState<E>,
    /// Each waiter by the create revision of its key, and a number that is unique in this group.
    waiters: VecDeque<((i64, u64), Waker)>,
    last_number: u64,
}

/// The state of the watch that keeps the keys of a group current.
enum WatchState<E> {
    /// No waiter follows the queue. It has a watch, unless it is still to be read.
    Free(Option<E>),
    /// A waiter reads the queue, or has its watch.
    Taken,
    /// The watch has ended, and the waiters begin again. See [`Outcome::Unknown`] for the error.
    Ended(Option<Error>),
}

/// How a wait in a group ends.
pub(crate) enum Outcome {
    /// No older key is left, as of this header.
    First(ResponseHeader),
    /// The waiter's own key is deleted.
    Gone,
    /// The group has lost its watch, for example by a compaction. An error with the code
    /// `Unavailable` is kept for a waiter that cannot begin again, because callers retry on it.
    Unknown(Option<Error>),
}

/// A caller that waits in a group. Dropping it leaves the group.
pub(crate) struct Waiter<'a, E> {
    all: Waiters<E>,
    name: &'a Bytes,
    group: Shared<WaiterGroup<E>>,
    id: (i64, u64),
    /// [`WatchState::Free`] while this waiter follows the queue for all others.
    watch: WatchState<E>,
}

impl<E> Default for Waiters<E> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<E> Clone for Waiters<E> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<E> Waiters<E> {
    /// Joins the group of a queue, with a key of this create revision. The caller must have shown
    /// that it may read the queue.
    pub(crate) fn join(self, name: &Bytes, created: i64) -> Waiter<'_, E> {
        let mut groups = lock(&self.0);
        let open =
            groups.get(name).filter(|group| !matches!(lock(group).watch, WatchState::Ended(_)));
        let group = open.cloned().unwrap_or_else(|| Arc::new(Mutex::new(WaiterGroup::new())));
        groups.insert(name.clone(), group.clone());
        let id = lock(&group).add_waiter(created);
        drop(groups);
        Waiter { all: self, name, group, id, watch: WatchState::Taken }
    }
}

impl<E: crate::Events> Waiter<'_, E> {
    /// Waits until a key is first in its queue, or deleted. The group must first have reached
    /// `revision`.
    pub(crate) async fn wait<M: Member<Events = E>>(
        mut self,
        queue: &Queue<'_, M>,
        queued: &QueuedKey,
        revision: i64,
    ) -> Result<Outcome> {
        let mut is_opener = false;
        loop {
            if let Some(outcome) = poll_fn(|cx| self.poll(queued, revision, cx.waker())).await {
                return Ok(outcome);
            }
            is_opener |= matches!(self.watch, WatchState::Free(None));
            match self.follow(queue).await {
                Ok(true) => {}
                Ok(false) => self.end_group(None),
                Err(error) => {
                    self.end_group((error.code() == Code::Unavailable).then(|| error.clone()));
                    if is_opener {
                        return Err(error);
                    }
                }
            }
        }
    }

    /// Returns the outcome, or `None` if this waiter has to follow the queue.
    fn poll(&mut self, queued: &QueuedKey, revision: i64, waker: &Waker) -> Poll<Option<Outcome>> {
        let mut group = lock(&self.group);
        if let Some(outcome) = group.outcome(queued).filter(|_| group.header.revision >= revision) {
            return Poll::Ready(Some(outcome));
        }
        match &group.watch {
            WatchState::Ended(error) => return Poll::Ready(Some(Outcome::Unknown(error.clone()))),
            WatchState::Free(_) => std::mem::swap(&mut self.watch, &mut group.watch),
            WatchState::Taken => {}
        }
        if matches!(self.watch, WatchState::Free(_)) {
            return Poll::Ready(None);
        }
        let index = group.position(self.id);
        group.waiters[index].1 = waker.clone();
        Poll::Pending
    }

    /// Reads the queue, or its next changes. Returns false if these are compacted.
    async fn follow<M: Member<Events = E>>(&mut self, queue: &Queue<'_, M>) -> Result<bool> {
        if let WatchState::Free(Some(events)) = &mut self.watch {
            let response = next_changes(events).await?;
            return Ok(response.map(|response| lock(&self.group).apply(response)).is_some());
        }
        let read = queue.keys_by_age().await?;
        self.watch = WatchState::Free(Some(queue.events(read.header.revision, true)));
        lock(&self.group).load(read);
        Ok(true)
    }

    fn end_group(&mut self, error: Option<Error>) {
        self.watch = WatchState::Taken;
        let mut group = lock(&self.group);
        group.watch = WatchState::Ended(error);
        group.wake_all();
    }
}

impl<E> Drop for Waiter<'_, E> {
    fn drop(&mut self) {
        let (mut groups, mut group) = (lock(&self.all.0), lock(&self.group));
        let index = group.position(self.id);
        group.waiters.remove(index);
        if matches!(self.watch, WatchState::Free(_)) {
            std::mem::swap(&mut self.watch, &mut group.watch);
        }
        match group.waiters.back() {
            Some((_, youngest)) if matches!(group.watch, WatchState::Free(_)) => {
                youngest.wake_by_ref();
            }
            None if groups.get(self.name).is_some_and(|it| Arc::ptr_eq(it, &self.group)) => {
                groups.remove(self.name);
            }
            _ => {}
        }
    }
}

impl<E> WaiterGroup<E> {
    fn new() -> Self {
        let (keys, waiters, header) = (VecDeque::new(), VecDeque::new(), <_>::default());
        Self { keys, header, watch: WatchState::Free(None), waiters, last_number: 0 }
    }

    fn add_waiter(&mut self, created: i64) -> (i64, u64) {
        self.last_number += 1;
        let id = (created, self.last_number);
        self.waiters.insert(self.position(id), (id, Waker::noop().clone()));
        id
    }

    fn position(&self, id: (i64, u64)) -> usize {
        self.waiters.partition_point(|(other, _)| *other < id)
    }

    /// The position of a key that was created at revision `created` or later.
    fn find(&self, key: &Bytes, created: i64) -> Option<usize> {
        let first = self.keys.partition_point(|(other, _)| *other < created);
        (first..self.keys.len()).find(|index| self.keys[*index].1 == key)
    }

    /// `None` while older keys exist. Those that a transaction has created at the same revision are
    /// not older.
    fn outcome(&self, queued: &QueuedKey) -> Option<Outcome> {
        match self.find(&queued.key, queued.created) {
            Some(index) if self.keys[index].0 == queued.created => {
                (self.keys[0].0 == queued.created).then_some(Outcome::First(self.header))
            }
            _ => Some(Outcome::Gone),
        }
    }

    fn load(&mut self, read: RangeResponse) {
        self.header = read.header;
        for KeyValue { create_revision, key, .. } in read.kvs {
            self.keys.push_back((create_revision, key));
        }
        self.wake_all();
    }

    fn apply(&mut self, response: WatchResponse) {
        for event in &response.events {
            // The header of a watch that is behind has a later revision than its events.
            self.header = ResponseHeader { revision: event.kv.mod_revision, ..response.header };
            if event.kind() == EventType::Delete {
                let created = event.prev_kv.as_ref().map_or(0, |kv| kv.create_revision);
                let index = self.find(&event.kv.key, created);
                if let Some((created, _)) = index.and_then(|index| self.keys.remove(index)) {
                    self.wake(created);
                }
            } else if event.kv.version == 1 {
                // The key is copied, because it would keep the value in memory.
                let key = Bytes::copy_from_slice(&event.kv.key);
                self.keys.push_back((event.kv.create_revision, key));
            }
        }
        if let Some((oldest, _)) = self.keys.front() {
            self.wake(*oldest);
        }
    }

    /// Wakes the waiters whose key has this create revision.
    fn wake(&self, created: i64) {
        for index in self.position((created, 0))..self.position((created, u64::MAX)) {
            self.waiters[index].1.wake_by_ref();
        }
    }

    fn wake_all(&self) {
        self.waiters.iter().for_each(|(_, waker)| waker.wake_by_ref());
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
