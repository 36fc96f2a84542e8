//! The injection point of a fault in the traffic. A fingerprint names a call so that another run of
//! the same test can recognize it, at any speed.
//!
//! ```text
//! before call 2 of Put "jobs/7" (key 8) at m1; leader m2
//!             │                      └─ the eighth key that clients have used
//!             └─ the second Put of this key, at any member
//! ```

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use api::kv::{RequestOp, TxnRequest};
use api::session::Request;
use api::watch::WatchRequest;

use crate::Time;

/// The bytes at the end of a key that a fingerprint keeps.
const KEY_BYTES: usize = 100;
/// The keys whose calls are counted separately. Calls of further keys count as without a key.
const KEYS: usize = 100_000;
/// Keys that differ in this many bytes are taken for two draws of a random key. Those that differ
/// in fewer are taken for neighbours, such as the keys of two workers.
const RANDOM_BYTES: usize = 4;
const FORM: &str = "write `before CALL`, `20ms after CALL`, `leader m1`, `follower m2`, \
    `turn 3` or `then before CALL`, where CALL is like `call 1 of Put \"k\" (key 1) at m1`";

/// What a client sends to a member.
#[derive(Clone, Copy)]
pub enum Sent<'a> {
    /// A call with one answer.
    Call(&'a Request),
    /// A request on a watch stream.
    Watch(&'a WatchRequest),
}

/// One call of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    name: String,
    /// The first key of the call, escaped. It is empty if the call has none.
    key: String,
    /// The position of the key among all that clients have used, from 1.
    position: usize,
    /// The number of the call among those with this name and key, from 1.
    number: u64,
    pub(crate) member: String,
}

/// Where in the traffic a fault has come. The default knows nothing, so the fault goes by its time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InjectionPoint {
    /// The first call that met the fault.
    pub(crate) before: Option<Fingerprint>,
    /// For a fault that came while the clients were silent: their last call, and the time since.
    pub(crate) after: Option<(Time, Fingerprint)>,
    /// The members that the words `leader` and `follower` meant.
    pub(crate) leader: Option<String>,
    pub(crate) follower: Option<String>,
    /// The number that has chosen among several leases or clients.
    pub(crate) turn: Option<usize>,
    /// For a `compact` that holds events first: the injection point of the compaction itself.
    pub(crate) then: Option<Box<Self>>,
}

/// Counts the calls of all clients of a cluster.
#[derive(Default)]
pub(crate) struct Counter {
    /// By the key: its position, and the number of its calls with each name.
    keys: BTreeMap<String, (usize, BTreeMap<String, u64>)>,
    without_key: BTreeMap<String, u64>,
}

impl Counter {
    /// The fingerprint that this call gets if it is counted next. Renewals get none, because a
    /// timer sends them, whatever the test is doing.
    pub(crate) fn fingerprint(&self, member: &str, sent: Sent) -> Option<Fingerprint> {
        let (name, key) = match sent {
            Sent::Watch(WatchRequest::Create(create)) => ("Watch", &*create.key),
            Sent::Watch(_) | Sent::Call(Request::LeaseKeepAlive(_)) => return None,
            Sent::Call(request) => (request.name(), first_key(request)),
        };
        let mut key = escape(&key[key.len().saturating_sub(KEY_BYTES)..]);
        let (position, earlier) = match self.keys.get(&key) {
            Some((position, calls)) => (*position, calls.get(name)),
            None if key.is_empty() || self.keys.len() == KEYS => {
                key.clear();
                (0, self.without_key.get(name))
            }
            None => (self.keys.len() + 1, None),
        };
        let number = earlier.map_or(1, |earlier| earlier + 1);
        Some(Fingerprint { name: name.into(), key, position, number, member: member.into() })
    }

    pub(crate) fn count(&mut self, call: &Fingerprint) {
        let calls = match call.position {
            0 => &mut self.without_key,
            at => &mut self.keys.entry(call.key.clone()).or_insert((at, BTreeMap::new())).1,
        };
        calls.insert(call.name.clone(), call.number);
    }

    /// Whether a client has used the key of a recorded call.
    pub(crate) fn has_key_of(&self, recorded: &Fingerprint) -> bool {
        self.keys.contains_key(&recorded.key)
    }

    /// Whether a call of this run is the one that an earlier run has recorded. The member does not
    /// matter, because a client of several members picks one at random.
    pub(crate) fn is_same(&self, recorded: &Fingerprint, call: &Fingerprint) -> bool {
        let is_drawn_anew = || {
            let pairs = recorded.key.bytes().zip(call.key.bytes());
            let same = pairs.filter(|(one, other)| one == other).count();
            let differences = recorded.key.len().max(call.key.len()) - same;
            differences >= RANDOM_BYTES && !self.has_key_of(recorded)
        };
        (recorded.number, &recorded.name) == (call.number, &call.name)
            && (recorded.key == call.key || recorded.position == call.position && is_drawn_anew())
    }
}

impl InjectionPoint {
    /// Reads what [`Display`](fmt::Display) has written.
    ///
    /// # Errors
    /// Returns the right form if the text has another one.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let mut point = Self::default();
        for part in text.split(';') {
            let words = Vec::from_iter(part.split_whitespace());
            let (point, words) = match &words[..] {
                ["then", rest @ ..] => (&mut **point.then.get_or_insert_default(), rest),
                words => (&mut point, words),
            };
            match *words {
                [] => {}
                ["before", ref call @ ..] => {
                    point.before = Some(Fingerprint::parse(call).ok_or(FORM)?);
                }
                [time, "after", ref call @ ..] => {
                    let ms = time.strip_suffix("ms").and_then(|ms| ms.parse::<u32>().ok());
                    point.after =
                        Some((ms.ok_or(FORM)?.into(), Fingerprint::parse(call).ok_or(FORM)?));
                }
                ["leader", name] => point.leader = Some(name.into()),
                ["follower", name] => point.follower = Some(name.into()),
                ["turn", turn] => point.turn = Some(turn.parse().map_err(|_| FORM)?),
                _ => return Err(FORM),
            }
        }
        Ok(point)
    }

    pub(crate) fn has_call(&self) -> bool {
        self.before.is_some() || self.after.is_some()
    }

    /// Records a call as the first after the fault, unless there was one. Returns whether it is.
    pub(crate) fn record_next_call(&mut self, call: &Fingerprint) -> bool {
        if let Some(then) = &mut self.then {
            then.record_next_call(call);
        }
        let is_first = self.before.is_none();
        self.before.get_or_insert_with(|| call.clone());
        is_first
    }

    fn parts(&self) -> Vec<String> {
        let own = [
            self.after.as_ref().map(|(ms, call)| format!("{ms}ms after {call}")),
            self.before.as_ref().map(|call| format!("before {call}")),
            self.leader.as_ref().map(|name| format!("leader {name}")),
            self.follower.as_ref().map(|name| format!("follower {name}")),
            self.turn.map(|turn| format!("turn {turn}")),
        ];
        let then = self.then.iter().flat_map(|then| then.parts());
        own.into_iter().flatten().chain(then.map(|part| format!("then {part}"))).collect()
    }
}

impl Fingerprint {
    pub(crate) fn has_same_key(&self, other: &Self) -> bool {
        self.key == other.key
    }

    fn parse(words: &[&str]) -> Option<Self> {
        let ["call", number, "of", name, ref key @ .., "at", member] = *words else { return None };
        let (key, position) = match key {
            [] => ("", 0),
            [key, "(key", position] => {
                let position = position.strip_suffix(')')?.parse().ok()?;
                (key.strip_prefix('"')?.strip_suffix('"')?, position)
            }
            _ => return None,
        };
        let (name, key, member) = (name.into(), key.into(), member.into());
        Some(Self { name, key, position, number: number.parse().ok()?, member })
    }
}

impl fmt::Display for InjectionPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.parts().join("; "))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, key, position, number, member } = self;
        match key.is_empty() {
            true => write!(f, "call {number} of {name} at {member}"),
            false => write!(f, "call {number} of {name} \"{key}\" (key {position}) at {member}"),
        }
    }
}

fn first_key(request: &Request) -> &[u8] {
    fn of_txn(txn: &TxnRequest) -> &[u8] {
        match (txn.compare.first(), txn.success.iter().chain(&txn.failure).next()) {
            (Some(compare), _) => &compare.key,
            (_, Some(RequestOp::Range(range))) => &range.key,
            (_, Some(RequestOp::Put(put))) => &put.key,
            (_, Some(RequestOp::DeleteRange(delete))) => &delete.key,
            (_, Some(RequestOp::Txn(txn))) => of_txn(txn),
            (_, Some(RequestOp::Nothing) | None) => b"",
        }
    }
    match request {
        Request::Range(range) => &range.key,
        Request::Put(put) => &put.key,
        Request::DeleteRange(delete) => &delete.key,
        Request::Txn(txn) => of_txn(txn),
        _ => b"",
    }
}

/// A key as one word, without the characters that separate the parts of an injection point.
fn escape(key: &[u8]) -> String {
    let mut word = String::new();
    for &byte in key {
        match byte.is_ascii_graphic() && !br#"\;""#.contains(&byte) {
            true => word.push(byte.into()),
            false => _ = write!(word, "\\x{byte:02x}"),
        }
    }
    word
}

#[cfg(test)]
mod tests {
    use api::kv::PutRequest;

    use super::*;

    fn put(counter: &mut Counter, key: &[u8]) -> Fingerprint {
        let request = PutRequest { key: key.to_vec().into(), ..<_>::default() }.into();
        let call =
            counter.fingerprint("m1", Sent::Call(&request)).expect("a put has a fingerprint");
        counter.count(&call);
        call
    }

    #[test]
    fn an_injection_point_is_read_as_it_was_written() {
        let counter = &mut Counter::default();
        let [_, _, odd, none] =
            [&b"a"[..], b"\xff; \"#", b"\xff; \"#", b""].map(|k| put(counter, k));
        let leader = Some("m2".into());
        let then =
            Some(InjectionPoint { before: Some(none.clone()), ..InjectionPoint::default() }.into());
        let (before, after) = (Some(odd), Some((7, none)));
        let point = InjectionPoint { before, after, leader, follower: None, turn: Some(3), then };
        let text = concat!(
            "7ms after call 1 of Put at m1; ",
            r#"before call 2 of Put "\xff\x3b\x20\x22#" (key 2) at m1; leader m2"#,
            "; turn 3; then before call 1 of Put at m1"
        );
        assert_eq!((point.to_string(), InjectionPoint::parse(text)), (text.into(), Ok(point)));
        for wrong in ["before", "before call x of Put at m1", "7 after call 1 of Put at m1", "m1"] {
            assert_eq!(InjectionPoint::parse(wrong), Err(FORM), "{wrong}");
        }
    }

    #[test]
    fn a_random_key_is_recognized_by_its_position_and_a_neighbour_is_not() {
        let recorded = put(&mut Counter::default(), b"job/3f9a");
        for (key, is_same) in [("job/3f9a", true), ("job/c07e", true), ("job/307e", false)] {
            let mut counter = Counter::default();
            let call = put(&mut counter, key.as_bytes());
            assert_eq!(counter.is_same(&recorded, &call), is_same, "{key}");
        }
    }

    #[test]
    fn keys_are_limited_in_length_and_number() {
        let counter = &mut Counter::default();
        let long = [b'k'; KEY_BYTES + 1];
        assert_eq!(put(counter, &long[1..]).number, 1);
        assert_eq!(put(counter, &long).number, 2);
        (2..KEYS).for_each(|number| _ = put(counter, number.to_string().as_bytes()));
        assert_eq!((put(counter, b"last").position, put(counter, b"more").position), (KEYS, 0));
    }
}
