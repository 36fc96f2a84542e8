//! Which cluster owns the name of a room: the first that formed under it. This is durable until a
//! console gives the name to another cluster.
//!
//! ```text
//!             a formed member registers           Saved
//!  unbound ─────────────────────────────► binding ─────► bound to that cluster
//!     ▲  ▲                                   │             │ ▲
//!     │  └───────────── NotSaved ────────────┘             │ │ NotSaved
//!     │                         Saved                      ▼ │
//!     └──────────────────────────────────────────────── releasing ◄──── Rebind
//! ```
//!
//! While a room is unbound, a member's name belongs to the first directory that connects with it.
//! Once the room is bound, formed members of other clusters are refused. An unformed member is
//! admitted, and its peers decide: if they refuse it, they tell it why. While a change is being
//! saved, members that register have to wait.
//!
//! All clients in a room learn the names and boots of all members. So when a console lists the
//! members of its page, only those count whose connections have shown the page's secret.

use std::collections::BTreeSet;

use api::frame::{CloseCode, Frame, MemberIdentity};
use api::identity::{Boot, ClusterId};
use api::limits;

use crate::ROOM_MEMBERS;
use crate::io::AccessPolicy;
use crate::outputs::{Outputs, Refusal};
use crate::room::{Member, Room};

/// A run of a member that a page hosts: the page's secret, the member's name and its boot.
pub(crate) type HostedMember = (u128, String, Boot);

/// A change of the binding that is being saved.
pub(crate) enum Saving {
    /// The name is bound to this cluster.
    Bind(ClusterId),
    /// The name becomes unbound.
    GiveAway {
        /// The console that asked.
        console: u64,
        /// The runs of members that end with the change.
        hosted: BTreeSet<HostedMember>,
    },
}

impl Room {
    /// Registers a member, for the first time or because its cluster has formed.
    pub(crate) fn register(
        &mut self,
        conn: u64,
        identity: MemberIdentity,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if self.saving.is_some() {
            if self.waiting.len() >= ROOM_MEMBERS {
                let reason = format!("{ROOM_MEMBERS} members wait to attach already");
                return Err(Refusal::new(CloseCode::Full, reason));
            }
            self.waiting.push((conn, identity));
            return Ok(());
        }
        self.check_free(conn, &identity)?;
        match (self.bound, identity.formed) {
            (Some(bound), Some((cluster, _))) if bound != cluster => {
                let name = &self.name;
                let reason = format!(
                    "the name {name:?} belongs to cluster {bound}; this member is of {cluster}"
                );
                Err(Refusal::new(CloseCode::Foreign, reason))
            }
            (None, Some((cluster, _)))
                if self.policies.get(&conn) != Some(&AccessPolicy::OfServer) =>
            {
                self.saving = Some(Saving::Bind(cluster));
                self.waiting.push((conn, identity));
                out.save(&self.name, Some(cluster));
                Ok(())
            }
            _ => self.enter(conn, identity, out),
        }
    }

    /// Refuses a run that ended when the name was given to another cluster. In an unbound room,
    /// also refuses a member whose name belongs to another directory.
    fn check_free(&self, conn: u64, new: &MemberIdentity) -> Result<(), Refusal> {
        let name = &new.name;
        if self.is_of(&self.ended, conn, new) {
            let reason = format!("the name {:?} was given to a new cluster", self.name);
            return Err(Refusal::new(CloseCode::Rebound, reason));
        }
        let mut others = self.members.iter().filter(|(other, _)| **other != conn);
        let taken = |old: &MemberIdentity| old.name == *name && old.incarnation != new.incarnation;
        if self.bound.is_none() && others.any(|(_, member)| taken(&member.identity)) {
            let reason =
                format!("member {name:?} is connected already, with another data directory");
            return Err(Refusal::new(CloseCode::NameTaken, reason));
        }
        Ok(())
    }

    /// Releases the name for a new cluster when a console asks for it, unless members of its owner
    /// run elsewhere.
    pub(crate) fn rebind(
        &mut self,
        console: u64,
        hosted: Vec<(String, Boot)>,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if hosted.len() > limits::VOTERS {
            let (count, max) = (hosted.len(), limits::VOTERS);
            let reason = format!("a page that runs {count} members; a cluster has {max} at most");
            return Err(Refusal::malformed(reason));
        }
        let page = self.page(console);
        let run = |(name, boot)| page.map(|page| (page, name, boot));
        let hosted = hosted.into_iter().filter_map(run).collect();
        if let Some(reason) = self.keeps_name(&hosted) {
            out.send(console, &Frame::Rebound { reason });
            return Ok(());
        }
        self.saving = Some(Saving::GiveAway { console, hosted });
        match self.bound {
            Some(_) => out.save(&self.name, None),
            // There is no binding to remove, so nothing has to be saved.
            None => self.saved(out),
        }
        Ok(())
    }

    /// The reason why the name cannot be released now; `None` if it can.
    fn keeps_name(&self, hosted: &BTreeSet<HostedMember>) -> Option<String> {
        if self.saving.is_some() {
            return Some("the owner of this name is just changing; try again".into());
        }
        let owns =
            |p: &MemberIdentity| self.bound.is_some() && p.formed.map(|(c, _)| c) == self.bound;
        let owners = || self.members.iter().filter(|(_, member)| owns(&member.identity));
        let runs_elsewhere =
            |(conn, member): &(&u64, &Member)| !self.is_of(hosted, **conn, &member.identity);
        if let Some((_, member)) = owners().find(runs_elsewhere) {
            let name = &member.identity.name;
            return Some(format!(
                "member {name:?} of this cluster runs elsewhere; stop it there first"
            ));
        }
        // At a public hub anybody can register as a console.
        let is_of_other_cluster = self.public && self.bound.is_some() && owners().next().is_none();
        is_of_other_cluster.then(|| {
            "on a public hub a cluster's name is given away by a page that runs its members".into()
        })
    }

    /// The secret of the page that has opened a connection.
    fn page(&self, conn: u64) -> Option<u128> {
        match self.policies.get(&conn) {
            Some(AccessPolicy::Page(page)) => Some(*page),
            _ => None,
        }
    }

    /// Whether a connection belongs to one of these runs.
    fn is_of(&self, runs: &BTreeSet<HostedMember>, conn: u64, identity: &MemberIdentity) -> bool {
        let run = |page| (page, identity.name.clone(), identity.boot);
        self.page(conn).map(run).is_some_and(|run| runs.contains(&run))
    }

    /// Applies the change that is now durable.
    pub(crate) fn saved(&mut self, out: &mut Outputs) {
        match self.saving.take() {
            None => return,
            Some(Saving::Bind(cluster)) => {
                self.bound = Some(cluster);
                self.ended.clear();
            }
            Some(Saving::GiveAway { console, hosted }) => {
                self.bound = None;
                self.ended = hosted;
                if self.consoles.contains_key(&console) {
                    out.send(console, &Frame::Rebound { reason: String::new() });
                }
                self.end_runs(out);
            }
        }
        self.admit_waiting(out);
    }

    /// Closes the connections of the runs that ended.
    fn end_runs(&mut self, out: &mut Outputs) {
        let ended = |conn: u64, member: &Member| self.is_of(&self.ended, conn, &member.identity);
        let members = self.members.iter().filter(|(conn, member)| ended(**conn, member));
        let conns: Vec<u64> = members.map(|(conn, _)| *conn).collect();
        for conn in conns {
            let reason = format!("the name {:?} was given to a new cluster", self.name);
            out.refuse(conn, Refusal::new(CloseCode::Rebound, reason));
            self.leave(conn, out);
        }
    }

    /// Drops the change, because it could not be saved.
    pub(crate) fn not_saved(&mut self, reason: &str, out: &mut Outputs) {
        match self.saving.take() {
            None => return,
            Some(Saving::Bind(_)) => {
                // These members would request the same change again, and it would fail again.
                let formed = |(_, p): &(u64, MemberIdentity)| p.formed.is_some();
                let (formed, rest) =
                    std::mem::take(&mut self.waiting).into_iter().partition(formed);
                self.waiting = rest;
                for (conn, _) in formed {
                    let reason = format!("the hub cannot keep whose name it is: {reason}");
                    out.refuse(conn, Refusal::new(CloseCode::Unsaved, reason));
                    self.leave(conn, out);
                }
            }
            Some(Saving::GiveAway { console, .. }) => {
                if self.consoles.contains_key(&console) {
                    out.send(console, &Frame::Rebound { reason: reason.to_owned() });
                }
            }
        }
        self.admit_waiting(out);
    }

    /// Registers the waiting members in order. One of them may cause the next change.
    fn admit_waiting(&mut self, out: &mut Outputs) {
        for (conn, identity) in std::mem::take(&mut self.waiting) {
            if let Err(refusal) = self.register(conn, identity, out) {
                out.refuse(conn, refusal);
                self.leave(conn, out);
            }
        }
    }
}
