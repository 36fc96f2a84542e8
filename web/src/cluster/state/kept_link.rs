//! Keeps the link of an invitation through a reload. The link is a secret, so it is only in this
//! tab's session storage, and only for the user who has made it.

use crate::browser::storage;

const STORAGE_KEY: &str = "kvorum/invitation";

#[derive(Clone, PartialEq)]
pub(crate) struct KeptLink {
    pub(crate) cluster: String,
    /// The id of the invitation.
    pub(crate) id: u64,
    pub(crate) url: String,
    /// The user who has made the link; empty without a login.
    pub(crate) user: String,
}

impl KeptLink {
    pub(crate) fn load(cluster: &str) -> Option<Self> {
        let text = storage::get_session(STORAGE_KEY)?;
        let mut fields = text.splitn(4, '\n');
        Some(Self {
            cluster: fields.next().filter(|kept| *kept == cluster)?.into(),
            id: fields.next()?.parse().ok()?,
            url: fields.next()?.into(),
            user: fields.next()?.into(),
        })
    }

    pub(crate) fn save(&self) {
        let Self { cluster, id, url, user } = self;
        storage::set_session(STORAGE_KEY, Some(&format!("{cluster}\n{id}\n{url}\n{user}")));
    }

    pub(crate) fn forget() {
        storage::set_session(STORAGE_KEY, None);
    }
}
