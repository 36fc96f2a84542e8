//! Keeps the replica's copy of users and roles current, for its backups, its archive and the
//! cutover. Only a backup of the followed cluster has the passwords, so one is loaded when they
//! have changed.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use api::auth::{
    AuthRoleListRequest, AuthRoleListResponse, AuthStatusResponse, AuthUserListRequest,
    AuthUserListResponse,
};
use api::follow::FollowRequest;
use api::history::StoredAuth;
use api::{Error, Result};

use super::load::load_backup;
use super::local;
use super::source::Source;
use super::status::Status;
use crate::member::Member;
use crate::runtime::{elapsed_since, now_ms, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The shortest time between two backups that are loaded only to keep the archive's users current.
const LOAD_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// How the replica's users compare with those of the followed cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Freshness {
    Outdated,
    /// No change shows, but passwords and permissions were not compared.
    Likely,
    Certain,
}

/// The replica's copy of users and roles.
pub(super) struct Users {
    source: Arc<Source>,
    member: Arc<Member>,
    status: Arc<Status>,
    /// The auth revision of the users that this process has last loaded from a backup.
    loaded: tokio::sync::Mutex<Option<u64>>,
}

impl Users {
    pub(super) fn new(source: Arc<Source>, member: Arc<Member>, status: Arc<Status>) -> Self {
        Self { source, member, status, loaded: <_>::default() }
    }

    /// Looks for changes of users periodically. The leader loads them.
    pub(super) async fn poll(&self) -> Infallible {
        let mut loaded_ms = None;
        loop {
            sleep(POLL_INTERVAL).await;
            let state = self.member.state();
            if state.reached == 0 || state.differs_at != 0 {
                continue;
            }
            let may_load =
                state.leads && loaded_ms.is_none_or(|then| elapsed_since(then) >= LOAD_INTERVAL);
            let loaded = *self.loaded.lock().await;
            match self.check(loaded).await {
                Ok((Freshness::Outdated, _)) if may_load => {
                    loaded_ms = Some(now_ms());
                    self.show(self.update(Freshness::Likely, None).await);
                }
                Ok((Freshness::Outdated, _)) => self.status.update(|report| {
                    report.users.get_or_insert_with(|| "they have changed there".into());
                }),
                Ok(_) => self.show(Ok(())),
                // The status already says that the cluster does not answer.
                Err(_) => {}
            }
        }
    }

    /// Brings the users up to date before a backup. If that fails, the backup is still made,
    /// because the replica may be the only copy; the log and the status say so.
    pub(super) async fn update_for_backup(&self) {
        let result = match self.member.state().differs_at {
            0 if self.status.is_source_down() => Err(self.source.no_answer()),
            0 => self.update(Freshness::Certain, None).await,
            _ => Err(Error::Unavailable("it differs from that cluster".into())),
        };
        self.show(result);
    }

    fn show(&self, result: Result<()>) {
        let reason =
            result.err().map(|error| error.text().trim_start_matches("kvorum: ").to_owned());
        if let Some(reason) = &reason {
            tracing::warn!("backups of this replica may have outdated users and roles: {reason}");
        }
        self.status.update(|report| report.users = reason);
    }

    /// Records that an import has brought the users of this auth revision.
    pub(super) fn record_import(&self, revision: u64) {
        // If the lock is held, the users are being loaded anyway.
        if let Ok(mut loaded) = self.loaded.try_lock() {
            *loaded = Some(revision);
        }
    }

    /// Loads the users of the followed cluster, unless the replica's are as fresh as `wanted`. They
    /// are then not older than the alarm with the id `fence`.
    pub(super) async fn update(&self, wanted: Freshness, fence: Option<u64>) -> Result<()> {
        let mut loaded = self.loaded.lock().await;
        let (freshness, status) = self.check(*loaded).await?;
        if freshness >= wanted {
            return Ok(());
        }
        let newest = self.source.newest().await?;
        let backup = load_backup(&self.source, &self.status).await?;
        let lags = match &status {
            Some(status) => backup.metadata.auth.revision < status.auth_revision.max(1),
            None => backup.revision < newest || fence.is_some_and(|id| !backup.has_alarm_of(id)),
        };
        if lags {
            self.source.fail_over();
            return Err(Error::Unavailable("kvorum: the backup is from a member that lags".into()));
        }
        let mut auth = backup.metadata.auth;
        if let Some(status) = status.filter(|status| status.auth_revision == auth.revision) {
            // `auth enable` does not raise the revision, so a member that lags may lack only that.
            auth.enabled = status.enabled;
        }
        let auth_revision = auth.revision;
        let request = FollowRequest { auth: Some(auth), ..<_>::default() };
        local::propose_out_of_band(&self.member, <_>::default(), request).await?;
        *loaded = Some(auth_revision);
        Ok(())
    }

    /// Also returns the auth status of the followed cluster, which etcd 3.4 does not tell.
    async fn check(&self, loaded: Option<u64>) -> Result<(Freshness, Option<AuthStatusResponse>)> {
        let ours = local::state(&self.member).await?.auth;
        let Some(theirs) = self.source.auth_status().await? else {
            return Ok((self.check_names(ours).await?, None));
        };
        let revision = theirs.auth_revision.max(1);
        let freshness = match (theirs.enabled, revision) == (ours.enabled, ours.revision) {
            false => Freshness::Outdated,
            true if revision == 1 || loaded == Some(revision) => Freshness::Certain,
            // Earlier releases raised the stored auth revision without loading the users.
            true => Freshness::Likely,
        };
        Ok((freshness, Some(theirs)))
    }

    async fn check_names(&self, ours: StoredAuth) -> Result<Freshness> {
        let users = self.source.call::<AuthUserListResponse>(AuthUserListRequest {}).await?.users;
        let roles = self.source.call::<AuthRoleListResponse>(AuthRoleListRequest {}).await?.roles;
        let is_empty = users.is_empty() && roles.is_empty();
        // The replica adds the role root, which etcd does not have to store.
        let names = |names: Vec<String>| -> BTreeSet<String> {
            names.into_iter().filter(|name| name != api::auth::ROOT).collect()
        };
        let is_equal = users.len() == ours.users.len()
            && names(users) == names(ours.users.into_iter().map(|user| user.name).collect())
            && names(roles) == names(ours.roles.into_iter().map(|role| role.name).collect());
        Ok(match (is_equal, is_empty) {
            (false, _) => Freshness::Outdated,
            (true, false) => Freshness::Likely,
            (true, true) => Freshness::Certain,
        })
    }
}
