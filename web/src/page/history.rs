//! Reads the versions of a key, newest first. The reads are sequential, because each version is
//! read at the revision before its successor's `mod_revision`.

use api::Error;
use api::kv::{KeyValue, RangeRequest};
use api::session::{Request, Response};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::Connection;

const VERSIONS_PER_READ: usize = 20;

/// The history of one key. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct History {
    connection: Connection,
    /// The versions that were read, the newest first.
    pub(crate) versions: RwSignal<Vec<KeyValue>>,
    /// Why no older versions can be read; `None` if there may be more.
    pub(crate) end_reason: RwSignal<Option<String>>,
    /// Incremented for each new key, so that answers about an earlier key are ignored.
    key_counter: StoredValue<u64>,
}

impl History {
    pub(crate) fn new(connection: Connection) -> Self {
        let (versions, end_reason) = (RwSignal::default(), RwSignal::default());
        Self { connection, versions, end_reason, key_counter: StoredValue::default() }
    }

    pub(crate) fn reset(self, newest: KeyValue) {
        self.key_counter.update_value(|key_counter| *key_counter += 1);
        self.versions.set(vec![newest]);
        self.end_reason.set(None);
        self.read_older();
    }

    pub(crate) fn read_older(self) {
        let key_number = self.key_counter.get_value();
        let Some(mut oldest) = self.versions.with_untracked(|all| all.last().cloned()) else {
            return;
        };
        spawn_local(async move {
            for _ in 0..VERSIONS_PER_READ {
                let previous = self.previous_version(&oldest).await;
                // Stop if the history was closed meanwhile, or now shows another key.
                if self.key_counter.try_get_value() != Some(key_number) {
                    return;
                }
                match previous {
                    Ok(kv) => {
                        oldest = kv.clone();
                        self.versions.update(|all| all.push(kv));
                    }
                    Err(why) => return self.end_reason.set(Some(why)),
                }
            }
        });
    }

    /// Reads the version before `kv`. The error explains why there is none.
    async fn previous_version(self, kv: &KeyValue) -> Result<KeyValue, String> {
        if kv.version <= 1 {
            return Err(format!("Created at revision {}.", kv.create_revision));
        }
        let (key, revision) = (kv.key.clone(), kv.mod_revision - 1);
        let range = RangeRequest { key, revision, ..RangeRequest::default() };
        match self.connection.request(&Request::Range(range)).await.result {
            Ok(Response::Range(mut found)) => {
                found.kvs.pop().ok_or("The key did not exist then.".into())
            }
            Ok(_) => Err("The response has an unexpected type.".into()),
            Err(Error::Compacted) => Err("Older versions were compacted.".into()),
            Err(error) => Err(format!("Older versions: {}", error.text())),
        }
    }
}
