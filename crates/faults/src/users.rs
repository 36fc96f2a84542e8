//! The users with which a test cluster begins.

use std::fmt;

use api::auth::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
    AuthUserGrantRoleRequest, Permission, PermissionType, ROOT, UserAddOptions,
};
use api::session::{Request, Response};
use serde::Deserialize;

use crate::Error;
use crate::error::{Result, ensure};
use crate::run::Cluster;

/// The users of one cluster.
const USERS: usize = 100;

/// A user who may read and write the keys with a prefix.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct User {
    /// The name of the user, and of its role.
    pub name: String,
    /// The user's password. With an empty one the user cannot log in.
    pub password: String,
    /// What the user's keys begin with.
    #[serde(default)]
    pub prefix: String,
}

impl Cluster {
    /// Adds each user with a role of the same name, and turns authentication on.
    pub(crate) async fn add_users(&mut self, users: &[User]) -> Result<()> {
        if users.is_empty() {
            return Ok(());
        }
        let advice = format!("a test cluster begins with {USERS} users at most");
        ensure(users.len() <= USERS, Error::Invalid(advice))?;
        let leader = self.leader().await?;
        // etcd needs the user root. Without a password nobody can log in as that user.
        let root = User { name: ROOT.into(), password: String::new(), prefix: String::new() };
        let root = users.iter().all(|user| user.name != ROOT).then_some(&root);
        for user in users.iter().chain(root) {
            let is_unconfined = user.name != ROOT || user.prefix.is_empty();
            let advice = "the user root may use all keys, and has no prefix";
            ensure(is_unconfined, Error::Invalid(advice.into()))?;
            for request in user.requests() {
                let added = self.call::<Response>(leader, request).await;
                let name = user.name.clone();
                added.map_err(|reason| Error::User { name, reason: reason.into() })?;
            }
        }
        self.call::<Response>(leader, AuthEnableRequest {}).await?;
        self.settle().await
    }
}

impl User {
    fn requests(&self) -> [Request; 4] {
        let (name, password) = (self.name.clone(), self.password.clone());
        let options = Some(UserAddOptions { no_password: password.is_empty() });
        let (key, range_end) = api::prefix_range(&self.prefix.clone().into());
        let perm = Some(Permission { perm_type: PermissionType::ReadWrite.into(), key, range_end });
        [
            AuthUserAddRequest { name: name.clone(), password, options, ..<_>::default() }.into(),
            AuthRoleAddRequest { name: name.clone() }.into(),
            AuthRoleGrantPermissionRequest { name: name.clone(), perm }.into(),
            AuthUserGrantRoleRequest { user: name.clone(), role: name }.into(),
        ]
    }
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("User").field(&self.name).finish()
    }
}
