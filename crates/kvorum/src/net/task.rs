//! The interface between gRPC calls and the task that serves them. In a server that task runs the
//! node, in a hub a client of the relay, and in `grpc-proxy` the proxy.
//!
//! ```text
//!  call   ──► TaskHandle ── TaskRequest ──► one task: Callers ──► Node, or Client
//!         ◄──────── answer ───────────────┤
//!  stream ◄─ Stream ◄───── WatchSender ───┘   never blocks the task
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use api::session::{Call, Credentials, Request, Response, WatchCall};
use api::watch::{WatchRequest, WatchResponse};
use api::{Error, Result};
use tokio::sync::{mpsc, oneshot};

/// The limit on the buffered bytes of a watch stream. A stream that exceeds it is ended.
const MAX_BUFFERED_BYTES: usize = 32 * 1024 * 1024;

/// A request to the task. Each call and each stream has an id of its own, from 1.
pub(crate) enum TaskRequest {
    /// A call. With `requires_leader`, it fails if there is no leader.
    Call { call: Call, requires_leader: bool, reply: oneshot::Sender<Result<Response>> },
    /// Opens a watch stream.
    Open { id: u64, answers: WatchSender },
    /// Sends a request on a watch stream.
    Send { id: u64, call: WatchCall },
    /// The caller of a call or a stream has disconnected.
    End { id: u64 },
}

#[derive(Clone, Debug, Default)]
pub(crate) struct CallOptions {
    /// Whether to fail if there is no leader.
    pub(crate) requires_leader: bool,
    /// The user, if one has logged in.
    pub(crate) credentials: Option<Credentials>,
}

impl CallOptions {
    /// The options for internal calls of this process.
    pub(crate) fn internal() -> Self {
        Self { requires_leader: false, credentials: Some(Credentials::own()) }
    }
}

#[derive(Clone)]
pub(crate) struct TaskHandle {
    sender: mpsc::UnboundedSender<TaskRequest>,
    last_id: Arc<AtomicU64>,
    learner: Arc<AtomicBool>,
}

/// Cancels the call if its future is dropped.
struct CancelOnDrop<'a> {
    id: u64,
    sender: &'a mpsc::UnboundedSender<TaskRequest>,
}

/// The caller's end of a watch stream. Dropping it ends the stream.
pub(crate) struct Stream {
    id: u64,
    sender: mpsc::UnboundedSender<TaskRequest>,
    queue: mpsc::UnboundedReceiver<Result<WatchResponse>>,
    buffered_bytes: Arc<AtomicUsize>,
    credentials: Option<Credentials>,
}

/// The task's end of a watch stream.
pub(crate) struct WatchSender {
    queue: mpsc::UnboundedSender<Result<WatchResponse>>,
    buffered_bytes: Arc<AtomicUsize>,
    /// Whether the stream ends when there is no leader.
    pub(super) requires_leader: bool,
}

impl TaskHandle {
    /// A handle to a task, and the requests that the task receives.
    pub(crate) fn new() -> (Self, mpsc::UnboundedReceiver<TaskRequest>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Self { sender, last_id: <_>::default(), learner: <_>::default() }, receiver)
    }

    /// Whether the task's member is a learner, which refuses most requests.
    pub(crate) fn is_learner(&self) -> bool {
        self.learner.load(Ordering::Relaxed)
    }

    pub(crate) fn set_learner(&self, is_learner: bool) {
        self.learner.store(is_learner, Ordering::Relaxed);
    }

    fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Makes a call. If it requires a leader and there is none, it fails at once. Dropping the
    /// future abandons the call.
    pub(crate) async fn call(&self, request: Request, options: CallOptions) -> Result<Response> {
        let (id, (reply, answer)) = (self.next_id(), oneshot::channel());
        let CallOptions { requires_leader, credentials } = options;
        let call = Call { id, request, credentials };
        self.sender
            .send(TaskRequest::Call { call, requires_leader, reply })
            .map_err(|_| Error::Stopped)?;
        let cancel = CancelOnDrop { id, sender: &self.sender };
        let answer = answer.await;
        std::mem::forget(cancel);
        answer.map_err(|_| Error::Stopped)?
    }

    /// Opens a watch stream. If it requires a leader, it ends when there is none for too long.
    pub(crate) fn watch(&self, options: CallOptions) -> Stream {
        let CallOptions { requires_leader, credentials } = options;
        let (id, buffered_bytes) = (self.next_id(), Arc::<AtomicUsize>::default());
        let (answers, queue) = mpsc::unbounded_channel();
        let answers =
            WatchSender { queue: answers, buffered_bytes: buffered_bytes.clone(), requires_leader };
        let stream = Stream { id, sender: self.sender.clone(), queue, buffered_bytes, credentials };
        stream.send_to_task(TaskRequest::Open { id, answers });
        stream
    }
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        // This fails if the task has ended.
        let _ = self.sender.send(TaskRequest::End { id: self.id });
    }
}

impl Stream {
    fn send_to_task(&self, request: TaskRequest) {
        // This fails if the task has ended, which `next` reports.
        let _ = self.sender.send(request);
    }

    /// Sends a request to the member.
    pub(crate) fn send(&self, request: WatchRequest) {
        let call = WatchCall { request, credentials: self.credentials.clone() };
        self.send_to_task(TaskRequest::Send { id: self.id, call });
    }

    /// The next response of the member. Nothing follows an error.
    pub(crate) async fn next(&mut self) -> Result<WatchResponse> {
        // The task closes the channel without sending an error only when the process is stopping.
        let response = self.queue.recv().await.unwrap_or(Err(Error::Stopped))?;
        self.buffered_bytes.fetch_sub(size(&response), Ordering::Relaxed);
        Ok(response)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.send_to_task(TaskRequest::End { id: self.id });
    }
}

impl WatchSender {
    /// Sends a response to the caller. Returns false if this ends the stream, because the response
    /// is an error or the caller reads too slowly.
    pub(super) fn send(&self, result: Result<WatchResponse>) -> bool {
        let size = result.as_ref().map_or(0, size);
        let before = self.buffered_bytes.fetch_add(size, Ordering::Relaxed);
        let result = match before > 0 && before + size > MAX_BUFFERED_BYTES {
            true => Err(Error::Unavailable(
                "the watch stream is read too slowly; watch again from the last revision seen"
                    .into(),
            )),
            false => result,
        };
        let is_open = result.is_ok();
        // This fails if the caller has dropped its stream; a `TaskRequest::End` then follows.
        let _ = self.queue.send(result);
        is_open
    }
}

/// The approximate size of a response in memory.
fn size(response: &WatchResponse) -> usize {
    let pair = |kv: &api::kv::KeyValue| size_of_val(kv) + kv.key.len() + kv.value.len();
    let events = response.events.iter();
    size_of_val(response)
        + events.map(|e| pair(&e.kv) + e.prev_kv.as_ref().map_or(0, pair)).sum::<usize>()
}
