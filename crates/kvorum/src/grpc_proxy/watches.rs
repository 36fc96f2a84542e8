//! Coalesces watches: clients that watch the same keys share one upstream watch at a member.
//!
//! Each new watch is first created at the member, which checks its token and its permission. Only
//! then does it join an equal one.

use std::collections::{BTreeMap, BTreeSet};

use api::watch::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use api::{Error, Message as _, Result};
use ctl::{Cluster as _, Stream as _, methods};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use crate::ctl::grpc::Members;
use crate::net::callers::Callers;

/// The capacity of the channel with upstream responses. When it is full, the upstream watches
/// block.
const ANSWER_BUFFER: usize = 256;
/// The watch id in responses that belong to no single watch: progress responses and refusals.
const NO_WATCH_ID: i64 = -1;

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
    /// Pending progress requests, by stream: the upstream watches that have yet to respond, and the
    /// lowest revision reported so far.
    progress: BTreeMap<u64, (BTreeSet<u64>, i64)>,
    last_number: u64,
    sender: mpsc::Sender<WatchAnswer>,
    receiver: mpsc::Receiver<WatchAnswer>,
}

/// A watch that the proxy has opened at a member.
struct UpstreamWatch {
    clients: Vec<ClientWatch>,
    /// The key in `shared`.
    shared: Option<Vec<u8>>,
    /// The revision up to which the clients have all events.
    revision: i64,
    requests: mpsc::UnboundedSender<WatchRequest>,
    task: AbortHandle,
}

/// A response on the upstream watch with the number `watch`.
pub(super) struct WatchAnswer {
    pub(super) watch: u64,
    pub(super) answer: Result<WatchResponse>,
}

impl Watches {
    pub(super) fn new(members: Members) -> Self {
        let (sender, receiver) = mpsc::channel(ANSWER_BUFFER);
        let (watches, shared, clients, progress) = <_>::default();
        Self { members, watches, shared, clients, progress, last_number: 0, sender, receiver }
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
        match request {
            WatchRequest::Create(create) => self.create(stream, create, token, callers),
            WatchRequest::Cancel(cancel) => {
                let client = (stream, cancel.watch_id);
                if let Some(watch) = self.clients.remove(&client) {
                    self.unsubscribe(watch, client);
                    let canceled = WatchResponse {
                        watch_id: cancel.watch_id,
                        canceled: true,
                        ..WatchResponse::default()
                    };
                    callers.send(stream, Ok(canceled));
                }
            }
            WatchRequest::Progress(_) => self.request_progress(stream),
            WatchRequest::Nothing => {}
        }
    }

    /// Requests the progress of all upstream watches of a stream.
    fn request_progress(&mut self, stream: u64) {
        let stream_watches = self.clients.range((stream, i64::MIN)..=(stream, i64::MAX));
        let watches: BTreeSet<u64> = stream_watches.map(|(_, watch)| *watch).collect();
        for watch in watches.iter().filter_map(|watch| self.watches.get(watch)) {
            // This fails if the watch has ended; its clients then get the error.
            let _ = watch.requests.send(WatchRequest::Progress(WatchProgressRequest {}));
        }
        if !watches.is_empty() {
            self.progress.insert(stream, (watches, i64::MAX));
        }
    }

    fn create(
        &mut self,
        stream: u64,
        create: WatchCreateRequest,
        token: &str,
        callers: &mut Callers,
    ) {
        let requested_id = create.watch_id;
        let is_taken = |id| self.clients.contains_key(&(stream, id));
        if requested_id != 0 && is_taken(requested_id) {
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
        let free_id = || (0..).find(|id| !is_taken(*id)).unwrap_or_default();
        let client = (stream, if requested_id == 0 { free_id() } else { requested_id });
        let create = WatchCreateRequest { watch_id: 0, ..create };
        // Only watches from the current revision are shared. Others must first replay history.
        let shared = (create.start_revision == 0)
            .then(|| [create.encode_to_vec().as_slice(), token.as_bytes()].concat());
        match self.members.with_token(Some(token).filter(|token| !token.is_empty())) {
            Ok(members) => self.open(&members, create, shared, client),
            Err(_) => drop(callers.send(stream, Err(Error::InvalidAuthToken))),
        }
    }

    fn open(
        &mut self,
        members: &Members,
        create: WatchCreateRequest,
        shared: Option<Vec<u8>>,
        client: ClientWatch,
    ) {
        self.last_number += 1;
        let (number, sender) = (self.last_number, self.sender.clone());
        let (requests, mut request_receiver) = mpsc::unbounded_channel();
        let mut answers = members.open::<methods::Watch>(WatchRequest::Create(create));
        let task = tokio::spawn(async move {
            loop {
                let answer = tokio::select! {
                    Some(request) = request_receiver.recv() => {
                        answers.send(request);
                        continue;
                    }
                    answer = answers.next() => answer,
                };
                let lost = || Err(Error::Unavailable("the member has ended the watch".into()));
                let answer = answer.unwrap_or_else(lost);
                let is_last = answer.is_err();
                if sender.send(WatchAnswer { watch: number, answer }).await.is_err() || is_last {
                    return;
                }
            }
        });
        let task = task.abort_handle();
        let watch = UpstreamWatch { clients: vec![client], shared, revision: 0, requests, task };
        self.watches.insert(number, watch);
        self.clients.insert(client, number);
    }

    /// Forwards an upstream response to all clients of the watch.
    pub(super) fn forward(
        &mut self,
        number: u64,
        answer: Result<WatchResponse>,
        callers: &mut Callers,
    ) {
        let Some(watch) = self.watches.get_mut(&number) else { return };
        let response = match answer {
            Ok(response) => response,
            Err(error) => {
                let streams: BTreeSet<u64> = watch.clients.iter().map(|client| client.0).collect();
                for stream in streams {
                    callers.send(stream, Err(error.clone()));
                    self.end(stream);
                }
                return;
            }
        };
        watch.revision = watch.revision.max(response.header.revision);
        if response.watch_id == NO_WATCH_ID && !response.canceled {
            return self.handle_progress(number, response, callers);
        }
        if response.created && !response.canceled {
            // The member has allowed the watch, so it joins an equal one, or lets others join it.
            let shared = watch.shared.clone();
            let existing = shared.map_or(number, |key| *self.shared.entry(key).or_insert(number));
            if existing != number {
                let client = watch.clients[0];
                return self.join(client, (number, existing), response, callers);
            }
        }
        for (stream, id) in watch.clients.clone() {
            let is_refused = response.created && response.canceled;
            let watch_id = if is_refused { NO_WATCH_ID } else { id };
            callers.send(stream, Ok(WatchResponse { watch_id, ..response.clone() }));
            if response.canceled {
                self.clients.remove(&(stream, id));
                self.unsubscribe(number, (stream, id));
            }
        }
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
        (created.watch_id, created.header.revision) = (id, watch.revision);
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
        let ended = self.clients.extract_if((stream, i64::MIN)..=(stream, i64::MAX), |_, _| true);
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
            watch.task.abort();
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
