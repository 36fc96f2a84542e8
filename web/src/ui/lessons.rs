//! The panel of lessons, with the list or the open lesson.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::spawn_local;

use super::command::Command;
use super::sections::go_to;
use super::word::Word;
use super::{focus, highlight};
use crate::browser::{self, script, storage, visit};
use crate::rules::address::PRACTICE;
use crate::rules::lesson::{Facts, Guess, Lesson, LessonProgress, Run, Stage, Step, runs};
use crate::rules::section::Section;

/// The file with the names of all lesson files in order, one per line.
const LIST_FILE: &str = "lessons/list.txt";

const FINISHED_STORAGE_KEY: &str = "kvorum/lessons";

/// The state of the lessons. Copies share it.
#[derive(Clone, Copy)]
pub struct Lessons {
    /// The cluster that the lessons are about.
    stage: Stage,
    /// Whether the panel is visible.
    pub shown: RwSignal<bool>,
    /// The file of the open lesson.
    pub(super) open: RwSignal<Option<String>>,
    /// All lessons by file, or the errors in them.
    all: RwSignal<Vec<(String, Result<Lesson, String>)>>,
    finished: RwSignal<Vec<String>>,
    /// Notified when a lesson is chosen, so that the open one begins again, too.
    begun: Trigger,
    facts: Signal<Facts>,
}

impl Lessons {
    /// Creates the lessons about this cluster, which use these facts.
    pub fn new(stage: Stage, facts: Signal<Facts>) -> Self {
        let finished = storage::get_local(FINISHED_STORAGE_KEY).unwrap_or_default();
        Self {
            stage,
            shown: RwSignal::default(),
            open: RwSignal::default(),
            all: RwSignal::default(),
            finished: RwSignal::new(finished.lines().map(String::from).collect()),
            begun: Trigger::new(),
            facts,
        }
    }

    /// Shows the lessons if the page's address contains `lesson` or `lesson=NAME`.
    pub fn show_if_requested(self) {
        match visit::parameter("lesson").as_deref() {
            Some("") if self.stage == Stage::Lab => self.show(None),
            None | Some("") => {}
            name => self.show(name),
        }
    }

    /// Shows the lessons, or the one in the file `NAME.md`.
    pub(super) fn show(self, name: Option<&str>) {
        self.shown.set(true);
        self.open.set(name.map(|name| format!("{name}.md")));
        self.load();
    }

    /// Reads the files of the lessons, once.
    pub(super) fn load(self) {
        if self.all.with_untracked(Vec::is_empty) {
            spawn_local(self.read());
        }
    }

    /// Opens a lesson from its first step, beside the cluster.
    fn begin(self, file: String) {
        self.open.set(Some(file));
        self.begun.notify();
        self.shown.set(true);
        if self.stage == Stage::Live {
            go_to(Section::Cluster);
        }
        focus::move_after_render(&["#lesson-title"]);
    }

    /// Goes from a lesson to the list, which is a section of its own outside of the Lab.
    fn list(self) {
        self.open.set(None);
        if self.stage == Stage::Live {
            self.shown.set(false);
            go_to(Section::Learn);
        }
    }

    /// Shows or hides the lessons.
    pub fn toggle(self) {
        if self.shown.get_untracked() { self.shown.set(false) } else { self.show(None) }
    }

    pub(super) fn lesson(self) -> Option<Lesson> {
        let open = self.open.get()?;
        let found = |(file, lesson): &(String, Result<Lesson, String>)| {
            lesson.as_ref().ok().filter(|_| *file == open).cloned()
        };
        self.all.with(|all| all.iter().find_map(found))
    }

    /// Records that a lesson was finished, also for later visits.
    fn finish(self, file: String) {
        self.finished.update(|finished| {
            if !finished.contains(&file) {
                finished.push(file);
                storage::set_local(FINISHED_STORAGE_KEY, &finished.join("\n"));
            }
        });
    }

    /// The file and the title of the next unfinished lesson after the open one.
    fn next(self) -> Option<(String, String)> {
        let open = self.open.get()?;
        let finished = self.finished.get();
        self.all.with(|all| {
            let mut following = all.iter().skip_while(|(file, _)| *file != open).skip(1);
            following.find_map(|(file, lesson)| {
                let lesson = lesson.as_ref().ok().filter(|lesson| lesson.stage == self.stage)?;
                (!finished.contains(file)).then(|| (file.clone(), lesson.title.clone()))
            })
        })
    }

    async fn read(self) {
        let mut files: Vec<String> = match browser::text::read(LIST_FILE).await {
            Ok(list) => list.lines().map(str::trim).map(String::from).collect(),
            Err(why) => return self.all.set(vec![(LIST_FILE.into(), Err(why))]),
        };
        files.retain(|file| !file.is_empty());
        // Also load the requested lesson if it is not listed, so that authors can test a draft.
        if let Some(open) = self.open.get_untracked().filter(|open| !files.contains(open)) {
            files.push(open);
        }
        let unread = || Err("loading".to_owned());
        self.all.set(files.iter().map(|file| (file.clone(), unread())).collect());
        for (index, file) in files.into_iter().enumerate() {
            spawn_local(async move {
                let text = browser::text::read(&format!("lessons/{file}")).await;
                let lesson = text.and_then(|text| Lesson::parse(&text));
                self.all.update(|all| all[index].1 = lesson);
            });
        }
    }
}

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
pub(super) fn PracticeOffer(lessons: Lessons) -> impl IntoView {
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
pub(super) fn PracticeLink(lessons: Lessons) -> impl IntoView {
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
        lessons.shown.set(false);
        lessons.open.set(None);
        focus::move_after_render(&["#lessons", ".sections [aria-current]"]);
    };
    view! {
        <button type="button" class="quiet" on:click=close aria-label="Close the lessons">
            "✕"
        </button>
    }
}

#[component]
pub(super) fn LessonList(lessons: Lessons) -> impl IntoView {
    let entry = move |(file, lesson): (String, Result<Lesson, String>)| match lesson {
        Ok(lesson) if lesson.stage != lessons.stage => ().into_any(),
        Ok(lesson) => {
            let done = lessons.finished.with(|finished| finished.contains(&file));
            view! {
                <li data-done=done.to_string()>
                    <button type="button" on:click=move |_| lessons.begin(file.clone())>
                        {lesson.title}
                    </button>
                </li>
            }
            .into_any()
        }
        Err(why) => view! { <li class="error">{file} ": " {why}</li> }.into_any(),
    };
    view! {
        <p class="soft">
            "Each takes some minutes. They watch the cluster: what you do there ticks off their \
            steps."
        </p>
        <ol class="lesson-list">
            {move || lessons.all.get().into_iter().map(entry).collect_view()}
        </ol>
        <p class="soft">
            {match lessons.stage {
                Stage::Live => view! {
                    "More lessons use a simulated cluster: "
                    <a href="?lab&lesson">"in the Lab"</a>
                    "."
                }
                .into_any(),
                Stage::Lab => view! {
                    "More lessons use real members: "
                    <a href="?lesson">"on the page"</a>
                    "."
                }
                .into_any(),
            }}
        </p>
    }
}

#[component]
fn LessonView(lessons: Lessons, lesson: Lesson) -> impl IntoView {
    let progress = RwSignal::new(LessonProgress::default());
    let title = lesson.title.clone();
    let intro = lesson.intro.iter().map(|text| view! { <p>{prose(text)}</p> }).collect_view();
    let steps = lesson.steps.clone();
    let step_count = steps.len();
    let stored_lesson = StoredValue::new(lesson);
    Effect::new(move |_| {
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
                {move || lessons.next().map(|next| view! { <NextButton next lessons/> })}
            </Show>
            <button type="button" on:click=move |_| lessons.list()>"All lessons"</button>
        </footer>
    }
}

#[component]
fn NextButton(next: (String, String), lessons: Lessons) -> impl IntoView {
    let (file, title) = next;
    let open = move |_| lessons.begin(file.clone());
    view! {
        <button type="button" class="primary" on:click=open>{format!("Next: {title}")}</button>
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
