//! The form that builds a transaction line by line.

use api::session::{Request, Response};
use leptos::prelude::*;

use self::FieldKind::{Choice, Text};
use crate::keys::rules::builder::{self, Fields, RESULTS, TARGETS, VERBS};
use crate::page::state::connection::TIMEOUTS;
use crate::page::view::context::connection;
use crate::reactive::For;
use crate::shared::rules::command;

/// The kind of a field: free text with a placeholder, or a drop-down list with a label.
enum FieldKind {
    Text(&'static str),
    Choice(&'static str, &'static [&'static str]),
}

const GUARD: &[FieldKind] =
    &[Text("key"), Choice("property", TARGETS), Choice("comparison", RESULTS), Text("")];
const OPERATION: &[FieldKind] = &[Choice("operation", VERBS), Text("key"), Text("value")];

#[derive(Clone)]
struct Line {
    id: u32,
    values: Vec<RwSignal<String>>,
}

const RUNNING: &str = "Waiting for the answer…";

fn read(lines: RwSignal<Vec<Line>>) -> Vec<Fields> {
    let values = |line: &Line| line.values.iter().map(|value| value.get()).collect();
    lines.with(|lines| lines.iter().map(values).collect())
}

#[component]
pub(crate) fn Builder() -> impl IntoView {
    let connection = connection();
    let [guards, then, otherwise] = [(); 3].map(|()| RwSignal::new(Vec::<Line>::new()));
    let text = RwSignal::new(Vec::<String>::new());
    let error = RwSignal::new(None::<String>);
    let run = move |_| {
        if *text.read_untracked() == [RUNNING] {
            return;
        }
        text.set(Vec::new());
        error.set(None);
        let txn = untrack(|| builder::txn(&read(guards), &read(then), &read(otherwise)));
        let txn = match txn {
            Ok(txn) => txn,
            Err(why) => return error.set(Some(why)),
        };
        connection.command.set(command::txn(&txn));
        text.set(vec![RUNNING.into()]);
        connection.call(&Request::Txn(txn), TIMEOUTS, move |answer| {
            text.try_set(Vec::new());
            match answer.result {
                Ok(Response::Txn(answer)) => drop(text.try_set(builder::describe(&answer))),
                Ok(_) => {}
                Err(why) => drop(error.try_set(Some(format!("Transaction: {}", why.text())))),
            }
        });
    };
    view! {
        <div class="builder">
            <Lines name="If" kinds=GUARD lines=guards/>
            <Lines name="Then" kinds=OPERATION lines=then/>
            <Lines name="Else" kinds=OPERATION lines=otherwise/>
            <button type="button" class="primary" on:click=run>"Run it"</button>
            <p class="error" role="alert">{move || error.get()}</p>
            <div role="status">
                <ul class="told">
                    {move || {
                        text.get().into_iter().map(|line| view! { <li>{line}</li> }).collect_view()
                    }}
                </ul>
            </div>
        </div>
    }
}

#[component]
fn Lines(
    name: &'static str,
    kinds: &'static [FieldKind],
    lines: RwSignal<Vec<Line>>,
) -> impl IntoView {
    let last_id = StoredValue::new(0);
    let add = move || {
        last_id.update_value(|last_id| *last_id += 1);
        let value = |kind: &FieldKind| match kind {
            Text(_) => RwSignal::new(String::new()),
            Choice(_, values) => RwSignal::new(values[0].to_owned()),
        };
        let values = kinds.iter().map(value).collect();
        lines.update(|lines| lines.push(Line { id: last_id.get_value(), values }));
    };
    if name != "Else" {
        add();
    }
    let remove = move |id| lines.update(|lines| lines.retain(|line| line.id != id));
    let field = move |kind: &FieldKind, value: RwSignal<String>| match kind {
        Text(hint) => view! {
            <input type="text" class="mono" size="8" autocomplete="off" spellcheck="false"
                autocapitalize="off" placeholder=*hint aria-label=format!("{name}: {hint}")
                bind:value=value/>
        }
        .into_any(),
        Choice(label, values) => view! {
            <select
                aria-label=format!("{name}: {label}")
                on:change=move |event| value.set(event_target_value(&event))
            >
                {values.iter().map(|value| view! { <option>{*value}</option> }).collect_view()}
            </select>
        }
        .into_any(),
    };
    view! {
        <fieldset>
            <legend>{name}</legend>
            <For each=move || lines.get() key=|line| line.id let(line)>
                <div class="line">
                    {
                        let fields = kinds.iter().zip(line.values.clone());
                        fields.map(|(kind, value)| field(kind, value)).collect_view()
                    }
                    <button type="button" class="quiet" aria-label="Remove this line"
                        on:click=move |_| remove(line.id)>"✕"</button>
                </div>
            </For>
            <button type="button" class="more" on:click=move |_| add()>"Add a line"</button>
        </fieldset>
    }
}
