//! Replicas. The invariant: a replica that serves has the keys that its source had at its revision.

use std::time::Duration;

use api::auth::{ROOT, User};
use api::follow::{FinishRequest, FinishResponse, VerifyRequest, VerifyResponse};
use api::history::{HistoryPartRequest, HistoryPartResponse, StoredAuth};
use api::kv::{
    DeleteRangeRequest, KeyValue, PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp,
};
use api::lease::{LeaseGrantRequest, LeaseLeasesRequest, LeaseLeasesResponse};
use api::{Error, Result};
use mvcc::Revision;
use mvcc::history::history_row;
use storage::MemDirectory;
use tokio::time::{sleep, timeout};

use crate::host::{Member, Rng, run, seeds};
use crate::source::{Cluster, State, all_keys};

const KEYS: [&str; 6] = ["p/a", "p/b", "p/c", "p/d", "q/a", "q/b"];
const STEPS: u32 = 150;

pub(crate) fn put(key: &'static str, value: impl ToString) -> PutRequest {
    PutRequest { key: key.into(), value: value.to_string().into(), ..<_>::default() }
}

/// A replica and its source.
struct Pair {
    cluster: Cluster,
    member: Member,
    prefix: &'static str,
    has_progress_requests: bool,
    rng: Rng,
}

impl Pair {
    fn start(cluster: &Cluster, prefix: &'static str, mut rng: Rng) -> Self {
        let has_progress_requests = !rng.one_in(4);
        let source = cluster.source(prefix, has_progress_requests);
        let member = Member::start(MemDirectory::new(), &mut rng, Some(source), None);
        Self { cluster: cluster.clone(), member, prefix, has_progress_requests, rng }
    }

    async fn restart(mut self) -> Self {
        let directory = self.member.crash().await;
        let source = self.cluster.source(self.prefix, self.has_progress_requests);
        self.member = Member::start(directory, &mut self.rng, Some(source), None);
        self
    }

    async fn read(&self, serializable: bool) -> Result<RangeResponse> {
        self.member.call(RangeRequest { serializable, ..all_keys(self.prefix) }).await
    }

    /// Checks the invariant. Returns the replica's revision, if it serves.
    async fn check(&self) -> Result<Option<i64>, String> {
        let Ok(Ok(answer)) = timeout(Duration::from_millis(1), self.read(true)).await else {
            return Ok(None);
        };
        let (revision, state) = (answer.header.revision, self.cluster.state());
        let is_true = state.truth.get(&revision).into_iter().flatten().any(|keys| {
            keys.iter().filter(|kv| kv.key.starts_with(self.prefix.as_bytes())).eq(&answer.kvs)
        });
        match is_true {
            true => Ok(Some(revision)),
            false => Err(format!("at revision {revision} the source never had {:?}", answer.kvs)),
        }
    }

    async fn finish(&self, force: bool) -> Result<FinishResponse> {
        self.member.call(FinishRequest { force }).await
    }

    async fn verify(&self) -> VerifyResponse {
        self.member.call(VerifyRequest {}).await.expect("verify")
    }
}

/// Changes one or two keys. No value is written twice.
fn write(state: &mut State) {
    let first = state.rng.below(KEYS.len() as u64) as usize;
    let keys = KEYS.iter().cycle().skip(first).take(1 + state.rng.below(2) as usize);
    let change = |key: &&'static str| match state.rng.one_in(3) {
        true => DeleteRangeRequest { key: (*key).into(), ..<_>::default() }.into(),
        false => RequestOp::from(put(key, state.rng.next())),
    };
    let changes = keys.map(change).collect();
    state.write(changes);
}

/// Plays one seed. The deliberate bug `trusts_old` makes the replica take an old source for a new.
async fn play(seed: u64, trusts_old: bool) -> Result<(), String> {
    let mut rng = Rng(seed);
    let cluster = Cluster::new(rng.next(), trusts_old || rng.one_in(2));
    let (may_restore, mut was_restored) = (rng.one_in(3), false);
    {
        let mut state = cluster.state();
        state.max_lag = rng.below(30);
        if trusts_old {
            state.storage_version = "3.6.0";
        }
        (0..rng.below(20)).for_each(|_| write(&mut state));
    }
    let mut pair = Pair::start(&cluster, if rng.one_in(2) { "p/" } else { "" }, Rng(rng.next()));
    for _ in 0..STEPS {
        let reached = pair.check().await?.unwrap_or(0);
        let (action, pause_ms) = (rng.below(100), if rng.one_in(10) { 2000 } else { 40 });
        if action < 3 {
            pair = pair.restart().await;
        }
        {
            let mut state = cluster.state();
            match action {
                3..7 => state.cut_connections(),
                7..10 => state.is_down = true,
                10..25 => state.is_down = false,
                25..33 => {
                    // Aim at the revision that the replica needs next, or at the newest ones.
                    let newest = state.store().revision();
                    let revision =
                        if rng.one_in(2) { reached + 1 } else { newest - rng.below(3) as i64 };
                    state.change(|store| drop(store.compact(revision.max(1))));
                }
                33 if may_restore => {
                    state.restore(1 + rng.below(20) as usize, if rng.one_in(3) { 1000 } else { 0 });
                    // The source may be ahead again before the replica connects.
                    (0..rng.below(30)).for_each(|_| write(&mut state));
                    was_restored = true;
                }
                _ => (0..=rng.below(3)).for_each(|_| write(&mut state)),
            }
        }
        sleep(Duration::from_millis(rng.below(pause_ms))).await;
    }
    {
        let mut state = cluster.state();
        (state.is_down, state.max_lag) = (false, 0);
    }
    for _ in 0..40 {
        pair.check().await?;
        sleep(Duration::from_secs(1)).await;
    }
    let (status, newest) = (pair.member.status().await, cluster.state().store().revision());
    match pair.check().await? {
        None if was_restored && status.contains("differs at revision") => Ok(()),
        Some(revision) if revision == newest => match pair.verify().await {
            VerifyResponse { is_equal: Some(true), .. } => Ok(()),
            VerifyResponse { text, .. } => Err(format!("verify: {text}")),
        },
        end => Err(format!(
            "it ends at {end:?} of {newest}: {status} {:?}",
            pair.member.reported().halt
        )),
    }
}

#[test]
fn a_replica_that_serves_equals_its_source() {
    for seed in seeds(40) {
        assert_eq!(run(play(seed, false)), Ok(()), "KVORUM_TEST_SEED={seed}");
    }
}

#[test]
fn a_restore_that_undoes_the_compaction_behind_a_gap_mixes_no_histories() {
    assert_eq!(run(play(1_886_188_919_062_567, false)), Ok(()));
}

#[test]
fn a_replica_that_trusts_the_watches_of_old_versions_is_noticed() {
    let is_noticed = |seed| run(play(seed, true)).is_err_and(|why| why.contains("never had"));
    assert!((0..20).any(is_noticed));
}

#[test]
fn a_restore_during_the_import_of_a_lagging_backup_mixes_no_histories() {
    for seed in 0..60 {
        let mixes = run(async {
            let (cluster, mut rng) = (Cluster::new(seed, false), Rng(seed));
            cluster.state().max_lag = 3;
            (0..20).for_each(|_| write(&mut cluster.state()));
            let pair = Pair::start(&cluster, "", Rng(rng.next()));
            // The backup is taken, and on its way.
            while cluster.state().backups == 0 {
                sleep(Duration::from_millis(1)).await;
            }
            cluster.state().restore(10, 0);
            (0..15).for_each(|_| write(&mut cluster.state()));
            for _ in 0..300 {
                pair.check().await?;
                sleep(Duration::from_millis(10)).await;
            }
            Ok::<_, String>(())
        });
        assert_eq!(mixes, Ok(()), "seed {seed}");
    }
}

/// Starts a replica of all keys, and waits until it has them.
async fn loaded(cluster: &Cluster, seed: u64) -> Pair {
    let pair = Pair::start(cluster, "", Rng(seed));
    sleep(Duration::from_secs(8)).await;
    assert!(pair.member.status().await.contains("by HashKV"), "{}", pair.member.status().await);
    pair
}

fn with_keys() -> Cluster {
    let cluster = Cluster::new(0, false);
    for key in KEYS {
        cluster.state().write(vec![put(key, "first").into()]);
    }
    cluster
}

pub(crate) fn assert_says<T: std::fmt::Debug>(result: Result<T>, words: &str) {
    assert!(result.as_ref().is_err_and(|error| error.text().contains(words)), "{result:?}");
}

#[test]
fn a_replica_that_differs_keeps_its_data_and_serves_nobody() {
    run(async {
        let cluster = with_keys();
        let pair = loaded(&cluster, 1).await;
        // The source gets another history that ends alike, which only a full comparison finds.
        let rewrite = |value: &str| {
            let mut state = cluster.state();
            state.change(|store| *store = mvcc::Store::new());
            state.write(vec![put(KEYS[0], value).into()]);
            KEYS[1..].iter().for_each(|key| state.write(vec![put(key, "first").into()]));
        };
        rewrite("other");
        let verified = pair.verify().await;
        assert_eq!(verified.is_equal, Some(false));
        assert!(verified.text.contains("`mv data data.old`"), "{}", verified.text);

        let pair = pair.restart().await;
        cluster.state().write(vec![put("p/later", 1).into()]);
        sleep(Duration::from_secs(8)).await;
        assert_says(pair.read(true).await, "differs");
        assert_says(pair.member.call::<PutResponse>(put("a", 1)).await, "differs");
        assert_says(pair.finish(false).await, "differs");
        assert!(pair.member.status().await.contains("differs at revision 7"));
        let backup: HistoryPartResponse =
            pair.member.call(HistoryPartRequest::default()).await.expect("a backup");
        assert_eq!((backup.header.revision, backup.rows.len()), (7, KEYS.len()));

        rewrite("first");
        assert_eq!(pair.verify().await.is_equal, Some(true));
        assert_eq!(pair.read(false).await.expect("it serves again").kvs.len(), KEYS.len());
    });
}

#[test]
fn a_restore_behind_a_compaction_is_noticed_by_its_bump_or_by_a_tombstone() {
    for (bump, main) in [(1000, 1007), (0, 8)] {
        run(async {
            let cluster = with_keys();
            cluster.state().write(vec![put("p/lost", 1).into()]);
            let pair = loaded(&cluster, 1).await;
            {
                let (mut state, key) = (cluster.state(), KEYS[0].into());
                let deleted = KeyValue { key, mod_revision: main, ..<_>::default() };
                let mut row = history_row(Revision::first(main), &deleted);
                state.restore(1, bump);
                if bump > 0 {
                    row.value.clear();
                } else {
                    let delete = DeleteRangeRequest { key: deleted.key, ..<_>::default() };
                    state.write(vec![delete.into()]);
                    (0..2).for_each(|n| state.write(vec![put("q/a", n).into()]));
                    state.change(|store| drop(store.compact(10)));
                }
                state.hidden_row = Some(row);
            }
            sleep(Duration::from_secs(20)).await;
            let status = pair.member.status().await;
            assert!(status.contains("differs at revision 8"), "{status}");
        });
    }
}

#[test]
fn an_interrupted_cutover_shows_until_it_is_undone_or_completed() {
    run(async {
        let cluster = with_keys();
        let mut pair = loaded(&cluster, 1).await;
        for is_undone in [true, false] {
            cluster.state().fails_after_alarm = true;
            assert_says(pair.finish(false).await, "Run this command again");
            pair = pair.restart().await;
            sleep(Duration::from_secs(5)).await;
            assert!(pair.member.status().await.contains("`follow finish` has begun"));
            {
                let mut state = cluster.state();
                (state.is_down, state.fails_after_alarm) = (false, false);
                state.alarms.retain(|_| !is_undone);
            }
            sleep(Duration::from_secs(20)).await;
            assert_eq!(pair.member.status().await.contains("has begun"), !is_undone);
        }
        assert!(pair.finish(false).await.expect("finish").comparison.contains("equal"));
        assert_eq!(pair.member.status().await, "");
    });
}

#[test]
fn at_most_one_of_two_replicas_finishes() {
    for seed in 0..8 {
        run(async {
            let cluster = with_keys();
            cluster.state().rng = Rng(seed);
            let (one, other) = (loaded(&cluster, 1).await, loaded(&cluster, 2).await);
            let (first, second) = tokio::join!(one.finish(false), other.finish(false));
            assert!(first.is_err() || second.is_err(), "seed {seed}");
            let loser = if second.is_ok() { &one } else { &other };
            if first.is_err() && second.is_err() {
                one.finish(false).await.expect("both have withdrawn their fences");
            }
            assert_says(loser.finish(false).await, "another replica");
            assert_says(loser.finish(true).await, "still answers");
            assert_eq!(cluster.state().alarms.len(), 1);
        });
    }
}

#[test]
fn each_key_with_a_lease_can_expire_after_a_cutover() {
    for force in [false, true] {
        run(async {
            let cluster = with_keys();
            let pair = loaded(&cluster, 1).await;
            cluster.state().change(|store| {
                store.grant(&LeaseGrantRequest::new(9, 30)).expect("grant");
                store.put(&PutRequest { lease: 9, ..put("lock", 1) }).expect("put");
            });
            pair.read(false).await.expect("the key arrives");
            cluster.state().is_down = force;
            let finished = pair.finish(force).await.expect("finish");
            assert_eq!((finished.header.revision, finished.is_unfenced), (8, force));
            let leases: LeaseLeasesResponse = pair.member.call(LeaseLeasesRequest {}).await?;
            assert_eq!(leases.leases.len(), 1);
            sleep(Duration::from_secs(70)).await;
            assert_eq!(pair.read(false).await?.kvs.len(), KEYS.len());
            Ok::<_, Error>(())
        })
        .expect("the new cluster answers");
    }
}

#[test]
fn a_cutover_is_withdrawn_if_its_alarm_stops_no_write() {
    run(async {
        let cluster = with_keys();
        let pair = loaded(&cluster, 1).await;
        cluster.state().ignores_alarms = true;
        assert_says(pair.finish(false).await, "cannot be fenced");
        assert!(cluster.state().alarms.is_empty());
        assert!(!pair.member.status().await.contains("has begun"));
        cluster.state().write(vec![put("p/later", 1).into()]);
        assert_eq!(pair.read(false).await.expect("it follows on").kvs.len(), KEYS.len() + 1);
    });
}

#[test]
fn a_cutover_takes_over_the_leases_as_they_are_behind_the_fence() {
    let grant = |id, ttl| {
        move |store: &mut mvcc::Store| {
            store.grant(&LeaseGrantRequest::new(id, ttl)).expect("grant");
        }
    };
    let end = |id| {
        move |store: &mut mvcc::Store| {
            let part = api::follow::FollowRequest { ended: vec![id], ..<_>::default() };
            store.follow(&part).expect("revoke");
        }
    };
    for seed in 0..6 {
        run(async {
            let cluster = with_keys();
            (1..=3).for_each(|id| cluster.state().change(grant(id, 100)));
            let pair = loaded(&cluster, 1).await;
            {
                // None of this has a revision, so a member that lags does not show as such.
                let mut state = cluster.state();
                state.change(end(1));
                state.change(end(2));
                state.change(grant(2, 5000));
                state.change(grant(4, 400));
                (state.max_lag, state.rng) = (4, Rng(seed));
            }
            pair.finish(false).await.expect("finish");
            let backup: HistoryPartResponse =
                pair.member.call(HistoryPartRequest::default()).await.expect("a backup");
            let leases: Vec<_> = backup.leases.iter().map(|lease| (lease.id, lease.ttl)).collect();
            assert_eq!(leases, [(2, 5000), (3, 100), (4, 400)], "seed {seed}");
        });
    }
}

#[test]
fn a_cutover_keeps_authentication_on_although_a_cache_answers_without_a_login() {
    run(async {
        let cluster = with_keys();
        let pair = loaded(&cluster, 1).await;
        let users = vec![User { name: ROOT.into(), roles: vec![ROOT.into()], ..<_>::default() }];
        cluster.state().auth = StoredAuth { enabled: true, revision: 3, users, ..<_>::default() };
        pair.finish(false).await.expect("finish");
        assert_eq!(pair.read(false).await, Err(Error::UserEmpty));
    });
}
