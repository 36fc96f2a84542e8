//! The send queue of a link. Sending never waits, so the queue reports how full it is:
//!
//! ```text
//!  above LINK_QUEUE_BYTES   Fill::Slow        the link has to be closed
//!  above full_bytes         Fill::Full        the sender has to send less
//!  down to half of that     became_writable   the queue has space again
//! ```

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::frame::{CloseCode, Frame};
use api::{Bytes, limits};
use tokio::sync::mpsc;

/// An item to write to a link.
#[derive(Debug)]
pub(crate) enum Outgoing {
    Frame(Bytes),
    /// The end of the link.
    Close {
        code: CloseCode,
        reason: String,
    },
}

/// The state of a queue after a frame was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fill {
    /// The queue has space, or `Full` was already reported.
    Unchanged,
    /// The queue has just become full. The sender is notified once there is space again.
    Full,
    /// The queue is too large, because the other end reads too slowly.
    Slow,
}

/// The sending end. Dropping it ends the link without a reason.
pub(crate) struct Queue {
    sender: mpsc::UnboundedSender<Outgoing>,
    usage: SharedUsage,
}

pub(super) struct QueueReceiver {
    receiver: mpsc::UnboundedReceiver<Outgoing>,
    usage: SharedUsage,
}

pub(super) struct Dequeued {
    pub(super) next: Outgoing,
    /// Whether to notify the sender that the queue has space again.
    pub(super) became_writable: bool,
}

/// The fill level of a queue, which both ends share. The queue of a watch stream has one too.
#[derive(Clone)]
pub(crate) struct SharedUsage(Arc<Mutex<Usage>>);

struct Usage {
    bytes: usize,
    full_bytes: usize,
    /// Whether `Fill::Full` was reported.
    is_full: bool,
    /// Whether the sender was notified of free space, and has not checked it yet.
    is_notified: bool,
}

/// Creates both ends of a queue that is full above `full_bytes`.
pub(super) fn queue(full_bytes: usize) -> (Queue, QueueReceiver) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let usage = SharedUsage::new(full_bytes);
    (Queue { sender, usage: usage.clone() }, QueueReceiver { receiver, usage })
}

impl Queue {
    pub(crate) fn send(&self, frame: Bytes) -> Fill {
        let fill = self.usage.add(frame.len());
        // This fails if the link has ended, which is reported separately.
        let _ = self.sender.send(Outgoing::Frame(frame));
        fill
    }

    /// Whether a full queue has space again. Call this after a `became_writable` notification. If
    /// the queue has filled up again meanwhile, this returns false and another notification
    /// follows.
    pub(crate) fn is_writable(&self) -> bool {
        self.usage.is_writable()
    }

    /// Ends the link after all items that were added before.
    pub(crate) fn close(self, code: CloseCode, reason: String) {
        let _ = self.sender.send(Outgoing::Close { code, reason });
    }

    /// Like [`close`](Self::close), but first sends the reason in a `Refused` frame, because it may
    /// not fit into a WebSocket close frame.
    pub(crate) fn refuse(self, code: CloseCode, reason: String) {
        self.send(Frame::Refused { code, reason: reason.clone(), kind: None }.encode().into());
        self.close(code, reason);
    }
}

impl QueueReceiver {
    /// The next item; `None` once the sending end is dropped.
    pub(super) async fn next(&mut self) -> Option<Dequeued> {
        let next = self.receiver.recv().await?;
        Some(self.dequeued(next))
    }

    pub(super) fn try_next(&mut self) -> Option<Dequeued> {
        let next = self.receiver.try_recv().ok()?;
        Some(self.dequeued(next))
    }

    fn dequeued(&self, next: Outgoing) -> Dequeued {
        let became_writable = match &next {
            Outgoing::Frame(frame) => self.usage.subtract(frame.len()),
            Outgoing::Close { .. } => false,
        };
        Dequeued { next, became_writable }
    }
}

impl SharedUsage {
    pub(crate) fn new(full_bytes: usize) -> Self {
        let usage = Usage { bytes: 0, full_bytes, is_full: false, is_notified: false };
        Self(Arc::new(Mutex::new(usage)))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.lock().is_full
    }

    /// Takes a notification of free space, as [`Queue::is_writable`] does.
    pub(crate) fn is_writable(&self) -> bool {
        let mut usage = self.lock();
        usage.is_notified = false;
        usage.is_full = usage.is_full && !usage.is_low();
        !usage.is_full
    }

    fn lock(&self) -> MutexGuard<'_, Usage> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, bytes: usize) -> Fill {
        let mut usage = self.lock();
        usage.bytes += bytes;
        if usage.bytes > usage.full_bytes && !usage.is_full {
            usage.is_full = true;
            Fill::Full
        } else if usage.bytes > limits::LINK_QUEUE_BYTES {
            Fill::Slow
        } else {
            Fill::Unchanged
        }
    }

    /// Subtracts bytes. Returns whether to notify the sender of free space.
    pub(crate) fn subtract(&self, bytes: usize) -> bool {
        let mut usage = self.lock();
        usage.bytes -= bytes;
        let notify = usage.is_full && !usage.is_notified && usage.is_low();
        usage.is_notified |= notify;
        notify
    }
}

impl Usage {
    fn is_low(&self) -> bool {
        self.bytes <= self.full_bytes / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: usize = 1000;

    fn bytes(count: usize) -> Bytes {
        vec![0; count].into()
    }

    #[test]
    fn an_overfull_queue_is_slow() {
        let (queue, mut receiver) = queue(FULL);
        let half = bytes(limits::LINK_QUEUE_BYTES / 2);
        assert_eq!(queue.send(half.clone()), Fill::Full);
        assert_eq!(queue.send(half.clone()), Fill::Unchanged, "Full is reported only once");
        assert_eq!(queue.send(bytes(1)), Fill::Slow);
        // Written frames no longer count.
        receiver.try_next().expect("a frame");
        assert_eq!(queue.send(bytes(1)), Fill::Unchanged);
    }

    #[test]
    fn a_full_queue_reports_when_it_has_space_again() {
        let (queue, mut receiver) = queue(FULL);
        let mut became_writable = || receiver.try_next().expect("a frame").became_writable;
        assert_eq!(queue.send(bytes(FULL / 2)), Fill::Unchanged);
        assert_eq!(queue.send(bytes(FULL / 2)), Fill::Unchanged, "exactly at the limit");
        assert_eq!(queue.send(bytes(1)), Fill::Full);
        assert!(!became_writable(), "still more than half full");
        assert!(became_writable() && !became_writable(), "free space is reported only once");

        // A frame that is added later makes the notification obsolete.
        assert_eq!(queue.send(bytes(FULL)), Fill::Unchanged, "is_writable was not called yet");
        assert!(!queue.is_writable());
        assert!(became_writable() && queue.is_writable());
        assert_eq!(queue.send(bytes(FULL + 1)), Fill::Full);
    }

    #[test]
    fn the_close_message_is_sent_last() {
        let (queue, mut receiver) = queue(FULL);
        queue.send(Bytes::from_static(b"x"));
        queue.refuse(CloseCode::Malformed, "why".into());
        let mut next = || receiver.try_next().map(|dequeued| dequeued.next);
        assert!(matches!(next(), Some(Outgoing::Frame(frame)) if frame == "x"));
        let Some(Outgoing::Frame(frame)) = next() else { panic!("expected a frame") };
        assert!(matches!(Frame::decode(&frame), Ok(Frame::Refused { .. })));
        assert!(matches!(next(), Some(Outgoing::Close { .. })) && next().is_none());
    }
}
