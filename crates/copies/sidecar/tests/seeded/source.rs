//! A cluster to follow, with the habits of real ones: members that lag, compactions, restores from
//! a backup, outages, and the faults of etcd's watches before 3.6.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use api::auth::AuthStatusResponse;
use api::follow::FollowRequest;
use api::history::{GrantedLease, HistoryRow, StoredAuth};
use api::kv::{KeyValue, RangeRequest, RequestOp, ResponseHeader, TxnRequest};
use api::lease::{LeaseLeasesResponse, LeaseRevokeRequest, LeaseStatus, LeaseTimeToLiveResponse};
use api::maintenance::{
    AlarmAction, AlarmMember, AlarmResponse, AlarmType, HashKvResponse, SnapshotResponse,
    StatusResponse,
};
use api::session::{Request, Response};
use api::watch::{Event, WatchCreateRequest, WatchResponse};
use api::{Bytes, Error, Message as _, Result, prefix_range};
use async_trait::async_trait;
use mvcc::history::decode_row_key;
use mvcc::{Budget, HistoryCursor, Store};
use sidecar::follow::{Answers, Settings, Source, Upstream};
use tokio::time::{Instant, sleep, sleep_until};

use crate::host::Rng;

pub(crate) struct State {
    pub(crate) rng: Rng,
    /// The store after each change. A member that lags shows an earlier one.
    stores: Vec<Store>,
    /// The keys at each revision, in each history that the cluster has had.
    pub(crate) truth: BTreeMap<i64, Vec<Vec<KeyValue>>>,
    /// Whether watches have the faults of old versions.
    pub(crate) is_old: bool,
    pub(crate) storage_version: &'static str,
    /// The number of changes by which a member may lag.
    pub(crate) max_lag: u64,
    pub(crate) is_down: bool,
    /// Whether the cluster goes down as soon as an alarm is raised.
    pub(crate) fails_after_alarm: bool,
    /// Whether writes succeed in spite of an alarm, as they do where they are passed on.
    pub(crate) ignores_alarms: bool,
    /// The users. Reads need no login in any case, as if a proxy had them in its cache.
    pub(crate) auth: StoredAuth,
    /// Counts the times that all connections were cut.
    connection: u64,
    pub(crate) alarms: BTreeSet<u64>,
    /// Counts the backups that were taken.
    pub(crate) backups: u32,
    /// A row that only backups have: the mark of a bump, or one that is not purged yet.
    pub(crate) hidden_row: Option<HistoryRow>,
}

impl State {
    pub(crate) fn store(&self) -> &Store {
        self.stores.last().expect("there is a store")
    }

    pub(crate) fn change(&mut self, change: impl FnOnce(&mut Store)) {
        let mut store = self.store().clone();
        change(&mut store);
        let keys = store.range(&all_keys("")).expect("range").kvs;
        self.truth.entry(store.revision()).or_default().push(keys);
        self.stores.push(store);
    }

    pub(crate) fn write(&mut self, success: Vec<RequestOp>) {
        self.change(|store| {
            store.txn(&TxnRequest { success, ..<_>::default() }).expect("txn");
        });
    }

    pub(crate) fn cut_connections(&mut self) {
        self.connection += 1;
    }

    /// Goes back by some changes. `bump` does what `--bump-revision --mark-compacted` do.
    pub(crate) fn restore(&mut self, changes: usize, bump: i64) {
        self.stores.truncate(self.stores.len().saturating_sub(changes).max(1));
        if bump > 0 {
            let revision = self.store().revision() + bump;
            let bump = FollowRequest { revision, compact_revision: revision, ..<_>::default() };
            self.change(|store| store.follow(&bump).expect("bump"));
        }
        // All members start from the backup.
        self.stores.drain(..self.stores.len() - 1);
        self.cut_connections();
    }

    /// The store of the member that a balancer has picked.
    fn any_store(&mut self) -> &Store {
        let lag = if self.rng.one_in(2) { 0 } else { self.rng.below(self.max_lag + 1) };
        &self.stores[(self.stores.len() - 1).saturating_sub(lag as usize)]
    }

    fn answer(&mut self, request: Request) -> Result<Response> {
        let header = |store: &Store| ResponseHeader {
            cluster_id: 7,
            revision: store.revision(),
            ..<_>::default()
        };
        Ok(match request {
            Request::Range(range) => self.store().range(&range)?.into(),
            Request::Status(_) => StatusResponse {
                header: header(self.any_store()),
                storage_version: self.storage_version.into(),
                errors: self
                    .alarms
                    .iter()
                    .map(|id| format!("memberID:{id}  alarm:CORRUPT"))
                    .collect(),
                ..<_>::default()
            }
            .into(),
            Request::HashKv(request) => {
                let (is_old, store) = (self.is_old, self.any_store());
                if is_old && (1..=store.compact_revision()).contains(&request.revision) {
                    return Err(Error::Compacted);
                }
                let mvcc::Hash { hash, compact_revision, .. } = store.hash(request.revision)?;
                HashKvResponse { header: header(store), hash, compact_revision, hash_revision: 0 }
                    .into()
            }
            Request::LeaseLeases(_) => {
                let current = std::ptr::from_ref(self.store());
                let store = self.any_store();
                let leases = store.leases().map(|(id, _)| LeaseStatus { id }).collect();
                // The member with the id 0 answers linearizable reads.
                let member_id = u64::from(!std::ptr::eq(store, current));
                let header = ResponseHeader { member_id, ..header(store) };
                LeaseLeasesResponse { header, leases }.into()
            }
            // Each lease has expired, and is not revoked yet.
            Request::LeaseTimeToLive(lease) => {
                let granted_ttl = self.store().lease(lease.id).unwrap_or(0);
                LeaseTimeToLiveResponse { id: lease.id, ttl: -1, granted_ttl, ..<_>::default() }
                    .into()
            }
            Request::AuthStatus(_) => {
                let StoredAuth { enabled, revision: auth_revision, .. } = self.auth;
                AuthStatusResponse { enabled, auth_revision, ..<_>::default() }.into()
            }
            Request::Alarm(alarm) => {
                match alarm.action() {
                    AlarmAction::Get => {}
                    AlarmAction::Activate => {
                        self.alarms.insert(alarm.member_id);
                        self.is_down |= self.fails_after_alarm;
                    }
                    AlarmAction::Deactivate => drop(self.alarms.remove(&alarm.member_id)),
                }
                let raised =
                    |&member_id| AlarmMember { member_id, alarm: AlarmType::Corrupt.into() };
                AlarmResponse { alarms: self.alarms.iter().map(raised).collect(), ..<_>::default() }
                    .into()
            }
            Request::LeaseRevoke(LeaseRevokeRequest { id: 0 }) => {
                let is_fenced = !self.alarms.is_empty() && !self.ignores_alarms;
                return Err(if is_fenced { Error::Corrupt } else { Error::LeaseNotFound });
            }
            request => panic!("the replica has sent {request:?}"),
        })
    }
}

pub(crate) fn all_keys(prefix: &'static str) -> RangeRequest {
    let (key, range_end) = prefix_range(&prefix.into());
    RangeRequest { key, range_end, ..<_>::default() }
}

/// The rows that a store's compaction has left, each with its key-value pair.
fn rows(store: &Store, is_old: bool) -> Vec<(HistoryRow, KeyValue)> {
    let mut cursor = HistoryCursor::new(store, &<_>::default()).expect("history");
    let part = cursor.step(store, &mut Budget::new(1_000_000)).expect("history").expect("one part");
    let compacted = store.compact_revision();
    let visible = store.range(&RangeRequest { revision: compacted.max(1), ..all_keys("") });
    let visible = visible.expect("range").kvs;
    let with_pair = |row: HistoryRow| {
        let mod_revision = decode_row_key(&row.key).expect("a revision").main;
        let pair =
            KeyValue { mod_revision, ..KeyValue::decode(row.value.clone()).expect("a pair") };
        (row, pair)
    };
    let is_kept = |pair: &KeyValue| {
        pair.mod_revision > compacted - i64::from(!is_old) || visible.contains(pair)
    };
    part.rows.into_iter().map(with_pair).filter(|(_, pair)| is_kept(pair)).collect()
}

/// A handle of the cluster.
#[derive(Clone)]
pub(crate) struct Cluster(Arc<Mutex<State>>);

impl Cluster {
    pub(crate) fn new(seed: u64, is_old: bool) -> Self {
        Self(Arc::new(Mutex::new(State {
            rng: Rng(seed),
            stores: vec![Store::new()],
            truth: BTreeMap::from([(1, vec![Vec::new()])]),
            is_old,
            storage_version: if is_old { "" } else { "3.6.0" },
            max_lag: 0,
            is_down: false,
            fails_after_alarm: false,
            ignores_alarms: false,
            auth: StoredAuth { revision: 1, ..<_>::default() },
            connection: 0,
            alarms: BTreeSet::new(),
            backups: 0,
            hidden_row: None,
        })))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    pub(crate) fn source(&self, prefix: &'static str, has_progress_requests: bool) -> Source {
        let settings = Settings {
            urls: "the source".into(),
            prefix: prefix.into(),
            user: None,
            has_certificate: false,
            has_progress_requests,
            memory_bytes: u64::MAX,
            new_spool: None,
            saved_files: None,
            data_dir: Some("data".into()),
        };
        Source::new(self.clone(), settings).expect("valid settings")
    }

    /// The time of one way through the network, which is sometimes long.
    fn delay(&self) -> Duration {
        let rng = &mut self.state().rng;
        let limit = if rng.one_in(8) { 400 } else { 10 };
        Duration::from_millis(1 + rng.below(limit))
    }
}

#[async_trait]
impl Upstream for Cluster {
    async fn call(&self, request: Request, _: &str) -> Result<Response> {
        sleep(self.delay()).await;
        while self.state().is_down {
            sleep(Duration::from_millis(500)).await;
        }
        let answer = self.state().answer(request);
        sleep(self.delay()).await;
        answer
    }

    fn watch(&self, create: WatchCreateRequest, _: &str) -> Box<dyn Answers<WatchResponse>> {
        let connection = self.state().connection;
        let (cluster, due) = (self.clone(), Instant::now());
        Box::new(Watch {
            cluster,
            create,
            connection,
            due,
            is_created: false,
            wants_progress: false,
        })
    }

    fn snapshot(&self, _: &str) -> Box<dyn Answers<SnapshotResponse>> {
        let mut state = self.state();
        state.backups += 1;
        let (is_old, auth, store) = (state.is_old, state.auth.clone(), state.any_store());
        let leases = store.leases().map(|(id, ttl)| GrantedLease::new(id, ttl)).collect();
        let compact_revision = store.compact_revision().max(0);
        let metadata = backup::Metadata { compact_revision, leases, auth };
        let mut rows: Vec<_> = rows(store, is_old).into_iter().map(|(row, _)| row).collect();
        rows.extend(state.hidden_row.clone());
        rows.sort_by(|a, b| a.key.cmp(&b.key));
        let (rows, mut file) = (|| rows.iter().cloned().map(Ok), Vec::new());
        let append = |bytes: &[u8]| {
            file.extend_from_slice(bytes);
            Ok(())
        };
        backup::write(&metadata, rows, append).expect("a backup");
        let due = Instant::now() + Duration::from_millis(state.rng.below(1000));
        Box::new(Snapshot { file: Some(file.into()), due })
    }
}

struct Snapshot {
    file: Option<Bytes>,
    due: Instant,
}

#[async_trait]
impl Answers<SnapshotResponse> for Snapshot {
    async fn next(&mut self) -> Option<Result<SnapshotResponse>> {
        sleep_until(self.due).await;
        self.file.take().map(|blob| Ok(SnapshotResponse { blob, ..<_>::default() }))
    }
}

struct Watch {
    cluster: Cluster,
    /// The request, whose start revision advances with the events that are sent.
    create: WatchCreateRequest,
    connection: u64,
    /// The time of the next look at the store.
    due: Instant,
    is_created: bool,
    wants_progress: bool,
}

impl Watch {
    fn look(&mut self) -> Option<Result<WatchResponse>> {
        let state = self.cluster.state();
        if state.connection != self.connection {
            return Some(Err(Error::Unavailable("the connection is cut".into())));
        }
        if state.is_down {
            return None;
        }
        let (store, mut answer) = (state.store(), WatchResponse::default());
        answer.header.revision = store.revision();
        let WatchCreateRequest { key, range_end, start_revision, .. } = &mut self.create;
        if !std::mem::replace(&mut self.is_created, true) {
            return Some(Ok(WatchResponse { created: true, ..answer }));
        }
        if state.is_old && std::mem::take(&mut self.wants_progress) {
            return Some(Ok(answer));
        }
        let compact_revision = store.compact_revision();
        if *start_revision < compact_revision {
            return Some(Ok(WatchResponse { canceled: true, compact_revision, ..answer }));
        }
        if *start_revision <= store.revision() {
            // Send a few revisions at a time, as etcd does for a watch that is behind.
            let revisions = *start_revision..(*start_revision + 3).min(store.revision() + 1);
            let is_watched =
                |kv: &KeyValue| kv.key >= *key && (**range_end == [0] || kv.key < *range_end);
            answer.events = rows(store, state.is_old)
                .into_iter()
                .filter(|(_, kv)| revisions.contains(&kv.mod_revision) && is_watched(kv))
                .map(|(_, kv)| Event { kind: (kv.version == 0).into(), kv, prev_kv: None })
                .collect();
            *start_revision = revisions.end;
            return (!answer.events.is_empty()).then_some(Ok(answer));
        }
        std::mem::take(&mut self.wants_progress).then_some(Ok(answer))
    }
}

#[async_trait]
impl Answers<WatchResponse> for Watch {
    async fn next(&mut self) -> Option<Result<WatchResponse>> {
        loop {
            sleep_until(self.due).await;
            self.due = Instant::now() + self.cluster.delay();
            if let Some(answer) = self.look() {
                return Some(answer);
            }
        }
    }

    fn request_progress(&mut self) {
        self.wants_progress = true;
    }
}
