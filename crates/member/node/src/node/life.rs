//! The phases of a node: it starts, forms or joins its cluster, runs, and leaves.

use super::{Node, Stage};
use crate::host::io::Output;
use crate::host::outbox::OnDurable;
use crate::host::phase::Phase;
use crate::running::Running;

/// How long a leaving member waits for its leadership transfer.
const TRANSFER_TIMEOUT_MS: u64 = 1000;

/// How long a leaving member waits for pending requests. It covers an election with the default
/// timeout.
const DRAIN_TIMEOUT_MS: u64 = 2000;

impl Node {
    pub(super) fn handle_persisted(&mut self, number: u64) {
        for action in self.local.outbox.persisted(number) {
            match action {
                OnDurable::Start => self.start(),
                OnDurable::Formed => self.start_raft(),
                OnDurable::BootRecorded(name, boot) => self.accept(&name, boot),
            }
        }
        if let Some(running) = self.stage.running() {
            running.raft.persisted(number);
        }
    }

    fn start(&mut self) {
        // A sleeping member has started raft already.
        if self.stage.running().is_some() {
            return;
        }
        if let Some(reason) = self.local.identity.differs() {
            self.local.phase = Phase::Refused(reason.clone().into());
            return self.register_all();
        }
        self.local.phase = Phase::Forming;
        if self.local.identity.formation().is_some() {
            return self.start_raft();
        }
        match self.handshaker().list_if_alone() {
            // A single initial member forms its cluster at once. `start_raft` then registers it at
            // the relays.
            Some(list) => self.form(list),
            None => self.register_all(),
        }
    }

    /// Starts raft, once the list of initial members is durable.
    pub(super) fn start_raft(&mut self) {
        let formed = self.local.identity.formed().filter(|_| !self.local.is_refused());
        let (Some((cluster, _)), Stage::Forming(start, _)) = (formed, &mut self.stage) else {
            return;
        };
        match Running::start(&mut self.local, &mut self.state, std::mem::take(start)) {
            Ok(running) => self.stage = Stage::Running(Box::new(running)),
            Err(reason) => return self.local.halt(reason),
        }
        self.local.phase = Phase::Running;
        self.local.outbox.push(Output::Formed(cluster));
        self.update_roster();
        self.apply_roster();
        self.register_all();
        self.send_member_list();
    }

    /// Stops serving, voting and applying entries, once the data is known to differ from that of a
    /// majority.
    pub(super) fn stop_if_different(&mut self) {
        let is_running = matches!(self.local.phase, Phase::Running);
        if let Some(reason) = self.local.identity.differs().filter(|_| is_running).cloned() {
            self.enter_refused(reason.into());
            self.break_sessions();
        }
    }

    pub(super) fn leave(&mut self) {
        let Self { local, state, stage, .. } = self;
        let now = local.now();
        match (&local.phase, stage.running()) {
            (Phase::Running, Some(running)) => {
                running.writer(local, state).request_own_removal();
                let raft = &mut running.raft;
                let is_transferring =
                    raft.is_leader() && raft.transfer_leadership(&local.peers.up());
                let transfer_deadline =
                    if is_transferring { now + TRANSFER_TIMEOUT_MS } else { now };
                let drain_deadline = now + DRAIN_TIMEOUT_MS;
                local.phase = Phase::Leaving { transfer_deadline, drain_deadline };
            }
            (Phase::Leaving { .. }, _) => {}
            _ => local.phase = Phase::Leaving { transfer_deadline: now, drain_deadline: now },
        }
        // Persist the commit index, so that after a restart the member serves all committed entries
        // at once.
        let commit = stage.running().and_then(|running| running.raft.take_hard_state());
        local.outbox.record_raft(commit.into_iter().collect());
    }

    /// True once a leaving member has nothing left to do.
    pub(super) fn may_leave(&self) -> bool {
        let Phase::Leaving { transfer_deadline, drain_deadline } = self.local.phase else {
            return false;
        };
        let Stage::Running(running) = &self.stage else { return true };
        let now = self.local.now();
        (!running.raft.is_leader() || transfer_deadline <= now)
            && (running.has_answered_all() || drain_deadline <= now)
    }
}
