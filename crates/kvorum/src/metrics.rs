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
use node::{Counts, Outcome};
use prometheus::core::Collector;
use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
    TextEncoder, exponential_buckets,
};

pub(crate) use self::calls::Measurement;
pub(crate) use self::peers::Traffic;

const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// etcd's histogram buckets for disk latency: the first bound in seconds, and the number of
/// buckets. The bounds double.
const DISK_BUCKETS: (f64, usize) = (0.001, 14);

/// All metrics of one server. Clones share their counters.
#[derive(Clone)]
pub(crate) struct Metrics(Arc<Inner>);

struct Inner {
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
    failed_writes: IntCounter,
    quota: IntGauge,
    size: IntGauge,
    size_in_use: IntGauge,
    quota_used: IntGauge,
    puts: IntCounter,
    deletes: IntCounter,
    revision: IntGauge,
    level: IntGauge,
    compact_revision: IntGauge,
    watchers: IntGauge,
    slow_watchers: IntGauge,
    events_sent: IntCounter,
    events_pending: IntGauge,
    leases: IntGauge,
    leases_granted: IntCounter,
    leases_revoked: IntCounter,
    leases_expired: IntCounter,
    auth_revision: IntGauge,
    defrag_running: IntGauge,
    archived_until: IntGauge,
    watch_streams: IntGauge,
    keys: IntGauge,
    follow_connected: IntGauge,
    follow_lag: IntGauge,
    follow_unfed: IntGauge,
    defrag_copied: IntGauge,
    defrag_total: IntGauge,
    data_differs: IntGauge,
    comparisons: IntCounterVec,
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
            .expect("the registry is empty");
        let gauge = |name, help| register(&registry, IntGauge::new(name, help));
        let counter = |name, help| counter(&registry, name, help);
        let histogram = |name, help| exponential_histogram(&registry, name, help, DISK_BUCKETS);
        let gauges = |name, help, labels| {
            register(&registry, IntGaugeVec::new(Opts::new(name, help), labels))
        };
        for (name, label, version) in [
            ("etcd_server_version", "server_version", ETCD_VERSION),
            (
                "etcd_cluster_version",
                "cluster_version",
                ETCD_CLUSTER_VERSION.trim_end_matches(".0"),
            ),
        ] {
            let help = "The version of etcd whose API this is";
            let metric = IntGaugeVec::new(Opts::new(name, help), &[label]);
            register(&registry, metric).with_label_values(&[version]).set(1);
        }
        Self(Arc::new(Inner {
            syncs: histogram("etcd_disk_wal_fsync_duration_seconds", "Duration of log syncs"),
            commits: histogram(
                "etcd_disk_backend_commit_duration_seconds",
                "Duration of the store's jobs",
            ),
            has_leader: gauge("etcd_server_has_leader", "Whether a leader is known"),
            is_leader: gauge("etcd_server_is_leader", "Whether this member leads"),
            is_learner: gauge("etcd_server_is_learner", "Whether this member is a learner"),
            leader_changes: counter(
                "etcd_server_leader_changes_seen_total",
                "Changes of the leader",
            ),
            committed: gauge("etcd_server_proposals_committed_total", "Last committed index"),
            applied: gauge("etcd_server_proposals_applied_total", "Last applied index"),
            pending: gauge("etcd_server_proposals_pending", "Writes waiting to be committed"),
            failed_writes: counter("etcd_server_proposals_failed_total", "Writes that timed out"),
            quota: gauge("etcd_server_quota_backend_bytes", "The storage quota in bytes"),
            size: gauge("etcd_mvcc_db_total_size_in_bytes", "Bytes of the store on the disk"),
            size_in_use: gauge(
                "etcd_mvcc_db_total_size_in_use_in_bytes",
                "Bytes of the store that a defragmentation would not free",
            ),
            quota_used: gauge(
                "kvorum_quota_used_bytes",
                "Bytes of all versions of all keys, which the quota limits",
            ),
            puts: counter("etcd_mvcc_put_total", "Puts that this member has seen"),
            deletes: counter("etcd_mvcc_delete_total", "Deletions that this member has seen"),
            revision: gauge("etcd_debugging_mvcc_current_revision", "The store's revision"),
            level: gauge("kvorum_cluster_level", "The data format that all members support"),
            compact_revision: gauge(
                "etcd_debugging_mvcc_compact_revision",
                "The revision of the last compaction",
            ),
            watchers: gauge("etcd_debugging_mvcc_watcher_total", "Watches at this member"),
            slow_watchers: gauge(
                "etcd_debugging_mvcc_slow_watcher_total",
                "Watches that are behind",
            ),
            events_sent: counter("etcd_debugging_mvcc_events_total", "Events sent to watches"),
            events_pending: gauge(
                "etcd_debugging_mvcc_pending_events_total",
                "Events waiting to be sent",
            ),
            leases_granted: counter("etcd_debugging_lease_granted_total", "Leases granted"),
            leases_revoked: counter("etcd_debugging_lease_revoked_total", "Leases that have ended"),
            leases_expired: counter(
                "etcd_debugging_server_lease_expired_total",
                "Leases that this member, as the leader, has let expire",
            ),
            auth_revision: gauge("etcd_debugging_auth_revision", "The revision of users and roles"),
            defrag_running: gauge("etcd_disk_defrag_inflight", "Whether a defragmentation runs"),
            leases: gauge("etcd_debugging_lease_total", "Number of leases"),
            archived_until: gauge(
                "kvorum_archived_until_seconds",
                "Unix time before which every change is in the archive; 0 unless this member leads",
            ),
            id: gauges("etcd_server_id", "This member's id", &["server_id"]),
            watch_streams: gauge("etcd_debugging_mvcc_watch_stream_total", "Streams of watches"),
            keys: gauge("etcd_debugging_mvcc_keys_total", "Number of keys"),
            follow_connected: gauge(
                "kvorum_follow_connected",
                "Whether the cluster that this one follows answers",
            ),
            defrag_copied: gauge(
                "kvorum_defrag_copied_bytes",
                "Bytes of rows that the running defragmentation has copied",
            ),
            defrag_total: gauge(
                "kvorum_defrag_total_bytes",
                "Bytes of rows that the running defragmentation has to copy",
            ),
            follow_lag: gauge(
                "kvorum_follow_behind_revisions",
                "Revisions that this member is behind the followed cluster",
            ),
            data_differs: gauge(
                "kvorum_data_differs",
                "Whether this member's data differs from another's, and no majority confirms it",
            ),
            comparisons: counters(
                &registry,
                "kvorum_data_comparisons_total",
                "Comparisons of this member's data with that of another",
                &["result"],
            ),
            follow_unfed: gauge(
                "kvorum_follow_unfed",
                "Whether this member of a replica, or its leader, runs without --follow",
            ),
            apply_timer: Mutex::default(),
            slow_applies: counter(
                "etcd_server_slow_apply_total",
                "Changes and reads that took longer than --warning-apply-duration",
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
    pub(crate) fn with_heartbeat(self, interval: Duration) -> Self {
        // This cannot fail: the interval is set only once, before the member starts.
        let _ = self.0.heartbeat.set(interval);
        self
    }

    /// Sets the time above which an entry counts as slow to apply.
    pub(crate) fn with_slow_apply(self, duration: Duration) -> Self {
        self.0.apply_timer.lock().unwrap_or_else(PoisonError::into_inner).expected = duration;
        self
    }

    pub(crate) fn observe_sync(&self, elapsed: Duration) {
        self.0.syncs.observe(elapsed.as_secs_f64());
    }

    /// Records the duration of one step of a background job on the store, such as a flush.
    pub(crate) fn observe_store_step(&self, elapsed: Duration) {
        self.0.commits.observe(elapsed.as_secs_f64());
    }

    /// Sets the bytes that a defragmentation has copied, and has to copy in all.
    pub(crate) fn set_defrag_progress(&self, (copied, total): (u64, u64)) {
        self.0.defrag_copied.set(saturating_i64(copied));
        self.0.defrag_total.set(saturating_i64(total));
        self.0.defrag_running.set(i64::from(total > 0));
    }

    /// Sets the Unix time before which every change is in the archive.
    pub(crate) fn set_archived_until(&self, seconds: u64) {
        self.0.archived_until.set(saturating_i64(seconds));
    }

    pub(crate) fn count_comparison(&self, outcome: &Outcome) {
        let Outcome { equal, different, not_compared, .. } = outcome;
        for (result, members) in
            [("equal", equal), ("different", different), ("not_compared", not_compared)]
        {
            self.0.comparisons.with_label_values(&[result]).inc_by(members.len() as u64);
        }
    }

    pub(crate) fn write_failed(&self) {
        self.0.failed_writes.inc();
    }

    /// Records a linearizable read that timed out.
    pub(crate) fn read_failed(&self) {
        self.0.slow_reads.inc();
    }

    /// The traffic counters of a peer; `None` if no member has this name.
    pub(crate) fn peer_traffic(&self, name: &str) -> Option<Traffic> {
        self.0.peers.traffic(name)
    }

    pub(crate) fn peer_failed(&self, name: &str) {
        self.0.peers.failed(name);
    }

    /// The counters of the bytes received from clients and sent to them.
    pub(crate) fn client_counters(&self) -> (IntCounter, IntCounter) {
        (self.0.client_received.clone(), self.0.client_sent.clone())
    }

    /// Records a turn (one iteration of the node's event loop) that has just ended. `due` is the
    /// deadline of the node's timer, and `began` the start of the turn.
    pub(crate) fn observe_turn(
        &self,
        (due, began): (Instant, Instant),
        counts: Counts,
        watch_streams: usize,
    ) {
        let (inner, now) = (&self.0, Instant::now());
        let mut apply_timer = inner.apply_timer.lock().unwrap_or_else(PoisonError::into_inner);
        if apply_timer.is_slow(began, now, &counts) {
            inner.slow_applies.inc();
        }
        drop(apply_timer);
        // As in etcd, a heartbeat is late if more than two intervals have passed since the previous
        // one, that is, if the timer is more than one interval overdue.
        let delay = now.saturating_duration_since(due);
        if inner.is_leader.get() == 1
            && inner.heartbeat.get().is_some_and(|interval| delay > *interval)
        {
            inner.late_heartbeats.inc();
        }
        for (counter, count) in [
            (&inner.puts, counts.puts),
            (&inner.deletes, counts.deletes),
            (&inner.events_sent, counts.events_sent),
            (&inner.leases_granted, counts.lease_counts.granted),
            (&inner.leases_revoked, counts.lease_counts.revoked),
            (&inner.leases_expired, counts.lease_counts.expired),
        ] {
            // The counts of a store begin at zero again when a snapshot replaces it.
            if count < counter.get() {
                counter.reset();
            }
            counter.inc_by(count - counter.get());
        }
        inner.slow_watchers.set(saturating_i64(counts.slow_watchers as u64));
        inner.events_pending.set(saturating_i64(counts.events_pending as u64));
        inner.auth_revision.set(saturating_i64(counts.auth_revision));
        inner.pending.set(saturating_i64(counts.proposals as u64));
        inner.watchers.set(saturating_i64(counts.watchers as u64));
        inner.leases.set(saturating_i64(counts.leases as u64));
        inner.quota_used.set(saturating_i64(counts.store_bytes));
        inner.data_differs.set(counts.differs.into());
        inner.compact_revision.set(counts.compact_revision);
        inner.follow_unfed.set(i64::from(counts.is_unfed));
        inner.watch_streams.set(saturating_i64(watch_streams as u64));
    }

    pub(crate) fn has_pending_writes(&self) -> bool {
        self.0.pending.get() > 0
    }

    pub(crate) fn set_keys(&self, keys: i64) {
        self.0.keys.set(keys);
    }

    /// Sets how many revisions this member is behind the cluster that it follows; `None` if that
    /// cluster does not answer.
    pub(crate) fn set_follow_lag(&self, lag: Option<i64>) {
        self.0.follow_connected.set(i64::from(lag.is_some()));
        if let Some(lag) = lag {
            self.0.follow_lag.set(lag);
        }
    }

    /// Updates the metrics from the member's status report. `previous` is the previous report.
    pub(crate) fn handle_report(&self, report: &MemberReport, previous: Option<&MemberReport>) {
        let inner = &self.0;
        inner.has_leader.set(i64::from(report.leader.is_some()));
        inner.is_leader.set(i64::from(report.role == Role::Leader));
        inner.committed.set(saturating_i64(report.commit));
        inner.applied.set(saturating_i64(report.applied));
        inner.revision.set(report.revision);
        inner.level.set(i64::from(report.level));
        let last_leader = previous.and_then(|previous| previous.leader.as_ref());
        if report.leader.is_some() && report.leader.as_ref() != last_leader {
            inner.leader_changes.inc();
        }
        inner.peers.handle_report(report, previous);
    }

    /// All metrics, in the text format of Prometheus. `status` is the member's answer to a status
    /// request, if there is one; `members` are the members of the cluster.
    pub(crate) fn render(
        &self,
        status: Option<StatusResponse>,
        members: &[Member],
    ) -> HttpResponse {
        let inner = &self.0;
        if let Some(status) = status {
            // Alerts divide by the quota, so report an unlimited quota as the largest number.
            let quota = Some(status.db_size_quota).filter(|quota| *quota > 0);
            inner.quota.set(quota.unwrap_or(i64::MAX));
            inner.size.set(status.db_size);
            inner.size_in_use.set(status.db_size_in_use);
            inner.is_learner.set(i64::from(status.is_learner));
            let id = format!("{:x}", status.header.member_id);
            inner.id.with_label_values(&[&id]).set(1);
        }
        let mut families = inner.registry.gather();
        peers::show_ids(&mut families, members);
        match TextEncoder::new().encode_to_string(&families) {
            Ok(text) => ([(CONTENT_TYPE, TEXT_FORMAT)], text).into_response(),
            Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        }
    }

    /// Starts to measure a request; `None` if such requests are not measured.
    pub(crate) fn measure<B>(&self, request: &Request<B>) -> Option<Measurement> {
        self.0.calls.measure(request)
    }
}

fn register<M: Collector + Clone + 'static>(
    registry: &Registry,
    result: prometheus::Result<M>,
) -> M {
    let metric = result.expect("a valid metric name");
    registry.register(Box::new(metric.clone())).expect("metric names are unique");
    metric
}

fn counter(registry: &Registry, name: &str, help: &str) -> IntCounter {
    register(registry, IntCounter::new(name, help))
}

fn counters(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    register(registry, IntCounterVec::new(Opts::new(name, help), labels))
}

/// A histogram of seconds with `count` buckets, whose bounds start at `first` and double.
fn exponential_histogram(
    registry: &Registry,
    name: &str,
    help: &str,
    (first, count): (f64, usize),
) -> Histogram {
    let buckets = exponential_buckets(first, 2.0, count).expect("valid buckets");
    let options = HistogramOpts::new(name, help).buckets(buckets);
    register(registry, Histogram::with_opts(options))
}

fn saturating_i64(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
