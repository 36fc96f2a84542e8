//! The send queue of a link. Sending never waits, so the queue reports how full it is:
//!
//! ```text
//!  above LINK_QUEUE_BYTES   Fill::Slow    the link has to be closed
//!  above full_bytes         Fill::Full    the sender has to send less
//!  down to half of that     Taken::room   the queue has space again
//! ```

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::frame::{CloseCode, Frame};
use api::{Bytes, limits};
use tokio::sync::mpsc;

/// An item to write to a link.
#[derive(Debug)]
pub(crate) enum Outgoing {
    /// A frame.
    Frame(Bytes),
    /// The end of the link.
    Close {
        /// The WebSocket's close code.
        code: CloseCode,
        /// The reason why the link ends.
        reason: String,
    },
}

/// The state of a queue after a frame was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fill {
    /// The queue has space, or its sender already knows that it is full.
    Unchanged,
    /// The queue has just become full. The sender is notified once there is space again.
    Full,
    /// The queue is too large, because the other end reads too slowly.
    Slow,
}

/// The sending end. Dropping it ends the link without a reason.
pub(crate) struct Queue {
    sender: mpsc::UnboundedSender<Outgoing>,
    waiting: Waiting,
}

/// The receiving end.
pub(super) struct QueueReceiver {
    receiver: mpsc::UnboundedReceiver<Outgoing>,
    waiting: Waiting,
}

/// An item that was taken from a queue.
pub(super) struct Dequeued {
    pub(super) next: Outgoing,
    /// Whether to notify the sender that the queue has space again.
    pub(super) became_writable: bool,
}

/// The number of bytes in the queue, which both ends share.
#[derive(Clone)]
struct Waiting(Arc<Mutex<Amount>>);

struct Amount {
    bytes: usize,
    full_bytes: usize,
    /// Whether the sender knows that the queue is full.
    full: bool,
    /// Whether the sender was notified of free space, and has not checked it yet.
    notified: bool,
}

/// Creates both ends of a queue that is full above `full_bytes`.
pub(super) fn queue(full_bytes: usize) -> (Queue, QueueReceiver) {
    let (sender, receiver) = mpsc::unbounded_channel();
    let amount = Amount { bytes: 0, full_bytes, full: false, notified: false };
    let waiting = Waiting(Arc::new(Mutex::new(amount)));
    (Queue { sender, waiting: waiting.clone() }, QueueReceiver { receiver, waiting })
}

impl Queue {
    /// Adds a frame.
    pub(crate) fn send(&self, frame: Bytes) -> Fill {
        let fill = self.waiting.add(frame.len());
        // This fails if the link has ended, which is reported separately.
        let _ = self.sender.send(Outgoing::Frame(frame));
        fill
    }

    /// Whether a full queue has space again. If it has filled up since the notification, another
    /// one will follow.
    pub(crate) fn is_writable(&self) -> bool {
        let mut amount = self.waiting.lock();
        amount.notified = false;
        amount.full = amount.full && !amount.is_low();
        !amount.full
    }

    /// Ends the link after all items that were added before.
    pub(crate) fn close(self, code: CloseCode, reason: String) {
        let _ = self.sender.send(Outgoing::Close { code, reason });
    }

    /// Like [`close`](Self::close), but first sends the reason in a frame, because a close frame
    /// may be too short for it.
    pub(crate) fn refuse(self, code: CloseCode, reason: String) {
        self.send(Frame::Refused { code, reason: reason.clone() }.encode().into());
        self.close(code, reason);
    }
}

impl QueueReceiver {
    /// The next item; `None` once the sending end is dropped.
    pub(super) async fn next(&mut self) -> Option<Dequeued> {
        let next = self.receiver.recv().await?;
        Some(self.taken(next))
    }

    /// The next item, if there is one already.
    pub(super) fn try_next(&mut self) -> Option<Dequeued> {
        let next = self.receiver.try_recv().ok()?;
        Some(self.taken(next))
    }

    fn taken(&self, next: Outgoing) -> Dequeued {
        let became_writable = match &next {
            Outgoing::Frame(frame) => self.waiting.take(frame.len()),
            Outgoing::Close { .. } => false,
        };
        Dequeued { next, became_writable }
    }
}

impl Waiting {
    fn lock(&self) -> MutexGuard<'_, Amount> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, bytes: usize) -> Fill {
        let mut amount = self.lock();
        amount.bytes += bytes;
        if amount.bytes > limits::LINK_QUEUE_BYTES {
            Fill::Slow
        } else if amount.bytes > amount.full_bytes && !amount.full {
            amount.full = true;
            Fill::Full
        } else {
            Fill::Unchanged
        }
    }

    /// Subtracts bytes. Returns whether to notify the sender of free space.
    fn take(&self, bytes: usize) -> bool {
        let mut amount = self.lock();
        amount.bytes -= bytes;
        let notify = amount.full && !amount.notified && amount.is_low();
        amount.notified |= notify;
        notify
    }
}

impl Amount {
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
        let (queue, mut queued) = queue(FULL);
        let half = bytes(limits::LINK_QUEUE_BYTES / 2);
        assert_eq!(queue.send(half.clone()), Fill::Full);
        assert_eq!(queue.send(half.clone()), Fill::Unchanged, "it is known to be full");
        assert_eq!(queue.send(bytes(1)), Fill::Slow);
        // Written frames no longer count.
        queued.try_next().expect("a frame");
        assert_eq!(queue.send(bytes(1)), Fill::Unchanged);
    }

    #[test]
    fn a_full_queue_reports_when_it_has_space_again() {
        let (queue, mut queued) = queue(FULL);
        let mut became_writable = || queued.try_next().expect("a frame").became_writable;
        assert_eq!(queue.send(bytes(FULL / 2)), Fill::Unchanged);
        assert_eq!(queue.send(bytes(FULL / 2)), Fill::Unchanged, "exactly at the limit");
        assert_eq!(queue.send(bytes(1)), Fill::Full);
        assert!(!became_writable(), "more than half is there");
        assert!(became_writable() && !became_writable(), "it is reported only once");

        // A frame that is added later makes the notification obsolete.
        assert_eq!(queue.send(bytes(FULL)), Fill::Unchanged, "nobody has looked yet");
        assert!(!queue.is_writable());
        assert!(became_writable() && queue.is_writable());
        assert_eq!(queue.send(bytes(FULL + 1)), Fill::Full);
    }

    #[test]
    fn the_close_message_is_sent_last() {
        let (queue, mut queued) = queue(FULL);
        queue.send(Bytes::from_static(b"x"));
        queue.refuse(CloseCode::Malformed, "why".into());
        let mut next = || queued.try_next().map(|taken| taken.next);
        assert!(matches!(next(), Some(Outgoing::Frame(frame)) if frame == "x"));
        let Some(Outgoing::Frame(frame)) = next() else { panic!("a frame") };
        assert!(matches!(Frame::decode(&frame), Ok(Frame::Refused { .. })));
        assert!(matches!(next(), Some(Outgoing::Close { .. })) && next().is_none());
    }
}
