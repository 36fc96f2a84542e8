//! Keeps the page's address and the open lesson in step, so that the address can be shared.

use std::time::Duration;

use leptos::prelude::*;

use crate::browser::visit;
use crate::learn::view::course::Lessons;
use crate::reactive::effect;

/// Names the open lesson in the address, and follows the browser's Back and Forward.
pub fn keep_lesson_in_address(lessons: Lessons) {
    let named = || visit::lesson().filter(|name| !name.is_empty());
    let open = move || lessons.open.get().map(|file| file.trim_end_matches(".md").to_owned());
    effect(move || {
        if open() != named() {
            visit::set_parameter("lesson", open().as_deref().map(visit::encoded).as_deref());
        }
    });
    let follow = move || match named() {
        name if name == untrack(open) => {}
        None => lessons.close(),
        name => lessons.show(name.as_deref()),
    };
    // A change of the section fires this event, too. Wait until the effect above has run.
    drop(window_event_listener_untyped("popstate", move |_| set_timeout(follow, Duration::ZERO)));
}
