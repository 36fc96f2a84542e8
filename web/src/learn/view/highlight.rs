//! Highlights the controls that a step of a lesson mentions.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::Element;

use crate::learn::rules::lesson::{Run, has_name, runs};

/// How often the page is scanned again, because controls appear and disappear.
const SCAN_INTERVAL: Duration = Duration::from_millis(300);

const ATTRIBUTE: &str = "data-highlight";

/// Highlights the controls whose names are bold in these paragraphs, until the caller's view is
/// removed.
pub(crate) fn controls(paragraphs: &[String]) {
    let strong = |run| match run {
        Run::Strong(name) => Some(name),
        _ => None,
    };
    let names: Vec<String> =
        paragraphs.iter().flat_map(|text| runs(text)).filter_map(strong).collect();
    if names.is_empty() {
        return;
    }
    let timer = set_interval_with_handle(move || highlight_only(&names), SCAN_INTERVAL);
    on_cleanup(move || {
        if let Ok(timer) = timer {
            timer.clear();
        }
        highlight_only(&[]);
    });
}

fn highlight_only(names: &[String]) {
    let Ok(controls) = document().query_selector_all("button, label, nav a") else { return };
    for control in (0..controls.length()).filter_map(|index| controls.get(index)) {
        let Ok(control) = control.dyn_into::<Element>() else { continue };
        let text = control.text_content().unwrap_or_default();
        let is_named = names.iter().any(|name| has_name(text.trim(), name));
        // Setting this attribute cannot fail.
        let _ = match (is_named, control.has_attribute(ATTRIBUTE)) {
            (true, false) => control.set_attribute(ATTRIBUTE, ""),
            (false, true) => control.remove_attribute(ATTRIBUTE),
            _ => Ok(()),
        };
    }
}
