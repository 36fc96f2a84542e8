//! The table by which every host recognises the copy of a write by HTTP, so that the write is
//! applied once.
//!
//! Browsers and Deno send a request again, unasked, if a reused connection breaks before the
//! answer. The npm package therefore begins each write with a random id (`client/request-id.js`).
//!
//! ```text
//!  new ─► running ─► answered ─► answer dropped ─► forgotten
//!            └── the caller has gone ──▲
//! ```
//!
//! The table has the writes that have ended. Its host makes a copy wait while its write is running.
//!
//! A table belongs to one process, and a copy may reach another one. So a fourth number in the id
//! names the only process that may run the write. Any other one answers with its own number
//! (`client/swaps.js`).

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU32;

use api::Code;
use sha2::{Digest, Sha256};

/// The beginning of a request that has an id.
const ID_PREFIX: &[u8] = br#"{"kvorum_request":""#;
/// The length of the longest id.
const ID_BYTES: usize = 48;
/// How long an ended write is remembered.
const WRITE_MS: u64 = 600_000;
/// The total size of the answers that are kept, and for how long.
const ANSWERS_BYTES: usize = 4_000_000;
const ANSWER_MS: u64 = 60_000;
/// The size of the largest answer that is kept.
const ANSWER_BYTES: usize = 16_000;
/// The memory that a kept answer takes beside its text.
const ANSWER_OVERHEAD_BYTES: usize = 100;
/// The error for the copy of a write whose outcome is unknown.
const ANSWER_LOST: &str = "kvorum: this request was made already, and its answer was lost";

/// A response in JSON if `code` is 0, and otherwise an error's gRPC code and message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The gRPC code.
    pub code: i32,
    /// The JSON, or the error's message.
    pub text: String,
}

impl Answer {
    /// The answer to a copy whose write may have been applied.
    #[must_use]
    pub fn lost() -> Self {
        Self { code: Code::Unavailable as i32, text: ANSWER_LOST.into() }
    }

    fn bytes(&self) -> usize {
        self.text.len() + ANSWER_OVERHEAD_BYTES
    }
}

/// A digest of a write with its id and its caller. Only a copy has the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint(pub [u8; 16]);

impl Fingerprint {
    /// Returns `None` for a request without an id. `context` has the method, and all that
    /// determines the caller's rights.
    pub fn of<'a>(context: impl IntoIterator<Item = &'a [u8]>, json: &'a [u8]) -> Option<Self> {
        id_of(json)?;
        let mut digest = Sha256::new();
        for part in context.into_iter().chain([json]) {
            digest.update((part.len() as u64).to_le_bytes());
            digest.update(part);
        }
        digest.finalize().first_chunk().copied().map(Self)
    }
}

/// The answer of `process` to a write that is bound to another one, and so must not run. Only the
/// beginning of the request is needed.
#[must_use]
pub fn refusal(process: NonZeroU32, json: &[u8]) -> Option<Answer> {
    let wanted = id_of(json)?.split(|byte| *byte == b',').nth(3)?;
    (wanted != process.to_string().as_bytes())
        .then(|| Answer { code: 0, text: format!(r#"{{"kvorum_process":{process}}}"#) })
}

fn id_of(json: &[u8]) -> Option<&[u8]> {
    let rest = json.strip_prefix(ID_PREFIX)?;
    rest.get(..rest.iter().take(ID_BYTES + 1).position(|byte| *byte == b'"')?)
}

/// The recent writes of one process. All methods take its time in milliseconds.
pub struct Table {
    answers: BTreeMap<Fingerprint, Option<Box<Answer>>>,
    /// The keys of `answers` with the times of their ends, the oldest first.
    order: VecDeque<(Fingerprint, u64)>,
    /// The number of writes at the front of `order` whose answers were dropped.
    dropped: usize,
    answers_bytes: usize,
    max_writes: usize,
}

impl Table {
    /// The number of writes that a table remembers, at about 60 bytes each.
    pub const WRITES: usize = 200_000;
    /// Likewise in a Durable Object.
    pub const LOW_MEMORY_WRITES: usize = 10_000;

    /// An empty table, which remembers up to this many writes.
    #[must_use]
    pub fn new(max_writes: usize) -> Self {
        let (answers, order) = (BTreeMap::new(), VecDeque::new());
        Self { answers, order, dropped: 0, answers_bytes: 0, max_writes }
    }

    /// The answer to a request, if it is the copy of a write that has ended.
    pub fn answer(&mut self, write: Fingerprint, now: u64) -> Option<Answer> {
        self.trim(now);
        Some(self.answers.get(&write)?.as_deref().cloned().unwrap_or_else(Answer::lost))
    }

    /// Records the end of a write. A write whose caller has gone has no answer, and may still be
    /// applied.
    pub fn record(&mut self, write: Fingerprint, answer: Option<&Answer>, now: u64) {
        if self.answers.contains_key(&write) {
            return;
        }
        let answer = answer.filter(|answer| answer.text.len() <= ANSWER_BYTES);
        self.answers_bytes += answer.map_or(0, Answer::bytes);
        self.answers.insert(write, answer.cloned().map(Box::new));
        self.order.push_back((write, now));
        self.trim(now);
    }

    fn trim(&mut self, now: u64) {
        while let Some(&(write, at)) = self.order.get(self.dropped)
            && (self.answers_bytes > ANSWERS_BYTES
                || self.order.len() - self.dropped > self.max_writes
                || now.saturating_sub(at) >= ANSWER_MS)
        {
            let answer = self.answers.get_mut(&write).and_then(Option::take);
            self.answers_bytes -= answer.map_or(0, |answer| answer.bytes());
            self.dropped += 1;
        }
        // Each of these limits implies one above, so the write has no answer any more.
        while let Some(&(write, at)) = self.order.front()
            && (self.order.len() > self.max_writes || now.saturating_sub(at) >= WRITE_MS)
        {
            self.order.pop_front();
            self.answers.remove(&write);
            self.dropped -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbered(number: usize) -> Fingerprint {
        Fingerprint((number as u128).to_be_bytes())
    }

    fn answer_of(bytes: usize) -> Answer {
        Answer { code: 0, text: " ".repeat(bytes) }
    }

    #[test]
    fn a_write_is_remembered_for_longer_than_its_answer() {
        let mut table = Table::new(Table::WRITES);
        table.record(numbered(1), Some(&answer_of(ANSWER_BYTES)), 0);
        table.record(numbered(2), Some(&answer_of(ANSWER_BYTES + 1)), 0);
        assert_eq!(table.answer(numbered(2), 0), Some(Answer::lost()));
        assert_eq!(table.answer(numbered(1), ANSWER_MS - 1), Some(answer_of(ANSWER_BYTES)));
        assert_eq!(table.answer(numbered(1), ANSWER_MS), Some(Answer::lost()));
        assert_eq!(table.answer(numbered(1), WRITE_MS - 1), Some(Answer::lost()));
        assert_eq!(table.answer(numbered(1), WRITE_MS), None);
        assert_eq!((table.answers.len(), table.answers_bytes, table.dropped), (0, 0, 0));
    }

    #[test]
    fn a_full_table_drops_answers_before_it_forgets_writes() {
        let (writes, large) = (Table::LOW_MEMORY_WRITES, answer_of(ANSWER_BYTES));
        let (mut table, kept) = (Table::new(writes), ANSWERS_BYTES / large.bytes());
        for number in 0..=writes {
            table.record(numbered(number), (number < 2 * kept).then_some(&large), 0);
        }
        assert_eq!(table.answer(numbered(0), 0), None);
        assert_eq!(table.answer(numbered(1), 0), Some(Answer::lost()));
        assert_eq!(table.answer(numbered(kept - 1), 0), Some(Answer::lost()));
        assert_eq!(table.answer(numbered(kept), 0), Some(large));
    }

    #[test]
    fn a_forgotten_write_frees_its_answer() {
        let mut table = Table::new(1);
        for number in 0..3 {
            table.record(numbered(number), Some(&answer_of(1)), 0);
        }
        assert_eq!((table.answers.len(), table.answers_bytes), (1, answer_of(1).bytes()));
    }

    #[test]
    fn only_the_process_that_an_id_names_runs_the_write() {
        let process = NonZeroU32::new(7).expect("not zero");
        for (id, runs) in
            [("1,2,3", true), ("1,2,3,7", true), ("1,2,3,70", false), ("7,7,7,0", false)]
        {
            let answer = refusal(process, format!(r#"{{"kvorum_request":"{id}"}}"#).as_bytes());
            let text = answer.map(|answer| answer.text);
            assert_eq!(text.as_deref(), (!runs).then_some(r#"{"kvorum_process":7}"#), "{id}");
        }
    }

    #[test]
    fn only_a_request_with_an_id_has_a_fingerprint() {
        let of = |json: &str| Fingerprint::of([&b"put"[..]], json.as_bytes());
        let with_id = |bytes| of(&format!(r#"{{"kvorum_request":"{}"}}"#, "1".repeat(bytes)));
        assert!(with_id(ID_BYTES).is_some());
        assert_eq!((with_id(ID_BYTES + 1), of(r#"{"key":"aw=="}"#)), (None, None));
    }
}
