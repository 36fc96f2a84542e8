//! The revisioned store. It keeps every change of every key, each with its revision, until a
//! compaction.
//!
//! The crate is pure and deterministic: the same calls in the same order give the same answers,
//! events and hash on every member. It knows nothing of raft, members, clocks or files.
//!
//! ```text
//!  before the log          when a member applies an entry             reads
//!  check::request ──────►  Store::{put, compact}, WriteTxn            RangeCursor, …
//!                                        │
//!                          Watchers::step(&store) ──► (session, WatchResponse) …
//! ```
//!
//! # Revisions
//!
//! A new store is at revision 1; the first write makes 2. All changes of one request share one main
//! revision, and sub revisions number them in the order of its operations. A request that changes
//! nothing makes no revision.
//!
//! ```text
//!            revision   2       3       4       5       6
//!  key a                put ··· put ··· del ··········· put     create_revision 2,2,-,6
//!  key b                                ┆       put             version         1,2,0,1
//!                                       └ the next put after a deletion creates the key again
//! ```
//!
//! # Use
//!
//! * [`check::request`] validates a request before it is proposed.
//! * [`Store::put`], [`Store::compact`] and [`WriteTxn`] (deletions and transactions) apply writes.
//!   They are atomic: a request that is refused changes nothing.
//! * Requests that may affect many keys run in steps with a [`Budget`], so that they do not block
//!   others. [`Store::delete_range`], [`Store::txn`] and [`Store::range`] do everything at once.
//! * [`Store::grant`] and [`WriteTxn::revoke`] manage leases. The caller decides when one expires.
//! * [`Store::follow`] applies the history of another cluster, with its revisions.
//! * [`check::is_read_only`] finds the transactions that need no log, which [`TxnCursor`] runs.
//! * [`Watchers::request`] handles a client's watch requests. Call [`Watchers::changed`] after each
//!   write, and [`Watchers::step`] for the messages to send, again while it returns `more`.
//!   [`Watchers::hold`] pauses a slow session, and [`Watchers::end`] removes a session.
//!
//! Headers have only their `revision` set; the node adds cluster, member and term.
//!
//! ```
//! use api::kv::PutRequest;
//! use api::watch::{WatchCreateRequest, WatchRequest};
//! use mvcc::{Store, Watchers};
//!
//! let mut store = Store::new();
//! let mut watchers = Watchers::new(&store);
//! let key = api::Bytes::from_static(b"key1");
//! let create = WatchCreateRequest { key: key.clone(), ..Default::default() };
//! watchers.request(&store, 1, &WatchRequest::Create(create))?;
//!
//! let put = PutRequest { key, value: "value1".into(), ..Default::default() };
//! let response = store.put(&put)?;
//! assert_eq!(response.header.revision, 2);
//! watchers.changed(&store)?;
//!
//! let step = watchers.step(&store)?;
//! let [(1, created), (1, changed)] = &step.messages[..] else { panic!("expected 2 messages") };
//! assert!(created.created);
//! assert_eq!(changed.events[0].kv.value, "value1");
//! # Ok::<(), api::Error>(())
//! ```

#[cfg(test)]
#[macro_use]
extern crate portable_test;

pub mod base;
pub mod base_writer;
mod budget;
pub mod check;
mod compact;
mod counts;
mod dense_map;
mod divergence;
mod encode;
mod erasure;
mod follow;
mod hash;
pub mod history;
pub mod job;
mod key_range;
mod key_version;
mod layer;
mod lease;
mod lease_keys;
mod lease_list;
mod merge;
pub mod model;
mod overlap;
pub mod piece;
mod range;
mod range_map;
mod ranking;
mod reclaimable;
mod store;
pub mod sweep;
#[cfg(feature = "testing")]
pub mod testing;
mod tombstones;
mod txn;
mod watch;
mod write;

pub use budget::Budget;
pub use dense_map::DenseMap;
pub use hash::{Hash, HashCursor};
pub use history::HistoryCursor;
pub use key_range::KeyRange;
pub use key_version::{KeyVersion, Revision};
pub use layer::footprint;
pub use lease::LeaseKeysCursor;
pub use lease_list::LeaseList;
pub use range::RangeCursor;
pub use range_map::{RangeEnd, RangeMap};
pub use reclaimable::Reclaimable;
pub use store::{ChangeCounts, LayerSize, Store};
pub use tombstones::{TOMBSTONE_BYTES, Tombstones};
pub use txn::TxnCursor;
pub use watch::{Step, Watchers};
pub use write::WriteTxn;
