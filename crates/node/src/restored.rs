//! The directory of a new member that starts from a backup. On all members the backup counts as the
//! first log entry.

use api::history::StoredAuth;
use api::{Bytes, Message};
use mvcc::job::FIRST_GENERATION;
use raft::eraftpb::HardState;
use wal::Record;

use crate::applied_state::AppliedState;
use crate::auth::Users;
use crate::config::Config;
use crate::identity::{Names, Stored};
use crate::log::LogPosition;
use crate::slot;

/// The position of the log entry that the backup counts as.
const BACKUP: LogPosition = LogPosition { index: 1, term: 1 };

/// The applied state to save with the restored store, with the users and roles of the backup.
#[must_use]
pub fn applied_state(auth: StoredAuth) -> Bytes {
    AppliedState::restored(BACKUP, Users::restored(auth)).encode_to_vec().into()
}

/// The first records of the log. All members of a cluster must start from the same backup, so its
/// `digest` becomes a part of their token, and members with another backup are refused.
#[must_use]
pub fn records(config: &Config, digest: u64) -> Vec<Record> {
    let hard_state = HardState { term: BACKUP.term, commit: BACKUP.index, ..HardState::default() };
    let stored = Stored { generation: FIRST_GENERATION, anchor: BACKUP };
    let token = format!("{} from backup {digest:016x}", config.token);
    let names = Names::new(&Config { token, ..config.clone() });
    vec![
        Record::Reset { index: BACKUP.index + 1 },
        slot::record(slot::IDENTITY, names.encode_to_vec()),
        slot::record(slot::HARD_STATE, hard_state.encode_to_vec()),
        slot::record(slot::STORED, stored.encode_to_vec()),
    ]
}
