//! The button that starts a long action, and the lines that show its progress.

use leptos::prelude::*;

use crate::shared::rules::progress::Progress;

/// A button that starts an action. It is disabled while the action runs.
#[component]
pub(crate) fn ProgressButton(
    progress: RwSignal<Progress>,
    name: &'static str,
    start: impl Fn() + 'static,
) -> impl IntoView {
    let busy = move || progress.with(Progress::is_busy);
    view! {
        <button
            type="button"
            aria-disabled=move || busy().to_string()
            on:click=move |_| start()
        >
            {name}
        </button>
    }
}

/// The progress of an action, and then its outcome.
#[component]
pub fn ProgressLines(progress: RwSignal<Progress>) -> impl IntoView {
    view! {
        <p role="status" data-field="progress"
            class:in-doubt=move || progress.with(Progress::is_unknown)>
            {move || line(progress.with(Progress::text))}
        </p>
        <p class="error" role="alert">{move || line(progress.with(Progress::failed))}</p>
    }
}

/// Wraps the text, if any, in a `span`. The surrounding paragraph has to exist even when it is
/// empty, so that screen readers announce its changes; therefore only the `span` takes up space.
fn line(text: Option<String>) -> Option<impl IntoView> {
    text.map(|text| view! { <span>{text}</span> })
}
