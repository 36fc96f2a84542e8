//! The leases and their remaining TTLs.

use leptos::prelude::*;

use crate::keys::rules::draft;
use crate::keys::rules::remaining;
use crate::keys::state::leases::{Lease, Leases};
use crate::keys::view::controls::message;
use crate::keys::view::panel::workbench;
use crate::page::rules::outcome::Outcome;
use crate::reactive::{For, memo};
use crate::shared::rules::{bytes, text};
use crate::shared::view::confirm::ConfirmButton;

/// How many keys of a lease are listed.
const LISTED_KEYS: usize = 5;

pub(crate) fn lease_list() -> AnyView {
    let editor = workbench().editor;
    let leases = Leases::start_polling(editor.connection, editor.report);
    let ttl = RwSignal::new(String::from("60"));
    let note = move || leases.note.get().ok().filter(|note| !note.is_empty());
    let grant = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        match draft::ttl(&ttl.read_untracked()) {
            Ok(Some(ttl)) => leases.grant(ttl),
            _ => editor.report.show(Some(Outcome::Failed(draft::TTL_HINT.into()))),
        }
    };
    view! {
        <form class="actions" on:submit=grant>
            <label class="inline">
                "New lease of "
                <input id="lease-ttl" type="text" inputmode="numeric" size="6" autocomplete="off"
                    bind:value=ttl/>
                " seconds"
            </label>
            <button type="submit">"Grant"</button>
        </form>
        {message("leases-error", "error strip", move || leases.note.get().err())}
        <div class="rows">
            <ul class="leases">
                <For each=move || leases.shown.get() key=|lease| (lease.id, lease.keys.clone())
                    let(lease)>
                    <LeaseItem lease leases/>
                </For>
            </ul>
            {message("leases", "empty", note)}
        </div>
    }
    .into_any()
}

#[component]
fn LeaseItem(lease: Lease, leases: Leases) -> impl IntoView {
    let editor = workbench().editor;
    let Lease { id, granted_ttl: granted, keys, .. } = lease;
    let shown = keys.clone();
    let more = keys.len().saturating_sub(LISTED_KEYS);
    let question = Some(match keys.len() {
        0 => "Revoke it for good?".into(),
        count => format!("Revoke it, and delete {}?", text::keys(count as u64)),
    });
    let left = memo(move || {
        leases.shown.with(|all| all.iter().find(|lease| lease.id == id).map_or(0, |l| l.ttl))
    });
    let times =
        move || format!("{} left of {}", remaining::text(left.get()), remaining::text(granted));
    let key = |key: api::Bytes| {
        let name = bytes::readable_key(&key).text;
        let open = move |_| editor.open(key.clone());
        view! { <button type="button" class="plain mono" on:click=open>{name}</button> }
    };
    view! {
        <li data-lease=format!("{id:x}")>
            <span class="mono">{format!("{id:x}")}</span>
            <progress aria-hidden="true" max=granted.to_string()
                value=move || left.get().to_string()></progress>
            <span class="number">{times}</span>
            <ConfirmButton name="Revoke" question is_quiet=true
                confirmed=move || leases.revoke(id, shown.clone())/>
            <span class="its-keys">
                {keys.into_iter().take(LISTED_KEYS).map(key).collect_view()}
                {(more > 0).then(|| format!("and {more} more"))}
            </span>
        </li>
    }
}
