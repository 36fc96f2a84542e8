//! What Kubernetes keeps in etcd: where its objects are, and how kubectl prints them.
//!
//! ```text
//!  a key   ──► Place
//!  a value ──► Object::read ──► JSON ─┬─► yaml, json, columns
//!                   ▲                 └─► into_manifest: what `kubectl apply` accepts
//!                 table
//!                   ▼
//!  a value ◄──── encode ◄───── JSON
//! ```

mod columns;
mod consequences;
mod convert;
mod encode;
mod floats;
mod keys;
mod manifest;
mod object;
mod print;
mod protobuf;
mod selector;
mod table;
pub mod time;

pub use columns::{Column, columns};
pub use encode::{Unwritable, encode};
pub use keys::{Place, Resource};
pub use manifest::Manifest;
pub use object::{Object, Unreadable};
pub use print::{json, yaml};
pub use selector::Selector;
pub use table::release;
