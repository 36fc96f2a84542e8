//! Requests and watches. One client sends them, to a member of this page, through the hub, or to
//! an opened backup.

use litemap::LiteMap;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use api::Error;
use api::identity::ClusterId;
use api::kv::ResponseHeader;
use api::session::{Credentials, Request, Response, WatchCall};
use api::watch::{WatchCreateRequest, WatchResponse};
use client::{CallId, Client, Input, Output, StreamId, Timeouts, WatchId};
use js_sys::Promise;
use leptos::leptos_dom::helpers::TimeoutHandle;
use leptos::prelude::*;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::JsFuture;

use crate::browser::{task, time};
use crate::cluster::rules::sent::{self, Sent};
use crate::learn::rules::request_kind;
use crate::page::rules::clock::Clock;
use crate::page::rules::notice::Notice;
use crate::page::rules::outcome::Answered;
use crate::page::rules::route::Route;
use crate::page::state::login::Login;

/// The default timeouts. `total` is a little longer than etcd's request timeout, so that the
/// member's own error arrives first. `connect` (for a reachable member) covers a member's restart.
pub(crate) const TIMEOUTS: Timeouts = Timeouts { total: 10_000, connect: 1500 };

/// How long an answer may take that does not come through a relay.
const LOCAL_TIMEOUT_MS: u64 = 120_000;

/// The slowest upload for which a request waits.
const UPLOAD_BYTES_PER_MS: u64 = 16;

pub(crate) struct Answer {
    pub(crate) result: Result<Response, Error>,
    /// The time from the request to the answer.
    pub(crate) millis: f64,
}

type OnAnswer = Box<dyn FnOnce(Answer)>;
type OnWatch = Rc<dyn Fn(WatchResponse)>;
type OnStream = Rc<dyn Fn(Result<WatchResponse, Error>)>;

/// A call in flight.
struct PendingCall {
    sent_ms: f64,
    /// The kind that lessons count.
    kind: &'static str,
    /// The request, if lessons look at it.
    observed: Option<Request>,
    /// Whether the call ends with the login.
    is_of_login: bool,
    on_answer: OnAnswer,
}

/// The requests, watches and streams in flight.
#[derive(Default)]
struct Requests {
    client: Client,
    route: Option<Route>,
    calls: LiteMap<CallId, PendingCall>,
    watches: LiteMap<WatchId, OnWatch>,
    streams: LiteMap<StreamId, OnStream>,
    timer: Option<TimeoutHandle>,
    clock: Clock,
    /// The header with the highest revision that the cluster has sent.
    newest: ResponseHeader,
}

impl Requests {
    fn note_header(&mut self, header: ResponseHeader) {
        let is_other = header.cluster_id != self.newest.cluster_id && header.revision > 0;
        if is_other || header.revision > self.newest.revision {
            self.newest = header;
        }
    }

    fn now(&mut self) -> u64 {
        self.clock.read(now(), self.client.wake_at())
    }

    fn handle(&mut self, input: Input<'_>) {
        let now = self.now();
        if matches!(input, Input::Piece { .. }) {
            self.client.set_busy_until(now + TIMEOUTS.total);
        }
        self.client.handle(now, input);
    }

    /// Allows time for a large request to reach the hub. A browser does not tell how far it is.
    fn allow_upload(&mut self, bytes: usize) {
        if bytes > api::limits::FRAGMENT_BYTES && self.route == Some(Route::Hub) {
            let sent_at = self.now() + bytes as u64 / UPLOAD_BYTES_PER_MS;
            self.client.set_busy_until(sent_at + TIMEOUTS.total);
        }
    }
}

/// The way by which a connection's messages travel, and what is known about its other end.
pub(crate) trait Carrier {
    fn send(&self, route: &Route, session: u64, body: Vec<u8>);

    /// Runs when a request of this kind is answered.
    fn answered(&self, _kind: &'static str, _result: &Result<Response, Error>) {}

    /// Whether lessons run on this cluster.
    fn has_lessons(&self) -> bool {
        false
    }

    /// Runs when a request of the learner is answered, on a cluster with lessons.
    fn observe(&self, _request: &Request, _result: &Result<Response, Error>) {}

    /// Runs after the caller has handled its answer.
    fn settle(&self) {}

    /// The name of the cluster or the backup, for the names of files.
    fn name(&self) -> String;

    /// The cluster or the backup in words, such as `the cluster “default”`.
    fn describe(&self) -> String;

    /// The name of the member with this raft id.
    fn member_name(&self, id: u64) -> String;

    /// The problems that may keep requests waiting.
    fn problems(&self) -> Vec<Notice> {
        Vec::new()
    }
}

/// A client of a cluster. It is all that most sections know of the page. Copies share the same
/// state.
///
/// Sections get a handle that is [tied to the current login](Self::of_login). When that ends, so do
/// the handle's calls, watches, tasks and timers, without a callback, and it starts no new ones.
#[derive(Clone, Copy)]
pub(crate) struct Connection {
    requests: StoredValue<Requests, LocalStorage>,
    carrier: StoredValue<Option<Rc<dyn Carrier>>, LocalStorage>,
    /// The cluster's id, once it has formed.
    pub(crate) cluster: Memo<Option<ClusterId>>,
    /// How often the cluster has gone back to an earlier revision, and kept its id.
    rollbacks: RwSignal<u32>,
    pub(crate) has_leader: Memo<bool>,
    /// Whether a member is reachable, judging by the last request.
    pub(crate) is_reachable: RwSignal<bool>,
    /// Incremented whenever requests go to another member or are made as another user, so that
    /// views read again.
    pub(crate) reroutes: RwSignal<u32>,
    /// The etcdctl command that is equivalent to the user's last action, without `etcdctl`.
    pub(crate) command: RwSignal<String>,
    /// The last request of a handle that has a sender, for the drawing.
    pub(crate) last_sent: RwSignal<Option<Sent>>,
    /// Who sends the requests of this handle, if they are drawn.
    sender: Option<&'static str>,
    /// Whether lessons take the requests of this handle for the learner's.
    pub(crate) is_observed: bool,
    pub(crate) login: Login,
    /// The number of the login to which this handle is tied, if any.
    tied_to: Option<u32>,
}

impl Connection {
    /// A connection without a route. It needs its carrier before the first request.
    pub(crate) fn new(cluster: Memo<Option<ClusterId>>, has_leader: Memo<bool>) -> Self {
        Self {
            requests: StoredValue::new_local(Requests::default()),
            carrier: StoredValue::new_local(None),
            cluster,
            rollbacks: RwSignal::default(),
            has_leader,
            is_reachable: RwSignal::default(),
            reroutes: RwSignal::default(),
            command: RwSignal::default(),
            last_sent: RwSignal::default(),
            sender: None,
            is_observed: true,
            login: Login::default(),
            tied_to: None,
        }
    }

    /// A handle that ends with the current login.
    pub(crate) fn of_login(self) -> Self {
        Self { tied_to: Some(self.login.number.get_untracked()), ..self }
    }

    /// A handle whose requests are drawn, with this name as their sender.
    pub(crate) fn drawn_as(self, sender: &'static str) -> Self {
        Self { sender: Some(sender), ..self }
    }

    /// A handle for requests that the learner has not asked for.
    pub(crate) fn unobserved(self) -> Self {
        Self { is_observed: false, ..self }
    }

    /// Whether the login to which this handle is tied has ended.
    pub(crate) fn has_ended(self) -> bool {
        self.tied_to.is_some_and(|number| number != self.login.number.get_untracked())
    }

    /// Ends all that was begun by the handles of the current login, and every watch.
    pub(crate) fn end_login(self) {
        self.login.number.update(|number| *number += 1);
        self.command.set(String::new());
        self.last_sent.set(None);
        self.requests.update_value(|r| {
            for (id, call) in std::mem::take(&mut r.calls) {
                match call.is_of_login {
                    true => r.client.abandon(id),
                    false => drop(r.calls.insert(id, call)),
                }
            }
            std::mem::take(&mut r.watches).keys().for_each(|watch| r.client.unwatch(*watch));
            std::mem::take(&mut r.streams).keys().for_each(|stream| r.client.close(*stream));
        });
        self.drive();
    }

    /// Runs `forget` whenever a wipe, a restore or a rollback has replaced the cluster, whose
    /// revisions then mean something else.
    pub(crate) fn on_replaced(self, forget: impl Fn() + 'static) {
        Effect::new(move |before: Option<Option<(ClusterId, u32)>>| {
            let now = self.history();
            if before.flatten().is_some_and(|before| now != Some(before)) {
                untrack(&forget);
            }
            now
        });
    }

    /// Identifies the history to which revisions refer: the cluster's id, and how often it has
    /// gone back to an earlier revision.
    pub(crate) fn history(self) -> Option<(ClusterId, u32)> {
        self.cluster.get().zip(Some(self.rollbacks.get()))
    }

    pub(crate) fn newest_header(self) -> ResponseHeader {
        self.requests.with_value(|r| r.newest)
    }

    /// Notices a cluster that was started from old copies of its directories. `now` is the header
    /// of a linearizable read, which was sent when the newest header was `before`.
    pub(crate) fn check_rollback(self, before: ResponseHeader, now: ResponseHeader) {
        if now.cluster_id == before.cluster_id && (1..before.revision).contains(&now.revision) {
            self.requests.update_value(|r| r.newest = now);
            self.rollbacks.update(|count| *count += 1);
        }
    }

    /// Runs a task that ends with this handle.
    pub(crate) fn spawn(self, task: impl Future<Output = ()> + 'static) {
        task::spawn_while(move || !self.has_ended(), Box::pin(task));
    }

    /// Sets a timer that ends with this handle.
    pub(crate) fn after(
        self,
        pause: Duration,
        run: impl FnOnce() + 'static,
    ) -> Option<TimeoutHandle> {
        set_timeout_with_handle(move || (!self.has_ended()).then(run).unwrap_or(()), pause).ok()
    }

    pub(crate) fn set_carrier(self, carrier: impl Carrier + 'static) {
        self.carrier.set_value(Some(Rc::new(carrier)));
    }

    fn carrier(self) -> Rc<dyn Carrier> {
        self.carrier.get_value().expect("the carrier is set before the first request")
    }

    /// The name of the cluster or the backup, for the names of files.
    pub(crate) fn name(self) -> String {
        self.carrier().name()
    }

    /// The cluster or the backup in words, such as `the cluster “default”`.
    pub(crate) fn describe(self) -> String {
        self.carrier().describe()
    }

    /// The problems that may keep requests waiting.
    pub(crate) fn problems(self) -> Vec<Notice> {
        self.carrier().problems()
    }

    /// Sends a request. `on_answer` is called exactly once, unless this handle ends.
    pub(crate) fn call(
        self,
        request: &Request,
        timeouts: Timeouts,
        on_answer: impl FnOnce(Answer) + 'static,
    ) -> Option<CallId> {
        self.call_as(self.credentials(), request, timeouts, on_answer)
    }

    pub(crate) fn call_as(
        self,
        user: Option<Credentials>,
        request: &Request,
        timeouts: Timeouts,
        on_answer: impl FnOnce(Answer) + 'static,
    ) -> Option<CallId> {
        let (kind, is_of_login) = (request_kind::name(request), self.tied_to.is_some());
        let on_answer = self.drawn(request, self.route(), Box::new(on_answer));
        let observed = (self.is_observed && self.carrier().has_lessons()).then(|| request.clone());
        self.start(|r, now| {
            // A member of this page times its requests out itself, and the page sees it end. So a
            // late answer only means that the device is slow.
            let total = match r.route {
                Some(Route::Hub) => timeouts.total,
                _ => timeouts.total.max(LOCAL_TIMEOUT_MS),
            };
            let timeouts = Timeouts { total, ..timeouts };
            let call = r.client.call_as(now, user, request, timeouts);
            r.calls.insert(
                call,
                PendingCall { sent_ms: time::now_ms(), kind, observed, is_of_login, on_answer },
            );
            call
        })
    }

    /// Shows a request in the drawing if this handle has a sender, and later its answer.
    pub(crate) fn drawn(
        self,
        request: &Request,
        route: Option<Route>,
        on_answer: OnAnswer,
    ) -> OnAnswer {
        let sender = self.sender.filter(|_| !self.has_ended());
        let Some((sender, command)) = sender.and_then(|name| Some((name, sent::command(request)?)))
        else {
            return on_answer;
        };
        let number = self.last_sent.get_untracked().map_or(0, |last| last.number.wrapping_add(1));
        let member = match route {
            Some(Route::Local(name)) => Some(name),
            _ => None,
        };
        self.last_sent.set(Some(Sent {
            number,
            sender: sender.into(),
            command,
            member,
            outcome: None,
        }));
        Box::new(move |answer| {
            let answered = answer.result.as_ref().ok().map(|response| self.answered(response, 0.0));
            self.last_sent.update(|last| {
                if let Some(last) = last.as_mut().filter(|last| last.number == number) {
                    last.member = answered.map(|answered| answered.by).or(last.member.take());
                    last.outcome = Some(sent::outcome(&answer.result));
                }
            });
            on_answer(answer);
        })
    }

    /// Starts a call, a watch or a stream, unless this handle has ended.
    fn start<T>(self, start: impl FnOnce(&mut Requests, u64) -> T) -> Option<T> {
        if self.has_ended() {
            return None;
        }
        let started = self.requests.try_update_value(|r| {
            let now = r.now();
            start(r, now)
        });
        self.drive();
        started
    }

    pub(crate) async fn request(self, request: &Request) -> Answer {
        self.request_within(request, TIMEOUTS).await
    }

    pub(crate) async fn request_within(self, request: &Request, timeouts: Timeouts) -> Answer {
        self.begin_request(request, timeouts).await
    }

    /// Sends a request at once, so that several can be on their way.
    pub(crate) fn begin_request(
        self,
        request: &Request,
        timeouts: Timeouts,
    ) -> impl Future<Output = Answer> + use<> {
        let slot = Rc::new(Cell::new(None));
        let answered = Promise::new(&mut |resolve, _| {
            let slot = slot.clone();
            self.call(request, timeouts, move |answer| {
                slot.set(Some(answer));
                // Calling `resolve` cannot throw.
                let _ = resolve.call0(&JsValue::UNDEFINED);
            });
        });
        async move {
            // The promise is never rejected.
            let _ = JsFuture::from(answered).await;
            slot.take().expect("the answer is stored before the promise resolves")
        }
    }

    /// Cancels a call. Its callback is dropped.
    pub(crate) fn abandon(self, call: CallId) {
        self.requests.update_value(|r| {
            r.client.abandon(call);
            r.calls.remove(&call);
        });
        self.drive();
    }

    /// The member that sent a response, its revision, and the latency.
    pub(crate) fn answered(self, response: &Response, millis: f64) -> Answered {
        let header = response.header();
        Answered {
            by: self.carrier().member_name(header.member_id),
            revision: header.revision,
            millis,
        }
    }

    /// Watches until [`unwatch`](Self::unwatch). The watch survives reconnects and route changes.
    pub(crate) fn watch(
        self,
        create: WatchCreateRequest,
        callback: impl Fn(WatchResponse) + 'static,
    ) -> Option<WatchId> {
        self.start(|r, now| {
            let watch = r.client.watch(now, create);
            r.watches.insert(watch, Rc::new(callback));
            watch
        })
    }

    pub(crate) fn unwatch(self, watch: WatchId) {
        self.requests.update_value(|r| {
            r.client.unwatch(watch);
            r.watches.remove(&watch);
        });
        self.drive();
    }

    /// Opens a stream of watches, for callers that resume their watches themselves. An error ends
    /// the stream.
    pub(crate) fn open_stream(
        self,
        callback: impl Fn(Result<WatchResponse, Error>) + 'static,
    ) -> Option<StreamId> {
        self.start(|r, _| {
            let stream = r.client.open();
            r.streams.insert(stream, Rc::new(callback));
            stream
        })
    }

    /// Sends a message on a stream. A stream that has ended ignores it.
    pub(crate) fn send_on_stream(self, stream: StreamId, call: WatchCall) {
        self.requests.update_value(|r| r.client.send_on(stream, call));
        self.drive();
    }

    pub(crate) fn close_stream(self, stream: StreamId) {
        self.requests.update_value(|r| {
            r.client.close(stream);
            r.streams.remove(&stream);
        });
        self.drive();
    }

    pub(crate) fn credentials(self) -> Option<Credentials> {
        self.requests.with_value(|r| r.client.user().cloned())
    }

    /// Makes later requests as this user. Everything that is shown is read again.
    pub(crate) fn set_credentials(self, user: Option<Credentials>) {
        self.requests.update_value(|r| r.client.set_user(user));
        self.reroutes.update(|n| *n = n.wrapping_add(1));
    }

    pub(crate) fn route(self) -> Option<Route> {
        self.requests.with_value(|r| r.route.clone())
    }

    pub(crate) fn has_watches(self) -> bool {
        self.requests.with_value(|r| !r.watches.is_empty() || !r.streams.is_empty())
    }

    pub(crate) fn has_pending_calls(self) -> bool {
        self.requests.with_value(|r| !r.calls.is_empty())
    }

    /// Stops the timeouts of requests while their way is being prepared, however long that takes.
    pub(crate) fn set_opening(self, is_opening: bool) {
        self.requests.update_value(|r| {
            r.now();
            r.clock.set_paused(is_opening);
        });
    }

    /// Sends later requests by another route.
    pub(crate) fn set_route(self, chosen: Option<Route>) {
        if self.requests.with_value(|r| r.route == chosen) {
            return;
        }
        // Close the client's sessions over the old route first, because that member may keep
        // running and would keep them open.
        if self.requests.with_value(|r| r.route.is_some()) {
            let reason = "the member that held the request does not serve any more";
            self.requests.update_value(|r| r.handle(Input::Leave { reason }));
            self.drive();
        }
        self.requests.update_value(|r| {
            if chosen.is_some() {
                r.handle(Input::Up);
            }
            r.route = chosen;
        });
        self.drive();
        self.reroutes.update(|n| *n = n.wrapping_add(1));
    }

    /// Handles what has come by a route, unless that is not the current one.
    pub(crate) fn handle_answer(self, from: &Route, answer: Input<'_>) {
        self.requests.update_value(|r| {
            if r.route.as_ref() == Some(from) {
                r.handle(answer);
            }
        });
        self.drive();
    }

    /// Carries out the client's outputs, then sets its timer.
    fn drive(self) {
        while let Some(output) = self.requests.try_update_value(|r| r.client.poll()).flatten() {
            self.handle_output(output);
        }
        let is_reachable = self.requests.with_value(|r| r.client.last_error().is_none());
        if self.is_reachable.get_untracked() != is_reachable {
            self.is_reachable.set(is_reachable);
        }
        self.set_timer();
    }

    fn handle_output(self, output: Output) {
        match output {
            Output::Send { session, body } => {
                self.requests.update_value(|r| r.allow_upload(body.len()));
                if let Some(route) = self.route() {
                    self.carrier().send(&route, session, body);
                }
            }
            Output::Answer { call, result } => {
                let call = self.requests.try_update_value(|r| r.calls.remove(&call)).flatten();
                match &result {
                    Ok(found @ (Response::Range(_) | Response::Txn(_))) => {
                        self.requests.update_value(|r| r.note_header(found.header()));
                    }
                    Ok(_) => {}
                    Err(error) => self.check_login(error),
                }
                if let Some(PendingCall { sent_ms, kind, observed, on_answer, .. }) = call {
                    self.carrier().answered(kind, &result);
                    if let Some(request) = observed {
                        self.carrier().observe(&request, &result);
                    }
                    on_answer(Answer { result, millis: time::now_ms() - sent_ms });
                    self.carrier().settle();
                }
            }
            Output::Watch { watch, response } => {
                self.requests.update_value(|r| r.note_header(response.header));
                let callback = self.requests.with_value(|r| r.watches.get(&watch).cloned());
                if response.canceled {
                    self.requests.update_value(|r| drop(r.watches.remove(&watch)));
                }
                if let Some(callback) = callback {
                    callback(response);
                }
            }
            Output::Stream { stream, result } => {
                let callback = self.requests.with_value(|r| r.streams.get(&stream).cloned());
                if result.is_err() {
                    self.requests.update_value(|r| drop(r.streams.remove(&stream)));
                }
                if let Some(callback) = callback {
                    callback(result);
                }
            }
        }
    }

    fn set_timer(self) {
        self.requests.update_value(|r| {
            if let Some(timer) = r.timer.take() {
                timer.clear();
            }
            let Some(at) = r.client.wake_at() else { return };
            let pause = Duration::from_millis(at.saturating_sub(r.now()));
            let wake = move || {
                self.requests.update_value(|r| r.handle(Input::Wake));
                self.drive();
            };
            r.timer = set_timeout_with_handle(wake, pause).ok();
        });
    }
}

/// The error for a response whose type does not match its request.
pub(crate) fn unexpected_response() -> Error {
    Error::Unavailable("the response has an unexpected type".into())
}

/// Whole milliseconds since the page was opened.
pub(crate) fn now() -> u64 {
    time::now_ms() as u64
}
