//! The backups in progress. A backup reads the history in many requests, so no *purge* (the
//! deletion of compacted revisions) may run meanwhile. Compactions themselves go on.
//!
//! ```text
//!  first part ──► holds purges ──► last part, or no request for two minutes ──► forgotten
//!                      └── the purge needs the space, or a snapshot arrives ──► interrupted
//! ```

use api::history::NEW_BACKUP;
use api::{Error, Result};

use crate::clients::caller::Caller;
use crate::clock::Time;

/// The most backups that a member has in progress.
const MAX_BACKUPS: usize = 256;

/// The time without a request after which a backup is forgotten.
const IDLE_MS: u64 = 120_000;

pub(crate) struct Backup {
    pub(crate) id: u64,
    pub(crate) revision: i64,
    /// The store's compact revision when the backup began.
    pub(crate) compact_revision: i64,
    expires_at: Time,
    /// The reason why the backup cannot go on.
    interruption: Option<&'static str>,
}

#[derive(Default)]
pub(crate) struct Backups {
    list: Vec<Backup>,
    /// The callers whose backups begin once the job that purges is done.
    pub(crate) starting: Vec<Caller>,
}

impl Backups {
    /// Begins a backup of `revision`, and returns its id.
    pub(crate) fn begin(
        &mut self,
        secret: u64,
        (revision, compact_revision): (i64, i64),
        now: Time,
    ) -> Result<u64> {
        self.list.retain(|backup| now < backup.expires_at);
        if self.list.len() >= MAX_BACKUPS {
            return Err(Error::TooManyRequests);
        }
        let id = secret.max(NEW_BACKUP + 1);
        let expires_at = now + IDLE_MS;
        self.list.push(Backup { id, revision, compact_revision, expires_at, interruption: None });
        Ok(id)
    }

    /// Finds the backup of a request, and keeps it for longer.
    pub(crate) fn renew(&mut self, id: u64, now: Time) -> Result<&Backup> {
        let found = self.list.iter_mut().find(|backup| backup.id == id && now < backup.expires_at);
        let reason = match found {
            Some(Backup { interruption: Some(reason), .. }) => *reason,
            Some(backup) => {
                backup.expires_at = now + IDLE_MS;
                return Ok(backup);
            }
            None => "has restarted, or the backup was idle for two minutes",
        };
        let text = format!("kvorum: the backup was interrupted, because the member {reason}");
        Err(Error::Unavailable(text))
    }

    pub(crate) fn end(&mut self, id: u64) {
        self.list.retain(|backup| backup.id != id);
    }

    /// Fails all backups. `reason` says what the member does.
    pub(crate) fn interrupt(&mut self, reason: &'static str) {
        for backup in &mut self.list {
            backup.interruption.get_or_insert(reason);
        }
    }

    /// Whether a backup that has begun needs the history as it is.
    pub(crate) fn hold_purges(&self, now: Time) -> bool {
        let holds = |backup: &Backup| backup.interruption.is_none() && now < backup.expires_at;
        self.list.iter().any(holds)
    }
}
