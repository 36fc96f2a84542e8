//! Checks that two directories begin alike: both empty, or both with the same
//! [backup](crate::directories::restored). Otherwise their members would agree on a log, but differ
//! in data.

use api::Message;
use mvcc::Store;
use sha2::{Digest, Sha256};

use crate::auth::Users;

/// Precedes the digest of a backup's rows in the token of its cluster.
pub(crate) const FROM_BACKUP: &str = " from backup ";

/// The digest that a [restore](crate::restored::records) has put into a token.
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
    pub(crate) fn mismatch(self, cluster: Self, joins: bool) -> Option<Mismatch> {
        let same_rest = self.backup == cluster.backup || self.backup == 0 || cluster.backup == 0;
        let same_backup = digest_in(self.token) == digest_in(cluster.token) && same_rest;
        let cause = match (self.is_restored(), cluster.is_restored()) {
            _ if self.has_token_of(cluster) && same_rest => return None,
            (false, _) if joins => return None,
            (false, true) => {
                let text = "its directory is empty, and the cluster begins with a backup. Restore \
                            that backup there, too, or start it with --initial-cluster-state \
                            existing once the cluster runs";
                return Some(Mismatch::Backup(text.into()));
            }
            (true, false) => "its directory was restored from a backup, and the cluster was not",
            (true, true) if !same_backup => {
                "its directory was restored from another backup than the cluster, or with another \
                 --bump-revision"
            }
            _ => return Some(Mismatch::Token),
        };
        Some(Mismatch::Backup(format!(
            "{cause}. To replace a member, remove it, add it again, and start it with an empty \
             directory. To go back to a backup, stop all members, and restore the same one on each"
        )))
    }
}

/// Why two directories do not begin alike.
pub(crate) enum Mismatch {
    /// They are meant for different clusters, by name or token.
    Token,
    /// They do not hold the same backup; the text says what to do.
    Backup(String),
}

impl Mismatch {
    /// The cause and the remedy, for the user.
    pub(crate) fn into_text(self) -> String {
        let token =
            "its cluster has another name or token; start it with this cluster's name and token";
        match self {
            Self::Token => token.into(),
            Self::Backup(text) => text,
        }
    }
}
