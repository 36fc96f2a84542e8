//! The earlier versions of the key in the editor, with a button to restore each.

use api::kv::KeyValue;
use leptos::prelude::*;

use super::difference::Difference;
use crate::page::{Editor, History};
use crate::rules::bytes;
use crate::rules::draft::Draft;

#[component]
pub(super) fn KeyHistory() -> impl IntoView {
    let editor = expect_context::<Editor>();
    let history = History::new(editor.connection);
    let chosen = RwSignal::new(None::<KeyValue>);
    let latest = Memo::new(move |_| {
        editor.basis.with(|basis| basis.as_ref().filter(|b| !b.is_gone()).map(|b| b.latest.clone()))
    });
    Effect::new(move |_| {
        chosen.set(None);
        if let Some(latest) = latest.get() {
            history.reset(latest);
        }
    });
    let version = move |kv: KeyValue| {
        let text = format!("r{}", kv.mod_revision);
        let (head, revision) = (bytes::head(&kv.value).text, kv.mod_revision);
        let is_chosen =
            move || chosen.with(|c| c.as_ref().is_some_and(|c| c.mod_revision == revision));
        let choose = move |_| chosen.set(Some(kv.clone()).filter(|_| !is_chosen()));
        view! {
            <li>
                <button type="button" data-version=revision.to_string()
                    aria-pressed=move || is_chosen().to_string() on:click=choose>
                    <span class="mono">{text}</span>
                    <span class="value mono">{head}</span>
                </button>
            </li>
        }
    };
    let lines = Signal::derive(move || Some((chosen.get()?.value, latest.get()?.value)));
    let restore = move |_| {
        if let Some(old) = chosen.get_untracked() {
            editor.set_draft(Draft::of(&old));
            // Validation cannot fail, because the key and value come from the cluster.
            let _ = editor.put();
        }
    };
    view! {
        <ol class="versions">
            <For
                each=move || history.versions.get()
                key=|kv| (kv.key.clone(), kv.mod_revision)
                let(kv)
            >
                {version(kv)}
            </For>
        </ol>
        <p class="soft">{move || history.end_reason.get()}</p>
        <Show when=move || history.end_reason.with(Option::is_none)>
            <button type="button" class="more" on:click=move |_| history.read_older()>
                "Older versions"
            </button>
        </Show>
        <Show when=move || chosen.with(Option::is_some)>
            <Difference values=lines old="Then" new="Now"/>
            <button type="button" data-deed="restore" on:click=restore>
                "Restore this version"
            </button>
        </Show>
    }
}
