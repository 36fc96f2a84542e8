//! Recognises the copy of a write in the JSON gateway, so that the write is applied once.
//!
//! Browsers and Deno send a request again, unasked, if a reused connection breaks before the
//! answer. The npm package therefore begins each write with a random id (`client/request-id.js`).
//!
//! ```text
//!  new ─► running ─► answered ─► answer dropped ─► forgotten
//!            └── the caller has gone ──▲
//! ```
//!
//! A copy waits while its write is running, and then gets the answer if that is kept. The memory
//! belongs to this process, so a restart forgets every write.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use gateway::Call;
use http::StatusCode;
use ring::digest::{Context, SHA256};
use tokio::sync::watch;
use tonic::metadata::MetadataMap;

use super::{CLUSTER_KEY, TOKEN_KEYS};

/// The beginning of a request that has an id.
const ID_PREFIX: &[u8] = br#"{"kvorum_request":""#;
const WRITE_METHODS: [&str; 3] =
    ["/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn"];
/// The number of ended writes that are remembered, at about 60 bytes each, and for how long.
const WRITES: usize = 200_000;
const WRITE_AGE: Duration = Duration::from_secs(600);
/// The total size of the answers that are kept, and for how long.
const ANSWERS_BYTES: usize = 4_000_000;
const ANSWER_AGE: Duration = Duration::from_secs(60);
/// The size of the largest answer that is kept.
const ANSWER_BYTES: usize = 16_000;
/// The memory that a kept answer takes beside its JSON.
const ANSWER_OVERHEAD_BYTES: usize = 150;

/// The response to a call, or its error.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) json: Bytes,
}

/// A digest of a write with its id, its cluster and its token. Only a copy has the same one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint([u8; 16]);

/// Whether the requests of this call may have an id.
pub(super) fn is_write(call: &Call) -> bool {
    WRITE_METHODS.contains(&call.method)
}

impl Fingerprint {
    /// Returns `None` for a request without an id.
    pub(super) fn of(call: &Call, metadata: &MetadataMap, json: &[u8]) -> Option<Self> {
        if !json.starts_with(ID_PREFIX) {
            return None;
        }
        let keys = TOKEN_KEYS.into_iter().chain([CLUSTER_KEY]);
        let caller = keys.map(|key| metadata.get(key).map_or(&[][..], |value| value.as_bytes()));
        let mut digest = Context::new(&SHA256);
        for part in caller.chain([call.method.as_bytes(), json]) {
            digest.update(&part.len().to_le_bytes());
            digest.update(part);
        }
        digest.finish().as_ref().first_chunk().copied().map(Self)
    }
}

/// The running and the recent writes of a gateway.
pub(super) struct Deduplicator(Mutex<Memory>);

impl Deduplicator {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Memory::new()))
    }

    /// Runs a write, unless it is a copy. Returns `None` for a copy whose answer is not kept.
    pub(super) async fn once(
        &self,
        fingerprint: Fingerprint,
        write: impl Future<Output = Answer>,
    ) -> Option<Answer> {
        let arrival = self.memory().arrive(fingerprint, Instant::now());
        match arrival {
            Arrival::First => {
                let mut running = Running { deduplicator: self, fingerprint, answer: None };
                running.answer.insert(write.await).clone().into()
            }
            Arrival::WhileRunning(mut ended) => {
                // The channel carries no value: it closes when the write ends.
                let _ = ended.changed().await;
                self.memory().answer(fingerprint)
            }
            Arrival::AfterEnd(answer) => answer,
        }
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Records the end of a write when it is dropped. A write whose caller has gone ends without an
/// answer, and may still be applied.
struct Running<'a> {
    deduplicator: &'a Deduplicator,
    fingerprint: Fingerprint,
    answer: Option<Answer>,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.deduplicator.memory().end(self.fingerprint, self.answer.take(), Instant::now());
    }
}

/// When a request has arrived, relative to the first one with its fingerprint.
enum Arrival {
    First,
    WhileRunning(watch::Receiver<()>),
    AfterEnd(Option<Answer>),
}

struct Memory {
    /// One entry for each open request, so the limits on calls bound it.
    running: BTreeMap<Fingerprint, watch::Sender<()>>,
    ended: Recent<()>,
    answers: Recent<Answer>,
}

impl Memory {
    fn new() -> Self {
        let bytes_of = |answer: &Answer| answer.json.len() + ANSWER_OVERHEAD_BYTES;
        Self {
            running: BTreeMap::new(),
            ended: Recent::new(WRITES, WRITE_AGE, |()| 1),
            answers: Recent::new(ANSWERS_BYTES, ANSWER_AGE, bytes_of),
        }
    }

    fn arrive(&mut self, fingerprint: Fingerprint, now: Instant) -> Arrival {
        self.ended.trim(now);
        self.answers.trim(now);
        if let Some(running) = self.running.get(&fingerprint) {
            return Arrival::WhileRunning(running.subscribe());
        }
        if self.ended.values.contains_key(&fingerprint) {
            return Arrival::AfterEnd(self.answer(fingerprint));
        }
        self.running.insert(fingerprint, watch::Sender::new(()));
        Arrival::First
    }

    fn end(&mut self, fingerprint: Fingerprint, answer: Option<Answer>, now: Instant) {
        self.running.remove(&fingerprint);
        self.ended.insert(fingerprint, (), now);
        if let Some(answer) = answer.filter(|answer| answer.json.len() <= ANSWER_BYTES) {
            // The original buffer may be larger than its contents.
            let json = Bytes::copy_from_slice(&answer.json);
            self.answers.insert(fingerprint, Answer { json, ..answer }, now);
        }
    }

    fn answer(&self, fingerprint: Fingerprint) -> Option<Answer> {
        self.answers.values.get(&fingerprint).cloned()
    }
}

/// A map that drops its oldest values to stay within a size and an age.
struct Recent<V> {
    values: BTreeMap<Fingerprint, V>,
    /// The keys with the times of their insertion, the oldest first.
    order: VecDeque<(Fingerprint, Instant)>,
    size: usize,
    max_size: usize,
    max_age: Duration,
    size_of: fn(&V) -> usize,
}

impl<V> Recent<V> {
    fn new(max_size: usize, max_age: Duration, size_of: fn(&V) -> usize) -> Self {
        let (values, order) = (BTreeMap::new(), VecDeque::new());
        Self { values, order, size: 0, max_size, max_age, size_of }
    }

    fn insert(&mut self, key: Fingerprint, value: V, now: Instant) {
        self.size += (self.size_of)(&value);
        self.size -= self.values.insert(key, value).as_ref().map_or(0, self.size_of);
        self.order.push_back((key, now));
        self.trim(now);
    }

    fn trim(&mut self, now: Instant) {
        while let Some(&(key, inserted)) = self.order.front() {
            if self.size <= self.max_size && now.duration_since(inserted) < self.max_age {
                return;
            }
            self.order.pop_front();
            self.size -= self.values.remove(&key).as_ref().map_or(0, self.size_of);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    fn numbered(number: usize) -> Fingerprint {
        Fingerprint((number as u128).to_be_bytes())
    }

    fn answer_of(bytes: usize) -> Answer {
        Answer { status: StatusCode::OK, json: vec![b' '; bytes].into() }
    }

    async fn must_not_run() -> Answer {
        panic!("a copy has run")
    }

    #[test]
    fn a_copy_waits_for_the_answer_of_a_running_write() {
        let (deduplicator, (answer, answered)) = (Deduplicator::new(), oneshot::channel());
        let write = async { answered.await.expect("an answer") };
        let mut first = Box::pin(deduplicator.once(numbered(1), write));
        let mut copy = Box::pin(deduplicator.once(numbered(1), must_not_run()));
        assert_eq!((first.as_mut().now_or_never(), copy.as_mut().now_or_never()), (None, None));
        answer.send(answer_of(3)).expect("send");
        assert_eq!(first.now_or_never(), Some(Some(answer_of(3))));
        assert_eq!(copy.now_or_never(), Some(Some(answer_of(3))));
    }

    #[test]
    fn the_copies_of_an_abandoned_write_do_not_run() {
        let deduplicator = Deduplicator::new();
        let mut first = Box::pin(deduplicator.once(numbered(1), pending()));
        let mut copy = Box::pin(deduplicator.once(numbered(1), must_not_run()));
        assert_eq!((first.as_mut().now_or_never(), copy.as_mut().now_or_never()), (None, None));
        drop(first);
        assert_eq!(copy.now_or_never(), Some(None));
        assert_eq!(deduplicator.once(numbered(1), must_not_run()).now_or_never(), Some(None));
    }

    #[test]
    fn a_write_is_remembered_for_longer_than_its_answer() {
        let (mut memory, now) = (Memory::new(), Instant::now());
        memory.end(numbered(1), Some(answer_of(ANSWER_BYTES)), now);
        memory.end(numbered(2), Some(answer_of(ANSWER_BYTES + 1)), now);
        assert!(matches!(memory.arrive(numbered(1), now), Arrival::AfterEnd(Some(_))));
        assert!(matches!(memory.arrive(numbered(2), now), Arrival::AfterEnd(None)));
        assert!(matches!(memory.arrive(numbered(1), now + ANSWER_AGE), Arrival::AfterEnd(None)));
        assert!(matches!(memory.arrive(numbered(1), now + WRITE_AGE), Arrival::First));
        assert_eq!((memory.ended.size, memory.answers.size), (0, 0));
    }

    #[test]
    fn a_full_memory_drops_answers_before_it_forgets_writes() {
        let (mut memory, now) = (Memory::new(), Instant::now());
        let kept = ANSWERS_BYTES / (ANSWER_BYTES + ANSWER_OVERHEAD_BYTES);
        for number in 0..=WRITES {
            memory.end(numbered(number), (number < 2 * kept).then(|| answer_of(ANSWER_BYTES)), now);
        }
        assert_eq!((memory.ended.values.len(), memory.answers.values.len()), (WRITES, kept));
        assert!(matches!(memory.arrive(numbered(0), now), Arrival::First));
        assert!(matches!(memory.arrive(numbered(1), now), Arrival::AfterEnd(None)));
        assert!(matches!(memory.arrive(numbered(kept), now), Arrival::AfterEnd(Some(_))));
    }
}
