//! Automatic compaction, by etcd's rules: the leader drops history that is older than a period, or
//! than a number of revisions.
//!
//! ```text
//!  periodic   note the revision ten times in each period, or in each hour if that is shorter
//!             └─ after a period, then once a period or an hour ─► compact at the oldest note
//!  revision   every five minutes ─► compact at the current revision, less the number to keep
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Result, anyhow};
use api::Error;
use api::kv::CompactionRequest;
use api::report::{MemberReport, Role};
use api::session::Request;
use clap::ValueEnum;
use sidecar::parse_duration;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep};

use crate::net::task::{CallOptions, TaskHandle};

const HOUR: Duration = Duration::from_secs(60 * 60);
/// How often the revision is noted in a period, or in an hour if that is shorter.
const SAMPLES_PER_PERIOD: u32 = 10;
/// The pause between two checks, if a number of revisions is kept.
const REVISIONS_PAUSE: Duration = Duration::from_secs(5 * 60);

/// What `--auto-compaction-retention` counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Mode {
    /// Time; a number alone is hours.
    Periodic,
    /// Revisions.
    Revision,
}

/// How much history is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retention {
    /// The history of this period.
    Period(Duration),
    /// This many of the newest revisions.
    Revisions(i64),
}

impl Retention {
    /// Reads etcd's flags; `None` if all history is kept.
    pub(crate) fn new(mode: Mode, text: &str) -> Result<Option<Self>> {
        let wrong = |why: String| anyhow!("--auto-compaction-retention: {why}");
        let number: Option<i64> = text.parse().ok();
        Ok(match (mode, number) {
            (_, Some(0)) => None,
            (_, Some(number)) if number < 0 => return Err(wrong(format!("{text} is negative"))),
            (Mode::Revision, Some(number)) => Some(Self::Revisions(number)),
            (Mode::Revision, None) => {
                return Err(wrong(format!("{text:?} is not a number of revisions")));
            }
            (Mode::Periodic, Some(hours)) => {
                let hours = u32::try_from(hours).map_err(|error| wrong(error.to_string()))?;
                Some(Self::Period(HOUR * hours))
            }
            (Mode::Periodic, None) => {
                let period = parse_duration(text).map_err(wrong)?;
                (period > Duration::ZERO).then_some(Self::Period(period))
            }
        })
    }
}

/// Decides when to compact, and at which revision.
struct Compactor {
    retention: Retention,
    /// The revisions that were noted last, the oldest first.
    seen: VecDeque<i64>,
    /// The time of the last compaction, or of the start.
    since: Duration,
    /// The revision of the last compaction.
    last: i64,
}

impl Compactor {
    fn new(retention: Retention) -> Self {
        Self { retention, seen: VecDeque::new(), since: Duration::ZERO, last: 0 }
    }

    /// The pause between two checks.
    fn pause(&self) -> Duration {
        match self.retention {
            Retention::Period(period) => period.min(HOUR) / SAMPLES_PER_PERIOD,
            Retention::Revisions(_) => REVISIONS_PAUSE,
        }
    }

    /// Takes the current revision of the store. Returns the revision to compact at, if it is time.
    fn look(&mut self, now: Duration, revision: i64) -> Option<i64> {
        let (at, wait) = match self.retention {
            Retention::Revisions(count) => (revision - count, Duration::ZERO),
            Retention::Period(period) => {
                let oldest = self.seen.front().copied().unwrap_or_default();
                self.seen.push_back(revision);
                let kept = period.as_nanos() / self.pause().as_nanos().max(1) + 1;
                if self.seen.len() as u128 > kept {
                    self.seen.pop_front();
                }
                let wait = if self.last == 0 { period } else { period.min(HOUR) };
                (oldest, wait)
            }
        };
        (at > 0 && at != self.last && now >= self.since + wait).then_some(at)
    }

    /// Records a compaction at this revision.
    fn compacted(&mut self, now: Duration, at: i64) {
        (self.since, self.last) = (now, at);
    }
}

/// Compacts for as long as the member runs.
pub(crate) async fn run(
    retention: Retention,
    report: Receiver<Option<MemberReport>>,
    task: TaskHandle,
) {
    let (mut compactor, started) = (Compactor::new(retention), Instant::now());
    loop {
        let shown = report.borrow().clone().unwrap_or_default();
        let due = compactor.look(started.elapsed(), shown.revision);
        let Some(at) = due.filter(|_| shown.role == Role::Leader) else {
            sleep(compactor.pause()).await;
            continue;
        };
        let compaction = CompactionRequest { revision: at, physical: false };
        match task.call(Request::Compact(compaction), CallOptions::own()).await {
            Ok(_) | Err(Error::Compacted) => {
                tracing::info!(revision = at, "completed auto compaction");
                compactor.compacted(started.elapsed(), at);
            }
            Err(Error::Stopped) => return,
            Err(error) => tracing::warn!(revision = at, %error, "failed auto compaction"),
        }
        sleep(compactor.pause()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// The compactions, as minute and revision, of a store that gets one revision each minute.
    fn compactions(retention: &str, mode: Mode, minutes: u32) -> Vec<(u32, i64)> {
        let retention = Retention::new(mode, retention).expect("is right").expect("is on");
        let mut compactor = Compactor::new(retention);
        let mut done = Vec::new();
        let mut now = Duration::ZERO;
        while now <= MINUTE * minutes {
            let minute = u32::try_from(now.as_secs() / 60).expect("few");
            if let Some(at) = compactor.look(now, i64::from(minute) + 1) {
                done.push((minute, at));
                compactor.compacted(now, at);
            }
            now += compactor.pause();
        }
        done
    }

    #[test]
    fn a_period_is_kept() {
        let ten = compactions("10m", Mode::Periodic, 40);
        assert_eq!(ten, [(10, 1), (20, 10), (30, 20), (40, 30)]);
        let two_hours = compactions("2", Mode::Periodic, 5 * 60);
        let expected = [(120, 1), (180, 55), (240, 115), (300, 175)];
        assert_eq!(two_hours, expected, "each hour, about two hours back");
    }

    #[test]
    fn a_number_of_revisions_is_kept() {
        let hundred = compactions("100", Mode::Revision, 115);
        assert_eq!(hundred, [(100, 1), (105, 6), (110, 11), (115, 16)]);
    }

    #[test]
    fn the_flag_is_read_as_etcd_does() {
        let read = |mode, text| Retention::new(mode, text).map_err(|error| error.to_string());
        assert_eq!(read(Mode::Periodic, "0"), Ok(None));
        assert_eq!(read(Mode::Periodic, "0s"), Ok(None));
        assert_eq!(read(Mode::Periodic, "1"), Ok(Some(Retention::Period(HOUR))));
        assert_eq!(read(Mode::Periodic, "5m"), Ok(Some(Retention::Period(MINUTE * 5))));
        assert_eq!(read(Mode::Revision, "7"), Ok(Some(Retention::Revisions(7))));
        for (mode, text) in [(Mode::Revision, "5m"), (Mode::Periodic, "-1"), (Mode::Periodic, "x")]
        {
            let error = read(mode, text).expect_err(text);
            assert!(error.contains("--auto-compaction-retention"), "{error}");
        }
    }
}
