//! The jobs that change a store's base (its part on disk). They run alongside reads and writes.
//!
//! One job runs at a time. A *generation* is a base in a file of its own. The next generation is
//! filled while the current one is in use, and then replaces it. In this way a member receives a
//! peer's snapshot, and returns free space to the file system.
//!
//! ```text
//!  current   ──Flush─Purge──Flush────────Flush─Flush─────────►  removed
//!                                          │     │  every flush is written to both
//!  next               Begin──Copy──Copy────┴─────┴──Copy──Finish──Switch──Flush─►
//!  next (a peer's)    Begin──Fill──Fill──Fill──────────── Finish──Switch──►
//! ```

use api::Bytes;

use crate::base::{SharedBase, Summary};
use crate::base_writer::FrozenLayer;

/// The number of a store's first generation.
pub const FIRST_GENERATION: u64 = 1;

/// A job for the worker that owns the store's files.
#[derive(Clone, Debug)]
pub enum Job {
    /// Write frozen in-memory changes to the current generation, which is created if necessary.
    Flush {
        /// The number of the current generation.
        generation: u64,
        /// The layer to flush.
        layer: FrozenLayer,
    },
    /// Remove some of the versions that compactions made unreachable.
    Purge,
    /// Begin to fill the next generation.
    Begin {
        /// The number of the next generation.
        generation: u64,
        /// The source of the generation's data.
        from: Source,
    },
    /// Add a chunk of a peer's snapshot to the next generation.
    Fill(Bytes),
    /// Copy a part of the current generation to the next one.
    Copy,
    /// Check the next generation, which now has all its data, and make it durable.
    Finish {
        /// The metadata of a peer's snapshot; `None` for a copy of the current generation.
        summary: Option<Summary>,
    },
    /// Make the next generation the current one, and remove the old one.
    Switch,
    /// Remove the next generation without using it.
    Abandon,
}

/// The source of a new generation's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The current generation, with the layers that are flushed meanwhile.
    Local,
    /// A peer's snapshot.
    Peer,
}

/// The result of a job.
#[derive(Clone, Debug)]
pub enum Done {
    /// The current generation, after a flush or a purge. It is durable.
    Base(SharedBase),
    /// The next generation was created, or a chunk of the snapshot was added to it.
    Ready,
    /// A part of the current generation was copied.
    Copied {
        /// Whether the copy is complete.
        all: bool,
    },
    /// The next generation, complete and durable.
    Finished(SharedBase),
    /// The snapshot is invalid, for this reason. The next generation is removed.
    Refused(String),
    /// A `Switch` or an `Abandon` is complete.
    Settled,
    /// The disk is full. The current generation is unchanged, and the job can be tried again later.
    /// If the job was writing the next generation, that generation is removed.
    NoSpace {
        /// The I/O error, as text.
        why: String,
        /// A new view of the current generation, if the worker has released the space that it
        /// reserves there for a full disk. The space is free only once all older views are dropped.
        base: Option<SharedBase>,
    },
}

impl Done {
    /// Whether the job has done what it was asked to.
    #[must_use]
    pub const fn is_success(&self) -> bool {
        !matches!(self, Self::NoSpace { .. } | Self::Refused(_))
    }
}
