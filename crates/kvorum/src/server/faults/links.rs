//! Cut and slow links between members. The receiving member holds the frames back. As with TCP on
//! a network that loses packets, none is lost or reordered: they arrive when the link is healed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use api::frame::Frame;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::MemberFaults;
use crate::server::host::Event;
use crate::transport::link::LinkEvent;

/// The frames that one link holds back. Then its socket is not read, and the sender has to wait.
const HELD_FRAMES: usize = 4096;

/// The state of the links between all members. The default has no faults.
#[derive(Default)]
pub(crate) struct Network {
    /// Each pair of members that cannot reach each other, in both orders.
    cuts: BTreeSet<(String, String)>,
    /// A leader that crashes. etcd's members do not notice that by its links, so these are cut.
    pub(crate) silent: Option<String>,
    /// The delay on the links of a member, and for `None` on all links.
    delays: BTreeMap<Option<String>, Duration>,
}

impl Network {
    pub(crate) fn cut(&mut self, one: &str, other: &str) {
        self.cuts.extend([(one.into(), other.into()), (other.into(), one.into())]);
    }

    pub(crate) fn slow(&mut self, member: Option<String>, delay: Duration) {
        self.delays.insert(member, delay);
    }

    /// The time that a frame takes between two members; `None` if their link is cut.
    pub(crate) fn delay(&self, one: &str, other: &str) -> Option<Duration> {
        let is_silent = self.silent.as_ref().is_some_and(|name| (name == one) != (name == other));
        let is_cut = is_silent || self.cuts.iter().any(|(from, to)| from == one && to == other);
        let applies = |member: &Option<String>| {
            member.as_ref().is_none_or(|member| member == one || member == other)
        };
        let delays = self.delays.iter().filter(|(member, _)| applies(member));
        (!is_cut).then(|| delays.map(|(_, delay)| *delay).max().unwrap_or_default())
    }

    pub(crate) fn longest_delay(&self) -> Duration {
        self.delays.values().copied().max().unwrap_or_default()
    }
}

impl MemberFaults {
    /// An inbox for the events of one link to a peer. They reach the node's `inbox` when the
    /// network allows it.
    pub(crate) fn inbox_of_link(&self, inbox: mpsc::Sender<Event>) -> mpsc::Sender<Event> {
        let (sender, events) = mpsc::channel(1);
        tokio::spawn(self.clone().carry(events, inbox));
        sender
    }

    /// Returns `None` when the link or the node has ended.
    async fn carry(
        self,
        mut events: mpsc::Receiver<Event>,
        inbox: mpsc::Sender<Event>,
    ) -> Option<()> {
        let mut network = self.cluster.network.subscribe();
        let (mut held, mut peer, mut is_open) = (VecDeque::new(), String::new(), true);
        while is_open || !held.is_empty() {
            let delay = network.borrow_and_update().delay(&self.name, &peer);
            let due = held.front().zip(delay).map(|((arrived, _), delay)| *arrived + delay);
            if due.is_some_and(|due| due <= Instant::now()) {
                inbox.send(held.pop_front()?.1).await.ok()?;
                continue;
            }
            tokio::select! {
                event = events.recv(), if is_open && held.len() < HELD_FRAMES => match event {
                    // Only these two come from the other end.
                    Some(event @ Event::Link(LinkEvent::Frame { .. } | LinkEvent::Down { .. })) => {
                        if peer.is_empty() {
                            peer = sender_name(&event).unwrap_or_default();
                        }
                        held.push_back((Instant::now(), event));
                    }
                    Some(event) => inbox.send(event).await.ok()?,
                    None => is_open = false,
                },
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
                changed = network.changed() => changed.ok()?,
            }
        }
        None
    }
}

/// The name in the first frame of a link, by which a peer identifies itself.
fn sender_name(event: &Event) -> Option<String> {
    let Event::Link(LinkEvent::Frame { bytes, .. }) = event else { return None };
    let Ok(Frame::Present(identity)) = Frame::decode(bytes) else { return None };
    Some(identity.name)
}
