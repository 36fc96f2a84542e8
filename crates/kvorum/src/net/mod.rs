//! Network code that the hub and the server share. A console is a client at the relay, such as the
//! page.
//!
//! ```text
//!            ┌ listen ┐  ┌─── origin ───┐
//!  browser ──┤ TCP or ├──┤ Host, Origin ├──► site           the page's files
//!  console ──┤ Unix   │  │              ├──► upgrade ─► socket ◄─Link─► relay
//!  etcdctl ──┤ socket │  │              ├──► services
//!            └────────┘  └──────────────┘
//! ```

pub(crate) mod bind;
pub(crate) mod callers;
pub(crate) mod calls;
pub(crate) mod connection;
pub(crate) mod descriptors;
pub(crate) mod embedded;
pub(crate) mod leader;
pub(crate) mod link;
pub(crate) mod listen;
pub(crate) mod meter;
pub(crate) mod origin;
mod ping;
pub(crate) mod queue;
pub(crate) mod rate_limit;
pub(crate) mod relay;
pub(crate) mod site;
pub(crate) mod socket;
pub(crate) mod stop;
pub(crate) mod task;
pub(crate) mod tls;
pub(crate) mod transport;
mod unix;
pub(crate) mod upgrade;
pub(crate) mod url;
