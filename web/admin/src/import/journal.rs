//! Records the puts of an import, and undoes them. The old values are read from the cluster's
//! history, so a compaction ends the undo of an import that has replaced keys.

use std::collections::BTreeMap;

use api::kv::RangeRequest;
use api::limits::TXN_OPS;
use api::{Bytes, Error};
use kvorum_web::data::rules::import::batch_len;
use kvorum_web::shared::rules::progress::Progress;
use kvorum_web::shared::rules::text;

use super::requests::{self, Change, KeyState, Session, Stop};
use super::texts::{Names, reason};

/// The puts of the last import, as far as they are not undone.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The name of the file.
    pub(super) name: String,
    /// Whether the file has objects of Kubernetes.
    pub(super) has_objects: bool,
    puts: BTreeMap<Bytes, Put>,
    /// The import's last transaction, while it is unknown whether that was applied.
    unanswered: Vec<Change>,
    /// Whether it is unknown if the undo's last transaction was applied.
    is_undo_in_doubt: bool,
    tally: Tally,
}

/// The `mod_revision` of a key before its put, which is 0 for a new key, and after it.
#[derive(Clone, Copy, Debug)]
struct Put {
    before: i64,
    after: i64,
}

/// What the undo has done so far.
#[derive(Debug, Default)]
struct Tally {
    restored: u64,
    deleted: u64,
    skipped: Names,
}

impl Journal {
    pub(super) fn new(name: String, has_objects: bool) -> Self {
        Self { name, has_objects, ..Self::default() }
    }

    pub(super) fn can_undo(&self) -> bool {
        !self.puts.is_empty() || self.has_unanswered_put()
    }

    pub(super) fn has_unanswered_put(&self) -> bool {
        !self.unanswered.is_empty()
    }

    /// Whether the import has put this key.
    pub(super) fn has(&self, key: &[u8]) -> bool {
        self.puts.contains_key(key)
    }

    /// Puts keys in one transaction, and records them. After an unanswered transaction, `changes`
    /// must be those of that transaction.
    pub(super) async fn put(
        &mut self,
        session: &impl Session,
        changes: Vec<Change>,
    ) -> Result<(), Stop> {
        let mut is_in_doubt = self.has_unanswered_put();
        let written = requests::write(session, &changes, &mut is_in_doubt).await;
        if is_in_doubt {
            self.unanswered.clone_from(&changes);
        }
        if let Some(after) = written? {
            self.unanswered.clear();
            changes.into_iter().for_each(|change| self.record(change, after));
            return Ok(());
        }
        let states = requests::states(session, &changes).await?;
        let is_in_doubt = self.resolve(&states);
        let left = changes.into_iter().zip(states).filter(|(change, _)| !self.has(&change.key));
        match left.min_by_key(|(_, state)| *state == KeyState::Unchanged) {
            Some((Change { key, .. }, _)) => Err(Stop::Changed { key, is_in_doubt }),
            None => Ok(()),
        }
    }

    /// Gives each key its state from before the import, unless it has changed since.
    pub(super) async fn undo(&mut self, session: &impl Session) -> Progress {
        let result = self.revert(session).await;
        let tally = self.tally.describe();
        let why = match result {
            Ok(()) => return Progress::Done(tally),
            Err(Stop::Failed(Error::Compacted)) => {
                "The history was compacted: the previous values are lost.".into()
            }
            Err(stop) => reason(&stop) + " Undo again to continue.",
        };
        match self.is_undo_in_doubt {
            true => Progress::Unknown(format!(
                "{why} It is unknown whether its last step was done, because an answer was lost. \
                 Before that: {tally}"
            )),
            false => Progress::Failed(format!("{why} {tally}")),
        }
    }

    fn record(&mut self, change: Change, after: i64) {
        self.puts.insert(change.key, Put { before: change.expected, after });
    }

    /// Records the keys that the unanswered transaction has put, judging by their present states.
    /// Returns whether it may have been applied.
    fn resolve(&mut self, states: &[KeyState]) -> bool {
        let changes = Vec::from_iter(std::mem::take(&mut self.unanswered).into_iter().zip(states));
        // A transaction is atomic. A key that is still absent may have been put and deleted.
        let is_untouched = |(change, state): &(Change, &KeyState)| {
            **state == KeyState::Unchanged && change.expected != 0
        };
        if changes.is_empty() || changes.iter().any(is_untouched) {
            return false;
        }
        let revisions = states.iter().filter_map(|state| match state {
            KeyState::AsWritten(revision) => Some(*revision),
            _ => None,
        });
        // Keys with a later revision have got the same value again from another client.
        if let Some(after) = revisions.min() {
            let own = changes.into_iter().filter(|(_, it)| **it == KeyState::AsWritten(after));
            own.for_each(|(change, _)| self.record(change, after));
        }
        true
    }

    async fn revert(&mut self, session: &impl Session) -> Result<(), Stop> {
        let states = requests::states(session, &self.unanswered).await?;
        self.resolve(&states);
        // Notice a compaction before anything is written.
        let replaced = self.puts.iter().filter(|(_, put)| put.before != 0);
        let oldest = replaced.min_by_key(|(_, put)| put.after).map(get_old);
        requests::read(session, oldest.into_iter().collect()).await?;
        while !self.puts.is_empty() {
            let mut changes = self.next_changes(session).await?;
            while !changes.is_empty() {
                let count = batch_len(changes.iter().map(Change::size)).max(1);
                self.apply(session, changes.drain(..count).collect()).await?;
            }
            session.show(self.tally.describe());
        }
        Ok(())
    }

    /// The changes that undo the first puts.
    async fn next_changes(&mut self, session: &impl Session) -> Result<Vec<Change>, Stop> {
        let puts = Vec::from_iter(self.puts.iter().take(TXN_OPS).map(|(k, v)| (k.clone(), *v)));
        let replaced = self.puts.iter().take(TXN_OPS).filter(|(_, put)| put.before != 0);
        let mut olds =
            requests::read(session, replaced.map(get_old).collect()).await?.0.into_iter();
        let mut changes = Vec::new();
        for (key, Put { before, after: expected }) in puts {
            if before == 0 {
                changes.push(Change { key, expected, value: None, lease: 0 });
            } else if let Some(old) = olds.next().flatten().filter(|it| it.mod_revision == before) {
                changes.push(Change { key, expected, value: Some(old.value), lease: old.lease });
            } else {
                // What looked like an unanswered put was another client's put of the same value.
                self.skip(key);
            }
        }
        Ok(changes)
    }

    /// Applies the changes whose keys are as the import has left them, and skips the others.
    async fn apply(&mut self, session: &impl Session, changes: Vec<Change>) -> Result<(), Stop> {
        let mut groups = vec![changes];
        while let Some(mut changes) = groups.pop() {
            match requests::write(session, &changes, &mut self.is_undo_in_doubt).await {
                Ok(Some(_)) => changes.iter().for_each(|change| self.count(change)),
                Ok(None) => {
                    let states = requests::states(session, &changes).await?;
                    let unchanged = self.keep_unchanged(changes, states);
                    groups.extend(Some(unchanged).filter(|left| !left.is_empty()));
                }
                // A key whose lease has expired cannot be restored.
                Err(Stop::Failed(Error::LeaseNotFound)) if changes.len() == 1 => {
                    self.skip(changes.remove(0).key);
                }
                Err(Stop::Failed(Error::LeaseNotFound)) => {
                    groups.extend(changes.into_iter().rev().map(|change| vec![change]));
                }
                Err(stop) => return Err(stop),
            }
            self.is_undo_in_doubt = false;
        }
        Ok(())
    }

    /// Counts or skips the keys that have failed a transaction, and returns the other changes.
    fn keep_unchanged(&mut self, changes: Vec<Change>, states: Vec<KeyState>) -> Vec<Change> {
        let mut unchanged = Vec::new();
        for (change, state) in changes.into_iter().zip(states) {
            match state {
                KeyState::Unchanged => unchanged.push(change),
                KeyState::AsWritten(_) if self.is_undo_in_doubt => self.count(&change),
                _ => self.skip(change.key),
            }
        }
        unchanged
    }

    fn count(&mut self, undone: &Change) {
        self.puts.remove(&undone.key);
        match undone.value {
            Some(_) => self.tally.restored += 1,
            None => self.tally.deleted += 1,
        }
    }

    fn skip(&mut self, key: Bytes) {
        self.puts.remove(&key);
        self.tally.skipped.push(key);
    }
}

/// The request for the version of a key that its put has replaced.
fn get_old((key, put): (&Bytes, &Put)) -> RangeRequest {
    RangeRequest { key: key.clone(), revision: put.after - 1, ..<_>::default() }
}

impl Tally {
    fn describe(&self) -> String {
        let skipped = format!(
            "skipped (changed since the import, or with an expired lease): {}",
            self.skipped.list()
        );
        let parts = [
            (self.restored, "restored"),
            (self.deleted, "deleted, which the import had created"),
            (self.skipped.count, &skipped),
        ];
        let parts = parts.into_iter().filter(|(count, _)| *count > 0);
        let sentences = parts.map(|(count, what)| format!("{} {what}.", text::keys(count)));
        let text = sentences.collect::<Vec<_>>().join(" ");
        if text.is_empty() { "No key was changed.".into() } else { text }
    }
}
