//! The archive of a cluster that runs in this browser. The leader's Worker writes it to a local
//! folder that the user picks.

use leptos::prelude::*;

use crate::browser::channel::{Channel, TabMessage};
use crate::browser::worker::ToWorker;
use crate::browser::{script, storage};
use crate::page::rules::address::Address;
use crate::page::state::alarms::Alarms;
use crate::page::state::hosting::Hosting;

/// The folder into which this browser's members archive. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct ArchiveFolder {
    /// The folder's name; empty if there is none.
    pub(crate) name: RwSignal<String>,
    address: StoredValue<Address>,
    hosting: Hosting,
    alarms: Alarms,
    channel: StoredValue<Option<Channel>, LocalStorage>,
}

impl ArchiveFolder {
    pub(crate) fn new(
        address: StoredValue<Address>,
        hosting: Hosting,
        alarms: Alarms,
        channel: StoredValue<Option<Channel>, LocalStorage>,
    ) -> Self {
        Self { name: RwSignal::default(), address, hosting, alarms, channel }
    }

    fn storage_key(self) -> String {
        format!("kvorum/{}/archive", self.address.read_value().cluster)
    }

    /// Calls `choose`, `allow` or `forget` of `folder.js`, and notifies all members in this
    /// browser.
    pub(crate) async fn change(self, function: &str) -> Result<(), String> {
        let cluster = self.address.get_value().cluster.into();
        if let Some(name) = script::call(script::FOLDER, function, cluster).await?.as_string() {
            storage::set_local(&self.storage_key(), &name);
            if let Some(channel) = &*self.channel.read_value() {
                channel.send(&TabMessage::Archive);
            }
            self.reload();
        }
        Ok(())
    }

    pub(crate) fn is_chosen(self) -> bool {
        !self.name.with_untracked(String::is_empty)
    }

    /// Loads the chosen folder from local storage, and updates the members of this page.
    pub(crate) fn reload(self) {
        self.name.set(storage::get_local(&self.storage_key()).unwrap_or_default());
        self.alarms.status.set(<_>::default());
        for name in self.hosting.hosted() {
            self.hosting.send_to_worker(&name, &ToWorker::Archive(self.is_chosen()));
        }
    }
}
