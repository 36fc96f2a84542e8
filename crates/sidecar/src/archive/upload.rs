//! The task that archives while its member leads, and reports how recent the archive is.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api::sidecar::Archived;
use archive::Moment;
use tokio::sync::watch;
use tracing::{info, warn};

use super::reader::Reader;
use super::series::{Series, status};
use super::settings::{Settings, format_time};
use crate::member::Member;
use crate::runtime::{now_ms, since, timeout};

/// The longest time between two samples of the revision. Each sample can be restored by its time.
const TICK: Duration = Duration::from_secs(1);
/// How often a member that does not lead checks where the archive ends.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The longest pause after a failure, in ticks. The first pauses are shorter.
const RETRY_TICKS: u32 = 10;
/// How long a member that stops may take to archive its last changes.
const FINISH_MAX: Duration = Duration::from_secs(2);
/// The number of failures in a row that is reported. A new leader may first have to catch up.
const FAILURES: u32 = 3;

/// A handle to the task.
pub(crate) struct Archiving {
    stop: watch::Sender<()>,
    reader: Arc<Reader>,
}

impl Archiving {
    /// Starts to archive what the member's cluster writes.
    pub(crate) fn start(settings: Settings, member: &Arc<Member>) -> Self {
        let (stop, stopped) = watch::channel(());
        let reader = Arc::new(Reader::new(settings.archive.clone(), member.clone()));
        let (series, safe, awaited, failures) = <_>::default();
        let archiver =
            Archiver { settings, member: member.clone(), series, safe, awaited, failures };
        member.spawn(archiver.run(stopped));
        Self { stop, reader }
    }

    pub(crate) fn reader(&self) -> Arc<Reader> {
        self.reader.clone()
    }

    /// Archives the last changes. If that takes too long, they are still in the data directory.
    pub(crate) async fn finish(&self) {
        self.stop.send_replace(());
        timeout(FINISH_MAX, self.stop.closed()).await;
    }
}

struct Archiver {
    settings: Settings,
    member: Arc<Member>,
    /// The archive's end, while this member leads.
    series: Option<Series>,
    /// All changes up to this revision, and all before this time, are known to be in the archive.
    safe: Moment,
    /// On a member that does not lead: a moment of its store that the archive has not reached yet.
    awaited: Option<Moment>,
    /// Failures since the archive has last worked.
    failures: u32,
}

impl Archiver {
    async fn run(mut self, mut stopped: watch::Receiver<()>) {
        self.report(Ok(()));
        let mut last_ms = 0;
        loop {
            let stops =
                timeout(TICK.min(self.settings.interval), stopped.changed()).await.is_some();
            let state = self.member.state();
            if stops && (!state.leads || self.failures > 0) {
                return;
            }
            if state.cluster == 0 {
                continue;
            }
            let pause = match self.failures {
                0 if state.leads && self.series.is_none() => Duration::ZERO,
                0 if state.leads => self.settings.interval,
                0 => CHECK_INTERVAL,
                failures => TICK * failures.min(RETRY_TICKS),
            };
            let is_due = stops || since(last_ms) >= pause;
            let cluster = format!("{:016x}", state.cluster);
            let result = match state.leads {
                true => self.upload(cluster, is_due).await,
                false => self.check_end(&cluster, is_due).await,
            };
            if is_due {
                last_ms = now_ms();
            }
            if is_due || result.is_ok() && self.failures == 0 {
                self.report(result);
            }
            if stops {
                return;
            }
        }
    }

    /// Archives what is new, if that is due.
    async fn upload(&mut self, cluster: String, is_due: bool) -> Result<()> {
        let series = match &mut self.series {
            Some(series) => series,
            None if !is_due => return Ok(()),
            none => none.insert(Series::resume(&self.settings, &self.member, cluster).await?),
        };
        series.turn(is_due).await?;
        self.safe = Moment { time_ms: series.safe_ms, revision: series.next.after };
        self.member.host.set_archived_until(series.safe_ms / 1000);
        Ok(())
    }

    /// Finds out how far the leader has archived. This member keeps the later history, so that it
    /// can continue the archive if it becomes the leader.
    async fn check_end(&mut self, cluster: &str, is_due: bool) -> Result<()> {
        self.series = None;
        self.member.host.set_archived_until(0);
        if !is_due {
            return Ok(());
        }
        let (time_ms, status) = (now_ms(), status(&self.member).await?);
        // Without a leader, this member does not know the newest revision.
        let revision = status.header.revision;
        let now = (status.leader != 0).then_some(Moment { time_ms, revision });
        if self.safe.revision < revision {
            self.safe.revision = self.settings.archive.end(cluster, self.safe.revision).await?;
        }
        for moment in [self.awaited.take(), now].into_iter().flatten() {
            if moment.revision > self.safe.revision {
                self.awaited = Some(moment);
                break;
            }
            self.safe.time_ms = self.safe.time_ms.max(moment.time_ms);
        }
        Ok(())
    }

    /// Tells the node how far the archive is, and logs when it fails or works again.
    fn report(&mut self, result: Result<()>) {
        let mut line = match self.safe.time_ms {
            0 => "archived nothing yet".into(),
            time_ms => format!("archived until {}", format_time(time_ms)),
        };
        let failures = if result.is_err() { self.failures + 1 } else { 0 };
        match result {
            Ok(()) if self.failures >= FAILURES => info!("the archive works again"),
            Err(error) if failures >= FAILURES => {
                line += &format!("; {error:#}");
                if failures == FAILURES {
                    warn!("nothing is archived at present: {error:#}");
                }
            }
            _ => {}
        }
        self.failures = failures;
        self.member.host.send(Archived { revision: self.safe.revision }.into());
        self.member.update_status(|lines| lines.archive = line);
    }
}
