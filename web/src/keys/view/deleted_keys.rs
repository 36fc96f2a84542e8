//! The list of deleted keys, which takes the place of the list of keys.

use api::Bytes;
use leptos::prelude::*;

use crate::keys::state::deletions::DeletedKeys;
use crate::keys::view::panel::{Workbench, workbench};
use crate::reactive::{For, memo};
use crate::shared::rules::progress::Progress;
use crate::shared::rules::{bytes, text};
use crate::shared::view::progress::ProgressLines;

/// The most keys that are listed. The search finds the others.
const LISTED_MAX: usize = 200;

#[component]
pub(crate) fn DeletedList(deleted_keys: DeletedKeys) -> impl IntoView {
    let (keys, DeletedKeys { found, progress, .. }) = (workbench().keys, deleted_keys);
    let matching = memo(move || found.read().matching(&keys.search.read()));
    let summary = move || {
        let (count, revision) = (matching.read().len(), found.read().revision);
        let listed = match count {
            ..=LISTED_MAX => String::new(),
            _ => format!(" The last {LISTED_MAX} are listed: search for others."),
        };
        let count = if count == 0 { "No key".into() } else { text::keys(count as u64) };
        let gap = found.read().gap().map(|gap| format!(" {gap}")).unwrap_or_default();
        let is_read = *progress.read() == Progress::Idle;
        is_read.then(|| {
            format!("{count} found that had been deleted by revision {revision}.{listed}{gap}")
        })
    };
    let listed = move || matching.read().iter().take(LISTED_MAX).cloned().collect::<Vec<_>>();
    view! {
        <div class="list deleted-keys" role="region" tabindex="0" aria-label="Deleted keys">
            <p class="soft" role="status" data-field="deletions">{summary}</p>
            <ProgressLines progress/>
            <ul><For each=listed key=Clone::clone let(row)>{deleted_key(row)}</For></ul>
        </div>
    }
}

fn deleted_key((key, revision): (Bytes, i64)) -> impl IntoView {
    let Workbench { keys, editor, .. } = workbench();
    let (name, key) = (bytes::readable_key(&key).text, StoredValue::new(key));
    let exists_again = memo(move || keys.table.read().meta(&key.read_value()).is_some());
    let is_open = move || {
        let past = editor.past.read();
        past.as_ref()
            .is_some_and(|past| past.kv.key == *key.read_value() && past.revision == revision - 1)
    };
    view! {
        <li>
            <button type="button" data-deleted=name.clone()
                aria-pressed=move || is_open().to_string()
                on:click=move |_| editor.open_at(key.get_value(), Some(revision - 1))>
                <span class="name mono">{name.clone()}</span>
                <span class="soft">
                    "deleted at " {revision}
                    {move || exists_again.get().then_some(", exists again")}
                </span>
            </button>
        </li>
    }
}
