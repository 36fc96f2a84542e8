//! The questions before something is destroyed.

use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use web_sys::{Element, Event};

use crate::browser::js;

/// All buttons but those that are meant to be pressed many times.
const PRESSED_ONCE: &str = "button:not([aria-label^=Step], .at-hand *)";

/// Keeps a double click, or a held key, from acting twice, or on the button that it has brought up.
pub(crate) fn ignore_repeats() {
    let ignore = |event: Event| {
        let is_second_click = js::get(&event, "detail").as_f64().is_some_and(|count| count > 1.0);
        let is_held = js::get(&event, "repeat").is_truthy()
            && js::get_string(&event, "key").as_deref() == Some("Enter");
        let target = event.target().and_then(|target| target.dyn_into::<Element>().ok());
        let is_once = || target.is_some_and(|t| t.closest(PRESSED_ONCE).ok().flatten().is_some());
        if (is_second_click || is_held) && is_once() {
            event.prevent_default();
            event.stop_propagation();
        }
    };
    let ignore = Closure::<dyn Fn(Event)>::new(ignore).into_js_value();
    for kind in ["click", "keydown"] {
        // Adding a listener cannot fail. It captures, and so comes before those of the buttons.
        let _ =
            window().add_event_listener_with_callback_and_bool(kind, ignore.unchecked_ref(), true);
    }
}

/// A button that turns into its question when it is pressed, and acts when it is pressed again.
#[component]
pub(crate) fn ConfirmButton(
    #[prop(into)] name: Signal<String>,
    /// Without a question, the button acts at once.
    #[prop(into)]
    question: Signal<Option<String>>,
    #[prop(into)] confirmed: Callback<()>,
    /// Runs when the question is asked.
    #[prop(optional, into)]
    asked: Option<Callback<()>>,
    #[prop(optional)] is_quiet: bool,
) -> impl IntoView {
    let is_asking = RwSignal::new(false);
    let press = move |_| {
        let asks = !is_asking.get_untracked() && question.read_untracked().is_some();
        is_asking.set(asks);
        if let Some(callback) = if asks { asked } else { Some(confirmed) } {
            callback.run(());
        }
    };
    view! {
        <button type="button" class:danger=is_asking
            class:quiet=move || is_quiet && !is_asking.get()
            on:blur=move |_| _ = is_asking.try_set(false) on:click=press>
            {move || question.get().filter(|_| is_asking.get()).unwrap_or_else(|| name.get())}
        </button>
    }
}
