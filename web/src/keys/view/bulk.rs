//! Deletes all keys with a prefix, after showing them.

use api::kv::{RangeResponse, ResponseOp};
use api::session::{Request, Response};
use leptos::prelude::*;

use crate::keys::rules::bulk;
use crate::keys::state::bulk_undo::{BulkChange, BulkUndo};
use crate::keys::state::list::Keys;
use crate::keys::view::deleted::UndoMany;
use crate::page::view::context::connection;
use crate::reactive::Show;
use crate::shared::rules::{bytes, command, text};

/// The prefix, and the keys that were found.
type Preview = Option<(String, RangeResponse)>;

#[component]
pub(crate) fn DeleteMany() -> impl IntoView {
    let (connection, keys) = (connection(), expect_context::<Keys>());
    let undo = expect_context::<BulkUndo>();
    let prefix = RwSignal::new(keys.prefix.get_untracked());
    let preview = RwSignal::new(Preview::None);
    let result = RwSignal::new(None::<Result<String, String>>);
    connection.on_replaced(move || preview.set(None));
    // Use `try_set`, because the form may be closed before the answer arrives.
    let show = move |text| drop(result.try_set(Some(text)));
    let load_preview = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        result.set(None);
        preview.set(None);
        let requested = prefix.get_untracked();
        connection.spawn(async move {
            let request = Request::Range(bulk::preview_request(&requested));
            match connection.request(&request).await.result {
                Ok(Response::Range(page)) if page.count == 0 => {
                    show(Ok("No key starts with this.".into()));
                }
                Ok(Response::Range(page)) => drop(preview.try_set(Some((requested, page)))),
                Ok(_) => {}
                Err(error) => show(Err(format!("Preview: {}", error.text()))),
            }
        });
    };
    let delete = move |_| {
        let Some((prefix, found)) = preview.get_untracked() else { return };
        preview.set(None);
        connection.command.set(command::delete(prefix.as_bytes(), true));
        let request = Request::Txn(bulk::delete(&prefix, found.header.revision));
        connection.spawn(async move {
            show(match connection.request(&request).await.result {
                Ok(Response::Txn(txn)) if txn.succeeded => {
                    let change = BulkChange::Deleted(prefix, txn.header.revision);
                    undo.remember(Some(change));
                    let count = match &txn.responses[..] {
                        [ResponseOp::DeleteRange(answer)] => answer.deleted,
                        _ => found.count,
                    };
                    Ok(format!("Deleted {}.", text::keys(count as u64)))
                }
                Ok(_) => Err("Some of these keys have changed: preview again.".into()),
                Err(error) => Err(format!("Delete: {}", error.text())),
            });
        });
    };
    let names = move || {
        preview.with(|preview| {
            let (_, page) = preview.as_ref()?;
            let name = |kv: &api::kv::KeyValue| {
                let name = bytes::readable_key(&kv.key).text;
                view! { <li class="mono">{name}</li> }
            };
            let rest = page.count - page.kvs.len() as i64;
            let rest = (rest > 0).then(|| format!("and {} more", text::number(rest as u64)));
            Some(view! { {page.kvs.iter().map(name).collect_view()} <li>{rest}</li> })
        })
    };
    let count = move || {
        preview.with(|preview| preview.as_ref().map(|(_, page)| text::keys(page.count as u64)))
    };
    let beyond_search = move || {
        let search = text::short(&keys.search.read());
        (!search.is_empty()).then(|| {
            format!(
                "This ignores the search for “{search}”: it also deletes keys that the list hides."
            )
        })
    };
    view! {
        <form class="inline-form" on:submit=load_preview>
            <label class="inline">
                "Keys that start with "
                <input id="many-prefix" type="text" class="mono" size="16" autocomplete="off"
                    spellcheck="false" autocapitalize="off" bind:value=prefix/>
            </label>
            <button type="submit">"Preview"</button>
        </form>
        <Show when=move || preview.read().as_ref().is_some_and(|(of, _)| *of == prefix.get())>
            <ul class="doomed" aria-label="These would be deleted">{names}</ul>
            <p class="error" data-field="beyond-search">{beyond_search}</p>
            <button type="button" class="danger" on:click=delete>"Delete " {count}</button>
        </Show>
        <p class="done" role="status">{move || result.get().and_then(Result::ok)}</p>
        <p class="error" role="alert">{move || result.get().and_then(Result::err)}</p>
        <UndoMany undo next=&["#many-prefix"]/>
    }
}
