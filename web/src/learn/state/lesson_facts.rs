//! Collects facts for lessons: the keys that a lesson mentions, and what the user runs.

use std::time::Duration;

use api::kv::RangeRequest;
use api::lease::LeaseTimeToLiveRequest;
use api::session::{Request, Response};
use api::watch::{WatchCreateRequest, WatchResponse};
use client::WatchId;
use leptos::prelude::*;

use crate::browser::{storage, visit};
use crate::learn::rules::lesson::Facts;
use crate::learn::rules::observations::{JobId, Observations};
use crate::page::state::connection::{Connection, TIMEOUTS};

/// The lesson facts that the page collects itself; the others come from the members' status
/// reports. Copies share the same state.
#[derive(Clone, Copy, Default)]
pub(crate) struct LessonFacts {
    observations: RwSignal<Observations>,
    /// What the model of Kubernetes has told, while it runs.
    of_model: RwSignal<Facts>,
    /// The number of watched keys that have not been read yet.
    unread_keys: RwSignal<usize>,
    /// The names of the watched keys, with spaces between them.
    watched: RwSignal<String>,
    watches: StoredValue<Vec<WatchId>>,
    /// Incremented for each lesson, so that answers about the keys of an older one are ignored.
    lesson: StoredValue<u64>,
    last_job: StoredValue<JobId>,
    /// Whether the page is being left. That stops its members, which is not the learner's doing.
    is_leaving: RwSignal<bool>,
}

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The key in session storage under which the observations outlast a reload.
const STORAGE_KEY: &str = "kvorum/lesson-counts";

impl LessonFacts {
    pub(crate) fn new() -> Self {
        let facts = Self::default();
        let saved = storage::get_session(STORAGE_KEY).filter(|_| visit::resumes_lesson());
        let saved = saved.and_then(|saved| serde_json::from_str(&saved).ok());
        facts.observations.write().kept = saved.unwrap_or_default();
        drop(window_event_listener_untyped("pagehide", move |_| {
            facts.is_leaving.set(true);
            let kept = serde_json::to_string(&facts.observations.read_untracked().kept).ok();
            storage::set_session(STORAGE_KEY, kept.as_deref());
        }));
        drop(window_event_listener_untyped("pageshow", move |_| facts.is_leaving.set(false)));
        drop(window_event_listener_untyped("restored", move |_| facts.count("cluster restores")));
        facts
    }

    pub(crate) fn count(self, kind: &str) {
        self.observe(&mut |observations| observations.kept.count(kind));
    }

    /// Adds an observation, if this is a cluster on which lessons run.
    pub(crate) fn observe(self, add: &mut dyn FnMut(&mut Observations)) {
        if visit::is_practice() {
            self.observations.try_update(add);
        }
    }

    /// Numbers a command or a pane, which may watch or take a lock.
    pub(crate) fn new_job(self) -> JobId {
        self.last_job.update_value(|last| *last = last.wrapping_add(1));
        self.last_job.get_value()
    }

    pub(crate) fn set_of_model(self, json: &str) {
        self.of_model.set(serde_json::from_str(json).unwrap_or_default());
    }

    /// Whether the facts are valid, and include those about these keys.
    pub(crate) fn has_read(self, keys: &[String]) -> bool {
        self.unread_keys.get() == 0
            && *self.watched.read() == keys.join(" ")
            && !self.is_leaving.get()
    }

    pub(crate) fn add_to(self, facts: &mut Facts) {
        self.observations.read().add_to(facts);
        facts.extend(&self.of_model.read());
    }

    /// Replaces the set of watched keys.
    pub(crate) fn watch_keys(self, connection: Connection, keys: Vec<String>) {
        for watch in self.watches.try_update_value(std::mem::take).unwrap_or_default() {
            connection.unwatch(watch);
        }
        self.observe(&mut |observations| {
            observations.follow(&keys);
            if let Some(cluster) = connection.cluster.get_untracked() {
                observations.set_cluster(&cluster.to_string());
            }
        });
        self.unread_keys.set(keys.len());
        self.watched.set(keys.join(" "));
        self.lesson.update_value(|lesson| *lesson += 1);
        for key in keys {
            self.watch_key(connection.unobserved(), key, self.lesson.get_value());
        }
    }

    fn watch_key(self, connection: Connection, name: String, lesson: u64) {
        let range = RangeRequest { key: name.clone().into(), ..RangeRequest::default() };
        connection.call(&Request::Range(range), TIMEOUTS, move |answer| {
            if self.lesson.get_value() != lesson {
                return;
            }
            let Ok(Response::Range(mut found)) = answer.result else {
                connection.after(RETRY_DELAY, move || self.watch_key(connection, name, lesson));
                return;
            };
            let lease = self.observations.write().set_key(&name, found.kvs.pop());
            self.ask_for_lease(connection, name.clone(), lease);
            let (key, start_revision) = (name.clone().into(), found.header.revision + 1);
            let create = WatchCreateRequest { key, start_revision, ..<_>::default() };
            let watch = connection.watch(create, move |response: WatchResponse| {
                for event in response.events {
                    let lease = self.observations.write().change_key(&name, event);
                    self.ask_for_lease(connection, name.clone(), lease);
                }
            });
            self.watches.update_value(|watches| watches.extend(watch));
            self.unread_keys.update(|unread| *unread -= 1);
        });
    }

    /// Finds out whether a key has gone with its lease, or without it.
    fn ask_for_lease(self, connection: Connection, name: String, lease: Option<i64>) {
        let Some(id) = lease else { return };
        let request = LeaseTimeToLiveRequest { id, keys: false }.into();
        connection.call(&request, TIMEOUTS, move |answer| match answer.result {
            Ok(Response::LeaseTimeToLive(it)) => {
                self.observations.write().set_end(&name, id, it.ttl < 0);
            }
            _ => {
                connection.after(RETRY_DELAY, move || self.ask_for_lease(connection, name, lease));
            }
        });
    }
}
