//! etcd's raft log, recovered from the records in its WAL files.

use std::collections::BTreeSet;

use api::Bytes;

use crate::Invalid;
use crate::command::{Change, apply_v2, command, member, name};
use crate::fields::Fields;
use crate::frames::{ENTRY, End, Frames, METADATA, SNAPSHOT, STATE};
use crate::members::{Database, Members};
use crate::snapshot::Snapshot;

/// The position of an entry in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
}

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry's position.
    pub at: Position,
    /// The effect of the entry.
    pub change: Change,
}

/// An entry as it is stored. Only entries that are not in the database are decoded.
struct Raw {
    at: Position,
    /// raft's `EntryType`: 0 for a command, 1 for a change of members.
    kind: u64,
    data: Bytes,
}

/// A log that is read file by file.
#[derive(Default)]
pub struct Log {
    /// The id of the member.
    pub member: u64,
    /// The id of the cluster.
    pub cluster: u64,
    /// raft's term.
    pub term: u64,
    /// The stored commit index. It may be too low, because etcd does not sync each update.
    pub commit: u64,
    /// The positions of the snapshots that this member made or received from a leader.
    snapshots: Vec<Position>,
    /// Entries with consecutive indexes.
    entries: Vec<Raw>,
    checksum: u32,
}

impl Log {
    /// Reads the next file from the list that [`files`](crate::files()) returned. Only the last
    /// file may end with a torn record, which was never acknowledged.
    ///
    /// # Errors
    /// Fails if the file is damaged.
    pub fn read(&mut self, name: &str, file: Bytes, is_last: bool) -> Result<(), Invalid> {
        let mut frames = Frames::new(file, self.checksum);
        loop {
            let at = frames.offset;
            let damaged = || Invalid::Damaged { file: name.to_owned(), at };
            match frames.next() {
                Ok((kind, data)) => self.add_record(kind, &data).ok_or_else(damaged)?,
                Err(End::Clean) => break,
                Err(End::Torn) if is_last => break,
                Err(End::Torn | End::Damaged) => return Err(damaged()),
            }
        }
        self.checksum = frames.checksum;
        Ok(())
    }

    /// Whether the log was never used after a restore. A restored log only has the entries that add
    /// the members.
    #[must_use]
    pub fn is_fresh(&self) -> bool {
        self.entries.iter().all(|entry| entry.kind == 1)
    }

    /// The index of the last entry or snapshot.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.entries.last().map_or(0, |entry| entry.at.index).max(self.snapshot().index)
    }

    /// The newest committed snapshot. The database includes it, unless etcd crashed before it had
    /// replaced its database by a leader's snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Position {
        let committed = self.snapshots.iter().filter(|at| at.index <= self.commit);
        committed.max_by_key(|at| at.index).copied().unwrap_or_default()
    }

    /// Whether the log names this snapshot, and its last entry is committed.
    #[must_use]
    pub fn has_snapshot(&self, at: Position) -> bool {
        at.index <= self.commit && self.snapshots.contains(&at)
    }

    /// The members after the last entry, whether that is committed or not. A committed change is in
    /// the logs of a majority, so the members that lack it are too few to continue without it.
    ///
    /// # Errors
    /// Fails if entries after the snapshot are missing, or one cannot be decoded.
    pub fn members(&self, snapshot: Snapshot, database: &Database) -> Result<Members, Invalid> {
        let mut next = snapshot.at.index + 1;
        let mut changes = Vec::new();
        for entry in self.entries.iter().filter(|entry| entry.at.index > snapshot.at.index) {
            if entry.at.index != next {
                return Err(Invalid::Missing { from: next, to: entry.at.index - 1 });
            }
            let change = match entry.kind {
                0 => name(&entry.data),
                1 => Some(member(&entry.data).ok_or(Invalid::Unknown(next))?),
                _ => return Err(Invalid::Unknown(next)),
            };
            changes.extend(change.map(|change| Entry { at: entry.at, change }));
            next += 1;
        }
        match self.snapshot().index {
            to if to >= next => Err(Invalid::Missing { from: next, to }),
            _ => snapshot.members.replay(&changes, database),
        }
    }

    /// The keys that users have written by the v2 API, after the last entry.
    #[must_use]
    pub fn v2_keys(&self, snapshot: &Snapshot) -> BTreeSet<String> {
        let mut keys = snapshot.v2_keys.clone();
        for entry in self.entries.iter().filter(|entry| entry.at.index > snapshot.at.index) {
            if entry.kind == 0 {
                apply_v2(&entry.data, entry.at.index, &mut keys);
            }
        }
        keys
    }

    /// The term of an entry, if it is known.
    #[must_use]
    pub fn term_of(&self, index: u64) -> Option<u64> {
        let entries = self.entries.iter().map(|entry| &entry.at);
        entries.chain(&self.snapshots).find(|at| at.index == index).map(|at| at.term)
    }

    /// The entries after `index`, including those that are not known to be committed.
    ///
    /// # Errors
    /// Fails if entries are missing, or an entry cannot be decoded.
    pub fn entries_after(&self, index: u64) -> Result<Vec<Entry>, Invalid> {
        let entries = self.entries.iter().filter(|entry| entry.at.index > index);
        let entries = entries.map(|entry| {
            let change = match entry.kind {
                0 => command(&entry.data),
                1 => member(&entry.data),
                _ => None,
            };
            let change = change.ok_or(Invalid::Unknown(entry.at.index))?;
            Ok(Entry { at: entry.at, change })
        });
        let entries = entries.collect::<Result<Vec<_>, _>>()?;
        match entries.first() {
            Some(first) if first.at.index > index + 1 => {
                Err(Invalid::Missing { from: index + 1, to: first.at.index - 1 })
            }
            _ => Ok(entries),
        }
    }

    /// Handles a record; `None` if it is damaged.
    fn add_record(&mut self, kind: u64, data: &Bytes) -> Option<()> {
        let record = Fields::read(data)?;
        match kind {
            METADATA => (self.member, self.cluster) = (record.number(1), record.number(2)),
            STATE => (self.term, self.commit) = (record.number(1), record.number(3)),
            SNAPSHOT => {
                let at = Position { index: record.number(1), term: record.number(2) };
                self.snapshots.push(at);
                // A leader's snapshot replaces a conflicting entry, and all entries after it.
                let kept = self.entries.partition_point(|entry| entry.at.index < at.index);
                let conflicts = |entry: &Raw| entry.at.index == at.index && entry.at != at;
                if self.entries.get(kept).is_some_and(conflicts) {
                    self.entries.truncate(kept);
                }
            }
            ENTRY => self.add(Raw {
                at: Position { index: record.number(3), term: record.number(2) },
                kind: record.number(1),
                data: record.bytes(4),
            }),
            _ => return None,
        }
        Some(())
    }

    /// Appends an entry, replacing the entries from its index on. If that leaves a gap, as after a
    /// leader's snapshot, all earlier entries are dropped.
    fn add(&mut self, entry: Raw) {
        let kept = self.entries.partition_point(|stored| stored.at.index < entry.at.index);
        self.entries.truncate(kept);
        if self.entries.last().is_some_and(|last| last.at.index + 1 != entry.at.index) {
            self.entries.clear();
        }
        self.entries.push(entry);
    }
}

#[cfg(test)]
mod tests;
