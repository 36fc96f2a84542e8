//! Publishes the member's status, and logs its changes for the operator.

use api::report::{LinkState, MemberReport, Role};
use node::{InitialCheck, Outcome};

use super::Host;

impl Host {
    /// Logs what has changed in the last turn.
    pub(super) fn log_changes(&mut self) {
        self.log.syncs(self.written, self.durable);
        self.log_comparison();
        self.log_initial_check();
        self.log_data_warning();
        self.peers.log_other_cluster(self.report_sender.borrow().as_ref());
    }

    /// Publishes the member's report, and logs its role when that has changed.
    pub(super) fn report(&mut self, report: MemberReport) {
        self.callers.leaders.handle_report(self.now(), &report);
        if let Some(filter) = &mut self.filter {
            filter.rules.record_leader(report.leader.clone());
        }
        let previous = self.report_sender.send_replace(Some(report.clone()));
        self.metrics.handle_report(&report, previous.as_ref());
        previous.iter().for_each(|previous| self.log.election(previous, &report));
        let known = previous.as_ref().map_or(&[][..], |previous| &previous.peers);
        for peer in report.peers.iter().filter(|p| p.link == LinkState::Up && !known.contains(p)) {
            // Charts wait for this sentence of etcd to learn that a member is still accepted.
            let name = &peer.name;
            tracing::info!(%name, "established TCP streaming connection with remote peer");
        }
        if previous.is_some_and(|previous| previous.role == report.role) {
            return;
        }
        match &report.role {
            Role::Refused(reason) => tracing::error!("this member is refused: {reason}"),
            Role::Halted(reason) => tracing::error!("this member has halted: {reason}"),
            Role::Waiting { awaited } if awaited.is_empty() => {}
            Role::Waiting { awaited } => {
                tracing::info!("the cluster has not formed; waiting for: {}", awaited.join(", "));
            }
            role => tracing::info!(term = report.term, "this member is {role:?}"),
        }
    }

    /// Logs and counts the result of a comparison of the members' data, if it is new.
    fn log_comparison(&mut self) {
        let is_new = |outcome: &&Outcome| {
            let key = |outcome: &Outcome| (outcome.index, outcome.verdict, outcome.different.len());
            self.comparison.as_ref().map(key) != Some(key(outcome))
        };
        let Some(outcome) = self.node.comparison().filter(is_new) else { return };
        if !outcome.different.is_empty() {
            tracing::error!("{outcome}");
        } else if !outcome.equal.is_empty() || !outcome.not_compared.is_empty() {
            tracing::info!("{outcome}");
        }
        self.metrics.count_comparison(outcome);
        self.comparison = Some(outcome.clone());
    }

    fn log_initial_check(&mut self) {
        let state = self.node.initial_check();
        match state {
            _ if std::mem::replace(&mut self.initial_check, state) == state => {}
            InitialCheck::Off => {}
            InitialCheck::Pending => tracing::info!(
                "InitialCorruptCheck: clients wait until the data is compared with that of the \
                 other members"
            ),
            InitialCheck::TimedOut => tracing::warn!(
                "InitialCorruptCheck: no majority of the voters has confirmed this member's data \
                 yet. It now serves its clients, and repeats the comparison"
            ),
        }
    }

    fn log_data_warning(&mut self) {
        let data_warning = self.node.data_warning();
        if let Some(why) = data_warning.as_ref().filter(|_| data_warning != self.data_warning) {
            tracing::warn!("{why}");
        }
        self.data_warning = data_warning;
    }
}
