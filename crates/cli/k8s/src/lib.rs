//! What Kubernetes keeps in etcd: where its objects are, and how kubectl prints them.
//!
//! ```text
//!  a key   ──► KeyPath
//!  a value ──► Reader: decrypts, and converts YAML and CBOR
//!                 ▼
//!              Object::read ──► JSON ─┬─► yaml, json, columns
//!                   ▲                 └─► into_manifest: what `kubectl apply` accepts
//!                 table
//!                   ▼
//!  a value ◄──── encode ◄───── JSON
//! ```

mod cbor;
mod columns;
mod consequences;
mod convert;
mod encode;
mod encryption;
mod jsonpath;
mod keys;
mod manifest;
mod object;
mod print;
mod protobuf;
mod reader;
mod selector;
mod table;
pub mod time;

pub use columns::{Column, columns};
pub use encode::{Unwritable, encode};
pub use jsonpath::JsonPath;
pub use keys::{KeyPath, Resource};
pub use manifest::Manifest;
pub use object::{KeyProblem, Object, Unreadable};
pub use print::{json, yaml};
pub use reader::Reader;
pub use selector::Selector;
pub use table::release;
