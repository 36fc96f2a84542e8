//! Tells the [sidecar](crate::clients::sidecar) of each change of this member's state.

use api::sidecar::{MemberState, SidecarTasks};

use crate::host::io::Output;
use crate::local::Local;
use crate::space::Space;
use crate::space::holds::awaits_archive;
use crate::state::replicated::Replicated;

/// The message that sends the sidecar this member's state; `None` if there is no sidecar, or the
/// state is unchanged.
pub(super) fn changed_state(
    local: &mut Local,
    state: &Replicated,
    space: &Space,
    leads: bool,
) -> Option<Output> {
    if local.sidecar.tasks == SidecarTasks::default() {
        return None;
    }
    let Replicated { followed, store, users, .. } = state;
    let is_readable = followed.is_following() && !followed.is_incomplete();
    let member = MemberState {
        cluster: local.identity.formed().map_or(0, |(cluster, _)| cluster.0),
        leads,
        follows: followed.state(),
        reached: if is_readable { store.revision() } else { 0 },
        purged: store.base().map_or(-1, |base| base.summary().purge.target),
        restored_from: local.sidecar.restored_from,
        has_auth: users.is_enabled(),
        followed: followed.cluster,
        is_finishing: followed.is_finishing,
        differs_at: followed.differs_at,
        awaits_archive: awaits_archive(local, state, space),
        prefix: followed.prefix,
        is_founding: local.is_empty_initial() && local.config.initial.len() > 1,
    };
    let before = std::mem::replace(&mut local.sidecar.sent, member);
    (before != member).then(|| Output::Sidecar(member.into()))
}
