//! Queues a node's outputs, and groups log records into *batches* that are each synced as a unit.
//! Some outputs are held back until a batch is durable.

use std::collections::VecDeque;

use api::identity::Boot;
use wal::{Batch, Record};

use crate::host::config::LinkId;
use crate::host::io::Output;

/// An action that waits until a record is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OnDurable {
    /// This boot (run of the member) is recorded: the node may send messages.
    Start,
    /// The list of members is recorded: raft starts.
    Formed,
    /// A peer's boot is recorded: the peer may be accepted.
    BootRecorded(String, Boot),
}

#[derive(Default)]
pub(crate) struct Outbox {
    outputs: VecDeque<Output>,
    records: Vec<Record>,
    bytes: usize,
    /// The number of the batch that `records` will become. Invariant: next > durable.
    next: u64,
    durable: u64,
    /// The batch with the newest identity record: a boot, a bootstrap vote or the member list.
    /// Handshake messages wait until it is durable.
    barrier: u64,
    held: VecDeque<(u64, LinkId, Vec<u8>)>,
    actions: VecDeque<(u64, OnDurable)>,
}

/// The size above which a batch is closed. One `Ready` adds at most
/// [`api::limits::RAFT_BATCH_BYTES`] plus two requests, so with the largest requests a batch
/// reaches 26 MiB, which the log accepts.
const BATCH_BYTES: usize = 4 * 1024 * 1024;

impl Outbox {
    pub(crate) fn new(next: u64) -> Self {
        Self { next, durable: next - 1, ..Self::default() }
    }

    /// The number of the batch that is being collected.
    pub(crate) fn batch(&self) -> u64 {
        self.next
    }

    pub(crate) fn durable(&self) -> u64 {
        self.durable
    }

    /// Whether the host has a batch that is not durable yet.
    pub(crate) fn is_syncing(&self) -> bool {
        self.durable + 1 < self.next
    }

    pub(crate) fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub(crate) fn extend(&mut self, outputs: Vec<Output>) {
        self.outputs.extend(outputs);
    }

    pub(crate) fn pop(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }

    pub(crate) fn send(&mut self, link: LinkId, frame: Vec<u8>) {
        self.push(Output::Send { link, frame });
    }

    pub(crate) fn record_raft(&mut self, records: Vec<Record>) {
        self.bytes += records.iter().map(Record::encoded_bytes).sum::<usize>();
        self.records.extend(records);
        if self.bytes >= BATCH_BYTES {
            self.flush();
        }
    }

    /// Adds identity records, and an action for when they are durable.
    pub(crate) fn record_identity(&mut self, records: Vec<Record>, action: OnDurable) {
        self.bytes += records.iter().map(Record::encoded_bytes).sum::<usize>();
        self.records.extend(records);
        self.barrier = self.next;
        self.actions.push_back((self.next, action));
    }

    /// Adds a record for which only handshake frames wait, such as a vote on the initial members.
    pub(crate) fn record_before_hellos(&mut self, record: Record) {
        self.bytes += record.encoded_bytes();
        self.records.push(record);
        self.barrier = self.next;
    }

    /// Schedules an action for when all identity records are durable. Returns it if they are
    /// already.
    pub(crate) fn after_identity(&mut self, action: OnDurable) -> Option<OnDurable> {
        if self.barrier <= self.durable {
            return Some(action);
        }

        // The caller may ask again while the disk is slow, but the action is due only once.
        if !self.actions.iter().any(|(_, known)| *known == action) {
            self.actions.push_back((self.barrier, action));
        }
        None
    }

    /// Sends a handshake frame, once all identity records are durable.
    pub(crate) fn send_identity(&mut self, link: LinkId, frame: Vec<u8>) {
        if self.barrier <= self.durable {
            return self.send(link, frame);
        }

        // Hellos are repeated while the disk is slow. One copy is enough.
        let is_held = self.held.iter().any(|(_, to, held)| *to == link && *held == frame);
        if !is_held {
            self.held.push_back((self.barrier, link, frame));
        }
    }

    /// Drops the held messages for a connection that has closed.
    pub(crate) fn drop_link(&mut self, link: LinkId) {
        self.held.retain(|(_, held_link, _)| *held_link != link);
    }

    /// Closes the batch, if it holds anything.
    pub(crate) fn flush(&mut self) {
        debug_assert!(self.durable < self.next);
        if self.records.is_empty() {
            return;
        }

        let records = std::mem::take(&mut self.records);
        self.bytes = 0;
        self.push(Output::Persist(Batch { number: self.next, records }));
        self.next += 1;
    }

    /// Records that all batches up to `number` are durable. Returns the actions that are due now,
    /// in order.
    pub(crate) fn persisted(&mut self, number: u64) -> Vec<OnDurable> {
        // No report can make a batch durable that the host has not received, or undo a sync.
        self.durable = self.durable.max(number.min(self.next - 1));
        let durable = self.durable;
        debug_assert!(durable < self.next && self.barrier <= self.next);

        while let Some((_, link, frame)) = self.held.pop_front_if(|(batch, ..)| *batch <= durable) {
            self.send(link, frame);
        }

        // The actions change other parts of the node, so the caller carries them out.
        let mut due = Vec::new();
        while let Some((_, action)) = self.actions.pop_front_if(|(batch, _)| *batch <= durable) {
            due.push(action);
        }
        due
    }
}
