//! Metrics of the connections to other members.
//!
//! The series are labelled with member names internally. On output the names are replaced by ids,
//! as in etcd, so that queries can join them with `etcd_server_id`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use api::cluster::Member;
use api::report::{LinkState, MemberReport};
use prometheus::proto::MetricFamily;
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry,
    exponential_buckets,
};

use super::{counters, register};

/// The prefix of series that have a member's name as a label.
const PREFIX: &str = "etcd_network_";
/// etcd's buckets for round-trip times: from 0.1 ms, doubling.
const ROUND_TRIP_BUCKETS: (f64, usize) = (0.0001, 16);

pub(super) struct Peers {
    /// The names of all known peers.
    names: Mutex<BTreeSet<String>>,
    active: IntGaugeVec,
    known: IntGaugeVec,
    disconnected: IntCounterVec,
    sent: IntCounterVec,
    received: IntCounterVec,
    failures: IntCounterVec,
    round_trips: HistogramVec,
}

/// The metrics of the connection to one peer.
#[derive(Clone)]
pub(crate) struct Traffic {
    sent: IntCounter,
    received: IntCounter,
    round_trips: Histogram,
}

impl Traffic {
    pub(crate) fn sent(&self, bytes: usize) {
        self.sent.inc_by(bytes as u64);
    }

    pub(crate) fn received(&self, bytes: usize) {
        self.received.inc_by(bytes as u64);
    }

    pub(crate) fn record_round_trip(&self, round_trip: Duration) {
        self.round_trips.observe(round_trip.as_secs_f64());
    }
}

impl Peers {
    pub(super) fn new(registry: &Registry) -> Self {
        let counters = |name, help, labels: &[&str]| counters(registry, name, help, labels);
        let gauges = |name, help| {
            register(registry, IntGaugeVec::new(Opts::new(name, help), &["Local", "Remote"]))
        };
        let (first, count) = ROUND_TRIP_BUCKETS;
        let buckets = exponential_buckets(first, 2.0, count).expect("valid buckets");
        let name = "etcd_network_peer_round_trip_time_seconds";
        let help = "How long a peer takes to answer a ping";
        let options = HistogramOpts::new(name, help).buckets(buckets);
        Self {
            names: Mutex::default(),
            active: gauges("etcd_network_active_peers", "Whether a peer is connected"),
            known: gauges("etcd_network_known_peers", "The known members"),
            disconnected: counters(
                "etcd_network_disconnected_peers_total",
                "How often a peer disconnected",
                &["Local", "Remote"],
            ),
            sent: counters("etcd_network_peer_sent_bytes_total", "Bytes to peers", &["To"]),
            received: counters(
                "etcd_network_peer_received_bytes_total",
                "Bytes from peers",
                &["From"],
            ),
            failures: counters(
                "etcd_network_peer_sent_failures_total",
                "How often a peer could not be reached",
                &["To"],
            ),
            round_trips: register(registry, HistogramVec::new(options, &["To"])),
        }
    }

    /// Updates the series from the member's status report. `previous` is the previous report. The
    /// series of new peers begin at zero.
    pub(super) fn handle_report(&self, report: &MemberReport, previous: Option<&MemberReport>) {
        self.known.with_label_values(&[&report.name, &report.name]).set(1);
        for peer in &report.peers {
            let labels = [report.name.as_str(), peer.name.as_str()];
            self.known.with_label_values(&labels).set(1);
            self.active.with_label_values(&labels).set(i64::from(peer.link == LinkState::Up));
            let before = previous
                .and_then(|previous| previous.peers.iter().find(|old| old.name == peer.name));
            let was_up = before.is_some_and(|before| before.link == LinkState::Up);
            let lost = was_up && peer.link != LinkState::Up;
            self.disconnected.with_label_values(&labels).inc_by(u64::from(lost));
            self.failures.with_label_values(&[&peer.name]);
            self.series(&peer.name);
        }
        *self.names.lock().unwrap_or_else(PoisonError::into_inner) =
            report.peers.iter().map(|peer| peer.name.clone()).collect();
        for removed in previous.iter().flat_map(|previous| &previous.peers) {
            if !report.peers.iter().any(|peer| peer.name == removed.name) {
                self.remove_series(&report.name, &removed.name);
            }
        }
    }

    /// Deletes the series of a removed member, so that they cause no alerts.
    fn remove_series(&self, local: &str, peer: &str) {
        // This fails for a series that does not exist.
        let _ = self.active.remove_label_values(&[local, peer]);
        let _ = self.known.remove_label_values(&[local, peer]);
        let _ = self.disconnected.remove_label_values(&[local, peer]);
        let _ = self.failures.remove_label_values(&[peer]);
        let _ = self.sent.remove_label_values(&[peer]);
        let _ = self.received.remove_label_values(&[peer]);
        let _ = self.round_trips.remove_label_values(&[peer]);
    }

    /// The series of a peer; `None` for an unknown name. Otherwise any client of the peer port
    /// could create unlimited series by inventing names.
    pub(super) fn traffic(&self, peer: &str) -> Option<Traffic> {
        let names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        names.contains(peer).then(|| self.series(peer))
    }

    fn series(&self, peer: &str) -> Traffic {
        Traffic {
            sent: self.sent.with_label_values(&[peer]),
            received: self.received.with_label_values(&[peer]),
            round_trips: self.round_trips.with_label_values(&[peer]),
        }
    }

    pub(super) fn failed(&self, peer: &str) {
        self.failures.with_label_values(&[peer]).inc();
    }
}

/// Replaces the names of members by their ids.
pub(super) fn show_ids(families: &mut [MetricFamily], members: &[Member]) {
    let ids: BTreeMap<&str, String> =
        members.iter().map(|member| (member.name.as_str(), format!("{:x}", member.id))).collect();
    for family in families.iter_mut().filter(|family| family.name().starts_with(PREFIX)) {
        for metric in family.mut_metric() {
            let mut labels = metric.take_label();
            for label in &mut labels {
                if let Some(id) = ids.get(label.value()) {
                    label.set_value(id.clone());
                }
            }
            metric.set_label(labels);
        }
    }
}
