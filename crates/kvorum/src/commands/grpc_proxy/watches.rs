//! Coalesces watches: clients that watch the same keys share one upstream watch at a member.
//!
//! Each new watch is first created at the member, which checks its token and its permission. Only
//! then does it join an equal one.
//!
//! An upstream watch resumes at another member if its own is lost. The watch of a client that reads
//! too slowly is paused, and later goes on from the history with an upstream watch of its own.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::time::Duration;

use api::limits::WATCHES_PER_SESSION;
use api::watch::{WatchCreateRequest, WatchRequest, WatchResponse};
use api::{Code, Error, Message as _, Result};
use client::Watch;
use ctl::Cluster as _;
use tokio::sync::mpsc;

use super::upstream::{Cursor, Upstream, WatchAnswer};
use crate::calls::callers::Callers;
use crate::grpc_client::members::Members;

/// The capacity of the channel with upstream responses. When it is full, the upstream watches
/// block.
const ANSWER_BUFFER: usize = 256;
/// The watch id in responses that belong to no single watch: progress responses and refusals.
const NO_WATCH_ID: i64 = -1;
const RESUME_DELAY: Duration = Duration::from_millis(100);

/// Identifies a client's watch by stream id and watch id.
type ClientWatch = (u64, i64);

pub(super) struct Watches {
    members: Members,
    /// The upstream watches, by number.
    watches: BTreeMap<u64, UpstreamWatch>,
    /// The upstream watches that more clients can join, by encoded create request and auth token.
    shared: BTreeMap<Vec<u8>, u64>,
    /// The number of the upstream watch that serves each client's watch.
    clients: BTreeMap<ClientWatch, u64>,
    /// The clients' watches that have no upstream watch, because the queue of their stream is full.
    paused: BTreeMap<ClientWatch, Cursor>,
    /// The next id to assign on each stream.
    next_ids: BTreeMap<u64, i64>,
    /// Pending progress requests, by stream: the upstream watches that have yet to respond, and the
    /// lowest revision reported so far.
    progress: BTreeMap<u64, (BTreeSet<u64>, i64)>,
    /// The creation that each stream waits for.
    creations: BTreeMap<u64, Creation>,
    last_number: u64,
    sender: mpsc::Sender<WatchAnswer>,
    receiver: mpsc::Receiver<WatchAnswer>,
}

/// A watch that the proxy has opened at a member.
struct UpstreamWatch {
    clients: Vec<ClientWatch>,
    /// The key in `shared`.
    shared: Option<Vec<u8>>,
    cursor: Cursor,
    stream: Upstream,
    /// How many members in a row have refused the watch because they have no leader.
    leaderless: usize,
}

/// A new watch that its member has not confirmed yet. The later requests of its stream wait for it,
/// because a client matches its creations to their responses by their order.
struct Creation {
    /// The number of the upstream watch.
    watch: u64,
    /// The requests, each with its auth token.
    deferred: VecDeque<(WatchRequest, String)>,
}

fn of_stream(stream: u64) -> RangeInclusive<ClientWatch> {
    (stream, i64::MIN)..=(stream, i64::MAX)
}

impl Watches {
    pub(super) fn new(members: Members) -> Self {
        let (sender, receiver) = mpsc::channel(ANSWER_BUFFER);
        Self {
            members,
            watches: Default::default(),
            shared: Default::default(),
            clients: Default::default(),
            paused: Default::default(),
            next_ids: Default::default(),
            progress: Default::default(),
            creations: Default::default(),
            last_number: Default::default(),
            sender,
            receiver,
        }
    }

    pub(super) async fn next_answer(&mut self) -> WatchAnswer {
        self.receiver.recv().await.expect("self holds a sender")
    }

    pub(super) fn request(
        &mut self,
        stream: u64,
        request: WatchRequest,
        token: &str,
        callers: &mut Callers,
    ) {
        if let Some(Creation { deferred, .. }) = self.creations.get_mut(&stream) {
            deferred.push_back((request, token.to_owned()));
            if deferred.len() > WATCHES_PER_SESSION {
                self.fail(stream, Error::TooManyRequests, callers);
            }
            return;
        }
        match request {
            WatchRequest::Create(create) => self.create(stream, create, token, callers),
            WatchRequest::Cancel(cancel) => {
                let (watch_id, client) = (cancel.watch_id, (stream, cancel.watch_id));
                match self.clients.remove(&client) {
                    Some(watch) => self.unsubscribe(watch, client),
                    None if self.paused.remove(&client).is_some() => {}
                    None => return,
                }
                let canceled = WatchResponse { watch_id, canceled: true, ..<_>::default() };
                callers.send(stream, Ok(canceled));
            }
            WatchRequest::Progress(_) => self.request_progress(stream),
            WatchRequest::Nothing => {}
        }
    }

    /// Requests the progress of all upstream watches of a stream. As in etcd, there is no answer
    /// while one of its watches is behind.
    fn request_progress(&mut self, stream: u64) {
        let watches: BTreeSet<u64> = self.clients.range(of_stream(stream)).map(|c| *c.1).collect();
        if watches.is_empty() || self.paused.range(of_stream(stream)).next().is_some() {
            return;
        }
        for watch in watches.iter().filter_map(|watch| self.watches.get(watch)) {
            watch.stream.request_progress();
        }
        self.progress.insert(stream, (watches, i64::MAX));
    }

    fn create(
        &mut self,
        stream: u64,
        create: WatchCreateRequest,
        token: &str,
        callers: &mut Callers,
    ) {
        let is_taken = |id| {
            self.clients.contains_key(&(stream, id)) || self.paused.contains_key(&(stream, id))
        };
        let next_id = self.next_ids.entry(stream).or_default();
        let id = match create.watch_id {
            // As in etcd, an assigned id is not assigned again after its watch has ended.
            0 => {
                let id = (*next_id..).find(|id| !is_taken(*id)).unwrap_or_default();
                *next_id = id + 1;
                id
            }
            id if is_taken(id) => {
                let refused = WatchResponse {
                    watch_id: NO_WATCH_ID,
                    created: true,
                    canceled: true,
                    cancel_reason: "mvcc: duplicate watch ID provided on the WatchStream".into(),
                    ..WatchResponse::default()
                };
                callers.send(stream, Ok(refused));
                return;
            }
            id => id,
        };
        let create = WatchCreateRequest { watch_id: 0, ..create };
        // Only watches from the current revision are shared. Others must first replay history.
        let shared = (create.start_revision == 0)
            .then(|| [create.encode_to_vec().as_slice(), token.as_bytes()].concat());
        match self.members.with_token(Some(token).filter(|token| !token.is_empty())) {
            Ok(members) => {
                self.open(Cursor { watch: Watch::new(create), members }, shared, (stream, id));
                let creation = Creation { watch: self.last_number, deferred: VecDeque::new() };
                self.creations.insert(stream, creation);
            }
            Err(_) => self.fail(stream, Error::InvalidAuthToken, callers),
        }
    }

    fn open(&mut self, mut cursor: Cursor, shared: Option<Vec<u8>>, client: ClientWatch) {
        self.last_number += 1;
        let number = self.last_number;
        let stream = Upstream::open(&mut cursor, Duration::ZERO, (number, self.sender.clone()));
        let watch = UpstreamWatch { clients: vec![client], shared, cursor, stream, leaderless: 0 };
        self.watches.insert(number, watch);
        self.clients.insert(client, number);
    }

    /// Goes on with the paused watches of a stream.
    pub(super) fn release(&mut self, stream: u64) {
        let paused: Vec<_> = self.paused.extract_if(of_stream(stream), |_, _| true).collect();
        for (client, cursor) in paused {
            self.open(cursor, None, client);
        }
    }

    /// Pauses the clients of an upstream watch whose queues are full.
    fn pause_slow_clients(&mut self, number: u64, callers: &Callers) {
        let Some(watch) = self.watches.get(&number) else { return };
        let slow = watch.clients.iter().filter(|(stream, _)| callers.is_full(*stream));
        let slow: Vec<_> = slow.map(|client| (*client, watch.cursor.clone())).collect();
        for (client, cursor) in slow {
            self.progress.remove(&client.0);
            self.clients.remove(&client);
            self.paused.insert(client, cursor);
            self.unsubscribe(number, client);
        }
    }

    /// Handles a response or an error of an upstream watch.
    pub(super) fn handle_answer(
        &mut self,
        number: u64,
        answer: Result<WatchResponse>,
        callers: &mut Callers,
    ) {
        let ends_creation = answer.as_ref().is_ok_and(|it| it.created || it.canceled);
        let creator = self.watches.get(&number).and_then(|watch| watch.clients.first().copied());
        self.forward(number, answer, callers);
        if let Some((stream, _)) = creator.filter(|_| ends_creation)
            && let Entry::Occupied(creation) = self.creations.entry(stream)
            && creation.get().watch == number
        {
            let deferred = creation.remove().deferred;
            self.resume_requests(stream, deferred, callers);
        }
    }

    /// Handles the requests that have waited for a creation, up to the next one.
    fn resume_requests(
        &mut self,
        stream: u64,
        mut deferred: VecDeque<(WatchRequest, String)>,
        callers: &mut Callers,
    ) {
        // A stream that has ended has no next id.
        while self.next_ids.contains_key(&stream)
            && let Some((request, token)) = deferred.pop_front()
        {
            self.request(stream, request, &token, callers);
            if let Some(creation) = self.creations.get_mut(&stream) {
                creation.deferred = deferred;
                return;
            }
        }
    }

    /// Forwards an upstream response to all clients of the watch.
    fn forward(&mut self, number: u64, answer: Result<WatchResponse>, callers: &mut Callers) {
        let mut response = match answer {
            Ok(response) => response,
            Err(error) => return self.handle_error(number, &error, callers),
        };
        if !response.events.is_empty() {
            self.pause_slow_clients(number, callers);
        }
        let Some(watch) = self.watches.get_mut(&number) else { return };
        let is_resumed = response.created && watch.cursor.watch.revision().is_some();
        watch.leaderless = 0;
        if is_resumed && response.needs_login() {
            // Only the clients can log in again. They do so when they resume their streams.
            let error = Error::Unavailable("the watch needs a new token; watch again".into());
            for (stream, _) in watch.clients.clone() {
                self.fail(stream, error.clone(), callers);
            }
            return;
        }
        if is_resumed && self.progress.values().any(|(waiting, _)| waiting.contains(&number)) {
            watch.stream.request_progress();
        }
        if !response.canceled && !watch.cursor.watch.filter_response(&mut response) {
            return;
        }
        response.created &= !is_resumed;
        match (response.created, response.canceled) {
            (false, false) if response.watch_id == NO_WATCH_ID => {
                return self.handle_progress(number, response, callers);
            }
            // The member has allowed the watch, so it joins an equal one, or lets others join it.
            (true, false) => {
                let shared = watch.shared.clone();
                let other = shared.map_or(number, |key| *self.shared.entry(key).or_insert(number));
                if other != number {
                    let client = watch.clients[0];
                    return self.join(client, (number, other), response, callers);
                }
            }
            _ => {}
        }
        let (is_refused, is_canceled) = (response.created && response.canceled, response.canceled);
        let pieces = match watch.cursor.watch.request().fragment {
            true => response.into_fragments(),
            false => vec![response],
        };
        for (stream, id) in watch.clients.clone() {
            let watch_id = if is_refused { NO_WATCH_ID } else { id };
            for piece in &pieces {
                callers.send(stream, Ok(WatchResponse { watch_id, ..piece.clone() }));
            }
            if is_canceled {
                self.clients.remove(&(stream, id));
                self.unsubscribe(number, (stream, id));
            }
        }
    }

    /// Resumes a watch whose member is unavailable. Any other error ends its clients' streams,
    /// and so does the lack of a leader at all members, for clients that require one.
    fn handle_error(&mut self, number: u64, error: &Error, callers: &mut Callers) {
        let Some(watch) = self.watches.get_mut(&number) else { return };
        let resumes = error.code() == Code::Unavailable;
        if resumes {
            let answers = (number, self.sender.clone());
            watch.stream = Upstream::open(&mut watch.cursor, RESUME_DELAY, answers);
        }
        watch.leaderless += usize::from(*error == Error::NoLeader);
        let has_no_leader = watch.leaderless >= self.members.endpoints();
        for (stream, _) in watch.clients.clone() {
            match resumes {
                false => self.fail(stream, error.clone(), callers),
                true if has_no_leader && callers.requires_leader(stream) => {
                    self.fail(stream, Error::NoLeader, callers);
                }
                true => {}
            }
        }
    }

    /// Ends a stream with an error.
    fn fail(&mut self, stream: u64, error: Error, callers: &mut Callers) {
        callers.send(stream, Err(error));
        self.end(stream);
    }

    /// Moves a client from its own upstream watch, which has answered `created`, to a shared one.
    fn join(
        &mut self,
        client: ClientWatch,
        (own, shared): (u64, u64),
        mut created: WatchResponse,
        callers: &mut Callers,
    ) {
        let (stream, id) = client;
        let watch = self.watches.get_mut(&shared).expect("`shared` lists only open watches");
        watch.clients.push(client);
        created.watch_id = id;
        created.header.revision = watch.cursor.watch.revision().unwrap_or_default();
        callers.send(stream, Ok(created));
        self.clients.insert(client, shared);
        // A pending progress request must now wait for the shared watch.
        let awaits_progress = self.progress.remove(&stream).is_some();
        self.unsubscribe(own, client);
        if awaits_progress {
            self.request_progress(stream);
        }
    }

    /// Answers each pending progress request once all watches of its stream have responded.
    fn handle_progress(&mut self, number: u64, response: WatchResponse, callers: &mut Callers) {
        self.progress.retain(|stream, (waiting, revision)| {
            if waiting.remove(&number) {
                *revision = response.header.revision.min(*revision);
            }
            if waiting.is_empty() {
                let mut response = response.clone();
                response.header.revision = *revision;
                callers.send(*stream, Ok(response));
            }
            !waiting.is_empty()
        });
    }

    /// Ends all watches of a stream.
    pub(super) fn end(&mut self, stream: u64) {
        self.progress.remove(&stream);
        self.next_ids.remove(&stream);
        self.creations.remove(&stream);
        self.paused.extract_if(of_stream(stream), |_, _| true).for_each(drop);
        let ended = self.clients.extract_if(of_stream(stream), |_, _| true);
        for (client, watch) in ended.collect::<Vec<_>>() {
            self.unsubscribe(watch, client);
        }
    }

    /// Removes a client from an upstream watch, and ends the watch if it was the last client.
    fn unsubscribe(&mut self, number: u64, client: ClientWatch) {
        let Some(watch) = self.watches.get_mut(&number) else { return };
        watch.clients.retain(|other| *other != client);
        let (stream, _) = client;
        let is_used_by_stream = watch.clients.iter().any(|(other, _)| *other == stream);
        if watch.clients.is_empty() {
            if let Some(shared) = &watch.shared
                && self.shared.get(shared) == Some(&number)
            {
                self.shared.remove(shared);
            }
            self.watches.remove(&number);
        }
        // The stream's pending progress request must not wait for a watch that it no longer uses.
        // If it waited only for this watch, no response would complete it, so request it again.
        if !is_used_by_stream
            && let Some((waiting, _)) = self.progress.get_mut(&stream)
            && waiting.remove(&number)
            && waiting.is_empty()
        {
            self.progress.remove(&stream);
            self.request_progress(stream);
        }
    }
}
