//! The form that builds a transaction line by line.

use api::session::{Request, Response};
use leptos::prelude::*;

use super::context::page;
use crate::page::PATIENCE;
use crate::rules::builder::{self, RESULTS, TARGETS, VERBS, Words};
use crate::rules::command;

/// A field of a line: free text, or a choice between words.
enum Part {
    Text(&'static str),
    Choice(&'static [&'static str]),
}

const GUARD: &[Part] =
    &[Part::Text("key"), Part::Choice(TARGETS), Part::Choice(RESULTS), Part::Text("")];
const OPERATION: &[Part] = &[Part::Choice(VERBS), Part::Text("key"), Part::Text("value")];

/// A line of the form.
#[derive(Clone)]
struct Line {
    id: u32,
    words: Vec<RwSignal<String>>,
}

fn read(lines: RwSignal<Vec<Line>>) -> Vec<Words> {
    let words = |line: &Line| line.words.iter().map(|word| word.get()).collect();
    lines.with(|lines| lines.iter().map(words).collect())
}

#[component]
pub(super) fn Builder() -> impl IntoView {
    let page = page();
    let [guards, then, otherwise] = [(); 3].map(|()| RwSignal::new(Vec::<Line>::new()));
    let text = RwSignal::new(Vec::<String>::new());
    let error = RwSignal::new(None::<String>);
    let run = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        text.set(Vec::new());
        error.set(None);
        let txn = untrack(|| builder::txn(&read(guards), &read(then), &read(otherwise)));
        let txn = match txn {
            Ok(txn) => txn,
            Err(why) => return error.set(Some(why)),
        };
        page.command.set(command::txn(&txn));
        page.call(&Request::Txn(txn), PATIENCE, move |answer| match answer.result {
            Ok(Response::Txn(answer)) => drop(text.try_set(builder::describe(&answer))),
            Ok(_) => {}
            Err(why) => drop(error.try_set(Some(format!("Transaction: {}", why.text())))),
        });
    };
    view! {
        <form class="builder" on:submit=run>
            <Lines name="If" parts=GUARD lines=guards/>
            <Lines name="Then" parts=OPERATION lines=then/>
            <Lines name="Else" parts=OPERATION lines=otherwise/>
            <button type="submit" class="primary">"Run it"</button>
            <p class="error" role="alert">{move || error.get()}</p>
            <div role="status">
                <ul class="told">
                    {move || {
                        text.get().into_iter().map(|line| view! { <li>{line}</li> }).collect_view()
                    }}
                </ul>
            </div>
        </form>
    }
}

#[component]
fn Lines(name: &'static str, parts: &'static [Part], lines: RwSignal<Vec<Line>>) -> impl IntoView {
    let last = StoredValue::new(0);
    let add = move || {
        last.update_value(|last| *last += 1);
        let word = |part: &Part| match part {
            Part::Text(_) => RwSignal::new(String::new()),
            Part::Choice(words) => RwSignal::new(words[0].to_owned()),
        };
        let words = parts.iter().map(word).collect();
        lines.update(|lines| lines.push(Line { id: last.get_value(), words }));
    };
    if name != "Else" {
        add();
    }
    let remove = move |id| lines.update(|lines| lines.retain(|line| line.id != id));
    let field = move |part: &Part, word: RwSignal<String>| match part {
        Part::Text(what) => view! {
            <input type="text" class="mono" size="8" autocomplete="off" spellcheck="false"
                autocapitalize="off" placeholder=*what aria-label=format!("{name}: {what}")
                bind:value=word/>
        }
        .into_any(),
        Part::Choice(words) => view! {
            <select
                aria-label=format!("{name}: what")
                on:change=move |event| word.set(event_target_value(&event))
            >
                {words.iter().map(|word| view! { <option>{*word}</option> }).collect_view()}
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
                        let fields = parts.iter().zip(line.words.clone());
                        fields.map(|(part, word)| field(part, word)).collect_view()
                    }
                    <button type="button" class="quiet" aria-label="Remove this line"
                        on:click=move |_| remove(line.id)>"✕"</button>
                </div>
            </For>
            <button type="button" class="more" on:click=move |_| add()>"Add a line"</button>
        </fieldset>
    }
}
