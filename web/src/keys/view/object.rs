//! What only an object of Kubernetes has: its manifest, and the keys that decrypt it.

use leptos::prelude::*;
use web_sys::{Event, HtmlInputElement};

use crate::browser::objects;
use crate::data::state::opened_backup::OpenedBackup;
use crate::keys::rules::{decoded, kube};
use crate::keys::view::controls::button_if;
use crate::keys::view::panel::{Workbench, workbench};
use crate::keys::view::value::save;
use crate::page::Page;
use crate::page::rules::outcome::Outcome;
use crate::page::state::ports::Ports;
use crate::reactive::Show;
use crate::shared::view::focus;

/// The button that downloads what `kubectl recover` prints.
#[component]
pub(crate) fn YamlToApply() -> impl IntoView {
    let Workbench { editor, value, .. } = workbench();
    // A component test has no page.
    let ports = use_context::<Page>().map(|page| Ports::new(page, editor.connection));
    let backup = use_context::<OpenedBackup>();
    let recover = move || {
        let Some((stored, ports)) = value.stored.get_untracked().zip(ports) else { return };
        let at = editor.past.with_untracked(|past| past.as_ref().map_or(0, |past| past.revision));
        let backup = backup.and_then(|backup| untrack(|| backup.file_name()));
        let recover = async move {
            let (yaml, note) =
                objects::manifest(&stored, at, backup, move |port| ports.serve(port)).await;
            if yaml.is_empty() {
                return Some(Outcome::Failed(note));
            }
            Some(match save(&(decoded::file_name(&stored.key) + ".yaml"), yaml.as_bytes()) {
                Outcome::Done(_) if !note.is_empty() => Outcome::Done(note),
                outcome => outcome,
            })
        };
        editor.report.run("Make the YAML to apply".into(), Box::pin(recover));
    };
    button_if(move || value.is_object.get(), "YAML to apply", "primary", recover)
}

/// Asks for the `EncryptionConfiguration`, below a value that needs one.
#[component]
pub(crate) fn KeyFile() -> impl IntoView {
    let (Workbench { editor, value, .. }, error) = (workbench(), RwSignal::new(None));
    let is_needed = move || {
        let is_encrypted =
            value.stored.read().as_ref().is_some_and(|kv| kube::has_local_key(&kv.value));
        is_encrypted
            && !value.is_object.get()
            && value.decoded.read().as_ref().is_some_and(|text| text.starts_with('#'))
    };
    let choose = move |event: Event| {
        let input: HtmlInputElement = event_target(&event);
        let Some(file) = input.files().and_then(|files| files.get(0)) else { return };
        input.set_value("");
        editor.connection.spawn(async move {
            let name = file.name();
            let why = objects::use_keys(file).await.err();
            if why.is_none() {
                value.keys.notify();
                focus::move_to(".entry [role=region]");
            }
            error.try_set(why.map(|why| format!("{name} cannot be used: {why}.")));
        });
    };
    view! {
        <Show when=is_needed>
            <div class="key-file">
                <label for="key-file">"The API server's EncryptionConfiguration"</label>
                <input id="key-file" type="file" on:change=choose/>
                <p class="soft">
                    "Its keys stay in this tab's memory. They are not stored or sent."
                </p>
                <p class="error" role="alert">{move || error.get()}</p>
            </div>
        </Show>
    }
}
