//! The directory of a new member that starts from a backup. On all members the backup counts as the
//! first log entry.

use api::history::{GrantedLease, StoredAuth};
use api::{Bytes, Message};
use mvcc::LeaseList;
use mvcc::base::Summary;
use mvcc::job::FIRST_GENERATION;
use raft::eraftpb::HardState;
use wal::Record;

use crate::auth::Users;
use crate::consensus::log::LogPosition;
use crate::formation::beginning::FROM_BACKUP;
pub use crate::formation::beginning::digest_in;
use crate::host::config::Config;
use crate::identity::{DirectoryOwner, Names, Stored, owner};
use crate::slot;
use crate::state::applied_state::AppliedState;
use crate::state::followed::Followed;

/// The position of the log entry that the backup counts as.
const BACKUP: LogPosition = LogPosition { index: 1, term: 1 };

/// Whether a directory has neither a cluster nor a store, so that a restore loses nothing. Its
/// member has never started, or has only waited for the other initial members.
#[must_use]
pub fn is_blank(recovered: &wal::Recovered) -> bool {
    let is_unformed = |owner: DirectoryOwner| !owner.has_formed && !owner.has_joined;
    recovered.slots.is_empty()
        || !recovered.slots.contains_key(&slot::STORED)
            && owner(recovered).is_ok_and(|owner| owner.is_some_and(is_unformed))
}

/// The applied state to save with the restored store, with the users and roles of the backup.
#[must_use]
pub fn applied_state(auth: StoredAuth) -> Bytes {
    AppliedState::restored(BACKUP, Users::restored(auth)).encode_to_vec().into()
}

/// The leases and the applied state to save with the restored store. If the member `sleeps`, leases
/// keep the deadlines that the backup has, so that no key outlives its `ttl`.
#[must_use]
pub fn leases_and_state(
    mut leases: Vec<GrantedLease>,
    auth: StoredAuth,
    sleeps: bool,
) -> (LeaseList, Bytes) {
    api::sort::by_key(&mut leases, |lease| lease.id);
    leases.dedup_by_key(|lease| lease.id);
    if !sleeps {
        leases.iter_mut().for_each(|lease| lease.deadline_ms = 0);
    }
    let mut state = AppliedState::restored(BACKUP, Users::restored(auth));
    let deadlines = leases.iter().map(|lease| (lease.id, lease.deadline_ms));
    state.set_deadlines(leases.iter().map(|lease| lease.id), deadlines.filter(|(_, at)| *at > 0));
    (LeaseList::restored(&leases), state.encode_to_vec().into())
}

/// The users and roles in a store's file, for a backup of that file.
///
/// # Errors
/// Fails if its state cannot be read, or if it is that of a replica whose history has a gap.
pub fn auth_in(summary: &Summary) -> Result<StoredAuth, String> {
    let state = AppliedState::of(summary).map_err(|error| error.to_string())?;
    if state.followed.is_some_and(Followed::is_incomplete) {
        return Err("it is the database of a replica that has not loaded all keys".into());
    }
    Ok(state.into_parts().1.stored())
}

/// The first records of the log. All members of a cluster must start from the same backup, so its
/// `digest` becomes a part of their token, and members with another backup are refused.
#[must_use]
pub fn records(config: &Config, digest: u64) -> Vec<Record> {
    let hard_state = HardState { term: BACKUP.term, commit: BACKUP.index, ..HardState::default() };
    let stored = Stored { generation: FIRST_GENERATION, anchor: BACKUP };
    let token = format!("{}{FROM_BACKUP}{digest:016x}", config.token);
    let names = Names::new(&Config { token, ..config.clone() });
    vec![
        Record::Reset { index: BACKUP.index + 1 },
        slot::record(slot::IDENTITY, names.encode_to_vec()),
        slot::record(slot::HARD_STATE, hard_state.encode_to_vec()),
        slot::record(slot::STORED, stored.encode_to_vec()),
    ]
}
