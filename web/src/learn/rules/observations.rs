//! What a learner has run and was shown, as facts for lessons. `web/lessons/README.md` lists them.
//!
//! Only the keys and locks that the open lesson names get facts of their own.

use api::kv::{KeyValue, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};
use api::session::{Request, Response};
use api::watch::{Event, EventType, WatchCreateRequest};
use api::{Bytes, Error};

use crate::cluster::rules::live;
use crate::learn::rules::lesson::Facts;
use crate::learn::rules::request_kind;

/// The number of values in `last values of KEY`, and the most bytes of each.
const LAST_VALUES: usize = 3;
const VALUE_BYTES: usize = 32;

/// The number of a command of the terminal, or of a pane that watches.
pub type JobId = u32;

/// Something that runs until the learner ends it, or reloads the page.
#[derive(Debug)]
enum Job {
    Watch {
        key: Bytes,
        range_end: Bytes,
    },
    /// A client in the queue of a lock. `has_rival` is whether another one was there before it.
    Waiter {
        key: String,
        has_rival: bool,
    },
    Holder {
        key: String,
    },
}

/// The observations of one tab.
#[derive(Debug, Default)]
pub struct Observations {
    /// The facts that outlast a reload.
    pub kept: Facts,
    /// The keys and locks of the open lesson, each with its newest version if it exists.
    keys: Vec<(String, Option<KeyValue>)>,
    jobs: Vec<(JobId, Job)>,
}

impl Observations {
    /// Replaces the set of keys and locks. Their versions are unknown until [`Self::set_key`].
    pub fn follow(&mut self, names: &[String]) {
        self.keys = names.iter().map(|name| (name.clone(), None)).collect();
    }

    /// Forgets what has happened to the keys, if this is another cluster than before.
    pub fn set_cluster(&mut self, id: &str) {
        if self.kept.get("cluster id") != id {
            self.kept.set("cluster id", id);
            for (name, _) in &self.keys {
                for fact in ["last values of", "last lease of", "end of", "reported"] {
                    self.kept.set(format!("{fact} {name}"), "none");
                }
            }
            self.kept.set("compacted revision", "none");
        }
    }

    /// Notes the newest version of a key. If the key is gone and had a lease, returns that lease,
    /// whose state [`Self::set_end`] needs.
    pub fn set_key(&mut self, name: &str, version: Option<KeyValue>) -> Option<i64> {
        let known = &mut self.keys.iter_mut().find(|(other, _)| other == name)?.1;
        *known = version;
        let lease = format!("last lease of {name}");
        let Some(version) = known else {
            return self.kept.get(&lease).parse().ok().filter(|id| *id != 0);
        };
        self.kept.set(lease, version.lease);
        self.kept.set(format!("end of {name}"), "none");
        None
    }

    /// Notes a change of a key, and returns what [`Self::set_key`] does.
    pub fn change_key(&mut self, name: &str, event: Event) -> Option<i64> {
        if event.kind() == EventType::Delete {
            return self.set_key(name, None);
        }
        let (fact, value) = (format!("last values of {name}"), &event.kv.value);
        let value = String::from_utf8_lossy(&value[..value.len().min(VALUE_BYTES)]);
        let earlier = self.kept.get(&fact).split(", ").filter(|value| *value != "none");
        let values = Vec::from_iter(earlier.chain([&*value]));
        let values = values[values.len().saturating_sub(LAST_VALUES)..].join(", ");
        self.kept.set(fact, values);
        self.set_key(name, Some(event.kv))
    }

    /// Notes whether the lease of a key that is gone has ended, too.
    pub fn set_end(&mut self, name: &str, lease: i64, has_ended: bool) {
        let fact = format!("last lease of {name}");
        if self.kept.get(&fact) == lease.to_string() && self.version(name).is_none() {
            let end = match has_ended {
                true if self.kept.get("revoked lease") == lease_id(lease) => "revoked",
                true => "expired",
                false => "deleted",
            };
            self.kept.set(format!("end of {name}"), end);
            self.kept.set(fact, 0);
        }
    }

    /// Notes the answer to a request of the learner.
    pub fn answered(&mut self, request: &Request, result: &Result<Response, Error>) {
        match (request, result) {
            (Request::Range(range), _) if request_kind::name(request) != "others" => {
                self.read(range, result);
            }
            (Request::Txn(txn), Ok(Response::Txn(answer))) => self.transaction(txn, answer),
            (_, Ok(Response::DeleteRange(answer))) if answer.deleted > 0 => {
                self.kept.count("deletions");
            }
            (Request::Compact(it), Ok(_)) => self.kept.set("compacted revision", it.revision),
            (_, Ok(Response::LeaseGrant(it))) => self.kept.set("granted lease", lease_id(it.id)),
            (Request::LeaseRevoke(it), Ok(_)) => self.kept.set("revoked lease", lease_id(it.id)),
            _ => {}
        }
    }

    fn read(&mut self, range: &RangeRequest, result: &Result<Response, Error>) {
        for (name, newest) in &self.keys {
            let mut count = |kind: &str| self.kept.count(&format!("{kind} of {name}"));
            let found = match result {
                Ok(Response::Range(RangeResponse { kvs, .. })) => {
                    kvs.iter().find(|kv| kv.key == name.as_bytes())
                }
                Err(Error::Compacted) if covers(&range.key, &range.range_end, name) => {
                    count("compacted reads");
                    None
                }
                _ => None,
            };
            let Some(found) = found else { continue };
            if !range.keys_only {
                count("reads");
            }
            if range.revision > 0 {
                count("old reads");
                self.kept.set(format!("old revision of {name}"), range.revision);
            } else if range.serializable
                && newest.as_ref().is_some_and(|newest| found.mod_revision < newest.mod_revision)
            {
                count("stale reads");
            }
        }
    }

    fn transaction(&mut self, txn: &TxnRequest, answer: &TxnResponse) {
        let is_delete = |op: &RequestOp| matches!(op, RequestOp::DeleteRange(_));
        if answer.succeeded && txn.success.iter().any(is_delete) {
            self.kept.count("deletions");
        }
        for (name, _) in &self.keys {
            let puts = |op: &RequestOp| matches!(op, RequestOp::Put(put) if put.key == *name);
            let own = txn.compare.iter().filter(|compare| compare.key == *name).count();
            if own == 0 || !txn.success.iter().any(puts) {
                continue;
            }
            let is_read = |op: &RequestOp| matches!(op, RequestOp::Range(_));
            if answer.succeeded {
                self.kept.count(&format!("swaps of {name}"));
            } else if own == txn.compare.len() && txn.failure.iter().all(is_read) {
                self.kept.count(&format!("refused swaps of {name}"));
            }
        }
    }

    /// Notes a request of a command. `etcdctl lock NAME` puts the key `NAME/LEASE` to enter the
    /// queue, and reads that key once it is the first.
    pub fn sent(&mut self, id: JobId, request: &Request) {
        let own = self.jobs.iter().position(|(other, _)| *other == id);
        match (request, own) {
            (Request::Put(put), None) if put.key.ends_with(lease_suffix(put.lease).as_bytes()) => {
                let key = String::from_utf8_lossy(&put.key).into_owned();
                let has_rival = self.queue(lock_of(&key)).next().is_some();
                self.jobs.push((id, Job::Waiter { key, has_rival }));
            }
            (Request::Range(range), Some(index)) => {
                let job = &mut self.jobs[index].1;
                if let Job::Waiter { key, has_rival } = job
                    && range.key == *key
                {
                    if *has_rival && self.keys.iter().any(|(name, _)| name == lock_of(key)) {
                        self.kept.count(&format!("handovers of {}", lock_of(key)));
                    }
                    *job = Job::Holder { key: std::mem::take(key) };
                }
            }
            _ => {}
        }
    }

    /// Notes a watch of the learner.
    pub fn watch(&mut self, id: JobId, create: &WatchCreateRequest) {
        let (key, range_end) = (create.key.clone(), create.range_end.clone());
        self.jobs.push((id, Job::Watch { key, range_end }));
    }

    /// Notes the events that a watch of the learner shows.
    pub fn reported(&mut self, events: &[Event]) {
        for (name, _) in &self.keys {
            if let Some(event) = events.iter().rfind(|event| event.kv.key == *name) {
                self.kept.set(format!("reported {name}"), event.kv.mod_revision);
            }
        }
    }

    /// Notes the end of a command's watches, or of its lock.
    pub fn end(&mut self, id: JobId) {
        self.jobs.retain(|(other, _)| *other != id);
    }

    /// Adds the observations to the facts about the members.
    pub fn add_to(&self, facts: &mut Facts) {
        facts.extend(&self.kept);
        for (name, version) in &self.keys {
            if let Some(version) = version {
                live::add_key(facts, version);
                // The members' reports lag behind their answers.
                if facts.get("revision").parse().is_ok_and(|it: i64| it < version.mod_revision) {
                    facts.set("revision", version.mod_revision);
                }
            }
            for (_, job) in &self.jobs {
                match job {
                    Job::Watch { key, range_end } if covers(key, range_end, name) => {
                        facts.set(format!("watched {name}"), "yes");
                    }
                    Job::Waiter { key, .. } if lock_of(key) == name => {
                        facts.count(&format!("waiters of {name}"));
                    }
                    Job::Holder { key } if lock_of(key) == name => {
                        facts.set(format!("holder of {name}"), key);
                    }
                    _ => {}
                }
            }
        }
    }

    fn version(&self, name: &str) -> Option<&KeyValue> {
        self.keys.iter().find(|(other, _)| other == name)?.1.as_ref()
    }

    /// The clients that hold or await a lock.
    fn queue(&self, name: &str) -> impl Iterator<Item = &Job> {
        self.jobs.iter().map(|(_, job)| job).filter(move |job| {
            matches!(job, Job::Waiter { key, .. } | Job::Holder { key } if lock_of(key) == name)
        })
    }
}

/// The id of a lease, as etcdctl prints it.
fn lease_id(lease: i64) -> String {
    format!("{lease:016x}")
}

fn lease_suffix(lease: i64) -> String {
    format!("/{lease:x}")
}

/// The name of the lock in whose queue a key is.
fn lock_of(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(name, _)| name)
}

/// Whether a key is in a range. The end `\0` stands for no end.
fn covers(key: &[u8], range_end: &[u8], name: &str) -> bool {
    let name = name.as_bytes();
    match range_end {
        [] => key == name,
        [0] => key <= name,
        end => key <= name && name < end,
    }
}

#[cfg(test)]
mod tests {
    use api::kv::{Compare, CompareResult, PutRequest, TargetUnion};

    use super::*;

    fn following(name: &str) -> Observations {
        let mut observations = Observations::default();
        observations.follow(&[name.into()]);
        observations
    }

    fn facts(observations: &Observations) -> Facts {
        let mut facts = Facts::default();
        facts.set("revision", 2);
        observations.add_to(&mut facts);
        facts
    }

    fn version(revision: i64, value: &'static str, lease: i64) -> KeyValue {
        let (key, value) = ("a".into(), value.into());
        KeyValue { key, value, lease, mod_revision: revision, ..<_>::default() }
    }

    #[test]
    fn the_revision_does_not_lag_behind_a_key() {
        let mut observations = following("a");
        for (revision, value) in (2..).zip(["w", "x", "y", "z"]) {
            let kv = version(revision, value, 0);
            observations.change_key("a", Event { kv, ..<_>::default() });
        }
        let facts = facts(&observations);
        assert_eq!((facts.get("revision"), facts.get("last values of a")), ("5", "x, y, z"));
    }

    #[test]
    fn a_lease_that_expires_during_a_reload_is_noticed() {
        let mut before = following("a");
        before.set_key("a", Some(version(2, "x", 7)));
        let mut after = Observations { kept: before.kept, ..following("a") };
        assert_eq!(after.set_key("a", None), Some(7));
        after.set_end("a", 7, true);
        assert_eq!((facts(&after).get("end of a"), after.set_key("a", None)), ("expired", None));
    }

    #[test]
    fn a_lease_has_the_id_that_etcdctl_prints() {
        let mut observations = following("a");
        observations.set_key("a", Some(version(2, "x", 0xab)));
        let revoke = api::lease::LeaseRevokeRequest { id: 0xab }.into();
        observations.answered(&revoke, &Ok(Response::LeaseRevoke(<_>::default())));
        observations.set_key("a", None);
        observations.set_end("a", 0xab, true);
        assert_eq!(facts(&observations).get("revoked lease"), "00000000000000ab");
        assert_eq!(facts(&observations).get("end of a"), "revoked");
    }

    #[test]
    fn a_refused_swap_has_compared_only_its_key_and_changed_nothing() {
        let compare = |key| Compare::new(key, CompareResult::Equal, TargetUnion::Version(1));
        let put = || vec![PutRequest { key: "a".into(), ..<_>::default() }.into()];
        for (keys, failure, count) in [
            (vec!["a"], Vec::new(), "1"),
            (vec!["a", "b"], Vec::new(), "none"),
            (vec!["a"], put(), "none"),
        ] {
            let compare = keys.into_iter().map(compare).collect();
            let (mut observations, txn) =
                (following("a"), TxnRequest { compare, success: put(), failure });
            observations.answered(&txn.into(), &Ok(Response::Txn(<_>::default())));
            assert_eq!(facts(&observations).get("refused swaps of a"), count);
        }
    }

    #[test]
    fn ranges_cover_their_keys() {
        assert!(covers(b"a", b"", "a") && covers(b"a", b"b", "a/1") && covers(b"\0", b"\0", "z"));
        assert!(!covers(b"a", b"", "ab") && !covers(b"a", b"b", "b") && !covers(b"b", b"\0", "a"));
    }
}
