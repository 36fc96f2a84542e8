//! A cluster goes on from an older copy of its disks. The invariant: the archive refuses it, or
//! restores what it has. And no archive refuses the history that it has itself.

use std::collections::BTreeMap;
use std::time::Duration;

use api::Message as _;
use api::kv::{
    CompactionRequest, DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RangeResponse,
};
use api::session::{Request, Response};
use sidecar::archive::{RestorePoint, Settings, Users};
use storage::MemDirectory;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::archive::Rows;
use crate::bucket::{Bucket, Conditions};
use crate::cluster;
use crate::host::{Member, Rng, run, seeds};
use crate::replica::put;
use crate::source::all_keys;

const REFUSED: &str = "continued from older data";
const KEYS: [&str; 4] = ["a", "b", "c", "d"];
/// Long enough for several attempts to archive.
const SETTLE: Duration = Duration::from_secs(15);

fn settings(bucket: &Bucket) -> Settings {
    let archive = bucket.archive(watch::Sender::new(false));
    Settings { archive, interval: Duration::from_secs(1), keep: None, origin: None }
}

fn copy(directory: &MemDirectory) -> MemDirectory {
    MemDirectory::with_files(directory.image())
}

async fn start(directory: MemDirectory, rng: &mut Rng, bucket: Option<&Bucket>) -> Member {
    let member = Member::start(directory, rng, None, bucket.map(settings));
    sleep(Duration::from_secs(3)).await;
    member
}

async fn call(member: &Member, request: impl Into<Request>) -> i64 {
    member.call::<Response>(request).await.expect("a call").header().revision
}

/// Makes revisions, two at a time, and sometimes compacts them. Equal seeds make equal histories.
async fn change(member: &Member, seed: u64, count: u64, compactions: &mut Rng) {
    let mut rng = Rng(seed);
    for _ in 0..count {
        let key = KEYS[rng.below(KEYS.len() as u64) as usize];
        call(member, put(key, rng.next())).await;
        let revision = match rng.one_in(2) {
            true => call(member, DeleteRangeRequest { key: key.into(), ..<_>::default() }).await,
            false => call(member, put(key, rng.next())).await,
        };
        if compactions.one_in(4) {
            // An archive that refuses this history holds back the purge.
            let compaction = CompactionRequest { revision, physical: true };
            if let Err(error) = member.call::<Response>(compaction).await {
                assert!(error.text().contains("until the archive has it"), "{error}");
            }
        }
        sleep(Duration::from_millis(400)).await;
    }
}

async fn assert_restores(bucket: &Bucket, member: &Member, seed: u64) {
    let (archive, mut rows) = (bucket.copy(), Rows::default());
    let cluster = archive.choose(None).await.expect("one cluster");
    archive
        .rebuild(&cluster, RestorePoint::Newest, Users::Newest, &mut rows)
        .await
        .expect("a restore");
    let pairs = rows.0.into_iter().map(|row| KeyValue::decode(row.value).expect("a row"));
    let last: BTreeMap<_, _> = pairs.map(|pair| (pair.key.clone(), pair)).collect();
    let restored: Vec<_> = last.into_values().filter(|pair| pair.version > 0).collect();
    let served: RangeResponse = member.call(all_keys("")).await.expect("range");
    assert_eq!(restored, served.kvs, "KVORUM_TEST_SEED={seed}");
}

/// Archives a history whose last change is alone in its object. Returns the directories from before
/// and after `lost` pairs of changes.
async fn archived(bucket: &Bucket, rng: &mut Rng, lost: u64) -> (MemDirectory, MemDirectory) {
    let member = start(MemDirectory::new(), rng, None).await;
    change(&member, rng.next(), rng.below(6), rng).await;
    let member = start(member.crash().await, rng, Some(bucket)).await;
    change(&member, rng.next(), rng.below(6), rng).await;
    let older = member.crash().await;
    let member = start(copy(&older), rng, Some(bucket)).await;
    change(&member, rng.next(), lost, rng).await;
    sleep(Duration::from_secs(3)).await;
    call(&member, put("state", "ready")).await;
    sleep(Duration::from_secs(3)).await;
    (older, member.crash().await)
}

#[test]
fn an_archive_continues_its_own_history_and_no_other() {
    let mut refusals = 0;
    for seed in seeds(24) {
        run(async {
            let (bucket, rng) = (Bucket::new(seed, Conditions::Honored, None), &mut Rng(seed));
            let (lost, is_fork) = (1 + rng.below(4), seed % 3 > 0);
            let (older, newer) = archived(&bucket, rng, lost).await;
            // Without the archive, nothing keeps the member from purging.
            let first = rng.one_in(2).then_some(&bucket);
            let mut member = start(if is_fork { older } else { newer }, rng, first).await;
            if is_fork {
                change(&member, rng.next(), lost, rng).await;
                call(&member, put("state", "ready")).await;
            }
            change(&member, rng.next(), rng.below(3), rng).await;
            if first.is_none() {
                member = start(member.crash().await, rng, Some(&bucket)).await;
            }
            call(&member, put("later", 1)).await;
            sleep(SETTLE).await;
            if !member.status().await.contains(REFUSED) {
                return assert_restores(&bucket, &member, seed).await;
            }
            assert!(is_fork, "its own history is refused: KVORUM_TEST_SEED={seed}");
            assert_eq!(member.reported().archived_until_seconds, 0);
            refusals += 1;
            // A refusal is repeated without reading the archive through.
            let before = bucket.state().reads;
            sleep(Duration::from_secs(100)).await;
            assert!(bucket.state().reads - before <= 30);
        });
    }
    assert!(refusals > 0);
}

#[test]
fn a_key_that_the_archive_lacks_is_noticed_after_a_purge_beyond_its_end() {
    run(async {
        let (bucket, rng) = (Bucket::new(0, Conditions::Honored, None), &mut Rng(0));
        let member = start(archived(&bucket, rng, 1).await.0, rng, None).await;
        let mut revision = 0;
        for key in ["kept", "x", "x", "x", "x"] {
            revision = call(&member, put(key, 1)).await;
        }
        call(&member, CompactionRequest { revision, physical: true }).await;
        let member = start(member.crash().await, rng, Some(&bucket)).await;
        sleep(SETTLE).await;
        assert!(member.status().await.contains(REFUSED), "{}", member.status().await);
    });
}

#[test]
fn changes_never_follow_objects_that_cannot_be_compared() {
    run(async {
        let (bucket, rng) = (Bucket::new(0, Conditions::Honored, None), &mut Rng(0));
        let member = start(archived(&bucket, rng, 1).await.0, rng, None).await;
        call(&member, put("kept", 1)).await;
        call(&member, put("kept", 2)).await;
        let end = call(&member, put("state", "ready")).await;
        call(&member, put("later", 1)).await;
        let is_piece = |name: &String| name.contains("/states/") && !name.contains("/end-");
        let objects = bucket.state().objects.clone();
        bucket.state().objects.retain(|name, _| !is_piece(name));
        let member = start(member.crash().await, rng, Some(&bucket)).await;
        sleep(SETTLE).await;
        assert_restores(&bucket, &member, 0).await;

        // Nor is anything mixed if the objects come back.
        bucket.state().objects.extend(objects);
        let mut rows = Rows::default();
        let cluster = bucket.copy().choose(None).await.expect("one cluster");
        bucket.state().objects.retain(|name, _| !name.ends_with("-after-gap"));
        let rebuilt =
            bucket.copy().rebuild(&cluster, RestorePoint::Newest, Users::Newest, &mut rows).await;
        assert!(!rebuilt.is_ok_and(|rebuilt| rebuilt.moment.revision > end));
    });
}

#[test]
fn a_copy_that_has_purged_is_not_mixed_with_an_original_that_still_runs() {
    // A key that is put again shows the fork by its create revision; one that is deleted hides it.
    for is_hidden in [false, true] {
        run(async {
            let (bucket, rng) = (Bucket::new(0, Conditions::Honored, None), &mut Rng(0));
            let member = start(MemDirectory::new(), rng, Some(&bucket)).await;
            call(&member, put("base", 1)).await;
            let older = member.crash().await;
            let original = start(copy(&older), rng, Some(&bucket)).await;
            call(&original, put("original", 1)).await;
            let fork = start(older, rng, None).await;
            for number in 0..3 {
                call(&fork, put("fork", number)).await;
            }
            if is_hidden {
                call(&fork, DeleteRangeRequest { key: "fork".into(), ..<_>::default() }).await;
            }
            let revision = call(&fork, put("fork", 3)).await;
            call(&fork, CompactionRequest { revision, physical: true }).await;
            let fork = start(fork.crash().await, rng, Some(&bucket)).await;
            sleep(SETTLE).await;
            for number in 0..8 {
                call(&original, put("later", number)).await;
                sleep(Duration::from_secs(2)).await;
            }
            sleep(SETTLE).await;
            let (archived, refused) = if is_hidden { (fork, original) } else { (original, fork) };
            assert!(refused.status().await.contains(REFUSED), "{}", refused.status().await);
            assert_restores(&bucket, &archived, 0).await;
        });
    }
}

#[test]
fn a_sleeping_member_compares_only_what_it_has_not_archived_itself() {
    run(async {
        let (bucket, rng) = (Bucket::new(0, Conditions::Honored, None), &mut Rng(0));
        let settings = settings(&bucket);
        let upload = async |member: &Member, writes: &[PutRequest], mut archived| {
            for write in writes {
                call(member, write.clone()).await;
                archived = member.sidecar.upload_once(&settings, archived).await.expect("upload");
            }
            archived
        };
        let member = Member::sleeper(MemDirectory::new(), rng);
        sleep(Duration::from_secs(3)).await;
        let before_copy = upload(&member, &vec![put("base", 1); 20], 1).await;
        let older = member.crash().await;
        let member = Member::sleeper(copy(&older), rng);
        sleep(Duration::from_secs(3)).await;
        let reads = bucket.state().reads;
        upload(&member, &[put("lost", 1), put("state", "ready")], before_copy).await;
        // The host has not saved the results of those uploads.
        upload(&member, &[put("state", "set")], before_copy).await;
        assert!(bucket.state().reads - reads < 15);
        drop(member);

        let member = Member::sleeper(older, rng);
        sleep(Duration::from_secs(3)).await;
        for write in [put("kept", 1), put("state", "ready"), put("state", "set"), put("later", 1)] {
            call(&member, write).await;
        }
        let refusal = member.sidecar.upload_once(&settings, before_copy).await.expect_err("a fork");
        assert!(refusal.to_string().contains(REFUSED), "{refusal}");
    });
}

#[test]
fn no_member_reports_another_history_as_its_archive() {
    run(async {
        let (bucket, rng) = (Bucket::new(0, Conditions::Honored, None), &mut Rng(0));
        let mut live = async |directories, puts| {
            let members = cluster::start(directories, rng, |_, _| (None, Some(settings(&bucket))));
            sleep(Duration::from_secs(5)).await;
            for number in 0..puts {
                members[0].call(put("a", number)).await.expect("put");
            }
            members[0].call(RangeRequest { key: "a".into(), ..<_>::default() }).await.expect("get");
            sleep(2 * SETTLE).await;
            let statuses: Vec<_> = members.iter().map(cluster::Member::status).collect();
            let mut directories = Vec::new();
            for member in members {
                directories.push(member.crash().await);
            }
            (directories, statuses)
        };
        let (older, _) = live((0..3).map(|_| MemDirectory::new()).collect(), 1).await;
        let (_, statuses) = live(older.iter().map(copy).collect(), 5).await;
        assert!(statuses.iter().all(|line| line.starts_with("archived until")), "{statuses:?}");
        let (_, statuses) = live(older, 2).await;
        assert!(statuses.iter().all(|line| line.starts_with("archived nothing")), "{statuses:?}");
    });
}
