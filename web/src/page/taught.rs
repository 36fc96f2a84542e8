//! What lessons know beside the state of the members: the keys that they mention, and the requests
//! that the user has made.

use std::time::Duration;

use litemap::LiteMap;

use api::kv::{KeyValue, RangeRequest};
use api::session::{Request, Response};
use api::watch::{EventType, WatchCreateRequest, WatchResponse};
use client::WatchId;
use leptos::prelude::*;

use super::{PATIENCE, Page};
use crate::rules::lesson::Facts;
use crate::rules::live;

/// The facts of lessons that only this page knows. Copies share the same state.
#[derive(Clone, Copy, Default)]
pub(crate) struct LessonFacts {
    keys: RwSignal<LiteMap<Vec<u8>, KeyValue>>,
    /// How many requests of each kind were made from this page.
    deeds: RwSignal<LiteMap<&'static str, u64>>,
    watches: StoredValue<Vec<WatchId>>,
    /// Counts the lessons: answers about keys of an older one are ignored.
    lesson: StoredValue<u64>,
}

/// The pause before a cluster that did not answer is asked again.
const AGAIN: Duration = Duration::from_secs(1);

impl LessonFacts {
    /// Counts a request.
    pub(crate) fn count(self, deed: &'static str) {
        self.deeds.update(|deeds| *deeds.entry(deed).or_default() += 1);
    }

    /// Adds everything that is known here to the facts.
    pub(crate) fn add_to(self, facts: &mut Facts) {
        self.deeds.with(|deeds| deeds.iter().for_each(|(name, count)| facts.set(*name, count)));
        self.keys.with(|keys| keys.values().for_each(|kv| live::add_key(facts, kv)));
    }
}

impl Page {
    /// Watches these keys, and no longer the ones before.
    pub(crate) fn follow_keys(self, keys: Vec<String>) {
        for watch in self.taught.watches.try_update_value(std::mem::take).unwrap_or_default() {
            self.unwatch(watch);
        }
        self.taught.keys.update(LiteMap::clear);
        self.taught.lesson.update_value(|lesson| *lesson += 1);
        for key in keys {
            self.follow_key(key.into_bytes(), self.taught.lesson.get_value());
        }
    }

    fn follow_key(self, key: Vec<u8>, lesson: u64) {
        let range = RangeRequest { key: key.clone().into(), ..RangeRequest::default() };
        self.call(&Request::Range(range), PATIENCE, move |answer| {
            if self.taught.lesson.get_value() != lesson {
                return;
            }
            let Ok(Response::Range(found)) = answer.result else {
                return set_timeout(move || self.follow_key(key, lesson), AGAIN);
            };
            let start_revision = found.header.revision + 1;
            self.taught.keys.update(|keys| {
                keys.extend(found.kvs.into_iter().map(|kv| (kv.key.to_vec(), kv)));
            });
            let create = WatchCreateRequest {
                key: key.into(),
                start_revision,
                ..WatchCreateRequest::default()
            };
            let watch = self.watch(create, move |response| self.key_changed(response));
            self.taught.watches.update_value(|watches| watches.push(watch));
        });
    }

    fn key_changed(self, response: WatchResponse) {
        self.taught.keys.update(|keys| {
            for event in response.events {
                match event.kind() {
                    EventType::Put => drop(keys.insert(event.kv.key.to_vec(), event.kv)),
                    EventType::Delete => drop(keys.remove(&*event.kv.key)),
                }
            }
        });
    }
}
