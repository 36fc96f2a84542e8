//! Chooses the users and roles of a restore. Getting old keys back must not undo the deletion of a
//! user, a new password, or `auth enable`.

use std::str::FromStr;

use anyhow::{Result, bail};
use api::auth::{ROOT, User};
use api::history::StoredAuth;
use archive::{Name, RestorePoint};
use futures_util::StreamExt as _;
use tracing::warn;

use super::objects::Archive;
use super::verify::is_damage;

/// The revision of users and roles after their first change.
const FIRST_CHANGE: u64 = 2;

/// The users, passwords and roles that a restore takes. With either, authentication is on if it is
/// on at the restored moment, or at the end of the archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Users {
    /// The newest in the archive.
    #[default]
    Newest,
    /// The users of the restored moment.
    OfMoment,
}

impl FromStr for Users {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "newest" => Ok(Self::Newest),
            "moment" => Ok(Self::OfMoment),
            _ => Err(format!("the users of a restore are `newest` or `moment`, and not {text:?}")),
        }
    }
}

impl Archive {
    /// Returns the users for a restore of `point` in `cluster`, whose own users are `own`. `later`
    /// has the clusters that were written after that one, the most recent first.
    pub(super) async fn users_to_restore(
        &self,
        (cluster, point): (&str, RestorePoint),
        later: &[String],
        own: StoredAuth,
        users: Users,
    ) -> Result<StoredAuth> {
        let (mut newest, mut is_whole) = (own.clone(), true);
        let mut clusters: Vec<&str> = later.iter().map(String::as_str).collect();
        clusters.extend((point != RestorePoint::Newest).then_some(cluster));
        for other in clusters {
            let (auth, is_last) = self.last_auth(other).await?;
            is_whole &= is_last;
            // A later history that has never had a user, such as that of a deleted store, says
            // nothing about them.
            let least = if other == cluster { own.revision } else { FIRST_CHANGE };
            if let Some(auth) = auth.filter(|auth| auth.enabled || auth.revision >= least) {
                newest = auth;
                break;
            }
        }
        let is_enabled = own.enabled || newest.enabled;
        if !is_whole && !is_enabled {
            warn!(
                "anybody can read and write the restored keys, although a missing or damaged \
                 object may have enabled authentication. If so, run `auth enable` again"
            );
        } else if !is_whole && users == Users::Newest {
            warn!("a missing or damaged object may have newer users and passwords: check them");
        }
        let chosen = choose(own, newest, users)?;
        if chosen.is_from_replica {
            warn!("a replica has written this archive, and {}", api::status_lines::USERS_OUTDATED);
        }
        Ok(chosen)
    }

    /// How far a cluster's users have changed. `auth enable` does not raise their revision.
    pub(super) async fn auth_progress(&self, cluster: &str) -> Result<Option<(u64, bool)>> {
        Ok(self.last_auth(cluster).await?.0.map(|auth| (auth.revision, auth.enabled)))
    }

    /// The users and roles of the last upload that can be read, and whether no later object is
    /// missing or damaged.
    async fn last_auth(&self, cluster: &str) -> Result<(Option<StoredAuth>, bool)> {
        let mut catalog = self.catalog(cluster, RestorePoint::Newest).await?;
        let (mut is_last, mut read_from) = (true, i64::MAX);
        for (state, marker) in catalog.states.clone().into_iter().rev() {
            if !is_last {
                catalog = self.catalog(cluster, RestorePoint::Revision(state.revision)).await?;
            }
            let changes = catalog.changes_after(state.revision).iter().copied();
            let changes = changes.filter(|changes| changes.after <= read_from).map(Name::Changes);
            // A full state has the users only in its last object.
            let names: Vec<Name> =
                [Name::End(state, marker)].into_iter().chain(changes).rev().collect();
            let (mut parts, mut next_begins_after) = (self.read_all(cluster, names), 0);
            while let Some((name, part)) = parts.next().await {
                let part = match part {
                    Ok(part) => part,
                    Err(error) if is_damage(&error) => {
                        is_last = false;
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                // Changes may lag behind a full state, which then has newer users.
                if part.revision < state.revision {
                    continue;
                }
                is_last &= part.revision >= next_begins_after;
                if let Some(unversioned) = part.unversioned {
                    return Ok((Some(unversioned.auth), is_last));
                }
                if let Name::Changes(name) = name {
                    is_last &= catalog.missing_before(name, part.previous).is_none();
                }
                next_begins_after = part.after;
            }
            (is_last, read_from) = (false, state.revision);
        }
        Ok((None, false))
    }
}

/// Chooses between the users of the moment and the newest. Fails if nobody could administer them.
fn choose(own: StoredAuth, newest: StoredAuth, users: Users) -> Result<StoredAuth> {
    let enabled = own.enabled || newest.enabled;
    let (was_enabled, differ) =
        (own.enabled, own.users != newest.users || own.roles != newest.roles);
    let chosen = if users == Users::Newest { newest } else { own };
    let is_root = |user: &User| user.name == ROOT && user.roles.iter().any(|role| role == ROOT);
    if enabled && !chosen.enabled && !chosen.users.iter().any(is_root) {
        let (whose, other) = match users {
            Users::Newest => ("the newest users", "moment"),
            Users::OfMoment => ("the users of that moment", "newest"),
        };
        bail!(
            "authentication must stay on, but {whose} have no user root with the role root, so \
             nothing was restored. Set the option for the restored users to `{other}`, as in \
             `kvorum ctl archive restore --users {other}`"
        );
    }
    let whose = if users == Users::Newest { "newest" } else { "moment's" };
    if enabled && !(was_enabled && chosen.enabled) {
        warn!("authentication stays on, with the {whose} users and roles of the archive");
    } else if differ {
        warn!("users or roles have changed after that moment: the {whose} ones are restored");
    }
    Ok(StoredAuth { enabled, ..chosen })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Users with these names. A `+` enables authentication.
    fn auth(names: &str) -> StoredAuth {
        let user =
            |name: &str| User { name: name.into(), roles: vec![ROOT.into()], ..<_>::default() };
        let users = names.trim_start_matches('+').split_whitespace().map(user).collect();
        StoredAuth { enabled: names.starts_with('+'), users, ..<_>::default() }
    }

    #[test]
    fn authentication_stays_on_with_either_users_or_the_restore_is_refused() {
        for (own, newest, by_default, of_moment) in [
            ("ann", "bob", Some("bob"), Some("ann")),
            ("+root ann", "+root", Some("+root"), Some("+root ann")),
            ("+root ann", "root", Some("+root"), Some("+root ann")),
            ("root ann", "+root", Some("+root"), Some("+root ann")),
            ("+root ann", "ann", None, Some("+root ann")),
            ("", "+root", Some("+root"), None),
        ] {
            for (users, expected) in [(Users::Newest, by_default), (Users::OfMoment, of_moment)] {
                let chosen = choose(auth(own), auth(newest), users).ok();
                assert_eq!(chosen, expected.map(auth), "{own:?}, then {newest:?}: {users:?}");
            }
        }
    }
}
