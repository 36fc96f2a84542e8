//! Compares an archive with this member's history. A cluster that goes on from older data keeps its
//! id and uses the same revisions again, and may well repeat its last changes.
//!
//! ```text
//!  revisions   1 ………………… compacted ………………… the archive's end
//!  compared    the keys that are left │ every change
//! ```
//!
//! The two sides drop compacted changes at different times, so those are not compared one by one.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};

use anyhow::{Result, ensure};
use api::Message as _;
use api::history::{HistoryPartRequest, HistoryRow};
use api::kv::KeyValue;
use archive::{Part, RestorePoint};
use mvcc::history::decode_row_key;

use super::history::read_history;
use super::rebuild::Sink;
use super::verify::is_damage;
use super::writer::Writer;
use crate::member::Member;

/// The first revision that can have changes. A read that begins here does not postpone purges.
const FIRST_CHANGE: i64 = 2;

/// The result of a comparison of all that the newest moment is restored from.
pub(super) enum Verdict {
    /// `is_whole` is whether the newest full state was intact.
    Equal {
        is_whole: bool,
    },
    Different,
    /// The newest moment cannot be restored, for this reason.
    Unreadable(anyhow::Error),
}

/// Compares the changes of an object with the member's, as far as neither side may lack some.
/// Returns the revision after which they are equal; `None` if they differ.
pub(super) async fn compare_part(member: &Member, part: &Part) -> Result<Option<i64>> {
    let mut after = part.after.max(part.compact_revision);
    let main = (after + 1).max(FIRST_CHANGE);
    let mut next = Some(HistoryPartRequest { main, ..<_>::default() });
    let mut theirs = part.rows.iter().peekable();
    while let Some(request) = next.filter(|request| request.main <= part.revision) {
        let ours = read_history(member, request).await?;
        after = after.max(ours.compact_revision);
        while theirs.next_if(|row| revision_of(row) <= after).is_some() {}
        let is_compared =
            |row: &&HistoryRow| (after + 1..=part.revision).contains(&revision_of(row));
        if !ours.rows.iter().filter(is_compared).all(|row| theirs.next() == Some(row)) {
            return Ok(None);
        }
        next = ours.next;
    }
    Ok(theirs.all(|row| revision_of(row) <= after).then_some(after))
}

/// Compares the newest moment of the archive with the member's history.
pub(super) async fn compare_all(writer: &Writer, member: &Member) -> Result<Verdict> {
    let request = HistoryPartRequest { main: i64::MAX, ..<_>::default() };
    let compacted = read_history(member, request).await?.compact_revision;
    let mut theirs = Restored { compacted, ..<_>::default() };
    let rebuilt =
        writer.archive.rebuild_quietly(&writer.cluster, RestorePoint::Newest, &mut theirs);
    let end = match rebuilt.await {
        Ok((rebuilt, _)) => rebuilt.moment.revision,
        Err(error) if is_damage(&error) => return Ok(Verdict::Unreadable(error)),
        Err(error) => return Err(error),
    };
    // A purge during the first read may feign a difference. The second read postpones purges, which
    // is too dear for every election: `compaction --physical` then waits.
    for main in [FIRST_CHANGE, 1] {
        if theirs.is_in_history(member, main, end).await? {
            return Ok(Verdict::Equal { is_whole: !theirs.is_from_earlier_state });
        }
    }
    Ok(Verdict::Different)
}

/// Hashes of what a restore gives.
#[derive(Default)]
struct Restored {
    /// The member's compact revision when the comparison began.
    compacted: i64,
    /// The sum of the hashes of all later changes.
    changes: u64,
    /// The last change of each key that exists, by the key's hash.
    keys: BTreeMap<u64, LastChange>,
    is_from_earlier_state: bool,
}

struct LastChange {
    hash: u32,
    created: i64,
    /// Whether the member has the same; `None` if it has no change of the key to compare.
    is_equal: Option<bool>,
}

impl Sink for Restored {
    fn restart(&mut self) -> Result<()> {
        *self = Self { compacted: self.compacted, is_from_earlier_state: true, ..<_>::default() };
        Ok(())
    }

    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()> {
        for Change { revision, key, hash, exists, created } in rows.iter().map(Change::of) {
            if revision > self.compacted {
                self.changes = self.changes.wrapping_add(hash);
            }
            match exists {
                true => {
                    self.keys.insert(key, LastChange { hash: hash as u32, created, is_equal: None })
                }
                false => self.keys.remove(&key),
            };
        }
        Ok(())
    }
}

impl Restored {
    /// Whether the member had this state at the revision `end`. If it has purged that revision,
    /// the keys that it has changed since are compared only by their create revision.
    async fn is_in_history(&mut self, member: &Member, main: i64, end: i64) -> Result<bool> {
        self.keys.values_mut().for_each(|last| last.is_equal = None);
        let is_purged = member.state().purged > end;
        let (mut changes, mut only_ours) = (0_u64, BTreeSet::new());
        let mut next = Some(HistoryPartRequest { main, ..<_>::default() });
        while let Some(request) = next.filter(|request| is_purged || request.main <= end) {
            let ours = read_history(member, request).await?;
            if ours.header.revision < end {
                return Ok(false);
            }
            for Change { revision, key, hash, exists, created } in ours.rows.iter().map(Change::of)
            {
                let is_later = revision > end;
                if is_later && !is_purged {
                    break;
                }
                let is_archived =
                    || self.keys.get(&key).is_some_and(|last| last.created == created);
                if is_later && exists && created <= end && !is_archived() {
                    return Ok(false);
                }
                if revision > self.compacted {
                    changes = changes.wrapping_add(hash);
                }
                match self.keys.get_mut(&key) {
                    Some(last) => last.is_equal = (!is_later).then_some(last.hash == hash as u32),
                    None if exists && !is_later => drop(only_ours.insert(key)),
                    None => drop(only_ours.remove(&key)),
                }
            }
            next = ours.next;
        }
        ensure!(
            is_purged || member.state().purged <= self.compacted.min(end).max(0),
            "a compaction has interrupted the comparison with the archive"
        );
        Ok(only_ours.is_empty()
            && self.keys.values().all(|last| last.is_equal.unwrap_or(is_purged))
            && (is_purged || changes == self.changes))
    }
}

/// A row, reduced to hashes. They never leave this process.
struct Change {
    revision: i64,
    key: u64,
    hash: u64,
    /// Whether the key exists after the change.
    exists: bool,
    /// The key's create revision.
    created: i64,
}

impl Change {
    fn of(row: &HistoryRow) -> Self {
        let KeyValue { key, version, create_revision: created, .. } =
            KeyValue::decode(row.value.clone()).unwrap_or_default();
        let (key, hash) = (hash_of(&key), hash_of(&(&row.key, &row.value)));
        Self { revision: revision_of(row), key, hash, exists: version > 0, created }
    }
}

pub(super) fn hash_of(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn revision_of(row: &HistoryRow) -> i64 {
    decode_row_key(&row.key).map_or(0, |at| at.main)
}
