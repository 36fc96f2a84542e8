//! The value of the open key: in its readable form, and the ways to take it along.

use api::kv::KeyValue;
use leptos::prelude::*;

use crate::browser::clipboard;
use crate::browser::files::Download;
use crate::page::Editor;
use crate::reactive::follow;
use crate::rules::draft::Draft;
use crate::rules::{bytes, decoded};

/// The key and the value in the editor's fields, and the value's readable form.
#[derive(Clone, Copy)]
pub(super) struct Value {
    stored: Memo<Option<KeyValue>>,
    pub(super) decoded: Memo<Option<String>>,
}

impl Value {
    pub(super) fn of(editor: Editor) -> Self {
        // Only a stored value is decoded, so that the fields do not move while the user types.
        let stored = Memo::new(move |_| editor.shown().filter(|kv| kv.version > 0));
        let decoded = Memo::new(move |_| {
            let stored =
                stored.get().filter(|kv| editor.key.with(|key| *key == Draft::of(kv).key))?;
            decoded::text(&stored.value)
        });
        Self { stored, decoded }
    }
}

#[component]
pub(super) fn Decoded(value: Value) -> impl IntoView {
    view! {
        <Show when=move || value.decoded.read().is_some()>
            <pre class="object mono" role="region" tabindex="0" aria-label="The object">
                {move || value.decoded.get()}
            </pre>
        </Show>
    }
}

/// Buttons that copy the value as it is read, and download it as it is stored.
#[component]
pub(super) fn TakeAlong(value: Value) -> impl IntoView {
    let (editor, said) = (expect_context::<Editor>(), RwSignal::new(String::new()));
    Effect::new(move |_| {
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
        </div>
    }
}
