//! Binds a cluster name to the id of the first cluster that forms (bootstraps) under that name. All
//! connections that use the name make up a *room*. The binding is durable, and lasts until a
//! console releases the name with `Rebind`.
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
//! While a room is unbound, a member name belongs to the first data directory that registers it.
//! Once the room is bound, members of other clusters are refused. A member whose cluster has not
//! formed is admitted, and its peers accept or refuse it. While a change is being saved,
//! registrations are queued.
//!
//! A tab that somebody has left open must not keep the name for ever. So guests without a vote do
//! not prevent a release by the page of a voter, nor by any page if only guests have bound the
//! name. They are refused instead. Otherwise they keep the name for voters that are away.
//!
//! `Rebind` lists the members that the console's page runs, by name and boot (one run of a member).
//! Any client in the room could forge this list. So each page presents a secret on all its
//! connections, and a listed member counts only if it presented the same secret as the console.

use std::collections::BTreeSet;

use api::frame::{CloseCode, Frame, MemberIdentity};
use api::identity::{Boot, ClusterId};
use api::limits;
use api::{ErrorKind, Reason};

use crate::ROOM_MEMBERS;
use crate::io::AccessPolicy;
use crate::outputs::{Outputs, Refusal};
use crate::room::{Member, Room};

/// Identifies a boot of a member in a page: the page's secret, the member's name and its boot.
pub(crate) type HostedMember = (u128, String, Boot);

/// A change of the binding that is being saved.
pub(crate) enum BindingChange {
    /// The name is bound to this cluster.
    Bind(ClusterId),
    /// The name becomes unbound.
    Release {
        /// The console that asked.
        console: u64,
        /// The members of the console's page, which are evicted once the change is saved.
        hosted: BTreeSet<HostedMember>,
    },
}

/// The members that stand behind a binding.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum BoundBy {
    /// A member that is no mere guest has reported, or the binding was saved by an earlier run.
    #[default]
    Cluster,
    /// Only guests without a vote have reported since the name was bound.
    Guests,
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
                let reason = format!("{ROOM_MEMBERS} members are already waiting to register");
                return Err(Refusal::new(CloseCode::Full, reason));
            }
            self.waiting.push((conn, identity));
            return Ok(());
        }
        self.check_conflicts(conn, &identity)?;
        match (self.bound, identity.formed) {
            (Some(bound), Some((cluster, _))) if bound != cluster => {
                let name = &self.name;
                let reason = format!(
                    "the name {name:?} belongs to cluster {bound}; this member is of {cluster}"
                );
                Err(Refusal::new(
                    CloseCode::Foreign,
                    Reason::new(ErrorKind::ClusterReplaced, reason),
                ))
            }
            (None, Some((cluster, _)))
                if self.policies.get(&conn) != Some(&AccessPolicy::OfServer) =>
            {
                self.saving = Some(BindingChange::Bind(cluster));
                self.waiting.push((conn, identity));
                out.save(&self.name, Some(cluster));
                Ok(())
            }
            _ => self.admit(conn, identity, out),
        }
    }

    /// The cluster that owns the name, or is about to.
    pub(crate) fn owner(&self) -> Option<ClusterId> {
        match self.saving {
            Some(BindingChange::Bind(cluster)) => Some(cluster),
            Some(BindingChange::Release { .. }) => None,
            None => self.bound,
        }
    }

    /// Refuses a member that was evicted when the room's name was released. In an unbound room,
    /// also refuses a member whose name is in use by another data directory.
    fn check_conflicts(&self, conn: u64, new: &MemberIdentity) -> Result<(), Refusal> {
        let name = &new.name;
        if self.is_listed(&self.evicted, conn, new) {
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

    /// Handles a console's request to release the name. It is refused if members of the bound
    /// cluster run outside the console's page, except for guests as described above.
    pub(crate) fn rebind(
        &mut self,
        console: u64,
        hosted: Vec<(String, Boot)>,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if hosted.len() > limits::VOTERS {
            let count = hosted.len();
            let max = limits::VOTERS;
            let reason = format!("a page that runs {count} members; a cluster has {max} at most");
            return Err(Refusal::malformed(reason));
        }
        let page = self.page_secret(console);
        let key = |(name, boot)| page.map(|page| (page, name, boot));
        let hosted = hosted.into_iter().filter_map(key).collect();
        if let Some(reason) = self.release_refusal(console, &hosted) {
            out.send(console, &Frame::Rebound { reason });
            return Ok(());
        }
        self.saving = Some(BindingChange::Release { console, hosted });
        match self.bound {
            Some(_) => out.save(&self.name, None),
            // There is no binding to remove, so nothing has to be saved.
            None => self.saved(out),
        }
        Ok(())
    }

    /// The reason why the name cannot be released now; `None` if it can.
    fn release_refusal(&self, console: u64, hosted: &BTreeSet<HostedMember>) -> Option<String> {
        if self.saving.is_some() {
            return Some("the owner of this name is being changed; try again".into());
        }
        let owns =
            |p: &MemberIdentity| self.bound.is_some() && p.formed.map(|(c, _)| c) == self.bound;
        let owners = || self.members.iter().filter(|(_, member)| owns(&member.identity));
        let is_own =
            |(conn, member): &(&u64, &Member)| self.is_listed(hosted, **conn, &member.identity);
        let own = || owners().filter(is_own).map(|(_, member)| member);
        let outranks_guests = match own().next() {
            Some(_) => !own().all(Member::is_guest),
            None => self.bound_by == BoundBy::Guests && self.page_secret(console).is_some(),
        };
        let others = || owners().filter(|owner| !is_own(owner)).map(|(_, member)| member);
        if let Some(member) = others().find(|member| !member.is_guest()) {
            let name = &member.identity.name;
            return Some(format!(
                "member {name:?} of this cluster runs elsewhere; stop it there first"
            ));
        }
        if let Some(guest) = others().next().filter(|_| !outranks_guests) {
            let name = &guest.identity.name;
            return Some(format!(
                "guests such as {name:?} keep the name for this cluster's voters; run a voter in \
                 this page, close the guests' tabs, or start the hub with a new --data-dir"
            ));
        }
        // At a public hub anybody can register as a console, so the page must prove ownership by
        // running at least one member of the bound cluster.
        let lacks_proof = self.public && self.bound.is_some() && own().next().is_none();
        lacks_proof.then(|| {
            "on a public hub, only a page that runs a cluster's members can release its name".into()
        })
    }

    /// The secret of the page that has opened a connection.
    fn page_secret(&self, conn: u64) -> Option<u128> {
        match self.policies.get(&conn) {
            Some(AccessPolicy::Page(page)) => Some(*page),
            _ => None,
        }
    }

    /// Whether the member on a connection is in `listed`.
    fn is_listed(
        &self,
        listed: &BTreeSet<HostedMember>,
        conn: u64,
        identity: &MemberIdentity,
    ) -> bool {
        let key = |page| (page, identity.name.clone(), identity.boot);
        self.page_secret(conn).map(key).is_some_and(|key| listed.contains(&key))
    }

    /// Applies the change that is now durable.
    pub(crate) fn saved(&mut self, out: &mut Outputs) {
        match self.saving.take() {
            None => return,
            Some(BindingChange::Bind(cluster)) => {
                (self.bound, self.bound_by) = (Some(cluster), BoundBy::Guests);
                self.evicted.clear();
            }
            Some(BindingChange::Release { console, hosted }) => {
                (self.bound, self.roster) = (None, <_>::default());
                self.evicted = hosted;
                if self.consoles.contains_key(&console) {
                    out.send(console, &Frame::Rebound { reason: String::new() });
                }
                self.close_evicted(out);
                self.close_guests(out);
            }
        }
        self.admit_waiting(out);
    }

    /// Closes the connections of the evicted members.
    fn close_evicted(&mut self, out: &mut Outputs) {
        let is_evicted =
            |conn: u64, member: &Member| self.is_listed(&self.evicted, conn, &member.identity);
        let members = self.members.iter().filter(|(conn, member)| is_evicted(**conn, member));
        let conns: Vec<u64> = members.map(|(conn, _)| *conn).collect();
        for conn in conns {
            let reason = format!("the name {:?} was given to a new cluster", self.name);
            out.refuse(conn, Refusal::new(CloseCode::Rebound, reason));
            self.leave(conn, out);
        }
    }

    /// Refuses the guests of the cluster that has lost the name. They do not connect again.
    fn close_guests(&mut self, out: &mut Outputs) {
        let guests = self.members.iter().filter(|(_, member)| member.is_guest());
        for conn in Vec::from_iter(guests.map(|(conn, _)| *conn)) {
            let reason = "another cluster has this address now, or this one was wiped";
            let reason = Reason::new(ErrorKind::ClusterReplaced, reason.into());
            out.refuse(conn, Refusal::new(CloseCode::Rebound, reason));
            self.leave(conn, out);
        }
    }

    /// Drops the change, because it could not be saved.
    pub(crate) fn not_saved(&mut self, reason: &str, out: &mut Outputs) {
        match self.saving.take() {
            None => return,
            Some(BindingChange::Bind(_)) => {
                self.roster = <_>::default();
                // Refuse the waiting members of formed clusters: registering them would retry the
                // save that has just failed.
                let formed = |(_, identity): &(u64, MemberIdentity)| identity.formed.is_some();
                let (formed, rest) =
                    std::mem::take(&mut self.waiting).into_iter().partition(formed);
                self.waiting = rest;
                for (conn, _) in formed {
                    let reason = format!("the hub cannot save the name's binding: {reason}");
                    out.refuse(conn, Refusal::new(CloseCode::Unsaved, reason));
                    self.leave(conn, out);
                }
            }
            Some(BindingChange::Release { console, .. }) => {
                if self.consoles.contains_key(&console) {
                    out.send(console, &Frame::Rebound { reason: reason.to_owned() });
                }
            }
        }
        self.admit_waiting(out);
    }

    /// Registers the waiting members in order. One of them may start another binding change.
    fn admit_waiting(&mut self, out: &mut Outputs) {
        for (conn, identity) in std::mem::take(&mut self.waiting) {
            if let Err(refusal) = self.register(conn, identity, out) {
                out.refuse(conn, refusal);
                self.leave(conn, out);
            }
        }
    }
}
