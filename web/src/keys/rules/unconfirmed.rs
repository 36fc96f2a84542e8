//! What a later read shows about a write whose outcome is unknown.

use api::Error;
use api::kv::KeyValue;

use crate::page::rules::outcome::{self, IN_DOUBT, Outcome};

const NO_ANSWER: &str = "no answer arrived";
const NOT_DONE: &str = "it was not done so far";
const CHANGED: &str = "the key has changed since, and History shows whether it was done";

/// A write that has ended with an error, and may have been done nevertheless.
pub struct Unconfirmed {
    description: String,
    /// The newest revision that the page knew when it sent the write.
    known_revision: i64,
    /// The error, unless it only describes an outage, which is over once a read succeeds.
    error: Option<Error>,
}

impl Unconfirmed {
    /// `has_leader` says whether the cluster had a leader when the error arrived.
    pub fn new(description: &str, known_revision: i64, error: &Error, has_leader: bool) -> Self {
        let is_outage = !has_leader && matches!(error, Error::Unavailable(_));
        Self {
            description: description.into(),
            known_revision,
            error: (!is_outage).then(|| error.clone()),
        }
    }

    /// The outcome if no read can decide it.
    pub fn undecided(&self) -> Outcome {
        Outcome::Unknown(match &self.error {
            Some(error) => outcome::of_failed_write(&self.description, error),
            None => format!("{}: {NO_ANSWER}{IN_DOUBT}", self.description),
        })
    }

    /// The outcome of a write that has left no trace up to `revision`.
    pub fn not_done(&self, revision: i64) -> Outcome {
        self.as_of(revision, NOT_DONE)
    }

    /// Whether `current` replaced `seen` before the write was sent, so that its comparison fails.
    pub fn was_in_conflict(&self, seen: &KeyValue, current: &KeyValue) -> bool {
        current.version > 0
            && current.mod_revision != seen.mod_revision
            && current.mod_revision <= self.known_revision
    }

    /// The outcome of a put. `seen` is the key before the put, `value` the new value, and `current`
    /// the key at `revision`.
    pub fn of_put(
        &self,
        seen: &KeyValue,
        value: &[u8],
        current: &KeyValue,
        revision: i64,
    ) -> Outcome {
        match (seen.version, current.version) {
            (0, 0) if revision <= self.known_revision => self.not_done(revision),
            (0, 0) => self.as_of(revision, "the key does not exist: not put, or deleted since"),
            (_, 0) => self.as_of(revision, CHANGED),
            _ if current.mod_revision <= seen.mod_revision => self.not_done(revision),
            _ if current.value == value => Outcome::Done(format!(
                "{}: it was done at revision {}, although {NO_ANSWER}.",
                self.description, current.mod_revision
            )),
            _ => self.as_of(revision, CHANGED),
        }
    }

    /// The outcome of the deletion of `seen`. `current` is the key at `revision`.
    pub fn of_delete(&self, seen: &KeyValue, current: &KeyValue, revision: i64) -> Outcome {
        match current.version {
            0 => Outcome::Done(format!(
                "{}: {NO_ANSWER}, but the key is gone as of revision {revision}.",
                self.description
            )),
            _ if current.mod_revision == seen.mod_revision => self.not_done(revision),
            _ => self.as_of(revision, CHANGED),
        }
    }

    fn as_of(&self, revision: i64, known: &str) -> Outcome {
        // These texts name a cause that the user may have to remove, such as a full disk.
        let cause = match &self.error {
            Some(Error::Unavailable(text) | Error::Damaged(text)) => text,
            _ => NO_ANSWER,
        };
        Outcome::Unknown(format!(
            "{}: {cause}. As of revision {revision}, {known}.",
            self.description
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(value: &'static str, mod_revision: i64) -> KeyValue {
        let value = value.into();
        KeyValue { key: "k".into(), value, mod_revision, version: 1, ..KeyValue::default() }
    }

    fn timed_out_at(revision: i64) -> Unconfirmed {
        Unconfirmed::new("Write k", revision, &Error::Timeout, true)
    }

    #[track_caller]
    fn assert_unknown(outcome: Outcome, part: &str) {
        assert!(matches!(&outcome, Outcome::Unknown(text) if text.contains(part)), "{outcome:?}");
    }

    #[test]
    fn the_outcome_of_a_put_is_shown_once_it_can_be_read() {
        let of_put = |now: KeyValue| timed_out_at(5).of_put(&kv("old", 4), b"new", &now, 9);
        let done = "Write k: it was done at revision 7, although no answer arrived.";
        assert_eq!(of_put(kv("new", 7)), Outcome::Done(done.into()));
        assert_unknown(of_put(kv("old", 4)), NOT_DONE);
        assert_unknown(of_put(kv("other", 8)), CHANGED);
        assert_unknown(of_put(KeyValue::default()), CHANGED);
    }

    #[test]
    fn a_new_key_that_is_absent_may_have_been_deleted() {
        let absent = KeyValue::default();
        assert_unknown(timed_out_at(5).of_put(&absent, b"new", &absent, 5), NOT_DONE);
        assert_unknown(timed_out_at(5).of_put(&absent, b"new", &absent, 7), "deleted since");
    }

    #[test]
    fn a_version_from_before_the_write_is_not_its_result() {
        let (write, absent) = (timed_out_at(5), KeyValue::default());
        assert!(write.was_in_conflict(&absent, &kv("new", 5)));
        assert!(!write.was_in_conflict(&absent, &kv("new", 6)));
        assert!(!write.was_in_conflict(&kv("old", 4), &kv("old", 4)));
    }

    #[test]
    fn the_outcome_of_a_deletion_is_shown_once_it_can_be_read() {
        let of_delete = |now: KeyValue| timed_out_at(5).of_delete(&kv("old", 4), &now, 9);
        assert!(of_delete(KeyValue::default()).done().is_some());
        assert_unknown(of_delete(kv("old", 4)), NOT_DONE);
        assert_unknown(of_delete(kv("other", 8)), CHANGED);
    }

    #[test]
    fn the_reason_of_a_refusal_stays_and_that_of_an_outage_does_not() {
        let error = Error::Unavailable("a reason".into());
        let (refusal, outage) = (
            Unconfirmed::new("Put k", 5, &error, true),
            Unconfirmed::new("Put k", 5, &error, false),
        );
        for outcome in [refusal.not_done(5), refusal.undecided()] {
            assert_unknown(outcome, "Put k: a reason. ");
        }
        for outcome in [outage.not_done(5), outage.undecided()] {
            assert_unknown(outcome, "Put k: no answer arrived. ");
        }
    }
}
