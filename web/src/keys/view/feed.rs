//! Shows the changes of the visible keys as they happen.

use std::collections::VecDeque;

use api::watch::{Event, EventType, WatchResponse};
use client::WatchId;
use leptos::prelude::*;

use crate::keys::rules::scope::Scope;
use crate::keys::state::editor::Editor;
use crate::keys::state::list::Keys;
use crate::page::rules::outcome::cancel_error;
use crate::page::view::context::connection;
use crate::reactive::{For, Show};
use crate::shared::rules::bytes;

const EVENTS_MAX: usize = 300;

#[component]
pub(crate) fn Feed() -> impl IntoView {
    let (connection, keys) = (connection(), expect_context::<Keys>());
    let events = RwSignal::new(VecDeque::<Event>::new());
    let paused = RwSignal::new(false);
    // The number of events that have arrived while the list was paused.
    let missed = RwSignal::new(0);
    let watch = StoredValue::new_local(None::<WatchId>);
    let unwatch = move || {
        if let Some(watch) = watch.try_update_value(Option::take).flatten() {
            connection.unwatch(watch);
        }
    };
    // The revision at which a canceled watch goes on, and why it was canceled.
    let (next_revision, canceled) = (StoredValue::new(0), RwSignal::new(None::<String>));
    let on_message = move |response: WatchResponse| {
        if response.canceled {
            if response.compact_revision > 0 {
                next_revision.set_value(0);
            }
            return canceled.set(Some(cancel_error(&response).text().into()));
        } else if let Some(last) = response.events.last() {
            next_revision.set_value(last.kv.mod_revision + 1);
        } else if next_revision.get_value() == 0 {
            next_revision.set_value(response.header.revision + 1);
        }
        let count = response.events.len();
        let add_events = |all: &mut VecDeque<Event>| {
            response.events.into_iter().for_each(|event| all.push_front(event));
            all.truncate(EVENTS_MAX);
        };
        if paused.get_untracked() {
            events.update_untracked(add_events);
            missed.update(|missed| *missed += count);
        } else {
            events.update(add_events);
        }
    };
    let resume = move || {
        unwatch();
        canceled.set(None);
        let scope = Scope { prefix: keys.prefix.get_untracked(), ..Scope::default() };
        watch.set_value(connection.watch(scope.watch(next_revision.get_value()), on_message));
    };
    let restart = move || {
        next_revision.set_value(0);
        resume();
    };
    Effect::new(move |before: Option<String>| {
        // The watch may have been refused before a login or a new token.
        connection.login.user.track();
        let prefix = keys.prefix.get();
        if before.as_ref() == Some(&prefix) {
            resume();
        } else {
            restart();
        }
        prefix
    });
    connection.on_replaced(restart);
    on_cleanup(unwatch);
    let toggle = move |_| {
        paused.update(|paused| *paused = !*paused);
        if !paused.get_untracked() {
            missed.set(0);
            events.notify();
        }
    };
    let text = move || match (paused.get(), missed.get()) {
        (false, _) => "Pause".to_owned(),
        (true, 0) => "Resume".to_owned(),
        (true, more) => format!("Resume ({more} more)"),
    };
    view! {
        <div class="actions">
            <button type="button" aria-pressed=move || paused.get().to_string() on:click=toggle>
                {text}
            </button>
            <button type="button" class="quiet" on:click=move |_| events.update(VecDeque::clear)>
                "Clear"
            </button>
        </div>
        <Show when=move || canceled.read().is_some()>
            <p class="error" role="alert">
                "Events have stopped: " {canceled} " "
                <button type="button" on:click=move |_| resume()>"Watch again"</button>
            </p>
        </Show>
        <Show when=move || events.with(VecDeque::is_empty) && canceled.read().is_none()>
            <p class="soft">"Nothing has happened since this was opened."</p>
        </Show>
        <ol class="feed" aria-label="Events">
            <For
                each=move || events.get()
                key=|event| (event.kv.mod_revision, event.kv.key.clone())
                let(event)
            >
                <EventItem event/>
            </For>
        </ol>
    }
}

#[component]
fn EventItem(event: Event) -> impl IntoView {
    let editor = expect_context::<Editor>();
    let (operation, value) = match event.kind() {
        EventType::Put => ("put", Some(bytes::head(&event.kv.value).text)),
        EventType::Delete => ("delete", None),
    };
    let (name, key) = (bytes::readable_key(&event.kv.key).text, event.kv.key.clone());
    view! {
        <li data-event=operation>
            <span class="number">{event.kv.mod_revision}</span>
            <span class="what">{operation}</span>
            <button type="button" class="plain mono" on:click=move |_| editor.open(key.clone())>
                {name}
            </button>
            <span class="value mono">{value}</span>
        </li>
    }
}
