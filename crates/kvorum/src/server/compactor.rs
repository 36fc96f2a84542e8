//! Automatic compaction, by etcd's rules: the leader drops history that is older than a period, or
//! than a number of revisions.
//!
//! ```text
//!  periodic   sample the revision ten times in each period, or in each hour if that is shorter
//!             └─ after a period, then once a period or an hour ─► compact at the oldest sample
//!  revision   every five minutes ─► compact at the current revision, less the number to keep
//! ```

use std::collections::VecDeque;
use std::fmt::Display;
use std::time::Duration;

use anyhow::{Result, anyhow};
use api::Error;
use api::kv::CompactionRequest;
use api::report::{MemberReport, Role};
use api::session::Request;
use clap::ValueEnum;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep};
use units::duration::parse_period;

use crate::calls::task::{CallOptions, TaskHandle};

const HOUR: Duration = Duration::from_secs(60 * 60);
/// How often the revision is sampled in a period, or in an hour if that is shorter.
const SAMPLES_PER_PERIOD: u32 = 10;
const REVISION_CHECK_INTERVAL: Duration = Duration::from_secs(5 * 60);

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
    Period(Duration),
    /// This many of the newest revisions.
    Revisions(i64),
}

impl Retention {
    /// Reads etcd's flags; `None` if all history is kept.
    pub(crate) fn new(mode: Mode, text: &str) -> Result<Option<Self>> {
        let flag_error = |why: &dyn Display| anyhow!("--auto-compaction-retention: {why}");
        let number: Option<i64> = if text.is_empty() { Some(0) } else { text.parse().ok() };
        Ok(match (mode, number) {
            (_, Some(0)) => None,
            (_, Some(number)) if number < 0 => {
                return Err(flag_error(&format!("{text} is negative")));
            }
            (Mode::Revision, Some(number)) => Some(Self::Revisions(number)),
            (Mode::Periodic, Some(hours)) => {
                Some(Self::Period(HOUR * u32::try_from(hours).unwrap_or(u32::MAX)))
            }
            (_, None) => match (mode, parse_period(text).map_err(|why| flag_error(&why))?) {
                (_, Duration::ZERO) => None,
                (Mode::Periodic, period) => Some(Self::Period(period)),
                (Mode::Revision, period) => {
                    let count = i64::try_from(period.as_nanos()).unwrap_or(i64::MAX);
                    tracing::warn!(
                        "--auto-compaction-retention={text} is a time, but the mode is revision: \
                         as in etcd, {count} revisions are kept, one for each nanosecond. To keep \
                         that time, set --auto-compaction-mode=periodic"
                    );
                    Some(Self::Revisions(count))
                }
            },
        })
    }
}

/// Decides when to compact, and at which revision.
struct Compactor {
    retention: Retention,
    /// The recent samples of the revision, oldest first.
    samples: VecDeque<i64>,
    /// The time of the last compaction, or of the start.
    compacted_at: Duration,
    /// The revision of the last compaction.
    compact_revision: i64,
}

impl Compactor {
    fn new(retention: Retention) -> Self {
        Self {
            retention,
            samples: VecDeque::new(),
            compacted_at: Duration::ZERO,
            compact_revision: 0,
        }
    }

    fn check_interval(&self) -> Duration {
        match self.retention {
            Retention::Period(period) => period.min(HOUR) / SAMPLES_PER_PERIOD,
            Retention::Revisions(_) => REVISION_CHECK_INTERVAL,
        }
    }

    /// Samples the store's revision. Returns the revision to compact at, if a compaction is due.
    fn check(&mut self, now: Duration, revision: i64) -> Option<i64> {
        let (target, wait) = match self.retention {
            Retention::Revisions(count) => (revision - count, Duration::ZERO),
            Retention::Period(period) => {
                let oldest = self.samples.front().copied().unwrap_or_default();
                self.samples.push_back(revision);
                let max_samples = period.as_nanos() / self.check_interval().as_nanos().max(1) + 1;
                if self.samples.len() as u128 > max_samples {
                    self.samples.pop_front();
                }
                let wait = if self.compact_revision == 0 { period } else { period.min(HOUR) };
                (oldest, wait)
            }
        };
        (target > 0 && target != self.compact_revision && now >= self.compacted_at + wait)
            .then_some(target)
    }

    fn record_compaction(&mut self, now: Duration, target: i64) {
        (self.compacted_at, self.compact_revision) = (now, target);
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
        let latest = report.borrow().clone().unwrap_or_default();
        let due = compactor.check(started.elapsed(), latest.revision);
        let Some(target) = due.filter(|_| latest.role == Role::Leader) else {
            sleep(compactor.check_interval()).await;
            continue;
        };
        let compaction = CompactionRequest { revision: target, physical: false };
        match task.call(Request::Compact(compaction), CallOptions::internal()).await {
            Ok(_) | Err(Error::Compacted) => {
                tracing::info!(revision = target, "completed auto compaction");
                compactor.record_compaction(started.elapsed(), target);
            }
            Err(Error::Stopped) => return,
            Err(error) => tracing::warn!(revision = target, %error, "failed auto compaction"),
        }
        sleep(compactor.check_interval()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// The compactions, as minute and revision, of a store that gets one revision each minute.
    fn compactions(retention: &str, mode: Mode, minutes: u32) -> Vec<(u32, i64)> {
        let retention = Retention::new(mode, retention).expect("valid").expect("enabled");
        let mut compactor = Compactor::new(retention);
        let mut done = Vec::new();
        let mut now = Duration::ZERO;
        while now <= MINUTE * minutes {
            let minute = u32::try_from(now.as_secs() / 60).expect("fits");
            if let Some(target) = compactor.check(now, i64::from(minute) + 1) {
                done.push((minute, target));
                compactor.record_compaction(now, target);
            }
            now += compactor.check_interval();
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
        assert_eq!(read(Mode::Revision, "1s"), Ok(Some(Retention::Revisions(1_000_000_000))));
        assert_eq!(read(Mode::Periodic, "+1h"), Ok(Some(Retention::Period(HOUR))));
        assert_eq!(read(Mode::Periodic, "-1h"), Ok(None));
        assert_eq!((read(Mode::Periodic, ""), read(Mode::Revision, "")), (Ok(None), Ok(None)));
        for (mode, text) in [(Mode::Revision, "x"), (Mode::Periodic, "-1"), (Mode::Periodic, "x")] {
            let error = read(mode, text).expect_err(text);
            assert!(error.contains("--auto-compaction-retention"), "{error}");
        }
    }
}
