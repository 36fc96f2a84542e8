//! The reserve beyond the quota of a sleeping member, for the writes of its host.

use api::maintenance::AlarmType;
use api::session::Request;
use mvcc::Budget;

use super::writer::Writer;
use crate::auth::AuthInfo;
use crate::clients::caller::{Caller, SessionAddress};
use crate::space::quota::write_bytes;
use crate::state::alarms::needs_space;
use crate::state::replicated::Replicated;

/// The session of the host whose writes may exceed the quota by the reserve. The host holds history
/// back until it has made these writes, so their refusal would keep the store full.
pub const RESERVE_SESSION: u64 = 1_000_000_000_000_000;
/// The reserve is as large as the quota, within these bounds.
const RESERVE_MIN_BYTES: u64 = 1024 * 1024;
const RESERVE_MAX_BYTES: u64 = 64 * 1024 * 1024;
/// The keys of leases whose permissions are checked for a write into the reserve.
const RESERVE_LEASE_KEYS: usize = 1024;

impl Writer<'_> {
    /// Whether the quota refuses a write, and the reserve takes it. Such a write is applied without
    /// the checks of alarms and of the keys of its leases, so they are made here.
    pub(crate) fn takes_reserve(&self, caller: Caller, request: &Request, auth: &AuthInfo) -> bool {
        let Self { local, state, space, proposals, .. } = self;
        if local.policies.has_operator()
            || local.sessions.find(caller.session) != Some(SessionAddress::host(RESERVE_SESSION))
            || !needs_space(request)
        {
            return false;
        }
        let Replicated { store, alarms, users, .. } = state;
        let quota = local.config.limits.quota_bytes;
        let size = store.bytes() + proposals.bytes() as u64 + write_bytes(request);
        (size > quota || alarms.has(AlarmType::NoSpace) || space.alarm.is_pending())
            && size.saturating_sub(quota) <= quota.clamp(RESERVE_MIN_BYTES, RESERVE_MAX_BYTES)
            && !space.disk.is_low()
            && !alarms.has(AlarmType::Corrupt)
            && users.lease_keys(auth, request, store).is_none_or(|mut keys| {
                matches!(keys.step(store, &mut Budget::new(RESERVE_LEASE_KEYS)), Ok(true))
            })
    }
}
