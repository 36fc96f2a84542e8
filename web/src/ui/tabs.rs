//! The tabs below the keys. A hidden tab keeps its state: events are still listed, and input is
//! kept.

use leptos::prelude::*;
use web_sys::KeyboardEvent;

use super::focus;

/// The name and the content of a tab.
pub(super) type Tab = (&'static str, fn() -> AnyView);

/// A row of tabs, which are initially closed. A click on the open tab closes it.
#[component]
pub(super) fn Tabs(name: &'static str, tabs: &'static [Tab]) -> impl IntoView {
    let open_tab = RwSignal::new(None::<usize>);
    let on_key = move |event: KeyboardEvent, at: usize| {
        let to = match event.key().as_str() {
            "ArrowRight" => (at + 1) % tabs.len(),
            "ArrowLeft" => (at + tabs.len() - 1) % tabs.len(),
            "Home" => 0,
            "End" => tabs.len() - 1,
            _ => return,
        };
        event.prevent_default();
        open_tab.set(Some(to));
        focus::move_to(&format!("#tab-{to}"));
    };
    let tab = |(at, (name, _)): (usize, &Tab)| {
        let click =
            move |_| open_tab.update(|open| *open = Some(at).filter(|at| *open != Some(*at)));
        view! {
            <button
                type="button"
                role="tab"
                id=format!("tab-{at}")
                aria-controls=format!("part-{at}")
                aria-selected=move || (open_tab.get() == Some(at)).to_string()
                tabindex=move || if open_tab.get().unwrap_or(0) == at { "0" } else { "-1" }
                on:click=click
                on:keydown=move |event| on_key(event, at)
            >
                {*name}
            </button>
        }
    };
    let panel = |(at, (_, content)): (usize, &'static Tab)| {
        let opened = Memo::new(move |before: Option<&bool>| {
            before == Some(&true) || open_tab.get() == Some(at)
        });
        view! {
            <div
                role="tabpanel"
                class="inside"
                id=format!("part-{at}")
                aria-labelledby=format!("tab-{at}")
                hidden=move || open_tab.get() != Some(at)
            >
                {move || opened.get().then(content)}
            </div>
        }
    };
    view! {
        <div class="fold tabs">
            <div role="tablist" aria-label=name>
                {tabs.iter().enumerate().map(tab).collect_view()}
            </div>
            {tabs.iter().enumerate().map(panel).collect_view()}
        </div>
    }
}
