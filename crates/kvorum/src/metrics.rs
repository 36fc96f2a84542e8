//! A server's metrics, under etcd's names, for `/metrics`.

mod apply;
mod calls;
mod peers;

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use api::cluster::Member;
use api::maintenance::StatusResponse;
use api::report::{MemberReport, Role};
use api::{ETCD_CLUSTER_VERSION, ETCD_VERSION};
use axum::response::{IntoResponse, Response as HttpResponse};
use http::header::CONTENT_TYPE;
use http::{Request, StatusCode};
use node::Counts;
use prometheus::core::Collector;
use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
    TextEncoder, exponential_buckets,
};

pub(crate) use self::calls::Followed;
pub(crate) use self::peers::Traffic;

const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// etcd's buckets for the disk: from 1 ms, doubling.
const DISK_BUCKETS: (f64, usize) = (0.001, 14);

/// All metrics of one server. Clones share their counters.
#[derive(Clone)]
pub(crate) struct Metrics(Arc<All>);

struct All {
    registry: Registry,
    syncs: Histogram,
    commits: Histogram,
    has_leader: IntGauge,
    is_leader: IntGauge,
    is_learner: IntGauge,
    leader_changes: IntCounter,
    committed: IntGauge,
    applied: IntGauge,
    pending: IntGauge,
    failed: IntCounter,
    quota: IntGauge,
    size: IntGauge,
    size_in_use: IntGauge,
    puts: IntGauge,
    deletes: IntGauge,
    revision: IntGauge,
    level: IntGauge,
    compact_revision: IntGauge,
    watchers: IntGauge,
    leases: IntGauge,
    archived_until: IntGauge,
    watch_streams: IntGauge,
    keys: IntGauge,
    follows: IntGauge,
    behind: IntGauge,
    slow_applies: IntCounter,
    apply_timer: Mutex<apply::ApplyTimer>,
    slow_reads: IntCounter,
    late_heartbeats: IntCounter,
    /// The interval at which a leader sends heartbeats.
    heartbeat: OnceLock<Duration>,
    id: IntGaugeVec,
    peers: peers::Peers,
    client_sent: IntCounter,
    client_received: IntCounter,
    calls: calls::Calls,
}

impl Metrics {
    /// Creates all metrics with the value zero. `extensive` adds the duration of gRPC calls.
    pub(crate) fn new(extensive: bool) -> Self {
        let registry = Registry::new();
        #[cfg(target_os = "linux")]
        registry
            .register(Box::new(prometheus::process_collector::ProcessCollector::for_self()))
            .expect("it is the first");
        let gauge = |name, about| register(&registry, IntGauge::new(name, about));
        let counter = |name, about| counter(&registry, name, about);
        let times = |name, about| exponential(&registry, name, about, DISK_BUCKETS);
        let gauges = |name, about, labels| {
            register(&registry, IntGaugeVec::new(Opts::new(name, about), labels))
        };
        for (name, label, version) in [
            ("etcd_server_version", "server_version", ETCD_VERSION),
            (
                "etcd_cluster_version",
                "cluster_version",
                ETCD_CLUSTER_VERSION.trim_end_matches(".0"),
            ),
        ] {
            let about = "The version of etcd whose API this is";
            let made = IntGaugeVec::new(Opts::new(name, about), &[label]);
            register(&registry, made).with_label_values(&[version]).set(1);
        }
        Self(Arc::new(All {
            syncs: times("etcd_disk_wal_fsync_duration_seconds", "How long syncs of the log take"),
            commits: times(
                "etcd_disk_backend_commit_duration_seconds",
                "How long steps of work on the store take",
            ),
            has_leader: gauge("etcd_server_has_leader", "Whether a leader is known"),
            is_leader: gauge("etcd_server_is_leader", "Whether this member leads"),
            is_learner: gauge("etcd_server_is_learner", "Whether this member has no vote"),
            leader_changes: counter(
                "etcd_server_leader_changes_seen_total",
                "Changes of the leader",
            ),
            committed: gauge("etcd_server_proposals_committed_total", "Last committed index"),
            applied: gauge("etcd_server_proposals_applied_total", "Last applied index"),
            pending: gauge("etcd_server_proposals_pending", "Writes that wait to be committed"),
            failed: counter("etcd_server_proposals_failed_total", "Writes that timed out"),
            quota: gauge("etcd_server_quota_backend_bytes", "Bytes that all versions may have"),
            size: gauge("etcd_mvcc_db_total_size_in_bytes", "Bytes of the store on the disk"),
            size_in_use: gauge(
                "etcd_mvcc_db_total_size_in_use_in_bytes",
                "Bytes of all versions of all keys",
            ),
            puts: gauge("etcd_mvcc_put_total", "Puts that this member has seen"),
            deletes: gauge("etcd_mvcc_delete_total", "Deletions that this member has seen"),
            revision: gauge("etcd_debugging_mvcc_current_revision", "The store's revision"),
            level: gauge("kvorum_cluster_level", "What all members know of each other's logs"),
            compact_revision: gauge(
                "etcd_debugging_mvcc_compact_revision",
                "The revision of the last compaction",
            ),
            watchers: gauge("etcd_debugging_mvcc_watcher_total", "Watches at this member"),
            leases: gauge("etcd_debugging_lease_total", "Leases that there are"),
            archived_until: gauge(
                "kvorum_archived_until_seconds",
                "Unix time before which every change is in the archive; 0 unless this member leads",
            ),
            id: gauges("etcd_server_id", "This member's id", &["server_id"]),
            watch_streams: gauge("etcd_debugging_mvcc_watch_stream_total", "Streams of watches"),
            keys: gauge("etcd_debugging_mvcc_keys_total", "Keys that there are"),
            follows: gauge(
                "kvorum_follow_connected",
                "Whether the cluster that this one follows answers",
            ),
            behind: gauge(
                "kvorum_follow_behind_revisions",
                "Revisions that this member is behind the followed cluster",
            ),
            apply_timer: Mutex::default(),
            slow_applies: counter(
                "etcd_server_slow_apply_total",
                "Changes and reads that took longer than 100 ms",
            ),
            slow_reads: counter(
                "etcd_server_slow_read_indexes_total",
                "Linearizable reads that timed out",
            ),
            late_heartbeats: counter(
                "etcd_server_heartbeat_send_failures_total",
                "Heartbeats that this member, as the leader, sent too late",
            ),
            heartbeat: OnceLock::new(),
            peers: peers::Peers::new(&registry),
            client_sent: counter("etcd_network_client_grpc_sent_bytes_total", "Bytes to clients"),
            client_received: counter(
                "etcd_network_client_grpc_received_bytes_total",
                "Bytes from clients",
            ),
            calls: calls::Calls::new(&registry, extensive),
            registry,
        }))
    }

    /// Sets the interval at which the member sends heartbeats as the leader.
    pub(crate) fn with_heartbeat(self, every: Duration) -> Self {
        // A member has a single interval, which is set before it starts.
        let _ = self.0.heartbeat.set(every);
        self
    }

    /// Records a sync of the log.
    pub(crate) fn synced(&self, took: Duration) {
        self.0.syncs.observe(took.as_secs_f64());
    }

    /// Records a step of work on the store.
    pub(crate) fn stepped(&self, took: Duration) {
        self.0.commits.observe(took.as_secs_f64());
    }

    /// Sets the Unix time before which every change is in the archive.
    pub(crate) fn archived_until(&self, seconds: u64) {
        self.0.archived_until.set(index(seconds));
    }

    /// Records a write that timed out.
    pub(crate) fn write_failed(&self) {
        self.0.failed.inc();
    }

    /// Records a linearizable read that timed out.
    pub(crate) fn read_failed(&self) {
        self.0.slow_reads.inc();
    }

    /// The counters of the traffic with a peer; `None` if the member knows no peer of this name.
    pub(crate) fn of_peer(&self, name: &str) -> Option<Traffic> {
        self.0.peers.traffic(name)
    }

    /// Records that a peer could not be reached.
    pub(crate) fn peer_failed(&self, name: &str) {
        self.0.peers.failed(name);
    }

    /// The counters of the bytes from clients and to clients.
    pub(crate) fn of_clients(&self) -> (IntCounter, IntCounter) {
        (self.0.client_received.clone(), self.0.client_sent.clone())
    }

    /// Records a turn of the node's task. It was due at `due`, began at `began`, and has just
    /// ended.
    pub(crate) fn turned(
        &self,
        (due, began): (Instant, Instant),
        counts: Counts,
        watch_streams: usize,
    ) {
        let (all, now) = (&self.0, Instant::now());
        let mut apply_timer = all.apply_timer.lock().unwrap_or_else(PoisonError::into_inner);
        if apply_timer.is_slow(began, now, &counts) {
            all.slow_applies.inc();
        }
        drop(apply_timer);
        // As in etcd, a heartbeat is late if it comes more than two intervals after the previous
        // one.
        let late = now.saturating_duration_since(due);
        if all.is_leader.get() == 1 && all.heartbeat.get().is_some_and(|every| late > *every) {
            all.late_heartbeats.inc();
        }
        all.puts.set(index(counts.puts));
        all.deletes.set(index(counts.deletes));
        all.pending.set(index(counts.proposals as u64));
        all.watchers.set(index(counts.watchers as u64));
        all.leases.set(index(counts.leases as u64));
        all.compact_revision.set(counts.compact_revision);
        all.watch_streams.set(index(watch_streams as u64));
    }

    /// Sets the number of keys from the last count.
    pub(crate) fn has_keys(&self, keys: i64) {
        self.0.keys.set(keys);
    }

    /// Sets how many revisions this member is behind the cluster that it follows; `None` if that
    /// cluster does not answer.
    pub(crate) fn set_follow_lag(&self, behind: Option<i64>) {
        self.0.follows.set(i64::from(behind.is_some()));
        if let Some(behind) = behind {
            self.0.behind.set(behind);
        }
    }

    /// Updates the metrics from a report of the member. `last` is the previous report.
    pub(crate) fn reported(&self, report: &MemberReport, last: Option<&MemberReport>) {
        let all = &self.0;
        all.has_leader.set(i64::from(report.leader.is_some()));
        all.is_leader.set(i64::from(report.role == Role::Leader));
        all.committed.set(index(report.commit));
        all.applied.set(index(report.applied));
        all.revision.set(report.revision);
        all.level.set(i64::from(report.level));
        let before = last.and_then(|last| last.leader.as_ref());
        if report.leader.is_some() && report.leader.as_ref() != before {
            all.leader_changes.inc();
        }
        all.peers.reported(report, last);
    }

    /// All metrics, in the text format of Prometheus. `status` is the member's answer to a status
    /// request, if there is one; `members` are the members of the cluster.
    pub(crate) fn page(&self, status: Option<StatusResponse>, members: &[Member]) -> HttpResponse {
        let all = &self.0;
        if let Some(status) = status {
            // Alerts divide by the quota. If there is none, the largest number prevents false
            // alerts.
            let quota = Some(status.db_size_quota).filter(|quota| *quota > 0);
            all.quota.set(quota.unwrap_or(i64::MAX));
            all.size.set(status.db_size);
            all.size_in_use.set(status.db_size_in_use);
            all.is_learner.set(i64::from(status.is_learner));
            let id = format!("{:x}", status.header.member_id);
            all.id.with_label_values(&[&id]).set(1);
        }
        let mut families = all.registry.gather();
        peers::show_ids(&mut families, members);
        match TextEncoder::new().encode_to_string(&families) {
            Ok(text) => ([(CONTENT_TYPE, TEXT)], text).into_response(),
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        }
    }

    /// Starts to measure a request; `None` if such requests are not measured.
    pub(crate) fn follow<B>(&self, request: &Request<B>) -> Option<Followed> {
        self.0.calls.follow(request)
    }
}

fn register<M: Collector + Clone + 'static>(registry: &Registry, made: prometheus::Result<M>) -> M {
    let metric = made.expect("its name is well formed");
    registry.register(Box::new(metric.clone())).expect("no two have one name");
    metric
}

fn counter(registry: &Registry, name: &str, about: &str) -> IntCounter {
    register(registry, IntCounter::new(name, about))
}

fn counters(registry: &Registry, name: &str, about: &str, labels: &[&str]) -> IntCounterVec {
    register(registry, IntCounterVec::new(Opts::new(name, about), labels))
}

/// A histogram of seconds with `count` buckets. The first one ends at `first`, and each other ends
/// at twice the value of the previous one.
fn exponential(
    registry: &Registry,
    name: &str,
    about: &str,
    (first, count): (f64, usize),
) -> Histogram {
    let buckets = exponential_buckets(first, 2.0, count).expect("they grow");
    let options = HistogramOpts::new(name, about).buckets(buckets);
    register(registry, Histogram::with_opts(options))
}

fn index(index: u64) -> i64 {
    i64::try_from(index).unwrap_or(i64::MAX)
}
