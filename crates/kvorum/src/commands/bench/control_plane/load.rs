//! Writers and watches that run during some work, and what they notice of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use async_trait::async_trait;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::commands::bench::control_plane::objects::Object;

pub(super) const WRITERS: usize = 50;
/// The writes before the work begins, so that all connections are open and all writers are busy.
const WARM_UP_WRITES: u64 = 4 * WRITERS as u64;
/// The limit on a write with all its attempts, and on the wait for the next event.
const TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_DELAY: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[async_trait]
pub(super) trait Writer: Send {
    /// Writes the next version of an object, unless its revision has changed.
    async fn update(&mut self, object: &Object) -> Result<Update>;
}

/// The result of an update, with the object's revision after it.
pub(super) enum Update {
    Written(i64),
    Conflict(i64),
}

pub(super) struct Event {
    pub(super) watch_id: i64,
    pub(super) revision: i64,
}

/// The events of all watches, by response.
pub(super) type Events = BoxStream<'static, Result<Vec<Event>>>;

/// What the writers and watches have noticed during some work.
#[derive(Debug, Default)]
pub(super) struct Impact {
    pub(super) seconds: f64,
    /// The writes that were answered during the work.
    pub(super) answered: u32,
    /// All writes, with those before and after the work.
    pub(super) writes: usize,
    /// The times from sending a write to its answer, and to its event.
    pub(super) latencies: Vec<Duration>,
    pub(super) delays: Vec<Duration>,
    /// The requests that failed, and were sent again.
    pub(super) failures: u64,
}

impl Impact {
    /// Adds another round of the same work.
    pub(super) fn add(&mut self, round: Self) {
        self.seconds += round.seconds;
        self.answered += round.answered;
        self.writes += round.writes;
        self.latencies.extend(round.latencies);
        self.delays.extend(round.delays);
        self.failures += round.failures;
    }
}

/// An acknowledged write.
struct Write {
    revision: i64,
    /// The time of its first attempt.
    sent: Instant,
    answered: Instant,
}

/// What the writers share.
#[derive(Default)]
pub(super) struct Progress {
    writes: AtomicU64,
    failures: AtomicU64,
    is_over: AtomicBool,
}

impl Progress {
    /// Waits for this many further writes.
    pub(super) async fn wait_for(&self, writes: u64) {
        let goal = self.writes.load(Ordering::Relaxed) + writes;
        while self.writes.load(Ordering::Relaxed) < goal {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Divides objects among the writers.
pub(super) fn shares(objects: Vec<Object>) -> Vec<Vec<Object>> {
    let mut shares = vec![Vec::new(); WRITERS.min(objects.len())];
    for (index, object) in objects.into_iter().enumerate() {
        shares[index % WRITERS].push(object);
    }
    shares
}

/// Updates `objects` until `work` has ended. Fails unless each write has exactly one event.
pub(super) async fn during<T>(
    objects: &mut Vec<Object>,
    new_writer: impl Fn() -> Box<dyn Writer>,
    mut events: Events,
    work: impl AsyncFnOnce(&Progress) -> Result<T>,
) -> Result<(Impact, T)> {
    // A set ends its tasks when it is dropped.
    let (mut watcher, mut writers) = (JoinSet::new(), JoinSet::new());
    let (arrived, mut arrivals) = mpsc::unbounded_channel();
    watcher.spawn(async move {
        while let Some(response) = events.next().await {
            // The receiver is only dropped together with this task.
            let _ = arrived.send((Instant::now(), response));
        }
    });
    let progress = Arc::new(Progress::default());
    for share in shares(std::mem::take(objects)) {
        writers.spawn(keep_writing(new_writer(), share, progress.clone()));
    }
    let timed = async {
        progress.wait_for(WARM_UP_WRITES).await;
        let began = Instant::now();
        work(&progress).await.map(|result| (result, began, Instant::now()))
    };
    let (result, began, ended) = tokio::select! {
        timed = timed => timed?,
        Some(writer) = writers.join_next() => {
            writer??;
            bail!("a writer has ended early");
        }
    };
    progress.is_over.store(true, Ordering::Relaxed);
    let mut writes = Vec::new();
    while let Some(writer) = writers.join_next().await {
        let (share, done) = writer??;
        objects.extend(share);
        writes.extend(done);
    }
    // The writers end in any order, but both programs should get the same shares next time.
    objects.sort_unstable_by_key(|object| object.number);

    let mut seen = Seen::default();
    while seen.times.len() < writes.len() || !arrivals.is_empty() {
        let Ok(arrival) = timeout(TIMEOUT, arrivals.recv()).await else { break };
        let (time, response) = arrival.context("the server has ended the watches")?;
        response.context("a watch has failed")?.iter().try_for_each(|it| seen.add(it, time))?;
    }
    let failures = progress.failures.load(Ordering::Relaxed);
    Ok((Impact { failures, ..seen.impact(&writes, began, ended)? }, result))
}

/// Updates its objects in turn. Returns them, and its writes.
async fn keep_writing(
    mut writer: Box<dyn Writer>,
    mut objects: Vec<Object>,
    progress: Arc<Progress>,
) -> Result<(Vec<Object>, Vec<Write>)> {
    let mut writes = Vec::new();
    // The turn goes on where the last round has ended, so that no cache has the next objects.
    let oldest = (0..objects.len()).min_by_key(|index| objects[*index].revision);
    objects.rotate_left(oldest.unwrap_or_default());
    while !progress.is_over.load(Ordering::Relaxed) {
        let (sent, index) = (Instant::now(), writes.len() % objects.len());
        let object = &mut objects[index];
        let written = timeout(TIMEOUT, write(&mut *writer, object, &progress)).await;
        let revision = written.with_context(|| format!("a write took over {TIMEOUT:?}"))??;
        object.acknowledge(revision);
        writes.push(Write { revision, sent, answered: Instant::now() });
        progress.writes.fetch_add(1, Ordering::Relaxed);
    }
    Ok((objects, writes))
}

/// Repeats an update until it is written. Returns its revision.
async fn write(writer: &mut dyn Writer, object: &Object, progress: &Progress) -> Result<i64> {
    let mut has_failed = false;
    loop {
        match writer.update(object).await {
            Ok(Update::Written(revision)) => return Ok(revision),
            // Nobody else writes this object, so the attempt that failed has taken effect.
            Ok(Update::Conflict(revision)) if has_failed && revision > object.revision => {
                return Ok(revision);
            }
            Ok(Update::Conflict(revision)) => {
                let (key, expected) = (object.key.escape_ascii(), object.revision);
                bail!("{key} has revision {revision}, but its last write had {expected}");
            }
            Err(error) => {
                if progress.failures.fetch_add(1, Ordering::Relaxed) == 0 {
                    eprintln!("a write has failed, and is sent again: {error:#}");
                }
                has_failed = true;
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// The events that have arrived.
#[derive(Default)]
struct Seen {
    /// The time of arrival, by revision.
    times: BTreeMap<i64, Instant>,
    /// The newest revision, by watch.
    newest: BTreeMap<i64, i64>,
}

impl Seen {
    fn add(&mut self, &Event { watch_id, revision }: &Event, time: Instant) -> Result<()> {
        let is_new = self.times.insert(revision, time).is_none();
        ensure!(is_new, "the event of revision {revision} came twice");
        let before = self.newest.insert(watch_id, revision).unwrap_or_default();
        ensure!(before < revision, "the event of revision {revision} came after that of {before}");
        Ok(())
    }

    /// The rate counts the writes that were answered during the work. The times count all that were
    /// under way during it, so that a write which the work has blocked is among them.
    fn impact(&self, writes: &[Write], began: Instant, ended: Instant) -> Result<Impact> {
        let (mut answered, mut latencies, mut delays) = (0, Vec::new(), Vec::new());
        for write in writes {
            let missed = || format!("the write of revision {} has no event", write.revision);
            let arrived = *self.times.get(&write.revision).with_context(missed)?;
            if write.sent <= ended && write.answered >= began {
                answered += u32::from(write.answered <= ended);
                latencies.push(write.answered - write.sent);
                delays.push(arrived - write.sent);
            }
        }
        let (events, count) = (self.times.len(), writes.len());
        ensure!(events == count, "{count} writes have {events} events");
        let seconds = (ended - began).as_secs_f64();
        Ok(Impact { seconds, answered, writes: count, latencies, delays, failures: 0 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(revisions: &[i64], time: Instant) -> Result<Seen> {
        let mut seen = Seen::default();
        revisions
            .iter()
            .try_for_each(|&revision| seen.add(&Event { watch_id: 0, revision }, time))?;
        Ok(seen)
    }

    #[test]
    fn a_write_that_outlasts_the_work_is_the_slowest_but_not_in_the_rate() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let write = |revision, sent, end| Write { revision, sent: at(sent), answered: at(end) };
        let writes = [write(1, 0, 9), write(2, 9, 11), write(3, 11, 15)];
        let impact = seen(&[1, 2, 3], at(16)).and_then(|seen| seen.impact(&writes, at(10), at(12)));
        let Impact { seconds, answered, latencies, delays, .. } = impact.expect("figures");
        assert_eq!((answered, seconds), (1, 2.0));
        assert_eq!(latencies, [2, 4].map(Duration::from_secs));
        assert_eq!(delays, [7, 5].map(Duration::from_secs));
    }

    #[test]
    fn wrong_events_fail_the_run() {
        let now = Instant::now();
        let writes = [1, 2].map(|revision| Write { revision, sent: now, answered: now });
        let error = |revisions: &[i64]| {
            let impact = seen(revisions, now).and_then(|seen| seen.impact(&writes, now, now));
            impact.expect_err("wrong events").to_string()
        };
        assert_eq!(error(&[1]), "the write of revision 2 has no event");
        assert_eq!(error(&[1, 1, 2]), "the event of revision 1 came twice");
        assert_eq!(error(&[2, 1]), "the event of revision 1 came after that of 2");
        assert_eq!(error(&[1, 2, 3]), "2 writes have 3 events");
    }

    /// Applies a write, but loses its answer.
    struct Lossy(i64);

    #[async_trait]
    impl Writer for Lossy {
        async fn update(&mut self, object: &Object) -> Result<Update> {
            if object.revision != self.0 {
                return Ok(Update::Conflict(self.0));
            }
            self.0 += 1;
            bail!("request timed out")
        }
    }

    #[tokio::test]
    async fn a_failed_request_is_counted_and_only_it_explains_a_conflict() {
        let (object, progress) = (Object::new(b"key-", 0), Progress::default());
        assert_eq!(write(&mut Lossy(0), &object, &progress).await.expect("written"), 1);
        assert_eq!(progress.failures.load(Ordering::Relaxed), 1);
        let error = write(&mut Lossy(7), &object, &progress).await.expect_err("a conflict");
        assert_eq!(error.to_string(), "key-00000000 has revision 7, but its last write had 0");
    }
}
