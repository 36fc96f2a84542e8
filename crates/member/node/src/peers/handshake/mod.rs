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
mod forming;
mod greeting;
mod key_proof;
mod messages;
mod newcomers;
mod old_release;
mod origin;
pub(super) mod state;
mod table;
#[cfg(test)]
mod tests;
mod verdict;
mod verification;

use api::frame::Hello;
use api::identity::{Boot, Formation, RaftId};
use litemap::LiteMap;
use wal::Record;

pub(crate) use self::messages::{
    Addressee, admission, is_for, named_frame, refusal, removal, removed_message, route_by_name,
};
pub(crate) use self::newcomers::longest_absent;
pub(crate) use self::origin::may_notify_removed;
use self::verdict::Verdict;
use crate::clock::Time;
use crate::consensus::raft_node::RaftNode;
use crate::host::config::{LinkId, Urls};
use crate::identity::Identity;
use crate::peers::Peers;
use crate::state::membership::{Claim, Members, Rules};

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
                self.record_hello(link, hello)
            }
            Verdict::FormedPeer(key) => {
                self.peers.continue_handshake(link, &hello.me, key);
                self.peers.next_greeting_at = None;
                self.record_hello(link, hello)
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
}
