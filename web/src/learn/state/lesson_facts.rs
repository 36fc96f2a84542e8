//! Collects facts for lessons: the keys that a lesson mentions, and counts of the user's requests.

use std::time::Duration;

use litemap::LiteMap;

use api::kv::{KeyValue, RangeRequest};
use api::session::{Request, Response};
use api::watch::{EventType, WatchCreateRequest, WatchResponse};
use client::WatchId;
use leptos::prelude::*;

use crate::browser::{storage, visit};
use crate::cluster::rules::live;
use crate::learn::rules::lesson::Facts;
use crate::page::state::connection::{Connection, TIMEOUTS};

/// The lesson facts that the page collects itself; the others come from the members' status
/// reports. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct LessonFacts {
    keys: RwSignal<LiteMap<Vec<u8>, KeyValue>>,
    /// How many requests of each kind were made from this page.
    request_counts: RwSignal<Facts>,
    /// What the model of Kubernetes has told, while it runs.
    of_model: RwSignal<Facts>,
    /// The number of watched keys that have not been read yet.
    unread_keys: RwSignal<usize>,
    /// The names of the watched keys, with spaces between them.
    watched: RwSignal<String>,
    watches: StoredValue<Vec<WatchId>>,
    /// Incremented for each lesson, so that answers about the keys of an older one are ignored.
    lesson: StoredValue<u64>,
}

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The key in session storage under which the counts outlast a reload.
const STORAGE_KEY: &str = "kvorum/lesson-counts";

impl LessonFacts {
    pub(crate) fn new() -> Self {
        let saved = storage::get_session(STORAGE_KEY).filter(|_| visit::is_reload());
        let saved = saved.and_then(|saved| serde_json::from_str(&saved).ok());
        let request_counts = RwSignal::<Facts>::new(saved.unwrap_or_default());
        drop(window_event_listener_untyped("pagehide", move |_| {
            let counts = serde_json::to_string(&request_counts.get_untracked()).ok();
            storage::set_session(STORAGE_KEY, counts.as_deref());
        }));
        drop(window_event_listener_untyped("restored", move |_| {
            request_counts.update(|counts| counts.count("cluster restores"));
        }));
        Self {
            keys: Default::default(),
            request_counts,
            of_model: Default::default(),
            unread_keys: Default::default(),
            watched: Default::default(),
            watches: Default::default(),
            lesson: Default::default(),
        }
    }

    pub(crate) fn count(self, kind: &str) {
        self.request_counts.update(|counts| counts.count(kind));
    }

    pub(crate) fn set_of_model(self, json: &str) {
        self.of_model.set(serde_json::from_str(json).unwrap_or_default());
    }

    /// Whether the facts about these keys are known.
    pub(crate) fn has_read(self, keys: &[String]) -> bool {
        self.unread_keys.get() == 0 && *self.watched.read() == keys.join(" ")
    }

    pub(crate) fn add_to(self, facts: &mut Facts) {
        facts.extend(&self.request_counts.read());
        facts.extend(&self.of_model.read());
        self.keys.with(|keys| keys.values().for_each(|kv| live::add_key(facts, kv)));
    }

    /// Replaces the set of watched keys.
    pub(crate) fn watch_keys(self, connection: Connection, keys: Vec<String>) {
        for watch in self.watches.try_update_value(std::mem::take).unwrap_or_default() {
            connection.unwatch(watch);
        }
        self.keys.update(LiteMap::clear);
        self.unread_keys.set(keys.len());
        self.watched.set(keys.join(" "));
        self.lesson.update_value(|lesson| *lesson += 1);
        for key in keys {
            self.watch_key(connection, key.into_bytes(), self.lesson.get_value());
        }
    }

    fn watch_key(self, connection: Connection, key: Vec<u8>, lesson: u64) {
        let range = RangeRequest { key: key.clone().into(), ..RangeRequest::default() };
        connection.call(&Request::Range(range), TIMEOUTS, move |answer| {
            if self.lesson.get_value() != lesson {
                return;
            }
            let Ok(Response::Range(found)) = answer.result else {
                connection.after(RETRY_DELAY, move || self.watch_key(connection, key, lesson));
                return;
            };
            let start_revision = found.header.revision + 1;
            self.keys.update(|keys| {
                keys.extend(found.kvs.into_iter().map(|kv| (kv.key.to_vec(), kv)));
            });
            let create = WatchCreateRequest { key: key.into(), start_revision, ..<_>::default() };
            let watch = connection.watch(create, move |response| self.key_changed(response));
            self.watches.update_value(|watches| watches.extend(watch));
            self.unread_keys.update(|unread| *unread -= 1);
        });
    }

    fn key_changed(self, response: WatchResponse) {
        self.keys.update(|keys| {
            for event in response.events {
                match event.kind() {
                    EventType::Put => drop(keys.insert(event.kv.key.to_vec(), event.kv)),
                    EventType::Delete => drop(keys.remove(&*event.kv.key)),
                }
            }
        });
    }
}
