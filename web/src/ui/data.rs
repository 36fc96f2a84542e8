//! The *Data* panel: backup, restore, archive, export, import, compaction and wipe.

use leptos::ev::DragEvent;
use leptos::html;
use leptos::prelude::*;
use web_sys::File;

use super::archive::{FolderRow, RewindRow, SidecarStatus};
use super::backup::BackupRow;
use super::branch_row::BranchRow;
use super::context::page;
use super::deleted::UndoMany;
use super::dialog::RebindPrompt;
use super::field::Field;
use super::progress::{ProgressButton, ProgressLines};
use crate::browser::script;
use crate::page::{Compact, Export, Import};
use crate::rules::address::Address;
use crate::rules::progress::Progress;
use crate::rules::rebind::Rebind;
use crate::rules::source::Source;

#[component]
pub(super) fn Data() -> impl IntoView {
    let hosts_members = page().source.runs_members();
    let can_archive = hosts_members && script::can_pick_folder();
    view! {
        <section class="panel data">
            <h2>"Data"</h2>
            <SidecarStatus/>
            {(!hosts_members).then(|| view! { <BranchRow/> })}
            <BackupRow/>
            {hosts_members.then(|| view! { <RestoreRow/> })}
            {can_archive.then(|| view! { <FolderRow/><RewindRow/> })}
            <ExportRow/>
            <ImportRow/>
            <CompactRow/>
            {hosts_members.then(|| view! { <WipeRow/> })}
        </section>
    }
}

/// Creates a new cluster from a backup of etcd. The file can be selected or dropped here.
#[component]
fn RestoreRow() -> impl IntoView {
    let (page, prompt) = (page(), expect_context::<RebindPrompt>());
    let progress = RwSignal::new(Progress::Idle);
    let read = move |file: File| prompt.restore(page, file.into(), progress);
    let drop_here = move |event: DragEvent| {
        event.prevent_default();
        let files = event.data_transfer().and_then(|dropped| dropped.files());
        if let Some(file) = files.and_then(|files| files.get(0)) {
            read(file);
        }
    };
    view! {
        <div
            class="deed"
            data-deed="restore"
            on:dragover=|event: DragEvent| event.prevent_default()
            on:drop=drop_here
        >
            <p>
                <strong>"Restore"</strong>
                " a backup of Kvorum or of etcd: choose the file, or drop it here."
            </p>
            <FileButton name="Restore" accept=".db" progress chosen=read/>
            <ProgressLines progress/>
        </div>
    }
}

#[component]
fn FileButton(
    name: &'static str,
    accept: &'static str,
    progress: RwSignal<Progress>,
    chosen: impl Fn(File) + 'static,
) -> impl IntoView {
    let chooser = NodeRef::<html::Input>::new();
    let choose = move || {
        if let (false, Some(chooser)) =
            (progress.with_untracked(Progress::is_busy), chooser.get_untracked())
        {
            chooser.click();
        }
    };
    let on_change = move |_| {
        let Some(chooser) = chooser.get_untracked() else { return };
        let file = chooser.files().and_then(|files| files.get(0));
        // Clear the input, because it reports no change if the same file is selected again.
        chooser.set_value("");
        file.into_iter().for_each(&chosen);
    };
    view! {
        <input
            node_ref=chooser
            type="file"
            hidden
            accept=accept
            aria-label=format!("File to {}", name.to_lowercase())
            on:change=on_change
        />
        <ProgressButton progress name start=choose/>
    }
}

#[component]
pub(super) fn ExportRow() -> impl IntoView {
    let export = Export::new(page());
    view! {
        <div class="deed" data-deed="export">
            <p>
                <strong>"Export"</strong>
                " all keys at one revision, as a file of JSON lines."
            </p>
            <label class="check">
                <input type="checkbox" bind:checked=export.readable/>
                <span>"Readable, as YAML, which cannot be imported"</span>
            </label>
            <Field label="Only keys that start with " placeholder="all" value=export.prefix/>
            <ProgressButton progress=export.progress name="Export" start=move || export.start()/>
            <ProgressLines progress=export.progress/>
        </div>
    }
}

#[component]
fn ImportRow() -> impl IntoView {
    let page = page();
    let import = Import::new(page);
    let is_new = Memo::new(move |_| page.revision().is_none_or(|revision| revision == 1));
    let has_started = move || import.progress.with(|progress| *progress != Progress::Idle);
    let imports_here = move || is_new.get() || import.overwrite.get() || has_started();
    view! {
        <div class="deed" data-deed="import">
            <p>
                <strong>"Import"</strong>
                " an exported file, as a new cluster or into this one."
            </p>
            <Show when=move || !is_new.get()>
                <label class="check">
                    <input type="checkbox" bind:checked=import.overwrite/>
                    <span>"Into this cluster, overwriting existing keys"</span>
                </label>
            </Show>
            <Show when=imports_here fallback=|| view! { <NewName/> }>
                <FileButton
                    name="Import"
                    accept=".jsonl"
                    progress=import.progress
                    chosen=move |file| import.start(file)
                />
            </Show>
            <ProgressLines progress=import.progress/>
            <Show when=move || !import.progress.with(Progress::is_busy)>
                <UndoMany undo=import.undo next=&["[data-deed=import] button"]/>
            </Show>
        </div>
    }
}

#[component]
fn CompactRow() -> impl IntoView {
    let compact = Compact::new(page());
    view! {
        <div class="deed" data-deed="compact">
            <p>
                <strong>"Compact"</strong>
                " the history: old versions and deleted keys are dropped. Older revisions cannot \
                be read any more."
            </p>
            <ProgressButton progress=compact.progress name="Compact" start=move || compact.start()/>
            <ProgressLines progress=compact.progress/>
        </div>
    }
}

/// Asks for the name of a new cluster to import into. Shown if the current cluster already has
/// data.
#[component]
fn NewName() -> impl IntoView {
    let source = page().source;
    let address = StoredValue::new(page().address());
    let name = RwSignal::new(String::new());
    let error = RwSignal::new(None::<String>);
    let open = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let query = address.with_value(|address| address.cluster_url(&name.get_untracked()));
        match Address::parse(&query) {
            // Open the new cluster in another tab, because this tab runs the current cluster's
            // members.
            Ok(_) => {
                error.set(None);
                drop(window().open_with_url_and_target(&query, "_blank"));
            }
            Err(why) => error.set(Some(why)),
        }
    };
    if source == Source::Server {
        return view! {
            <p class="soft">"This cluster has data. Allow overwriting its keys."</p>
        }
        .into_any();
    }
    view! {
        <form class="deed-name" on:submit=open>
            <label for="import-name">"This cluster has data. Name of the new cluster"</label>
            <input id="import-name" class="mono" type="text" autocomplete="off" spellcheck="false"
                autocapitalize="off" aria-describedby="import-name-error" bind:value=name/>
            <button type="submit">"Open it"</button>
            <p id="import-name-error" class="error" role="alert">{move || error.get()}</p>
        </form>
    }
    .into_any()
}

#[component]
fn WipeRow() -> impl IntoView {
    let prompt = expect_context::<RebindPrompt>();
    view! {
        <div class="deed" data-deed="wipe">
            <p>
                <strong>"Wipe"</strong>
                " the cluster: its members here stop, and their data is removed."
            </p>
            <button type="button" class="danger" on:click=move |_| prompt.ask(Rebind::Wipe)>
                "Wipe"
            </button>
        </div>
    }
}
