//! The earlier versions of the key in the editor, which can be shown, compared and restored.

use api::kv::KeyValue;
use leptos::prelude::*;

use crate::browser::sight;
use crate::keys::rules::draft::Draft;
use crate::keys::rules::kube;
use crate::keys::state::editor::Editor;
use crate::keys::state::history::History;
use crate::keys::view::difference::Difference;
use crate::reactive::{For, Show, effect, memo};
use crate::shared::rules::bytes;

#[component]
pub(crate) fn KeyHistory(read_only: bool) -> impl IntoView {
    let editor = expect_context::<Editor>();
    let history = History::new(editor.connection);
    let chosen = RwSignal::new(None::<KeyValue>);
    // A key that does not exist has the revision of the read, which is no reason to read again.
    let latest = memo(move || {
        let latest = editor.basis.get()?.latest;
        Some(if latest.version == 0 { KeyValue { mod_revision: 0, ..latest } } else { latest })
    });
    effect(move || {
        chosen.set(None);
        if let Some(latest) = latest.get() {
            history.reset(latest);
        }
    });
    let can_restore = move || {
        !read_only && editor.past.read().is_none() && latest.get().is_some_and(|kv| kv.version > 0)
    };
    let version = move |kv: KeyValue| {
        let text = format!("r{}", kv.mod_revision);
        let (revision, is_deletion) = (kv.mod_revision, kv.version == 0);
        let head = if is_deletion { "deleted".into() } else { bytes::head(&kv.value).text };
        let is_chosen = move || {
            let shown = editor.past.get().map(|past| past.kv).or_else(|| chosen.get());
            shown.is_some_and(|kv| kv.mod_revision == revision)
        };
        let choose = move |_| match untrack(can_restore) {
            true => {
                chosen.set(Some(kv.clone()).filter(|_| !is_chosen()));
                sight::reveal_after_render(".editor .chosen");
            }
            false => editor.open_at(kv.key.clone(), Some(revision), false),
        };
        view! {
            <li>
                <button type="button" data-version=revision.to_string() disabled=is_deletion
                    aria-pressed=move || is_chosen().to_string() on:click=choose>
                    <span class="mono">{text}</span>
                    <span class="value mono">{head}</span>
                </button>
            </li>
        }
    };
    let lines = Signal::derive(move || Some((chosen.get()?.value, latest.get()?.value)));
    let restore = move |_| {
        if let Some(old) = chosen.get_untracked().filter(|_| editor.may_discard()) {
            editor.set_draft(Draft::of(&old));
            editor.ttl.set(String::new());
            // Validation cannot fail, because the key and value come from the cluster.
            let _ = editor.put();
        }
    };
    // An object of Kubernetes is restored from the box of its version, which explains how.
    let is_object =
        move || chosen.read().as_ref().is_some_and(|kv| kube::may_be_object(&kv.key, &kv.value));
    let open = move |_| {
        if let Some(old) = chosen.get_untracked() {
            editor.open_at(old.key, Some(old.mod_revision), false);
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
        <Show when=move || {
            history.end_reason.read().is_none() && !history.versions.read().is_empty()
        }>
            <button type="button" class="more" on:click=move |_| history.read_older(false)>
                "Older versions"
            </button>
        </Show>
        <Show when=move || history.may_have_deletions()>
            <button type="button" class="more" on:click=move |_| history.read_older(true)>
                "Was it deleted before?"
            </button>
        </Show>
        <Show when=move || chosen.with(Option::is_some) && can_restore()>
            <div class="chosen">
                <Difference values=lines old="Then" new="Now"/>
                <div class="actions">
                    <button type="button" data-deed="restore" hidden=is_object on:click=restore>
                        "Restore this version"
                    </button>
                    <button type="button" on:click=open>"Show it"</button>
                </div>
            </div>
        </Show>
    }
}
