//! A link is a two-way channel for frames. At one end is a task that serves many links: the relay's
//! or the node's. At the other end is a carrier: a WebSocket, or a client in this process.
//!
//! ```text
//!  carrier: Link ──LinkEvent──► inbox ─┐           ┌──► Queue ──Outgoing──► carrier: Link
//!                                      ├─► one task┤
//!  carrier: Link ──LinkEvent──► inbox ─┘           └──► Queue ──Outgoing──► carrier: Link
//! ```
//!
//! The inbox is bounded, so carriers get backpressure. The task never blocks on a queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::Bytes;
use tokio::sync::mpsc;

use super::queue::{Dequeued, Outgoing, Queue, QueueReceiver, queue};

/// An event of an open link.
pub(crate) enum LinkEvent {
    /// A frame has arrived. It has not been validated.
    Frame { link: u64, bytes: Bytes },
    /// The queue was full, and probably has space again: see [`Queue::is_writable`].
    Writable { link: u64 },
    /// The carrier has dropped the link.
    Down { link: u64 },
    /// The other end has answered a ping.
    Pong { link: u64, round_trip: Duration },
}

/// An event in the task's inbox.
pub(crate) trait Event: From<LinkEvent> + Send + 'static {}

impl<E: From<LinkEvent> + Send + 'static> Event for E {}

/// The task has ended because the process is stopping.
#[derive(Debug)]
pub(crate) struct Ended;

/// Opens links to a task.
pub(crate) struct Links<E> {
    inbox: mpsc::Sender<E>,
    full_bytes: usize,
    next: Arc<AtomicU64>,
}

/// The carrier's end of a link. Dropping it informs the task.
pub(crate) struct Link<E: Event> {
    sender: LinkSender<E>,
    receiver: QueueReceiver,
}

/// The part of a link that sends frames to the task.
pub(crate) struct LinkSender<E> {
    link: u64,
    inbox: mpsc::Sender<E>,
}

impl<E: Event> Links<E> {
    /// Creates links to the task with this inbox. The queue of a link is full above `full_bytes`.
    pub(crate) fn new(inbox: mpsc::Sender<E>, full_bytes: usize) -> Self {
        Self { inbox, full_bytes, next: Arc::default() }
    }

    /// Opens links to the same task, whose events go through another inbox first.
    pub(crate) fn through(&self, inbox: mpsc::Sender<E>) -> Self {
        Self { inbox, ..self.clone() }
    }

    /// Opens a link. `up` builds the event that announces it to the task, from its id and its
    /// queue.
    pub(crate) async fn open(
        &self,
        up: impl FnOnce(u64, Queue) -> E + Send,
    ) -> Result<Link<E>, Ended> {
        let link = self.next.fetch_add(1, Ordering::Relaxed);
        let (queue, receiver) = queue(self.full_bytes);
        self.inbox.send(up(link, queue)).await.map_err(|_| Ended)?;
        Ok(Link { sender: LinkSender { link, inbox: self.inbox.clone() }, receiver })
    }
}

impl<E: Event> Link<E> {
    /// A sender of frames that does not borrow the link.
    pub(crate) fn sender(&self) -> LinkSender<E> {
        self.sender.clone()
    }

    /// The next item to write; `None` once the task has dropped the link.
    pub(crate) async fn next(&mut self) -> Option<Outgoing> {
        let dequeued = self.receiver.next().await?;
        Some(self.notify_if_writable(dequeued))
    }

    pub(crate) fn try_next(&mut self) -> Option<Outgoing> {
        let dequeued = self.receiver.try_next()?;
        Some(self.notify_if_writable(dequeued))
    }

    fn notify_if_writable(&self, Dequeued { next, became_writable }: Dequeued) -> Outgoing {
        if became_writable {
            self.sender.notify(LinkEvent::Writable { link: self.sender.link });
        }
        next
    }
}

impl<E: Event> LinkSender<E> {
    /// Sends an unchecked frame to the task.
    pub(crate) async fn send(&self, bytes: Bytes) -> Result<(), Ended> {
        let frame = LinkEvent::Frame { link: self.link, bytes };
        self.inbox.send(frame.into()).await.map_err(|_| Ended)
    }

    /// Reports that a ping was answered. If the task is busy, the event is dropped.
    pub(super) fn record_round_trip(&self, round_trip: Duration) {
        let _ = self.inbox.try_send(LinkEvent::Pong { link: self.link, round_trip }.into());
    }

    /// Sends an event to the task without waiting.
    fn notify(&self, event: LinkEvent) {
        let result = self.inbox.try_send(event.into());
        if let Err(mpsc::error::TrySendError::Full(event)) = result {
            let inbox = self.inbox.clone();
            tokio::spawn(async move {
                let _ = inbox.send(event).await;
            });
        }
    }
}

impl<E: Event> Drop for Link<E> {
    fn drop(&mut self) {
        self.sender.notify(LinkEvent::Down { link: self.sender.link });
    }
}

// Not derived, because that would require events to be `Clone`.
impl<E> Clone for Links<E> {
    fn clone(&self) -> Self {
        let Self { inbox, full_bytes, next } = self;
        Self { inbox: inbox.clone(), full_bytes: *full_bytes, next: next.clone() }
    }
}

impl<E> Clone for LinkSender<E> {
    fn clone(&self) -> Self {
        Self { link: self.link, inbox: self.inbox.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Received(Option<LinkEvent>);

    impl From<LinkEvent> for Received {
        fn from(event: LinkEvent) -> Self {
            Self(Some(event))
        }
    }

    #[tokio::test]
    async fn a_busy_task_still_learns_of_free_space_and_of_the_end() {
        let (inbox, mut events) = mpsc::channel(1);
        let (links, mut queue) = (Links::new(inbox, 2), None);
        let link = links.open(|_, new_queue| {
            queue = Some(new_queue);
            Received(None)
        });
        let mut link = link.await.expect("open the link");
        events.recv().await.expect("the link is up");
        let queue = queue.expect("the link's queue");

        link.sender().send(Bytes::from_static(b"x")).await.expect("the inbox has space");
        queue.send(Bytes::from_static(b"xyz"));
        link.next().await.expect("a frame");
        drop(link);
        let mut received = async || events.recv().await.and_then(|received| received.0);
        assert!(matches!(received().await, Some(LinkEvent::Frame { .. })));
        assert!(matches!(received().await, Some(LinkEvent::Writable { link: 0 })));
        assert!(matches!(received().await, Some(LinkEvent::Down { link: 0 })));
    }
}
