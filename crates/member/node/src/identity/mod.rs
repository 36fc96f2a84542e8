//! The identity of this member, and its records of its peers' boots (a boot is one run of a
//! member). They serve to detect wiped, copied and rolled-back data directories, and are saved in
//! *slots*: numbered metadata records in the log.

pub(crate) mod boots;
pub(crate) mod private_key;

use api::bootstrap::{Proposal, Vote};
use api::frame::{MemberIdentity, Route};
use api::identity::{Boot, ClusterId, Formation, HistoryOrigin, Incarnation, RaftId};
use api::member_keys::Roster;
use bytes::Bytes;
use litemap::LiteMap;
use prost::Message;
use raft::eraftpb::{Entry, HardState};
use wal::Record;

use crate::consensus::log::LogPosition;
use crate::consensus::raft_node::RaftStart;
use crate::formation::bootstrap::vote_on;
use crate::host::config::{Config, StartError};
use crate::identity::boots::{Boots, DISOWNED, MAX_WITNESSED, SPARE_WITNESSED};
use crate::rng::mix_all;
use crate::slot;
use crate::state::level;

/// Slot 1: the names of the member and its cluster, and the list of initial members.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Names {
    #[prost(string, tag = "1")]
    pub(crate) cluster: String,
    #[prost(string, tag = "2")]
    pub(crate) token: String,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
    #[prost(message, required, tag = "4")]
    pub(crate) incarnation: Incarnation,
    #[prost(message, optional, tag = "5")]
    pub(crate) formation: Option<Formation>,
    /// The id of this member, if it joined after the cluster had formed.
    #[prost(message, optional, tag = "6")]
    pub(crate) member: Option<RaftId>,
    /// The member's vote on the list of initial members; `None` once the cluster has formed.
    #[prost(message, optional, tag = "7")]
    pub(crate) vote: Option<Vote>,
    /// The origin of the history, unless that is the cluster's id or is not known yet.
    #[prost(message, optional, tag = "8")]
    pub(crate) origin: Option<HistoryOrigin>,
    /// Whether this is the member whose `--force-new-cluster` has made that origin.
    #[prost(bool, tag = "9")]
    pub(crate) is_forced: bool,
    /// Whether the data has yet to be [compared](crate::comparison) with that of the
    /// voters.
    #[prost(bool, tag = "10")]
    pub(crate) is_unchecked: bool,
    /// If the data was found to differ from that of a majority, the message for the user.
    #[prost(string, tag = "11")]
    pub(crate) differs: String,
}

/// The persisted record of a peer, which reveals a change of the peer's data directory. The tag 5
/// is reserved.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct KnownBoot {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    /// The peer's highest accepted boot; its counter is 0 before the first handshake.
    #[prost(message, required, tag = "2")]
    pub(crate) boot: Boot,
    /// The last committed index that the peer has acknowledged.
    #[prost(uint64, tag = "3")]
    pub(crate) acknowledged: u64,
    /// The peer's raft id, or 0 for an initial member. It distinguishes the peer from a removed
    /// member with the same name.
    #[prost(fixed64, tag = "4")]
    pub(crate) member: u64,
    /// The boots of this directory of which the peer may remember one: see [`self::boots`]. If
    /// there are none, it may remember any.
    #[prost(message, repeated, tag = "6")]
    pub(crate) witnessed: Vec<Boot>,
}

/// Slot 4: the records of all peers. The tag 2 is reserved.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct KnownBoots {
    /// Invariant: names are unique.
    #[prost(message, repeated, tag = "1")]
    pub(crate) peers: Vec<KnownBoot>,
}

/// Slot 5: the current generation (store file), and where the log begins. They share a record so
/// that they change atomically.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Stored {
    #[prost(uint64, tag = "1")]
    pub(crate) generation: u64,
    /// The last entry that is no longer in the log. The generation holds all changes up to it.
    #[prost(message, required, tag = "2")]
    pub(crate) anchor: LogPosition,
}

/// This directory's identity in this boot.
pub(crate) struct Identity {
    names: Names,
    /// Caches `names.formed()`, which computes two hashes and is called often.
    formed: Option<(ClusterId, RaftId)>,
    /// The [digest](Formation::backup) of a restored directory, until its cluster has formed.
    backup: u64,
    boots: Boots,
    known_boots: KnownBoots,
}

impl Names {
    /// The names of a new directory.
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            cluster: config.cluster.clone(),
            token: config.token.clone(),
            name: config.name.clone(),
            incarnation: config.incarnation,
            ..Self::default()
        }
    }
}

impl Identity {
    /// The cluster token that is saved in this directory.
    pub(crate) fn token(&self) -> &str {
        &self.names.token
    }

    /// Reads the identity in a directory, or creates one, and counts this boot. The directory
    /// remembers `boots_kept` boots. `backup` computes the [digest](Formation::backup) of its
    /// store.
    pub(crate) fn open(
        config: &Config,
        slots: &LiteMap<u8, Bytes>,
        boots_kept: usize,
        backup: impl FnOnce() -> u64,
    ) -> Result<(Self, Vec<Record>), StartError> {
        let mut names = match read(slots, slot::IDENTITY)? {
            Some(names) if is_corrected(config, &names, slots) => Names::new(config),
            Some(names) => names,
            None if slots.is_empty() => Names::new(config),
            None => return Err(StartError::Corrupt("it has no identity".into())),
        };
        check_names(config, &names)?;
        let backup = if names.formation.is_none() { backup() } else { 0 };
        if config.membership.force_new_cluster && names.formation.is_some() {
            names.fork(mix_all(&[config.seed, config.nonce]));
        }
        let mut boots: Boots = read(slots, slot::BOOTS)?.unwrap_or_default();
        let mut known_boots: KnownBoots = read(slots, slot::KNOWN_BOOTS)?.unwrap_or_default();
        let forgotten = (!boots.is_tracked).then(|| known_boots.forget_witnessed()).flatten();
        let is_untracked = |peer: &KnownBoot| peer.boot.counter > 0 && peer.witnessed.is_empty();
        boots.add(config.nonce, boots_kept, known_boots.peers.iter().any(is_untracked));
        let mut records = vec![
            slot::record(slot::IDENTITY, names.encode_to_vec()),
            slot::record(slot::BOOTS, boots.encode_to_vec()),
        ];
        records.extend(known_boots.expect_peers(boots.last()).or(forgotten));
        let identity = Self { formed: names.formed(), names, backup, boots, known_boots };
        Ok((identity, records))
    }

    /// The first boot of an empty directory.
    #[cfg(test)]
    pub(crate) fn unformed(name: &str) -> Self {
        let names = Names { name: name.into(), ..Names::default() };
        let mut boots = Boots::default();
        boots.add(1, 1, false);
        Self { names, formed: None, backup: 0, boots, known_boots: KnownBoots::default() }
    }

    pub(crate) fn name(&self) -> &str {
        &self.names.name
    }

    pub(crate) fn incarnation(&self) -> Incarnation {
        self.names.incarnation
    }

    pub(crate) fn formation(&self) -> Option<&Formation> {
        self.names.formation.as_ref()
    }

    /// The cluster and this member's id in it, once the cluster has formed.
    pub(crate) fn formed(&self) -> Option<(ClusterId, RaftId)> {
        self.formed
    }

    /// The [digest](Formation::backup) of the backup with which this history begins, or 0.
    pub(crate) fn backup(&self) -> u64 {
        self.formation().map_or(self.backup, |formation| formation.backup)
    }

    /// The origin of this history. Its id is 0 if there is none yet.
    pub(crate) fn origin(&self) -> HistoryOrigin {
        self.names.origin.unwrap_or_else(|| {
            let has_own = self.formation().is_some_and(|list| list.level >= level::ORIGINS);
            let id = self.formed.filter(|_| has_own).map_or(0, |(cluster, _)| cluster.0);
            HistoryOrigin { id, ..HistoryOrigin::default() }
        })
    }

    /// Records the origin on which the cluster has agreed, unless this directory has one.
    pub(crate) fn adopt_origin(&mut self, id: u64) -> Option<Record> {
        (id != 0 && self.origin().id == 0).then(|| {
            self.names.origin = Some(HistoryOrigin { id, ..HistoryOrigin::default() });
            self.record()
        })
    }

    /// Whether this member has made its history's origin, by `--force-new-cluster`.
    pub(crate) fn is_forced(&self) -> bool {
        self.names.is_forced
    }

    /// Whether this member was forced, now or before a crash, and has others left to remove.
    pub(crate) fn is_forcing(&self) -> bool {
        self.is_forced() && self.origin().forked_at == 0
    }

    /// Records that this forced member is alone once it has applied the entry at `index`.
    pub(crate) fn end_forcing(&mut self, index: u64) -> Record {
        self.names.origin.get_or_insert_default().forked_at = index;
        self.record()
    }

    /// Whether the members after the entry `applied` are still those of the cluster from which this
    /// history has forked. That cluster may be running.
    pub(crate) fn is_before_fork(&self, applied: u64) -> bool {
        self.is_forcing() || applied < self.origin().forked_at
    }

    pub(crate) fn is_unchecked(&self) -> bool {
        self.names.is_unchecked
    }

    /// Records whether the data has yet to be compared, if that is news.
    pub(crate) fn set_unchecked(&mut self, is_unchecked: bool) -> Option<Record> {
        let before = std::mem::replace(&mut self.names.is_unchecked, is_unchecked);
        (before != is_unchecked).then(|| self.record())
    }

    /// The message for the user, if the data differs from that of a majority.
    pub(crate) fn differs(&self) -> Option<&String> {
        Some(&self.names.differs).filter(|text| !text.is_empty())
    }

    pub(crate) fn set_differs(&mut self, text: String) -> Record {
        self.names.differs = text;
        self.record()
    }

    fn record(&self) -> Record {
        slot::record(slot::IDENTITY, self.names.encode_to_vec())
    }

    pub(crate) fn boot(&self) -> Boot {
        self.boots.last()
    }

    /// The nonces of the latest boots, up to this one.
    pub(crate) fn latest_nonces(&self) -> &[u64] {
        &self.boots.nonces
    }

    /// The answer to a peer that asks for the nonce of a boot: that nonce, [`DISOWNED`], or 0 if
    /// nothing is known of such a boot.
    pub(crate) fn proof_for(&self, (peer, member): (&str, Option<RaftId>), counter: u64) -> u64 {
        self.boots.nonce(counter).unwrap_or_else(|| {
            let witnessed = self.known_boot(peer, member).witnessed;
            let kept = witnessed.iter().find(|boot| boot.counter == counter);
            // A peer that asks for an even older boot is a copy itself.
            let is_later = witnessed.first().is_some_and(|oldest| oldest.counter < counter);
            kept.map_or(if is_later { DISOWNED } else { 0 }, |boot| boot.nonce)
        })
    }

    /// Records that a peer is about to see this boot. Returns the record, if that is news. It must
    /// be durable before the peer gets an answer.
    pub(crate) fn show_boot(&mut self, (peer, member): (&str, Option<RaftId>)) -> Option<Record> {
        let current = self.boot();
        let witnessed = self.known_boot(peer, member).witnessed;
        if witnessed.is_empty() || witnessed.contains(&current) {
            return None;
        }
        let member = self.joined_id(member);
        let known = self.known_boots.of(peer, member);
        match witnessed.len() < MAX_WITNESSED {
            true => known.witnessed.push(current),
            false => known.witnessed.clear(),
        }
        Some(self.known_boots.record())
    }

    /// Keeps only this boot and the boot `seen` for a peer that has proven itself. Returns the
    /// record, unless the last one still does.
    pub(crate) fn keep_boots_for(
        &mut self,
        (peer, member): (&str, Option<RaftId>),
        seen: u64,
    ) -> Option<Record> {
        let seen = Boot { counter: seen, nonce: self.proof_for((peer, member), seen) };
        let current = self.boot();
        let member = self.joined_id(member);
        let known = self.known_boots.of(peer, member);
        if known.witnessed.contains(&current) && known.witnessed.len() < SPARE_WITNESSED {
            return None;
        }
        let is_real = |boot: &Boot| ![0, DISOWNED].contains(&boot.nonce) && *boot != current;
        known.witnessed = Some(seen).filter(is_real).into_iter().chain([current]).collect();
        Some(self.known_boots.record())
    }

    /// The identity that this member sends to relays and peers.
    pub(crate) fn member_identity(&self) -> MemberIdentity {
        MemberIdentity {
            name: self.names.name.clone(),
            incarnation: self.names.incarnation,
            boot: self.boot(),
            formed: self.formed(),
        }
    }

    /// The route by id to a boot of a peer, once the cluster has formed.
    pub(crate) fn route_to(&self, to: RaftId, to_boot: Boot, counter: u64) -> Option<Route> {
        let (cluster, from) = self.formed?;
        Some(Route::Members { cluster, from, from_boot: self.boot(), to, to_boot, counter })
    }

    /// Whether a route by id leads to this boot of this member.
    pub(crate) fn is_receiver_of(&self, route: &Route) -> bool {
        matches!(route, Route::Members { cluster, to, to_boot, .. }
            if self.formed == Some((*cluster, *to)) && self.boot() == *to_boot)
    }

    /// This directory's vote on the list that is to form the cluster.
    pub(crate) fn vote(&self) -> Vote {
        self.names.vote.clone().unwrap_or_default()
    }

    /// Votes on a proposal. Returns the record that must be durable before the vote is sent.
    pub(crate) fn vote_on(&mut self, proposal: &Proposal) -> Option<Record> {
        let vote = self.names.vote.get_or_insert_default();
        vote_on(vote, proposal).then(|| self.record())
    }

    /// Records the list that forms the cluster. This happens only once.
    pub(crate) fn form(&mut self, formation: Formation) -> Record {
        debug_assert!(self.names.formation.is_none(), "the cluster has already formed");
        self.names.vote = None;
        self.names.token.clone_from(&formation.token);
        self.names.formation = Some(formation);
        self.formed = self.names.formed();
        self.record()
    }

    /// Records that a running cluster has admitted this directory. This happens only once.
    pub(crate) fn join(
        &mut self,
        formation: Formation,
        member: RaftId,
        origin: Option<HistoryOrigin>,
    ) -> Record {
        (self.names.origin, self.names.is_unchecked) = (origin, true);
        self.names.member = Some(member);
        self.form(formation)
    }

    /// The record of a peer; the default if there is none.
    pub(crate) fn known_boot(&self, peer: &str, member: Option<RaftId>) -> KnownBoot {
        let member = self.joined_id(member);
        let known = |known: &&KnownBoot| known.name == peer && known.member == member;
        self.known_boots.peers.iter().find(known).cloned().unwrap_or_default()
    }

    /// Records a peer's boot. The record must be synced before the boot is accepted.
    pub(crate) fn record_boot(
        &mut self,
        (peer, member): (&str, Option<RaftId>),
        boot: Boot,
    ) -> Record {
        let member = self.joined_id(member);
        self.known_boots.of(peer, member).boot = boot;
        self.known_boots.record()
    }

    /// The value for [`KnownBoot::member`]: the raft id, or 0 for an initial member.
    fn joined_id(&self, member: Option<RaftId>) -> u64 {
        let initial = |id: RaftId| {
            let formation = self.names.formation.as_ref();
            formation.is_some_and(|list| list.members.iter().any(|m| list.raft_id(m) == id))
        };
        member.filter(|id| !initial(*id)).map_or(0, |id| id.0)
    }

    /// Records the last index that a peer has acknowledged. It is persisted only with the next
    /// [`Self::record_boot`], because the rollback check that uses it is only an extra safeguard.
    pub(crate) fn acknowledge(&mut self, peer: &str, member: RaftId, index: u64) {
        let member = self.joined_id(Some(member));
        let known = self.known_boots.of(peer, member);
        known.acknowledged = known.acknowledged.max(index);
    }
}

impl Names {
    /// Begins a history of its own, in which this directory's data is right by definition.
    fn fork(&mut self, random: u64) {
        let forks = self.origin.map_or(0, |origin| origin.forks).saturating_add(1);
        self.origin = Some(HistoryOrigin { id: random.max(1), forks, forked_at: 0 });
        (self.is_forced, self.is_unchecked, self.differs) = (true, false, String::new());
    }

    fn formed(&self) -> Option<(ClusterId, RaftId)> {
        let formation = self.formation.as_ref()?;
        let initial = || formation.member(&self.name).map(|me| formation.raft_id(me));
        Some((formation.cluster_id(), self.member.or_else(initial)?))
    }
}

impl KnownBoots {
    fn record(&self) -> Record {
        slot::record(slot::KNOWN_BOOTS, self.encode_to_vec())
    }

    /// Keeps a new boot for the peers that were connected lately, so that their handshakes need no
    /// sync for that. Returns the record, if there are any.
    fn expect_peers(&mut self, boot: Boot) -> Option<Record> {
        let is_recent =
            |peer: &&mut KnownBoot| (1..SPARE_WITNESSED).contains(&peer.witnessed.len());
        let mut recent = self.peers.iter_mut().filter(is_recent).peekable();
        recent.peek()?;
        recent.for_each(|peer| peer.witnessed.push(boot));
        Some(self.record())
    }

    /// Forgets which boots the peers have seen, after a run of a release that has not recorded
    /// that. Returns the record, if that is news.
    fn forget_witnessed(&mut self) -> Option<Record> {
        self.peers.iter().any(|peer| !peer.witnessed.is_empty()).then(|| {
            self.peers.iter_mut().for_each(|peer| peer.witnessed.clear());
            self.record()
        })
    }

    /// The record of a peer, created if missing. It replaces the record of an earlier member with
    /// the same name.
    fn of(&mut self, name: &str, member: u64) -> &mut KnownBoot {
        let known = self.peers.iter().position(|known| known.name == name);
        let index = known.unwrap_or_else(|| {
            self.peers.push(KnownBoot { name: name.into(), ..KnownBoot::default() });
            self.peers.len() - 1
        });
        let known = &mut self.peers[index];
        if known.member != member {
            *known = KnownBoot { name: name.into(), member, ..KnownBoot::default() };
        }
        known
    }
}

/// Reads slot 5: the store's generation and the beginning of the log.
pub(crate) fn stored(slots: &LiteMap<u8, Bytes>) -> Result<Option<Stored>, StartError> {
    read(slots, slot::STORED)
}

/// Reads slot 7: the newest roster that the directory has known.
pub(crate) fn roster(slots: &LiteMap<u8, Bytes>) -> Result<Option<Roster>, StartError> {
    read(slots, slot::ROSTER)
}

/// The member to which a directory belongs, according to its log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirectoryOwner {
    /// The member's name in the cluster.
    pub name: String,
    /// Whether the directory belongs to a cluster. The list of initial members is then no longer
    /// used.
    pub has_formed: bool,
    /// Whether a running cluster has admitted the directory.
    pub has_joined: bool,
    /// Whether the member has ever been started with `--force-new-cluster`.
    pub is_forced: bool,
    /// The cluster's token, which says whether it began with a backup or with etcd's data.
    pub token: String,
    /// The id of the directory.
    pub incarnation: Incarnation,
}

/// The member to which a directory belongs; `None` before the first start.
///
/// # Errors
/// Fails if the log is damaged, or has the format of an early version.
pub fn owner(recovered: &wal::Recovered) -> Result<Option<DirectoryOwner>, StartError> {
    let Some(bytes) = recovered.slots.get(&slot::IDENTITY) else { return Ok(None) };
    // An older format may decode without an error, but leaves these fields empty.
    match Names::decode(&**bytes) {
        Ok(names) if !names.name.is_empty() && !names.cluster.is_empty() => {
            let Names { name, token, incarnation, is_forced, .. } = names;
            let has_formed = names.formation.is_some();
            let has_joined = names.member.is_some();
            Ok(Some(DirectoryOwner { name, has_formed, has_joined, is_forced, token, incarnation }))
        }
        _ => Err(StartError::OldFormat),
    }
}

/// The generation of the store that a host has to open, if there is one.
///
/// # Errors
/// Fails if the log is damaged, or has the format of an early version.
pub fn generation(recovered: &wal::Recovered) -> Result<Option<u64>, StartError> {
    owner(recovered)?;
    Ok(stored(&recovered.slots)?.map(|stored| stored.generation))
}

/// The state from which raft starts: its part of the log, and the last applied entry.
pub(crate) fn raft_start(
    recovered: &wal::Recovered,
    applied: u64,
) -> Result<RaftStart, StartError> {
    let corrupt = |text: String| StartError::Corrupt(text);
    let hard_state = match recovered.slots.get(&slot::HARD_STATE) {
        Some(bytes) => HardState::decode(bytes.as_ref())
            .map_err(|error| corrupt(format!("its hard state cannot be read: {error}")))?,
        None => HardState::default(),
    };
    let stored = stored(&recovered.slots)?;
    let LogPosition { index, term } = stored.map(|stored| stored.anchor).unwrap_or_default();
    if applied < index {
        return Err(corrupt(format!(
            "it begins after entry {index}, but the store ends at entry {applied}, so the store's \
             file is an older copy. Put the newest one back, or replace this member"
        )));
    }
    let mut entries = Vec::with_capacity(recovered.entries.len());
    for (record_index, payload) in
        recovered.entries.iter().filter(|(record_index, _)| *record_index > index)
    {
        let entry = Entry::decode(payload.as_ref())
            .map_err(|error| corrupt(format!("entry {record_index} cannot be read: {error}")))?;
        let expected = index + 1 + entries.len() as u64;
        if entry.index != *record_index || *record_index != expected {
            return Err(corrupt(format!("expected entry {expected}, found {record_index}")));
        }
        entries.push(entry);
    }
    Ok(RaftStart { hard_state, anchor: LogPosition { index, term }, entries, applied })
}

/// Whether a server's directory without a cluster and without data is started with another name or
/// token. It then counts as an empty directory.
fn is_corrected(config: &Config, names: &Names, slots: &LiteMap<u8, Bytes>) -> bool {
    let is_blank = names.formation.is_none() && !slots.contains_key(&slot::STORED);
    is_blank
        && config.membership.is_permanent
        && (&names.name, &names.token) != (&config.name, &config.token)
}

fn check_names(config: &Config, names: &Names) -> Result<(), StartError> {
    if (&names.name, &names.cluster) != (&config.name, &config.cluster) {
        return Err(StartError::Foreign {
            found: names.name.clone(),
            found_cluster: names.cluster.clone(),
            wanted: config.name.clone(),
            wanted_cluster: config.cluster.clone(),
        });
    }
    Ok(())
}

pub(crate) fn read<T: Message + Default>(
    slots: &LiteMap<u8, Bytes>,
    slot: u8,
) -> Result<Option<T>, StartError> {
    let Some(bytes) = slots.get(&slot) else { return Ok(None) };
    T::decode(&**bytes)
        .map(Some)
        .map_err(|error| StartError::Corrupt(format!("slot {slot} cannot be read: {error}")))
}

/// A sample of each slot in this file, with all fields set.
#[cfg(feature = "testing")]
pub(crate) fn samples() -> [(&'static str, Vec<u8>); 7] {
    let member = api::identity::InitialMember {
        name: "a".into(),
        incarnation: Incarnation(1),
        ..<_>::default()
    };
    let names = Names {
        cluster: "c".into(),
        token: "t".into(),
        name: "a".into(),
        incarnation: Incarnation(1),
        formation: Some(Formation { token: "t".into(), members: vec![member], ..<_>::default() }),
        member: Some(RaftId(4)),
        vote: Some(Vote::default()),
        ..Names::default()
    };
    let history = Names {
        formation: Some(Formation { backup: 1, ..<_>::default() }),
        origin: Some(HistoryOrigin { id: 2, forks: 3, forked_at: 4 }),
        is_forced: true,
        is_unchecked: true,
        differs: "d".into(),
        ..Names::default()
    };
    let boots = Boots { first: 1, nonces: vec![2, 3], ..Boots::default() };
    let untracked =
        Boots { untracked: Some(Box::new(boots.clone())), is_tracked: true, ..Boots::default() };
    let boot = Boot { counter: 1, nonce: 2 };
    let known = KnownBoot { name: "b".into(), boot, acknowledged: 3, member: 4, ..<_>::default() };
    let known_boots = KnownBoots { peers: vec![known] };
    let witness = KnownBoot { witnessed: vec![boot], ..KnownBoot::default() };
    let witnessed = KnownBoots { peers: vec![witness] };
    let stored = Stored { generation: 1, anchor: LogPosition { index: 2, term: 3 } };
    [
        ("slot 1, names", names.encode_to_vec()),
        ("slot 1, a history", history.encode_to_vec()),
        ("slot 2, runs", boots.encode_to_vec()),
        ("slot 4, known boots", known_boots.encode_to_vec()),
        ("slot 5, the store", stored.encode_to_vec()),
        ("slot 2, untracked boots", untracked.encode_to_vec()),
        ("slot 4, witnessed boots", witnessed.encode_to_vec()),
    ]
}
