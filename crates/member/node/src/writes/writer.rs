//! Checks and completes the writes of this member's clients, and queues them for
//! [`super::propose`].

use api::cluster::{Invitation, MemberAddRequest, MemberRemoveRequest};
use api::lease::LeaseGrantRequest;
use api::limits::{self, LEARNERS};
use api::maintenance::AlarmType;
use api::session::Request;
use api::{Code, Error, Result};

use super::passwords::PasswordRequest;
use super::repeats::REPEAT_MS;
use crate::auth::{AuthInfo, Hashing, token_prefix};
use crate::clients::caller::{Caller, Origin, SessionAddress};
use crate::clock::Time;
use crate::consensus::raft_node::RaftNode;
use crate::host::io::Output;
use crate::local::Local;
use crate::proposals::Proposals;
use crate::space::alarm::Cause;
use crate::space::deletions;
use crate::space::monitor::Disk;
use crate::space::quota;
use crate::space::{FULL_DISK, Space};
use crate::state::alarms::needs_space;
use crate::state::command::Command;
use crate::state::level::{LEVEL, level_of};
use crate::state::replicated::Replicated;
use crate::waiting::{Until, Waiting};
use crate::writes::passwords::Passwords;

/// The number of leases at which a sleeping member grants no more. It loads all of them each time
/// that it wakes.
const SLEEPING_LEASES: usize = 110_000;
/// The number of leases at which it grants no more that end with their keys. The rest are for
/// locks.
pub(crate) const SLEEPING_TTL_LEASES: usize = 101_000;

/// The parts that accepting a write may touch.
pub(crate) struct Writer<'a> {
    pub(crate) local: &'a mut Local,
    pub(crate) state: &'a Replicated,
    pub(crate) raft: &'a mut RaftNode,
    pub(crate) proposals: &'a mut Proposals,
    pub(crate) passwords: &'a mut Passwords,
    pub(crate) waiting: &'a mut Waiting,
    pub(crate) space: &'a mut Space,
}

impl Writer<'_> {
    /// Checks and completes a request that changes the state, and adds it to the proposals.
    pub(crate) fn submit_write(
        &mut self,
        caller: Caller,
        mut request: Request,
        auth: AuthInfo,
    ) -> Result<()> {
        match &mut request {
            Request::MemberAdd(MemberAddRequest { invitation: Some(invitation), .. }) => {
                self.check_entrance(caller)?;
                self.complete_invitation(invitation);
            }
            Request::MemberAdd(add) => {
                check_urls(&add.peer_urls)?;
                // Put the limit into the entry, so that all members enforce the same one, whatever
                // their own flags say. 0 means the default.
                add.max_learners = match self.local.config.membership.max_learners {
                    max if add.is_learner && max != LEARNERS as u32 => max,
                    _ => 0,
                };
            }
            Request::MemberUpdate(update) => check_urls(&update.peer_urls)?,
            _ => {}
        }
        self.check_level(&request)?;
        self.check_sleeping(&request)?;
        deletions::admit(self.local, self.state, self.space, &request)?;
        if let Request::LeaseGrant(grant) = &mut request {
            self.complete_grant(grant);
        }
        self.check_guest_quota(&request)?;
        let takes_reserve = self.takes_reserve(caller, &request, &auth);
        if !takes_reserve && !self.has_space_for(&request) {
            return self.refuse_for_space(caller, &request);
        }
        let me = self.local.requester(self.raft.id());
        let deadline = self.local.request_deadline();
        let ordered_key = match &request {
            Request::Put(put) if self.local.config.hosting.orders_puts => {
                Some(crate::rng::fingerprint(&put.key))
            }
            _ => None,
        };
        let command = match takes_reserve {
            true => Command::privileged(request),
            false => Command::new(request),
        };
        let auth = (auth != AuthInfo::default()).then_some(auth);
        let command = Command { auth, wall_ms: self.local.wall_ms(), ..command };
        self.proposals.add(me, caller, command, deadline)?;
        if let Some(key) = ordered_key {
            self.proposals.order_last_put(key);
        }
        let rules = self.local.rules(self.state);
        if self.state.members.get(self.raft.id()).is_some_and(|me| rules.is_guest(me)) {
            let waits = self.local.config.hosting.waits_through_outages;
            let until = if waits { Time::NEVER } else { self.local.now() + REPEAT_MS };
            self.proposals.repeat_last_until(until);
        }
        Ok(())
    }

    /// Begins to hash the password of a request. For a login the hash is compared with the stored
    /// one.
    pub(crate) fn hash_password(
        &mut self,
        caller: Caller,
        mut request: Request,
        auth: AuthInfo,
    ) -> Result<()> {
        if let Request::Authenticate(login) = &mut request {
            if !self.state.users.is_enabled() {
                return Err(Error::AuthNotEnabled);
            }
            let user = self.state.users.user(&login.name).ok_or(Error::AuthFailed)?;
            if user.options.is_some_and(|options| options.no_password) {
                return Err(Error::NoPasswordUser);
            }
            login.hashed_password.clone_from(&user.password);
        }
        let waiting = PasswordRequest { caller, request, auth };
        let cost = self.local.config.logins.bcrypt_cost;
        let hashing = self.passwords.begin(waiting, &self.local.config.entropy, cost)?;
        self.local.outbox.push(Output::Hash(hashing));
        Ok(())
    }

    /// Proposes a request whose password is now hashed, unless the password of a login is wrong.
    pub(crate) fn handle_hashed(&mut self, hashing: &Hashing) {
        let Some((waiting, result)) = self.passwords.end(hashing) else { return };
        let PasswordRequest { caller, mut request, auth } = waiting;
        if let Request::Authenticate(login) = &mut request {
            login.simple_token = token_prefix(&self.local.config.entropy);
        }
        if let Err(error) = result.and_then(|()| self.submit_write(caller, request, auth)) {
            self.waiting.answer(self.local, self.state, self.raft, caller, Err(error));
        }
    }

    /// Requests the removal of this member, if it is a guest whose data does not outlive its
    /// process.
    pub(crate) fn request_own_removal(&mut self) {
        let me = self.raft.id();
        let rules = self.local.rules(self.state);
        // A guest that is still catching up has not applied its own addition.
        let joins_as_guest = !self.local.config.membership.is_permanent;
        let is_guest = self.state.members.get(me).map_or(joins_as_guest, |it| rules.is_guest(it));
        if !self.local.config.membership.is_ephemeral || !is_guest || self.raft.leader() == 0 {
            return;
        }
        // No client waits for the answer, so use this member's internal session.
        let Some(session) = self.local.sessions.number(SessionAddress::member(me, 0)) else {
            return;
        };
        let auth = if self.state.users.is_enabled() { AuthInfo::member() } else { <_>::default() };
        let remove = MemberRemoveRequest { id: me.0 }.into();
        let _ = self.submit_write(Caller { session, id: u64::MAX }, remove, auth);
    }

    /// Rejects an invitation whose link would lead to a host that admits nobody.
    fn check_entrance(&self, caller: Caller) -> Result<()> {
        match (
            &self.local.config.hosting.invitation_refusal,
            self.local.sessions.origin(caller.session),
        ) {
            (_, Some(Origin::Link(link))) if self.local.peers.is_foreign_relay(link) => Ok(()),
            (Some(reason), _) => Err(Error::Other(Code::FailedPrecondition, reason.clone())),
            (None, _) => Ok(()),
        }
    }

    /// Rejects a write above a guest's own quota. That is no reason for an alarm, which would stop
    /// all members.
    fn check_guest_quota(&self, request: &Request) -> Result<()> {
        let Self { local, state, raft, .. } = self;
        let is_refused = !raft.is_leader()
            && needs_space(request)
            && state.store.bytes() + quota::write_bytes(request) > local.config.limits.quota_bytes
            && state.members.is_guest_or_learner(local.rules(state), raft.id());
        if is_refused { Err(Error::NoSpace) } else { Ok(()) }
    }

    /// Generates the key of an invitation, unless the client has set one.
    fn complete_invitation(&mut self, invitation: &mut Invitation) {
        if invitation.key.len() != Invitation::KEY_BYTES {
            invitation.key =
                self.local.config.entropy.bytes()[..Invitation::KEY_BYTES].to_vec().into();
            if self.local.rules(self.state).has_keys {
                invitation.key = Invitation::marked(&invitation.key);
            }
        }
    }

    /// Assigns a lease id if the client has not, and raises the TTL to outlast an election.
    fn complete_grant(&mut self, grant: &mut LeaseGrantRequest) {
        let min_ttl = (self.local.config.timing.election_ms * 3 / 2).div_ceil(1000);
        grant.ttl = grant.ttl.max(i64::try_from(min_ttl).unwrap_or(i64::MAX));
        grant.ends_with_keys &= self.local.policies.has_wall_leases();
        while grant.id == 0 {
            // Clear the sign bit, because etcd's lease ids are positive.
            grant.id = (self.local.rng.next() >> 1).cast_signed();
        }
    }

    /// Rejects a request that some member's build may not support.
    fn check_level(&self, request: &Request) -> Result<()> {
        let agreed = self.state.level;
        match agreed >= LEVEL || level_of(request) <= agreed {
            true => Ok(()),
            false => Err(Error::NotCapable),
        }
    }

    /// Rejects what a sleeping member does not take: other members, and too many leases.
    fn check_sleeping(&self, request: &Request) -> Result<()> {
        let leases = self.state.store.lease_count();
        let refusal = match request {
            _ if request.changes_members() && self.local.policies.is_standalone() => {
                "is a cluster of one member".into()
            }
            _ if !self.local.policies.has_wall_leases() => return Ok(()),
            Request::LeaseGrant(grant) if grant.ends_with_keys && leases >= SLEEPING_TTL_LEASES => {
                format!(
                    "has {SLEEPING_TTL_LEASES} leases, and takes no more keys with a ttl; use a \
                     shorter ttl, put several keys in one transaction, or use more stores"
                )
            }
            Request::LeaseGrant(_) if leases >= SLEEPING_LEASES => {
                format!("has {SLEEPING_LEASES} leases; attach several keys to one lease")
            }
            _ => return Ok(()),
        };
        Err(Error::Invalid(format!("kvorum: this store {refusal}")))
    }

    /// Whether the disk and the quota allow a write to be proposed.
    fn has_space_for(&self, request: &Request) -> bool {
        !needs_space(request) || self.shortage(request).is_none() && !self.space.alarm.is_pending()
    }

    fn shortage(&self, request: &Request) -> Option<Cause> {
        let size = self.state.store.bytes() + quota::write_bytes(request);
        self.space.shortage(size, self.local.config.limits.quota_bytes)
    }

    /// Fails a write only after the alarm is raised, so that the client finds it in the list of
    /// alarms, as with etcd. Without a leader the alarm cannot be raised, and the write fails at
    /// the deadline. If only this member lacks space, it fails at once, and another can take it.
    fn refuse_for_space(&mut self, caller: Caller, request: &Request) -> Result<()> {
        if let Some(cause) = self.shortage(request) {
            self.space.alarm.request(cause);
        }
        let Self { local, state, raft, proposals, waiting, space, .. } = self;
        Disk { local, state, raft, proposals, space }.advance_alarm();
        if state.alarms.has(AlarmType::NoSpace) && !space.alarm.is_pending() {
            return Err(Error::NoSpace);
        }
        if !space.alarm.is_pending() {
            return Err(Error::Unavailable(FULL_DISK.into()));
        }
        waiting.wait(caller, Until::NoSpaceAlarm, local.now() + local.config.timing.election_ms);
        Ok(())
    }
}

/// Refuses invalid addresses, as etcd does: they are `http://HOST:PORT` without a path.
fn check_urls(urls: &[String]) -> Result<()> {
    let is_port = |port: &str| port.parse::<u16>().is_ok();
    let is_url = |url: &String| {
        let rest = url.strip_prefix("http://").or(url.strip_prefix("https://"));
        let parts = rest.and_then(|rest| rest.rsplit_once(':'));
        parts.is_some_and(|(host, port)| !host.contains('/') && is_port(port))
            || (url.strip_prefix("unix://").or(url.strip_prefix("unixs://")))
                .is_some_and(|path| !path.is_empty())
    };
    match !urls.is_empty() && urls.len() <= limits::MEMBER_URLS && urls.iter().all(is_url) {
        true => Ok(()),
        false => Err(Error::MemberBadUrls),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_urls_are_checked_as_by_etcd() {
        let is_accepted = |url: &str| check_urls(&[url.to_owned()]).is_ok();
        for url in ["http://h:1", "https://[::1]:2380", "unix:///a.sock", "unixs://localhost:1"] {
            assert!(is_accepted(url), "{url}");
        }
        for url in ["", "h:1", "http://h", "http://h:1/path", "unix://", "unixs://", "ftp://h:1"] {
            assert!(!is_accepted(url), "{url}");
        }
        assert!(check_urls(&[]).is_err());
    }
}
