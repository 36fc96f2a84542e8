//! The value of the open key: in its readable form, and the ways to take it along.

use api::Bytes;
use api::kv::KeyValue;
use leptos::prelude::*;

use crate::browser::files::Download;
use crate::browser::{clipboard, objects};
use crate::keys::rules::draft::Draft;
use crate::keys::rules::{decoded, highlight, kube};
use crate::keys::state::editor::Editor;
use crate::keys::view::object::{KeyFile, YamlToApply};
use crate::reactive::{Show, effect, follow, memo};
use crate::shared::rules::bytes;

/// The key and the value in the editor's fields, and the value's readable form.
#[derive(Clone, Copy)]
pub(crate) struct Value {
    pub(crate) stored: Memo<Option<KeyValue>>,
    pub(crate) decoded: RwSignal<Option<String>>,
    /// Whether the readable form is that of an object of Kubernetes.
    pub(crate) is_object: RwSignal<bool>,
    /// Whether the value belongs to Kubernetes, even if it cannot be read, or is still being read.
    pub(crate) is_of_kubernetes: RwSignal<bool>,
    /// Makes the value be read again, with new keys.
    pub(crate) keys: Trigger,
}

impl Value {
    pub(crate) fn of(editor: Editor) -> Self {
        // Only a stored value is decoded, so that the fields do not move while the user types.
        let stored = memo(move || editor.shown().filter(|kv| kv.version > 0));
        let open = memo(move || {
            stored.get().filter(|kv| editor.key.with(|key| *key == Draft::of(kv).key))
        });
        let (decoded, is_object) = (RwSignal::new(None), RwSignal::new(false));
        let (is_of_kubernetes, keys) = (RwSignal::new(false), Trigger::new());
        Effect::new(move |before: Option<Option<Bytes>>| {
            keys.track();
            let Some(kv) = open.get().filter(|kv| kube::may_be_object(&kv.key, &kv.value)) else {
                decoded.set(open.get().and_then(|kv| decoded::text(&kv.value)));
                is_object.set(false);
                is_of_kubernetes.set(false);
                return None;
            };
            is_of_kubernetes.set(true);
            let key = Some(kv.key.clone());
            // A new version of the same object replaces the text in one step.
            if before.flatten() != key {
                decoded.set(Some("Reading…".into()));
                is_object.set(false);
            }
            editor.connection.spawn(async move {
                let text = objects::read(&kv.key, &kv.value, kv.mod_revision).await;
                if open.try_get_untracked().flatten().as_ref() == Some(&kv) {
                    is_object.set(text.as_ref().is_some_and(|text| text.contains("\nkind: ")));
                    is_of_kubernetes.set(text.is_some());
                    decoded.set(text.or_else(|| decoded::text(&kv.value)));
                }
            });
            key
        });
        Self { stored, decoded, is_object, is_of_kubernetes, keys }
    }
}

#[component]
pub(crate) fn Decoded(value: Value) -> impl IntoView {
    let parts = move || {
        let text = value.decoded.get().unwrap_or_default();
        let parts =
            if value.is_object.get() { highlight::parts(&text) } else { vec![("", &*text)] };
        let draw = |(class, part): (&'static str, &str)| {
            view! { <span class=class>{part.to_owned()}</span> }
        };
        parts.into_iter().map(draw).collect_view()
    };
    view! {
        <Show when=move || value.decoded.read().is_some()>
            <pre class="object mono" role="region" tabindex="0" aria-label="The object">
                {parts}
            </pre>
        </Show>
        <KeyFile value/>
    }
}

/// Buttons that copy the value as it is read, and download it as it is stored, or as `kubectl
/// apply` takes it. The box of a past version has that last button itself.
#[component]
pub(crate) fn TakeAlong(value: Value, is_past: Signal<bool>) -> impl IntoView {
    let (editor, said) = (expect_context::<Editor>(), RwSignal::new(String::new()));
    effect(move || {
        follow(value.stored);
        said.set(String::new());
    });
    let copy = move |_| {
        let Some(KeyValue { value: stored, .. }) = value.stored.get_untracked() else { return };
        let plain = str::from_utf8(&stored).ok().map(String::from);
        let (text, done) = match (plain, value.decoded.get_untracked()) {
            (Some(text), _) => (text, "Copied."),
            (None, Some(text)) => (text, "Copied as it is decoded."),
            (None, None) => (bytes::escape(&stored), r"Copied with bytes as \xff."),
        };
        editor.connection.spawn(async move {
            let is_copied = clipboard::copy(&text).await;
            said.try_set(if is_copied { done } else { "The browser refuses to copy." }.into());
        });
    };
    let download = move |_| {
        let Some(stored) = value.stored.get_untracked() else { return };
        let (download, name) = (Download::new(), decoded::file_name(&stored.key));
        let saved = download.push_bytes(&stored.value).and_then(|()| download.save(&name));
        said.set(saved.err().unwrap_or_default());
    };
    view! {
        <div class="take-along" hidden=move || value.stored.read().is_none()>
            <span class="soft" role="status">{said}</span>
            <button type="button" hidden=!clipboard::is_available() on:click=copy>"Copy"</button>
            <button type="button" on:click=download>"Download"</button>
            <Show when=move || !is_past.get()><YamlToApply value said/></Show>
        </div>
    }
}
