//! Says that the editor shows an old version or a key of a backup, and offers to put that back.

use leptos::prelude::*;

use crate::keys::rules::kube;
use crate::keys::state::editor::{Editor, Past};
use crate::keys::state::put_back::PutBack;
use crate::keys::view::difference::Difference;
use crate::keys::view::object::YamlToApply;
use crate::keys::view::raw_key::RawKeyQuestion;
use crate::keys::view::value::Value;
use crate::reactive::{Show, effect, follow, memo};
use crate::shared::view::progress::ProgressLines;

#[component]
pub(crate) fn PastVersion(value: Value, is_backup: bool) -> impl IntoView {
    let (editor, put_back) = (expect_context::<Editor>(), expect_context::<PutBack>());
    let old = memo(move || {
        let is_old = is_backup || editor.past.read().is_some();
        editor.shown().filter(|kv| kv.version > 0 && is_old)
    });
    let (said, is_asked) = (RwSignal::new(String::new()), RwSignal::new(false));
    effect(move || {
        follow(old);
        put_back.dismiss();
        said.set(String::new());
        is_asked.set(false);
    });
    let put = Callback::new(move |()| _ = old.get_untracked().map(|kv| put_back.start(kv)));
    let put_or_ask = move |_| match value.is_of_kubernetes.get_untracked() {
        true => is_asked.set(true),
        false => put.run(()),
    };
    let text = move || {
        let (Past { kv, revision }, now) = (editor.past.get()?, editor.basis.get()?.latest);
        let since = match (kv.version, now.version) {
            (0, _) => return Some(format!("This key did not exist at revision {revision}.")),
            (_, 0) => "It was deleted later.".into(),
            _ if now.mod_revision == kv.mod_revision => "It has not changed since.".into(),
            _ => format!("It was last changed at revision {}.", now.mod_revision),
        };
        Some(format!("This is the value at revision {revision}. {since}"))
    };
    let show_newest = move |_| {
        if let Some(past) = editor.past.get_untracked() {
            editor.open_at(past.kv.key, None, false);
        }
    };
    let has_newer =
        move || editor.past.read().is_some() && editor.basis.get().is_some_and(|b| !b.is_gone());
    view! {
        <Show when=move || editor.past.read().is_some() || old.read().is_some()>
            <div class="past" data-field="past">
                <p role="status">{text}</p>
                <div class="actions">
                    <YamlToApply value said is_primary=true/>
                    <button id="put-back" type="button" hidden=move || old.read().is_none()
                        aria-disabled=move || put_back.progress.read().is_busy().to_string()
                        on:click=put_or_ask>
                        "Put back into " {put_back.cluster.describe()}
                    </button>
                    <button type="button" hidden=move || !has_newer() on:click=show_newest>
                        "Show the newest"
                    </button>
                </div>
                <p class="note" role="status">{said}</p>
                <RawKeyQuestion is_asked lead=Signal::derive(move || deletion_warning(value))
                    name="Write the key anyway" write=put opener="#put-back"/>
                <ProgressLines progress=put_back.progress/>
                <Show when=move || put_back.conflict.read().is_some()><Overwrite put_back/></Show>
            </div>
        </Show>
    }
}

/// Says whether Kubernetes would delete the object again.
fn deletion_warning(value: Value) -> &'static str {
    match value.decoded.read().as_deref() {
        _ if !value.is_object.get() => {
            "This value cannot be read here. If it is marked for deletion, Kubernetes deletes it \
             again, and an API server without its key fails to list its kind."
        }
        Some(yaml) if kube::is_terminating(yaml) => {
            "This version is marked for deletion, so Kubernetes deletes it again."
        }
        _ => "",
    }
}

/// Asks whether to overwrite the version that the cluster has.
#[component]
fn Overwrite(put_back: PutBack) -> impl IntoView {
    let values =
        Signal::derive(move || put_back.conflict.get().map(|(now, old)| (now.value, old.value)));
    let text = move || {
        let (cluster, (now, _)) = (put_back.cluster.describe(), put_back.conflict.get()?);
        Some(format!(
            "Nothing was put: in {cluster} this key has another value (−), from revision {}.",
            now.mod_revision
        ))
    };
    view! {
        <div class="conflict" role="alert" data-field="overwrite">
            <p>{text}</p>
            <Difference values old="In the cluster" new="To be put back"/>
            <div class="actions">
                <button type="button" on:click=move |_| put_back.dismiss()>"Cancel"</button>
                <button type="button" class="danger" on:click=move |_| put_back.overwrite()>
                    "Overwrite it"
                </button>
            </div>
        </div>
    }
}
