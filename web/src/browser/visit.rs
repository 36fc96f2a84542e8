//! The page's address, how the user came to it, and what the user's device is like.

use leptos::prelude::window;
use wasm_bindgen::JsValue;

use super::js;

/// Whether the user came with the browser's back or forward button, and the page was loaded again,
/// because the browser had not kept it.
pub(crate) fn is_history_navigation() -> bool {
    let visits = window().performance().map(|p| p.get_entries_by_type("navigation"));
    let kind = visits.and_then(|visits| js::get_string(&visits.get(0), "type"));
    kind.as_deref() == Some("back_forward")
}

/// Adds `name=value` to the page's address. The page is not loaded again.
pub(crate) fn add_parameter(name: &str, value: &str) {
    let location = window().location();
    let before = location.search().unwrap_or_default();
    let sign = if before.is_empty() { "?" } else { "&" };
    replace(&format!("{before}{sign}{name}={value}{}", location.hash().unwrap_or_default()));
}

/// Replaces the query of the page's address. The page is not loaded again.
pub(crate) fn replace(query: &str) {
    // The browser may refuse this to a page in a frame. Then the address stays as it was.
    let history = window().history();
    let _ = history.and_then(|h| h.replace_state_with_url(&JsValue::NULL, "", Some(query)));
}

/// The page's address without what follows its `?`.
pub(crate) fn base_url() -> String {
    let location = window().location();
    let part = |part: Result<String, JsValue>| part.unwrap_or_default();
    part(location.origin()) + &part(location.pathname())
}

/// Whether only this machine can reach the page's address.
pub(crate) fn is_local() -> bool {
    let host = window().location().hostname().unwrap_or_default();
    matches!(&*host, "localhost" | "[::1]") || host.starts_with("127.")
}

/// The browser's name for itself, its user agent.
pub(crate) fn browser() -> String {
    window().navigator().user_agent().unwrap_or_default()
}

/// Whether the page is used with a finger, not with a mouse.
pub(crate) fn by_touch() -> bool {
    matches("(pointer: coarse)")
}

/// Whether the user has asked for less motion.
pub fn prefers_reduced_motion() -> bool {
    matches("(prefers-reduced-motion: reduce)")
}

fn matches(media: &str) -> bool {
    window().match_media(media).ok().flatten().is_some_and(|query| query.matches())
}

/// The value of a parameter behind the `?` of the page's address, as it is written there.
pub(crate) fn parameter(wanted: &str) -> Option<String> {
    let query = window().location().search().ok()?;
    let mut pairs = query.trim_start_matches('?').split('&').map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (name, value.to_owned())
    });
    pairs.find_map(|(name, value)| (name == wanted).then_some(value))
}
