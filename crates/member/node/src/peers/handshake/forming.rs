//! The part of handshakes that forms a cluster: records who is ready for that, and makes, sends and
//! checks the list of initial members.

use api::frame::{Hello, PeerBody};
use api::identity::{Formation, InitialMember};
use api::member_keys::PublicKey;

use super::{Action, Handshaker};
use crate::host::config::LinkId;
use crate::peers::Peer;

impl Handshaker<'_> {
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
    pub(super) fn record_hello(&mut self, link: LinkId, hello: &Hello) -> Option<Action> {
        let path = (hello.me.boot, link);
        let may_form = hello.me.formed.is_none() && self.may_form_by(link, &hello.me.name);
        let peer = self.peers.by_name.get_mut(&hello.me.name)?;
        let handshake = peer.handshakes.get_mut(&path)?;

        let answered = hello.answer.is_some_and(|answer| answer.challenge == handshake.challenge);
        let is_new = handshake.peer_challenge != Some((hello.challenge, hello.seen_counter));
        handshake.peer_challenge = Some((hello.challenge, hello.seen_counter));
        match answered {
            true => handshake.answer(may_form && !hello.joins),
            false => handshake.miss_answer(),
        }
        handshake.level = hello.level;

        if answered && may_form {
            // Drop the unformed handshakes of other directories with the same name.
            let incarnation = hello.me.incarnation;
            peer.handshakes
                .retain(|_, h| h.identity.incarnation == incarnation || !h.is_unformed());
        }

        if is_new || !answered { self.send_hello(&hello.me.name, path) } else { None }
    }
}
