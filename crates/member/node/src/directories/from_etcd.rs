//! Builds the data directory of a member that replaces an etcd member, from etcd's database and
//! etcd's log. The *base* is the on-disk store, and the *anchor* is the entry just before the log's
//! first.
//!
//! ```text
//!  etcd's database     up to entry 120, term 3    ──► the base, and the log's anchor
//!  etcd's log          121 … 130                  ──► 121 … 130, with the same terms
//!  etcd's members      ids, names                 ──► the list of initial members
//! ```
//!
//! So raft continues where etcd's raft has stopped. A single member commits the entries in its log,
//! and several members elect the one with the newest log. They need not vote on the initial
//! members, because each derives the list from the end of its log, and the cluster's id depends on
//! all that decides a majority. Members that were stopped before and after a change of members
//! therefore refuse each other, and at most one of the two groups has a majority.

use api::auth::{AuthUserAddRequest, AuthUserChangePasswordRequest};
use api::cluster::MemberUpdateRequest;
use api::history::StoredAuth;
use api::identity::{Formation, Incarnation, InitialMember, RaftId};
use api::maintenance::AlarmMember;
use api::session::Request;
use api::{Bytes, Message};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mvcc::job::FIRST_GENERATION;
use raft::eraftpb::{ConfChange, Entry, EntryType, HardState};
use sha2::{Digest, Sha256};
use wal::Record;

use crate::auth::{AuthInfo, Hashing, Users};
use crate::consensus::log::LogPosition;
use crate::consensus::request_id::RequestId;
use crate::host::config::Config;
use crate::identity::{Names, Stored};
use crate::slot;
use crate::state::alarms::Alarms;
use crate::state::applied_state::AppliedState;
use crate::state::command::Command;
use crate::state::membership::{ClusterMember, Members};

/// The initial feature level of a converted cluster: the first level that supports conversion. All
/// members must use the same one, whatever their builds.
const LEVEL: u32 = 4;

/// The beginning of the token of a converted cluster. etcd's cluster id follows.
const TOKEN_PREFIX: &str = "etcd ";

/// The members of an etcd cluster, and which of them is being converted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdCluster {
    /// The cluster's id.
    pub id: u64,
    /// The id of this member.
    pub me: u64,
    /// All members, sorted by id. This one has started, and no two have the same name.
    pub members: Vec<EtcdMember>,
}

/// A member of an etcd cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdMember {
    /// The member's id.
    pub id: u64,
    /// The member's name; empty if it has not started.
    pub name: String,
    /// The member's addresses for its peers.
    pub peer_urls: Vec<String>,
    /// Whether the member has no vote.
    pub is_learner: bool,
}

impl EtcdMember {
    /// Whether the member has joined the cluster, and so has a data directory.
    #[must_use]
    pub fn is_started(&self) -> bool {
        !self.name.is_empty()
    }
}

/// The raft state of a stopped etcd member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EtcdState {
    /// Index and term of the last entry that its database holds.
    pub applied: (u64, u64),
    /// The last entry that is known to be committed.
    pub commit: u64,
    /// raft's term.
    pub term: u64,
}

/// An entry of etcd's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdEntry {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// The effect of the entry.
    pub change: EtcdChange,
}

/// The effect of an entry of etcd's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EtcdChange {
    /// No effect, or one that [`EtcdCluster::members`] includes.
    Nothing,
    /// A change of the store, of users or of alarms.
    Command(EtcdCommand),
    /// A change of a member's peer URLs. It goes through the log, because the cluster's id does not
    /// depend on them.
    PeerUrls {
        /// etcd's id of the member.
        member: u64,
        /// The new peer URLs.
        peer_urls: Vec<String>,
    },
}

/// A command in etcd's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdCommand {
    /// The operation. Passwords are as in etcd's log.
    pub request: Request,
    /// The user who sent the request; empty without a login.
    pub user: String,
    /// The auth revision at which the user's permissions were checked.
    pub auth_revision: u64,
}

/// etcd's ids of the initial members, if this log belongs to a converted cluster.
#[must_use]
pub fn converted_members(recovered: &wal::Recovered) -> Option<Vec<u64>> {
    let names = Names::decode(&**recovered.slots.get(&slot::IDENTITY)?).ok()?;
    let formation = names.formation.filter(is_converted)?;
    Some(formation.members.iter().map(|member| member.incarnation.0 as u64).collect())
}

/// The id of the etcd cluster in the token of a converted cluster.
#[must_use]
pub fn etcd_cluster_in(token: &str) -> Option<u64> {
    u64::from_str_radix(token.strip_prefix(TOKEN_PREFIX)?, 16).ok()
}

/// Whether a batch has a write that etcd's files lack: one that a member of Kvorum has proposed, or
/// a snapshot.
#[must_use]
pub fn has_new_write(batch: &wal::Batch) -> bool {
    batch.records.iter().any(|record| match record {
        Record::Append { payload, .. } => is_new_write(payload),
        Record::Reset { .. } => true,
        Record::Set { .. } | Record::Cut { .. } => false,
    })
}

/// The index of the anchor of a log that has no [new write](has_new_write). If that differs from
/// the anchor after the import, such a write may have been cut off.
#[must_use]
pub fn anchor_if_unwritten(recovered: &wal::Recovered) -> Option<u64> {
    let stored = Stored::decode(&**recovered.slots.get(&slot::STORED)?).ok()?;
    let is_written = recovered.entries.iter().any(|(_, payload)| is_new_write(payload));
    (!is_written).then_some(stored.anchor.index)
}

fn is_new_write(payload: &Bytes) -> bool {
    let command = Entry::decode(payload.clone()).ok().and_then(|entry| match entry.entry_type() {
        EntryType::EntryNormal => Command::decode(&entry.data).ok(),
        _ => Command::decode(&ConfChange::decode(&*entry.data).ok()?.context).ok(),
    });
    command.is_some_and(|Command { id, request, .. }| {
        id.raft != RaftId(0) && request.is_change() && !matches!(request, Request::Authenticate(_))
    })
}

/// Whether a cluster was converted from etcd's data directories.
pub(crate) fn is_converted(formation: &Formation) -> bool {
    formation.token.starts_with(TOKEN_PREFIX)
}

impl EtcdCluster {
    /// The list of initial members. Each incarnation (the id of a data directory) is derived from
    /// etcd's ids, so that all members build the same list, and a copy of a directory is
    /// distinguished from the original.
    fn formation(&self) -> Formation {
        let started = self.members.iter().filter(|member| member.is_started());
        let mut members: Vec<_> = started.map(|member| self.initial_member(member)).collect();
        members.sort();
        let token = format!("{TOKEN_PREFIX}{:x}", self.id);
        Formation { token, members, level: LEVEL, ..Formation::default() }
    }

    fn initial_member(&self, member: &EtcdMember) -> InitialMember {
        InitialMember {
            name: member.name.clone(),
            incarnation: self.incarnation(member.id),
            peer_urls: member.peer_urls.clone(),
            key: None,
        }
    }

    /// The cluster's id is a hash of only the names and incarnations of the started members. So the
    /// incarnations also cover which members are learners, and which have not started.
    fn incarnation(&self, member: u64) -> Incarnation {
        let others = self.members.iter().filter(|member| member.is_learner || !member.is_started());
        let cluster = others.fold(self.id, |cluster, other| {
            u64::from_be_bytes(hash([cluster, other.id, other.is_learner.into()]))
        });
        Incarnation(u128::from(cluster) << 64 | u128::from(member))
    }

    fn raft_id(&self, member: &EtcdMember) -> RaftId {
        self.formation().raft_id(&self.initial_member(member))
    }

    fn members(&self) -> Members {
        let learners = self.members.iter().filter(|member| member.is_learner);
        let learners: Vec<_> = learners.map(|member| member.name.clone()).collect();
        let mut members = Members::formed(&self.formation(), &learners);
        for member in self.members.iter().filter(|member| !member.is_started()) {
            members.insert(ClusterMember {
                id: self.raft_id(member),
                peer_urls: member.peer_urls.clone(),
                learner: member.is_learner,
                votes: !member.is_learner,
                ..ClusterMember::default()
            });
        }
        members
    }

    /// The applied state for the base.
    #[must_use]
    pub fn applied_state(
        &self,
        state: EtcdState,
        auth: StoredAuth,
        alarms: Vec<AlarmMember>,
    ) -> Bytes {
        let applied_state = AppliedState {
            applied: state.anchor(),
            alarms: Alarms::from_list(alarms),
            users: Some(Users::restored(auth)),
            level: LEVEL,
            members: Some(self.members()),
            ..AppliedState::default()
        };
        applied_state.encode_to_vec().into()
    }

    /// The records for the log: etcd's entries that are not in its database, and then the member's
    /// identity, in one batch with the last entry.
    #[must_use]
    pub fn records(&self, config: &Config, state: EtcdState, log: Vec<EtcdEntry>) -> Vec<Record> {
        let anchor = state.anchor();
        let last =
            log.last().map_or(anchor, |last| LogPosition { index: last.index, term: last.term });
        // The votes in etcd's terms are not known, so a new term begins. Otherwise a second leader
        // could be elected in an old term, and write other entries with that term.
        let hard_state = HardState {
            term: state.term.max(last.term) + 1,
            commit: state.commit.clamp(anchor.index, last.index),
            ..HardState::default()
        };
        let stored = Stored { generation: FIRST_GENERATION, anchor };
        let formation = self.formation();
        let me = self.members.iter().find(|member| member.id == self.me);
        let names = Names {
            token: formation.token.clone(),
            name: me.map_or_else(|| config.name.clone(), |me| me.name.clone()),
            incarnation: self.incarnation(self.me),
            formation: Some(formation),
            ..Names::new(config)
        };
        let begin = [Record::Reset { index: anchor.index + 1 }];
        let entries = log.into_iter().map(|entry| self.entry(entry, config.logins.bcrypt_cost));
        let end = [
            slot::record(slot::IDENTITY, names.encode_to_vec()),
            slot::record(slot::HARD_STATE, hard_state.encode_to_vec()),
            slot::record(slot::STORED, stored.encode_to_vec()),
        ];
        begin.into_iter().chain(entries).chain(end).collect()
    }

    /// Converts an entry, with the same result on every member.
    fn entry(&self, entry: EtcdEntry, bcrypt_cost: u32) -> Record {
        let EtcdEntry { index, term, change } = entry;
        let encode = |request, auth| {
            // Use member id 0, which no member has, so that none takes the request for its own.
            let id = RequestId { raft: RaftId(0), nonce: 0, sequence: index };
            Command { id, auth: Some(auth), ..Command::new(request) }.encode()
        };
        let mut entry = Entry { index, term, ..Entry::default() };
        match change {
            EtcdChange::Nothing => {}
            EtcdChange::Command(command) => {
                let (request, auth) = command.convert([self.id, index, term], bcrypt_cost);
                entry.data = encode(request, auth).into();
            }
            EtcdChange::PeerUrls { member, peer_urls } => {
                if let Some(member) = self.members.iter().find(|known| known.id == member) {
                    let update = MemberUpdateRequest { id: self.raft_id(member).0, peer_urls };
                    let context = encode(update.into(), AuthInfo::member()).into();
                    let change = ConfChange { context, ..ConfChange::default() };
                    entry.set_entry_type(EntryType::EntryConfChange);
                    entry.data = change.encode_to_vec().into();
                }
            }
        }
        Record::Append { index, payload: entry.encode_to_vec().into() }
    }
}

impl EtcdCommand {
    /// The request and its user for the log. The salt of a password is derived from `unique`.
    fn convert(self, unique: [u64; 3], bcrypt_cost: u32) -> (Request, AuthInfo) {
        let Self { mut request, user, auth_revision } = self;
        if let Request::UserAdd(AuthUserAddRequest { password, hashed_password, .. })
        | Request::UserChangePassword(AuthUserChangePasswordRequest {
            password,
            hashed_password,
            ..
        }) = &mut request
        {
            *hashed_password = match hashed_password.is_empty() && !password.is_empty() {
                // etcd 3.4 logs the plain password, so hash it here.
                true => Hashing::hash_blocking(password, hash(unique), bcrypt_cost),
                false => from_base64(hashed_password),
            };
            password.clear();
        }
        let auth = match request {
            // Skip permission checks: etcd makes them before it logs these requests.
            Request::LeaseGrant(_) | Request::Compact(_) | Request::Alarm(_) => AuthInfo::member(),
            // Revision 0 means "not logged in", so use at least 1: etcd lets anyone revoke a lease
            // without keys.
            _ => AuthInfo { user, revision: auth_revision.max(1), member: false },
        };
        (request, auth)
    }
}

impl EtcdState {
    fn anchor(self) -> LogPosition {
        LogPosition { index: self.applied.0, term: self.applied.1 }
    }
}

/// The first bytes of the SHA-256 of these numbers.
fn hash<const BYTES: usize>(parts: [u64; 3]) -> [u8; BYTES] {
    let hash: [u8; 32] = Sha256::digest(parts.map(u64::to_be_bytes).as_flattened()).into();
    std::array::from_fn(|at| hash[at])
}

/// Decodes a password hash, which etcd's log stores in base64. An invalid hash becomes empty, which
/// matches no password.
fn from_base64(hash: &str) -> String {
    let hash = STANDARD.decode(hash).ok().and_then(|hash| String::from_utf8(hash).ok());
    hash.unwrap_or_default()
}
