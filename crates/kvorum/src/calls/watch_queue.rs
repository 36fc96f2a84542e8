//! The responses that wait on one watch stream. Behind a backlog, those of the same watch are
//! merged, because a message costs a client many times as much as an event.
//!
//! ```text
//!  pushed   a:5  b:5  a:6  b:6  progress  a:7  b:7  a:8         watch:revision
//!  popped   a:5,6     b:5,6     progress  a:7,8     b:7
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::Result;
use api::limits::{WATCH_BATCH_BYTES, WATCH_BATCH_EVENTS};
use api::watch::WatchResponse;

/// The responses that wait unmerged, as in etcd. A client that keeps up may take a header for the
/// revision of an event, as `etcdctl watch -- COMMAND` does.
const UNMERGED_RESPONSES: usize = 128;

/// A response, or the error that ends the stream.
pub(super) struct Queued {
    pub(super) result: Result<WatchResponse>,
    /// The sum of [`memory`] over the responses that were merged into this one.
    pub(super) memory: usize,
    event_bytes: usize,
}

#[derive(Default)]
pub(super) struct WatchQueue {
    queue: VecDeque<Queued>,
    /// The number of responses that were popped, and so the position of the first in `queue`.
    popped: u64,
    /// For each watch, the position of the response that can take its next events.
    open: BTreeMap<i64, u64>,
    /// The watches whose last response was a fragment, so that their next one completes it.
    fragmented: BTreeSet<i64>,
}

impl WatchQueue {
    pub(super) fn push(&mut self, result: Result<WatchResponse>) {
        let memory = result.as_ref().map_or(0, memory);
        let event_bytes = result.as_ref().map_or(0, WatchResponse::event_bytes);
        let mut new = Queued { result, memory, event_bytes };
        match &new.result {
            Ok(response) if self.has_only_whole_revisions(response) => {
                let id = response.watch_id;
                if self.merge(id, &mut new) {
                    return;
                }
                self.open.insert(id, self.popped + self.queue.len() as u64);
            }
            // A creation, a cancellation or a progress response tells what was sent before it.
            _ => self.open.clear(),
        }
        self.record_fragment(&new);
        self.queue.push_back(new);
    }

    pub(super) fn pop(&mut self) -> Option<Queued> {
        let first = self.queue.pop_front()?;
        if let Ok(WatchResponse { watch_id, .. }) = &first.result
            && self.open.get(watch_id) == Some(&self.popped)
        {
            self.open.remove(watch_id);
        }
        self.popped += 1;
        Some(first)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    fn has_only_whole_revisions(&self, response: &WatchResponse) -> bool {
        let is_fragment = response.fragment || self.fragmented.contains(&response.watch_id);
        !(response.events.is_empty() || response.created || response.canceled || is_fragment)
    }

    fn record_fragment(&mut self, queued: &Queued) {
        let Ok(response) = &queued.result else { return };
        if response.fragment {
            self.fragmented.insert(response.watch_id);
        } else if response.canceled || !response.events.is_empty() {
            self.fragmented.remove(&response.watch_id);
        }
    }

    /// Moves the events of `new` into the open response of their watch, if that has room for them.
    fn merge(&mut self, id: i64, new: &mut Queued) -> bool {
        let is_behind = self.queue.len() >= UNMERGED_RESPONSES;
        let Some(position) = self.open.get(&id).filter(|_| is_behind) else { return false };
        let old = &mut self.queue[(position - self.popped) as usize];
        let (Ok(merged), Ok(response)) = (&mut old.result, &mut new.result) else { return false };
        if merged.events.len() + response.events.len() > WATCH_BATCH_EVENTS
            || old.event_bytes + new.event_bytes > WATCH_BATCH_BYTES
        {
            return false;
        }
        merged.header = response.header;
        merged.events.append(&mut response.events);
        old.memory += new.memory;
        old.event_bytes += new.event_bytes;
        true
    }
}

/// The approximate size of a response in memory.
pub(super) fn memory(response: &WatchResponse) -> usize {
    size_of_val(response) + size_of_val(&*response.events) + response.event_bytes()
}

#[cfg(test)]
mod tests {
    use api::Error;
    use api::kv::{KeyValue, ResponseHeader};
    use api::watch::Event;

    use super::*;

    fn without_events(watch_id: i64, revision: i64) -> WatchResponse {
        let header = ResponseHeader { revision, ..<_>::default() };
        WatchResponse { header, watch_id, ..<_>::default() }
    }

    fn event(watch_id: i64, revision: i64) -> WatchResponse {
        let kv = KeyValue { mod_revision: revision, ..<_>::default() };
        let events = vec![Event { kv, ..<_>::default() }];
        WatchResponse { events, ..without_events(watch_id, revision) }
    }

    /// An event whose previous value has this size.
    fn large_event(revision: i64, bytes: usize) -> WatchResponse {
        let mut response = event(0, revision);
        let previous = KeyValue { value: vec![0; bytes].into(), ..<_>::default() };
        response.events[0].prev_kv = Some(previous);
        response
    }

    /// Pushes all responses, and pops them. Returns the watch and the events' revisions of each.
    fn pass(
        queue: &mut WatchQueue,
        responses: impl IntoIterator<Item = WatchResponse>,
    ) -> Vec<(i64, Vec<i64>)> {
        let (mut pushed_memory, mut popped) = (0, Vec::new());
        for response in responses {
            pushed_memory += memory(&response);
            queue.push(Ok(response));
        }
        while let Some(Queued { result, memory, .. }) = queue.pop() {
            let response = result.expect("a response");
            let revisions = Vec::from_iter(response.events.iter().map(|it| it.kv.mod_revision));
            assert!(revisions.last().is_none_or(|last| *last == response.header.revision));
            popped.push((response.watch_id, revisions));
            pushed_memory -= memory;
        }
        assert_eq!((pushed_memory, queue.open.len()), (0, 0));
        popped
    }

    /// Like [`pass`], on a stream where enough other responses wait for these to be merged.
    fn pass_behind(
        queue: &mut WatchQueue,
        responses: impl IntoIterator<Item = WatchResponse>,
    ) -> Vec<(i64, Vec<i64>)> {
        let backlog = std::iter::repeat_n(without_events(-1, 0), UNMERGED_RESPONSES);
        pass(queue, backlog.chain(responses)).split_off(UNMERGED_RESPONSES)
    }

    fn lengths(popped: &[(i64, Vec<i64>)]) -> Vec<usize> {
        popped.iter().map(|(_, revisions)| revisions.len()).collect()
    }

    #[test]
    fn the_responses_of_each_watch_are_merged_while_they_wait() {
        let mut queue = WatchQueue::default();
        let popped = pass_behind(&mut queue, [event(0, 5), event(1, 5), event(0, 6), event(1, 7)]);
        assert_eq!(popped, [(0, vec![5, 6]), (1, vec![5, 7])]);
        let popped = pass_behind(&mut queue, [event(1, 8), event(0, 8), event(1, 9)]);
        assert_eq!(popped, [(1, vec![8, 9]), (0, vec![8])]);
    }

    #[test]
    fn a_stream_gets_a_response_for_each_revision_until_it_is_behind() {
        for watches in [1, 2] {
            let events = (0..UNMERGED_RESPONSES as i64 + 2).map(|at| event(at % watches, at));
            let lengths = lengths(&pass(&mut WatchQueue::default(), events));
            let (unmerged, merged) = lengths.split_at(UNMERGED_RESPONSES - watches as usize);
            assert!(unmerged.iter().all(|length| *length == 1));
            assert_eq!(merged, if watches == 1 { &[3][..] } else { &[2, 2] });
        }
    }

    #[test]
    fn no_event_passes_a_creation_a_cancellation_or_a_progress_response() {
        let created = WatchResponse { created: true, ..without_events(1, 5) };
        let canceled = WatchResponse { canceled: true, ..without_events(1, 5) };
        let progress = [-1, 0, 1].map(|watch_id| without_events(watch_id, 5));
        for between in [created, canceled].into_iter().chain(progress) {
            let responses = [event(0, 5), event(2, 5), between, event(2, 6), event(0, 6)];
            assert_eq!(
                lengths(&pass_behind(&mut WatchQueue::default(), responses)),
                [1, 1, 0, 1, 1]
            );
        }
    }

    #[test]
    fn no_fragment_is_merged_even_if_the_earlier_ones_were_sent() {
        let fragment = WatchResponse { fragment: true, ..event(0, 5) };
        let mut queue = WatchQueue::default();
        let first = [event(1, 4), event(0, 4), fragment.clone(), fragment];
        assert_eq!(lengths(&pass_behind(&mut queue, first)), [1; 4]);
        let rest = [without_events(0, 4), event(0, 5), event(1, 6), event(0, 6), event(0, 7)];
        assert_eq!(lengths(&pass_behind(&mut queue, rest)), [0, 1, 1, 2]);
    }

    #[test]
    fn a_merged_response_is_limited_in_events_and_in_bytes() {
        let mut queue = WatchQueue::default();
        let many = (0..2500).map(|revision| event(0, revision));
        assert_eq!(lengths(&pass_behind(&mut queue, many)), [1000, 1000, 500]);
        let large = (0..5).map(|revision| large_event(revision, WATCH_BATCH_BYTES / 3));
        assert_eq!(lengths(&pass_behind(&mut queue, large)), [2, 2, 1]);
    }

    #[test]
    fn an_error_follows_the_events_before_it() {
        let mut queue = WatchQueue::default();
        queue.push(Ok(event(0, 5)));
        queue.push(Err(Error::NoLeader));
        let results = Vec::from_iter(std::iter::from_fn(|| Some(queue.pop()?.result)));
        assert_eq!(results, [Ok(event(0, 5)), Err(Error::NoLeader)]);
    }
}
