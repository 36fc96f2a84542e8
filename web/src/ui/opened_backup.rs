//! Looking into a backup: files that are dropped on the page, the banner of the open one, and its
//! keys in place of the cluster's.

use leptos::ev::{self, DragEvent};
use leptos::html;
use leptos::mount::mount_to;
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::{File, HtmlElement};

use super::context::page;
use super::dialog::RebindPrompt;
use super::keys::KeysPanel;
use super::progress::{ProgressButton, ProgressLines};
use super::sections::{go_to, sections};
use crate::page::{Connection, Import, OpenedBackup};
use crate::rules::import;
use crate::rules::progress::Progress;
use crate::rules::section::Section;

pub(super) fn look_into(backup: OpenedBackup, file: File) {
    backup.open(file);
    go_to(Section::Keys);
}

/// Opens a backup that is dropped anywhere, and offers to import a file of keys.
pub(super) fn accept_drops(backup: OpenedBackup, import: Import) {
    let has_files = |event: &DragEvent| {
        event.data_transfer().is_some_and(|data| data.types().includes(&"Files".into(), 0))
    };
    let over = window_event_listener(ev::dragover, move |event| {
        if has_files(&event) {
            event.prevent_default();
        }
    });
    let dropped = window_event_listener(ev::drop, move |event| {
        let file = event.data_transfer().and_then(|data| data.files()?.get(0));
        let Some(file) = file.filter(|_| !event.default_prevented()) else { return };
        event.prevent_default();
        if import::is_text_file(&file.name()) {
            import.preview(file);
            go_to(Section::Data);
        } else {
            look_into(backup, file);
        }
    });
    on_cleanup(move || {
        over.remove();
        dropped.remove();
    });
}

#[component]
pub(super) fn BackupBanner() -> impl IntoView {
    let (page, sections) = (page(), sections());
    let (backup, prompt) = (expect_context::<OpenedBackup>(), expect_context::<RebindPrompt>());
    let progress = RwSignal::new(Progress::Idle);
    let restore = move || {
        if let Some(file) = backup.file.get_untracked() {
            prompt.restore(page, (*file).clone().into(), progress);
        }
    };
    let is_shown = move || sections.shows(Section::Keys) || sections.shows(Section::Space);
    view! {
        <Show when=move || backup.file.with(Option::is_some) && is_shown()>
            <div class="notice" data-notice="opened-backup">
                <p>
                    <strong>{move || backup.name()}</strong>
                    {move || match backup.progress.read().failed() {
                        None => " is shown, read-only, and not the cluster. Nothing is uploaded.",
                        Some(_) => " cannot be opened. Close it to see the cluster again.",
                    }}
                </p>
                <div class="actions">
                    <Show when=move || {
                        page.source.runs_members() && backup.connection.has_leader.get()
                    }>
                        <ProgressButton progress name="Restore it" start=restore/>
                    </Show>
                    <button type="button" on:click=move |_| backup.close()>"Close it"</button>
                </div>
                <ProgressLines progress=backup.progress/>
                <ProgressLines progress/>
            </div>
        </Show>
    }
}

/// The keys of the open backup, or else those of the cluster. The other panel keeps its state
/// outside of the document, where its ids do not collide.
#[component]
pub(super) fn KeysOfClusterOrBackup() -> impl IntoView {
    let (backup, node) = (expect_context::<OpenedBackup>(), NodeRef::<html::Div>::new());
    let owner = Owner::current().unwrap_or_default();
    let panel = move |connection: Connection, read_only| {
        let element = document().create_element("div").expect("`div` is a valid tag name");
        let element: HtmlElement = element.unchecked_into();
        let view = move || {
            provide_context(connection);
            view! { <KeysPanel read_only/> }
        };
        owner.with(|| mount_to(element.clone(), view).forget());
        element
    };
    let (of_cluster, mut of_backup) = (panel(page().connection, false), None);
    Effect::new(move |_| {
        let Some(node) = node.get() else { return };
        match (backup.file.with(Option::is_some), backup.connection.has_leader.get()) {
            (false, _) => node.replace_children_with_node_1(&of_cluster),
            (true, false) => node.replace_children_with_node_0(),
            (true, true) => node.replace_children_with_node_1(
                of_backup.get_or_insert_with(|| panel(backup.connection, true)),
            ),
        }
    });
    view! { <div class="keys-of" node_ref=node></div> }
}
