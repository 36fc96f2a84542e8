//! What Kubernetes keeps in etcd: where its objects are, and how kubectl prints them.
//!
//! ```text
//!  a key   ──► Place
//!  a value ──► Object::read ──► JSON ─┬─► yaml, json, columns
//!                   ▲                 └─► into_manifest: what `kubectl apply` accepts
//!                 table
//! ```

mod columns;
mod convert;
mod floats;
mod keys;
mod manifest;
mod object;
mod print;
mod protobuf;
mod selector;
mod table;

pub use columns::{Column, columns};
pub use keys::{Place, Resource};
pub use manifest::Manifest;
pub use object::{Object, Unreadable};
pub use print::{json, yaml};
pub use selector::Selector;
pub use table::release;
