//! The table of keys, with its rows and the caption that describes them.
//!
//! ```text
//!                  read                      another range is requested
//!  nothing ──────────────────► the rows ────────────────────────────────► the old rows
//!     ▲                            ▲                                              │   │
//!     │                            └──────────────────── read ────────────────────┘   │
//!     └─────────────────────── it cannot be read, or is invalid ──────────────────────┘
//! ```
//!
//! The caption always describes the visible rows, even if the user has requested others since.

use litemap::LiteMap;

use api::Bytes;
use api::kv::{KeyValue, RangeResponse};
use api::watch::Event;

use crate::keys::rules::listing::{KEYS_MAX, Listing, Value};
use crate::keys::rules::scope::Scope;
use crate::keys::rules::tree::{Meta, Row, RowKind};
use crate::page::rules::outcome::Answered;
use crate::shared::rules::text;

/// The most folders whose state is remembered.
const FOLDERS_MAX: usize = 1000;

/// The table's state.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyTable {
    requested: Result<Scope, String>,
    shown: Option<Shown>,
    error: Option<String>,
    /// A search text, which all visible keys contain.
    search: String,
    /// Whether the search includes values.
    in_values: bool,
    /// The folders that were opened or closed. They stay so when the keys are read again.
    folders: Vec<(Bytes, bool)>,
}

#[derive(Clone, Debug, PartialEq)]
struct Shown {
    scope: Scope,
    listing: Listing,
    answered: Answered,
}

/// A row of the table, with its id and value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// A unique id: a folder's prefix, or a key followed by a zero byte. The zero byte tells the
    /// key `a/` from the folder `a/`.
    pub id: Bytes,
    /// The key or the folder.
    pub row: Row,
    /// The value of a key, once it is read.
    pub value: Option<Value>,
}

fn id(row: &Row) -> Bytes {
    match row.kind {
        RowKind::Key(_) => api::paging::key_after(&row.key),
        RowKind::Folder { .. } => row.key.clone(),
    }
}

/// The connection of the page to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connectivity {
    /// Whether the page can reach a member.
    pub is_reachable: bool,
    /// Whether any member reports a leader.
    pub has_leader: bool,
}

/// Whether the rows are current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The rows are updated when keys change.
    Live,
    /// The rows show a past revision.
    Past,
    /// The rows show the newest known state, but updates do not arrive.
    Behind,
}

/// The caption above the rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caption {
    /// Whether the rows are current.
    pub kind: Freshness,
    /// The keys and the revision that are shown.
    pub text: String,
    /// The member that answered.
    pub answered: String,
}

impl Default for KeyTable {
    fn default() -> Self {
        Self {
            requested: Ok(Scope::default()),
            shown: None,
            error: None,
            search: String::new(),
            in_values: false,
            folders: Vec::new(),
        }
    }
}

impl KeyTable {
    /// Records the scope that the user has requested, or the error in the input. The old rows and
    /// their caption stay until the answer arrives. Returns true if the request has changed.
    pub fn set_scope(&mut self, requested: Result<Scope, String>) -> bool {
        let is_changed = requested != self.requested;
        match &requested {
            Err(message) => {
                self.shown = None;
                self.error = Some(message.clone());
            }
            Ok(_) if is_changed => self.error = None,
            Ok(_) => {}
        }
        self.requested = requested;
        is_changed
    }

    /// Shows the first keys of the requested scope.
    pub fn show(&mut self, scope: Scope, page: RangeResponse, answered: Answered) {
        let mut listing = Listing::first(page, scope.revision);
        listing.set_search(&self.search, self.in_values);
        self.shown = Some(Shown { scope, listing, answered });
        self.error = None;
        self.restore_folders();
    }

    /// Opens or closes a folder.
    pub fn fold(&mut self, folder: &[u8], open: bool) {
        self.folders.retain(|(known, _)| known != folder);
        self.folders.push((Bytes::copy_from_slice(folder), open));
        let excess = self.folders.len().saturating_sub(FOLDERS_MAX);
        drop(self.folders.drain(..excess));
        if let Some(listing) = self.listing_mut() {
            listing.tree_mut().open(folder, open);
        }
    }

    /// Opens the folders around a key, also if that is not read yet.
    pub fn reveal(&mut self, key: &[u8]) {
        for end in (0..key.len()).filter(|end| key[*end] == b'/').take(FOLDERS_MAX) {
            self.fold(&key[..=end], true);
        }
    }

    /// Applies the remembered state of the folders. The results of a search start open.
    fn restore_folders(&mut self) {
        if let Some(shown) = self.shown.as_mut().filter(|_| self.search.is_empty()) {
            let tree = shown.listing.tree_mut();
            self.folders.iter().for_each(|(folder, open)| tree.open(folder, *open));
        }
    }

    /// Records a failed read. Rows of the same scope stay, because they are still correct.
    pub fn failed(&mut self, error: &str) {
        let context =
            self.requested.as_ref().map(|scope| scope.describe_read() + ": ").unwrap_or_default();
        self.error = Some(context + error);
        if !self.matches_request() {
            self.shown = None;
        }
    }

    /// Adds more keys. `next` is the first key that was not read yet.
    pub fn add_part(&mut self, kvs: Vec<KeyValue>, next: Option<Bytes>) {
        if let Some(shown) = &mut self.shown {
            shown.listing.add_part(kvs, next);
            self.error = None;
        }
        self.restore_folders();
    }

    /// Filters the keys by a text, and optionally by their values.
    pub fn set_search(&mut self, text: &str, in_values: bool) {
        (self.search, self.in_values) = (text.into(), in_values);
        if let Some(shown) = &mut self.shown {
            shown.listing.set_search(text, in_values);
        }
        self.restore_folders();
    }

    /// Applies the events of a watch.
    pub fn apply(&mut self, events: Vec<Event>) {
        if let Some(shown) = &mut self.shown {
            events.into_iter().for_each(|event| shown.listing.apply(event));
        }
    }

    /// Removes the rows, because they are outdated.
    pub fn clear(&mut self) {
        self.shown = None;
        self.error = None;
    }

    /// Whether a read has succeeded, even if there were no keys.
    pub fn has_read(&self) -> bool {
        self.shown.is_some()
    }

    /// Whether the rows belong to the requested scope.
    pub fn matches_request(&self) -> bool {
        self.scope() == self.requested.as_ref().ok()
    }

    /// The scope of the visible rows.
    pub fn scope(&self) -> Option<&Scope> {
        self.shown.as_ref().map(|shown| &shown.scope)
    }

    /// The scope whose keys are shown, or else the one that could not be read.
    pub fn answered_scope(&self) -> Option<&Scope> {
        self.scope().or(self.requested.as_ref().ok().filter(|_| self.error.is_some()))
    }

    /// The reason why the requested scope is not shown.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Whether the input is not a valid scope.
    pub fn has_invalid_scope(&self) -> bool {
        self.requested.is_err()
    }

    /// Whether the rows belong to a scope that is no longer requested.
    pub fn is_outdated(&self) -> bool {
        self.has_read() && !self.matches_request()
    }

    /// Whether the rows show the newest revision, not a past one.
    pub fn is_latest(&self) -> bool {
        self.scope().is_some_and(|scope| scope.revision.is_none())
    }

    /// The scope, start key and revision of the next part to read.
    pub fn next_read(&self) -> Option<(Scope, Bytes, i64)> {
        let shown = self.shown.as_ref()?;
        let (from, revision) = shown.listing.next_read()?;
        Some((shown.scope.clone(), from, revision))
    }

    /// The number of rows.
    pub fn rows(&self) -> usize {
        self.listing().map_or(0, |listing| listing.tree().rows())
    }

    /// Returns `count` rows, starting at index `from`, keyed by id. Ids sort in the order of the
    /// rows.
    pub fn lines(&self, from: usize, count: usize) -> LiteMap<Bytes, Line> {
        let Some(listing) = self.listing() else { return LiteMap::new() };
        let line = |row: Row| {
            let value = listing.value(&row.key).filter(|_| matches!(row.kind, RowKind::Key(_)));
            Line { id: id(&row), value: value.cloned(), row }
        };
        let lines = listing.tree().window(from, count).into_iter().map(line);
        lines.map(|line| (line.id.clone(), line)).collect()
    }

    /// The position of a row, by its id.
    pub fn position(&self, id: &[u8]) -> Option<usize> {
        let tree = self.listing()?.tree();
        match id.strip_suffix(&[0]) {
            Some(key) => tree.position(key),
            None => tree.position_of_folder(id),
        }
    }

    /// The prefix whose keys can be deleted together, and their number: the folder with this id, or
    /// else the prefix of the table. There is none while the rows are not all that it covers.
    pub fn deletable(&self, id: Option<&[u8]>) -> Option<(Bytes, usize)> {
        let Shown { scope, listing, .. } = self.shown.as_ref()?;
        let prefix = Bytes::copy_from_slice(scope.prefix.as_bytes());
        let row = id.and_then(|id| listing.tree().window(self.position(id)?, 1).pop());
        match row.filter(|row| row.key.starts_with(&prefix)) {
            _ if listing.is_search() || !self.is_latest() || !self.matches_request() => None,
            Some(Row { key, kind: RowKind::Folder { keys, .. }, .. }) => Some((key, keys)),
            _ => Some((prefix, listing.count().1)).filter(|(it, keys)| !it.is_empty() && *keys > 0),
        }
    }

    /// The metadata of a key's newest version, if the key is listed.
    pub fn meta(&self, key: &[u8]) -> Option<Meta> {
        self.listing().filter(|_| self.is_latest())?.meta(key)
    }

    fn listing(&self) -> Option<&Listing> {
        self.shown.as_ref().map(|shown| &shown.listing)
    }

    /// Mutable access to the listing, for opening folders and storing values.
    pub fn listing_mut(&mut self) -> Option<&mut Listing> {
        self.shown.as_mut().map(|shown| &mut shown.listing)
    }

    /// The caption above the rows.
    pub fn caption(&self, connectivity: Connectivity) -> Option<Caption> {
        let Shown { scope, listing, answered } = self.shown.as_ref()?;
        let copy = scope.serializable.then(|| format!(" in member {}’s own copy", answered.by));
        let keys = text::sentence(&scope.describe_keys()) + &copy.unwrap_or_default();
        let newest = listing.newest_revision();
        let behind = |why| (Freshness::Behind, format!("{keys} as of revision {newest}. {why}"));
        let Connectivity { is_reachable, has_leader } = connectivity;
        let (kind, text) = match scope.revision {
            Some(revision) => {
                let text =
                    format!("{keys} as they were at revision {revision}. They do not change.");
                (Freshness::Past, text)
            }
            None if !is_reachable => behind("No member is reachable, so changes are not seen."),
            None if !has_leader => behind("There is no leader, so newer changes may be missing."),
            None if self.error.is_some() => behind("They could not be read again."),
            None => {
                (Freshness::Live, format!("{keys}, live since revision {}.", answered.revision))
            }
        };
        let (by, elapsed) = (&answered.by, text::millis(answered.millis));
        Some(Caption { kind, text, answered: format!("Answered by member {by} in {elapsed}.") })
    }

    /// A text with the number of keys.
    pub fn count(&self) -> Option<String> {
        let listing = self.listing()?;
        let (read, all) = listing.count();
        let (keys, read_count) = (text::keys(all as u64), text::number(read as u64));
        Some(match listing.tree().keys() {
            _ if all == 0 => return None,
            found if listing.is_search() => format!("{} of {keys}", text::number(found as u64)),
            _ if read >= KEYS_MAX && read < all => {
                format!("The first {read_count} of {keys}: a prefix shows others")
            }
            _ if read < all => format!("{read_count} of {keys}"),
            _ => keys,
        })
    }

    /// The text that is shown if there are no rows.
    pub fn empty_text(&self) -> Option<&'static str> {
        let Some(Shown { scope, listing, .. }) = &self.shown else {
            return self.error.is_none().then_some("Nothing has been read yet.");
        };
        if listing.tree().keys() > 0 {
            return None;
        }
        Some(match (listing.is_search(), scope.revision, scope.prefix.is_empty()) {
            (true, ..) if listing.next_read().is_some() => "Searching…",
            (true, ..) if listing.count().0 < listing.count().1 => {
                "Not among the first keys: a prefix shows others."
            }
            (true, ..) => "No key contains this. Deleted keys have a list of their own.",
            (false, Some(_), true) => "There were no keys then.",
            (false, Some(_), false) => "No key had this prefix then.",
            (false, None, true) => "There are no keys yet. Put the first one.",
            (false, None, false) => "No key has this prefix.",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::kv::{KeyValue, ResponseHeader};
    use api::watch::EventType;

    const CONNECTED: Connectivity = Connectivity { is_reachable: true, has_leader: true };

    fn scope(prefix: &str, revision: &str) -> Scope {
        Scope::parse(prefix, revision, false).expect("the scope is valid")
    }

    fn page(keys: &[&str], more: bool) -> RangeResponse {
        let kv = |key: &&str| KeyValue {
            key: Bytes::copy_from_slice(key.as_bytes()),
            mod_revision: 2,
            ..KeyValue::default()
        };
        RangeResponse {
            header: ResponseHeader { revision: 9, ..ResponseHeader::default() },
            kvs: keys.iter().map(kv).collect(),
            more,
            count: keys.len() as i64 + i64::from(more),
        }
    }

    fn answered() -> Answered {
        Answered { by: "2".into(), revision: 9, millis: 3.0 }
    }

    /// A table that shows the rows of a scope.
    fn table(scope: Scope) -> KeyTable {
        let mut table = KeyTable::default();
        table.set_scope(Ok(scope.clone()));
        table.show(scope, page(&["a"], false), answered());
        table
    }

    fn caption_of(table: &KeyTable) -> Option<String> {
        table.caption(CONNECTED).map(|caption| caption.text)
    }

    #[test]
    fn rows_keep_their_caption_until_new_ones_arrive() {
        let mut table = table(scope("", "4"));
        let past = "All keys as they were at revision 4. They do not change.";
        assert_eq!((caption_of(&table).as_deref(), table.is_latest()), (Some(past), false));
        table.set_scope(Ok(scope("key", "")));
        assert_eq!((caption_of(&table).as_deref(), table.is_latest()), (Some(past), false));
        assert!(table.is_outdated());
        table.show(scope("key", ""), page(&["key1"], false), answered());
        let live = "Keys with the prefix “key”, live since revision 9.";
        assert_eq!((caption_of(&table).as_deref(), table.is_latest()), (Some(live), true));
        assert!(table.matches_request() && !table.is_outdated());
    }

    #[test]
    fn a_failed_read_removes_the_old_rows() {
        let mut table = table(scope("", "4"));
        table.set_scope(Ok(scope("", "99999")));
        table.failed("a future revision");
        let error = "Read all keys at revision 99999: a future revision";
        assert_eq!((caption_of(&table), table.error()), (None, Some(error)));
        assert_eq!((table.rows(), table.empty_text()), (0, None));
        assert!(!table.is_outdated());
    }

    #[test]
    fn an_invalid_revision_removes_the_rows() {
        for invalid in ["abc", "-5", "0"] {
            let mut table = table(scope("", "4"));
            table.set_scope(Scope::parse("", invalid, false));
            assert_eq!((caption_of(&table), table.is_latest()), (None, false), "{invalid}");
            assert!(table.has_invalid_scope() && table.error().is_some());
        }
    }

    #[test]
    fn an_error_disappears_with_the_next_request_or_answer() {
        let mut table = table(scope("", ""));
        table.failed("timed out");
        assert_eq!(table.rows(), 1, "rows of the requested scope stay");
        table.set_scope(Ok(scope("", "")));
        assert_eq!(table.error(), Some("Read all keys: timed out"));
        table.set_scope(Ok(scope("b", "")));
        assert_eq!(table.error(), None);
    }

    #[test]
    fn rows_that_are_not_updated_show_their_time() {
        let mut table = table(scope("", ""));
        let kv = KeyValue { key: "b".into(), mod_revision: 12, version: 1, ..KeyValue::default() };
        table.apply(vec![Event { kind: EventType::Put.into(), kv, prev_kv: None }]);
        for connectivity in [
            Connectivity { is_reachable: false, has_leader: true },
            Connectivity { is_reachable: true, has_leader: false },
        ] {
            let caption = table.caption(connectivity).expect("there are rows");
            assert_eq!(caption.kind, Freshness::Behind);
            assert!(caption.text.starts_with("All keys as of revision 12."), "{}", caption.text);
        }
    }

    #[test]
    fn folders_stay_open_when_their_keys_arrive_later_or_are_read_again() {
        let mut table = KeyTable::default();
        table.reveal(b"b/c/d");
        for _ in 0..2 {
            let many = RangeResponse { count: 1000, ..page(&["a"], true) };
            table.show(Scope::default(), many, answered());
            table.add_part(page(&["b/c/d", "e/f"], false).kvs, None);
            assert_eq!((table.position(b"b/c/d\0"), table.position(b"e/f\0")), (Some(3), None));
        }
    }

    #[test]
    fn only_keys_that_the_tree_shows_are_offered_for_deletion() {
        let mut table = table(scope("", ""));
        table.show(scope("", ""), page(&["a/b1", "a/b2", "a/c"], false), answered());
        assert_eq!(
            (table.deletable(Some(b"a/")), table.deletable(None)),
            (Some(("a/".into(), 3)), None)
        );
        table.set_scope(Ok(scope("a/b", "")));
        table.show(scope("a/b", ""), page(&["a/b1", "a/b2"], false), answered());
        assert_eq!(table.deletable(Some(b"a/")), Some(("a/b".into(), 2)));
        table.set_search("1", false);
        assert_eq!(table.deletable(Some(b"a/")), None);
    }

    #[test]
    fn a_serializable_read_is_labelled() {
        let table = table(Scope::parse("", "", true).expect("the scope is valid"));
        let caption = table.caption(CONNECTED).expect("there are rows");
        assert_eq!(caption.text, "All keys in member 2’s own copy, live since revision 9.");
        assert_eq!(caption.answered, "Answered by member 2 in 3.0 ms.");
    }

    #[test]
    fn an_empty_table_shows_why() {
        let mut empty = table(scope("", ""));
        empty.show(scope("", ""), page(&[], false), answered());
        assert_eq!(empty.empty_text(), Some("There are no keys yet. Put the first one."));
        empty.show(scope("", ""), page(&["a"], true), answered());
        assert_eq!((empty.empty_text(), empty.count().as_deref()), (None, Some("1 of 2 keys")));
        empty.set_search("b", false);
        assert_eq!(empty.empty_text(), Some("Searching…"));
        empty.add_part(page(&["b"], false).kvs, None);
        assert_eq!((empty.empty_text(), empty.count().as_deref()), (None, Some("1 of 2 keys")));
    }
}
