//! The panel of lessons, with the list or the open lesson.

use leptos::prelude::*;

use crate::browser::visit;
use crate::learn::rules::lesson::{Lesson, Run, Stage, runs};
use crate::learn::state::attempt::{Attempt, Status};
use crate::learn::view::course::Lessons;
use crate::learn::view::learn::{LessonList, Opener};
use crate::learn::view::steps::LessonView;
use crate::learn::view::task::TaskView;
use crate::learn::view::word::Word;
use crate::reactive::{Show, memo};
use crate::shared::view::focus;

/// The panel of lessons, if it is visible.
#[component]
pub fn LessonPanel(lessons: Lessons) -> impl IntoView {
    let open = memo(move || lessons.lesson());
    let lesson = move || {
        lessons.begun.track();
        open.get()
    };
    // The style sheet shows the parts of the screen that are named here.
    let step_index = RwSignal::new(0);
    let needs = move || {
        let open = open.read();
        let lesson = open.as_ref()?;
        let step = lesson.steps.get(step_index.get()).or(lesson.steps.last())?;
        Some(format!("{} {}", lesson.needs, step.needs).trim().to_owned())
    };
    view! {
        <Show when=move || lessons.shown.get()>
            <aside class="panel lessons" aria-labelledby="lesson-title" data-needs=needs>
                {move || match lesson() {
                    _ if lessons.stage == Stage::Live && !visit::is_practice() => {
                        view! { <ListHeader lessons/><PracticeLink lessons/> }.into_any()
                    }
                    Some(lesson) if lesson.stage != lessons.stage => {
                        visit::reopen_with("lab", (lesson.stage == Stage::Lab).then_some(""));
                        ().into_any()
                    }
                    Some(lesson) if lesson.is_task => {
                        view! { <TaskView lessons lesson/> }.into_any()
                    }
                    Some(lesson) => view! { <LessonView lessons lesson step_index/> }.into_any(),
                    None => view! { <ListHeader lessons/><LessonList lessons/> }.into_any(),
                }}
            </aside>
        </Show>
    }
}

#[component]
pub(crate) fn PracticeLink(lessons: Lessons) -> impl IntoView {
    let url = move || {
        let file = lessons.open.get().unwrap_or_default();
        visit::practice_url(file.trim_end_matches(".md"))
    };
    view! {
        <p>
            "Lessons change keys and erase history, so they get a cluster of their own. "
            <a href=url target=visit::PRACTICE_TAB>"Open the lessons in a new tab"</a>
        </p>
    }
}

#[component]
fn ListHeader(lessons: Lessons) -> impl IntoView {
    view! {
        <header>
            <h2 id="lesson-title">"Lessons"</h2>
            <CloseButton lessons/>
        </header>
    }
}

#[component]
pub(crate) fn CloseButton(lessons: Lessons) -> impl IntoView {
    let close = move |_| {
        lessons.close();
        focus::move_after_render(&["#lessons", ".sections [aria-current]"]);
    };
    view! {
        <button type="button" class="quiet" on:click=close aria-label="Close the lessons">
            "✕"
        </button>
    }
}

/// The button that opens the next unfinished lesson.
pub(crate) fn next_button(lessons: Lessons) -> Option<impl IntoView> {
    let (file, Lesson { stage, title, .. }) = lessons.next()?;
    Some(view! { <Opener lessons file stage class="primary">"Next: " {title}</Opener> })
}

/// Says why the learner has to wait, or why the page could not prepare a step.
pub(crate) fn status_line(attempt: Attempt) -> impl IntoView {
    let text = move || match attempt.status.get() {
        Status::Starting => "The cluster is starting…".into(),
        Status::Preparing => "The web UI is preparing the cluster…".into(),
        Status::Failed(why) => format!("The cluster could not be prepared: {why}"),
        Status::Ready => String::new(),
    };
    view! { <p class="waiting" role="status">{text}</p> }
}

/// Says that a reload has made this `thing` begin again.
pub(crate) fn reload_note(attempt: Attempt, thing: &'static str) -> impl IntoView {
    let note = move |why| {
        let text = format!("{why}, so {thing} begins again.");
        view! { <p class="begun-again" role="status">{text}</p> }
    };
    move || attempt.lost_by_reload.get().map(note)
}

/// An item of a checklist.
pub(crate) fn mark(is_reached: bool, label: &str, advice: &str) -> impl IntoView + use<> {
    view! {
        <li data-reached=is_reached.to_string()>
            <span class="unseen">{if is_reached { "Done: " } else { "Not done: " }}</span>
            {prose(label)}
            {(!is_reached && !advice.is_empty()).then(|| view! { <p>{prose(advice)}</p> })}
        </li>
    }
}

pub(crate) fn paragraphs(texts: &[String]) -> impl IntoView + use<> {
    texts.iter().map(|text| view! { <p>{prose(text)}</p> }).collect_view()
}

/// Draws a paragraph with its markup.
pub fn prose(text: &str) -> impl IntoView + use<> {
    let piece = |run| match run {
        Run::Plain(text) => text.into_any(),
        Run::Code(text) => view! { <code>{text}</code> }.into_any(),
        Run::Strong(text) => view! { <strong>{text}</strong> }.into_any(),
        Run::Word(written, word) => view! { <Word word written/> }.into_any(),
    };
    runs(text).into_iter().map(piece).collect_view()
}
