//! The login of the page's user, for clusters that have users.

use api::Error;
use api::auth::AuthenticateRequest;
use api::session::{Credentials, Response};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::Connection;
use crate::browser::storage;

/// The key in session storage by which a page passes its login to the next page.
const STORAGE_KEY: &str = "kvorum-login";

/// The user of the page. The password stays in this page's memory, because tokens expire.
#[derive(Clone, Copy, Default)]
pub(crate) struct Login {
    pub(crate) required: RwSignal<bool>,
    pub(crate) user: RwSignal<Option<String>>,
    password: StoredValue<Option<String>>,
}

impl Connection {
    /// Asks for a login if a request has failed because there is none. A token that has expired is
    /// renewed with the password.
    pub(super) fn check_login(self, error: &Error) {
        let login = self.login;
        match error {
            Error::UserEmpty => login.required.set(true),
            Error::InvalidAuthToken | Error::AuthOldRevision => {
                let user = login.user.get_untracked();
                match user.zip(login.password.get_value()) {
                    // Set `required` first, so that only one renewal runs. If the password is
                    // refused, it stays set and the user has to log in again.
                    Some((user, password)) if !login.required.get_untracked() => {
                        login.required.set(true);
                        spawn_local(async move { drop(self.log_in(user, password).await) });
                    }
                    _ => login.required.set(true),
                }
            }
            _ => {}
        }
    }

    pub(crate) async fn log_in(self, user: String, password: String) -> Result<(), String> {
        let (name, secret) = (user.clone(), password.clone());
        let request = AuthenticateRequest { name, password: secret, ..<_>::default() };
        match self.request(&request.into()).await.result {
            Ok(Response::Authenticate(answer)) => {
                self.set_credentials(Some(Credentials::token(answer.token)));
                self.login.password.set_value(Some(password));
                self.login.user.set(Some(user));
                self.login.required.set(false);
                Ok(())
            }
            Ok(_) => Err("The response has an unexpected type.".into()),
            Err(error) => Err(error.text().to_string()),
        }
    }

    /// Opens another page of this server in this tab, and hands the user's token over to it.
    pub(crate) fn navigate(self, address: &str) {
        let login = self.credentials().zip(self.login.user.get_untracked());
        let login = login.map(|(credentials, user)| format!("{} {user}", credentials.token));
        storage::set_session(STORAGE_KEY, login.as_deref());
        // This fails only if the page is being closed.
        let _ = window().location().set_href(address);
    }

    /// Takes the token that the previous page has handed over, and removes it from the storage.
    pub(super) fn load_login(self) {
        let login = storage::get_session(STORAGE_KEY).unwrap_or_default();
        if let Some((token, user)) = login.split_once(' ') {
            storage::set_session(STORAGE_KEY, None);
            self.login.user.set(Some(user.into()));
            self.set_credentials(Some(Credentials::token(token.into())));
        }
    }

    /// Logs the user out. Later requests are made without a user.
    pub(crate) fn log_out(self) {
        self.login.password.set_value(None);
        self.login.user.set(None);
        self.set_credentials(None);
    }
}
