//! The properties that must hold after every step, whatever the operator does.
//!
//! | property | meaning |
//! |---|---|
//! | `one_history` | members that accept each other have equal data at equal applied index |
//! | `original_survives` | no stray makes a member of the cluster stop |
//! | `quorum_after_change` | a majority of the voters after a change is connected to its leader |

use std::collections::BTreeMap;

use api::Message as _;
use api::identity::Boot;
use api::report::Role;
use node::Node;

use crate::cluster::Cluster;
use crate::invariants::{Check, ensure};
use crate::random::Digest;

#[derive(Default)]
pub(super) struct Invariants {
    boots: BTreeMap<Boot, Seen>,
}

/// What one run of a member has held.
#[derive(Default)]
struct Seen {
    machine: String,
    /// A digest of its keys, leases and users, by applied index.
    data: BTreeMap<u64, u64>,
    /// The last index of its log that was checked.
    last: u64,
}

impl Invariants {
    /// Checks every node that has received an input since the last call.
    pub(super) fn check(&mut self, cluster: &mut Cluster, live: &[String]) -> Check {
        for machine in std::mem::take(&mut cluster.touched) {
            let Some(report) = cluster.report(&machine) else { continue };
            let has_stopped = matches!(report.role, Role::Refused(_) | Role::Halted(_));
            ensure(!has_stopped || !live.contains(&machine), "original_survives", || {
                format!("{machine} has stopped: {:?}", report.role)
            })?;
            if let Some(node) = cluster.node(&machine) {
                self.check_node(&machine, report.boot, node)?;
            }
        }
        Ok(())
    }

    fn check_node(&mut self, machine: &str, boot: Boot, node: &Node) -> Check {
        let Some(log) = node.log_view() else { return Ok(()) };
        let seen = self.boots.entry(boot).or_insert_with(|| Seen {
            machine: machine.into(),
            last: log.last,
            ..Seen::default()
        });
        seen.data.entry(log.applied).or_insert_with(|| digest(node));
        let appended = std::mem::replace(&mut seen.last, log.last) + 1..=log.last;
        for voters in appended.filter_map(|index| node.voters_after(index)) {
            let connected = voters.iter().filter(|is_connected| **is_connected).count();
            ensure(connected > voters.len() / 2, "quorum_after_change", || {
                format!(
                    "{machine} proposes {} voters, of which {connected} are connected",
                    voters.len()
                )
            })?;
        }
        let own = &self.boots[&boot];
        for peer in node.accepted_boots().iter().filter_map(|boot| self.boots.get(boot)) {
            // The newest index at which both were seen.
            let mut common = own
                .data
                .iter()
                .rev()
                .take(8)
                .filter_map(|(index, data)| Some((index, data, peer.data.get(index)?)));
            if let Some((index, ours, theirs)) = common.next() {
                ensure(ours == theirs, "one_history", || {
                    format!(
                        "{machine} accepts {}, whose data differs at index {index}",
                        peer.machine
                    )
                })?;
            }
        }
        Ok(())
    }
}

fn digest(node: &Node) -> u64 {
    // Members purge compacted rows at different times, which the hash ignores.
    let (mut backup, mut digest) = (node.backup(), Digest::default());
    backup.rows.clear();
    digest.bytes(&backup.encode_to_vec());
    digest.number(node.store_hash(0).map_or(0, |hash| hash.hash.into()));
    digest.value()
}
