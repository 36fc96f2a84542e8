//! The question before the keys of a folder are deleted.

use leptos::prelude::*;

use crate::keys::rules::bulk;
use crate::keys::view::controls::{button, message};
use crate::keys::view::panel::workbench;
use crate::shared::rules::{bytes, text};

pub(crate) fn preview() -> AnyView {
    let many = workbench().many;
    let count = move || Some(text::keys(many.preview.read().as_ref()?.1.count as u64));
    let question = move || {
        let what = bulk::describe(&many.preview.read().as_ref()?.0);
        Some(format!("This deletes {what}. Undo works until the history is compacted."))
    };
    let names = move || {
        let (_, found) = many.preview.get()?;
        let rest = found.count as u64 - found.kvs.len() as u64;
        let rest = (rest > 0).then(|| format!("and {} more", text::number(rest)));
        let names = found.kvs.iter().map(|kv| bytes::readable_key(&kv.key).text).chain(rest);
        Some(names.map(|name| view! { <li class="mono">{name}</li> }).collect_view())
    };
    view! {
        <div class="doomed">
            {message("doomed", "strip warns", question)}
            <div class="actions">
                {button("Cancel", "cancel", move || many.withdraw())}
                <button type="button" class="danger" on:click=move |_| many.delete()>
                    "Delete " {count}
                </button>
            </div>
            <ul class="rows" tabindex="0" aria-label="These would be deleted">{names}</ul>
        </div>
    }
    .into_any()
}
