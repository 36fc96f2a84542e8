//! Passes the events of links to the node, and its frames to the queues of the links.

use api::frame::CloseCode;
use node::{Input, LinkId, LinkKind};

use super::Host;
use crate::transport::link::LinkEvent;
use crate::transport::queue::{Fill, Queue};

impl Host {
    pub(super) fn handle_link_up(&mut self, link: u64, kind: LinkKind, queue: Queue) {
        let link = link_id(link);
        self.queues.insert(link, queue);
        if kind == LinkKind::Peer {
            self.peers.insert(link);
        }
        self.handle(Input::LinkUp { link, kind });
    }

    pub(super) fn handle_link_event(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Writable { link } => {
                let link = link_id(link);
                if self.queues.get(&link).is_some_and(Queue::is_writable) {
                    self.handle(Input::LinkWritable { link });
                }
            }
            LinkEvent::Down { link } => self.handle_link_down(link_id(link)),
            LinkEvent::Pong { link, round_trip } => {
                self.peers.record_round_trip(link_id(link), round_trip);
            }
            LinkEvent::Frame { link, bytes } => {
                self.peers.received(link_id(link), &bytes);
                self.handle(Input::Frame { link: link_id(link), bytes: &bytes });
            }
        }
    }

    fn handle_link_down(&mut self, link: LinkId) {
        self.peers.remove(link);
        if self.queues.remove(&link).is_some() {
            self.handle(Input::LinkDown { link });
        }
    }

    pub(super) fn send(&mut self, link: LinkId, frame: Vec<u8>) {
        self.peers.sent(link, frame.len());
        match self.queues.get(&link).map(|queue| queue.send(frame.into())) {
            None | Some(Fill::Unchanged) => {}
            Some(Fill::Full) => self.handle(Input::LinkFull { link }),
            Some(Fill::Slow) => {
                let reason = "the connection reads too slowly; its send queue is full";
                self.close(link, CloseCode::Slow, reason.into());
            }
        }
    }

    pub(super) fn close(&mut self, link: LinkId, code: CloseCode, reason: String) {
        let Some(queue) = self.queues.remove(&link) else { return };
        match code {
            // Being replaced by a newer link is not an error, so send no `Refused` frame.
            CloseCode::Replaced => queue.close(code, reason),
            _ => queue.refuse(code, reason),
        }
        self.handle(Input::LinkDown { link });
    }
}

/// Truncates a link's number to the node's 32 bits. An id repeats only after four billion links,
/// and the old link is closed by then.
fn link_id(link: u64) -> LinkId {
    link as LinkId
}
