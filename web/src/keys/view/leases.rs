//! The leases and their remaining TTLs.

use leptos::prelude::*;

use crate::keys::state::editor::Editor;
use crate::keys::state::leases::{Lease, Leases};
use crate::page::view::context::connection;
use crate::reactive::{For, memo};
use crate::shared::rules::{bytes, text};
use crate::shared::view::confirm::ConfirmButton;

/// How many keys of a lease are listed.
const LISTED_KEYS: usize = 5;

#[component]
pub(crate) fn LeaseList() -> impl IntoView {
    let leases = Leases::start_polling(connection());
    let ttl = RwSignal::new(String::from("60"));
    let grant = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        match ttl.get_untracked().trim().parse() {
            Ok(ttl @ 1..) => leases.grant(ttl),
            _ => leases.error.set(Some("The TTL must be a positive number of seconds.".into())),
        }
    };
    let more = move || {
        let (shown, count) = (leases.all.with(Vec::len), leases.count.get());
        (count > shown).then(|| format!("{shown} of {count} leases"))
    };
    view! {
        <form class="inline-form" on:submit=grant>
            <label class="inline">
                "New lease of "
                <input id="lease-ttl" type="text" inputmode="numeric" size="6" autocomplete="off"
                    bind:value=ttl/>
                " seconds"
            </label>
            <button type="submit">"Grant"</button>
        </form>
        <p class="error" role="alert">{move || leases.error.get()}</p>
        <ul class="leases">
            <For
                each=move || leases.all.get()
                key=|lease| (lease.id, lease.keys.clone())
                let(lease)
            >
                <LeaseItem lease leases/>
            </For>
        </ul>
        <p class="soft">
            {move || {
                let none = || leases.all.with(Vec::is_empty).then(|| "There are no leases.".into());
                more().or_else(none)
            }}
        </p>
    }
}

#[component]
fn LeaseItem(lease: Lease, leases: Leases) -> impl IntoView {
    let editor = expect_context::<Editor>();
    let Lease { id, granted, keys, .. } = lease;
    let shown = keys.clone();
    let more = keys.len().saturating_sub(LISTED_KEYS);
    let question = Some(match keys.len() {
        0 => "Revoke it for good?".into(),
        count => format!("Revoke it, and delete {}?", text::keys(count as u64)),
    });
    let left = memo(move || {
        leases.all.with(|all| all.iter().find(|lease| lease.id == id).map_or(0, |l| l.left))
    });
    let key = |key: api::Bytes| {
        let name = bytes::readable_key(&key).text;
        let open = move |_| editor.open(key.clone());
        view! { <button type="button" class="plain mono" on:click=open>{name}</button> }
    };
    view! {
        <li data-lease=format!("{id:x}")>
            <span class="mono">{format!("{id:x}")}</span>
            <progress max=granted.to_string() value=move || left.get().to_string()></progress>
            <span class="number">{move || format!("{} of {granted} s", left.get())}</span>
            <ConfirmButton name="Revoke" question is_quiet=true
                confirmed=move || leases.revoke(id, shown.clone())/>
            <span class="its-keys">
                {keys.into_iter().take(LISTED_KEYS).map(key).collect_view()}
                {(more > 0).then(|| format!("and {more} more"))}
            </span>
        </li>
    }
}
