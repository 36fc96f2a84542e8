//! Time, randomness and etcd, for tasks that are written as `async` functions. There are no wakers:
//! after each input all tasks are resumed, again and again until none of them gets any further.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use api::Error;
use api::session::{Request, Response, WatchCall};
use api::watch::{WatchRequest, WatchResponse};
use client::{CallId, Client, Input, StreamId, Timeouts};

use crate::Output;

/// How long a call waits for etcd before it is made again.
const TIMEOUTS: Timeouts = Timeouts { total: 5000, connect: 5000 };
/// The letters of generated names. Without vowels they spell no words.
const NAME_LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";

pub(crate) type Task<T> = Pin<Box<dyn Future<Output = T>>>;

pub(crate) struct Runtime {
    now: Cell<u64>,
    /// The earliest time for which a task waits.
    wake_at: Cell<u64>,
    /// Whether a wait has ended in this round of the tasks.
    has_progressed: Cell<bool>,
    random: Cell<u64>,
    client: RefCell<Client>,
    answers: RefCell<BTreeMap<CallId, Result<Response, Error>>>,
    watched: RefCell<BTreeMap<StreamId, VecDeque<Result<WatchResponse, Error>>>>,
    outputs: RefCell<VecDeque<Output>>,
}

/// A call to etcd, which is abandoned when it is dropped.
struct Call<'r>(&'r Runtime, CallId);

/// A watch stream, which is closed when it is dropped.
pub(crate) struct Stream<'r>(&'r Runtime, StreamId);

/// Resumes a task, and returns its result if it has ended.
pub(crate) fn resume<T>(task: &mut Task<T>) -> Option<T> {
    match task.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

/// Runs `work`, unless `end` comes first.
pub(crate) async fn unless<T>(end: impl Future, work: impl Future<Output = T>) -> Option<T> {
    let (mut end, mut work) = (pin!(end), pin!(work));
    poll_fn(|context| match end.as_mut().poll(context) {
        Poll::Ready(_) => Poll::Ready(None),
        Poll::Pending => work.as_mut().poll(context).map(Some),
    })
    .await
}

/// The last digits of a number, in the letters of generated names.
pub(crate) fn name_of(mut number: u64, length: usize) -> String {
    let base = NAME_LETTERS.len() as u64;
    let letter = |_| {
        let digit = number % base;
        number /= base;
        char::from(NAME_LETTERS[digit as usize])
    };
    (0..length).map(letter).collect()
}

/// A hash of a text that is the same in all control planes.
pub(crate) fn hash(text: &str) -> u64 {
    let digest = api::member_keys::digest(&[text.as_bytes()]);
    digest[..8].iter().fold(0, |number, &byte| number << 8 | u64::from(byte))
}

impl Runtime {
    pub(crate) fn new(now: u64, seed: u64) -> Self {
        let mut client = Client::new();
        client.handle(now, Input::Up);
        Self {
            now: now.into(),
            wake_at: now.into(),
            has_progressed: false.into(),
            random: seed.into(),
            client: client.into(),
            answers: RefCell::default(),
            watched: RefCell::default(),
            outputs: RefCell::default(),
        }
    }

    pub(crate) fn receive(&self, now: u64, session: u64, body: &[u8]) {
        self.client.borrow_mut().handle(self.advance(now), Input::Message { session, body });
    }

    /// Calls `resume_all` until no task gets any further.
    pub(crate) fn run(&self, now: u64, mut resume_all: impl FnMut()) {
        self.client.borrow_mut().handle(self.advance(now), Input::Wake);
        self.take_from_client();
        loop {
            self.wake_at.set(u64::MAX);
            resume_all();
            if !(self.take_from_client() | self.has_progressed.take()) {
                return;
            }
        }
    }

    /// Sets the time, which never goes back.
    fn advance(&self, now: u64) -> u64 {
        self.now.set(self.now().max(now));
        self.now()
    }

    /// Distributes the outputs of etcd's client. Returns whether there were any.
    fn take_from_client(&self) -> bool {
        let mut has_any = false;
        while let Some(output) = self.client.borrow_mut().poll() {
            has_any = true;
            match output {
                client::Output::Send { session, body } => self.emit(Output::Send { session, body }),
                client::Output::Answer { call, result } => {
                    self.answers.borrow_mut().insert(call, result);
                }
                client::Output::Stream { stream, result } => {
                    self.watched.borrow_mut().entry(stream).or_default().push_back(result);
                }
                client::Output::Watch { .. } => {}
            }
        }
        has_any
    }

    pub(crate) fn emit(&self, output: Output) {
        self.outputs.borrow_mut().push_back(output);
    }

    pub(crate) fn next_output(&self) -> Option<Output> {
        self.outputs.borrow_mut().pop_front()
    }

    pub(crate) fn wake_at(&self) -> u64 {
        self.wake_at.get().min(self.client.borrow().wake_at().unwrap_or(u64::MAX))
    }

    pub(crate) fn now(&self) -> u64 {
        self.now.get()
    }

    /// The time in whole seconds.
    pub(crate) fn seconds(&self) -> i64 {
        (self.now() / 1000).cast_signed()
    }

    /// The time as objects have it.
    pub(crate) fn timestamp(&self) -> Option<String> {
        k8s::time::format(self.seconds())
    }

    pub(crate) fn random(&self) -> u64 {
        self.random.set(hash(&self.random.get().to_string()));
        self.random.get()
    }

    pub(crate) fn random_name(&self, length: usize) -> String {
        name_of(self.random(), length)
    }

    /// Waits until `check` returns a value.
    pub(crate) async fn wait_for<T>(&self, mut check: impl FnMut() -> Option<T>) -> T {
        let found = poll_fn(|_| check().map_or(Poll::Pending, Poll::Ready)).await;
        self.has_progressed.set(true);
        found
    }

    pub(crate) async fn until(&self, mut holds: impl FnMut() -> bool) {
        self.wait_for(|| holds().then_some(())).await;
    }

    pub(crate) async fn sleep(&self, milliseconds: u64) {
        let end = self.now().saturating_add(milliseconds);
        self.until(|| {
            self.wake_at.set(self.wake_at.get().min(end));
            self.now() >= end
        })
        .await;
    }

    /// Runs `work` for this long at most.
    pub(crate) async fn within<T>(&self, ms: u64, work: impl Future<Output = T>) -> Option<T> {
        unless(self.sleep(ms), work).await
    }

    pub(crate) async fn call(&self, request: &Request) -> Result<Response, Error> {
        let call = Call(self, self.client.borrow_mut().call(self.now(), request, TIMEOUTS));
        self.wait_for(|| self.answers.borrow_mut().remove(&call.1)).await
    }

    pub(crate) fn open_stream(&self) -> Stream<'_> {
        Stream(self, self.client.borrow_mut().open())
    }
}

impl Stream<'_> {
    pub(crate) fn send(&self, request: WatchRequest) {
        self.0.client.borrow_mut().send_on(self.1, WatchCall { request, credentials: None });
    }

    /// The next response that has arrived. An error ends the stream.
    pub(crate) fn take(&self) -> Option<Result<WatchResponse, Error>> {
        self.0.watched.borrow_mut().get_mut(&self.1)?.pop_front()
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.0.client.borrow_mut().abandon(self.1);
        self.0.answers.borrow_mut().remove(&self.1);
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        self.0.client.borrow_mut().close(self.1);
        self.0.watched.borrow_mut().remove(&self.1);
    }
}
