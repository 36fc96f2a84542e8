//! The state of a replica: which cluster it follows. This is part of the replicated state.
//!
//! While a cluster follows another one, its store changes only by [`Request::Follow`]. The sidecar
//! forwards the writes of clients to the followed cluster.

use api::follow::{FollowRequest, OutOfBand};
use api::session::Request;
use api::{Code, Error, Message, Result};

/// The followed cluster.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Followed {
    /// The followed cluster's id; 0 if this cluster has never followed one.
    #[prost(uint64, tag = "1")]
    pub(crate) cluster: u64,
    /// Whether this cluster has stopped following it.
    #[prost(bool, tag = "2")]
    finished: bool,
    /// Whether a part of its history is still missing here.
    #[prost(bool, tag = "3")]
    incomplete: bool,
    /// Whether a cutover has begun, and has neither completed nor been undone.
    #[prost(bool, tag = "4")]
    pub(crate) is_finishing: bool,
    /// A revision at which the store was found to differ from that of the followed cluster, or 0.
    #[prost(int64, tag = "5")]
    pub(crate) differs_at: i64,
    /// A fingerprint of the prefix whose keys are followed; `None` if it is not recorded yet.
    #[prost(fixed64, optional, tag = "6")]
    pub(crate) prefix: Option<u64>,
}

impl Followed {
    /// A sample with all fields set.
    #[cfg(feature = "testing")]
    pub(crate) fn sample() -> Self {
        Self {
            cluster: 7,
            finished: true,
            incomplete: true,
            is_finishing: true,
            differs_at: 8,
            prefix: Some(9),
        }
    }

    pub(crate) fn is_following(self) -> bool {
        self.cluster != 0 && !self.finished
    }

    /// Whether this cluster follows another one now; `None` if it has never followed one.
    pub(crate) fn state(self) -> Option<bool> {
        (self.cluster != 0).then_some(!self.finished)
    }

    pub(crate) fn is_incomplete(self) -> bool {
        self.incomplete
    }

    /// Rejects reads while a part of the history is missing.
    fn check_read(self) -> Result<()> {
        match self.incomplete {
            true => Err(Error::Unavailable(format!(
                "kvorum: this cluster is still importing the data of cluster {:x}: try again soon",
                self.cluster
            ))),
            false => Ok(()),
        }
    }

    /// Rejects reads and watches of a store that differs from the followed cluster's.
    pub(crate) fn check_equal(self) -> Result<()> {
        match self.differs_at {
            0 => Ok(()),
            revision => Err(Error::Unavailable(format!(
                "kvorum: this replica differs from cluster {:x} at revision {revision}, and serves \
                 no clients: `kvorum ctl endpoint status` says what to do",
                self.cluster
            ))),
        }
    }

    /// Fails unless the store is complete, and not known to differ.
    pub(crate) fn check_serving(self) -> Result<()> {
        self.check_read().and(self.check_equal())
    }

    /// Refuses requests that would make the store differ from that of the followed cluster, and
    /// reads while a part of its history is missing.
    pub(crate) fn check(self, request: &Request) -> Result<()> {
        match request {
            Request::HistoryPart(part) if part.incomplete => return Ok(()),
            Request::Range(_)
            | Request::RangePart(_)
            | Request::HistoryPart(_)
            | Request::HashKv(_)
            | Request::LeaseTimeToLive(_) => return self.check_read(),
            Request::Txn(_) if request.is_read() => return self.check_read(),
            _ => {}
        }
        let is_write = match request {
            Request::Follow(_) | Request::Alarm(_) => false,
            Request::LeaseKeepAlive(_) => true,
            _ => request.is_change() && !request.changes_members(),
        };
        match self.is_following() && is_write {
            true => Err(refused(format!(
                "kvorum: this cluster follows cluster {:x}, and accepts no writes or logins: \
                 send them to that cluster, or to a member here that runs with --follow",
                self.cluster
            ))),
            false => Ok(()),
        }
    }

    /// Validates and records a part of the followed cluster's history. A cluster can start to
    /// follow only while it has no data (`is_fresh`).
    pub(crate) fn apply_part(&mut self, part: &FollowRequest, is_fresh: bool) -> Result<()> {
        if self.finished {
            // Use `Canceled`, which makes the sidecar stop following.
            return Err(Error::Other(
                Code::Canceled,
                "kvorum: this cluster has stopped following another one".into(),
            ));
        }
        if self.cluster == 0 && !is_fresh {
            return Err(refused(
                "kvorum: this cluster has data of its own. To follow another cluster, start with \
                 an empty data directory"
                    .into(),
            ));
        }
        if self.cluster != 0 && self.cluster != part.cluster {
            return Err(refused(format!(
                "kvorum: this cluster follows cluster {:x}, and the one at the given address is \
                 {:x}. Check each address of --follow. To follow that cluster instead, start \
                 with an empty data directory. If that cluster was restored, keep this directory: \
                 it may have the only copy of the later writes",
                self.cluster, part.cluster
            )));
        }
        let FollowRequest { cluster, finished, incomplete, .. } = *part;
        let mut next = Self { cluster, finished, ..*self };
        match part.out_of_band.as_deref().copied() {
            Some(OutOfBand { is_finishing, differs_at, prefix }) => {
                next.prefix = prefix.or(self.prefix);
                next.is_finishing = is_finishing.unwrap_or(self.is_finishing) && !finished;
                next.differs_at = differs_at.unwrap_or(self.differs_at);
            }
            None => {
                // Keep data that differs as it is: it may be the only good copy.
                self.check_equal()?;
                next.incomplete = incomplete;
            }
        }
        if finished {
            next.check_serving()?;
        }
        *self = next;
        Ok(())
    }
}

fn refused(text: String) -> Error {
    Error::Other(Code::FailedPrecondition, text)
}
