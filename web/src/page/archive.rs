//! The archive (continuous backup) of a cluster that runs in this browser. The leader's Worker
//! writes it to a local folder that the user picks.

use js_sys::Array;
use leptos::prelude::*;
use wasm_bindgen::JsCast as _;

use super::Page;
use crate::browser::channel::TabMessage;
use crate::browser::worker::{Backup, ToWorker};
use crate::browser::{folder, storage};

impl Page {
    fn folder_storage_key(self) -> String {
        format!("kvorum/{}/archive", self.address().cluster)
    }

    /// Calls `choose`, `allow` or `forget` of `folder.js`, and notifies all members in this
    /// browser.
    pub(crate) async fn change_folder(self, function: &str) -> Result<(), String> {
        if let Some(name) = folder::call(function, &self.address().cluster).await?.as_string() {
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
        self.status_lines.set(Vec::new());
        for name in self.lifecycles.get_untracked().keys() {
            self.send_to_worker(name, &ToWorker::Archive(self.is_archiving()));
        }
    }

    /// Lets the user pick an archive folder, and reads the archived state as of `at` (a revision or
    /// a time) into `chosen_backup`. Returns that state's revision, or `None` if the user has
    /// cancelled.
    pub(crate) async fn read_archive_at(self, at: &str) -> Result<Option<String>, String> {
        let Ok(found) = folder::call("read", at).await?.dyn_into::<Array>() else {
            return Ok(None);
        };
        let backup =
            Backup { bytes: found.get(0).unchecked_into(), token: found.get(1).as_string() };
        self.chosen_backup.set_value(Some(backup));
        Ok(found.get(2).as_string())
    }
}
