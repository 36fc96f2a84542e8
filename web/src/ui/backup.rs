//! Saves a backup, and offers a new one from time to time if the user wants that.

use js_sys::Date;
use leptos::prelude::*;

use super::terminal::TerminalInput;
use crate::browser::storage;
use crate::page::Page;
use crate::rules::archive;

/// The backups of this page. Copies share the same state.
#[derive(Clone, Copy)]
pub(super) struct Backups {
    page: Page,
    typed: TerminalInput,
    /// The last offer; empty if the user wants none.
    offered: RwSignal<String>,
}

impl Backups {
    pub(super) fn new(page: Page) -> Self {
        let offered = RwSignal::new(storage::kept(&entry(page)).unwrap_or_default());
        Self { page, typed: expect_context(), offered }
    }

    fn remember(self, offered: String) {
        storage::keep(&entry(self.page), &offered);
        self.offered.set(offered);
    }

    /// Saves a backup with etcdctl, in the page's terminal.
    fn save(self) {
        let (cluster, now) = (self.page.address().cluster, Date::new_0().to_iso_string());
        self.typed.run(format!("etcdctl snapshot save {cluster}-{:.10}.db", String::from(now)));
        if !self.offered.with_untracked(String::is_empty) {
            self.remember(archive::offered(Date::now(), self.page.revision().unwrap_or(0)));
        }
    }
}

/// The entry of the local storage with the last offer.
fn entry(page: Page) -> String {
    format!("kvorum/{}/backup", page.address().cluster)
}

#[component]
pub(super) fn BackupRow() -> impl IntoView {
    let backups = expect_context::<Backups>();
    let wants = move || !backups.offered.with(String::is_empty);
    // The first offer comes as soon as the cluster has any data.
    let toggle =
        move |_| backups.remember(if wants() { String::new() } else { archive::offered(0.0, 1) });
    view! {
        <div class="deed" data-deed="backup">
            <p>
                <strong>"Back up"</strong>
                " everything, history, leases and users included, as a file that etcd reads."
            </p>
            <Show when=move || backups.page.source.hosts()>
                <label class="check">
                    <input type="checkbox" prop:checked=wants on:change=toggle/>
                    <span>"Offer a new one every hour"</span>
                </label>
            </Show>
            <button type="button" on:click=move |_| backups.save()>"Save"</button>
        </div>
    }
}

/// The notice that offers a backup.
#[component]
pub(super) fn BackupOffer() -> impl IntoView {
    let backups = expect_context::<Backups>();
    let is_due = move || {
        // The status comes every few seconds, so reading it also repeats this check.
        let is_archived =
            backups.page.status_line("archived until").is_some_and(|it| !it.contains(';'));
        let revision = backups.page.revision().filter(|_| backups.page.led.get() && !is_archived);
        revision.is_some_and(|it| archive::is_offer_due(&backups.offered.get(), Date::now(), it))
    };
    let later = move |_| backups.remember(archive::offered(Date::now(), 0));
    view! {
        <Show when=is_due>
            <div class="notice" data-notice="backup" role="status">
                <p><strong>"There are changes that no backup has."</strong></p>
                <div class="actions">
                    <button type="button" on:click=move |_| backups.save()>"Save a backup"</button>
                    <button type="button" on:click=later>"Later"</button>
                </div>
            </div>
        </Show>
    }
}
