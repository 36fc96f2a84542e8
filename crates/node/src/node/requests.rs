//! Handles requests of clients: checks them, then reads from the store, forwards them to the
//! leader, or proposes them. A *turn* is one round of the node's work, and the *host* is the
//! process that runs the node.

use api::cluster::{Invitation, MemberAddRequest};
use api::history::HistoryPartRequest;
use api::lease::LeaseGrantRequest;
use api::limits::LEARNERS;
use api::maintenance::{DowngradeInfo, MoveLeaderResponse, StatusResponse};
use api::session::{Call, ClientMessage, Credentials, Hold, Request, Response, WatchCall};
use api::sidecar::SessionMessage;
use api::watch::{WatchRequest, WatchResponse};
use api::{ETCD_CLUSTER_VERSION, ETCD_VERSION, Error, Message, Result, lists};
use mvcc::{Budget, check};

use super::reconfigure::check_urls;
use super::{Node, State};
use crate::auth::{AuthInfo, has_password};
use crate::caller::{Caller, Origin};
use crate::io::Output;
use crate::leader_requests::is_leader_request;
use crate::paged_read::PagedRead;
use crate::phase::Phase;
use crate::read::{Read, ReadRequest};
use crate::sessions::lost;

/// How long each request for a part of the history postpones purges (the deletion of compacted
/// revisions from disk).
const PURGE_DELAY_MS: u64 = 10_000;

/// The keys of a lease whose permissions are checked as soon as its renewal arrives. The check of
/// more keys takes turns with other reads.
const LEASE_KEYS_AT_ONCE: usize = 16;

impl Node {
    /// Handles a message of a client behind a relay. If it is refused and has no call to
    /// answer, the session ends.
    pub(super) fn handle_client_frame(&mut self, origin: Origin, session: u64, body: &[u8]) {
        let (id, error) = match lists::decode_client_message(body, &self.config.limits.requests) {
            Ok(mut message) => {
                if let Some(credentials) = message.credentials_mut() {
                    // Keep only the token: a user name without a token is trusted only from the
                    // host.
                    let token = credentials.take().map(|credentials| credentials.token);
                    *credentials = token.filter(|token| !token.is_empty()).map(Credentials::token);
                }
                return self.handle_client_message(origin, session, message);
            }
            Err(refusal) => refusal,
        };
        match id.zip(self.state.sessions.number(origin, session)) {
            Some((id, session)) => self.answer(Caller { session, id }, Err(error)),
            None => {
                self.outbox.push(lost(origin, session, error));
                self.end_session(origin, session);
            }
        }
    }

    pub(super) fn handle_client_message(
        &mut self,
        origin: Origin,
        session: u64,
        mut message: ClientMessage,
    ) {
        if matches!(message, ClientMessage::End(_)) {
            return self.end_session(origin, session);
        }
        let Some(number) = self.state.sessions.number(origin, session) else {
            return self.outbox.push(lost(origin, session, Error::TooManyRequests));
        };
        if self.is_routed(&mut message) {
            let routed = SessionMessage { session: number, message };
            return self.outbox.push(Output::Sidecar(routed.into()));
        }
        match message {
            ClientMessage::Request(Call { id, request, credentials }) => {
                let caller = Caller { session: number, id };
                if let Err(error) = self.handle_request(caller, request, credentials) {
                    self.answer(caller, Err(error));
                }
            }
            ClientMessage::Watch(WatchCall { request, credentials }) => {
                if let Err(error) = self.check_serving() {
                    self.outbox.push(lost(origin, session, error));
                    return self.end_session(origin, session);
                }
                if self.state.sessions.is_link_full(origin) {
                    self.state.watchers.hold(number, true);
                }
                self.handle_watch(number, request, credentials);
            }
            ClientMessage::Hold(Hold { is_held }) => {
                self.state.sessions.set_held(number, is_held);
                self.update_hold(number);
            }
            ClientMessage::End(_) | ClientMessage::Nothing => {}
        }
    }

    pub(super) fn end_session(&mut self, origin: Origin, session: u64) {
        if let Some(number) = self.state.sessions.end(origin, session) {
            self.state.watchers.end(number);
        }
    }

    fn check_serving(&mut self) -> Result<()> {
        let unavailable = |text: String| Err(Error::Unavailable(text));
        match &self.phase {
            // Until its admission is applied, this member lacks the current users and roles.
            Phase::Running if self.awaits_own_admission() => {
                unavailable("kvorum: this member has just joined, and is catching up".into())
            }
            Phase::Running => Ok(()),
            Phase::Leaving { .. } | Phase::Left => Err(Error::Stopped),
            Phase::Refused(reason) => {
                unavailable(format!("kvorum: this member is refused: {reason}"))
            }
            Phase::Halted(reason) => {
                unavailable(format!("kvorum: this member has halted: {reason}"))
            }
            Phase::Starting | Phase::Forming => {
                let awaited = self.greeting().awaited();
                let text = match awaited.as_slice() {
                    [] if self.config.membership.invitation.is_some() => {
                        "kvorum: this member has an invitation, and is waiting for its cluster \
                         to admit it"
                            .into()
                    }
                    [] if self.config.membership.joins => {
                        let name = &self.config.name;
                        format!(
                            "kvorum: this member waits to be added to its cluster: etcdctl member \
                             add {name} --peer-urls=URL"
                        )
                    }
                    [] => "kvorum: the cluster is forming".into(),
                    names => format!(
                        "kvorum: the cluster has not formed: waiting for member {}",
                        names.join(" and ")
                    ),
                };
                unavailable(text)
            }
        }
    }

    /// Handles a request. If authorization fails, the request is checked again once this member has
    /// caught up with the leader, because its users and roles may be stale.
    fn handle_request(
        &mut self,
        caller: Caller,
        request: Request,
        credentials: Option<Credentials>,
    ) -> Result<()> {
        // A leaving member still serves the host's clients, until the host closes their
        // connections.
        let is_draining = matches!(self.phase, Phase::Leaving { .. })
            && self.state.sessions.origin(caller.session) == Some(Origin::Host);
        if !is_draining {
            self.check_serving()?;
        }
        check::request(&request, &self.config.limits.requests)?;
        self.state.followed.check(&request)?;
        // Refuse replication requests from remote clients. Only the sidecar (which follows another
        // cluster) makes them, from within this process.
        let is_for_host = match &request {
            Request::Follow(_) => true,
            Request::HistoryPart(part) => part.incomplete,
            _ => false,
        };
        if is_for_host && self.state.sessions.origin(caller.session) != Some(Origin::Host) {
            return Err(Error::PermissionDenied);
        }
        let authorized = self.authorize(caller.session, credentials.as_ref(), &request);
        let is_final = authorized
            .as_ref()
            .is_ok_and(|auth| auth.member || !self.needs_current_users(&request));
        let is_local = is_final && check::is_local(&request);
        match authorized {
            Ok(auth) if is_final && !is_read(&request) => return self.serve(caller, request, auth),
            _ => {}
        }
        let deadline = self.clock.now + self.config.timing.request_ms();
        let bytes = check::request_bytes(&request) + lists::of_decoded(&request);
        let read =
            Read { caller, request: ReadRequest::Call(request), credentials, bytes, deadline };
        match (is_local, self.state.sessions.origin(caller.session)) {
            (true, Some(origin)) => self.state.reads.add_ready(origin, read),
            _ => self.state.reads.add(read),
        }
    }

    /// Serves an authorized request that needs no read of the store.
    fn serve(&mut self, caller: Caller, request: Request, auth: AuthInfo) -> Result<()> {
        match &request {
            Request::Status(_) => self.answer(caller, Ok(Response::Status(self.status()))),
            Request::Defragment(_) => self.defragment(caller),
            Request::MoveLeader(to) => return self.move_leader(caller, to.target_id),
            Request::Finish(_) | Request::Verify(_) | Request::ArchiveRange(_) => {
                return self.ask_sidecar(caller, request);
            }
            _ if has_password(&request) => return self.hash_password(caller, request, auth),
            _ if request.is_change() => return self.submit_write(caller, request, auth),
            _ => match self.state.users.lease_keys(&auth, &request, &self.state.store) {
                Some(keys) => {
                    let mut budget = Budget::new(LEASE_KEYS_AT_ONCE);
                    self.resume_read(caller, PagedRead::Check(keys, request), &mut budget);
                }
                None => return self.queue_leader_request(caller, request),
            },
        }
        Ok(())
    }

    fn queue_leader_request(&mut self, caller: Caller, request: Request) -> Result<()> {
        let deadline = self.clock.now + self.config.timing.request_ms();
        self.state.leader_requests.add(caller, request, Vec::new(), deadline)
    }

    /// Handles a watch request. A failed authorization is retried, as for other requests.
    fn handle_watch(
        &mut self,
        session: u64,
        request: WatchRequest,
        credentials: Option<Credentials>,
    ) {
        let WatchRequest::Create(create) = request else {
            return self.request_watch(session, &request);
        };
        if let Err(error) = self.state.followed.check_serving() {
            return self.answer(Caller::watch(session), Err(error));
        }
        if self.authorize_watch(session, credentials.as_ref(), &create).is_ok() {
            return self.request_watch(session, &create.into());
        }
        let (caller, bytes) = (Caller::watch(session), create.encoded_len());
        let deadline = self.clock.now + self.config.timing.request_ms();
        let read =
            Read { caller, request: ReadRequest::Watch(create), credentials, bytes, deadline };
        if let Err(error) = self.state.reads.add(read) {
            self.answer(caller, Err(error));
        }
    }

    fn request_watch(&mut self, session: u64, request: &WatchRequest) {
        let (watchers, store) = (&mut self.state.watchers, &self.state.store);
        if let Err(error) = watchers.request(store, session, request) {
            return self.halt(error.to_string());
        }
        self.clock.watches_pending = true;
    }

    /// The response for a watch that is refused, as etcd's clients expect it.
    pub(super) fn watch_rejection(&self, error: &Error) -> WatchResponse {
        let mut response = WatchResponse {
            watch_id: -1,
            created: true,
            canceled: true,
            cancel_reason: format!("rpc error: code = {:?} desc = {error}", error.code()),
            ..WatchResponse::default()
        };
        response.header.revision = self.state.store.revision();
        self.header_fields().fill(&mut response.header);
        response
    }

    /// Transfers leadership to a member, and answers once that member leads.
    fn move_leader(&mut self, caller: Caller, target: u64) -> Result<()> {
        let raft = self.raft.as_mut().filter(|raft| raft.is_leader()).ok_or(Error::NotLeader)?;
        if !raft.voters().contains(&target) {
            return Err(Error::BadLeaderTransferee);
        }
        // Ignore the result: it is false only if the target is this member, which leads already.
        raft.transfer_leadership(&[target]);
        // raft aborts the transfer after one election timeout. A target that got the message in
        // time may need a second timeout to win.
        let deadline = self.clock.now + 2 * self.config.timing.election_ms;
        self.wait(caller, deadline, Error::TimeoutLeaderTransfer, move |node| {
            let leads = node.raft.as_ref().is_some_and(|raft| raft.leader() == target);
            leads.then(|| Ok(Response::MoveLeader(MoveLeaderResponse::default())))
        });
        Ok(())
    }

    /// Checks and completes a request that changes the state, and adds it to the proposals.
    pub(super) fn submit_write(
        &mut self,
        caller: Caller,
        mut request: Request,
        auth: AuthInfo,
    ) -> Result<()> {
        match &mut request {
            Request::MemberAdd(MemberAddRequest { invitation: Some(invitation), .. }) => {
                self.complete_invitation(invitation);
            }
            Request::MemberAdd(add) => {
                check_urls(&add.peer_urls)?;
                // Put the limit into the entry, so that all members enforce the same one, whatever
                // their own flags say. 0 means the default.
                add.max_learners = match self.config.membership.max_learners {
                    max if add.is_learner && max != LEARNERS as u32 => max,
                    _ => 0,
                };
            }
            Request::MemberUpdate(update) => check_urls(&update.peer_urls)?,
            _ => {}
        }
        self.check_level(&request)?;
        if let Request::LeaseGrant(grant) = &mut request {
            self.complete_grant(grant);
        }
        if let Err(error) = self.check_space(&request, check::request_bytes(&request)) {
            self.refuse_for_space(caller, error);
            return Ok(());
        }
        let Some((_, me)) = self.me() else { return Err(Error::Stopped) };
        let me = (me, self.identity.boot().nonce);
        let deadline = self.clock.now + self.config.timing.request_ms();
        self.state.proposals.add(me, caller, (request, auth), deadline)
    }

    /// Generates the key of an invitation, unless the client has set one.
    fn complete_invitation(&mut self, invitation: &mut Invitation) {
        if invitation.key.len() != Invitation::KEY_BYTES {
            invitation.key = self.secret.invitation();
        }
    }

    /// Assigns a lease id if the client has not, and raises the TTL to outlast an election.
    fn complete_grant(&mut self, grant: &mut LeaseGrantRequest) {
        let min_ttl = (self.config.timing.election_ms * 3 / 2).div_ceil(1000);
        grant.ttl = grant.ttl.max(i64::try_from(min_ttl).unwrap_or(i64::MAX));
        while grant.id == 0 {
            // Clear the sign bit, because etcd's lease ids are positive.
            grant.id = (self.rng.next() >> 1).cast_signed();
        }
    }

    /// Answers reads whose index is applied, within the budget of a turn. Clients whose byte budget
    /// is spent wait for the next turn.
    pub(super) fn answer_reads(&mut self) {
        let State { reads, sessions, applied, .. } = &mut self.state;
        reads.release_applied(*applied, |session| sessions.origin(session));
        let mut budget = Budget::new(self.config.limits.read_keys);
        while !budget.is_spent() {
            let State { reads, sessions, paged_reads, .. } = &mut self.state;
            let paged_count = |origin| {
                let of = |caller: &Caller| sessions.origin(caller.session) == Some(origin);
                paged_reads.iter().filter(|(caller, _)| of(caller)).count()
            };
            let accepts =
                |origin| sessions.accepts(origin) && paged_count(origin) < max_paged_reads(origin);
            let Some(read) = reads.take_ready(accepts) else { return };
            // Drop the read if its session has ended meanwhile.
            if sessions.origin(read.caller.session).is_some() {
                // Charge each read a fixed cost, even if it finds no key.
                budget.spend(0);
                self.answer_read(read, &mut budget);
            }
        }
    }

    /// Answers a read. This member has caught up with the leader, so a failed authorization is now
    /// final.
    fn answer_read(&mut self, read: Read, budget: &mut Budget) {
        let Read { caller, request: read_request, credentials, .. } = read;
        let (session, credentials) = (caller.session, credentials.as_ref());
        let result = match read_request {
            ReadRequest::Watch(create) => self
                .authorize_watch(session, credentials, &create)
                .and_then(|()| self.state.followed.check_serving())
                .map(|()| self.request_watch(session, &create.into())),
            ReadRequest::Call(request) => self
                .authorize(session, credentials, &request)
                .and_then(|auth| self.answer_call(caller, request, auth, budget)),
        };
        if let Err(error) = result {
            self.answer(caller, Err(error));
        }
    }

    fn answer_call(
        &mut self,
        caller: Caller,
        request: Request,
        auth: AuthInfo,
        budget: &mut Budget,
    ) -> Result<()> {
        if let Some(Origin::Member(_)) = self.state.sessions.origin(caller.session) {
            self.answer_as_leader(caller, &request);
            return Ok(());
        }
        if !is_read(&request) {
            return self.serve(caller, request, auth);
        }
        // Check again, because an import may have begun while the read has waited.
        self.state.followed.check(&request)?;
        self.check_equal(caller, &request)?;
        if let Request::Authenticate(_) = request {
            return self.hash_password(caller, request, auth);
        }
        match self.state.users.lease_keys(&auth, &request, &self.state.store) {
            Some(keys) => self.resume_read(caller, PagedRead::Check(keys, request), budget),
            None => self.read_state(caller, &request, budget),
        }
        Ok(())
    }

    /// Answers a request that only reads from this member's state.
    fn read_state(&mut self, caller: Caller, request: &Request, budget: &mut Budget) {
        match request {
            Request::MemberList(_) => {
                return self.answer(caller, Ok(Response::MemberList(self.member_list())));
            }
            Request::LeaseLeases(_) => {
                let leases = self.state.leases.list(&self.state.store);
                return self.answer(caller, Ok(Response::LeaseLeases(leases)));
            }
            _ => {}
        }
        if let Some(result) = self.state.apply_users(request) {
            return self.answer(caller, result);
        }
        let read = match request {
            Request::HistoryPart(part) => self
                .track_history_read(*part)
                .and_then(|part| PagedRead::new(&self.state.store, &Request::HistoryPart(part))),
            request => PagedRead::new(&self.state.store, request),
        };
        match read {
            Ok(read) => self.resume_read(caller, read, budget),
            Err(error) => self.answer_or_halt(caller, Err(error)),
        }
    }

    /// Postpones purges while a client reads the history in parts. Fails if a purge has run since
    /// the first part.
    fn track_history_read(&mut self, part: HistoryPartRequest) -> Result<HistoryPartRequest> {
        // Do not track reads of recent changes: archives and replicas poll every few seconds, and
        // would postpone purges for ever. They notice a purge by `MemberState::purged`.
        if part.purges == 0 && part.main > 1 {
            return Ok(part);
        }
        let purges = self.identity.boot().nonce.wrapping_add(self.scheduler.purges).max(1);
        if part.purges != 0 && part.purges != purges {
            return Err(Error::Unavailable(
                "kvorum: a compaction has removed history while it was read: start over".into(),
            ));
        }
        self.scheduler.history_until = self.clock.now + PURGE_DELAY_MS;
        Ok(HistoryPartRequest { purges, ..part })
    }

    /// Answers a request, and halts this member if its store is damaged.
    fn answer_or_halt(&mut self, caller: Caller, result: Result<Response>) {
        let damage = match &result {
            Err(Error::Damaged(damage)) => Some(damage.clone()),
            _ => None,
        };
        self.answer(caller, result);
        if let Some(damage) = damage {
            self.halt(damage);
        }
    }

    /// Reads as far as the budget allows. Most reads are complete after their first step.
    fn resume_read(&mut self, caller: Caller, mut read: PagedRead, budget: &mut Budget) {
        let stepped = read.step(&self.state.store, budget);
        match read.check_size(self.config.limits.requests.read_bytes).and(stepped) {
            Ok(None) => self.state.paged_reads.push_back((caller, read)),
            Ok(Some(Response::LeaseTimeToLive(lease))) => self.ask_for_ttl(caller, lease),
            Ok(Some(Response::HistoryPart(mut part))) => {
                let auth = part.auth.insert(self.state.users.stored());
                auth.is_from_replica = self.state.followed.is_following();
                self.answer(caller, Ok(part.into()));
            }
            Ok(Some(answer)) => match read {
                PagedRead::Check(_, request) if is_leader_request(&request) => {
                    if let Err(error) = self.queue_leader_request(caller, request) {
                        self.answer(caller, Err(error));
                    }
                }
                PagedRead::Check(_, request) => self.read_state(caller, &request, budget),
                _ => self.answer(caller, Ok(answer)),
            },
            Err(error) => self.answer_or_halt(caller, Err(error)),
        }
    }

    /// Continues one paged read in round-robin order, skipping clients that cannot be sent more.
    pub(super) fn resume_reads(&mut self) {
        let State { paged_reads, sessions, .. } = &mut self.state;
        // Also select a read whose session has ended, so that it is dropped below.
        let accepts = |(caller, _): &(Caller, PagedRead)| {
            sessions.origin(caller.session).is_none_or(|origin| sessions.accepts(origin))
        };
        let next = paged_reads.iter().position(accepts);
        if let Some((caller, read)) = next.and_then(|index| paged_reads.remove(index))
            && sessions.origin(caller.session).is_some()
        {
            let mut budget = Budget::new(self.config.limits.read_keys);
            self.resume_read(caller, read, &mut budget);
        }
    }

    /// Whether a paged read can continue, now or in the next turn.
    pub(super) fn can_resume_read(&self) -> bool {
        let State { paged_reads, sessions, .. } = &self.state;
        let is_full = |origin| sessions.is_link_full(origin);
        paged_reads.iter().any(|(caller, _)| !sessions.origin(caller.session).is_some_and(is_full))
    }

    fn status(&self) -> StatusResponse {
        let store = &self.state.store;
        let (size, in_use) = store.base().map_or((0, 0), |base| (base.size(), base.size_in_use()));
        // The latest changes are not in the file yet.
        let reported = |bytes: u64| i64::try_from(bytes.max(store.bytes())).unwrap_or(i64::MAX);
        let mut status = StatusResponse {
            version: ETCD_VERSION.into(),
            db_size: reported(size),
            db_size_in_use: reported(in_use),
            // An unlimited quota is `u64::MAX` here, and 0 in the response.
            db_size_quota: i64::try_from(self.config.limits.quota_bytes).unwrap_or(0),
            raft_applied_index: self.state.applied,
            storage_version: ETCD_CLUSTER_VERSION.into(),
            // As in etcd, which always reports that no downgrade is in progress.
            downgrade_info: Some(DowngradeInfo::default()),
            ..StatusResponse::default()
        };
        status.header.revision = store.revision();
        if let Some(raft) = &self.raft {
            status.leader = raft.leader();
            status.raft_index = raft.commit();
            status.raft_term = raft.term();
            status.is_learner = raft.is_learner();
            if raft.leader() == 0 {
                status.errors.push(Error::NoLeader.text().into());
            }
        }
        status.errors.extend(self.state.alarms.errors());
        status.errors.extend(self.sidecar.status_lines());
        status
    }
}

/// Whether a request reads state, and so waits until this member has applied enough.
fn is_read(request: &Request) -> bool {
    match request {
        Request::Txn(txn) => check::is_read_only(txn),
        // A login reads the stored password.
        Request::Authenticate(_) => true,
        Request::Status(_) | Request::Defragment(_) | Request::MoveLeader(_) => false,
        Request::Finish(_) | Request::Verify(_) | Request::ArchiveRange(_) => false,
        _ => !request.is_change() && !is_leader_request(request),
    }
}

/// The maximum number of concurrent paged reads per origin. Each buffers its partial result.
fn max_paged_reads(origin: Origin) -> usize {
    match origin {
        Origin::Host | Origin::Member(_) => 8,
        Origin::Link(_) => 1,
    }
}
