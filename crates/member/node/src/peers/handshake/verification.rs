//! The handshake of two formed members: verifies that the peer's directory is no copy, and was
//! neither wiped nor rolled back, and then accepts its boot.

use api::frame::Hello;
use api::identity::Boot;
use api::limits;

use super::{Action, Handshaker};
use crate::host::config::LinkId;
use crate::identity::boots::may_be_forgotten;

/// The most client URLs that are kept for a peer. A longer list is ignored.
const MAX_URLS: usize = 16;

impl Handshaker<'_> {
    /// Handles the hello of a member of this cluster, and accepts its boot once it has answered.
    pub(super) fn handle_member(&mut self, link: LinkId, hello: &Hello) -> Vec<Action> {
        let name = hello.me.name.clone();
        let boot = hello.me.boot;
        let Some(peer) = self.peers.by_name.get_mut(&name) else { return Vec::new() };

        // The peer chooses these, so their sizes are bounded.
        if hello.client_urls.len() <= MAX_URLS {
            peer.client_urls.clone_from(&hello.client_urls);
        }
        if hello.shown_name.chars().count() <= limits::MEMBER_NAME_CHARS {
            peer.shown_name.clone_from(&hello.shown_name);
        }
        peer.is_permanent = hello.is_permanent;

        // An answer proves the nonce of one boot, so it counts only if that is the one seen last.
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
    pub(super) fn check_directory(&self, hello: &Hello) -> Result<(), String> {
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
}

/// Whether the sender of a hello no longer knows the nonce of its boot `seen`.
fn is_forgotten(hello: &Hello, seen: Boot) -> bool {
    seen.counter > 0
        && hello.answer.is_some_and(|answer| answer.proof == 0)
        && may_be_forgotten(seen, hello.me.boot)
}

fn copied_directory() -> String {
    "its directory is a copy or an older state of one that has run since; use that one".into()
}
