//! Shows the changes of the visible keys as they happen.

use std::collections::VecDeque;

use api::watch::{Event, EventType, WatchResponse};
use client::WatchId;
use leptos::prelude::*;

use crate::keys::rules::scope::Scope;
use crate::keys::view::controls::{button, button_if, message};
use crate::keys::view::panel::workbench;
use crate::learn::rules::observations::Observations;
use crate::learn::state::lesson_facts::LessonFacts;
use crate::page::Page;
use crate::page::rules::outcome::cancel_error;
use crate::reactive::For;
use crate::shared::rules::bytes;

const EVENTS_MAX: usize = 300;

pub(crate) fn feed() -> AnyView {
    let keys = workbench().keys;
    let connection = keys.connection;
    let events = RwSignal::new(VecDeque::<Event>::new());
    let paused = RwSignal::new(false);
    // The number of events that have arrived while the list was paused.
    let missed = RwSignal::new(0);
    let watch = StoredValue::new_local(None::<WatchId>);
    // A component test has no page.
    let facts = use_context::<Page>().map(|page| page.lesson_facts);
    let job = facts.map_or(0, LessonFacts::new_job);
    let observe = move |add: &mut dyn FnMut(&mut Observations)| facts.map(|it| it.observe(add));
    let unwatch = move || {
        observe(&mut |observations| observations.end(job));
        if let Some(watch) = watch.try_update_value(Option::take).flatten() {
            connection.unwatch(watch);
        }
    };
    // The revision at which a canceled watch goes on, and why it was canceled.
    let (next_revision, canceled) = (StoredValue::new(0), RwSignal::new(None::<String>));
    let on_message = move |response: WatchResponse| {
        observe(&mut |observations| observations.reported(&response.events));
        if response.canceled {
            observe(&mut |observations| observations.end(job));
            if response.compact_revision > 0 {
                next_revision.set_value(0);
            }
            let error = cancel_error(&response);
            connection.check_login(&error);
            if connection.login.is_refusal(&error) {
                events.update(VecDeque::clear);
            }
            return canceled.set(Some(format!("Events have stopped: {}", error.text())));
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
        let create = scope.watch(next_revision.get_value());
        observe(&mut |observations| observations.watch(job, &create));
        watch.set_value(connection.watch(create, on_message));
    };
    let restart = move || {
        next_revision.set_value(0);
        events.update(VecDeque::clear);
        resume();
    };
    Effect::new(move |before: Option<String>| {
        // A watch outlives the permission for it, and may have been refused before a login.
        connection.login.track_access();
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
            {button("Clear", "", move || events.update(VecDeque::clear))}
            {button_if(move || canceled.read().is_some(), "Watch again", "", resume)}
        </div>
        {message("events-error", "error strip", move || canceled.get())}
        <div class="rows">
            <ol class="feed" aria-label="Events">
                <For each=move || events.get() let(event)
                    key=|event| (event.kv.mod_revision, event.kv.key.clone())>
                    <EventItem event/>
                </For>
            </ol>
            {message("events", "empty", move || {
                let is_quiet = events.read().is_empty() && canceled.read().is_none();
                is_quiet.then(|| "Changes of the keys appear here as they happen.".into())
            })}
        </div>
    }
    .into_any()
}

#[component]
fn EventItem(event: Event) -> impl IntoView {
    let editor = workbench().editor;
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
