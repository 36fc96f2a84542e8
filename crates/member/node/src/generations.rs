//! The *generations* of the store's file. Jobs write the next one, as a copy of the current one or
//! from a snapshot.

use mvcc::job::Source;

/// The state of the next generation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Next {
    /// There is no next generation.
    #[default]
    None,
    /// The next generation is being filled, either with a peer's snapshot or with a copy of the
    /// current generation.
    Filling(Source),
    /// The next generation is a complete copy of the current one.
    Copied,
    /// The next generation is complete. It becomes current once this batch of log records is
    /// durable.
    Recorded { batch: u64 },
}

/// The kind of a job, without its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JobKind {
    Flush,
    Purge,
    Begin(Source),
    Fill,
    Copy,
    Finish(Source),
    Switch,
    Abandon,
}
