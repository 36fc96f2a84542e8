//! Looks up the keys of an export for its preview, and puts them.
//!
//! A key is put only while it has the `mod_revision` that the preview has found. Otherwise the
//! import stops, and the keys that are left get a new preview.
//!
//! Each lease of the file is replaced by a new one with its remaining time.

use std::collections::BTreeMap;

use api::kv::{KeyValue, RangeRequest};
use api::{Bytes, Error};
use futures_util::future::try_join_all;
use kvorum_web::data::rules::export::Life;
use kvorum_web::keys::rules::kube;
use kvorum_web::shared::rules::progress::Progress;
use kvorum_web::shared::rules::text;

use super::LACKS_LEASES;
use super::batches::{Batches, Doubtful, Entry, Export};
use super::journal::Journal;
use super::requests::{self, Change, Session, Stop};
use super::texts::{Names, reason};

/// What is known about a key of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mark {
    /// The key could not be looked up.
    Unread,
    /// The key had this `mod_revision` at the preview; 0 if it did not exist.
    Seen(i64),
    Imported,
}

/// The keys of a file, as the last preview has found them in the cluster.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The name of the file.
    name: String,
    /// A mark for each key, in the order of the file.
    marks: Vec<Mark>,
    /// The cluster's revision at the preview.
    revision: i64,
    /// The error that has kept keys from being looked up.
    failure: Option<Error>,
    overwritten: Names,
    /// Whether a key that would be overwritten has a lease.
    has_lease: bool,
    /// The number of values that are objects of Kubernetes.
    pub(super) objects: u64,
    /// Whether the journal is that of this import, and not of the one before.
    has_begun: bool,
    /// The keys that have a lease, or seem to, without its remaining time.
    doubtful: Names,
    choice: Doubtful,
    /// Whether the file does not say which keys expire.
    lacks_leases: bool,
    /// The leases that were granted, by their ids in the file.
    leases: BTreeMap<i64, i64>,
}

impl Plan {
    /// Checks a file, and looks up its keys.
    pub(super) async fn new(
        session: &impl Session,
        export: &impl Export,
        name: String,
        choice: Doubtful,
    ) -> Result<Self, Stop> {
        Ok(Self { name, choice, ..Self::default() }.look_up(session, export).await?.0)
    }

    /// Says what an export has.
    pub(super) fn summary(&self) -> String {
        let keys = text::keys(self.keys() + self.left_out());
        format!("{}, read as an export, has {keys}.{}", self.name, self.caveat())
    }

    /// Whether the import is known to replace nothing, and has no object of Kubernetes and no
    /// doubtful key.
    pub(super) fn is_harmless(&self) -> bool {
        self.failure.is_none() && self.overwritten.count + self.objects + self.doubtful.count == 0
    }

    /// Names the doubtful keys; empty if there are none.
    pub(super) fn describe_doubtful(&self) -> String {
        let (keys, names) = (text::keys(self.doubtful.count), self.doubtful.list());
        let fate = match self.choice {
            _ if self.doubtful.count == 0 => return String::new(),
            Doubtful::LeftOut => "left out",
            Doubtful::Permanent => "made permanent",
        };
        format!("{keys} {fate} (like a lock, or with a lease of unknown time): {names}.")
    }

    /// Names the keys that would be overwritten. `cluster` describes the cluster.
    pub(super) fn describe_overwritten(&self, cluster: &str) -> String {
        if let Some(error) = &self.failure {
            let why = error.text();
            return format!("It is unknown which keys would be overwritten: {why}.");
        } else if self.overwritten.count == 0 {
            return format!("No key of {cluster} would be overwritten.");
        }
        let (keys, names) = (text::keys(self.overwritten.count), self.overwritten.list());
        let leases = if self.has_lease { " Those with a lease would lose it." } else { "" };
        format!("{keys} of {cluster} would be overwritten: {names}.{leases}")
    }

    /// Refuses a cluster that was not new when the import began.
    pub(super) fn require_new_cluster(&self) -> Result<(), Stop> {
        if self.overwritten.count == 0 && (self.has_begun || self.revision <= 1) {
            return Ok(());
        }
        Err(Stop::Refused(format!(
            "This cluster is not new: it is at revision {}. Import into a new cluster, or allow \
             overwriting keys.",
            self.revision
        )))
    }

    /// Checks that the preview is still true, so that an outdated import does not even begin. If
    /// it is not, this plan becomes the new preview.
    pub(super) async fn check(
        &mut self,
        session: &impl Session,
        export: &impl Export,
        journal: &Journal,
    ) -> Result<(), Stop> {
        // An unanswered put would look like the change of another client.
        if self.is_in_doubt(journal) {
            return Ok(());
        }
        let (now, changed) = self.look_up(session, export).await?;
        if let Some(error) = now.failure {
            return Err(Stop::Failed(error));
        }
        match (std::mem::replace(self, now).failure, changed) {
            (Some(_), _) => Err(Stop::Refused("The preview is complete now. Read it.".into())),
            (None, Some(key)) => Err(Stop::Changed { key, is_in_doubt: false }),
            (None, None) => Ok(()),
        }
    }

    /// Puts the keys that are left, and records them in the journal.
    pub(super) async fn put(
        &mut self,
        session: &impl Session,
        export: &impl Export,
        journal: &mut Journal,
    ) -> Result<(), Stop> {
        let (mut batches, mut imported) = (Batches::new(export, self.choice), self.imported());
        while let Some(batch) = batches.next(|index| self.is_left(index)).await? {
            if session.is_canceled() {
                return Err(Stop::Canceled);
            }
            let mut result = self.put_batch(session, &batch, journal).await;
            // A lease that an earlier batch or attempt was granted may have ended since.
            if result == Err(Stop::Failed(Error::LeaseNotFound)) {
                self.leases.clear();
                result = self.put_batch(session, &batch, journal).await;
            }
            // If the new preview fails, the next check makes it.
            if matches!(result, Err(Stop::Changed { .. }))
                && let Ok((now, _)) = self.look_up(session, export).await
            {
                *self = now;
            }
            result?;
            imported += batch.len() as u64;
            session.show(format!("Importing: {}…", self.describe_share(imported)));
        }
        Ok(())
    }

    /// Says how a check and a put have ended.
    pub(super) fn outcome(&self, result: &Result<(), Stop>, journal: &Journal) -> Progress {
        let Err(stop) = result else {
            let (keys, doubtful) = (text::keys(self.keys()), self.describe_doubtful());
            let done = format!("{keys} imported.{} {doubtful}", self.caveat());
            return Progress::Done(done.trim_end().into());
        };
        let (why, share) = (reason(stop), self.describe_share(self.imported()));
        if self.is_in_doubt(journal) || matches!(stop, Stop::Changed { is_in_doubt: true, .. }) {
            let doubt = "It is unknown whether more were put, because an answer was lost.";
            Progress::Unknown(format!("{why} {share} imported. {doubt}"))
        } else if self.imported() == 0 && *stop != Stop::Canceled {
            Progress::Failed(format!("{why} Nothing was put."))
        } else {
            Progress::Failed(format!("{why} {share} imported."))
        }
    }

    /// A new plan for the keys that are left, and the first of them that it finds changed.
    async fn look_up(
        &self,
        session: &impl Session,
        export: &impl Export,
    ) -> Result<(Self, Option<Bytes>), Stop> {
        let (name, marks, leases) = (self.name.clone(), self.marks.clone(), self.leases.clone());
        let (has_begun, choice) = (self.has_begun, self.choice);
        let mut now = Self { name, marks, has_begun, choice, leases, ..Self::default() };
        let (mut batches, mut changed) = (Batches::new(export, choice), None);
        while let Some(batch) = batches.next(|index| self.is_left(index)).await? {
            let mut stored = now.read(session, &batch).await?.into_iter();
            for Entry { index, key, value, .. } in batch {
                now.objects += u64::from(kube::may_be_object(&key, &value));
                let mark = stored.next().map_or(Mark::Unread, |stored| now.note(stored));
                match now.marks.get_mut(index) {
                    None => now.marks.push(mark),
                    Some(old) if *old == mark => {}
                    Some(old) => {
                        *old = mark;
                        changed.get_or_insert(key);
                    }
                }
            }
        }
        (now.doubtful, now.lacks_leases) = (batches.doubtful, batches.lacks_leases);
        Ok((now, changed))
    }

    /// Reads keys without their values; none of them once the cluster has failed.
    async fn read(
        &mut self,
        session: &impl Session,
        batch: &[Entry],
    ) -> Result<Vec<Option<KeyValue>>, Stop> {
        if self.failure.is_some() {
            return Ok(Vec::new());
        }
        let get =
            |it: &Entry| RangeRequest { key: it.key.clone(), keys_only: true, ..<_>::default() };
        match requests::read(session, batch.iter().map(get).collect()).await {
            Ok((stored, revision)) => {
                self.revision = revision;
                Ok(stored)
            }
            Err(Stop::Failed(error)) => {
                self.failure = Some(error);
                Ok(Vec::new())
            }
            Err(stop) => Err(stop),
        }
    }

    /// Adds a key to the preview, and returns its mark.
    fn note(&mut self, stored: Option<KeyValue>) -> Mark {
        let Some(stored) = stored else { return Mark::Seen(0) };
        self.has_lease |= stored.lease != 0;
        self.overwritten.push(stored.key);
        Mark::Seen(stored.mod_revision)
    }

    async fn put_batch(
        &mut self,
        session: &impl Session,
        batch: &[Entry],
        journal: &mut Journal,
    ) -> Result<(), Stop> {
        self.grant_leases(session, batch).await?;
        let change = |Entry { index, key, value, life }: &Entry| match self.marks.get(*index) {
            Some(&Mark::Seen(expected)) => {
                let lease = match life {
                    Life::Expiring { lease, .. } => self.leases[lease],
                    Life::Permanent | Life::Doubtful(_) => 0,
                };
                Ok(Change { key: key.clone(), expected, value: Some(value.clone()), lease })
            }
            _ => Err(Stop::Changed { key: key.clone(), is_in_doubt: false }),
        };
        let changes = batch.iter().map(change).collect::<Result<Vec<_>, _>>()?;
        if !std::mem::replace(&mut self.has_begun, true) {
            *journal = Journal::new(self.name.clone(), self.objects > 0);
        }
        let result = journal.put(session, changes).await;
        for entry in batch.iter().filter(|entry| journal.has(&entry.key)) {
            self.marks[entry.index] = Mark::Imported;
        }
        result
    }

    /// Grants the leases that a batch lacks. All are asked for at once, because a short one could
    /// otherwise end before its key is put.
    async fn grant_leases(&mut self, session: &impl Session, batch: &[Entry]) -> Result<(), Stop> {
        let lacking = BTreeMap::from_iter(batch.iter().filter_map(|entry| match entry.life {
            Life::Expiring { lease, ttl } if !self.leases.contains_key(&lease) => {
                Some((lease, ttl))
            }
            _ => None,
        }));
        let ids = try_join_all(lacking.values().map(|ttl| requests::grant(session, *ttl))).await?;
        self.leases.extend(lacking.into_keys().zip(ids));
        Ok(())
    }

    /// The number of keys to put.
    fn keys(&self) -> u64 {
        self.marks.len() as u64
    }

    fn left_out(&self) -> u64 {
        if self.choice == Doubtful::LeftOut { self.doubtful.count } else { 0 }
    }

    /// A sentence to append if the file does not say which keys expire.
    fn caveat(&self) -> String {
        if self.lacks_leases { format!(" {LACKS_LEASES}") } else { String::new() }
    }

    fn is_left(&self, index: usize) -> bool {
        self.marks.get(index) != Some(&Mark::Imported)
    }

    fn is_in_doubt(&self, journal: &Journal) -> bool {
        self.has_begun && journal.has_unanswered_put()
    }

    fn imported(&self) -> u64 {
        self.marks.iter().filter(|mark| **mark == Mark::Imported).count() as u64
    }

    fn describe_share(&self, imported: u64) -> String {
        format!("{} of {} keys", text::number(imported), text::number(self.keys()))
    }
}
