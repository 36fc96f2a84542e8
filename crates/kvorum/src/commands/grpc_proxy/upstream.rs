//! One watch of the proxy at a member. It has its own gRPC stream, and can resume on a new one.

use std::time::Duration;

use api::watch::{WatchProgressRequest, WatchRequest, WatchResponse};
use api::{Error, Result};
use client::Watch;
use ctl::{Cluster as _, Stream as _, methods};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use crate::grpc_client::members::Members;

/// A response on the upstream watch with the number `watch`.
pub(super) struct WatchAnswer {
    pub(super) watch: u64,
    pub(super) answer: Result<WatchResponse>,
}

/// What is needed to go on with a watch.
#[derive(Clone)]
pub(super) struct Cursor {
    /// The request, and how far the clients have come.
    pub(super) watch: Watch,
    /// The connection, with the token of the clients.
    pub(super) members: Members,
}

/// The stream of a watch. Dropping it ends the watch at the member.
pub(super) struct Upstream {
    requests: mpsc::UnboundedSender<WatchRequest>,
    task: AbortHandle,
}

impl Upstream {
    /// Opens the stream after a delay. Its responses go to `sender`, until the first error.
    pub(super) fn open(
        cursor: &mut Cursor,
        delay: Duration,
        (number, sender): (u64, mpsc::Sender<WatchAnswer>),
    ) -> Self {
        let (create, members) = (cursor.watch.resume(), cursor.members.clone());
        let (requests, mut request_receiver) = mpsc::unbounded_channel();
        let task = tokio::spawn(async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            let mut answers = members.open::<methods::Watch>(create);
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
        Self { requests, task: task.abort_handle() }
    }

    pub(super) fn request_progress(&self) {
        // This fails if the stream has ended. The request is then repeated on the next one.
        let _ = self.requests.send(WatchRequest::Progress(WatchProgressRequest {}));
    }
}

impl Drop for Upstream {
    fn drop(&mut self) {
        self.task.abort();
    }
}
