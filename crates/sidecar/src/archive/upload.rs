//! The task that uploads to the archive while its member is the leader. On every member, it also
//! reports how up to date the archive is.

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
use crate::runtime::{elapsed_since, now_ms, timeout};

/// The longest time between two samples of the revision, and so the precision of a restore by time.
const TICK: Duration = Duration::from_secs(1);
/// How often a member that does not lead checks where the archive ends.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum backoff after failures, in ticks. Each failure adds one tick.
const MAX_BACKOFF_TICKS: u32 = 10;
/// How long a member may take to archive its last changes at shutdown.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);
/// Errors are reported only after this many failures in a row: a new leader may need to catch up.
const FAILURE_THRESHOLD: u32 = 3;

pub(crate) struct Archiving {
    stop: watch::Sender<()>,
    reader: Arc<Reader>,
}

impl Archiving {
    pub(crate) fn start(settings: Settings, member: &Arc<Member>) -> Self {
        let (stop, stopped) = watch::channel(());
        let reader = Arc::new(Reader::new(settings.archive.clone(), member.clone()));
        let (series, archived, awaited, failures) = <_>::default();
        let archiver =
            Archiver { settings, member: member.clone(), series, archived, awaited, failures };
        member.spawn(archiver.run(stopped));
        Self { stop, reader }
    }

    pub(crate) fn reader(&self) -> Arc<Reader> {
        self.reader.clone()
    }

    /// Archives the remaining changes and stops. After a timeout, they are left unarchived.
    pub(crate) async fn finish(&self) {
        self.stop.send_replace(());
        timeout(FINISH_TIMEOUT, self.stop.closed()).await;
    }
}

struct Archiver {
    settings: Settings,
    member: Arc<Member>,
    /// The archive's end, while this member leads.
    series: Option<Series>,
    /// The archive is known to hold all changes up to this revision and before this time.
    archived: Moment,
    /// On a non-leader: a (time, revision) sample that the archive has not reached yet. Once it
    /// has, `archived.time_ms` advances to that time.
    awaited: Option<Moment>,
    failures: u32,
}

impl Archiver {
    async fn run(mut self, mut stopped: watch::Receiver<()>) {
        self.report(Ok(()));
        let mut last_ms = 0;
        loop {
            let is_stopping =
                timeout(TICK.min(self.settings.interval), stopped.changed()).await.is_some();
            let state = self.member.state();
            if is_stopping && (!state.leads || self.failures > 0) {
                return;
            }
            if state.cluster == 0 {
                continue;
            }
            let pause = match self.failures {
                0 if state.leads && self.series.is_none() => Duration::ZERO,
                0 if state.leads => self.settings.interval,
                0 => CHECK_INTERVAL,
                failures => TICK * failures.min(MAX_BACKOFF_TICKS),
            };
            let is_due = is_stopping || elapsed_since(last_ms) >= pause;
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
            if is_stopping {
                return;
            }
        }
    }

    /// The leader's tick: samples the revision and, if `is_due`, uploads the new changes.
    async fn upload(&mut self, cluster: String, is_due: bool) -> Result<()> {
        let series = match &mut self.series {
            Some(series) => series,
            None if !is_due => return Ok(()),
            none => none.insert(Series::resume(&self.settings, &self.member, cluster).await?),
        };
        series.tick(is_due).await?;
        self.archived = Moment { time_ms: series.archived_until_ms, revision: series.next.after };
        self.member.host.set_archived_until(series.archived_until_ms / 1000);
        Ok(())
    }

    /// A non-leader's tick: checks how far the leader has archived. This member keeps the later
    /// history, so that it can continue the archive if it becomes the leader.
    async fn check_end(&mut self, cluster: &str, is_due: bool) -> Result<()> {
        self.series = None;
        self.member.host.set_archived_until(0);
        if !is_due {
            return Ok(());
        }
        let (time_ms, status) = (now_ms(), status(&self.member).await?);
        // Take a sample only if there is a leader: otherwise this revision may be stale.
        let revision = status.header.revision;
        let now = (status.leader != 0).then_some(Moment { time_ms, revision });
        if self.archived.revision < revision {
            self.archived.revision =
                self.settings.archive.last_revision(cluster, self.archived.revision).await?;
        }
        for moment in [self.awaited.take(), now].into_iter().flatten() {
            if moment.revision > self.archived.revision {
                self.awaited = Some(moment);
                break;
            }
            self.archived.time_ms = self.archived.time_ms.max(moment.time_ms);
        }
        Ok(())
    }

    /// Reports the archive's progress to the node, and logs failure and recovery.
    fn report(&mut self, result: Result<()>) {
        let mut line = match self.archived.time_ms {
            0 => "archived nothing yet".into(),
            time_ms => format!("archived until {}", format_time(time_ms)),
        };
        let failures = if result.is_err() { self.failures + 1 } else { 0 };
        match result {
            Ok(()) if self.failures >= FAILURE_THRESHOLD => info!("the archive works again"),
            Err(error) if failures >= FAILURE_THRESHOLD => {
                line += &format!("; {error:#}");
                if failures == FAILURE_THRESHOLD {
                    warn!("nothing is archived at present: {error:#}");
                }
            }
            _ => {}
        }
        self.failures = failures;
        self.member.host.send(Archived { revision: self.archived.revision }.into());
        self.member.update_status(|lines| lines.archive = line);
    }
}
