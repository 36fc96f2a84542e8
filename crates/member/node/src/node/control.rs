//! Takes the facts and orders that a host passes beside its events.

use super::Node;
use crate::host::io::Control;
use crate::retention::Retention;

impl Node {
    /// `now` is the time of the host's clock.
    pub(super) fn control(&mut self, now: u64, control: Control) {
        match control {
            Control::Date(date_ms) => self.local.clock.set_date(now, date_ms),
            Control::DiskFree(bytes) => self.stage.space().disk.free_bytes = bytes,
            Control::Offline(reason) => self.local.offline = reason,
            Control::Uninvited(reason) => {
                if self.awaits_admission() {
                    self.enter_refused(reason.into());
                }
            }
            Control::Retention(retention) => {
                if let Some(current) = &mut self.local.policies.retention {
                    *current = Retention { kept_from: current.kept_from, ..retention };
                }
            }
            Control::KeepHistoryFrom(revision) => {
                if let Some(retention) = &mut self.local.policies.retention {
                    retention.kept_from = revision;
                }
            }
            Control::Flush => {
                if let Some(running) = self.stage.running() {
                    running.request_flush(&self.state);
                }
            }
        }
    }
}
