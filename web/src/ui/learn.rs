//! The section *Learn*: the lessons, and the way to the manual.

use leptos::prelude::*;

use super::lessons::{LessonList, Lessons, PracticeLink};
use super::sections::sections;
use crate::rules::section::Section;

#[component]
pub(super) fn Learn(lessons: Lessons, is_in_browser: Memo<bool>) -> impl IntoView {
    let sections = sections();
    Effect::new(move |_| {
        if sections.shows(Section::Learn) {
            lessons.load();
        }
    });
    view! {
        <section class="panel learn">
            <h2 tabindex="-1">"Learn"</h2>
            <Show when=move || is_in_browser.get()
                fallback=move || view! { <PracticeLink lessons/> }>
                <LessonList lessons/>
            </Show>
            <p class="soft"><a href="docs/index.html">"The manual"</a> " has all the rest."</p>
        </section>
    }
}
