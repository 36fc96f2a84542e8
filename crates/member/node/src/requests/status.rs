//! Builds the answer to Status, from this member's own state.

use api::maintenance::{AlarmType, DowngradeInfo, StatusResponse};
use api::status_lines::AlarmStatus;
use api::{ETCD_CLUSTER_VERSION, ETCD_VERSION, Error};

use super::Frontend;
use crate::space::FULL_DISK;

impl Frontend<'_> {
    /// The part of the status that needs no login. It names no member.
    pub(super) fn probe_status(&self) -> StatusResponse {
        let raised = [AlarmType::NoSpace, AlarmType::Corrupt].into_iter();
        let raised = raised.filter(|alarm| self.state.alarms.has(*alarm));
        StatusResponse {
            leader: self.raft.leader().min(1),
            is_learner: self.raft.is_learner(),
            errors: raised
                .map(|alarm| AlarmStatus { member_id: None, alarm }.to_string())
                .collect(),
            ..StatusResponse::default()
        }
    }

    pub(super) fn status(&self) -> StatusResponse {
        let store = &self.state.store;
        let (size, in_use) = store.base().map_or((0, 0), |base| (base.size(), base.size_in_use()));
        // The latest changes are not in the file yet.
        let reported = |bytes: u64| i64::try_from(bytes.max(store.bytes())).unwrap_or(i64::MAX);
        let mut status = StatusResponse {
            version: ETCD_VERSION.into(),
            db_size: reported(size),
            db_size_in_use: reported(in_use),
            // An unlimited quota is `u64::MAX` here, and 0 in the response.
            db_size_quota: i64::try_from(self.local.config.limits.quota_bytes).unwrap_or(0),
            leader: self.raft.leader(),
            raft_index: self.raft.commit(),
            raft_term: self.raft.term(),
            is_learner: self.raft.is_learner(),
            raft_applied_index: self.state.applied,
            storage_version: ETCD_CLUSTER_VERSION.into(),
            // As in etcd, which always reports that no downgrade is in progress.
            downgrade_info: Some(DowngradeInfo::default()),
            ..StatusResponse::default()
        };
        status.header.revision = store.revision();
        if self.raft.leader() == 0 {
            status.errors.push(Error::NoLeader.text().into());
        }
        status.errors.extend(self.state.alarms.errors());
        if self.space.disk.is_low() && self.state.alarms.is_empty() {
            status.errors.push(FULL_DISK.into());
        }
        if let Some(bytes @ 1..) = self.space.disk.snapshot_needs() {
            let mib = bytes.div_ceil(1 << 20);
            status.errors.push(format!("kvorum: a snapshot needs about {mib} MiB of free space"));
        }
        status.errors.extend(self.comparison.dispute());
        let leads = self.raft.is_leader();
        status.errors.extend(self.local.sidecar.status_lines(&self.state.followed, leads));
        status
    }
}
