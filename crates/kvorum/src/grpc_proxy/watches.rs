//! The watches of clients. Those of the same keys share one watch of a member.

use std::collections::{BTreeMap, BTreeSet};

use api::watch::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use api::{Error, Message as _, Result};
use ctl::{Cluster as _, Stream as _, methods};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use crate::ctl::grpc::Members;
use crate::net::callers::Callers;

/// Answers of members that wait for the proxy's task. Then the members wait, too.
const ANSWERS: usize = 256;
/// The id in the answer to a progress request, which is about all watches of a stream.
const ALL: i64 = -1;

/// A client's watch: its stream, and its id there.
type Client = (u64, i64);

/// All watches.
pub(super) struct Watches {
    members: Members,
    /// The watches of members, by number.
    watches: BTreeMap<u64, Watch>,
    /// The watches that can take more clients, by what they watch.
    shared: BTreeMap<Vec<u8>, u64>,
    /// The watch of a member that serves each client's watch.
    clients: BTreeMap<Client, u64>,
    /// Streams that have asked for progress: the watches that have not answered, and the lowest
    /// revision of the others.
    progress: BTreeMap<u64, (BTreeSet<u64>, i64)>,
    next: u64,
    sender: mpsc::Sender<WatchAnswer>,
    received: mpsc::Receiver<WatchAnswer>,
}

/// A watch of a member.
struct Watch {
    clients: Vec<Client>,
    /// The key in `shared`.
    shared: Option<Vec<u8>>,
    /// The revision up to which the clients have all events.
    revision: i64,
    ask: mpsc::UnboundedSender<WatchRequest>,
    task: AbortHandle,
}

/// An answer to a watch.
pub(super) struct WatchAnswer {
    pub(super) watch: u64,
    pub(super) answer: Result<WatchResponse>,
}

impl Watches {
    pub(super) fn new(members: Members) -> Self {
        let (sender, received) = mpsc::channel(ANSWERS);
        let (watches, shared, clients, progress) = <_>::default();
        Self { members, watches, shared, clients, progress, next: 0, sender, received }
    }

    /// The next answer of a member.
    pub(super) async fn received(&mut self) -> WatchAnswer {
        self.received.recv().await.expect("this holds a sender")
    }

    /// Handles a request of a client's stream.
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
                    self.leave(watch, client);
                    let canceled = WatchResponse {
                        watch_id: cancel.watch_id,
                        canceled: true,
                        ..WatchResponse::default()
                    };
                    callers.send(stream, Ok(canceled));
                }
            }
            WatchRequest::Progress(_) => {
                let of_stream = self.clients.range((stream, i64::MIN)..=(stream, i64::MAX));
                let watches: BTreeSet<u64> = of_stream.map(|(_, watch)| *watch).collect();
                for watch in watches.iter().filter_map(|watch| self.watches.get(watch)) {
                    // This fails if the watch has ended, which its clients will learn.
                    let _ = watch.ask.send(WatchRequest::Progress(WatchProgressRequest {}));
                }
                if !watches.is_empty() {
                    self.progress.insert(stream, (watches, i64::MAX));
                }
            }
            WatchRequest::Nothing => {}
        }
    }

    fn create(
        &mut self,
        stream: u64,
        create: WatchCreateRequest,
        token: &str,
        callers: &mut Callers,
    ) {
        let wanted = create.watch_id;
        let is_taken = |id| self.clients.contains_key(&(stream, id));
        if wanted != 0 && is_taken(wanted) {
            let refused = WatchResponse {
                watch_id: ALL,
                created: true,
                canceled: true,
                cancel_reason: "mvcc: duplicate watch ID provided on the WatchStream".into(),
                ..WatchResponse::default()
            };
            callers.send(stream, Ok(refused));
            return;
        }
        let free = || (0..).find(|id| !is_taken(*id)).unwrap_or_default();
        let client = (stream, if wanted == 0 { free() } else { wanted });
        let create = WatchCreateRequest { watch_id: 0, ..create };
        // Only watches of new events can share one: others first read their own history.
        let shared = (create.start_revision == 0)
            .then(|| [create.encode_to_vec().as_slice(), token.as_bytes()].concat());
        let known = shared.as_ref().and_then(|shared| self.shared.get(shared)).copied();
        if let Some(watch) = known.and_then(|number| self.watches.get_mut(&number)) {
            watch.clients.push(client);
            self.clients.insert(client, known.unwrap_or_default());
            let mut created =
                WatchResponse { watch_id: client.1, created: true, ..WatchResponse::default() };
            created.header.revision = watch.revision;
            callers.send(stream, Ok(created));
            return;
        }
        match self.members.with_token(Some(token).filter(|token| !token.is_empty())) {
            Ok(members) => self.open(&members, create, shared, client),
            Err(_) => drop(callers.send(stream, Err(Error::InvalidAuthToken))),
        }
    }

    /// Opens a watch of a member.
    fn open(
        &mut self,
        members: &Members,
        create: WatchCreateRequest,
        shared: Option<Vec<u8>>,
        client: Client,
    ) {
        self.next += 1;
        let (number, sender) = (self.next, self.sender.clone());
        let (ask, mut asked) = mpsc::unbounded_channel();
        let mut answers = members.open::<methods::Watch>(WatchRequest::Create(create));
        let task = tokio::spawn(async move {
            loop {
                let answer = tokio::select! {
                    Some(request) = asked.recv() => {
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
        let watch = Watch { clients: vec![client], shared, revision: 0, ask, task };
        self.watches.insert(number, watch);
        self.clients.insert(client, number);
    }

    /// Passes an answer of a member on to all clients of the watch.
    pub(super) fn pass_on(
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
        if response.watch_id == ALL && !response.canceled {
            return self.progressed(number, response, callers);
        }
        if response.created && !response.canceled {
            // From now on others may join.
            if let Some(shared) = &watch.shared {
                self.shared.entry(shared.clone()).or_insert(number);
            }
        }
        for (stream, id) in watch.clients.clone() {
            let is_refused = response.created && response.canceled;
            let watch_id = if is_refused { ALL } else { id };
            callers.send(stream, Ok(WatchResponse { watch_id, ..response.clone() }));
            if response.canceled {
                self.clients.remove(&(stream, id));
                self.leave(number, (stream, id));
            }
        }
    }

    /// Answers the streams that have asked for progress, once all of their watches have.
    fn progressed(&mut self, number: u64, response: WatchResponse, callers: &mut Callers) {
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
            self.leave(watch, client);
        }
    }

    /// Removes a client from a watch, and the watch with its last client.
    fn leave(&mut self, number: u64, client: Client) {
        let Some(watch) = self.watches.get_mut(&number) else { return };
        watch.clients.retain(|other| *other != client);
        if watch.clients.is_empty() {
            watch.task.abort();
            if let Some(shared) = &watch.shared
                && self.shared.get(shared) == Some(&number)
            {
                self.shared.remove(shared);
            }
            self.watches.remove(&number);
        }
    }
}
