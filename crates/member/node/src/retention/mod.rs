//! The part of a sleeping member's [`Retention`] that the log has no record of: the limit in bytes,
//! and the *listings* (reads of a range in pages) and [paused watches](self::paused_watches) that
//! hold compactions back.
//!
//! A page belongs to a listing if its request has a revision. The listing holds that revision until
//! the request that continues it, and so to its end. A client that begins with the revision -1, the
//! newest, promises to end its listing. Any other page holds only for a few writes.

pub(crate) mod paused_watches;

use api::kv::{RangeRequest, RangeResponse};
use mvcc::Store;

use crate::retention::paused_watches::PausedWatches;
use crate::rng::fingerprint;

/// The most listings that hold history, and the time for which each waits for its next request.
const LISTINGS_MAX: usize = 256;
const LISTING_IDLE_MS: u64 = 300_000;

/// Without that promise, a page holds for so many bytes of writes, and so many times its size.
const HOLD_BYTES: u64 = 1024 * 1024;
const HOLD_PAGES: u64 = 4;

struct Listing {
    revision: i64,
    /// The [`fingerprint`] of the last key that was returned.
    last_key: u64,
    /// The wall time, and without the promise the count of written bytes, at which the hold ends.
    expires_at: u64,
    last_byte: Option<u64>,
}

/// The history that a sleeping member keeps. It compacts at whichever limit comes first; 0 sets no
/// limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// A revision stays readable for this long after the next one, and at most for twice as long.
    pub ms: u64,
    /// The number of revisions that stay readable. There may be a tenth more.
    pub revisions: i64,
    /// The bytes of writes that stay readable. There may be twice as many.
    pub bytes: u64,
    /// The bytes of writes that stay beyond these limits for a watch that its client has paused.
    pub watched_bytes: u64,
    /// Whether a store whose quota or disk is full gives up history before these limits.
    pub yields_to_quota: bool,
    /// The revision whose changes, and all later ones, stay beyond these limits; or 0. Only
    /// `yields_to_quota` and a client's compaction ignore it.
    pub kept_from: i64,
}

#[derive(Default)]
pub(crate) struct Retained {
    listings: Vec<Listing>,
    pub(crate) watches: PausedWatches,
    /// The count of written bytes at which the limit is next reached.
    next_bytes: Option<u64>,
    /// The newest revision when the limit was last reached.
    mark: Option<i64>,
    /// The revision before which the history exceeds the limit in bytes.
    pub(crate) excess: i64,
}

impl Retained {
    /// The oldest revision at which a further page may be read, or that a paused watch needs.
    pub(crate) fn oldest_held(&self) -> i64 {
        let listed = self.listings.iter().map(|listing| listing.revision);
        listed.chain(self.watches.holds().map(|hold| hold.revision)).min().unwrap_or(i64::MAX)
    }

    /// The wall time until which a compaction by age at this revision has to wait.
    pub(crate) fn held_until(&self, revision: i64) -> u64 {
        let holds = |it: &&Listing| it.revision < revision && it.last_byte.is_none();
        let listed = self.listings.iter().filter(holds).map(|it| it.expires_at);
        let watched = self.watches.holds().filter(|hold| hold.revision < revision);
        listed.chain(watched.map(|hold| hold.expires_at)).max().unwrap_or(0)
    }

    pub(crate) fn record_page(
        &mut self,
        request: &RangeRequest,
        page: &RangeResponse,
        store: &Store,
        now: u64,
    ) {
        if request.revision == 0 {
            return;
        }
        let revision = if request.revision > 0 { request.revision } else { page.header.revision };
        // The next page begins behind the last key. In descending order, it ends before that key.
        let before = request.key.strip_suffix(&[0]).unwrap_or_default();
        let keys = [fingerprint(before), fingerprint(&request.range_end)];
        let is_continued = |it: &Listing| it.revision == revision && keys.contains(&it.last_key);
        let has_promise = |it: &Listing| is_continued(it) && it.last_byte.is_none();
        let is_promised = request.revision < 0 || self.listings.iter().any(has_promise);
        // Listings at the same key cannot be told apart, so the stronger hold stays.
        let weaker = self.listings.iter().position(|it| is_continued(it) && !has_promise(it));
        if let Some(index) = weaker.or_else(|| self.listings.iter().position(is_continued)) {
            self.listings.remove(index);
        }
        let Some(last) = page.kvs.last().filter(|_| page.more) else { return };
        if self.listings.len() == LISTINGS_MAX {
            self.listings.remove(0);
        }
        let last_key = fingerprint(&last.key);
        let expires_at = now + LISTING_IDLE_MS;
        let bytes: usize = page.kvs.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
        let last_byte =
            (!is_promised).then(|| store.changes().bytes + HOLD_BYTES + HOLD_PAGES * bytes as u64);
        self.listings.push(Listing { revision, last_key, expires_at, last_byte });
    }

    /// Counts the writes since the last call, and ends the listings that may hold no longer.
    pub(crate) fn update(&mut self, limit: Retention, store: &Store, has_room: bool, now: u64) {
        let oldest = store.compact_revision().max(1);
        let newest = store.revision();
        let written = store.changes().bytes;
        let lasts =
            |it: &Listing| now < it.expires_at && it.last_byte.is_none_or(|last| written <= last);
        self.listings.retain(|it| has_room && lasts(it) && it.revision >= oldest);
        if limit.bytes == 0 {
            return;
        }
        // The first limit is a multiple of the step in the store's size, so that many short runs
        // reach it, too.
        let first = limit.bytes - store.base().map_or(0, |base| base.summary().bytes) % limit.bytes;
        if written >= *self.next_bytes.get_or_insert(first) {
            self.next_bytes = Some(written + limit.bytes);
            self.excess = self.mark.replace(newest).unwrap_or(oldest.midpoint(newest));
        }
    }
}
