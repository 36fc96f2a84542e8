//! Handshakes between members, by [`Hello`] messages. Handshakes form
//! the cluster, and detect a member whose data directory was wiped, copied or rolled back. A member
//! is *formed* once its directory holds the *list* of initial members. A *boot* is one run of a
//! member, an *incarnation* is the id of a data directory, and a *link* is a connection to a peer
//! or a relay.
//!
//! ```text
//!  peer \ me       │ unformed                       │ formed
//!  ────────────────┼────────────────────────────────┼─────────────────────────────────
//!  unformed        │ record it; a majority agrees   │ send the list: the peer joins, or learns
//!                  │ on the list                    │ that it has lost its data
//!  formed          │ answer; it sends the list      │ check boots and log; accept
//! ```
//!
//! Each hello gets a [verdict], which may advance the [state] of its handshake.
//!
//! An unformed peer that was added later, or that presents an invitation, is not in the list. The
//! leader proposes a [`Claim`] for it, and the peer is admitted once that is committed.

mod deferral;
mod eligibility;
mod key_proof;
mod newcomers;
mod old_release;
mod origin;
pub(super) mod state;
mod table;
#[cfg(test)]
mod tests;
mod verdict;

use api::cluster::Invitation;
use api::frame::{Answer, BootsAndTerms, Hello, MemberIdentity, PeerBody, Route};
use api::identity::{Boot, ClusterId, Formation, Incarnation, InitialMember, RaftId};
use api::member_keys::{PublicKey, Roster};
use api::{ErrorKind, Reason, limits, noise};
use litemap::LiteMap;
use wal::Record;

pub(crate) use self::newcomers::longest_absent;
pub(crate) use self::origin::may_notify_removed;
use self::verdict::Verdict;
use crate::clock::Time;
use crate::consensus::raft_node::RaftNode;
use crate::host::config::{LinkId, Urls};
use crate::identity::Identity;
use crate::identity::boots::may_be_forgotten;
use crate::peers::past::past_of;
use crate::peers::{Handshake, Opening, Path, Peer, Peers};
use crate::state::membership::{Claim, ClusterMember, Members, Rules};

/// The delay before an unanswered hello is retried.
const RETRY_MS: u64 = 300;

/// The maximum number of times that the retry delay doubles. Backoff is needed because a peer that
/// has refused this member never answers. The cap keeps handshakes quick when a link recovers.
const RETRY_BACKOFF_STEPS: u32 = 3;

/// The doublings of that delay for a newcomer that waits in the leader's queue. Each hello costs
/// both sides key agreements.
const QUEUED_BACKOFF_STEPS: u32 = 2;

/// The most client URLs that are kept for a peer. A longer list is ignored.
const MAX_URLS: usize = 16;

/// An action for the node after a hello.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Send(LinkId, Vec<u8>),
    /// Close a direct link, for this reason.
    Close(LinkId, String),
    /// Sync this record, then accept the peer's boot and send it a hello.
    RecordBoot {
        name: String,
        boot: Boot,
        record: Record,
        /// The peer's id, if this member has seen an earlier boot of it.
        restarted: Option<RaftId>,
    },
    /// Accept a peer whose boot is recorded already, and send it a hello.
    Accept {
        name: String,
        boot: Boot,
    },
    /// Sync this list, then start raft.
    Form(Formation),
    /// Queue a peer's directory to be proposed as a member, if this member leads.
    Claim(Claim),
    /// Write this record. Nothing waits for it.
    Record(Record),
    /// Ask the connected members for a newer roster, because a peer is not in this member's.
    AskRoster,
    /// This member is refused, for this reason.
    Refused(String),
    /// Tell the operator why a peer is turned away.
    Warn(String),
}

/// The parts of a node that handshakes use.
pub(crate) struct Handshaker<'a> {
    pub(crate) now: Time,
    /// The date by which invitations end.
    pub(crate) date_ms: Option<u64>,
    pub(crate) cluster: &'a str,
    pub(crate) token: &'a str,
    pub(crate) key: Option<u128>,
    /// The names of the initial members, sorted.
    pub(crate) initial: &'a [String],
    pub(crate) urls: &'a Urls,
    /// The URLs of all members, from the configuration.
    pub(crate) known_urls: &'a LiteMap<String, Urls>,
    pub(crate) leads: bool,
    /// Whether this member leads, and has applied all changes of members in its log.
    pub(crate) knows_members: bool,
    /// Whether this member leads, or is connected to its leader.
    pub(crate) has_leader: bool,
    /// Whether this member joins a cluster, and never forms one.
    pub(crate) joins: bool,
    /// The key of the invitation by which this member joins.
    pub(crate) invitation: Option<u128>,
    /// Whether this member is permanent, and not a guest.
    pub(crate) is_permanent: bool,
    /// The display name, if it differs from the member's name.
    pub(crate) shown_name: &'a str,
    pub(crate) members: &'a Members,
    pub(crate) rules: Rules,
    pub(crate) applied: u64,
    pub(crate) raft: Option<&'a RaftNode>,
    /// The feature level of this build.
    pub(crate) level: u32,
    pub(crate) identity: &'a mut Identity,
    pub(crate) peers: &'a mut Peers,
}

impl Handshaker<'_> {
    /// Starts a handshake with a peer that has become reachable by this link. A refused member
    /// starts none.
    pub(crate) fn handle_present(
        &mut self,
        link: LinkId,
        identity: MemberIdentity,
        is_refused: bool,
    ) -> Option<Action> {
        // A removed member is told so in answer to its hello, which has the key for that.
        if self.was_removed(&identity) && self.may_notify_removed(link) {
            return None;
        }
        if is_refused || !self.may_handshake(&identity) {
            return None;
        }
        self.peers.add_unknown_peer(&identity.name);
        let name = identity.name.clone();
        let boot = identity.boot;
        let defers = self.defers(link, &identity);
        let is_new = self.peers.begin_handshake(link, identity);
        let handshake = self.peers.handshake(&name, (boot, link))?;
        handshake.is_announced = true;
        if is_new && defers {
            handshake.opening = Opening::Deferred;
            return None;
        }
        is_new.then(|| self.send_hello(&name, (boot, link))).flatten()
    }

    /// Sends a hello to one boot of a peer, by one link.
    pub(crate) fn send_hello(&mut self, name: &str, (boot, link): Path) -> Option<Action> {
        let joins = self.is_joining();
        let invitation = self.invitation.filter(|_| joins);
        let own_key = self.peers.own_key();
        let peer = self.peers.by_name.get_mut(name)?;
        let active = peer.active.as_ref().filter(|active| active.boot == boot);
        let accepted = active.map(|p| p.boot);
        let accepts_us = active.is_some_and(|p| p.accepts_us);
        let handshake = peer.handshakes.get_mut(&(boot, link))?;
        handshake.hello_sent_at = self.now;
        handshake.end_deferral();
        let peer_id = handshake.identity.formed.map(|(_, id)| id);
        let seen = self.identity.known_boot(name, peer_id).boot;
        let answer = handshake.peer_challenge.map(|(challenge, counter)| Answer {
            challenge,
            proof: self.identity.proof_for((name, peer_id), counter),
            counter: Some(counter),
        });
        let peer_challenge = handshake.peer_challenge;
        let incarnation = self.identity.incarnation();
        let peer_key = handshake.key;
        let ours = self.identity.formed().map(|(cluster, _)| cluster);
        let member = handshake.identity.formed.filter(|(cluster, _)| Some(*cluster) == ours);
        let session = member.and_then(|(_, id)| self.identity.route_to(id, boot, 0));
        let invitation_proof = |key: u128| {
            let proof = |((challenge, _), newcomer)| {
                Invitation::proof(&key.to_be_bytes(), challenge, incarnation, newcomer).to_vec()
            };
            // Before the peer has sent a challenge there is no proof. A zero byte only signals that
            // this member has an invitation.
            peer_challenge.zip(own_key).map_or_else(|| vec![0], proof)
        };
        let hello = Hello {
            cluster_name: self.cluster.to_string(),
            token: self.token.to_string(),
            me: self.identity.member_identity(),
            to: Some(boot),
            client_urls: self.urls.client.clone(),
            peer_urls: self.urls.peer.clone(),
            joins,
            invitation: invitation.map_or_else(Vec::new, invitation_proof),
            is_permanent: self.is_permanent,
            shown_name: self.shown_name.to_owned(),
            last_index: self.raft.map_or(0, RaftNode::last_index),
            challenge: handshake.challenge,
            seen_counter: seen.counter,
            answer,
            accepted,
            // Report the handshake as done only if the peer has also answered on this link.
            knows_accepted: accepts_us && handshake.is_verified(),
            level: self.level,
            origin: self.identity.formed().map(|_| self.identity.origin()),
            backup: self.identity.backup(),
            key: own_key,
            handshake: noise::VERSION,
            knows_quiet: true,
            drops_copies: true,
        };
        let route = route_by_name(self.identity, name);
        let hello = PeerBody::Hello(hello).encode();
        let session = session.map(|route| (route, self.now));
        let frame = match peer_key {
            Some(key) => self.peers.seal_named((link, key), route, &hello, session)?,
            None => self.peers.wrap(link, route, &hello),
        };
        Some(Action::Send(link, frame))
    }

    /// Retries the hellos whose answer is overdue.
    pub(crate) fn retry(&mut self) -> Vec<Action> {
        self.end_deferrals();
        let is_invited = self.is_joining() && self.invitation.is_some();
        let backoff = |handshake: &Handshake| {
            let is_queued = handshake.awaits_admission || is_invited && handshake.is_answered();
            let least = if is_queued { QUEUED_BACKOFF_STEPS } else { 0 };
            RETRY_MS << handshake.retries.clamp(least, RETRY_BACKOFF_STEPS)
        };
        // Only the leader admits. Each hello to a newcomer gets an answer, which ends the backoff,
        // so the retries of all members to a whole class would flood the relay.
        let is_due = |handshake: &Handshake| {
            handshake.hello_sent_at + backoff(handshake) <= self.now
                && (self.leads || !handshake.awaits_admission)
        };
        let mut due = Vec::new();
        for (name, peer) in &self.peers.by_name {
            let open = peer.handshakes.iter().filter(|(path, h)| !peer.is_settled(**path, h));
            due.extend(open.filter(|(_, h)| is_due(h)).map(|(path, _)| (name.clone(), *path)));
        }
        for (name, path) in &due {
            let peer = self.peers.by_name.get_mut(name);
            if let Some(handshake) = peer.and_then(|peer| peer.handshakes.get_mut(path)) {
                handshake.retries += 1;
            }
        }
        due.into_iter().filter_map(|(name, path)| self.send_hello(&name, path)).collect()
    }

    /// Handles a hello. `is_proven` says whether its sender has proven the key in it.
    pub(crate) fn handle_hello(
        &mut self,
        link: LinkId,
        hello: &Hello,
        is_proven: bool,
    ) -> Vec<Action> {
        let name = hello.me.name.as_str();
        let path = (hello.me.boot, link);
        let verdict = self.judge(link, hello, is_proven);

        // The table of peers is bounded, so only those that may get a handshake enter it.
        if !matches!(verdict, Verdict::Removed | Verdict::Stranger) {
            self.peers.add_unknown_peer(name);
        }

        let action = match verdict {
            Verdict::Stranger | Verdict::ForAnotherBoot | Verdict::Late | Verdict::ChangedKey => {
                None
            }
            Verdict::Removed => {
                let notice = self.removal_notice(link, &hello.me, hello.key);
                notice.map(|frame| Action::Send(link, frame))
            }
            Verdict::OldRelease(rejection) => {
                return self.reject_old_release(link, hello, rejection);
            }
            Verdict::OtherHistory { reason, ends_handshake } => {
                if ends_handshake {
                    self.peers.forget(name, path);
                }
                Some(Action::Close(link, reason))
            }
            Verdict::Impostor => self.refuse_impostor(link, hello),
            Verdict::Introduction(key) => self.handle_introduction(link, hello, key),
            Verdict::OtherBeginning { key, rejection, reason } => {
                self.peers.prove_key(name, path, key);
                self.reject_beginning(link, hello, rejection, reason)
            }
            Verdict::NotInRoster(key) => {
                self.peers.prove_key(name, path, key);
                Some(Action::AskRoster)
            }
            Verdict::BothUnformed(key) => {
                self.peers.continue_handshake(link, &hello.me, key);
                self.record_hello(link, hello, true)
            }
            Verdict::FormedPeer(key) => {
                self.peers.continue_handshake(link, &hello.me, key);
                self.peers.next_greeting_at = None;
                self.record_hello(link, hello, false)
            }
            Verdict::Newcomer(key) => {
                self.peers.continue_handshake(link, &hello.me, key);
                self.handle_unformed_peer(link, hello)
            }
            Verdict::WrongDirectory { key, reason } => {
                self.peers.continue_handshake(link, &hello.me, key);
                self.refuse(link, hello, reason.into())
            }
            Verdict::Member(key) => {
                self.peers.continue_handshake(link, &hello.me, key);
                return self.handle_member(link, hello);
            }
        };
        action.into_iter().collect()
    }

    fn is_joining(&self) -> bool {
        self.joins && self.identity.formation().is_none()
    }

    /// Handles the list of members that a formed peer has sent.
    pub(crate) fn handle_formation(&self, formation: &Formation) -> Option<Action> {
        if self.identity.formation().is_some() || !self.has_token_of(formation) || self.joins {
            return None;
        }
        if let Some(reason) = self.mismatch_with(formation) {
            return Some(Action::Refused(reason));
        }
        let mut listed: Vec<&String> =
            formation.members.iter().chain(&formation.absent).map(|member| &member.name).collect();
        api::sort::by(&mut listed, Ord::cmp);
        if !listed.iter().copied().eq(self.initial) {
            return Some(Action::Refused(format!(
                "the cluster formed with the members {listed:?}, and this one was started with \
                 {:?}; start all of them with the same list",
                self.initial
            )));
        }
        // A member that was absent is not listed: the leader admits it later.
        let listed = formation.member(self.identity.name())?;
        let has_its_key = listed.key.is_none() || listed.key == self.peers.own_key();
        if listed.incarnation == self.identity.incarnation() && has_its_key {
            return Some(Action::Form(formation.clone()));
        }
        Some(Action::Refused(format!(
            "cluster {} formed with other data of member {}: its original data is missing \
             (cleared, or in another directory). The other members continue without it as long \
             as they are a majority. To rejoin, remove this member from the cluster and add it \
             again, or start a new cluster.",
            formation.cluster_id(),
            self.identity.name(),
        )))
    }

    /// The list of a new cluster whose only initial member is this one, and so needs no ballot.
    pub(crate) fn list_if_alone(&self) -> Option<Formation> {
        (self.initial.len() == 1 && !self.joins).then(|| self.list())
    }

    /// The list that would form the cluster at this moment.
    pub(crate) fn list(&self) -> Formation {
        let key = self.key.map_or_else(Vec::new, |key| key.to_be_bytes().to_vec());
        let token = self.token.to_string();
        let backup = self.identity.backup();
        let mut list = Formation { token, level: self.level, key, backup, ..Formation::default() };
        for name in self.initial {
            let urls = self.known_urls.get(name);
            let peer_urls = urls.map(|urls| urls.peer.clone()).unwrap_or_default();
            let mut member = InitialMember { name: name.clone(), peer_urls, ..<_>::default() };
            let handshake = self.peers.by_name.get(name).map(Peer::unformed);
            (member.incarnation, member.key) = match handshake {
                None => (self.identity.incarnation(), self.peers.own_key()),
                Some(Some(handshake)) => {
                    list.level = list.level.min(handshake.level);
                    (handshake.identity.incarnation, handshake.key)
                }
                Some(None) => {
                    list.absent.push(member);
                    continue;
                }
            };
            list.members.push(member);
        }
        debug_assert!(list.members.is_sorted_by(|a, b| a.name < b.name));
        list
    }

    /// Sends the list of members to an unformed peer that has this key. Only the listed directory
    /// learns the key of a private cluster.
    pub(crate) fn send_list(
        &mut self,
        link: LinkId,
        name: &str,
        key: Option<PublicKey>,
    ) -> Option<Action> {
        let mut list = self.identity.formation()?.clone();
        let is_listed = list.member(name).is_some_and(|listed| {
            let id = list.raft_id(listed);
            let known = listed.key.or_else(|| self.members.get(id)?.key);
            !self.members.is_removed(id) && (known.is_none() || known == key)
        });
        if !is_listed {
            list.key.clear();
        }
        self.send(link, (name, key), &PeerBody::Formation(list))
    }

    /// Records a hello while this member is unformed, and greets back if the peer needs it.
    fn record_hello(&mut self, link: LinkId, hello: &Hello, unformed: bool) -> Option<Action> {
        let path = (hello.me.boot, link);
        let may_form = self.may_form_by(link, &hello.me.name);
        let peer = self.peers.by_name.get_mut(&hello.me.name)?;
        let handshake = peer.handshakes.get_mut(&path)?;
        let answered = hello.answer.is_some_and(|answer| answer.challenge == handshake.challenge);
        let is_new = handshake.peer_challenge != Some((hello.challenge, hello.seen_counter));
        handshake.peer_challenge = Some((hello.challenge, hello.seen_counter));
        match answered {
            true => handshake.answer(unformed && !hello.joins && may_form),
            false => handshake.miss_answer(),
        }
        handshake.level = hello.level;
        if unformed && answered && may_form {
            // Drop the unformed handshakes of other directories with the same name.
            let incarnation = hello.me.incarnation;
            peer.handshakes
                .retain(|_, h| h.identity.incarnation == incarnation || !h.is_unformed());
        }
        (is_new || !answered).then(|| self.send_hello(&hello.me.name, path)).flatten()
    }

    /// Handles the hello of a member of this cluster, and accepts its boot once it has answered.
    fn handle_member(&mut self, link: LinkId, hello: &Hello) -> Vec<Action> {
        let name = hello.me.name.clone();
        let boot = hello.me.boot;
        let Some(peer) = self.peers.by_name.get_mut(&name) else { return Vec::new() };
        if hello.client_urls.len() <= MAX_URLS {
            peer.client_urls.clone_from(&hello.client_urls);
        }
        if hello.shown_name.chars().count() <= limits::MEMBER_NAME_CHARS {
            peer.shown_name.clone_from(&hello.shown_name);
        }
        peer.is_permanent = hello.is_permanent;
        let accepted = peer.active.as_ref().is_some_and(|active| active.boot == boot);
        let Some(handshake) = peer.handshakes.get_mut(&(boot, link)) else { return Vec::new() };
        let seen = self.identity.known_boot(&name, hello.me.formed.map(|(_, id)| id)).boot;
        let answered = hello.answer.is_some_and(|answer| {
            let is_for_seen = seen == boot || answer.counter == Some(seen.counter);
            answer.challenge == handshake.challenge && is_for_seen
        });
        let is_new = handshake.peer_challenge != Some((hello.challenge, hello.seen_counter));
        handshake.peer_challenge = Some((hello.challenge, hello.seen_counter));
        let accepts_us = hello.accepted == Some(self.identity.boot());
        if answered {
            handshake.verify(accepts_us);
        }
        handshake.level = hello.level;
        if let Some(active) = peer.active.as_mut().filter(|_| accepted) {
            active.accepts_us |= handshake.accepts_us();
            // The peer may have moved to another link: use the one on which its hello arrived.
            peer.prefer_link(link);
        }
        if answered && !accepted {
            if let Err(reason) = self.verify_proof(hello) {
                return self.refuse(link, hello, reason.into()).into_iter().collect();
            }
            return self.accept_boot(hello);
        }
        // Both sides keep sending hellos until each has confirmed the handshake.
        match is_new || !answered || !accepts_us || !hello.knows_accepted {
            true => self.send_hello(&name, (boot, link)).into_iter().collect(),
            false => Vec::new(),
        }
    }

    fn accept_boot(&mut self, hello: &Hello) -> Vec<Action> {
        let name = hello.me.name.clone();
        let boot = hello.me.boot;
        let member = hello.me.formed.map(|(_, id)| id);
        let seen = self.identity.known_boot(&name, member);
        let kept = self.identity.keep_boots_for((&name, member), hello.seen_counter);
        if seen.boot == boot {
            let accept = Action::Accept { name, boot };
            return kept.map(Action::Record).into_iter().chain([accept]).collect();
        }
        // This record is of the same slot as `kept`.
        let record = self.identity.record_boot((&name, member), boot);
        let restarted = member.filter(|_| seen.boot.counter > 0);
        // Without a proof, only a comparison of the data can reveal an old copy.
        let is_unproven = is_forgotten(hello, seen.boot);
        let unchecked = is_unproven.then(|| self.identity.set_unchecked(true)).flatten();
        let record_boot = Action::RecordBoot { name, boot, record, restarted };
        unchecked.map(Action::Record).into_iter().chain([record_boot]).collect()
    }

    /// Runs the checks of a hello that need no answer to the challenge.
    fn check(&self, hello: &Hello) -> Result<(), String> {
        let me = &hello.me;
        let (Some(list), Some((cluster, raft))) = (self.identity.formation(), me.formed) else {
            return Ok(());
        };
        if cluster != list.cluster_id() {
            return Err(format!(
                "it belongs to cluster {cluster}, and this is cluster {}; members of two \
                 clusters cannot be mixed",
                list.cluster_id()
            ));
        }
        // Compare incarnations only if one is recorded: this member may not yet have applied the
        // entry by which the peer joined.
        let known = self.members.get(raft).and_then(|known| known.incarnation);
        if known.is_some_and(|known| known != me.incarnation) {
            return Err("the cluster formed with other data of this member".into());
        }
        let seen = self.identity.known_boot(&me.name, Some(raft)).boot;
        if me.boot.counter < seen.counter {
            return Err(format!(
                "its directory is an older copy: it connected with boot {} after boot {} was \
                 seen; stop it and use the newer directory",
                me.boot.counter, seen.counter
            ));
        }
        if me.boot.counter == seen.counter && me.boot.nonce != seen.nonce {
            return Err(copied_directory());
        }
        Ok(())
    }

    /// Verifies that the peer's directory continues the one seen last: the hello must contain the
    /// nonce of that boot unless it is forgotten, and the log must not have lost acknowledged
    /// entries.
    fn verify_proof(&self, hello: &Hello) -> Result<(), String> {
        let member = hello.me.formed.map(|(_, id)| id);
        let seen = self.identity.known_boot(&hello.me.name, member);
        // Skip the checks if this boot has passed them before: the hello may answer an older
        // challenge, whose proof would no longer match.
        if hello.me.boot == seen.boot {
            return Ok(());
        }
        let proof = hello.answer.map_or(0, |answer| answer.proof);
        if seen.boot.counter > 0 && proof != seen.boot.nonce && !is_forgotten(hello, seen.boot) {
            return Err(copied_directory());
        }
        if hello.last_index < seen.acknowledged {
            return Err(format!(
                "its log ends at {}, and it has acknowledged committed entries up to {}: its \
                 directory was rolled back to an older state; use the newer directory",
                hello.last_index, seen.acknowledged
            ));
        }
        Ok(())
    }

    fn refuse(&mut self, link: LinkId, hello: &Hello, reason: Reason) -> Option<Action> {
        let peer = &hello.me;
        self.peers.forget(&peer.name, (peer.boot, link));
        let refusal = refusal(self.identity, peer, reason.given_by(self.identity.name()), None);
        self.send(link, (&peer.name, hello.key), &refusal)
    }

    /// The frame that tells a removed peer of its removal, unless another member has to do that.
    pub(crate) fn removal_notice(
        &mut self,
        link: LinkId,
        peer: &MemberIdentity,
        key: Option<PublicKey>,
    ) -> Option<Vec<u8>> {
        self.identity.formed().filter(|(_, me)| self.members.may_confirm_removal(*me))?;
        let removal = removal(self.identity, peer, (self.raft?, self.applied));
        named_frame(self.identity, self.peers, link, (&peer.name, key), &removal)
    }

    /// The action that sends a frame to a peer by its name.
    fn send(&mut self, link: LinkId, to: Addressee<'_>, body: &PeerBody<'_>) -> Option<Action> {
        Some(Action::Send(link, named_frame(self.identity, self.peers, link, to, body)?))
    }
}

/// Whether the sender of a hello no longer knows the nonce of its boot `seen`.
fn is_forgotten(hello: &Hello, seen: Boot) -> bool {
    seen.counter > 0
        && hello.answer.is_some_and(|answer| answer.proof == 0)
        && may_be_forgotten(seen, hello.me.boot)
}

/// The name of a peer, and its key if that is known.
pub(crate) type Addressee<'a> = (&'a str, Option<PublicKey>);

/// A frame that is addressed to a peer by its name. A peer whose key is not known gets none.
pub(crate) fn named_frame(
    identity: &Identity,
    peers: &mut Peers,
    link: LinkId,
    (name, key): Addressee<'_>,
    body: &PeerBody<'_>,
) -> Option<Vec<u8>> {
    peers.seal_named((link, key?), route_by_name(identity, name), &body.encode(), None)
}

/// The route by name from this member to a peer.
pub(crate) fn route_by_name(identity: &Identity, to: &str) -> Route {
    Route::Names { from: identity.name().into(), to: to.into() }
}

/// The message that tells a peer that it was removed from the cluster of `identity`.
pub(crate) fn removal(
    identity: &Identity,
    peer: &MemberIdentity,
    (raft, applied): (&RaftNode, u64),
) -> PeerBody<'static> {
    refusal(identity, peer, removed_message(identity), Some(past_of(identity, raft, applied)))
}

/// The message that tells a peer why it is refused. Only a removal has a `past`.
pub(crate) fn refusal(
    identity: &Identity,
    peer: &MemberIdentity,
    reason: Reason,
    past: Option<BootsAndTerms>,
) -> PeerBody<'static> {
    let by = Some(identity.boot());
    let origin = Some(identity.origin());
    PeerBody::Refused {
        incarnation: peer.incarnation,
        boot: peer.boot,
        reason: reason.text,
        kind: reason.kind,
        removed: past.is_some(),
        past,
        by,
        origin,
        member: peer.formed.map(|(_, id)| id.0),
    }
}

/// The message that tells a peer that the cluster of `identity` has admitted it as this member.
pub(crate) fn admission<'a>(
    identity: &Identity,
    member: &'a ClusterMember,
    roster: Roster,
) -> Option<PeerBody<'a>> {
    Some(PeerBody::Admitted {
        member: member.id.0,
        formation: identity.formation()?.clone(),
        origin: Some(identity.origin()),
        roster: Some(roster).filter(|roster| !roster.members.is_empty()),
        receipt: Some(&*member.receipt).filter(|receipt| !receipt.is_empty()),
    })
}

/// The reason with which a removed member halts. Charts wait for etcd's sentence in it.
pub(crate) fn removed_message(identity: &Identity) -> Reason {
    let cluster = identity.formed().map_or(ClusterId(0), |(cluster, _)| cluster);
    let text = format!(
        "the member has been permanently removed from the cluster {cluster}. To rejoin, give it an \
         empty data directory and add it again: etcdctl member add"
    );
    Reason::new(ErrorKind::MemberRemoved, text)
}

fn copied_directory() -> String {
    "its directory is a copy or an older state of one that has run since; use that one".into()
}

/// Whether a refusal is meant for this boot.
pub(crate) fn is_for(identity: &Identity, incarnation: Incarnation, boot: Boot) -> bool {
    identity.incarnation() == incarnation && identity.boot() == boot
}
