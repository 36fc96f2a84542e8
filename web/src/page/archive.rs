//! The archive (continuous backup) of a cluster that runs in this browser. The leader's Worker
//! writes it to a local folder that the user picks.

use leptos::prelude::*;

use super::Page;
use crate::browser::channel::TabMessage;
use crate::browser::worker::ToWorker;
use crate::browser::{script, storage};

impl Page {
    fn folder_storage_key(self) -> String {
        format!("kvorum/{}/archive", self.address().cluster)
    }

    /// Calls `choose`, `allow` or `forget` of `folder.js`, and notifies all members in this
    /// browser.
    pub(crate) async fn change_folder(self, function: &str) -> Result<(), String> {
        let cluster = self.address().cluster.into();
        if let Some(name) = script::call(script::FOLDER, function, cluster).await?.as_string() {
            storage::set_local(&self.folder_storage_key(), &name);
            self.broadcast(&TabMessage::Archive);
            self.folder_changed();
        }
        Ok(())
    }

    pub(super) fn is_archiving(self) -> bool {
        !self.archive_folder.with_untracked(String::is_empty)
    }

    /// Loads the chosen folder from local storage, and updates the members of this page.
    pub(super) fn folder_changed(self) {
        self.archive_folder.set(storage::get_local(&self.folder_storage_key()).unwrap_or_default());
        self.alarms.lines.set(Vec::new());
        for name in self.hosting.lifecycles.get_untracked().keys() {
            self.send_to_worker(name, &ToWorker::Archive(self.is_archiving()));
        }
    }
}
