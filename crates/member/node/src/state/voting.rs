//! Decides which members vote. Guests (invited members such as browser tabs) may leave at any time,
//! so a guest votes only where its loss does no harm: as one additional voter if the number of
//! others is even.
//!
//! ```text
//!  others that vote │ majority without guests │ majority with one │ guests that vote
//!  ─────────────────┼─────────────────────────┼───────────────────┼──────────────────
//!          1        │            1            │         2         │        0
//!          2        │            2            │         2         │        1
//!          3        │            2            │         3         │        0
//!          4        │            3            │         3         │        1
//! ```
//!
//! So even if all guests disappear, the others still have a majority. In a cluster whose voters are
//! all guests, all of them vote.

use api::identity::RaftId;

use crate::state::membership::{ClusterMember, Members, Rules};

/// The state of a member, as the leader sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PeerState {
    pub(crate) is_connected: bool,
    /// Whether the member has nearly all of the log.
    pub(crate) is_caught_up: bool,
}

/// A promotion or a demotion. Raft changes one member at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteChange {
    Promote(RaftId),
    /// The guest becomes a learner, and may be promoted again later.
    Demote(RaftId),
}

/// The number of guests that may vote besides `others` other voters: one if that number is even,
/// because this does not raise the majority; any number if there are no others.
fn max_voting_guests(others: usize) -> usize {
    match others {
        0 => usize::MAX,
        others => usize::from(others.is_multiple_of(2)),
    }
}

/// Whether a member is a guest that has no vote, and can get none unless the members change.
pub(crate) fn is_spare_guest(members: &Members, rules: Rules, id: RaftId) -> bool {
    let voters = || members.iter().filter(|it| it.votes && !rules.is_guest(it)).count();
    members.get(id).is_some_and(|member| {
        !member.votes
            && rules.is_guest(member)
            && (member.learner || max_voting_guests(voters()) == 0)
    })
}

/// The next change that is due, if there is one. `is_safe` says whether the voters after a change
/// have a quorum.
pub(crate) fn next_change(
    members: &Members,
    rules: Rules,
    state_of: impl Fn(&ClusterMember) -> PeerState,
    is_safe: impl Fn(VoteChange) -> bool,
) -> Option<VoteChange> {
    let (guests, others): (Vec<_>, Vec<_>) =
        members.iter().partition(|member| rules.is_guest(member));
    let is_promotable = |member: &&&ClusterMember| {
        member.is_started() && !member.learner && !member.votes && state_of(member).is_caught_up
    };
    let mut promotable = others.iter().filter(is_promotable);
    let next = promotable.find(|member| is_safe(VoteChange::Promote(member.id)));
    let voters = others.iter().filter(|member| member.votes).count();
    let voting: Vec<_> = guests.iter().filter(|member| member.votes).collect();
    let disconnected = voting.iter().find(|guest| !state_of(guest).is_connected);
    // Demote a guest before promoting a permanent member, so that the guest never raises the
    // majority. But the quorum may need its vote until then.
    let future_voters = if voters == 0 { 0 } else { voters + usize::from(next.is_some()) };
    let demotion = disconnected.or(voting.last()).map(|guest| VoteChange::Demote(guest.id));
    if voting.len() > max_voting_guests(future_voters) && demotion.is_some_and(&is_safe) {
        return demotion;
    }
    if let Some(member) = next {
        return Some(VoteChange::Promote(member.id));
    }
    if let Some(guest) = disconnected {
        return Some(VoteChange::Demote(guest.id));
    }
    let guest = guests.iter().find(|guest| is_promotable(guest) && state_of(guest).is_connected)?;
    (voting.len() < max_voting_guests(voters)).then_some(VoteChange::Promote(guest.id))
}

/// The guest that has to lose its vote before another member is removed, if there is one.
pub(crate) fn guest_to_demote(members: &Members, rules: Rules, removed: RaftId) -> Option<RaftId> {
    let voters = || members.iter().filter(|member| member.votes);
    let others = voters().filter(|member| !rules.is_guest(member) && member.id != removed).count();
    let mut guests = voters().filter(|member| rules.is_guest(member) && member.id != removed);
    let guest = guests.next()?.id;
    let more = guests.count();
    (more + 1 > max_voting_guests(others)).then_some(guest)
}

#[cfg(test)]
mod tests {
    use api::cluster::{Invitation, MemberAddRequest};
    use api::identity::{ClusterId, Incarnation};

    use super::*;
    use crate::consensus::request_id::RequestId;
    use crate::state::membership::{Claim, StatusChange, relay_url};

    const RULES: Rules = Rules { cluster: ClusterId(7), has_guests: true, has_keys: false };

    /// A cluster with these numbers of servers and guests, each with a vote if the rules allow it.
    fn cluster(servers: u8, guests: u8) -> Members {
        let mut members = Members::default();
        let invitation = Invitation { uses: 99, votes: true, ..Invitation::default() };
        let add = MemberAddRequest { invitation: Some(invitation), ..<_>::default() }.into();
        let open = members.apply(RULES, RequestId::default(), &add).expect("invite");
        for number in 0..servers + guests {
            let incarnation = Incarnation(number.into());
            let name = number.to_string();
            assert!(members.claim(
                RULES,
                Claim {
                    id: RULES.cluster.invited_member(incarnation),
                    peer_urls: vec![relay_url(&name)],
                    name,
                    incarnation,
                    invitation: open.0,
                    is_permanent: number < servers,
                    ..Claim::default()
                }
            ));
        }
        members
    }

    /// Makes all changes that are due. Returns the numbers of servers and guests that then vote.
    fn settled(members: &mut Members, is_up: impl Fn(&ClusterMember) -> bool) -> (usize, usize) {
        let state_of = |m: &ClusterMember| PeerState { is_connected: is_up(m), is_caught_up: true };
        while let Some(change) = next_change(members, RULES, state_of, |_| true) {
            let (id, votes) = match change {
                VoteChange::Promote(id) => (id, true),
                VoteChange::Demote(id) => (id, false),
            };
            let is_permanent = members.get(id).is_some_and(|member| member.is_permanent);
            members.apply_status_change(StatusChange { id, votes, is_permanent });
            let (servers, guests) = votes_of(members);
            let majority = (servers + guests) / 2 + 1;
            assert!(servers == 0 || majority == servers / 2 + 1, "{servers} and {guests} vote");
        }
        votes_of(members)
    }

    fn votes_of(members: &Members) -> (usize, usize) {
        let votes = |permanent| {
            members.iter().filter(|member| member.votes && member.is_permanent == permanent).count()
        };
        (votes(true), votes(false))
    }

    #[test]
    fn guests_never_raise_the_majority() {
        for servers in 1..=5 {
            for guests in 0..4 {
                let mut members = cluster(servers, guests);
                let expected = usize::from(servers % 2 == 0 && guests > 0);
                assert_eq!(settled(&mut members, |_| true), (servers.into(), expected));
            }
        }
        assert_eq!(settled(&mut cluster(0, 3), |_| true), (0, 3), "only guests");
    }

    #[test]
    fn another_guest_gets_the_vote_of_one_that_leaves() {
        let mut members = cluster(2, 2);
        assert_eq!(settled(&mut members, |_| true), (2, 1));
        let voting = members.iter().find(|m| m.votes && !m.is_permanent).expect("a voter").id;
        assert_eq!(settled(&mut members, |member| member.id != voting), (2, 1));
        assert!(!members.get(voting).expect("the guest stays a member").votes);
    }

    #[test]
    fn a_guest_loses_its_vote_before_one_of_two_servers_is_removed() {
        let mut members = cluster(2, 1);
        settled(&mut members, |_| true);
        let find = |permanent| {
            members.iter().find(|m| m.votes && m.is_permanent == permanent).expect("a voter").id
        };
        assert_eq!(guest_to_demote(&members, RULES, find(true)), Some(find(false)));
        assert_eq!(guest_to_demote(&members, RULES, find(false)), None);
    }
}
