//! Moves the keyboard focus when the element that had it disappears.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, KeyboardEvent};

/// Whether no element has the focus.
pub(crate) fn is_lost() -> bool {
    let body = document().body().map(Element::from);
    document().active_element().is_none_or(|focused| Some(focused) == body)
}

/// Whether the focus is within an element that matches `selector`, or nothing has it.
pub(crate) fn is_within_or_lost(selector: &str) -> bool {
    let closest =
        document().active_element().and_then(|focused| focused.closest(selector).ok().flatten());
    closest.is_some() || is_lost()
}

/// Whether the focused element is not a text field.
pub(crate) fn is_outside_inputs() -> bool {
    let inputs = "input, textarea, select, [contenteditable], kvorum-terminal";
    document().active_element().is_none_or(|focused| !focused.matches(inputs).unwrap_or(false))
}

pub(crate) fn move_to(selector: &str) {
    let found = document().query_selector(selector).ok().flatten();
    if let Some(found) = found.and_then(|found| found.dyn_into::<HtmlElement>().ok()) {
        // An element that cannot be focused leaves the focus unchanged.
        let _ = found.focus();
    }
}

/// A listener that makes Enter go to the next field, instead of submitting a half-filled form.
pub(crate) fn on_enter(next: &'static str) -> impl Fn(KeyboardEvent) {
    move |event| {
        if event.key() == "Enter" && !event.is_composing() {
            event.prevent_default();
            move_to(next);
        }
    }
}

/// Moves the focus after the next update of the page, to the first of these elements that exists.
pub fn move_after_render(selectors: &'static [&'static str]) {
    set_timeout(move || move_to_first(selectors), Duration::ZERO);
}

/// Like [`move_after_render`], but only if no element has the focus then.
pub fn restore_after_render(selectors: &'static [&'static str]) {
    let refocus_if_lost = move || {
        if is_lost() {
            move_to_first(selectors);
        }
    };
    set_timeout(refocus_if_lost, Duration::ZERO);
}

fn move_to_first(selectors: &[&str]) {
    let exists = |selector: &&&str| document().query_selector(selector).ok().flatten().is_some();
    if let Some(selector) = selectors.iter().find(exists) {
        move_to(selector);
    }
}
