//! The panel of lessons, with the list or the open lesson.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::spawn_local;

use crate::browser::script;
use crate::learn::rules::lesson::{Guess, Lesson, LessonProgress, Run, Stage, Step, runs};
use crate::learn::view::course::Lessons;
use crate::learn::view::highlight;
use crate::learn::view::learn::{LessonList, Opener};
use crate::learn::view::word::Word;
use crate::page::rules::address::PRACTICE;
use crate::shared::view::command::Command;
use crate::shared::view::focus;

/// The panel of lessons, if it is visible.
#[component]
pub fn LessonPanel(lessons: Lessons) -> impl IntoView {
    let open = Memo::new(move |_| lessons.lesson());
    let lesson = move || {
        lessons.begun.track();
        open.get()
    };
    view! {
        <Show when=move || lessons.shown.get()>
            <aside class="panel lessons" aria-labelledby="lesson-title">
                {move || match lesson() {
                    Some(lesson) => view! { <LessonView lessons lesson/> }.into_any(),
                    None => view! { <ListHeader lessons/><LessonList lessons/> }.into_any(),
                }}
            </aside>
        </Show>
    }
}

/// Replaces the panel of lessons on the page of a cluster that they must not change.
#[component]
pub(crate) fn PracticeOffer(lessons: Lessons) -> impl IntoView {
    view! {
        <Show when=move || lessons.shown.get()>
            <aside class="panel lessons" aria-labelledby="lesson-title">
                <ListHeader lessons/>
                <PracticeLink lessons/>
            </aside>
        </Show>
    }
}

#[component]
pub(crate) fn PracticeLink(lessons: Lessons) -> impl IntoView {
    let url = move || {
        let file = lessons.open.get().unwrap_or_default();
        format!("?{PRACTICE}&lesson={}", file.trim_end_matches(".md"))
    };
    view! {
        <p>
            "Lessons change keys and erase history. This cluster has members outside your \
            browser, so they get a cluster of their own."
        </p>
        <p><a href=url target="_blank">"Open the lessons in a new tab"</a></p>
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
fn CloseButton(lessons: Lessons) -> impl IntoView {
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

#[component]
fn LessonView(lessons: Lessons, lesson: Lesson) -> impl IntoView {
    let resumed = lessons.resumed.try_update_value(Option::take).flatten();
    let is_resumed = resumed.is_some();
    let progress = RwSignal::new(
        resumed.filter(|saved| saved.current_step <= lesson.steps.len()).unwrap_or_default(),
    );
    Effect::new(move |_| lessons.save(&progress.read()));
    // While the members start again, the facts would complete steps such as "crash two members".
    let needs_model = lesson.needs_kubernetes;
    let has_model = move || !needs_model || lessons.facts.read().get("API server") == "ready";
    let is_ready = Memo::new(move |was: Option<&bool>| {
        !is_resumed || was == Some(&true) || lessons.is_settled.get() && has_model()
    });
    let title = lesson.title.clone();
    let intro = lesson.intro.iter().map(|text| view! { <p>{prose(text)}</p> }).collect_view();
    let steps = lesson.steps.clone();
    let step_count = steps.len();
    let stored_lesson = StoredValue::new(lesson);
    Effect::new(move |_| {
        if !is_ready.get() {
            return;
        }
        let facts = lessons.facts.get();
        let mut advanced = progress.get();
        advanced.advance(&stored_lesson.read_value(), &facts);
        if advanced != progress.get_untracked() {
            progress.set(advanced);
        }
    });
    let is_complete =
        Memo::new(move |_| progress.with(|progress| progress.current_step == step_count));
    Effect::new(move |_| {
        if let (true, Some(open)) = (is_complete.get(), lessons.open.get_untracked()) {
            lessons.finish(open);
        }
    });
    let next = move || {
        let (file, Lesson { stage, title, .. }) = lessons.next()?;
        Some(view! { <Opener lessons file stage class="primary">"Next: " {title}</Opener> })
    };
    let step =
        |(step_index, step)| view! { <StepItem step_index step progress stored_lesson lessons/> };
    view! {
        <header>
            <h2 id="lesson-title" tabindex="-1">{title}</h2>
            <CloseButton lessons/>
        </header>
        {intro}
        <ol class="steps" aria-live="polite">
            {steps.into_iter().enumerate().map(step).collect_view()}
        </ol>
        <footer>
            <Show when=move || is_complete.get()>
                <p class="over">"Lesson complete."</p>
                {next}
            </Show>
            <Show when=move || (is_resumed || needs_model) && !is_complete.get()>
                <button type="button" on:click=move |_| lessons.begun.notify()>"Start over"</button>
            </Show>
            <button type="button" on:click=move |_| lessons.list()>"All lessons"</button>
        </footer>
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepState {
    Done,
    Guessing,
    Current,
    Later,
}

#[component]
fn StepItem(
    step_index: usize,
    step: Step,
    progress: RwSignal<LessonProgress>,
    stored_lesson: StoredValue<Lesson>,
    lessons: Lessons,
) -> impl IntoView {
    let step_state = Memo::new(move |_| {
        progress.with(|progress| match step_index.cmp(&progress.current_step) {
            std::cmp::Ordering::Less => StepState::Done,
            std::cmp::Ordering::Greater => StepState::Later,
            _ if progress.waits_for_guess(&stored_lesson.read_value()) => StepState::Guessing,
            std::cmp::Ordering::Equal => StepState::Current,
        })
    });
    let state = move || match step_state.get() {
        StepState::Done => "done",
        StepState::Guessing | StepState::Current => "now",
        StepState::Later => "later",
    };
    let step = StoredValue::new(step);
    // The texts are memoized, so they are redrawn only when a fact in them changes.
    let with_facts = move |select: fn(&Step) -> &Vec<String>| {
        Memo::new(move |_| {
            let step = step.read_value();
            let fill = |text: &String| {
                progress.with(|c| lessons.facts.with(|facts| c.fill(step_index, text, facts)))
            };
            select(&step).iter().map(fill).collect::<Vec<_>>()
        })
    };
    let commands = with_facts(|step| &step.commands);
    let filled = move |select: fn(&Step) -> &Vec<String>| {
        let texts = with_facts(select);
        move || texts.get().iter().map(|text| view! { <p>{prose(text)}</p> }).collect_view()
    };
    let guess = step.read_value().guess.clone();
    let body = move || match step_state.get() {
        StepState::Later => ().into_any(),
        StepState::Guessing => {
            let guess = guess.clone().unwrap_or_default();
            view! { <GuessPrompt step_index guess progress lessons/> }.into_any()
        }
        StepState::Current => {
            highlight::controls(&step.read_value().text);
            view! {
                {filled(|step| &step.text)}
                {move || view! { <Commands commands=commands.get()/> }}
                {step.read_value().shows_manifest.then(manifest_editor)}
            }
            .into_any()
        }
        StepState::Done => view! {
            {guess.as_ref().and_then(|guess| guessed(step_index, guess, progress))}
            {filled(|step| &step.done)}
        }
        .into_any(),
    };
    let title = step.read_value().title.clone();
    let node = NodeRef::<html::Li>::new();
    Effect::new(move |_| {
        // Keep the current step in sight: on a phone the panel has room for no more.
        let is_current = state() == "now" && lessons.stage == Stage::Live;
        if let Some(node) = node.get().filter(|_| is_current && step_index > 0) {
            request_animation_frame(move || {
                let room = node.offset_parent().map_or(0, |panel| panel.client_height());
                node.scroll_into_view_with_bool(node.client_height() > room);
            });
        }
    });
    view! {
        <li data-step=state node_ref=node>
            <h3>{prose(&title)} <span class="unseen">{move || format!(" ({})", state())}</span></h3>
            {body}
        </li>
    }
}

fn manifest_editor() -> impl IntoView {
    spawn_local(async { drop(script::call(script::MANIFEST, "define", JsValue::UNDEFINED).await) });
    view! { <kvorum-manifest></kvorum-manifest> }
}

#[component]
fn GuessPrompt(
    step_index: usize,
    guess: Guess,
    progress: RwSignal<LessonProgress>,
    lessons: Lessons,
) -> impl IntoView {
    // Read the facts untracked, so that the question does not change while it is shown.
    let fill = |text: &str| {
        untrack(|| progress.with(|c| lessons.facts.with(|facts| c.fill(step_index, text, facts))))
    };
    let (question, answers) =
        (fill(&guess.question), guess.answers.iter().map(|choice| fill(choice)));
    let answer = |answer: String| {
        let chosen = answer.clone();
        let choose = move |_| progress.update(|progress| progress.guess(&chosen));
        view! { <button type="button" on:click=choose>{answer}</button> }
    };
    view! {
        <div class="guess" role="group" aria-label="Your guess">
            <p>{prose(&question)}</p>
            <div class="actions">{answers.map(answer).collect_view()}</div>
        </div>
    }
}

fn guessed(
    step_index: usize,
    guess: &Guess,
    progress: RwSignal<LessonProgress>,
) -> Option<impl IntoView + use<>> {
    let guessed = progress.with_untracked(|progress| progress.guessed(step_index, guess))?;
    let right = guessed.chosen == guessed.right;
    let text = match right {
        true => format!("You were right: {}.", guessed.right),
        false => format!("You said “{}”. The answer: “{}”.", guessed.chosen, guessed.right),
    };
    Some(view! { <p class="guessed" data-right=right.to_string()>{text}</p> })
}

#[component]
fn Commands(commands: Vec<String>) -> impl IntoView {
    let command = |line: String| view! { <Command command=line/> };
    let any = !commands.is_empty();
    any.then(
        || view! { <ul class="commands">{commands.into_iter().map(command).collect_view()}</ul> },
    )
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
