//! The keys of a range, without their values, kept up to date by a watch.
//!
//! ```text
//!  read at revision r:  part ── part ── part ──┊─ next ─►  not read yet, only counted
//!  watched from r + 1:  changes of all keys in the range
//! ```
//!
//! All parts are read at the same revision, so changes from the watch are always newer. Values are
//! read later, only for visible rows.

use std::collections::BTreeSet;

use litemap::LiteMap;

use api::Bytes;
use api::kv::{KeyValue, RangeResponse};
use api::watch::{Event, EventType};

use crate::keys::rules::tree::{Meta, Row, RowKind, Tree};
use crate::shared::rules::bytes::{self, Readable};

/// The maximum number of keys in the list. That many take about 100 MB of memory.
pub const KEYS_MAX: usize = 1_000_000;

/// Folders start open if the range has at most this many keys.
const OPEN_FOLDERS_UP_TO: i64 = 200;

/// Once more values than this are cached, the values of off-screen rows are evicted.
const CACHED_VALUES_MAX: usize = 1000;

/// The value of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// The beginning of the value.
    pub head: Readable,
    /// The revision at which the value was written.
    pub mod_revision: i64,
    /// The number of changes since the user last scrolled.
    pub changes: u32,
}

/// The keys of a range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listing {
    tree: Tree,
    /// The search and its results.
    search: Option<Search>,
    /// The first key that was not read yet.
    next: Option<Bytes>,
    /// The revision at which the parts are read.
    revision: i64,
    /// Keys that were deleted after `revision`. Later parts still contain them, so they must be
    /// filtered out.
    deleted: BTreeSet<Bytes>,
    /// The number of keys that were not read yet.
    unread_count: i64,
    /// The newest known revision.
    newest: i64,
    values: LiteMap<Bytes, Value>,
}

/// A search in the keys of a range.
#[derive(Clone, Debug, PartialEq)]
struct Search {
    /// The search text, in lower case.
    text: String,
    /// Whether values are searched as well.
    in_values: bool,
    found: Tree,
}

impl Search {
    fn matches(&self, key: &[u8], value: &[u8]) -> bool {
        contains(key, &self.text) || (self.in_values && contains(value, &self.text))
    }
}

impl Listing {
    /// Creates the listing from the first part of a range, which also has the total number of keys.
    pub fn first(page: RangeResponse, requested_revision: Option<i64>) -> Self {
        let open_folders = page.count <= OPEN_FOLDERS_UP_TO;
        let revision = requested_revision.unwrap_or(page.header.revision);
        let mut listing =
            Self { tree: Tree::new(open_folders), revision, newest: revision, ..Self::default() };
        let next = page.kvs.last().filter(|_| page.more).map(|kv| api::paging::key_after(&kv.key));
        listing.unread_count = page.count;
        listing.add_part(page.kvs, next);
        listing.tree.unfold();
        listing
    }

    /// Adds the next part. `next` is the first key after it.
    pub fn add_part(&mut self, kvs: Vec<KeyValue>, next: Option<Bytes>) {
        self.unread_count = (self.unread_count - kvs.len() as i64).max(0);
        for kv in kvs {
            let meta = Meta { mod_revision: kv.mod_revision, version: kv.version };
            let newer =
                self.tree.get(&kv.key).is_some_and(|known| known.mod_revision > meta.mod_revision);
            if !newer && !self.deleted.contains(&kv.key) {
                self.put(&kv.key, meta);
            }
        }
        self.next = next;
        if self.next.is_none() {
            self.deleted.clear();
            self.unread_count = 0;
        }
    }

    /// The first key of the next part, and the revision at which to read it.
    pub fn next_read(&self) -> Option<(Bytes, i64)> {
        let next = self.next.clone().filter(|_| self.tree.keys() < KEYS_MAX)?;
        Some((next, self.revision))
    }

    /// Applies a change in the range.
    pub fn apply(&mut self, event: Event) {
        let kind = event.kind();
        let kv = event.kv;
        self.newest = self.newest.max(kv.mod_revision);
        let unread = self.next.as_ref().is_some_and(|next| kv.key >= *next);
        if unread && self.tree.keys() >= KEYS_MAX {
            return;
        }
        match kind {
            EventType::Put => {
                self.deleted.remove(&kv.key);
                let meta = Meta { mod_revision: kv.mod_revision, version: kv.version };
                self.tree.put(&kv.key, meta);
                if let Some(search) = &mut self.search {
                    match search.matches(&kv.key, &kv.value) {
                        true => search.found.put(&kv.key, meta),
                        false => search.found.remove(&kv.key),
                    }
                }
                self.set_value(&kv, true);
            }
            EventType::Delete => {
                self.tree.remove(&kv.key);
                if let Some(search) = &mut self.search {
                    search.found.remove(&kv.key);
                }
                self.values.remove(&kv.key);
                if unread {
                    self.deleted.insert(Bytes::copy_from_slice(&kv.key));
                }
            }
        }
    }

    fn put(&mut self, key: &[u8], meta: Meta) {
        self.tree.put(key, meta);
        if let Some(search) = &mut self.search
            && contains(key, &search.text)
        {
            search.found.put(key, meta);
        }
    }

    /// Stores a value from a watch, or from a read for a visible row.
    pub fn set_value(&mut self, kv: &KeyValue, changed: bool) {
        let before = self.values.get(&kv.key);
        if before.is_some_and(|before| before.mod_revision > kv.mod_revision) {
            return;
        }
        let changes = before.map_or(0, |before| before.changes) + u32::from(changed);
        let value = Value { head: bytes::head(&kv.value), mod_revision: kv.mod_revision, changes };
        // The key is copied, because it may be a part of a large buffer.
        self.values.insert(Bytes::copy_from_slice(&kv.key), value);
    }

    /// The value of a key, if it is known.
    pub fn value(&self, key: &[u8]) -> Option<&Value> {
        self.values.get(key)
    }

    /// The keys of `rows` whose values are missing or outdated. Also evicts values if the cache is
    /// full.
    pub fn keys_without_values(&mut self, rows: &[Row]) -> Vec<Bytes> {
        if self.values.len() > CACHED_VALUES_MAX {
            let visible: BTreeSet<&Bytes> = rows.iter().map(|row| &row.key).collect();
            self.values.retain(|key, _| visible.contains(key));
        }
        let lacks = |row: &&Row| match row.kind {
            RowKind::Key(meta) => {
                self.values.get(&row.key).is_none_or(|v| v.mod_revision < meta.mod_revision)
            }
            RowKind::Folder { .. } => false,
        };
        rows.iter().filter(lacks).map(|row| row.key.clone()).collect()
    }

    /// Resets the change counters, so that no row is highlighted.
    pub fn clear_highlights(&mut self) {
        self.values.iter_mut().for_each(|(_, value)| value.changes = 0);
    }

    /// Filters the keys by a text, ignoring case; an empty text shows all keys. With `in_values`,
    /// [`add_value_matches`](Self::add_value_matches) adds the keys whose values contain the text.
    pub fn set_search(&mut self, text: &str, in_values: bool) {
        let text = lower(text);
        self.search = None;
        if !text.is_empty() {
            let mut found = Tree::new(true);
            self.tree.each(|key, meta| {
                if contains(key, &text) {
                    found.put(key, meta);
                }
            });
            self.search = Some(Search { text, in_values, found });
        }
    }

    /// Adds the pairs whose values contain the search text to the results.
    pub fn add_value_matches(&mut self, kvs: &[KeyValue]) {
        let Some(search) = &mut self.search else { return };
        for kv in kvs.iter().filter(|kv| contains(&kv.value, &search.text)) {
            let meta = Meta { mod_revision: kv.mod_revision, version: kv.version };
            // The search may be ahead of the listing, so accept keys that are not listed yet.
            let unread = self.next.as_ref().is_some_and(|next| kv.key >= *next);
            let is_current = match self.tree.get(&kv.key) {
                Some(known) => known.mod_revision == meta.mod_revision,
                None => unread && !self.deleted.contains(&kv.key),
            };
            // Skip keys that were deleted or changed after their value was read.
            if is_current {
                search.found.put(&kv.key, meta);
            }
        }
    }

    /// The visible keys: all, or the results of the search.
    pub fn tree(&self) -> &Tree {
        self.search.as_ref().map_or(&self.tree, |search| &search.found)
    }

    /// Mutable access to the visible keys, for opening and closing folders.
    pub fn tree_mut(&mut self) -> &mut Tree {
        self.search.as_mut().map_or(&mut self.tree, |search| &mut search.found)
    }

    /// The newest version of a key.
    pub fn meta(&self, key: &[u8]) -> Option<Meta> {
        self.tree.get(key)
    }

    /// Whether only the results of a search are shown.
    pub fn is_search(&self) -> bool {
        self.search.is_some()
    }

    /// The number of keys that were read, and the number of keys in the range.
    pub fn count(&self) -> (usize, usize) {
        let read = self.tree.keys();
        (read, read + usize::try_from(self.unread_count).unwrap_or(0))
    }

    /// The newest known revision.
    pub fn newest_revision(&self) -> i64 {
        self.newest
    }
}

/// A text in lower case.
pub fn lower(text: &str) -> String {
    // Convert letter by letter, because the lower case of a word's last sigma is another one.
    text.chars().flat_map(char::to_lowercase).collect()
}

/// Whether bytes contain a text, ignoring case. The text must be in [`lower`] case.
pub fn contains(haystack: &[u8], text: &str) -> bool {
    if !text.is_ascii() {
        return !haystack.is_ascii() && lower(&String::from_utf8_lossy(haystack)).contains(text);
    }
    let text = text.as_bytes();
    let Some((first, rest)) = text.split_first() else { return true };
    haystack.len() >= text.len()
        && (0..=haystack.len() - text.len()).any(|at| {
            haystack[at].to_ascii_lowercase() == *first
                && haystack[at + 1..at + text.len()].eq_ignore_ascii_case(rest)
        })
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use api::kv::ResponseHeader;
    use std::collections::BTreeMap;

    fn kv(key: &str, mod_revision: i64, version: i64) -> KeyValue {
        let key = Bytes::copy_from_slice(key.as_bytes());
        KeyValue { key, mod_revision, version, ..KeyValue::default() }
    }

    fn first(keys: &[&str], revision: i64, count: i64) -> Listing {
        let page = RangeResponse {
            header: ResponseHeader { revision, ..ResponseHeader::default() },
            kvs: keys.iter().map(|k| kv(k, 2, 1)).collect(),
            more: count > keys.len() as i64,
            count,
        };
        Listing::first(page, None)
    }

    fn put(key: &str, revision: i64, version: i64) -> Event {
        Event { kind: EventType::Put.into(), kv: kv(key, revision, version), prev_kv: None }
    }

    fn delete(key: &str, revision: i64) -> Event {
        Event { kind: EventType::Delete.into(), kv: kv(key, revision, 0), prev_kv: None }
    }

    fn keys(listing: &Listing) -> Vec<String> {
        let mut keys = Vec::new();
        listing.tree().each(|key, _| keys.push(String::from_utf8_lossy(key).into_owned()));
        keys
    }

    #[test]
    fn a_search_finds_keys_that_arrive_later() {
        let mut listing = first(&["app/Name", "app/port", "x"], 3, 3);
        listing.set_search("NAM", false);
        assert_eq!(keys(&listing), ["app/Name"]);
        listing.apply(put("surname", 4, 1));
        listing.apply(put("other", 5, 1));
        listing.apply(delete("app/Name", 6));
        assert_eq!((keys(&listing), listing.count()), (vec!["surname".into()], (4, 4)));
        listing.set_search("", false);
        assert_eq!(keys(&listing), ["app/port", "other", "surname", "x"]);
    }

    #[test]
    fn a_search_ignores_the_case_of_any_letter() {
        let mut listing = first(&["grün", "GRÜSSE", "grun"], 3, 3);
        listing.set_search("Ü", false);
        assert_eq!(keys(&listing), ["GRÜSSE", "grün"]);
    }

    #[test]
    fn a_search_in_values_follows_their_changes() {
        let mut listing = first(&["a", "b", "c"], 3, 3);
        let with = |key: &str, revision: i64, value: &'static str| KeyValue {
            value: Bytes::from_static(value.as_bytes()),
            ..kv(key, revision, 1)
        };
        listing.set_search("red", true);
        // The last key was changed after its value was read.
        let kvs = [with("a", 2, "a Red one"), with("b", 2, "blue"), with("c", 1, "red")];
        listing.add_value_matches(&kvs);
        assert_eq!(keys(&listing), ["a"]);
        let change = |kv| Event { kind: EventType::Put.into(), kv, prev_kv: None };
        listing.apply(change(with("b", 4, "red")));
        listing.apply(change(with("a", 5, "green")));
        assert_eq!(keys(&listing), ["b"]);
    }

    #[test]
    fn a_value_is_found_before_its_key_is_listed() {
        let mut listing = first(&["a"], 3, 3);
        listing.set_search("red", true);
        listing.apply(delete("c", 4));
        let red = |key| KeyValue { value: Bytes::from_static(b"red"), ..kv(key, 2, 1) };
        listing.add_value_matches(&[red("b"), red("c")]);
        assert_eq!(keys(&listing), ["b"]);
    }

    #[test]
    fn values_are_requested_once_and_again_when_they_are_old() {
        let mut listing = first(&["a", "b"], 3, 2);
        let rows = listing.tree().window(0, 10);
        assert_eq!(listing.keys_without_values(&rows).len(), 2);
        listing.set_value(&kv("a", 2, 1), false);
        listing.apply(put("b", 4, 2));
        let rows = listing.tree().window(0, 10);
        assert!(listing.keys_without_values(&rows).is_empty());
        // This answer is older than the last event of the watch.
        listing.set_value(&kv("b", 2, 1), false);
        assert_eq!(listing.value(b"b").map(|v| (v.mod_revision, v.changes)), Some((4, 1)));
        listing.clear_highlights();
        assert_eq!(listing.value(b"b").map(|v| v.changes), Some(0));
    }

    /// Parts of an old revision, and changes since then, can arrive in any order.
    #[test]
    fn the_complete_list_equals_the_keys_of_the_store() {
        for seed in 1..100_u64 {
            let mut seed = seed;
            let mut random = |below: u64| {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (seed >> 33) % below
            };
            let mut store: BTreeMap<String, i64> =
                (0..100).map(|n| (format!("{:02}", n), 1)).collect();
            let old: Vec<String> = store.keys().cloned().collect();
            let names: Vec<&str> = old.iter().map(String::as_str).collect();
            let mut listing = first(&names[..10], 2, 100);
            let mut events = VecDeque::new();
            for revision in 3..200 {
                let key = format!("{:02}", random(120));
                if store.remove(&key).is_some() {
                    events.push_back(delete(&key, revision));
                } else {
                    store.insert(key.clone(), revision);
                    events.push_back(put(&key, revision, 1));
                }
            }
            let mut read = 10;
            while read < 100 || !events.is_empty() {
                if random(10) == 0 && read < 100 {
                    let (next, at) = listing.next_read().expect("unread keys remain");
                    assert_eq!((&next[..2], at), (names[read - 1].as_bytes(), 2));
                    let kvs = names[read..read + 10].iter().map(|k| kv(k, 2, 1)).collect();
                    read += 10;
                    let last = Bytes::copy_from_slice(&[names[read - 1].as_bytes(), &[0]].concat());
                    listing.add_part(kvs, (read < 100).then_some(last));
                } else if let Some(event) = events.pop_front() {
                    listing.apply(event);
                }
            }
            let expected: Vec<_> = store.keys().cloned().collect();
            assert_eq!(keys(&listing), expected, "seed {seed}");
            assert_eq!(listing.count(), (expected.len(), expected.len()));
        }
    }
}
