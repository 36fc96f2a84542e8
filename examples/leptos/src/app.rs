//! The view. It shows the items as the database has them, and the changes that have failed.

#![allow(unreachable_pub, reason = "`#[component]` makes its items public")]

use std::collections::BTreeMap;

use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos::{ev, html};

use crate::kvorum::{Client, LiveEvent};
use crate::todo::{Change, Failure, PREFIX, Todo};

type Todos = BTreeMap<String, Todo>;

/// The state of the page. It consists of handles, so each closure can have a copy.
#[derive(Clone, Copy)]
struct State {
    client: StoredValue<Client, LocalStorage>,
    /// `None` until the items have been read.
    todos: RwSignal<Option<Todos>>,
    /// The reason why the items may be outdated.
    problem: RwSignal<Option<String>>,
    /// The number of changes that have no answer yet.
    pending: RwSignal<usize>,
    /// The last failure of each item, by its key.
    failures: RwSignal<BTreeMap<String, Failure>>,
    input: NodeRef<html::Input>,
}

/// The list. `place` says where its data is.
#[component]
pub(crate) fn App(client: Client, place: &'static str) -> impl IntoView {
    let state = State::new(client);
    let State { todos, problem, pending, failures, input, .. } = state;
    let status = move || match problem.get() {
        Some(problem) => problem,
        None if todos.read().is_none() => "Loading…".to_owned(),
        None if pending.get() > 0 => "Saving…".to_owned(),
        None => format!("Stored in {place}"),
    };
    let count = move || {
        let open = todos.read().as_ref()?.values().filter(|todo| !todo.is_done).count();
        Some(if open == 0 { "Nothing to do".to_owned() } else { format!("{open} to do") })
    };
    let add = move |event: ev::SubmitEvent| {
        event.prevent_default();
        let Some(input) = input.get() else { return };
        if !input.value().trim().is_empty() {
            state.apply(Change::Save(Todo::new(input.value().trim())));
        }
        input.set_value("");
    };
    let keys = move || Vec::from_iter(todos.read().iter().flat_map(Todos::keys).cloned());
    let failures = move || failures.get().into_values();
    let identity = |failure: &Failure| (failure.change.key().to_owned(), failure.message.clone());
    view! {
        <header>
            <h1>"To do"</h1>
            <p role="status" class:problem=move || problem.read().is_some()>{status}</p>
        </header>
        <main>
            <form on:submit=add>
                <input node_ref=input aria-label="New item" placeholder="What needs doing?" />
                <button>"Add"</button>
            </form>
            <div role="alert">
                <For each=failures key=identity let(failure)>
                    <Notice state failure />
                </For>
            </div>
            <ul>
                <For each=keys key=String::clone let(key)>
                    <Item state key />
                </For>
            </ul>
            <p id="count">{count}</p>
        </main>
    }
}

/// An item. Its elements stay when it changes, and so does the keyboard's focus.
#[component]
fn Item(state: State, key: String) -> impl IntoView {
    let find = move || state.todos.read().as_ref()?.get(&key).cloned();
    let todo = Memo::new(move |_| find().unwrap_or_default());
    let toggle = move |event: ev::MouseEvent| {
        // The box changes when the database does, so it never shows a write that has failed.
        event.prevent_default();
        state.apply(Change::Save(todo.get().toggled()));
    };
    let delete = move |_| {
        state.apply(Change::Delete(todo.get()));
        state.focus_input();
    };
    view! {
        <li>
            <label>
                <input type="checkbox" prop:checked=move || todo.read().is_done on:click=toggle />
                <span>{move || todo.get().text}</span>
            </label>
            <button aria-label=move || format!("Delete {}", todo.read().text) on:click=delete>
                "Delete"
            </button>
        </li>
    }
}

#[component]
fn Notice(state: State, failure: Failure) -> impl IntoView {
    let Failure { change, message, can_retry } = failure;
    let key = change.key().to_owned();
    let retry = move |_| {
        state.apply(change.clone());
        state.focus_input();
    };
    let dismiss = move |_| {
        state.failures.write().remove(&key);
        state.focus_input();
    };
    view! {
        <div class="failure">
            <p>{message}</p>
            <button hidden=!can_retry on:click=retry>"Try again"</button>
            <button on:click=dismiss>"Dismiss"</button>
        </div>
    }
}

impl State {
    fn new(client: Client) -> Self {
        let state = Self {
            client: StoredValue::new_local(client.clone()),
            todos: RwSignal::default(),
            problem: RwSignal::default(),
            pending: RwSignal::default(),
            failures: RwSignal::default(),
            input: NodeRef::new(),
        };
        match client.live(PREFIX, move |event| state.on_event(event)) {
            // Leptos drops the subscription together with the component.
            Ok(subscription) => _ = StoredValue::new_local(subscription),
            Err(error) => state.on_event(LiveEvent::Ended(error)),
        }
        state
    }

    fn on_event(self, event: LiveEvent) {
        match event {
            LiveEvent::Keys(kvs) => {
                let todos = kvs.into_iter().map(|kv| (kv.key.clone(), kv.into()));
                self.todos.set(Some(todos.collect()));
            }
            LiveEvent::Interrupted(error) => {
                self.problem.set(Some(format!("Reconnecting: {error}")));
            }
            LiveEvent::Recovered => self.problem.set(None),
            LiveEvent::Ended(error) => self.problem.set(Some(format!("Reload the page: {error}"))),
        }
    }

    fn apply(self, change: Change) {
        let client = self.client.get_value();
        self.failures.write().remove(change.key());
        self.pending.update(|pending| *pending += 1);
        spawn_local(async move {
            if let Err(failure) = change.apply(&client).await {
                let key = failure.change.key().to_owned();
                self.failures.update(|failures| _ = failures.insert(key, failure));
            }
            self.pending.update(|pending| *pending -= 1);
        });
    }

    /// Moves the focus away from a button that is about to disappear.
    fn focus_input(self) {
        if let Some(input) = self.input.get() {
            input.focus().ok();
        }
    }
}
