//! The panel "Why did this happen?": the events up to this moment, the newest first, each with its
//! causes.

use leptos::prelude::*;

use super::player;
use crate::format::{causes, clock};
use crate::recording::Event;
use kvorum_web::parts::prose;

/// The maximum number of events that are shown.
const MAX_SHOWN: usize = 60;

#[component]
pub(super) fn Story() -> impl IntoView {
    let player = player();
    let opened = RwSignal::new(None::<usize>);
    let count = player.event_count();
    let shown = move || {
        let last = count.get();
        player.events.with(|events| {
            let newest = (last.saturating_sub(MAX_SHOWN)..last.min(events.len())).rev();
            newest.map(|index| (index, events[index].clone())).collect::<Vec<_>>()
        })
    };
    view! {
        <section class="panel story" aria-labelledby="story">
            <h2 id="story">"Why did this happen?"</h2>
            <ol>
                <For
                    each=shown
                    key=|(index, event)| (*index, event.at, event.text.clone())
                    let((index, event))
                >
                    <Item index event opened/>
                </For>
            </ol>
            <Show when=move || count.get() == 0>
                <p class="soft">
                    "Nothing has happened yet."
                    {move || (!player.playing.get()).then_some(" Press Play.")}
                </p>
            </Show>
        </section>
    }
}

#[component]
fn Item(index: usize, event: Event, opened: RwSignal<Option<usize>>) -> impl IntoView {
    let player = player();
    let is_open = Memo::new(move |_| opened.get() == Some(index));
    let when = event.at as f64;
    let go = move |when: f64| {
        move |_| {
            player.playing.set(false);
            player.seek(when);
        }
    };
    let toggle = move |_| {
        opened.set(Some(index).filter(|_| !is_open.get_untracked()));
        player.whys.update(|whys| *whys += 1);
    };
    let reasons = move || {
        player.events.with(|events| {
            let cause = |cause: usize| {
                let event = &events[cause];
                let when = event.at as f64;
                view! {
                    <li>
                        <button type="button" class="plain when" on:click=go(when)>
                            {clock(when)}
                        </button>
                        <span>{prose(&event.text)}</span>
                    </li>
                }
            };
            causes(events, index).into_iter().map(cause).collect_view()
        })
    };
    view! {
        <li data-kind=event.kind.name()>
            <button type="button" class="plain when" title="Go to this moment" on:click=go(when)>
                {clock(when)}
            </button>
            <span>{prose(&event.text)}</span>
            <Show when=move || event.cause.is_some()>
                <button
                    type="button"
                    class="why"
                    aria-expanded=move || is_open.get().to_string()
                    on:click=toggle
                >
                    "Why?"
                </button>
            </Show>
            <Show when=move || is_open.get()>
                <ol class="causes" aria-label="Because">{reasons}</ol>
            </Show>
        </li>
    }
}
