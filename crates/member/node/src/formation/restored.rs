//! The directory of a new member that starts from a backup. On all members the backup counts as the
//! first log entry.

use api::history::{GrantedLease, StoredAuth};
use api::{Bytes, Message};
use mvcc::base::Summary;
use mvcc::job::FIRST_GENERATION;
use mvcc::{LeaseList, Store};
use raft::eraftpb::HardState;
use sha2::{Digest, Sha256};
use wal::Record;

use crate::auth::Users;
use crate::config::Config;
use crate::consensus::log::LogPosition;
use crate::local::slot;
use crate::peers::identity::{Names, Stored};
use crate::state::applied_state::AppliedState;
use crate::state::followed::Followed;

/// The position of the log entry that the backup counts as.
const BACKUP: LogPosition = LogPosition { index: 1, term: 1 };

/// Precedes the digest of a backup's rows in the token of its cluster.
const FROM_BACKUP: &str = " from backup ";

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

/// The digest that [`records`] has put into a token.
#[must_use]
pub fn digest_in(token: &str) -> Option<u64> {
    u64::from_str_radix(token.rsplit_once(FROM_BACKUP)?.1, 16).ok()
}

/// A digest of all that a restored store holds besides its rows. It is never 0.
pub(crate) fn digest_of_rest(store: &Store, users: &Users) -> u64 {
    let mut hash = Sha256::new();
    for (first, second) in
        [(store.revision(), store.compact_revision())].into_iter().chain(store.leases())
    {
        hash.update(first.to_be_bytes());
        hash.update(second.to_be_bytes());
    }
    hash.update(users.stored().encode_to_vec());
    first_u64(hash).max(1)
}

pub(crate) fn first_u64(hash: Sha256) -> u64 {
    u64::from_be_bytes(*hash.finalize().first_chunk().expect("SHA-256 gives 32 bytes"))
}

/// What a log begins with: nothing, or a backup. Two logs match at index 1 and term 1 whatever that
/// entry is, so raft cannot tell them apart.
#[derive(Clone, Copy)]
pub(crate) struct Beginning<'a> {
    pub(crate) token: &'a str,
    /// The result of [`digest_of_rest`]; 0 without a backup, or if an earlier release has not said.
    pub(crate) backup: u64,
}

impl Beginning<'_> {
    /// Whether the tokens are equal, or name the same backup. etcd ignores the token with which a
    /// restored member is started, so the members of one cluster may have different ones.
    pub(crate) fn has_token_of(self, other: Self) -> bool {
        self.token == other.token
            || digest_in(self.token).is_some_and(|digest| Some(digest) == digest_in(other.token))
    }

    fn is_restored(self) -> bool {
        self.backup != 0 || digest_in(self.token).is_some()
    }

    /// Why a directory with this beginning cannot be a member of a cluster with that one, and what
    /// to do. An empty directory that `joins` takes any beginning.
    pub(crate) fn mismatch(self, cluster: Self, joins: bool) -> Option<String> {
        let same_rest = self.backup == cluster.backup || self.backup == 0 || cluster.backup == 0;
        let same_backup = digest_in(self.token) == digest_in(cluster.token) && same_rest;
        let cause = match (self.is_restored(), cluster.is_restored()) {
            _ if self.has_token_of(cluster) && same_rest => return None,
            (false, _) if joins => return None,
            (false, true) => {
                let text = "its directory is empty, and the cluster begins with a backup. Restore \
                            that backup there, too, or start it with --initial-cluster-state \
                            existing once the cluster runs";
                return Some(text.into());
            }
            (true, false) => "its directory was restored from a backup, and the cluster was not",
            (true, true) if !same_backup => {
                "its directory was restored from another backup than the cluster, or with another \
                 --bump-revision"
            }
            _ => return Some(ANOTHER_TOKEN.into()),
        };
        Some(format!(
            "{cause}. To replace a member, remove it, add it again, and start it with an empty \
             directory. To go back to a backup, stop all members, and restore the same one on each"
        ))
    }
}

pub(crate) const ANOTHER_TOKEN: &str =
    "its cluster has another name or token; start it with this cluster's name and token";
