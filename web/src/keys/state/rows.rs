//! Keeps the list of keys up to date: reads the rest of the keys, applies the changes that the
//! watch reports, and reads the values of visible rows.

use std::time::Duration;

use api::kv::{RangeRequest, RangeResponse};
use api::session::{RangePartRequest, Request, Response};
use api::watch::WatchResponse;
use api::{Bytes, Error};
use leptos::prelude::*;

use crate::keys::rules::key_table::KeyTable;
use crate::keys::state::list::{DEBOUNCE, Keys, clear};
use crate::page::state::connection::{TIMEOUTS, now, unexpected_response};

/// The minimum interval between two redraws of the list.
pub(crate) const DRAW_INTERVAL_MS: u64 = 100;

/// The delay before values are read, so that rows that only scroll past cause no reads.
const VALUE_READ_DELAY: Duration = Duration::from_millis(40);

impl Keys {
    pub(crate) fn handle_watch_response(self, response: WatchResponse) {
        if response.canceled {
            // A compaction or an ended token has canceled the watch. The rows stay until a new read
            // replaces them, or is refused.
            self.tasks.update_value(|tasks| tasks.watch = None);
            self.read_after(DEBOUNCE);
        } else if !response.events.is_empty() {
            self.table.update_untracked(|table| table.apply(response.events));
            self.draw();
        }
    }

    /// Draws the changes, now or soon.
    fn draw(self) {
        let wait = self.tasks.with_value(|tasks| tasks.draws.remaining_ms(now()));
        if wait == 0 {
            self.tasks.update_value(|tasks| {
                tasks.draws.record(now());
                clear(&mut tasks.draw_timer);
            });
            self.table.notify();
        } else {
            self.tasks.update_value(|tasks| {
                let pause = Duration::from_millis(wait);
                let timer = || self.connection.after(pause, move || self.draw_on_timer());
                tasks.draw_timer = tasks.draw_timer.take().or_else(timer);
            });
        }
    }

    fn draw_on_timer(self) {
        self.tasks.update_value(|tasks| tasks.draw_timer = None);
        self.draw();
    }

    /// Reads the remaining keys, part by part.
    pub(crate) fn read_next(self) {
        let next_part = self.table.with_untracked(KeyTable::next_read);
        let Some((scope, from, revision)) = next_part else { return };
        let range = RangeRequest { key: from, revision, ..scope.range(0) };
        let listing_number = self.tasks.with_value(|tasks| tasks.listing_number);
        let part = Request::RangePart(RangePartRequest { range });
        self.connection.call(&part, TIMEOUTS, move |answer| {
            if self.tasks.with_value(|tasks| tasks.listing_number) != listing_number {
                return;
            }
            match answer.result {
                Ok(Response::RangePart(part)) => {
                    let next = Some(part.next).filter(|next| !next.is_empty());
                    self.table.update_untracked(|table| table.add_part(part.kvs, next));
                    self.draw();
                    self.read_next();
                }
                // The revision being listed was compacted, so restart at the newest revision.
                Err(Error::Compacted) if scope.revision.is_none() => self.read_after(DEBOUNCE),
                Err(error) => self.handle_read_error(&error),
                Ok(_) => {}
            }
        });
    }

    /// Records which rows are visible after the user has scrolled.
    pub(crate) fn scrolled(self, viewport: (usize, usize)) {
        if self.viewport.get_untracked() != viewport {
            self.table.update_untracked(|table| {
                if let Some(listing) = table.listing_mut() {
                    listing.clear_highlights();
                }
            });
            self.viewport.set(viewport);
        }
    }

    pub(crate) fn schedule_value_reads(self) {
        self.tasks.update_value(|tasks| {
            let on_timer = move || {
                self.tasks.update_value(|tasks| tasks.value_timer = None);
                self.read_visible_values();
            };
            let timer = || self.connection.after(VALUE_READ_DELAY, on_timer);
            tasks.value_timer = tasks.value_timer.take().or_else(timer);
        });
    }

    /// Reads the values of the visible rows, one request each, because together they may exceed the
    /// size limit of a response. The reads are serializable: the member that has listed the keys
    /// also has their values, and need not ask the leader.
    fn read_visible_values(self) {
        let (from, count) = self.viewport.get_untracked();
        let missing = self.table.try_update_untracked(|table| {
            let listing = table.listing_mut()?;
            let rows = listing.tree().window(from, count);
            Some(listing.keys_without_values(&rows))
        });
        let revision = self
            .table
            .with_untracked(|table| table.scope().and_then(|scope| scope.revision))
            .unwrap_or(0);
        for key in missing.flatten().unwrap_or_default() {
            let is_new = self.tasks.try_update_value(|tasks| tasks.values.insert(key.clone()));
            if is_new == Some(true) {
                self.read_value(key, revision);
            }
        }
    }

    fn read_value(self, key: Bytes, revision: i64) {
        let request =
            RangeRequest { key: key.clone(), revision, serializable: true, ..<_>::default() };
        let listing_number = self.tasks.with_value(|tasks| tasks.listing_number);
        self.connection.unobserved().call(&Request::Range(request), TIMEOUTS, move |answer| {
            if self.tasks.with_value(|tasks| tasks.listing_number) != listing_number {
                return;
            }
            let kvs = match answer.result {
                Ok(Response::Range(RangeResponse { kvs, .. })) => kvs,
                // The key stays in `values`, so that only the next listing reads it again.
                Ok(_) => return self.handle_read_error(&unexpected_response()),
                Err(error) => return self.handle_read_error(&error),
            };
            self.tasks.update_value(|tasks| {
                tasks.values.remove(&key);
            });
            self.table.update_untracked(|table| {
                if let (Some(listing), Some(kv)) = (table.listing_mut(), kvs.first()) {
                    listing.set_value(kv, false);
                }
            });
            self.draw();
        });
    }
}
