//! A slow line, which all links of one machine share. Like TCP, it keeps frames in order.

use crate::clock::Event;
use crate::cluster::Cluster;
use crate::hub::End;

/// Half of a round trip.
const DELAY_MS: u64 = 150;

/// The time between two bursts, and the time in which one passes a relay.
const BURST_INTERVAL_MS: u64 = 500;
const BURST_MS: u64 = 5;

/// The header of a WebSocket message.
const HEADER_BYTES: u64 = 8;

#[derive(Debug, Default)]
pub(crate) struct Line {
    pub(super) machine: String,
    /// The bytes per millisecond in each direction.
    pub(super) rate: u64,
    /// The microsecond until which the line is busy: from the machine, and to it.
    pub(super) busy_until: [u64; 2],
    /// The bytes that were sent to the machine.
    pub(super) bytes: u64,
    /// The longest time that one frame has taken. A browser sees nothing meanwhile.
    pub(super) silence_ms: u64,
    /// Whether the frames from the machine arrive in bursts.
    pub(super) has_bursts: bool,
}

impl Line {
    /// The bytes that wait to be carried to the machine.
    pub(super) fn queued_bytes(&self, now: u64) -> u64 {
        (self.busy_until[1] / 1000).saturating_sub(now) * self.rate
    }
}

impl Cluster {
    /// Whether a machine is receiving a burst, whose frames a host handles in one turn.
    pub(crate) fn is_in_burst(&self, machine: &str) -> bool {
        self.line.as_ref().is_some_and(|line| line.has_bursts && line.machine != machine)
            && self.agenda.now % BURST_INTERVAL_MS < BURST_MS
    }

    /// Puts a frame on the slow line, if it has yet to cross that. Returns any other event.
    pub(crate) fn cross_line(&mut self, event: Event) -> Option<Event> {
        let Some(line) = &mut self.line else { return Some(event) };
        let (is_down, bytes) = match &event {
            Event::ToMember { machine, bytes, .. } | Event::WireFrame { machine, bytes, .. }
                if *machine == line.machine =>
            {
                (true, bytes)
            }
            Event::WireFrame { wire, bytes, .. }
                if self.wires.other_end(*wire, &line.machine).is_some() =>
            {
                (false, bytes)
            }
            Event::ToHub { conn, bytes }
                if self.hub.ends.get(conn) == Some(&End::Member(line.machine.clone())) =>
            {
                (false, bytes)
            }
            _ => return Some(event),
        };
        let (now, bytes) = (self.agenda.now, bytes.len() as u64 + HEADER_BYTES);
        line.bytes += if is_down { bytes } else { 0 };
        line.silence_ms = line.silence_ms.max(bytes / line.rate);
        let busy_until = &mut line.busy_until[usize::from(is_down)];
        *busy_until = (now * 1000).max(*busy_until) + bytes * 1000 / line.rate;
        let interval = if line.has_bursts && !is_down { BURST_INTERVAL_MS } else { 1 };
        let arrival = (*busy_until / 1000 + DELAY_MS).next_multiple_of(interval);
        self.agenda.after(arrival - now, Event::Crossed(Box::new(event)));
        None
    }
}
