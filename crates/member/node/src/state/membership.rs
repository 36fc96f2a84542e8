//! The members of the cluster: a part of the replicated state. It starts as the list of initial
//! members, and every member applies each later change in the same way.
//!
//! ```text
//!  MemberAdd ──► added ──claim──► started ──promotion──► voter
//!                 │ raft: learner    │ raft: learner       │
//!                 └──────────────────┴─────────────────────┴── MemberRemove ──► removed for ever
//! ```
//!
//! In raft each new member begins as a learner, even one that was added as a voter, so that no
//! quorum depends on it before it has the log. Then the leader promotes it. A *claim* binds an
//! added member to the data directory that starts as this member.
//!
//! An invitation skips `MemberAdd`: any data directory that presents its key becomes a started
//! member at once. A member that has joined in this way from a browser tab or a script is a
//! *guest*, which may leave at any time. [`voting`](super::voting) has the rules for its vote.

use core::net::Ipv6Addr;

use api::cluster::{Invitation, MemberAddRequest, RELAY_URL_SUFFIX};
use api::identity::{ClusterId, Formation, Incarnation, InitialMember, RaftId};
use api::member_keys::{MemberKey, PublicKey, Roster};
use api::session::Request;
use api::{Error, Message, Result, limits};
use raft::eraftpb::ConfState;

use crate::consensus::request_id::RequestId;
use crate::sorted;
use crate::state::{deadline, level};

/// One member, started or not.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct ClusterMember {
    #[prost(message, required, tag = "1")]
    pub(crate) id: RaftId,
    /// The name; empty until the member has started.
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    /// The id of the member's data directory, once it has started. It never changes.
    #[prost(message, optional, tag = "3")]
    pub(crate) incarnation: Option<Incarnation>,
    /// The member's peer URLs; empty for an initial member whose URLs were unknown when the cluster
    /// formed.
    #[prost(string, repeated, tag = "4")]
    pub(crate) peer_urls: Vec<String>,
    /// Whether the member remains a learner until a client promotes it.
    #[prost(bool, tag = "5")]
    pub(crate) learner: bool,
    /// Whether the member is a voter in raft now.
    #[prost(bool, tag = "6")]
    pub(crate) votes: bool,
    /// Whether the member has joined by an invitation but is not a guest. Not set for other
    /// members.
    #[prost(bool, tag = "7")]
    pub(crate) is_permanent: bool,
    /// The key of the member's data directory. Once it is set, it never changes.
    #[prost(message, optional, tag = "8")]
    pub(crate) key: Option<PublicKey>,
    /// The [receipt](Invitation::receipt) for the member's invitation, which may be used up before
    /// the member has heard of its admission.
    #[prost(bytes = "vec", tag = "9")]
    pub(crate) receipt: Vec<u8>,
}

/// The cluster-wide parameters that determine how a membership change is applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(crate) cluster: ClusterId,
    /// Whether the cluster's feature level supports guests.
    pub(crate) has_guests: bool,
    /// Whether the cluster's feature level supports the keys of members.
    pub(crate) has_keys: bool,
}

impl Rules {
    pub(crate) fn new(cluster: ClusterId, level: u32) -> Self {
        Self { cluster, has_guests: level >= level::GUESTS, has_keys: level >= level::KEYS }
    }

    /// Whether a member is a guest, which may leave at any time: it has joined by an invitation,
    /// cannot be dialed, and has not reported that it is permanent.
    pub(crate) fn is_guest(&self, member: &ClusterMember) -> bool {
        let is_invited = |directory| self.cluster.invited_member(directory) == member.id;
        self.has_guests
            && !member.is_permanent
            && member.peer_urls.iter().all(|url| is_relay_url(url))
            && member.incarnation.is_some_and(is_invited)
    }
}

impl ClusterMember {
    pub(crate) fn is_started(&self) -> bool {
        self.incarnation.is_some()
    }

    /// Whether the member was declared as reachable through a relay.
    pub(crate) fn is_behind_relay(&self) -> bool {
        self.peer_urls.is_empty() || self.peer_urls.iter().any(|url| is_relay_url(url))
    }

    /// Whether an unknown directory may start as this member.
    fn accepts_directory(&self, name: &str, peer_urls: &[String]) -> bool {
        let all = |urls: &[String], of: &[String]| urls.iter().all(|url| has_url(of, url));
        // An initial member that was absent is known by its name.
        let is_awaited = self.name == name;
        !self.is_started()
            && match peer_urls {
                _ if is_awaited => true,
                [] => self.peer_urls.contains(&relay_url(name)),
                urls => all(urls, &self.peer_urls) && all(&self.peer_urls, urls),
            }
    }
}

/// The placeholder URL with which etcd's clients can add a member that cannot be dialed.
pub(crate) fn relay_url(name: &str) -> String {
    format!("http://{name}{RELAY_URL_SUFFIX}")
}

/// Whether a peer URL is a placeholder from [`relay_url`].
pub(crate) fn is_relay_url(url: &str) -> bool {
    url.ends_with(RELAY_URL_SUFFIX)
}

/// A command that binds a data directory to a member that was added or invited.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Claim {
    #[prost(message, required, tag = "1")]
    pub(crate) id: RaftId,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(message, required, tag = "3")]
    pub(crate) incarnation: Incarnation,
    /// The invitation that the directory uses; 0 if the member was added before.
    #[prost(uint64, tag = "4")]
    pub(crate) invitation: u64,
    /// The peer URLs of the directory, if it uses an invitation.
    #[prost(string, repeated, tag = "5")]
    pub(crate) peer_urls: Vec<String>,
    /// Whether the directory uses an invitation and is not a guest.
    #[prost(bool, tag = "6")]
    pub(crate) is_permanent: bool,
    /// The key of the directory, if the cluster's level has keys.
    #[prost(message, optional, tag = "7")]
    pub(crate) key: Option<PublicKey>,
    /// See [`ClusterMember::receipt`].
    #[prost(bytes = "vec", tag = "8")]
    pub(crate) receipt: Vec<u8>,
}

/// A command of the leader that sets a member's vote and guest status.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct StatusChange {
    #[prost(message, required, tag = "1")]
    pub(crate) id: RaftId,
    /// Whether the member has a vote from now on.
    #[prost(bool, tag = "2")]
    pub(crate) votes: bool,
    /// Whether the member is permanent, and not a guest.
    #[prost(bool, tag = "3")]
    pub(crate) is_permanent: bool,
}

/// All members, and the ids of removed ones.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Members {
    /// Invariant: sorted by id, without duplicates.
    #[prost(message, repeated, tag = "1")]
    list: Vec<ClusterMember>,
    /// The ids of removed members, oldest first.
    #[prost(fixed64, repeated, tag = "2")]
    removed: Vec<u64>,
    #[prost(message, repeated, tag = "3")]
    invitations: Vec<Invitation>,
    /// The ids of removed guests, oldest first. The list is separate so that the many guests do not
    /// evict the ids of other members.
    #[prost(fixed64, repeated, tag = "4")]
    removed_guests: Vec<u64>,
}

/// Whether a list has this URL, with any spelling of an IPv6 address in it.
fn has_url(urls: &[String], url: &str) -> bool {
    fn parts(url: &str) -> Option<(&str, Ipv6Addr, &str)> {
        let (scheme, rest) = url.split_once('[')?;
        let (address, port) = rest.split_once(']')?;
        Some((scheme, address.parse().ok()?, port))
    }
    urls.iter().any(|other| other == url || parts(url).is_some_and(|url| parts(other) == Some(url)))
}

impl Members {
    /// The initial members. Those in `learners` have no vote. A member that was absent when the
    /// cluster formed gets its vote once it has caught up with the log.
    pub(crate) fn formed(formation: &Formation, learners: &[String]) -> Self {
        let member = |member: &InitialMember, is_present: bool| {
            let learner = learners.contains(&member.name);
            ClusterMember {
                id: formation.raft_id(member),
                name: member.name.clone(),
                incarnation: is_present.then_some(member.incarnation),
                peer_urls: member.peer_urls.clone(),
                learner,
                votes: is_present && !learner,
                key: member.key,
                ..ClusterMember::default()
            }
        };
        let present = formation.members.iter().map(|initial| member(initial, true));
        let absent = formation.absent.iter().map(|initial| member(initial, false));
        let mut list: Vec<ClusterMember> = present.chain(absent).collect();
        api::sort::by_key(&mut list, |member| member.id);
        Self { list, ..Self::default() }
    }

    /// Whether the members are not known yet.
    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty() && self.removed.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ClusterMember> {
        self.list.iter()
    }

    /// The names of the started members without a vote.
    pub(crate) fn observers(&self) -> Vec<String> {
        let observers = self.list.iter().filter(|member| member.is_started() && !member.votes);
        observers.map(|member| member.name.clone()).collect()
    }

    pub(crate) fn get(&self, id: RaftId) -> Option<&ClusterMember> {
        self.list.iter().find(|member| member.id == id)
    }

    fn started(&self) -> impl Iterator<Item = &ClusterMember> {
        self.list.iter().filter(|member| member.is_started())
    }

    /// The started members and their keys, as of the entry at `index`.
    pub(crate) fn roster(&self, index: u64) -> Roster {
        let key = |m: &ClusterMember| MemberKey { id: m.id, name: m.name.clone(), key: m.key };
        Roster { index, members: self.started().map(key).collect() }
    }

    /// Whether a roster has just these members and keys.
    pub(crate) fn are_in(&self, roster: &Roster) -> bool {
        self.started().map(|m| (m.id, m.key)).eq(roster.members.iter().map(|m| (m.id, m.key)))
    }

    /// Gives a member from below level 8 its key. A key is never replaced.
    pub(crate) fn enrol(&mut self, MemberKey { id, key, .. }: MemberKey) {
        if let Some(member) = self.list.iter_mut().find(|m| m.id == id && m.is_started()) {
            member.key = member.key.or(key);
        }
    }

    pub(crate) fn is_removed(&self, id: RaftId) -> bool {
        self.removed.contains(&id.0) || self.removed_guests.contains(&id.0)
    }

    /// Whether the member `me` tells removed members of their removal, upon which they halt. If
    /// there is one voter, only that one does: it may need their votes until it knows of that.
    pub(crate) fn may_confirm_removal(&self, me: RaftId) -> bool {
        let voters = || self.list.iter().filter(|member| member.votes);
        voters().count() != 1 || voters().any(|voter| voter.id == me)
    }

    /// Whether a member is a guest or a learner, whose quota is not the cluster's.
    pub(crate) fn is_guest_or_learner(&self, rules: Rules, id: RaftId) -> bool {
        self.get(id).is_some_and(|member| member.learner || rules.is_guest(member))
    }

    pub(crate) fn has_invitation(&self, id: u64) -> bool {
        self.invitations.iter().any(|open| open.id == id)
    }

    /// The member whose data directory has this incarnation.
    pub(crate) fn of_directory(&self, incarnation: Incarnation) -> Option<&ClusterMember> {
        self.list.iter().find(|member| member.incarnation == Some(incarnation))
    }

    /// Whether an unknown directory may become a member.
    pub(crate) fn expects_new_member(&self) -> bool {
        !self.invitations.is_empty() || self.list.iter().any(|member| !member.is_started())
    }

    /// Whether some members are reachable only through a relay, or an invitation is open.
    pub(crate) fn has_relayed(&self) -> bool {
        !self.invitations.is_empty() || self.list.iter().any(ClusterMember::is_behind_relay)
    }

    pub(crate) fn invitations(&self) -> &[Invitation] {
        &self.invitations
    }

    /// The invitations that admit a newcomer at this date.
    pub(crate) fn usable_invitations(
        &self,
        date_ms: Option<u64>,
    ) -> impl Iterator<Item = &Invitation> {
        self.invitations.iter().filter(move |open| !deadline::is_overdue(open, date_ms))
    }

    /// The member that was added for a directory with this name and these peer URLs.
    pub(crate) fn find_unstarted(
        &self,
        name: &str,
        peer_urls: &[String],
    ) -> Option<&ClusterMember> {
        let taken = self.list.iter().any(|member| member.is_started() && member.name == name);
        self.list.iter().find(|member| !taken && member.accepts_directory(name, peer_urls))
    }

    /// The members in raft's form.
    pub(crate) fn conf(&self) -> ConfState {
        let (voters, learners): (Vec<&ClusterMember>, _) =
            self.list.iter().partition(|member| member.votes);
        let ids = |members: Vec<&ClusterMember>| members.iter().map(|member| member.id.0).collect();
        ConfState { voters: ids(voters), learners: ids(learners), ..ConfState::default() }
    }

    /// Applies or rejects a membership change, deterministically. Returns the id of the changed
    /// member or invitation.
    pub(crate) fn apply(
        &mut self,
        rules: Rules,
        request_id: RequestId,
        request: &Request,
    ) -> Result<RaftId> {
        match request {
            Request::MemberAdd(add) => {
                let RequestId { raft, nonce, sequence } = request_id;
                let id = rules.cluster.added_member((raft, nonce, sequence));
                match &add.invitation {
                    Some(invitation) => self.invite(id, invitation)?,
                    None => self.add(rules, id, add)?,
                }
                Ok(id)
            }
            Request::MemberRemove(remove) if self.revoke_invitation(remove.id) => {
                Ok(RaftId(remove.id))
            }
            Request::MemberRemove(remove) => {
                let index = self.position_of(remove.id)?;
                let member = self.list.remove(index);
                let removed = match rules.is_guest(&member) {
                    true => &mut self.removed_guests,
                    false => &mut self.removed,
                };
                if removed.len() >= limits::REMOVED_MEMBERS {
                    removed.remove(0);
                }
                removed.push(remove.id);
                Ok(RaftId(remove.id))
            }
            Request::MemberUpdate(update) => {
                let index = self.position_of(update.id)?;
                self.check_urls(&update.peer_urls, Some(RaftId(update.id)))?;
                self.list[index].peer_urls.clone_from(&update.peer_urls);
                Ok(RaftId(update.id))
            }
            Request::MemberPromote(promote) => {
                let index = self.position_of(promote.id)?;
                let member = &mut self.list[index];
                if member.votes {
                    return Err(Error::MemberNotLearner);
                }
                // Promoting a guest that is a learner only makes it eligible. The leader makes it a
                // voter later, by the rules in `crate::state::voting`.
                let counts = !member.learner || !rules.is_guest(member);
                (member.learner, member.votes) = (false, counts);
                Ok(member.id)
            }
            _ => Err(Error::Damaged(format!("no change of members: {request:?}"))),
        }
    }

    /// Applies a status change, unless the member was removed meanwhile.
    pub(crate) fn apply_status_change(&mut self, change: StatusChange) {
        if let Some(member) = self.list.iter_mut().find(|member| member.id == change.id) {
            (member.votes, member.is_permanent) = (change.votes, change.is_permanent);
        }
    }

    /// Binds a directory to the member that it claims. Returns false if the member is bound
    /// already, or the claim is no longer valid.
    pub(crate) fn claim(&mut self, rules: Rules, claim: Claim) -> bool {
        // The level may have been raised since the claim was proposed. The directory asks again.
        if rules.has_keys && claim.key.is_none() {
            return false;
        }
        if claim.invitation != 0 {
            return self.join_by_invitation(rules, claim);
        }
        let Claim { id, name, incarnation, key, receipt, .. } = claim;
        let mut unstarted = self.list.iter_mut().filter(|member| !member.is_started());
        let Some(member) = unstarted.find(|member| member.id == id) else { return false };
        (member.name, member.incarnation) = (name, Some(incarnation));
        (member.key, member.receipt) = (key, receipt);
        true
    }

    /// Adds a directory as a member by an invitation, if that is still valid.
    fn join_by_invitation(&mut self, rules: Rules, claim: Claim) -> bool {
        let Claim { id, name, incarnation, invitation, peer_urls, is_permanent, key, receipt } =
            claim;
        let is_known = self.get(id).is_some() || self.is_removed(id);
        let is_taken = self.list.iter().any(|member| member.name == name);
        let Some(index) = self.invitations.iter().position(|open| open.id == invitation) else {
            return false;
        };
        if is_known || is_taken || self.list.len() >= limits::MEMBERS {
            return false;
        }
        let incarnation = Some(incarnation);
        let mut member =
            ClusterMember { id, name, incarnation, peer_urls, is_permanent, ..<_>::default() };
        (member.key, member.receipt) = (key, receipt);
        let is_guest = rules.is_guest(&member);
        let has_enough_voters =
            !is_guest && self.voters(rules) >= limits::INVITE_AS_LEARNER_THRESHOLD;
        let invitation = &mut self.invitations[index];
        member.learner =
            invitation.is_learner || has_enough_voters || (is_guest && !invitation.votes);
        match invitation.uses {
            ..=1 => drop(self.invitations.remove(index)),
            _ => invitation.uses -= 1,
        }
        self.insert(member);
        true
    }

    fn invite(&mut self, id: RaftId, invitation: &Invitation) -> Result<()> {
        if self.invitations.len() >= limits::INVITATIONS {
            let max = limits::INVITATIONS;
            let text = format!("kvorum: a cluster has at most {max} open invitations");
            return Err(Error::Invalid(text));
        }
        self.invitations.push(Invitation { id: id.0, ..invitation.clone() });
        Ok(())
    }

    fn revoke_invitation(&mut self, invitation: u64) -> bool {
        let before = self.invitations.len();
        self.invitations.retain(|open| open.id != invitation);
        self.invitations.len() < before
    }

    /// Removes the invitations that end with this lease. Returns whether there were any.
    pub(crate) fn revoke_invitations_of_lease(&mut self, lease: i64) -> bool {
        let before = self.invitations.len();
        self.invitations.retain(|open| open.lease != lease);
        self.invitations.len() < before
    }

    pub(crate) fn insert(&mut self, member: ClusterMember) {
        let index = self.list.partition_point(|other| other.id < member.id);
        sorted::insert(&mut self.list, index, member, |a, b| a.id < b.id);
    }

    fn add(&mut self, rules: Rules, id: RaftId, add: &MemberAddRequest) -> Result<()> {
        self.check_urls(&add.peer_urls, None)?;
        let learners = self.list.iter().filter(|m| m.learner && !rules.is_guest(m)).count();
        if add.is_learner && learners >= limits::LEARNERS.max(add.max_learners as usize) {
            return Err(Error::TooManyLearners);
        }
        if self.list.len() >= limits::MEMBERS {
            return Err(Error::Invalid(format!("kvorum: {}", full_message())));
        }
        if !add.is_learner && self.voters(rules) >= limits::VOTERS {
            let max = limits::VOTERS;
            return Err(Error::Invalid(format!("kvorum: at most {max} members can vote")));
        }
        self.insert(ClusterMember {
            id,
            peer_urls: add.peer_urls.clone(),
            learner: add.is_learner,
            ..ClusterMember::default()
        });
        Ok(())
    }

    /// The number of members that have a vote or will get one, without guests.
    fn voters(&self, rules: Rules) -> usize {
        self.list.iter().filter(|member| !member.learner && !rules.is_guest(member)).count()
    }

    fn position_of(&self, id: u64) -> Result<usize> {
        self.list.iter().position(|member| member.id.0 == id).ok_or(Error::MemberNotFound)
    }

    /// Refuses addresses that another member has.
    fn check_urls(&self, urls: &[String], except: Option<RaftId>) -> Result<()> {
        let mut others = self.list.iter().filter(|member| Some(member.id) != except);
        match others.any(|member| member.peer_urls.iter().any(|url| urls.contains(url))) {
            true => Err(Error::PeerUrlExist),
            false => Ok(()),
        }
    }

    /// A sample with all fields set.
    #[cfg(feature = "testing")]
    pub(crate) fn sample() -> Self {
        let member = ClusterMember {
            id: RaftId(1),
            name: "a".into(),
            incarnation: Some(Incarnation(2)),
            peer_urls: vec!["u".into()],
            learner: true,
            votes: true,
            is_permanent: true,
            ..ClusterMember::default()
        };
        let key = "key".into();
        let uses = 5;
        let lease = 6;
        let invitation = Invitation { id: 4, key, uses, lease, is_learner: true, votes: true };
        let removed = vec![3];
        let removed_guests = vec![7];
        Self { list: vec![member], removed, invitations: vec![invitation], removed_guests }
    }
}

pub(crate) fn full_message() -> String {
    format!("a cluster has at most {} members", limits::MEMBERS)
}

#[cfg(test)]
mod tests {
    use api::cluster::{MemberPromoteRequest, MemberRemoveRequest};

    use super::*;

    const RULES: Rules = Rules { cluster: ClusterId(7), has_guests: true, has_keys: false };

    fn add(members: &mut Members, sequence: u64, url: &str, learner: bool) -> Result<RaftId> {
        let request_id = RequestId { raft: RaftId(1), nonce: 2, sequence };
        let peer_urls = vec![url.into()];
        let add = MemberAddRequest { peer_urls, is_learner: learner, ..<_>::default() };
        members.apply(RULES, request_id, &add.into())
    }

    #[test]
    fn a_member_is_added_claimed_promoted_and_removed() {
        let mut members = Members::default();
        let id = add(&mut members, 1, "http://h:1", false).expect("add a member");
        assert_eq!(add(&mut members, 2, "http://h:1", false), Err(Error::PeerUrlExist));
        assert_eq!(members.conf().learners, [id.0]);
        assert!(members.find_unstarted("b", &["http://h:2".into()]).is_none());
        assert!(members.find_unstarted("b", &["http://h:1".into()]).is_some());
        let claim = |number| {
            let incarnation = Incarnation(number);
            Claim { id, name: "b".into(), incarnation, ..Claim::default() }
        };
        assert!(members.claim(RULES, claim(5)));
        assert!(!members.claim(RULES, claim(6)), "a second claim must fail");
        let promote = MemberPromoteRequest { id: id.0 }.into();
        assert_eq!(members.apply(RULES, RequestId::default(), &promote), Ok(id));
        assert_eq!(members.conf().voters, [id.0]);
        let again = members.apply(RULES, RequestId::default(), &promote);
        assert_eq!(again, Err(Error::MemberNotLearner));
        let remove = MemberRemoveRequest { id: id.0 }.into();
        assert_eq!(members.apply(RULES, RequestId::default(), &remove), Ok(id));
        assert!(members.is_removed(id) && members.get(id).is_none());
        let again = members.apply(RULES, RequestId::default(), &remove);
        assert_eq!(again, Err(Error::MemberNotFound));
    }

    /// A directory joins by an invitation.
    fn join(members: &mut Members, invitation: RaftId, name: &str, is_permanent: bool) -> bool {
        let bytes = name.bytes().map(u128::from);
        let incarnation = Incarnation(bytes.fold(0, |sum, byte| sum << 8 | byte));
        let claim = Claim {
            id: RULES.cluster.invited_member(incarnation),
            name: name.into(),
            incarnation,
            invitation: invitation.0,
            peer_urls: vec![relay_url(name)],
            is_permanent,
            ..Claim::default()
        };
        members.claim(RULES, claim)
    }

    fn invite(members: &mut Members, sequence: u64, invitation: Invitation) -> Result<RaftId> {
        let request_id = RequestId { raft: RaftId(1), nonce: 2, sequence };
        let add = MemberAddRequest { invitation: Some(invitation), ..<_>::default() };
        members.apply(RULES, request_id, &add.into())
    }

    #[test]
    fn an_invitation_is_limited_by_uses_and_lease() {
        let mut members = Members::default();
        let open = |uses, lease| Invitation { uses, lease, ..Invitation::default() };
        let two = invite(&mut members, 1, open(2, 0)).expect("invite");
        assert!(join(&mut members, two, "a", false));
        assert!(!join(&mut members, two, "a", false), "the name is taken");
        assert!(join(&mut members, two, "b", false));
        assert!(!join(&mut members, two, "c", false), "the invitation had two uses");
        members = Members::default();
        let one = invite(&mut members, 2, open(0, 5)).expect("invite");
        members.revoke_invitations_of_lease(6);
        assert!(members.expects_new_member());
        members.revoke_invitations_of_lease(5);
        assert!(!join(&mut members, one, "c", false), "the invitation has expired");
        let one = invite(&mut members, 3, open(1, 0)).expect("invite");
        let revoke = MemberRemoveRequest { id: one.0 }.into();
        assert_eq!(members.apply(RULES, RequestId::default(), &revoke), Ok(one));
        assert!(!join(&mut members, one, "c", false), "the invitation was revoked");
        for sequence in 0..limits::INVITATIONS as u64 {
            invite(&mut members, sequence, open(1, 0)).expect("invite");
        }
        assert!(invite(&mut members, 99, open(1, 0)).is_err());
    }

    #[test]
    fn guests_are_learners_unless_their_invitation_gives_them_a_vote() {
        let mut members = Members::default();
        let open = |votes| Invitation { uses: 99, votes, ..Invitation::default() };
        let watching = invite(&mut members, 1, open(false)).expect("invite");
        let voting = invite(&mut members, 2, open(true)).expect("invite");
        assert!(join(&mut members, watching, "a", false));
        assert!(join(&mut members, voting, "b", false));
        for letter in 'c'..='h' {
            assert!(join(&mut members, watching, &letter.to_string(), true));
        }
        let learner = |name: &str| {
            members.iter().find(|member| member.name == name).expect("the member joined").learner
        };
        assert!(learner("a"));
        assert!(!learner("b"));
        assert!(!learner("g"), "servers vote");
        assert!(learner("h"), "at most five invited servers vote");
        let guests = members.iter().filter(|member| RULES.is_guest(member)).count();
        assert_eq!(guests, 2);
    }

    #[test]
    fn removed_guests_do_not_displace_other_removed_members() {
        let mut members = Members::default();
        let server = add(&mut members, 1, "http://h:1", false).expect("add a member");
        let remove = |members: &mut Members, id: RaftId| {
            let request = MemberRemoveRequest { id: id.0 }.into();
            members.apply(RULES, RequestId::default(), &request).expect("remove the member");
        };
        remove(&mut members, server);
        for number in 0..=limits::REMOVED_MEMBERS as u64 {
            let open = Invitation { uses: 1, ..Invitation::default() };
            let invitation = invite(&mut members, 2 + number, open).expect("invite");
            assert!(join(&mut members, invitation, &format!("guest-{number}"), false));
            let guest = members.iter().next().expect("the guest joined").id;
            remove(&mut members, guest);
        }
        assert!(members.is_removed(server));
    }

    #[test]
    fn members_and_invitations_are_limited() {
        let mut members = Members::default();
        for number in 0..=limits::VOTERS as u64 {
            let url = format!("http://h:{number}");
            add(&mut members, number, &url, number == 0).expect("add a member");
        }
        assert_eq!(add(&mut members, 98, "http://h:98", true), Err(Error::TooManyLearners));
        let full = add(&mut members, 99, "http://h:99", false).expect_err("reject voter 10");
        assert!(full.text().contains("at most 9"), "{full}");
    }

    #[test]
    fn a_claim_needs_a_key_and_an_enrolment_replaces_none() {
        let rules = Rules { has_keys: true, ..RULES };
        let mut members = Members::default();
        let id = add(&mut members, 1, "http://h:1", false).expect("add a member");
        let [own, other] = [1, 2].map(|byte| Some(PublicKey([byte; 32])));
        assert!(!members.claim(rules, Claim { id, ..Claim::default() }));
        assert!(members.claim(RULES, Claim { id, ..Claim::default() }));
        for key in [own, other, None] {
            members.enrol(MemberKey { id, key, ..MemberKey::default() });
            assert_eq!(members.get(id).and_then(|member| member.key), own);
        }
    }

    #[test]
    fn members_that_cannot_be_dialed_are_matched_by_name() {
        let mut members = Members::default();
        add(&mut members, 1, "http://4.relay:2380", false).expect("add a member");
        assert!(members.find_unstarted("5", &[]).is_none());
        assert!(members.find_unstarted("4", &[]).is_some());
    }
}
