//! Logs what an operator needs to know of disks, elections and snapshots. Trouble can last days,
//! and the log may be on the disk that is full, so the rate of each kind of line is limited.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::report::{MemberReport, Role};
use node::{Holder, Notice};
use units::progress::size;

use super::member_dir;
use crate::files;
use crate::log::USER_LOG;

/// Each kind of warning is logged once in this time, and each other kind [`INFO_LINES`] times.
const INTERVAL: Duration = Duration::from_secs(30);
const INFO_LINES: u32 = 5;

/// The time from which on a sync is reported, as in etcd.
const SLOW_SYNC: Duration = Duration::from_secs(1);

const FULL_DISK_ADVICE: &str = "This member refuses writes and falls behind, until you free or \
    enlarge its disk, or replace it. If no majority has space, the alarm NOSPACE stops all writes \
    until you free space, or delete keys and compact";

pub(super) struct OperatorLog {
    /// The data directory; `None` for a member in memory.
    dir: Option<PathBuf>,
    /// By kind of line: the beginning of its interval, and the number of lines in it.
    intervals: BTreeMap<&'static str, (Instant, u32)>,
    /// The last durable batch, and the time since which a later one has waited for its sync.
    syncing: Option<(u64, Instant)>,
}

impl OperatorLog {
    pub(super) fn new(dir: Option<PathBuf>) -> Self {
        Self { dir, intervals: BTreeMap::new(), syncing: None }
    }

    /// Warns of a slow sync when it ends, and of one that does not end.
    pub(super) fn syncs(&mut self, written: u64, durable: u64) {
        if let Some((_, since)) = self.syncing.take_if(|(batch, _)| *batch < durable) {
            let took = since.elapsed();
            if took >= SLOW_SYNC && self.admits("slow sync", 1) {
                tracing::warn!("slow fdatasync: the disk took {took:.1?}, and writes wait for it");
            }
        }
        if written > durable {
            let waited = self.syncing.get_or_insert((durable, Instant::now())).1.elapsed();
            if waited >= 5 * SLOW_SYNC && self.admits("stuck sync", 1) {
                tracing::warn!("the disk has not completed a write to the log for {waited:.0?}");
            }
        }
    }

    pub(super) fn full_disk(&mut self, problem: &str) {
        if self.admits("full disk", 1) {
            tracing::warn!("{problem}. {}{FULL_DISK_ADVICE}", self.leftovers());
        }
    }

    /// Logs the elections of a cluster with several members.
    pub(super) fn election(&mut self, previous: &MemberReport, report: &MemberReport) {
        let (term, is_new_term) = (report.term, report.term != previous.term);
        match &report.leader {
            _ if report.peers.is_empty() => {}
            Some(leader) if is_new_term || report.leader != previous.leader => {
                self.info("leader", &format!("elected leader {leader} at term {term}"));
            }
            None if report.role == Role::Candidate
                && (is_new_term || previous.role != report.role) =>
            {
                self.info("campaign", &format!("no leader at term {term}: starting an election"));
            }
            _ => {}
        }
    }

    pub(super) fn notice(&mut self, notice: Notice) {
        match notice {
            Notice::SendingSnapshot(to, bytes) => {
                let line = format!("sending a snapshot of {} to member {:x}", size(bytes), to.0);
                self.info("sending", &line);
            }
            Notice::SentSnapshot(to) => {
                self.info("sent", &format!("sent a snapshot to member {:x}", to.0));
            }
            Notice::ReceivingSnapshot => {
                self.info("receiving", "receiving a snapshot from the leader");
            }
            Notice::ReceivedSnapshot(bytes) => {
                self.info("received", &format!("received a snapshot of {}", size(bytes)));
            }
            Notice::DroppedSnapshot => self.info(
                "dropped",
                "dropped an incomplete snapshot, as happens when the leader goes away, or deletes \
                 compacted history meanwhile",
            ),
            Notice::NoRoomForSnapshot(bytes) => self.no_room(bytes),
            Notice::NoSpaceRaised(member) => {
                if self.admits("alarm raised", INFO_LINES) {
                    tracing::warn!(
                        "alarm NOSPACE raised for member {:x}: the cluster refuses puts and new \
                         leases. Free the disks, or delete keys, compact and disarm the alarm",
                        member.0
                    );
                }
            }
            Notice::NoSpaceEnded => {
                self.info("alarm ended", "alarm NOSPACE disarmed for all members");
            }
            Notice::GaveWay(reader) => self.gave_way(reader),
            Notice::OldRelease(text) => {
                if self.admits("old release", 1) {
                    tracing::warn!("{text}");
                }
            }
        }
    }

    fn no_room(&mut self, needed: u64) {
        if self.admits("no room", 1) {
            let free = self.dir.as_deref().and_then(files::free_bytes);
            let sizes = free.map(|free| {
                format!(": it needs about {}, and {} are free", size(needed), size(free))
            });
            tracing::warn!(
                "no space for the leader's snapshot{}. {}This member keeps its data, and catches \
                 up once its disk has more space, or keys are deleted and compacted",
                sizes.unwrap_or_default(),
                self.leftovers()
            );
        }
    }

    fn gave_way(&mut self, reader: Holder) {
        let result = match reader {
            Holder::Archive => "the archive may get a hole",
            Holder::Backup => "a backup fails",
            Holder::Snapshot => "a snapshot for a follower starts over",
            Holder::History => "a replica or a client that reads the history starts over",
        };
        if self.admits(result, 1) {
            tracing::warn!(
                "the quota or the disk is nearly used up, so compacted history is deleted now, and \
                 {result}"
            );
        }
    }

    /// A sentence for each folder of old files on this member's disk.
    fn leftovers(&self) -> String {
        let folders = self.dir.iter().flat_map(|dir| member_dir::leftovers(dir));
        let sentence = |(path, bytes): (PathBuf, u64)| {
            let (path, size) = (path.display(), size(bytes));
            format!("{path} has {size} of former data: delete it, unless it is the last copy. ")
        };
        folders.map(sentence).collect()
    }

    fn info(&mut self, kind: &'static str, line: &str) {
        if self.admits(kind, INFO_LINES) {
            tracing::info!(target: USER_LOG, "{line}");
        }
    }

    fn admits(&mut self, kind: &'static str, max_lines: u32) -> bool {
        let (since, lines) = self.intervals.entry(kind).or_insert((Instant::now(), 0));
        if since.elapsed() >= INTERVAL {
            (*since, *lines) = (Instant::now(), 0);
        }
        *lines += 1;
        *lines <= max_lines
    }
}
