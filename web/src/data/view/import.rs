//! The row of *Data* that imports a file, with a preview of its keys.

use leptos::prelude::*;

use crate::data::state::import::{Import, Preview};
use crate::data::view::field::Field;
use crate::data::view::panel::FileButton;
use crate::keys::rules::kube;
use crate::keys::view::deleted::UndoMany;
use crate::page::rules::address::Address;
use crate::page::rules::source::Source;
use crate::page::view::context::page;
use crate::reactive::{Show, memo};
use crate::shared::rules::progress::Progress;
use crate::shared::rules::text;
use crate::shared::view::progress::ProgressLines;

#[component]
pub(crate) fn ImportRow() -> impl IntoView {
    let (page, import) = (page(), expect_context::<Import>());
    let is_new = memo(move || page.roster.revision().is_none_or(|revision| revision == 1));
    let has_started = move || import.progress.with(|progress| *progress != Progress::Idle);
    let imports_here = move || is_new.get() || import.overwrite.get() || has_started();
    view! {
        <div class="deed" data-deed="import">
            <p>
                <strong>"Import"</strong>
                " an export, JSON, YAML, a .env or .properties file, or the output of "
                <code>"etcdctl get -w json"</code> "."
            </p>
            <Show when=move || !is_new.get()>
                <label class="check">
                    <input type="checkbox" bind:checked=import.overwrite/>
                    <span>"Into this cluster, overwriting existing keys"</span>
                </label>
            </Show>
            <FileButton name="Import" progress=import.progress
                chosen=move |file| import.choose(file)/>
            <Show when=move || !imports_here()>
                <NewName/>
            </Show>
            <Show when=move || import.previewed.with(Option::is_some)>
                <PreviewBox import/>
            </Show>
            <ProgressLines progress=import.progress/>
            <Show when=move || !import.progress.with(Progress::is_busy)>
                <UndoMany undo=import.undo next=&["[data-deed=import] button"]/>
            </Show>
        </div>
    }
}

#[component]
fn PreviewBox(import: Import) -> impl IntoView {
    let part = move |select: fn(&Preview) -> &String| {
        move || import.previewed.with(|preview| preview.as_ref().map(select).cloned())
    };
    let sample = part(|preview| &preview.sample);
    let warning = move || {
        let objects = import.previewed.with(|preview| Some(preview.as_ref()?.objects));
        let keys = text::keys(objects.filter(|count| *count > 0)?);
        Some(view! {
            <p class="conflict" role="alert" data-field="raw-keys">
                <span>
                    <strong>"This file has objects of Kubernetes, in " {keys} ". "</strong>
                    {kube::RAW_WRITE} " " {kube::IF_TERMINATING}
                    " To avoid all that, use kubectl apply."
                </span>
            </p>
        })
    };
    view! {
        <div class="whole preview" data-field="preview"
            aria-busy=move || import.is_outdated.get().to_string()>
            <p role="status">{part(|preview| &preview.summary)}</p>
            <pre class="mono" tabindex="0" hidden=move || sample().is_none_or(|s| s.is_empty())>
                {sample}
            </pre>
            <p role="status" data-field="overwritten">{part(|preview| &preview.overwritten)}</p>
            {warning}
            <div class="actions">
                <Field label="Put before each key " placeholder="nothing" value=import.prefix/>
                <button type="button" on:click=move |_| import.confirm() aria-disabled=move || {
                    (import.is_outdated.get() || import.progress.read().is_busy()).to_string()
                }>"Put these keys"</button>
                <button type="button" on:click=move |_| import.cancel()>"Cancel"</button>
            </div>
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
