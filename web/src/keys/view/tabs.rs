//! The tabs below the keys. A hidden tab keeps its state: events are still listed, and input is
//! kept.

use leptos::prelude::*;
use web_sys::KeyboardEvent;

use crate::shared::view::focus;

pub(crate) type Tab = (&'static str, fn() -> AnyView);

/// A row of tabs, which are initially closed. A click on the open tab closes it.
#[component]
pub(crate) fn Tabs(name: &'static str, tabs: &'static [Tab]) -> impl IntoView {
    let open_tab = RwSignal::new(None::<usize>);
    let on_key = move |event: KeyboardEvent, index: usize| {
        let to = match event.key().as_str() {
            "ArrowRight" => (index + 1) % tabs.len(),
            "ArrowLeft" => (index + tabs.len() - 1) % tabs.len(),
            "Home" => 0,
            "End" => tabs.len() - 1,
            _ => return,
        };
        event.prevent_default();
        open_tab.set(Some(to));
        focus::move_to(&format!("#tab-{to}"));
    };
    let tab = |(index, (name, _)): (usize, &Tab)| {
        let click = move |_| {
            open_tab.update(|open| *open = Some(index).filter(|index| *open != Some(*index)));
        };
        view! {
            <button
                type="button"
                role="tab"
                id=format!("tab-{index}")
                aria-controls=format!("part-{index}")
                aria-selected=move || (open_tab.get() == Some(index)).to_string()
                tabindex=move || if open_tab.get().unwrap_or(0) == index { "0" } else { "-1" }
                on:click=click
                on:keydown=move |event| on_key(event, index)
            >
                {*name}
            </button>
        }
    };
    let panel = |(index, (_, content)): (usize, &'static Tab)| {
        let opened = Memo::new(move |before: Option<&bool>| {
            before == Some(&true) || open_tab.get() == Some(index)
        });
        view! {
            <div
                role="tabpanel"
                class="inside"
                id=format!("part-{index}")
                aria-labelledby=format!("tab-{index}")
                hidden=move || open_tab.get() != Some(index)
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
