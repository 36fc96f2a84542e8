//! The versions of a key. They are read one after the other, because each says at which revision
//! the one before it ended.

use api::Error;
use api::kv::{KeyValue, RangeRequest};
use api::session::{Request, Response};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::Page;

/// How many versions are read at a time.
const MORE: usize = 20;

/// The history of one key. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct History {
    page: Page,
    /// The versions that were read, the newest first.
    pub(crate) versions: RwSignal<Vec<KeyValue>>,
    /// Why there are no older versions, as text.
    pub(crate) end: RwSignal<Option<String>>,
    /// Counts the keys that were shown: answers about an earlier one are ignored.
    turns: StoredValue<u64>,
}

impl History {
    pub(crate) fn new(page: Page) -> Self {
        let (versions, end) = (RwSignal::default(), RwSignal::default());
        Self { page, versions, end, turns: StoredValue::default() }
    }

    /// Begins with the newest version of a key.
    pub(crate) fn begin(self, newest: KeyValue) {
        self.turns.update_value(|turns| *turns += 1);
        self.versions.set(vec![newest]);
        self.end.set(None);
        self.more();
    }

    /// Reads older versions.
    pub(crate) fn more(self) {
        let turn = self.turns.get_value();
        let Some(mut last) = self.versions.with_untracked(|all| all.last().cloned()) else {
            return;
        };
        spawn_local(async move {
            for _ in 0..MORE {
                let before = self.before(&last).await;
                // The history was closed, or now shows another key.
                if self.turns.try_get_value() != Some(turn) {
                    return;
                }
                match before {
                    Ok(kv) => {
                        last = kv.clone();
                        self.versions.update(|all| all.push(kv));
                    }
                    Err(why) => return self.end.set(Some(why)),
                }
            }
        });
    }

    /// Reads the version before this one. The error says why there is none.
    async fn before(self, kv: &KeyValue) -> Result<KeyValue, String> {
        if kv.version <= 1 {
            return Err(format!("Created at revision {}.", kv.create_revision));
        }
        let (key, revision) = (kv.key.clone(), kv.mod_revision - 1);
        let range = RangeRequest { key, revision, ..RangeRequest::default() };
        match self.page.ask(&Request::Range(range)).await.result {
            Ok(Response::Range(mut found)) => {
                found.kvs.pop().ok_or("It was not there then.".into())
            }
            Ok(_) => Err("The answer is of another kind.".into()),
            Err(Error::Compacted) => Err("Older versions were compacted.".into()),
            Err(error) => Err(format!("Older versions: {}", error.text())),
        }
    }
}
