//! The state machine of a member that runs in this page. The page holds the member's Web Lock, so
//! no other tab can run it. A running member regularly sends a *report* of its status.
//!
//! ```text
//!                  start       first report       stop / hand over
//!  WaitingForHub ───► Starting ──────────► Running ───────────► Leaving ──left──► Stopped
//!                      ▲   │                 │ │                   (in memory: Paused)
//!                      │   └──── crash ──────┤ └─ halted ─► Halted
//!                      │                     ▼
//!                      └──── a pause ───── Crashed      (in memory: Lost)
//! ```
//!
//! Only the page with the lock may start the Worker. None of these transitions releases the lock.

use api::Reason;

use crate::page::rules::backoff;

/// The milliseconds after which a run counts as successful, so that earlier crashes are forgotten.
pub const STABLE_AFTER_MS: u64 = 30_000;

/// Where a member keeps its data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Storage {
    /// In files of this browser.
    Files,
    /// In memory, because the browser does not provide files, for this reason.
    Memory(String),
}

/// The phase of a member in this page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// The page holds the lock, but waits for the hub to tell which cluster owns the cluster name.
    #[default]
    WaitingForHub,
    /// The member's Worker is started, but the member has not reported yet.
    Starting,
    /// The member runs and reports.
    Running,
    /// The member was asked to shut down gracefully.
    Leaving,
    /// The user has stopped the member, and its Worker has ended.
    Stopped,
    /// The user has killed the member's Worker.
    Killed,
    /// The user has stopped the member, but its Worker continues to hold its data in memory.
    Paused,
    /// The member's Worker has crashed, and will be restarted.
    Crashed {
        /// The reason, as text.
        reason: String,
    },
    /// The member has stopped itself, because continuing could lose data.
    Halted(Reason),
    /// The member cannot start, and another attempt would not help.
    Failed(String),
    /// The member's data was in memory, and is lost.
    Lost,
}

/// The state of a member in this page, besides its reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lifecycle {
    /// The member's phase.
    pub phase: Phase,
    /// Where the member's data is, once the member has reported that.
    pub storage: Option<Storage>,
    /// The number of crashes since the last successful run.
    pub crashes: u32,
    /// The time of the first report in this run.
    pub runs_since: Option<u64>,
}

/// An event of a member in this page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberEvent {
    /// The Worker was started.
    Started,
    /// The member was asked to leave or to pause.
    LeaveRequested,
    /// The member has sent a report.
    Reported,
    /// The member has reported where its data is.
    StorageReported(Storage),
    /// The member has shut down gracefully.
    Left,
    /// The member has paused.
    Paused,
    /// The member has resumed after a pause.
    Resumed,
    /// The member has stopped itself.
    Halted(Reason),
    /// The member could not start.
    Failed {
        /// The reason, as text.
        reason: String,
        /// Whether another attempt may help.
        retry: bool,
    },
    /// The Worker has crashed.
    Crashed(String),
    /// The user has killed the Worker.
    Killed,
}

/// The reaction of the page to an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reaction {
    /// Do nothing.
    None,
    /// Terminate the Worker.
    Terminate,
    /// Terminate the Worker, and start another one after this many milliseconds.
    StartAfter(u32),
}

impl Lifecycle {
    /// Whether the data is in memory, so that it would be lost with the Worker.
    pub fn in_memory(&self) -> bool {
        matches!(self.storage, Some(Storage::Memory(_)))
    }

    /// Whether the member has a Worker.
    pub fn runs(&self) -> bool {
        matches!(self.phase, Phase::Starting | Phase::Running | Phase::Leaving)
    }

    /// Whether the member runs, or will run again automatically. Its data is then in use.
    pub fn is_active(&self) -> bool {
        self.runs() || matches!(self.phase, Phase::Crashed { .. })
    }

    /// Whether the member is starting.
    pub fn is_starting(&self) -> bool {
        matches!(self.phase, Phase::WaitingForHub | Phase::Starting)
    }

    /// Whether the member accepts requests.
    pub fn is_serving(&self) -> bool {
        self.phase == Phase::Running
    }

    /// Whether the member can be stopped.
    pub fn can_stop(&self) -> bool {
        matches!(self.phase, Phase::Starting | Phase::Running | Phase::Crashed { .. })
    }

    /// Whether the member can be started again.
    pub fn can_restart(&self) -> bool {
        matches!(
            self.phase,
            Phase::Stopped | Phase::Killed | Phase::Paused | Phase::Halted(_) | Phase::Failed(_)
        )
    }

    /// Whether the member can be killed. Its synced data is in files or in its Worker's memory,
    /// from which it can restart.
    pub fn can_crash(&self) -> bool {
        self.runs() && self.storage.is_some()
    }

    /// Whether the member has failed and will not restart automatically. Its log may be damaged.
    pub fn is_broken(&self) -> bool {
        matches!(self.phase, Phase::Halted(_) | Phase::Failed(_))
    }

    /// Applies an event at a time in milliseconds. Returns the reaction of the page.
    pub fn apply(&mut self, now: u64, event: MemberEvent) -> Reaction {
        match event {
            MemberEvent::Started => {
                self.runs_since = None;
                self.set(Phase::Starting)
            }
            MemberEvent::LeaveRequested => self.set(Phase::Leaving),
            MemberEvent::Resumed => self.set(Phase::Running),
            MemberEvent::Reported if self.phase == Phase::Starting => {
                self.runs_since = Some(now);
                self.set(Phase::Running)
            }
            MemberEvent::Reported => Reaction::None,
            MemberEvent::StorageReported(storage) => {
                self.storage = Some(storage);
                Reaction::None
            }
            MemberEvent::Left => self.end(Phase::Stopped),
            // Never terminate the Worker of an in-memory member, because it holds the data. Such a
            // member simulates the crash inside its Worker.
            MemberEvent::Killed if self.can_crash() && !self.in_memory() => self.end(Phase::Killed),
            MemberEvent::Killed => Reaction::None,
            MemberEvent::Paused => self.set(Phase::Paused),
            MemberEvent::Halted(reason) => self.end(Phase::Halted(reason)),
            MemberEvent::Failed { reason, retry: false } => self.end(Phase::Failed(reason)),
            MemberEvent::Failed { reason, retry: true } | MemberEvent::Crashed(reason) => {
                self.crashed(now, reason)
            }
        }
    }

    fn crashed(&mut self, now: u64, reason: String) -> Reaction {
        if self.in_memory() {
            return self.end(Phase::Lost);
        }
        // If the Worker crashes while its member leaves, the member counts as left.
        if self.phase == Phase::Leaving {
            return self.end(Phase::Stopped);
        }
        if self.runs_since.take().is_some_and(|since| now.saturating_sub(since) >= STABLE_AFTER_MS)
        {
            self.crashes = 0;
        }
        self.crashes = self.crashes.saturating_add(1);
        self.phase = Phase::Crashed { reason };
        Reaction::StartAfter(backoff::WORKER.pause_ms(self.crashes))
    }

    fn set(&mut self, phase: Phase) -> Reaction {
        self.phase = phase;
        Reaction::None
    }

    fn end(&mut self, phase: Phase) -> Reaction {
        self.phase = phase;
        Reaction::Terminate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running() -> Lifecycle {
        let mut lifecycle = Lifecycle::default();
        lifecycle.apply(0, MemberEvent::Started);
        lifecycle.apply(0, MemberEvent::StorageReported(Storage::Files));
        lifecycle.apply(0, MemberEvent::Reported);
        assert_eq!(lifecycle.phase, Phase::Running);
        lifecycle
    }

    #[test]
    fn a_crashed_member_restarts_after_growing_pauses() {
        let mut lifecycle = running();
        let crash = || MemberEvent::Crashed("trap".into());
        assert_eq!(lifecycle.apply(1, crash()), Reaction::StartAfter(250));
        lifecycle.apply(251, MemberEvent::Started);
        assert_eq!(lifecycle.apply(252, crash()), Reaction::StartAfter(500), "before any report");
        lifecycle.apply(752, MemberEvent::Started);
        lifecycle.apply(800, MemberEvent::Reported);
        assert_eq!(
            lifecycle.apply(801, crash()),
            Reaction::StartAfter(1000),
            "a short run must not reset the backoff"
        );
        lifecycle.apply(1801, MemberEvent::Started);
        lifecycle.apply(2000, MemberEvent::Reported);
        assert_eq!(lifecycle.apply(1999 + STABLE_AFTER_MS, crash()), Reaction::StartAfter(2000));
        lifecycle.apply(4000 + STABLE_AFTER_MS, MemberEvent::Started);
        assert_eq!(
            lifecycle.apply(9 * STABLE_AFTER_MS, crash()),
            Reaction::StartAfter(4000),
            "a start without a report must not reset the backoff"
        );
    }

    #[test]
    fn a_successful_run_resets_the_pauses() {
        let mut lifecycle = running();
        for now in [1, 2, 3] {
            lifecycle.apply(now, MemberEvent::Crashed("trap".into()));
            lifecycle.apply(now, MemberEvent::Started);
        }
        lifecycle.apply(100, MemberEvent::Reported);
        lifecycle.apply(20_000, MemberEvent::Reported);
        let crash = MemberEvent::Crashed("trap".into());
        assert_eq!(lifecycle.apply(100 + STABLE_AFTER_MS, crash), Reaction::StartAfter(250));
    }

    #[test]
    fn a_halted_or_refused_start_is_final() {
        let mut lifecycle = running();
        assert_eq!(
            lifecycle.apply(0, MemberEvent::Halted("sync failed".into())),
            Reaction::Terminate
        );
        assert!(lifecycle.can_restart() && !lifecycle.can_stop());
        let mut lifecycle = running();
        let failed = MemberEvent::Failed { reason: "log is damaged".into(), retry: false };
        assert_eq!(lifecycle.apply(0, failed), Reaction::Terminate);
        assert_eq!(lifecycle.phase, Phase::Failed("log is damaged".into()));
    }

    #[test]
    fn a_start_that_may_succeed_later_is_repeated() {
        let mut lifecycle = Lifecycle::default();
        lifecycle.apply(0, MemberEvent::Started);
        let failed = MemberEvent::Failed { reason: "file is taken".into(), retry: true };
        assert_eq!(lifecycle.apply(0, failed), Reaction::StartAfter(250));
    }

    #[test]
    fn data_in_memory_is_lost_with_its_worker() {
        let mut lifecycle = running();
        lifecycle.apply(0, MemberEvent::StorageReported(Storage::Memory("private window".into())));
        assert_eq!(lifecycle.apply(0, MemberEvent::Crashed("trap".into())), Reaction::Terminate);
        assert_eq!(lifecycle.phase, Phase::Lost);
        assert!(!lifecycle.can_restart() && !lifecycle.can_stop());
    }

    #[test]
    fn a_member_that_leaves_is_stopped_even_if_its_worker_ends_first() {
        for last in [MemberEvent::Left, MemberEvent::Crashed("ended".into())] {
            let mut lifecycle = running();
            lifecycle.apply(0, MemberEvent::LeaveRequested);
            assert_eq!(lifecycle.apply(0, last), Reaction::Terminate);
            assert_eq!(lifecycle.phase, Phase::Stopped);
        }
    }

    #[test]
    fn a_killed_member_stays_down_and_one_in_memory_cannot_be_killed() {
        let mut lifecycle = running();
        assert_eq!(lifecycle.apply(0, MemberEvent::Killed), Reaction::Terminate);
        assert!(lifecycle.can_restart() && !lifecycle.is_active());
        let mut lifecycle = running();
        lifecycle.apply(0, MemberEvent::StorageReported(Storage::Memory("refused".into())));
        assert_eq!(lifecycle.apply(0, MemberEvent::Killed), Reaction::None);
        assert_eq!(lifecycle.phase, Phase::Running);
        assert!(lifecycle.can_crash(), "it must still be able to crash inside its Worker");
    }

    #[test]
    fn a_member_in_memory_pauses_without_ending_its_worker() {
        let mut lifecycle = running();
        lifecycle.apply(0, MemberEvent::StorageReported(Storage::Memory("refused".into())));
        lifecycle.apply(0, MemberEvent::LeaveRequested);
        assert_eq!(lifecycle.apply(0, MemberEvent::Paused), Reaction::None);
        assert!(lifecycle.can_restart());
        assert_eq!(lifecycle.apply(0, MemberEvent::Resumed), Reaction::None);
        assert_eq!(lifecycle.phase, Phase::Running);
    }

    #[test]
    fn a_member_is_active_until_it_stops_for_good() {
        let mut lifecycle = Lifecycle::default();
        assert!(!lifecycle.is_active(), "a member that has not started must be inactive");
        let crash = MemberEvent::Crashed("trap".into());
        for event in
            [MemberEvent::Started, crash, MemberEvent::Started, MemberEvent::LeaveRequested]
        {
            lifecycle.apply(0, event);
            assert!(lifecycle.is_active(), "{lifecycle:?}");
        }
        lifecycle.apply(0, MemberEvent::Left);
        assert!(!lifecycle.is_active());
    }

    #[test]
    fn a_late_report_does_not_restart_a_stopped_member() {
        let mut lifecycle = running();
        lifecycle.apply(0, MemberEvent::LeaveRequested);
        lifecycle.apply(0, MemberEvent::Left);
        lifecycle.apply(0, MemberEvent::Reported);
        assert_eq!(lifecycle.phase, Phase::Stopped);
    }
}
