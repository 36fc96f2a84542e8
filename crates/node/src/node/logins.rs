//! Logins of users, and the permission checks of their requests.

use api::auth::{AuthenticateRequest, AuthenticateResponse, PermissionType};
use api::session::{Credentials, Request, Response};
use api::watch::WatchCreateRequest;
use api::{Bytes, Error, Result};

use super::{Node, State};
use crate::auth::{AuthInfo, Hashing, PasswordRequest};
use crate::caller::{Caller, Origin};
use crate::config::Logins;
use crate::io::Output;
use crate::raft_node::RaftStart;

impl State {
    /// Applies an allowed request of `author` about users and roles; `None` for other requests.
    pub(super) fn apply_users_as(
        &mut self,
        author: &AuthInfo,
        request: &Request,
    ) -> Option<Result<Response>> {
        let before = self.users.revision();
        let result = self.apply_users(request)?;
        let ends_login = match request {
            Request::AuthDisable(_) => true,
            Request::UserDelete(delete) => delete.name == author.user,
            Request::UserChangePassword(change) => change.name == author.user,
            _ => false,
        };
        let after = self.users.revision();
        if after != before {
            self.tokens.note_change((!ends_login).then_some(author), before, after);
        }
        Some(result)
    }

    /// Applies or answers a request about users and roles; `None` for other requests.
    pub(super) fn apply_users(&mut self, request: &Request) -> Option<Result<Response>> {
        let mut result = self.users.apply(request)?;
        if let Ok(response) = &mut result {
            match request {
                Request::AuthDisable(_) => self.tokens.clear(),
                Request::UserDelete(delete) => self.tokens.forget(&delete.name),
                Request::UserChangePassword(change) => self.tokens.forget(&change.name),
                _ => {}
            }
            if let Some(header) = response.header_mut() {
                header.revision = self.store.revision();
            }
        }
        Some(result)
    }
}

impl Node {
    /// Invalidates the tokens that were issued before this start, as a restart of etcd does.
    /// Members in browsers do not call this, because they restart often. Call it before the first
    /// input.
    pub fn void_earlier_logins(&mut self) {
        let start = self.raft_start.as_ref();
        self.state.tokens.ignore_up_to(start.map_or(0, RaftStart::last_index));
    }

    /// Resolves the credentials of a request to a user.
    pub(super) fn resolve_user(
        &mut self,
        session: u64,
        credentials: Option<&Credentials>,
    ) -> Result<AuthInfo> {
        if !self.state.users.is_enabled() {
            return Ok(AuthInfo::default());
        }
        let origin = self.state.sessions.origin(session);
        if let Some(Origin::Member(_)) = origin {
            // The forwarding member has checked its client.
            return Ok(AuthInfo::member());
        }
        let Some(credentials) = credentials else { return Ok(AuthInfo::default()) };
        let auth_revision = self.state.users.revision();
        let (user, revision) = match &credentials.token {
            token if token.is_empty() && !credentials.user.is_empty() => {
                (credentials.user.clone(), auth_revision)
            }
            token => self.user_of_token(token).ok_or(Error::InvalidAuthToken)?,
        };
        let auth = AuthInfo { user, revision, member: false };
        // This check is not repeated when a command is applied: all versions must get the same
        // result from the same log.
        match self.state.tokens.is_current(&auth, auth_revision) {
            true => Ok(auth),
            false if revision == 0 => Err(Error::UserEmpty),
            false => Err(Error::AuthOldRevision),
        }
    }

    /// Whether the check of a request's token must wait until this member has caught up with the
    /// leader. A member that lags would take an old signed token for a current one, and only for
    /// access to keys is the auth revision checked again when the command is applied.
    pub(super) fn needs_current_users(&self, request: &Request) -> bool {
        self.config.logins.signed.is_some()
            && self.state.users.is_enabled()
            && request.is_change()
            && !matches!(request, Request::Put(_) | Request::DeleteRange(_) | Request::Txn(_))
    }

    /// The user of a token, and the auth revision for which the token is valid.
    fn user_of_token(&mut self, token: &str) -> Option<(String, u64)> {
        let Logins { signed, token_ms, .. } = &self.config.logins;
        if let Some(signed) = signed {
            return signed.read(token);
        }
        let user = self.state.tokens.user(token, self.clock.now, *token_ms)?;
        Some((user.to_owned(), self.state.users.revision()))
    }

    /// Authenticates a request, and checks its user's permissions.
    pub(super) fn authorize(
        &mut self,
        session: u64,
        credentials: Option<&Credentials>,
        request: &Request,
    ) -> Result<AuthInfo> {
        let auth = match request {
            // A client that logs in may send an old token: do not check it.
            Request::Authenticate(_) | Request::AuthStatus(_) => AuthInfo::default(),
            _ => self.resolve_user(session, credentials)?,
        };
        self.state.users.check(&auth, request).map(|()| auth)
    }

    /// Refuses a watch whose keys its user may not read.
    pub(super) fn authorize_watch(
        &mut self,
        session: u64,
        credentials: Option<&Credentials>,
        watch: &WatchCreateRequest,
    ) -> Result<()> {
        let auth = self.resolve_user(session, credentials)?;
        // Check an empty key as `\0`, the smallest key, which is where such a watch starts.
        let smallest = Bytes::from_static(&[0]);
        let key = if watch.key.is_empty() { &smallest } else { &watch.key };
        self.state.users.check_keys(&auth, PermissionType::Read, key, &watch.range_end)
    }

    /// Begins to hash the password of a request. For a login the hash is compared with the stored
    /// one.
    pub(super) fn hash_password(
        &mut self,
        caller: Caller,
        mut request: Request,
        auth: AuthInfo,
    ) -> Result<()> {
        if let Request::Authenticate(login) = &mut request {
            if !self.state.users.is_enabled() {
                return Err(Error::AuthNotEnabled);
            }
            let user = self.state.users.user(&login.name).ok_or(Error::AuthFailed)?;
            if user.options.is_some_and(|options| options.no_password) {
                return Err(Error::NoPasswordUser);
            }
            login.hashed_password.clone_from(&user.password);
        }
        let (waiting, cost) =
            (PasswordRequest { caller, request, auth }, self.config.logins.bcrypt_cost);
        let hashing = self.passwords.begin(waiting, &mut self.secret, cost)?;
        self.outbox.push(Output::Hash(hashing));
        Ok(())
    }

    /// Proposes a request whose password is now hashed, unless the password of a login is wrong.
    pub(super) fn handle_hashed(&mut self, hashing: &Hashing) {
        let Some((waiting, result)) = self.passwords.end(hashing) else { return };
        let PasswordRequest { caller, mut request, auth } = waiting;
        if let Request::Authenticate(login) = &mut request {
            login.simple_token = self.secret.token_prefix();
        }
        if let Err(error) = result.and_then(|()| self.submit_write(caller, request, auth)) {
            self.answer(caller, Err(error));
        }
    }

    /// Applies a login whose password was verified before it was proposed.
    pub(super) fn log_in(&mut self, index: u64, login: &AuthenticateRequest) -> Result<Response> {
        let State { users, tokens, store, .. } = &mut self.state;
        if !users.is_enabled() {
            return Err(Error::AuthNotEnabled);
        }
        // The password may have changed since it was checked.
        let same = |user: &&api::auth::User| user.password == login.hashed_password;
        users.user(&login.name).filter(same).ok_or(Error::AuthFailed)?;
        let token = if let Some(signed) = &self.config.logins.signed {
            signed.sign(&login.name, users.revision())?
        } else {
            let token = format!("{}.{index}", login.simple_token);
            let lifetime = (self.clock.now, self.config.logins.token_ms);
            tokens.add(index, token.clone(), &login.name, lifetime);
            token
        };
        let mut response = AuthenticateResponse { token, ..AuthenticateResponse::default() };
        response.header.revision = store.revision();
        Ok(response.into())
    }
}
