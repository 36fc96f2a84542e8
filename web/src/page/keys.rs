//! The list of keys: what the user asks for, and how it is read.
//!
//! ```text
//!                keys.rs              │               rows.rs
//!  fields ──► read ──► first keys ────┼► the others, part by part
//!              ▲                      ├► watch ──► changes
//!              └── compacted ─────────┼────┘
//!                                     └► values of the visible rows
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use api::identity::ClusterId;
use api::kv::{RangeRequest, RangeResponse};
use api::session::{Request, Response};
use api::{Bytes, Error};
use client::{CallId, WatchId};
use leptos::leptos_dom::helpers::TimeoutHandle;
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::pages::Pages;
use super::rows::DRAW_MS;
use super::{PATIENCE, Page};
use crate::browser::time;
use crate::rules::command;
use crate::rules::key_table::{Connectivity, KeyTable};
use crate::rules::outcome::{Answered, PendingRequest};
use crate::rules::scope::Scope;
use crate::rules::throttle::Throttle;

/// The pause between the last keystroke in a field and the request.
pub(super) const TYPING: Duration = Duration::from_millis(120);

/// The pause before the keys are read again after a failure, if nothing else causes a read.
const RETRY: Duration = Duration::from_secs(2);

/// How many keys are read at first: more than a screen shows, but few enough to arrive soon.
const FIRST_KEYS: i64 = 1000;

/// The list of keys. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Keys {
    pub(crate) page: Page,
    /// The prefix, as it was typed.
    pub(crate) prefix: RwSignal<String>,
    /// The revision, as it was typed. Empty means the newest one.
    pub(crate) revision: RwSignal<String>,
    /// Whether the read may be serializable: one member answers from its own copy.
    pub(crate) serializable: RwSignal<bool>,
    /// The text to search for, as it was typed.
    pub(crate) search: RwSignal<String>,
    /// Whether values are searched, too.
    pub(crate) in_values: RwSignal<bool>,
    /// The visible rows: the first one, and how many.
    pub(crate) sight: RwSignal<(usize, usize)>,
    /// What the list shows.
    pub(crate) table: RwSignal<KeyTable>,
    /// The read that has no answer yet.
    pub(crate) waits: RwSignal<Option<PendingRequest>>,
    pub(super) work: StoredValue<Work, LocalStorage>,
}

/// The requests and timers that are under way.
pub(super) struct Work {
    /// Counts the searches: results of an older one are ignored.
    searches: u64,
    /// Counts the reads that were shown: answers that belong to an older one are ignored.
    pub(super) shown: u64,
    call: Option<CallId>,
    pub(super) watch: Option<WatchId>,
    /// Keys whose values were requested.
    pub(super) values: BTreeSet<Bytes>,
    read_timer: Option<TimeoutHandle>,
    pub(super) see_timer: Option<TimeoutHandle>,
    pub(super) draw_timer: Option<TimeoutHandle>,
    pub(super) draws: Throttle,
}

impl Keys {
    /// Reads all keys, and reads again whenever the user asks for others.
    pub(crate) fn open(page: Page) -> Self {
        let work = Work {
            searches: 0,
            shown: 0,
            call: None,
            watch: None,
            values: BTreeSet::new(),
            read_timer: None,
            see_timer: None,
            draw_timer: None,
            draws: Throttle::new(DRAW_MS),
        };
        let keys = Self {
            page,
            prefix: RwSignal::default(),
            revision: RwSignal::default(),
            serializable: RwSignal::default(),
            search: RwSignal::default(),
            in_values: RwSignal::default(),
            sight: RwSignal::default(),
            table: RwSignal::default(),
            waits: RwSignal::default(),
            work: StoredValue::new_local(work),
        };
        keys.follow();
        keys
    }

    /// Whether the page reaches a member, and whether there is a leader.
    pub(crate) fn touch(self) -> Connectivity {
        Connectivity { reached: self.page.reached.get(), led: self.page.led.get() }
    }

    /// The keys that the fields ask for.
    fn scope(self) -> Result<Scope, String> {
        Scope::parse(
            &self.prefix.get_untracked(),
            &self.revision.get_untracked(),
            self.serializable.get_untracked(),
        )
    }

    /// Reads again whenever the fields change, and when a failed read may succeed.
    fn follow(self) {
        Effect::new(move |before: Option<()>| {
            self.prefix.track();
            self.revision.track();
            self.serializable.track();
            if before.is_some() {
                if let Ok(scope) = self.scope() {
                    self.page.command.set(command::list(&scope));
                }
                self.read_after(TYPING);
            } else {
                self.read();
            }
        });
        Effect::new(move |before: Option<()>| {
            let (text, in_values) = (self.search.get(), self.in_values.get());
            if before.is_some() {
                self.table.update(|table| table.find(&text, in_values));
                self.search_values();
            }
        });
        Effect::new(move |_| {
            self.table.track();
            self.sight.track();
            self.see_soon();
        });
        let cluster = Memo::new(move |_| self.page.cluster_id());
        Effect::new(move |before: Option<Option<ClusterId>>| {
            let now = cluster.get();
            if before.flatten().is_some_and(|before| now != Some(before)) {
                self.forget();
            }
            now
        });
        Effect::new(move |_| {
            self.page.reroutes.track();
            self.page.led.track();
            let reads = self.work.with_value(|work| work.call.is_some());
            let again = self.table.with_untracked(|table| {
                // Another route leads to another member, which has a copy of its own.
                let own_copy = table.scope().is_some_and(|scope| scope.serializable);
                let lacks = !table.has_read() || table.error().is_some();
                own_copy || (lacks && !reads)
            });
            if again {
                self.read_after(Duration::ZERO);
            }
        });
    }

    /// Another cluster has taken the name. The keys that were read belong to the old one. So does
    /// the watch, whose start revision the new cluster may reach much later.
    fn forget(self) {
        self.unwatch();
        self.table.update(KeyTable::forget);
        self.read_after(Duration::ZERO);
    }

    pub(super) fn read_after(self, pause: Duration) {
        self.work.update_value(|work| {
            clear(&mut work.read_timer);
            work.read_timer = set_timeout_with_handle(move || self.read(), pause).ok();
        });
    }

    /// Reads the keys that the fields ask for. Until the answer comes, the watch keeps the old list
    /// up to date.
    pub(crate) fn read(self) {
        self.work.update_value(|work| clear(&mut work.read_timer));
        self.give_up_reading();
        let asked = self.scope();
        self.table.update(|table| {
            table.ask(asked.clone());
        });
        let Ok(scope) = asked else { return self.unwatch() };
        self.waits.set(Some(PendingRequest { what: scope.read(), since: time::now_ms() }));
        let request = Request::Range(scope.range(FIRST_KEYS));
        let call = self.page.call(&request, PATIENCE, move |answer| {
            self.work.update_value(|work| work.call = None);
            self.waits.set(None);
            match answer.result {
                Ok(response) => {
                    let answered = self.page.answered(&response, answer.millis);
                    if let Response::Range(page) = response {
                        self.show(scope, page, answered);
                    }
                }
                Err(error) => self.failed(&error),
            }
        });
        self.work.update_value(|work| work.call = Some(call));
    }

    fn give_up_reading(self) {
        if let Some(call) = self.work.try_update_value(|work| work.call.take()).flatten() {
            self.page.abandon(call);
        }
        if self.waits.with_untracked(Option::is_some) {
            self.waits.set(None);
        }
    }

    fn show(self, scope: Scope, page: RangeResponse, answered: Answered) {
        self.unwatch();
        self.work.update_value(|work| {
            work.shown += 1;
            work.values.clear();
        });
        let next = page.header.revision + 1;
        self.table.update(|table| table.read(scope.clone(), page, answered));
        if scope.revision.is_none() {
            let watch = self.page.watch(scope.watch(next), move |response| self.changed(response));
            self.work.update_value(|work| work.watch = Some(watch));
        }
        self.read_next();
        self.search_values();
    }

    /// Reads all values of the range once, and also shows the keys whose values contain the text.
    fn search_values(self) {
        let text = self.search.get_untracked();
        let search = self.work.try_update_value(|work| {
            work.searches += 1;
            work.searches
        });
        if text.is_empty() || !self.in_values.get_untracked() {
            return;
        }
        let is_last = move || self.work.with_value(|work| Some(work.searches) == search);
        spawn_local(async move {
            time::sleep(TYPING.as_millis() as u32).await;
            let scope = self.table.with_untracked(|table| table.scope().cloned());
            let Some(scope) = scope.filter(|_| is_last()) else { return };
            let range = RangeRequest { keys_only: false, ..scope.range(0) };
            let mut pages = Pages::new(self.page, range);
            // A failure ends the search: the keys that were found stay.
            while let Ok(Some(page)) = pages.next().await
                && is_last()
            {
                self.table.update(|table| {
                    if let Some(listing) = table.listing_mut() {
                        listing.found(&page.kvs);
                    }
                });
            }
        });
    }

    fn unwatch(self) {
        if let Some(watch) = self.work.try_update_value(|work| work.watch.take()).flatten() {
            self.page.unwatch(watch);
        }
    }

    /// Shows that a read has failed, and tries again if the error is temporary.
    pub(super) fn failed(self, error: &Error) {
        self.table.update(|table| table.failed(error.text()));
        if self.table.with_untracked(|table| !table.has_read()) {
            self.unwatch();
        }
        // Without a leader this would fail again. The keys are read once there is a leader.
        if may_pass(error) && self.page.led.get_untracked() {
            self.read_after(RETRY);
        }
    }
}

/// Stops a timer.
pub(super) fn clear(timer: &mut Option<TimeoutHandle>) {
    if let Some(timer) = timer.take() {
        timer.clear();
    }
}

/// Whether an error is temporary: the request may succeed later, without anyone changing it.
fn may_pass(error: &Error) -> bool {
    error.code() == api::Code::Unavailable
}

/// Milliseconds since the page was opened.
pub(super) fn now() -> u64 {
    time::now_ms() as u64
}
