//! Runs a write of the JSON gateway once, by the [table of repeated writes](callers::repeats). A
//! copy waits while its write is running.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use callers::repeats::{self, Answer, Fingerprint, Table};
use gateway::Call;
use tokio::sync::watch;
use tonic::metadata::MetadataMap;

use super::{CLUSTER_KEY, TOKEN_KEYS};

const WRITE_METHODS: [&str; 3] =
    ["/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn"];

/// Whether the requests of this call may have an id.
pub(super) fn is_write(call: &Call) -> bool {
    WRITE_METHODS.contains(&call.method)
}

/// The fingerprint of a write with its cluster and its token; `None` for a request without an id.
pub(super) fn fingerprint(call: &Call, metadata: &MetadataMap, json: &[u8]) -> Option<Fingerprint> {
    let keys = TOKEN_KEYS.into_iter().chain([CLUSTER_KEY]);
    let caller = keys.map(|key| metadata.get(key).map_or(&[][..], |value| value.as_bytes()));
    Fingerprint::of(caller.chain([call.method.as_bytes()]), json)
}

/// The running and the recent writes of a gateway.
pub(super) struct Deduplicator {
    process: NonZeroU32,
    started: Instant,
    memory: Mutex<Memory>,
}

struct Memory {
    /// One entry for each open request, so the limits on calls bound it. A channel carries no
    /// value: it closes when its write ends.
    running: BTreeMap<Fingerprint, watch::Sender<()>>,
    ended: Table,
}

impl Deduplicator {
    pub(super) fn new() -> Self {
        let random = getrandom::u32().expect("the system gives random numbers");
        let memory = Memory { running: BTreeMap::new(), ended: Table::new(Table::WRITES) };
        Self {
            process: NonZeroU32::new(random).unwrap_or(NonZeroU32::MIN),
            started: Instant::now(),
            memory: Mutex::new(memory),
        }
    }

    /// See [`repeats::refusal`].
    pub(super) fn refusal(&self, json: &[u8]) -> Option<Answer> {
        repeats::refusal(self.process, json)
    }

    /// Runs a write, unless it is a copy.
    pub(super) async fn once(
        &self,
        fingerprint: Fingerprint,
        write: impl Future<Output = Answer>,
    ) -> Answer {
        let original = {
            let mut memory = self.memory();
            if let Some(answer) = memory.ended.answer(fingerprint, self.now()) {
                return answer;
            }
            let original = memory.running.get(&fingerprint).map(watch::Sender::subscribe);
            memory.running.entry(fingerprint).or_insert_with(|| watch::Sender::new(()));
            original
        };
        if let Some(mut original) = original {
            let _ = original.changed().await;
            return self
                .memory()
                .ended
                .answer(fingerprint, self.now())
                .unwrap_or_else(Answer::lost);
        }
        let mut running = Running { deduplicator: self, fingerprint, answer: None };
        running.answer.insert(write.await).clone()
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }
}

/// Records the end of a write when it is dropped, which it also is when its caller has gone.
struct Running<'a> {
    deduplicator: &'a Deduplicator,
    fingerprint: Fingerprint,
    answer: Option<Answer>,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let mut memory = self.deduplicator.memory();
        memory.ended.record(self.fingerprint, self.answer.as_ref(), self.deduplicator.now());
        memory.running.remove(&self.fingerprint);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    const WRITE: Fingerprint = Fingerprint([1; 16]);

    async fn must_not_run() -> Answer {
        panic!("a copy has run")
    }

    #[test]
    fn a_copy_waits_for_the_answer_of_a_running_write() {
        let (deduplicator, (sender, answered)) = (Deduplicator::new(), oneshot::channel());
        let write = async { answered.await.expect("an answer") };
        let mut first = Box::pin(deduplicator.once(WRITE, write));
        let mut copy = Box::pin(deduplicator.once(WRITE, must_not_run()));
        assert_eq!((first.as_mut().now_or_never(), copy.as_mut().now_or_never()), (None, None));
        let answer = Answer { code: 0, text: "{}".into() };
        sender.send(answer.clone()).expect("send");
        assert_eq!(first.now_or_never(), Some(answer.clone()));
        assert_eq!(copy.now_or_never(), Some(answer));
    }

    #[test]
    fn the_copies_of_an_abandoned_write_do_not_run() {
        let deduplicator = Deduplicator::new();
        let mut first = Box::pin(deduplicator.once(WRITE, pending()));
        let mut copy = Box::pin(deduplicator.once(WRITE, must_not_run()));
        assert_eq!((first.as_mut().now_or_never(), copy.as_mut().now_or_never()), (None, None));
        drop(first);
        assert_eq!(copy.now_or_never(), Some(Answer::lost()));
        assert_eq!(deduplicator.once(WRITE, must_not_run()).now_or_never(), Some(Answer::lost()));
    }
}
