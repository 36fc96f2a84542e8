//! A task as in the exam: its text, a clock, and a check of the cluster on request.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::visit;
use crate::learn::rules::lesson::{Facts, Lesson, LessonProgress, Mark};
use crate::learn::state::attempt::{Attempt, Status};
use crate::learn::view::course::Lessons;
use crate::learn::view::lessons::{
    CloseButton, mark, next_button, paragraphs, reload_note, status_line,
};
use crate::page::view::terminal::TerminalInput;
use crate::reactive::{Show, effect};
use crate::shared::rules::text::{clock, minutes};
use crate::shared::view::confirm::ConfirmButton;
use crate::shared::view::focus;

/// The parameter of the address with the number of the task's variant.
const SEED: &str = "seed";
const SEEDS: f64 = 10_000.0;
/// The names under which the progress keeps the clock: its start in ms since 1970, and the seconds
/// after which the task was passed.
const STARTED: &str = "clock started";
const STOPPED: &str = "clock stopped";
const TICK: Duration = Duration::from_millis(250);

#[component]
pub(crate) fn TaskView(lessons: Lessons, lesson: Lesson) -> impl IntoView {
    let random = || (js_sys::Math::random() * SEEDS) as u32;
    let named = visit::parameter(SEED).and_then(|seed| seed.parse().ok());
    let seed = RwSignal::new(named.unwrap_or_else(random));
    effect(move || visit::set_parameter(SEED, Some(&seed.get().to_string())));
    on_cleanup(|| visit::set_parameter(SEED, None));
    if let Some(terminal) = use_context::<TerminalInput>() {
        terminal.open();
    }
    let title = lesson.title.clone();
    view! {
        <header>
            <h2 id="lesson-title" tabindex="-1">{title}</h2>
            <CloseButton lessons/>
        </header>
        {move || view! { <Variant lessons lesson=lesson.clone() seed=seed.get()/> }}
        <footer>
            <button type="button" class="quiet again" on:click=move |_| seed.notify()>
                "Start again"
            </button>
            <ConfirmButton name="Another variant" is_quiet=true
                question=Some("Discard your work, and start the clock again?".to_owned())
                confirmed=move || seed.set(random())/>
            <button type="button" class="quiet" on:click=move |_| lessons.list()>
                "All lessons"
            </button>
        </footer>
    }
}

/// One try of a task, from the preparation of the cluster on.
#[component]
fn Variant(lessons: Lessons, lesson: Lesson, seed: u32) -> impl IntoView {
    let resumed = lessons.take_resumed(&lesson);
    let goes_on = resumed.is_some();
    let progress = resumed.unwrap_or_else(|| LessonProgress::with_seed(&lesson, seed));
    let attempt = Attempt::new(lessons, lesson, progress);
    untrack(|| if goes_on { attempt.resume() } else { attempt.start_again() });
    effect(move || lessons.save(&attempt.progress.read()));
    let is_ready = move || attempt.status.get() == Status::Ready;
    view! {
        {reload_note(attempt, "the task, with its files and its clock,")}
        {status_line(attempt)}
        <Show when=is_ready><Sheet attempt/></Show>
    }
}

/// The text of the task, while its clock runs.
#[component]
fn Sheet(attempt: Attempt) -> impl IntoView {
    let lessons = attempt.lessons;
    attempt.progress.update(|progress| progress.begin(&lessons.facts.read_untracked()));
    effect(move || {
        let facts = lessons.facts.get();
        if lessons.knows_keys.get() {
            attempt.progress.update(|progress| progress.begin(&facts));
        }
    });
    let lesson = attempt.lesson.get_value();
    let filled = |texts: &[String]| -> Vec<String> {
        let fill = |text: &String| untrack(|| attempt.with(|p, _, facts| p.fill(0, text, facts)));
        texts.iter().map(fill).collect()
    };
    let step = &lesson.steps[0];
    let (text, commands, notes) = (filled(&step.text), filled(&step.commands), filled(&step.done));
    let (marks, is_checking) = (RwSignal::new(None::<Vec<Mark>>), RwSignal::new(false));
    let is_passed =
        move || marks.read().as_ref().is_some_and(|all| all.iter().all(|m| m.is_reached));
    let seconds = run_clock(attempt);
    let allowed = lesson.minutes.unwrap_or_default() * 60;
    let check = move |_| {
        if is_checking.get_untracked() {
            return;
        }
        is_checking.set(true);
        marks.set(None);
        spawn_local(async move {
            let Some(found) = attempt.check().await else { return };
            is_checking.set(false);
            marks.set(Some(found));
            if let (true, Some(open)) = (untrack(is_passed), lessons.open.get_untracked()) {
                attempt.keep(STOPPED, &seconds.get_untracked().to_string());
                lessons.finish(open);
            }
            set_timeout(show_verdict, Duration::ZERO);
        });
    };
    let result = move || {
        let marks = marks.get()?;
        let right = marks.iter().filter(|mark| mark.is_reached).count();
        let verdict = match right == marks.len() {
            true => format!("Passed, in {}.", minutes(seconds.get_untracked())),
            false => format!("{right} of {} checks passed. You can go on working.", marks.len()),
        };
        let items = marks.iter().map(|one| mark(one.is_reached, &one.label, &one.advice));
        Some(view! {
            <p id="verdict" class="over" tabindex="-1">{verdict}</p>
            <ul class="goals marked">{items.collect_view()}</ul>
            <details class="solution">
                <summary>"A solution"</summary>
                <pre>{commands.join("\n")}</pre>
                {paragraphs(&notes)}
            </details>
            {is_passed().then(|| next_button(lessons))}
        })
    };
    view! {
        <div class="task">
            <p class="clock" role="timer" data-late=move || (seconds.get() > allowed).to_string()>
                {move || clock(seconds.get(), allowed)}
            </p>
            {paragraphs(&text)}
            <button type="button" class="primary" hidden=is_passed on:click=check>
                {move || if is_checking.get() { "Checking…" } else { "Check my work" }}
            </button>
            {result}
        </div>
    }
}

/// The seconds that the task has taken. The clock goes on after a reload.
fn run_clock(attempt: Attempt) -> RwSignal<u32> {
    let kept = move |name| {
        let kept = attempt.progress.read_untracked().with_saved(&Facts::default());
        kept.get(name).parse::<i64>().ok()
    };
    let now = || js_sys::Date::now() as i64;
    if kept(STARTED).is_none() || attempt.lost_by_reload.get_untracked().is_some() {
        attempt.keep(STARTED, &now().to_string());
        attempt.keep(STOPPED, "");
    }
    let elapsed = move || {
        let running = (now() - kept(STARTED).unwrap_or_default()) / 1000;
        kept(STOPPED).unwrap_or(running).max(0) as u32
    };
    let seconds = RwSignal::new(elapsed());
    let timer = set_interval_with_handle(move || seconds.set(elapsed()), TICK).ok();
    on_cleanup(move || timer.iter().for_each(IntervalHandle::clear));
    seconds
}

/// Scrolls the verdict to the top of the panel, so that the checks below it are in sight, too.
fn show_verdict() {
    focus::move_to("#verdict");
    if let Some(verdict) = document().get_element_by_id("verdict") {
        verdict.scroll_into_view();
    }
}
