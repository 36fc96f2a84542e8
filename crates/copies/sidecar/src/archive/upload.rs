//! The task that uploads to the archive while its member is the leader. On every member, it also
//! reports how up to date the archive is.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use api::sidecar::Archived;
use api::status_lines::ArchiveStatus;
use archive::Moment;
use tokio::sync::watch;
use tracing::{info, warn};

use super::founding::check_while_founding;
use super::observer::Observer;
use super::reader::Reader;
use super::resume::Known;
use super::samples::Samples;
use super::series::{Occasion, Predecessors, Series};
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
        member.spawn(check_while_founding(settings.archive.clone(), member.clone()));
        let archiver = Archiver {
            samples: Samples::start(member, TICK.min(settings.interval)),
            settings,
            member: member.clone(),
            series: None,
            known: Known::default(),
            archived: Moment::default(),
            observer: Observer::default(),
            failures: 0,
        };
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
    samples: Samples,
    /// The archive's end, while this member leads.
    series: Option<Series>,
    known: Known,
    /// The archive is known to hold all changes up to this revision and before this time.
    archived: Moment,
    observer: Observer,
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
                0 if state.awaits_archive => Duration::ZERO,
                0 if state.leads => self.settings.interval,
                0 => CHECK_INTERVAL,
                failures => TICK * failures.min(MAX_BACKOFF_TICKS),
            };
            let is_due = is_stopping || elapsed_since(last_ms) >= pause;
            let cluster = format!("{:016x}", state.cluster);
            let result = match state.leads {
                true if is_stopping => self.upload(cluster, Occasion::Stop).await,
                true if is_due => self.upload(cluster, Occasion::Due).await,
                true => self.upload(cluster, Occasion::Tick).await,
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

    /// The leader's tick: continues the series, which it first resumes if there is none.
    async fn upload(&mut self, cluster: String, occasion: Occasion) -> Result<()> {
        let Self { settings, member, known, .. } = self;
        let series = match &mut self.series {
            Some(series) => series,
            None if occasion == Occasion::Tick => return Ok(()),
            none => {
                let series = Series::resume(settings, member, cluster, Predecessors::Origin, known);
                let Some(series) = series.await? else { return Ok(()) };
                none.insert(series)
            }
        };
        let result = series.tick(occasion, &self.samples).await;
        let time_ms = series.archived_until_ms.unwrap_or(self.archived.time_ms);
        self.archived = Moment { time_ms, revision: series.next.after };
        self.known = Known::own_until(series.next.after);
        self.member.host.set_archived_until(time_ms / 1000);
        self.series.take_if(|series| series.is_superseded);
        result
    }

    /// A non-leader's tick: checks how far the leader has archived.
    async fn check_end(&mut self, cluster: &str, is_due: bool) -> Result<()> {
        self.series = None;
        self.member.host.set_archived_until(0);
        if !is_due {
            return Ok(());
        }
        self.observer.check(&self.settings.archive, &self.member, cluster, &mut self.archived).await
    }

    /// Reports the archive's progress to the node, and logs failure and recovery.
    fn report(&mut self, result: Result<()>) {
        let time_ms = self.archived.time_ms;
        let until = (time_ms > 0).then(|| format_time(time_ms).to_string());
        let mut status = ArchiveStatus { until, failure: None };
        let failures = if result.is_err() { self.failures + 1 } else { 0 };
        match result {
            Ok(()) if self.failures >= FAILURE_THRESHOLD => info!("the archive works again"),
            Err(error) if failures >= FAILURE_THRESHOLD => {
                status.failure = Some(format!("{error:#}"));
                if failures == FAILURE_THRESHOLD {
                    warn!("nothing is archived at present: {error:#}");
                }
            }
            _ => {}
        }
        self.failures = failures;
        let revision = self.archived.revision;
        self.samples.forget_until(revision);
        self.member.host.send(Archived { revision, is_failing: failures > 0 }.into());
        self.member.update_status(|lines| {
            lines.archive = status.to_string();
            // The line has whole seconds.
            lines.archived_until_ms = time_ms - time_ms % 1000;
        });
    }
}
