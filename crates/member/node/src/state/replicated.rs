//! The replicated state: what follows from the log, alike on every member.

use mvcc::Store;
use mvcc::base::SharedBase;

use crate::auth::Access;
use crate::host::config::StartError;
use crate::state::alarms::Alarms;
use crate::state::applied_state::AppliedState;
use crate::state::followed::Followed;
use crate::state::level::check_level;
use crate::state::membership::Members;
use crate::state::schedule::Schedule;

pub(crate) struct Replicated {
    pub(crate) store: Store,
    pub(crate) alarms: Alarms,
    pub(crate) users: Access,
    /// Empty until the cluster has formed.
    pub(crate) members: Members,
    pub(crate) followed: Followed,
    pub(crate) schedule: Schedule,
    /// The cluster's [level](crate::state::level).
    pub(crate) level: u32,
    /// The id of the origin on which the cluster has agreed, if it formed without one.
    pub(crate) origin: u64,
    /// The index of the last applied entry.
    pub(crate) applied: u64,
}

impl Replicated {
    /// The state in a base (the on-disk part of the store), for a build of level `known`.
    pub(crate) fn new(
        base: Option<SharedBase>,
        saved: AppliedState,
        known: u32,
    ) -> Result<Self, StartError> {
        let level = check_level(saved.level, known)?;
        let applied = saved.applied.index;
        let followed = saved.followed.unwrap_or_default();
        let store = base.map_or_else(Store::new, Store::with_base);
        let schedule = Schedule::of(&saved, &store);
        let origin = saved.origin;
        let (alarms, users, members) = saved.into_parts();
        let users = Access::from(users);
        Ok(Self { store, alarms, users, members, followed, schedule, level, origin, applied })
    }

    /// Raises the cluster's level to that of an entry, if it is higher. Fails if it is above
    /// `known`, the level of this build.
    pub(crate) fn raise_level(&mut self, level: u32, known: u32) -> Result<(), String> {
        self.level =
            check_level(level.max(self.level), known).map_err(|error| error.to_string())?;
        Ok(())
    }

    /// Whether the revisions that a compaction at `revision` drops are all purged.
    pub(crate) fn is_purged(&self, revision: i64) -> bool {
        let purge = self.store.base().map(|base| base.summary().purge);
        purge.is_some_and(|purge| purge.target >= revision && purge.next.is_none())
    }
}
