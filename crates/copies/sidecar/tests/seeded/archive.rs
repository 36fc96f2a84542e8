//! A cluster of three archives for some days into a bucket that fails, while its leaders freeze and
//! its members crash. The invariant: every moment that is reported as archived restores.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use api::kv::{CompactionRequest, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest};
use api::lease::LeaseGrantRequest;
use api::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use api::session::{Request, Response};
use api::{Bytes, Message as _};
use sidecar::archive::{Archive, Rebuilt, RestorePoint, Settings, Sink, Users, parse_keep};
use sidecar::now_ms;
use storage::MemDirectory;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::bucket::{Bucket, Bug, Conditions};
use crate::cluster::{self, Member};
use crate::host::{Rng, run, seeds};

const DAYS: usize = 5;
const STEPS_PER_DAY: usize = 25;
const KEEP_HOURS: u64 = 30;
const HOUR: Duration = Duration::from_secs(3600);
const WEEK_MS: u64 = 7 * 24 * 3_600_000;
const CONDITIONS: [Conditions; 3] = [Conditions::Honored, Conditions::Ignored, Conditions::Refused];

#[test]
fn every_moment_that_is_reported_as_archived_restores() {
    let mut has_expired = false;
    for seed in seeds(3) {
        let conditions = CONDITIONS[seed as usize % CONDITIONS.len()];
        match run(live(seed, conditions, None)) {
            Ok(removed) => has_expired |= removed,
            Err(error) => panic!("seed {seed}, conditions {conditions:?}: {error:#}"),
        }
    }
    // In a single life, the failures of the bucket may prevent every deletion.
    assert!(has_expired, "nothing has expired");
}

#[test]
fn deliberate_bugs_of_the_archive_are_noticed() {
    for (conditions, bug) in [
        (Conditions::Honored, Bug::ConflictIsSuccess),
        (Conditions::Ignored, Bug::TrustsConditions),
        (Conditions::Honored, Bug::BlindToDamage),
    ] {
        let mut errors = (0..30).filter_map(|seed| run(live(seed, conditions, Some(bug))).err());
        let is_noticed = errors.any(|error| error.to_string().starts_with("reported as archived"));
        assert!(is_noticed, "{bug:?} is not noticed");
    }
}

#[test]
fn a_long_listing_is_complete_although_its_pages_fail() {
    let bucket = Bucket::new(1, Conditions::Honored, None);
    let name = |after| (format!("c/changes/{after:019}-000000"), Bytes::new());
    bucket.state().objects = (1..=20_000).map(name).collect();
    bucket.state().is_flaky = true;
    let archive = bucket.archive(watch::Sender::new(false));
    let catalog = run(archive.catalog("c", RestorePoint::Newest)).unwrap();
    assert!(catalog.changes.iter().map(|changes| changes.after).eq(1..=20_000));
}

#[test]
fn an_idle_leader_replaces_a_state_that_a_lifecycle_rule_has_removed() {
    run(async {
        let mut world = World::new(1, Conditions::Honored, None).await;
        world.start();
        world.write().await;
        world.settle().await.unwrap();
        world.bucket.state().objects.clear();
        sleep(Duration::from_secs(6 * 60)).await;
        world.check_newest().await.unwrap();
    });
}

#[test]
fn a_time_in_a_hole_names_the_revision_before_it_although_a_full_state_lies_in_that_hole() {
    run(async {
        let mut world = World::with_one_write(Conditions::Honored).await;
        let (time_ms, revision) = (now_ms(), world.revision());
        world.pause(5000).await;
        world.write().await;
        world.crash().await;
        sleep(25 * HOUR).await;
        world.start();
        world.settle().await.unwrap();
        sleep(Duration::from_secs(600)).await;
        world.bucket.state().is_away = true;
        world.compact().await.unwrap();
        world.compact().await.unwrap();
        world.force_purge().await;
        world.bucket.state().is_away = false;
        world.settle().await.unwrap();
        world.write().await;
        world.settle().await.unwrap();

        let archive = world.bucket.copy();
        let cluster = archive.choose(None).await.unwrap();
        let catalog = archive.catalog(&cluster, RestorePoint::Revision(0)).await.unwrap();
        let [.., (_, inside), (end, marker)] = catalog.states[..] else { panic!("no states") };
        assert!(time_ms < inside.time_ms && !inside.after_gap && marker.after_gap);
        // The changes before the first of these states were still waiting when the outage began.
        for changes in
            catalog.changes.iter().filter(|it| (revision..end.revision).contains(&it.after))
        {
            let name = format!("{cluster}/{}", archive::Name::Changes(*changes));
            world.bucket.state().objects.remove(&name).unwrap();
        }
        let archive = world.bucket.copy();
        let refusal = world.restore(&archive, RestorePoint::Time(time_ms), 0).await.unwrap_err();
        assert_eq!(revision_before_hole(&refusal), Some(revision), "{refusal:#}");
        world.restore(&archive, RestorePoint::Revision(revision), revision).await.unwrap();
    });
}

#[test]
fn leases_are_restored_on_both_sides_of_holes_within_one_revision() {
    for conditions in CONDITIONS {
        run(async {
            let mut world = World::with_one_write(conditions).await;
            for first in [1, 5] {
                let mut times = Vec::new();
                for id in first..first + 4 {
                    world.grant(id).await;
                    times.push(now_ms());
                }
                world.crash().await;
                let damaged = world.recent_changes(1);
                world.bucket.state().objects.insert(damaged, "x".into());
                world.start();
                sleep(Duration::from_secs(600)).await;

                // The third time lies in the hole.
                let points = times.into_iter().map(RestorePoint::Time);
                for (point, last) in points.chain([RestorePoint::Newest]).zip([0, 1, 1, 3, 3]) {
                    let rebuilt = world.restore(&world.bucket.copy(), point, 2).await.unwrap();
                    let leases = rebuilt.unversioned.leases;
                    assert!(leases.iter().any(|it| it.id == first + last), "{point:?}");
                }
            }
            world.write().await;
            world.settle().await.unwrap();
            world.check_newest().await.unwrap();
            assert_eq!(world.verify().await, (vec![(1, 3)], 2));
        });
    }
}

#[test]
fn keys_are_not_restored_without_the_leases_and_users_of_a_lost_object() {
    for conditions in CONDITIONS {
        run(async {
            let mut world = World::with_one_write(conditions).await;
            world.grant(1).await;
            let lost = world.recent_changes(0);
            // Revisions 3 and 4 share one upload.
            world.bucket.state().is_away = true;
            world.crash().await;
            world.start();
            world.write().await;
            world.pause(5000).await;
            let time = RestorePoint::Time(now_ms());
            world.pause(5000).await;
            world.write().await;
            world.bucket.state().is_away = false;
            world.settle().await.unwrap();
            world.grant(2).await;
            let repeated = world.recent_changes(0);
            world.write().await;
            world.settle().await.unwrap();
            assert_eq!(world.verify().await, (vec![(1, 5)], 0));
            world.restore(&world.bucket.copy(), time, 3).await.unwrap();

            world.bucket.state().objects.retain(|name, _| ![&lost, &repeated].contains(&name));
            assert_eq!(world.verify().await, (vec![(1, 2), (4, 4), (5, 5)], 2));
            world.check_newest().await.unwrap();
            for revision in 1..=5 {
                let point = RestorePoint::Revision(revision);
                let restored = world.restore(&world.bucket.copy(), point, revision).await;
                assert_eq!(restored.is_ok(), revision != 3, "{point:?}");
            }
            let error = world.restore(&world.bucket.copy(), time, 0).await.unwrap_err();
            assert!(format!("{error:#}").contains("has lost changes of leases"), "{error:#}");
        });
    }
}

#[test]
fn archiving_continues_once_a_damaged_last_object_is_deleted() {
    run(async {
        let mut world = World::with_one_write(Conditions::Honored).await;
        world.crash().await;
        let damaged = world.recent_changes(0);
        world.bucket.state().objects.insert(damaged.clone(), "x".into());
        world.start();
        sleep(Duration::from_secs(60)).await;
        let mut lines = world.members.iter().map(Member::status);
        assert!(lines.any(|line| line.contains(&damaged) && line.contains("move it out")));
        world.bucket.state().objects.remove(&damaged);
        world.settle().await.unwrap();
        world.check_all().await.unwrap();
    });
}

/// Runs one life of a cluster. Returns whether objects have expired, or damage has kept them.
async fn live(seed: u64, conditions: Conditions, bug: Option<Bug>) -> Result<bool> {
    let mut world = World::new(seed, conditions, bug).await;
    for day in 0..DAYS {
        world.start();
        if day == 0 {
            world.settle().await?;
        }
        world.bucket.state().is_flaky = true;
        for _ in 0..STEPS_PER_DAY {
            world.step().await?;
            world.check_newest().await.context("reported as archived")?;
        }
        if day == DAYS - 1 || world.rng.one_in(2) {
            world.settle().await?;
        }
        let checked = world.check_all().await;
        checked.with_context(|| format!("reported as archived ({})", world.describe()))?;
        world.crash().await;
        sleep(25 * HOUR).await;
    }
    let state = world.bucket.state();
    Ok(state.removed > 0 || state.has_damage())
}

/// The keys of the store at one revision.
#[derive(Clone, Default)]
struct Revision {
    keys: BTreeMap<Bytes, Bytes>,
    sent_ms: u64,
    acknowledged_ms: u64,
}

struct World {
    rng: Rng,
    bucket: Bucket,
    directories: Vec<MemDirectory>,
    members: Vec<Member>,
    /// Each revision, by its number.
    history: Vec<Revision>,
    /// The time at which each lease was granted, by its id.
    leases: BTreeMap<i64, u64>,
    compacted: i64,
    /// For each forced purge, the last revision that was reported then, and the compact revision.
    purges: Vec<(i64, i64)>,
    /// The last revision that was reported as archived.
    reported: i64,
    /// Times, each with the revision that was reported as archived by then.
    reports: Vec<(u64, i64)>,
}

impl World {
    async fn new(seed: u64, conditions: Conditions, bug: Option<Bug>) -> Self {
        // Get ahead of the real clock, and begin each run at the same time of the week.
        sleep(HOUR).await;
        sleep(Duration::from_millis(WEEK_MS - now_ms() % WEEK_MS)).await;
        Self {
            rng: Rng(seed),
            bucket: Bucket::new(!seed, conditions, bug),
            directories: (0..3).map(|_| MemDirectory::new()).collect(),
            members: Vec::new(),
            history: vec![Revision::default(); 2],
            leases: BTreeMap::new(),
            compacted: 0,
            purges: Vec::new(),
            reported: 0,
            reports: Vec::new(),
        }
    }

    /// A running cluster that has archived revision 2.
    async fn with_one_write(conditions: Conditions) -> Self {
        let mut world = Self::new(1, conditions, None).await;
        world.start();
        world.settle().await.unwrap();
        world.write().await;
        world.settle().await.unwrap();
        world
    }

    fn start(&mut self) {
        let settings = |is_frozen| Settings {
            archive: self.bucket.archive(is_frozen),
            interval: Duration::from_secs(2),
            keep: Some(parse_keep(&format!("{KEEP_HOURS}h,3d")).unwrap()),
            origin: None,
        };
        let directories = std::mem::take(&mut self.directories);
        self.members = cluster::start(directories, &mut self.rng, |_, is_frozen| {
            (None, Some(settings(is_frozen)))
        });
    }

    async fn crash(&mut self) {
        for member in std::mem::take(&mut self.members) {
            self.directories.push(member.crash().await);
        }
    }

    async fn step(&mut self) -> Result<()> {
        match self.rng.below(20) {
            0 | 1 => self.freeze_leader().await,
            2 => self.outage().await?,
            3 => self.compact().await?,
            4 => {
                self.crash().await;
                self.start();
            }
            5 | 6 => {
                let id = self.leases.len() as i64 + 1;
                self.call(LeaseGrantRequest::new(id, 1_000_000)).await.unwrap();
                self.leases.insert(id, now_ms());
            }
            _ => self.write().await,
        }
        self.pause(1500).await;
        Ok(())
    }

    async fn pause(&mut self, max_ms: u64) {
        sleep(Duration::from_millis(self.rng.below(max_ms))).await;
    }

    fn describe(&self) -> String {
        let names: Vec<String> = self.bucket.state().objects.keys().cloned().collect();
        format!("purges {:?}, objects\n{}\n", self.purges, names.join("\n"))
    }

    fn revision(&self) -> i64 {
        self.history.len() as i64 - 1
    }

    /// Makes a call at a member that is awake and has a leader.
    async fn call(&self, request: impl Into<Request>) -> api::Result<Response> {
        let member = self.members.iter().find(|member| !*member.is_frozen.borrow()).unwrap();
        let read = RangeRequest { key: "k".into(), ..<_>::default() };
        for _ in 0..100 {
            if member.call(read.clone()).await.is_ok() {
                break;
            }
            sleep(Duration::from_millis(200)).await;
        }
        member.call(request).await
    }

    async fn write(&mut self) {
        let (key, sent_ms) = (Bytes::from(format!("k{}", self.rng.below(5))), now_ms());
        let mut keys = self.history.last().unwrap().keys.clone();
        if self.rng.one_in(4) && keys.remove(&key).is_some() {
            self.call(DeleteRangeRequest { key, ..<_>::default() }).await.unwrap();
        } else {
            let value = Bytes::from(self.history.len().to_string());
            keys.insert(key.clone(), value.clone());
            self.call(PutRequest { key, value, ..<_>::default() }).await.unwrap();
        }
        self.history.push(Revision { keys, sent_ms, acknowledged_ms: now_ms() });
    }

    /// Grants a lease, and waits until an object of its own has it.
    async fn grant(&mut self, id: i64) {
        sleep(Duration::from_secs(10)).await;
        self.call(LeaseGrantRequest::new(id, 1_000_000)).await.unwrap();
        self.leases.insert(id, now_ms());
        sleep(Duration::from_secs(10)).await;
    }

    /// The name of an object with changes, counted back from the last.
    fn recent_changes(&self, back: usize) -> String {
        let objects = &self.bucket.state().objects;
        objects.keys().filter(|name| name.contains("/changes/")).nth_back(back).unwrap().clone()
    }

    /// The ranges of revisions that `archive verify` lists, and the number of its faults.
    async fn verify(&self) -> (Vec<(i64, i64)>, usize) {
        let archive = self.bucket.copy();
        let cluster = archive.choose(None).await.unwrap();
        let catalog = archive.catalog(&cluster, RestorePoint::Revision(0)).await.unwrap();
        let report = archive.verify(&cluster, &catalog, drop).await.unwrap();
        let ranges = report.survey.ranges.iter().map(|(from, to)| (from.revision, to.revision));
        (ranges.collect(), report.faults.len())
    }

    async fn compact(&mut self) -> Result<()> {
        self.write().await;
        self.compacted = self.revision();
        let compaction = CompactionRequest { revision: self.compacted, physical: true };
        match self.call(compaction).await {
            Err(error) if error.text().contains("until the archive has it") => Ok(()),
            answer => answer.map(drop).context("a compaction is not answered"),
        }
    }

    /// Freezes the leader while it writes changes, and wakes it after others have gone on.
    async fn freeze_leader(&mut self) {
        self.write().await;
        self.bucket.state().freezes_writer = true;
        sleep(Duration::from_secs(3)).await;
        self.bucket.state().freezes_writer = false;
        for _ in 0..=self.rng.below(4) {
            self.write().await;
            self.pause(2000).await;
        }
        self.pause(5000).await;
        for member in &self.members {
            member.is_frozen.send_replace(false);
        }
    }

    /// Takes the bucket away, and compacts meanwhile. Sometimes a lack of space forces a purge.
    async fn outage(&mut self) -> Result<()> {
        self.bucket.state().is_away = true;
        for _ in 0..=self.rng.below(3) {
            self.write().await;
            self.pause(15_000).await;
        }
        self.compact().await?;
        if self.rng.one_in(3) {
            self.force_purge().await;
        }
        self.bucket.state().is_away = false;
        Ok(())
    }

    /// Raises and clears the alarm NOSPACE, so that the members purge what is not archived yet.
    async fn force_purge(&mut self) {
        self.purges.push((self.reported, self.compacted));
        for action in [AlarmAction::Activate, AlarmAction::Deactivate] {
            let (action, alarm) = (action as i32, AlarmType::NoSpace as i32);
            self.call(AlarmRequest { action, member_id: 1, alarm }).await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Waits until every member reports that all is archived.
    async fn settle(&mut self) -> Result<()> {
        let started_ms = now_ms();
        for member in &self.members {
            while until_ms(member) < started_ms {
                let status = member.status();
                ensure!(now_ms() < started_ms + 300_000, "the archive does not go on: {status}");
                sleep(Duration::from_secs(1)).await;
            }
        }
        Ok(())
    }

    /// The newest moment has all that any member reports.
    async fn check_newest(&mut self) -> Result<()> {
        let mut until = 0;
        for member in &self.members {
            until = until.max(until_ms(member));
            self.reported = self.reported.max(member.archived_revision());
        }
        let acknowledged = self.history.iter().rposition(|last| last.acknowledged_ms < until);
        self.reported = self.reported.max(acknowledged.unwrap_or(0) as i64);
        self.reports.push((now_ms() + 2, self.reported));
        let rebuilt =
            self.restore(&self.bucket.copy(), RestorePoint::Newest, self.reported).await?;
        for (id, _) in self.leases.iter().filter(|(_, granted_ms)| **granted_ms < until) {
            let has_lease = rebuilt.unversioned.leases.iter().any(|lease| lease.id == *id);
            ensure!(has_lease, "lease {id} is missing");
        }
        Ok(())
    }

    /// Every revision and time that was reported, and has not expired, restores.
    async fn check_all(&mut self) -> Result<()> {
        self.check_newest().await?;
        let (archive, kept_ms) = (self.bucket.copy(), now_ms() - KEEP_HOURS * 3_600_000);
        // A forced purge leaves a hole from what was reported before it to the full state at which
        // the changes go on.
        let catalog =
            archive.catalog(&archive.choose(None).await?, RestorePoint::Revision(0)).await?;
        let is_given_up = |revision| {
            self.purges.iter().any(|&(reported, compacted)| {
                let mut starts = catalog.changes.iter().map(|changes| changes.after);
                let resumed = starts.find(|&after| after >= compacted).unwrap_or(i64::MAX);
                let mut ends = catalog.states.iter().filter(|(_, marker)| marker.after_gap);
                reported < revision
                    && ends.any(|(end, _)| revision < end.revision && end.revision <= resumed)
            })
        };
        for revision in 1..=self.reported {
            if self.history[revision as usize].sent_ms > kept_ms && !is_given_up(revision) {
                self.restore(&archive, RestorePoint::Revision(revision), revision).await?;
            }
        }
        for &(time_ms, revision) in self.reports.iter().filter(|report| report.0 > kept_ms) {
            let mut restored = self.restore(&archive, RestorePoint::Time(time_ms), revision).await;
            if let Some(last) = restored.as_ref().err().and_then(revision_before_hole) {
                restored = self.restore(&archive, RestorePoint::Revision(last), revision).await;
            }
            let restored = restored?;
            let sent_ms = self.history[restored.moment.revision as usize].sent_ms;
            ensure!(sent_ms <= time_ms + 2, "the moment {time_ms} has a change of {sent_ms}");
        }
        Ok(())
    }

    /// Restores a point, which must reach the revision `at_least`, and compares its keys.
    async fn restore(
        &self,
        archive: &Archive,
        point: RestorePoint,
        at_least: i64,
    ) -> Result<Rebuilt> {
        let mut rows = Rows::default();
        let rebuilt =
            archive.rebuild(&archive.choose(None).await?, point, Users::Newest, &mut rows).await;
        let rebuilt = rebuilt.with_context(|| format!("{point:?}"))?;
        let revision = rebuilt.moment.revision;
        ensure!(revision >= at_least, "{point:?} is revision {revision}, not {at_least}");
        let mut keys = BTreeMap::new();
        for row in &rows.0 {
            let KeyValue { key, value, version, .. } = KeyValue::decode(row.value.clone())?;
            drop(if version == 0 { keys.remove(&key) } else { keys.insert(key, value) });
        }
        ensure!(keys == self.history[revision as usize].keys, "{point:?} has other keys");
        Ok(rebuilt)
    }
}

#[derive(Default)]
pub(crate) struct Rows(pub(crate) Vec<api::history::HistoryRow>);

impl Sink for Rows {
    fn restart(&mut self) -> Result<()> {
        self.0.clear();
        Ok(())
    }

    fn add(&mut self, rows: Vec<api::history::HistoryRow>) -> Result<()> {
        self.0.extend(rows);
        Ok(())
    }
}

/// The revision that the refusal of a time in a hole advises.
fn revision_before_hole(error: &anyhow::Error) -> Option<i64> {
    format!("{error:#}").split_once("Restore revision ")?.1.split_once(',')?.0.parse().ok()
}

/// The time that the member's status shows as "archived until", or 0.
fn until_ms(member: &Member) -> u64 {
    let status = member.status();
    let Some((_, time)) = status.split_once("archived until ") else { return 0 };
    let time = humantime::parse_rfc3339(time.split(';').next().unwrap()).unwrap();
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}
