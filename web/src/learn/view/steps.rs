//! The open lesson: its current step with a live checklist, and the last explanation.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::spawn_local;
use web_sys::HtmlElement;

use crate::browser::script;
use crate::learn::rules::lesson::{Guess, Lesson, LessonProgress, Step};
use crate::learn::state::attempt::{Attempt, Status};
use crate::learn::state::orders::Order;
use crate::learn::view::course::Lessons;
use crate::learn::view::highlight;
use crate::learn::view::lessons::{
    CloseButton, mark, next_button, paragraphs, prose, reload_note, status_line,
};
use crate::reactive::{Show, effect, memo};
use crate::shared::view::command::Command;

/// `step_index` is set to that of the current step.
#[component]
pub(crate) fn LessonView(
    lessons: Lessons,
    lesson: Lesson,
    step_index: RwSignal<usize>,
) -> impl IntoView {
    let resumed = lessons.take_resumed(&lesson);
    let Lesson { title, intro, steps, .. } = lesson.clone();
    if lesson.uses_files() && resumed.is_none() {
        // An unfinished task leaves a broken manifest. The terminal reports a missing module.
        spawn_local(async move { drop(lessons.order(Order::ResetFiles).await) });
    }
    let goes_on = resumed.as_ref().is_some_and(|saved| saved.current_step < steps.len());
    let attempt = Attempt::new(lessons, lesson, resumed.unwrap_or_default());
    if goes_on {
        attempt.resume();
    }
    follow_facts(attempt);
    let count = steps.len();
    let current = memo(move || attempt.progress.read().current_step);
    let is_complete = move || current.get() == count;
    effect(move || {
        step_index.set(current.get());
        if let (true, Some(open)) = (is_complete(), lessons.open.get_untracked()) {
            lessons.finish(open);
        }
    });
    let shows_all = RwSignal::new(false);
    let again = move || {
        let lesson = attempt.lesson.read_value();
        match lesson.steps.get(current.get()).and_then(|step| step.again_from) {
            Some(earlier) => format!("Start again from step {}", earlier + 1),
            None => "Start this step again".into(),
        }
    };
    let step = |(step_index, step)| view! { <StepItem step_index step attempt/> };
    view! {
        <header>
            <h2 id="lesson-title" tabindex="-1">{title}</h2>
            <CloseButton lessons/>
        </header>
        {reload_note(attempt, "this step")}
        <div class="intro" hidden=move || { current.get() > 0 && !shows_all.get() }>
            {paragraphs(&intro)}
        </div>
        <ol class="steps" aria-live="polite" data-all=move || shows_all.get().to_string()>
            {steps.into_iter().enumerate().map(step).collect_view()}
        </ol>
        {status_line(attempt)}
        <footer>
            <Show when=is_complete>
                <p class="over">"Lesson complete."</p>
                {move || next_button(lessons)}
            </Show>
            <Show when=move || !is_complete()>
                <span class="again">
                    <button type="button" on:click=move |_| attempt.start_again()>{again}</button>
                </span>
            </Show>
            <button type="button" class="quiet" aria-pressed=move || shows_all.get().to_string()
                on:click=move |_| shows_all.update(|all| *all = !*all)>
                {format!("All {count} steps")}
            </button>
            <button type="button" class="quiet" on:click=move |_| lessons.list()>
                "All lessons"
            </button>
        </footer>
    }
}

/// Completes steps as the facts change, and saves the progress for a reload.
fn follow_facts(attempt: Attempt) {
    let Attempt { lessons, lesson, progress, status, lost_by_reload } = attempt;
    effect(move || lessons.save(&progress.read()));
    effect(move || {
        let (facts, knows_keys) = (lessons.facts.get(), lessons.knows_keys.get());
        match status.get() {
            Status::Starting if attempt.has_started() => status.set(Status::Ready),
            Status::Ready if knows_keys => {}
            _ => return,
        }
        let mut advanced = progress.get();
        advanced.advance(&lesson.read_value(), &facts);
        if advanced.current_step != progress.read_untracked().current_step {
            lost_by_reload.set(None);
        }
        if advanced != *progress.read_untracked() {
            progress.set(advanced);
        }
    });
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StepState {
    Done,
    /// The step is the current one, and its cluster is not ready.
    Waiting,
    Guessing,
    Current,
    Later,
}

#[component]
fn StepItem(step_index: usize, step: Step, attempt: Attempt) -> impl IntoView {
    let progress = attempt.progress;
    let step_state = memo(move || {
        progress.with(|progress| match step_index.cmp(&progress.current_step) {
            std::cmp::Ordering::Less => StepState::Done,
            std::cmp::Ordering::Greater => StepState::Later,
            _ if attempt.status.get() != Status::Ready => StepState::Waiting,
            _ if progress.waits_for_guess(&attempt.lesson.read_value()) => StepState::Guessing,
            std::cmp::Ordering::Equal => StepState::Current,
        })
    });
    let state = move || match step_state.get() {
        StepState::Done => "done",
        StepState::Waiting | StepState::Guessing | StepState::Current => "now",
        StepState::Later => "later",
    };
    let step = StoredValue::new(step);
    // The texts are memoized, so they are redrawn only when a fact in them changes.
    let filled = move |select: fn(&Step) -> &Vec<String>| {
        let texts = memo(move || {
            let fill = |text: &String| attempt.with(|p, _, facts| p.fill(step_index, text, facts));
            select(&step.read_value()).iter().map(fill).collect::<Vec<_>>()
        });
        move || paragraphs(&texts.read())
    };
    let guess = step.read_value().guess.clone();
    let body = move || match step_state.get() {
        StepState::Later | StepState::Waiting => ().into_any(),
        StepState::Guessing => {
            let guess = guess.clone().unwrap_or_default();
            view! { <GuessPrompt step_index guess attempt/> }.into_any()
        }
        StepState::Current => {
            highlight::controls(&step.read_value().text);
            let commands = memo(move || attempt.with(LessonProgress::commands));
            view! {
                {filled(|step| &step.text)}
                <Checklist attempt/>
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
    let first_unread = memo(move || progress.read().first_unread);
    let node = NodeRef::<html::Li>::new();
    effect(move || {
        // Scroll to the first text that the learner has not read, and never past it.
        if let Some(node) = node.get().filter(|_| first_unread.get() == step_index) {
            step_state.track();
            request_animation_frame(move || {
                if let Some(panel) = node.closest(".lessons").ok().flatten() {
                    panel.set_scroll_top(0);
                }
            });
        }
    });
    let is_read = move || (step_index < first_unread.get()).then_some("");
    view! {
        <li data-step=state data-number=step_index + 1 data-read=is_read node_ref=node>
            <h3>{prose(&title)} <span class="unseen">{move || format!(" ({})", state())}</span></h3>
            {body}
        </li>
    }
}

/// What the current step waits for, and the explanation of a near miss.
#[component]
fn Checklist(attempt: Attempt) -> impl IntoView {
    let marks = memo(move || attempt.with(LessonProgress::marks));
    let hint = memo(move || attempt.with(LessonProgress::hint));
    let has_begun = StoredValue::new(false);
    effect(move || {
        // A hint that is there from the start must not push the last explanation out of view.
        if hint.read().is_some() && has_begun.get_value() {
            request_animation_frame(scroll_to_hint);
        }
        has_begun.set_value(true);
    });
    let items =
        move || marks.read().iter().map(|one| mark(one.is_reached, &one.label, "")).collect_view();
    view! {
        <ul class="goals" aria-label="The step waits for">{items}</ul>
        {move || hint.get().map(|hint| view! { <p class="near-miss">{prose(&hint)}</p> })}
    }
}

/// Scrolls the panel, and not a page that embeds it, until the hint is in view.
fn scroll_to_hint() {
    let find = |selector| document().query_selector(selector).ok()??.dyn_into::<HtmlElement>().ok();
    if let [Some(panel), Some(step), Some(hint)] =
        [".lessons", "[data-step=now]", ".near-miss"].map(find)
    {
        let bottom = step.offset_top() + hint.offset_top() + hint.offset_height();
        panel.set_scroll_top(panel.scroll_top().max(bottom - panel.client_height()));
    }
}

fn manifest_editor() -> impl IntoView {
    spawn_local(async { drop(script::call(script::MANIFEST, "define", JsValue::UNDEFINED).await) });
    view! { <kvorum-manifest></kvorum-manifest> }
}

#[component]
fn GuessPrompt(step_index: usize, guess: Guess, attempt: Attempt) -> impl IntoView {
    let Attempt { lessons, progress, .. } = attempt;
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
