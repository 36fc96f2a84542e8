//! Reads the versions of a key, newest first. The reads are sequential, because each version is
//! read at the revision before its successor's `mod_revision`. A deletion has the version 0.

use api::Error;
use api::kv::{KeyValue, RangeRequest};
use api::session::{Request, Response};
use api::watch::WatchCreateRequest;
use leptos::prelude::*;

use crate::keys::rules::basis;
use crate::keys::rules::deletions::Deletions;
use crate::keys::state::deletions;
use crate::page::state::connection::Connection;

const VERSIONS_PER_READ: usize = 20;

/// The history of one key. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct History {
    connection: Connection,
    /// The key as it is now.
    newest: StoredValue<KeyValue>,
    /// The versions that were read, the newest first.
    pub(crate) versions: RwSignal<Vec<KeyValue>>,
    /// Why no older versions can be read; `None` if there may be more.
    pub(crate) end_reason: RwSignal<Option<String>>,
    /// The key's deletions. Finding them reads the whole history of the store, so that is done only
    /// for a key that does not exist, or on request.
    deletions: RwSignal<Option<Deletions>>,
    /// Incremented for each read, so that an earlier one ends.
    reads: StoredValue<u64>,
}

impl History {
    pub(crate) fn new(connection: Connection) -> Self {
        Self {
            connection,
            newest: Default::default(),
            versions: Default::default(),
            end_reason: Default::default(),
            deletions: Default::default(),
            reads: Default::default(),
        }
    }

    pub(crate) fn reset(self, newest: KeyValue) {
        let exists = newest.version > 0;
        self.versions.set(exists.then(|| newest.clone()).into_iter().collect());
        self.newest.set_value(newest);
        self.deletions.set(None);
        self.read_older(!exists);
    }

    /// Whether the key may have been deleted before the oldest version was created.
    pub(crate) fn may_have_deletions(self) -> bool {
        let is_first = self.versions.with(|all| all.last().is_some_and(|kv| kv.version == 1));
        is_first && self.deletions.with(Option::is_none) && self.end_reason.with(Option::is_some)
    }

    pub(crate) fn read_older(self, finds_deletions: bool) {
        self.reads.update_value(|reads| *reads += 1);
        self.end_reason.set(None);
        let (number, newest) = (self.reads.get_value(), self.newest.get_value());
        // The history may have been closed meanwhile, or show another key.
        let is_wanted = move || self.reads.try_get_value() == Some(number);
        let read = async move {
            if finds_deletions {
                let create = WatchCreateRequest { key: newest.key.clone(), ..<_>::default() };
                match deletions::read(self.connection, create, is_wanted).await {
                    _ if !is_wanted() => return,
                    Ok(found) => self.deletions.set(Some(found)),
                    Err(error) => return self.end_reason.set(Some(explain(&error))),
                }
            }
            for _ in 0..VERSIONS_PER_READ {
                if !is_wanted() {
                    return;
                }
                let previous = match self.versions.with_untracked(|all| all.last().cloned()) {
                    None => self.deletion_before(&newest, i64::MAX),
                    Some(kv) if kv.version == 1 => self.deletion_before(&kv, kv.mod_revision),
                    Some(kv) => self.version_before(kv).await,
                };
                match previous {
                    _ if !is_wanted() => return,
                    Ok(kv) => self.versions.update(|all| all.push(kv)),
                    Err(why) => return self.end_reason.set(Some(why)),
                }
            }
        };
        self.connection.spawn(read);
    }

    /// The key's last deletion before a revision. The error explains why there is none.
    fn deletion_before(self, kv: &KeyValue, revision: i64) -> Result<KeyValue, String> {
        let deletions = self.deletions.read_untracked();
        if let Some(deleted) = deletions.as_ref().and_then(|all| all.last_before(revision)) {
            return Ok(basis::absent(kv.key.clone(), deleted));
        }
        let end = match kv.version {
            0 => "The history has no deletion of this key.".into(),
            _ => format!("Created at revision {}.", kv.create_revision),
        };
        let gap = deletions.as_ref().and_then(Deletions::gap);
        Err(gap.map_or(end.clone(), |gap| format!("{end} {gap}")))
    }

    /// Reads the version before `kv`. The error explains why there is none.
    async fn version_before(self, kv: KeyValue) -> Result<KeyValue, String> {
        let range = RangeRequest { key: kv.key, revision: kv.mod_revision - 1, ..<_>::default() };
        match self.connection.request(&Request::Range(range)).await.result {
            Ok(Response::Range(mut found)) => {
                found.kvs.pop().ok_or("The key did not exist then.".into())
            }
            Ok(_) => Err("The response has an unexpected type.".into()),
            Err(error) => Err(explain(&error)),
        }
    }
}

fn explain(error: &Error) -> String {
    match error {
        Error::Compacted => "Older versions were compacted.".into(),
        error => format!("Older versions: {}", error.text()),
    }
}
