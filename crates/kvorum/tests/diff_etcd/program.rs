//! Random programs of requests, and their text format.
//!
//! A step is a line with a path of etcd's JSON gateway and a message. Byte fields are written as
//! text, in which each character stands for a byte. Revisions are relative to an empty store.
//!
//! ```text
//! /v3/kv/put {"key":"a","value":"1"}
//! /v3/kv/range {"key":"a","revision":2}
//! ```

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};
use sim::random::Random;

/// A made-up path for `KV/RangeStream`, which etcd's gateway does not expose.
pub(crate) const RANGE_STREAM: &str = "/v3/kv/rangestream";
const BYTES_FIELDS: [&str; 3] = ["key", "range_end", "value"];
const REVISION_FIELDS: [&str; 8] = [
    "revision",
    "start_revision",
    "create_revision",
    "mod_revision",
    "min_mod_revision",
    "max_mod_revision",
    "min_create_revision",
    "max_create_revision",
];
/// The ids of a program's leases.
pub(crate) const LEASES: std::ops::Range<i64> = 1..6;

/// One request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    pub(crate) path: String,
    pub(crate) message: Value,
}

impl Step {
    pub(crate) fn new(path: &str, message: Value) -> Self {
        Self { path: path.into(), message }
    }

    pub(crate) fn parse(line: &str) -> Option<Self> {
        let (path, message) = line.trim().split_once(' ')?;
        Some(Self::new(path, serde_json::from_str(message).ok()?))
    }

    /// Encodes the message for the gateway: bytes in base64, and revisions shifted so that
    /// revision 1 (an empty store) becomes `base_revision`, the revision when the program began.
    pub(crate) fn json(&self, base_revision: i64) -> String {
        let mut message = self.message.clone();
        visit(&mut message, &mut |name, value| {
            if let (true, Some(text)) = (BYTES_FIELDS.contains(&name), value.as_str()) {
                let bytes: Vec<u8> = text.chars().map(|c| c as u8).collect();
                *value = STANDARD.encode(bytes).into();
            }
            if let (true, Some(revision @ 1..)) = (REVISION_FIELDS.contains(&name), value.as_i64())
            {
                *value = revision.saturating_add(base_revision - 1).into();
            }
        });
        message.to_string()
    }
}

impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.path, self.message)
    }
}

/// Calls `visitor` with the name and the value of every field, innermost fields first.
pub(crate) fn visit(value: &mut Value, visitor: &mut impl FnMut(&str, &mut Value)) {
    match value {
        Value::Object(fields) => fields.iter_mut().for_each(|(name, value)| {
            visit(value, visitor);
            visitor(name, value);
        }),
        Value::Array(values) => values.iter_mut().for_each(|value| visit(value, visitor)),
        _ => {}
    }
}

/// Generates the random program for a seed.
pub(crate) fn generate(seed: u64, steps: usize) -> Vec<Step> {
    let mut generator = Generator { random: Random::new(seed), revision: 1, watches: 0 };
    let mut program = Vec::with_capacity(steps);
    while program.len() < steps {
        generator.step(&mut program);
    }
    program
}

struct Generator {
    random: Random,
    /// The approximate revision of the store.
    revision: i64,
    /// The number of watches so far.
    watches: i64,
}

impl Generator {
    fn step(&mut self, program: &mut Vec<Step>) {
        let (path, message) = match self.below(100) {
            0..30 => ("/v3/kv/range", self.range()),
            30..33 => (RANGE_STREAM, self.range_stream()),
            33..56 => ("/v3/kv/put", self.put()),
            56..64 => ("/v3/kv/deleterange", self.delete(true)),
            64..79 => ("/v3/kv/txn", self.txn(2)),
            79..81 => {
                let physical = self.maybe(500, "physical", json!(true));
                let revision = json!({"revision": self.some_revision()});
                ("/v3/kv/compaction", merged([revision, physical]))
            }
            // Avoid negative revisions, for which etcd returns no hash to compare.
            81..84 => ("/v3/maintenance/hashkv", json!({"revision": self.some_revision().max(0)})),
            84..88 => {
                let ttl = self.one_of(&[1000_i64, 1000, 70_000, 9_000_000_000, 9_000_000_001]);
                ("/v3/lease/grant", json!({"ID": self.lease(), "TTL": ttl}))
            }
            88 => {
                // Revoke a short-lived lease at once, so that it cannot expire while answers are
                // compared.
                let (id, ttl) = (self.lease(), self.one_of(&[-1, 0, 1]));
                program.push(Step::new("/v3/lease/grant", json!({"ID": id, "TTL": ttl})));
                ("/v3/lease/revoke", json!({"ID": id}))
            }
            89..91 => ("/v3/lease/revoke", json!({"ID": self.lease()})),
            91 => ("/v3/lease/keepalive", json!({"ID": self.lease()})),
            92..94 => {
                let keys = self.maybe(700, "keys", json!(true));
                ("/v3/lease/timetolive", merged([json!({"ID": self.lease()}), keys]))
            }
            94 => ("/v3/lease/leases", json!({})),
            95..98 => ("/v3/watch", json!({"create_request": self.watch()})),
            _ => {
                let id = self.below(self.watches.cast_unsigned() + 2).cast_signed();
                ("/v3/watch", json!({"cancel_request": {"watch_id": id}}))
            }
        };
        program.push(Step::new(path, message));
    }

    fn below(&mut self, end: u64) -> u64 {
        self.random.between(0, end)
    }

    fn one_of<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.below(values.len() as u64) as usize]
    }

    /// Returns `{name: value}` in `per_mille` of 1000 calls, and otherwise `{}`.
    fn maybe(&mut self, per_mille: u64, name: &str, value: Value) -> Value {
        if self.random.in_1000(per_mille) { json!({ name: value }) } else { json!({}) }
    }

    fn key(&mut self) -> &'static str {
        // Include the empty key, to compare the errors that most requests return for it.
        self.one_of(&[
            "a", "a", "a", "aa", "ab", "b", "b", "b", "b\0", "c", "c", "d", "\u{ff}", "\0", "",
        ])
    }

    /// A single key, or a range.
    fn keys(&mut self) -> Value {
        let key = self.key();
        match self.below(10) {
            0..4 => json!({"key": key}),
            4..6 => json!({"key": key, "range_end": "\0"}),
            6 => json!({"key": "\0", "range_end": "\0"}),
            _ => json!({"key": key, "range_end": self.key()}),
        }
    }

    fn some_revision(&mut self) -> i64 {
        let past = self.below(12).cast_signed();
        match self.below(12) {
            0..3 => 0,
            3 => -1,
            4 => self.revision + 1 + past / 3,
            5 => 1,
            _ => (self.revision - past).max(1),
        }
    }

    fn range(&mut self) -> Value {
        let mut parts = vec![self.keys()];
        if self.random.in_1000(300) {
            parts.push(json!({"revision": self.some_revision()}));
        }
        if self.random.in_1000(300) {
            parts.push(json!({"limit": self.one_of(&[-1, 1, 1, 2, 3, 100])}));
        }
        if self.random.in_1000(300) {
            let order = self.one_of(&[0, 1, 1, 2, 2, 3, -1]);
            let target = self.one_of(&[0, 1, 2, 3, 4, 4, 5]);
            parts.push(json!({"sort_order": order, "sort_target": target}));
            // Without an order, etcd sorts only the first keys, so the limit is left out.
            if order == 0 && target != 0 {
                parts.push(json!({"limit": 0}));
            }
        }
        for name in &REVISION_FIELDS[4..] {
            if self.random.in_1000(60) {
                parts.push(json!({ *name: self.some_revision() }));
            }
        }
        for name in ["serializable", "keys_only", "count_only"] {
            parts.push(self.maybe(120, name, json!(true)));
        }
        merged(parts)
    }

    fn range_stream(&mut self) -> Value {
        let mut range = self.range();
        // Remove the limit from a sorted request. With a limit, the answers would differ, because
        // etcd's `count` would include only the keys that it returns.
        if range.get("sort_order").is_some() {
            range["limit"] = 0.into();
        }
        range
    }

    fn put(&mut self) -> Value {
        self.revision += 1;
        let mut parts = vec![json!({"key": self.key()})];
        let value = self.one_of(&["", "1", "1", "2", "10", "x\u{ff}\0"]);
        if self.random.in_1000(900) {
            parts.push(json!({"value": value}));
        }
        if self.random.in_1000(200) {
            parts.push(json!({"lease": self.lease()}));
        }
        parts.push(self.maybe(300, "prev_kv", json!(true)));
        for name in ["ignore_value", "ignore_lease"] {
            parts.push(self.maybe(70, name, json!(true)));
        }
        merged(parts)
    }

    fn delete(&mut self, allow_open_end: bool) -> Value {
        self.revision += 1;
        let mut keys = self.keys();
        if !allow_open_end && keys["range_end"] == "\0" {
            keys["range_end"] = "z".into();
        }
        let prev_kv = self.maybe(400, "prev_kv", json!(true));
        merged([keys, prev_kv])
    }

    fn txn(&mut self, depth: u64) -> Value {
        let revision = self.revision;
        let mut parts = Vec::new();
        let compares: Vec<Value> = (0..self.below(3)).map(|_| self.compare()).collect();
        parts.push(json!({"compare": compares}));
        for branch in ["success", "failure"] {
            let ops: Vec<Value> = (0..self.below(4)).map(|_| self.op(depth)).collect();
            parts.push(json!({ branch: ops }));
        }
        // Each write above advanced the estimate, but a transaction creates at most one revision.
        self.revision = self.revision.min(revision + 1);
        merged(parts)
    }

    fn op(&mut self, depth: u64) -> Value {
        match self.below(20) {
            0..8 => json!({"request_put": self.put()}),
            8..13 => json!({"request_range": self.range()}),
            // Avoid open-ended deletes. etcd crashes if the same transaction puts a key in that
            // range, because its check for duplicate keys misses the overlap.
            13..17 => json!({"request_delete_range": self.delete(false)}),
            17 if self.random.in_1000(100) => json!({}),
            _ if depth > 0 => json!({"request_txn": self.txn(depth - 1)}),
            _ => json!({"request_range": self.range()}),
        }
    }

    fn compare(&mut self) -> Value {
        let (result, target) = (self.one_of(&[0, 0, 0, 1, 2, 3]), self.below(5));
        let number = match target {
            1 | 2 => self.some_revision(),
            4 => self.lease(),
            _ => self.below(3).cast_signed(),
        };
        let operand = match target {
            0 => json!({"version": number}),
            1 => json!({"create_revision": number}),
            2 => json!({"mod_revision": number}),
            3 => json!({"value": self.one_of(&["", "1", "2"])}),
            _ => json!({"lease": number}),
        };
        // Sometimes mismatch the target and the operand. Unknown targets are not generated: etcd
        // treats such a comparison as true.
        let target = if self.random.in_1000(30) { self.below(5) } else { target };
        let keys = if self.random.in_1000(700) { json!({"key": self.key()}) } else { self.keys() };
        merged([keys, json!({"result": result, "target": target}), operand])
    }

    fn watch(&mut self) -> Value {
        self.watches += 1;
        let mut parts = vec![self.keys()];
        if self.random.in_1000(600) {
            parts.push(json!({"start_revision": self.some_revision()}));
        }
        if self.random.in_1000(200) {
            parts.push(json!({"filters": [self.one_of(&["NOPUT", "NODELETE"])]}));
        }
        if self.random.in_1000(200) {
            parts.push(json!({"watch_id": self.below(9)}));
        }
        for name in ["prev_kv", "fragment", "progress_notify"] {
            parts.push(self.maybe(400, name, json!(true)));
        }
        merged(parts)
    }

    fn lease(&mut self) -> i64 {
        self.random.between(LEASES.start.cast_unsigned(), LEASES.end.cast_unsigned()).cast_signed()
    }
}

fn merged(parts: impl IntoIterator<Item = Value>) -> Value {
    let mut all = Map::new();
    for part in parts {
        if let Value::Object(fields) = part {
            all.extend(fields);
        }
    }
    all.into()
}
