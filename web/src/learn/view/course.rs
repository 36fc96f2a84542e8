//! The course: the lessons in their order, which of them are finished, and which one is open.

use std::rc::Rc;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::{self, js, storage, visit};
use crate::learn::rules::lesson::{Facts, Lesson, LessonProgress, Stage};
use crate::learn::state::orders::{Order, Work};
use crate::page::rules::section::Section;
use crate::page::view::sections::go_to;
use crate::shared::view::focus;

/// The file with the names of all lesson files in order, one per line. `# Title` begins a chapter.
const LIST_FILE: &str = "lessons/list.txt";

const FINISHED_STORAGE_KEY: &str = "kvorum/lessons";

/// The key in session storage of the open lesson and its progress, for a reload.
const OPEN_STORAGE_KEY: &str = "kvorum/lesson";

/// The event on the window when a lesson or a task begins.
pub(crate) const LESSON_BEGINS: &str = "lesson-begins";

type Executor = Rc<dyn Fn(Order) -> Work>;

/// The state of the lessons. Copies share it.
#[derive(Clone, Copy)]
pub struct Lessons {
    /// The cluster that the lessons are about.
    pub(crate) stage: Stage,
    /// Whether the panel is visible.
    pub shown: RwSignal<bool>,
    /// The file of the open lesson.
    pub(crate) open: RwSignal<Option<String>>,
    /// All lessons by file, or the errors in them.
    pub(crate) all: RwSignal<Vec<(String, Result<Lesson, String>)>>,
    /// The title of each chapter, and the index of its first lesson.
    pub(crate) chapters: RwSignal<Vec<(String, usize)>>,
    pub(crate) finished: RwSignal<Vec<String>>,
    /// Notified when a lesson is chosen, so that the open one begins again, too.
    pub(crate) begun: Trigger,
    pub(crate) facts: Signal<Facts>,
    /// The progress from before a reload, until the open lesson takes it over.
    pub(crate) resumed: StoredValue<Option<LessonProgress>>,
    /// Whether the facts are those of a cluster that has started.
    pub(crate) is_settled: Signal<bool>,
    /// Whether the facts include the keys of the open lesson.
    pub(crate) knows_keys: Signal<bool>,
    executor: StoredValue<Option<Executor>, LocalStorage>,
}

impl Lessons {
    /// Creates the lessons about this cluster, which use these facts. No lesson begins
    /// before `is_settled`.
    pub fn new(stage: Stage, facts: Signal<Facts>, is_settled: Signal<bool>) -> Self {
        let finished = RwSignal::new(read_finished());
        // The tab that lists the lessons is often not the one that runs them.
        let listener = window_event_listener_untyped("storage", move |_| {
            if *finished.read_untracked() != read_finished() {
                finished.set(read_finished());
            }
        });
        on_cleanup(move || listener.remove());
        Self {
            stage,
            shown: RwSignal::default(),
            open: RwSignal::default(),
            all: RwSignal::default(),
            chapters: RwSignal::default(),
            finished,
            begun: Trigger::new(),
            facts,
            resumed: StoredValue::default(),
            is_settled,
            knows_keys: Signal::stored(true),
            executor: StoredValue::default(),
        }
    }

    /// Sets who carries out the orders of lessons.
    pub fn set_executor(self, carry_out: impl Fn(Order) -> Work + 'static) {
        self.executor.set_value(Some(Rc::new(carry_out)));
    }

    pub(crate) async fn order(self, order: Order) -> Result<String, String> {
        self.executor.get_value().expect("the page has set an executor")(order).await
    }

    /// Shows the lessons if the page's address contains `lesson` or `lesson=NAME`. After a reload,
    /// that lesson goes on.
    pub fn show_if_requested(self) {
        let name = visit::lesson();
        let saved = storage::get_session(OPEN_STORAGE_KEY).filter(|_| visit::resumes_lesson());
        storage::set_session(OPEN_STORAGE_KEY, saved.as_deref());
        let saved = saved.and_then(|saved| serde_json::from_str::<(String, _)>(&saved).ok());
        let saved = saved.filter(|(file, _)| file.strip_suffix(".md") == name.as_deref());
        self.resumed.set_value(saved.map(|(_, progress)| progress));
        match name.as_deref() {
            Some("") if self.stage == Stage::Lab => self.show(None),
            None | Some("") => {}
            name => self.show(name),
        }
    }

    /// Shows the lessons, or the one in the file `NAME.md`.
    pub(crate) fn show(self, name: Option<&str>) {
        self.shown.set(true);
        self.open.set(name.map(|name| format!("{name}.md")));
        self.load();
    }

    /// Reads the files of the lessons, once.
    pub(crate) fn load(self) {
        if self.all.with_untracked(Vec::is_empty) {
            spawn_local(self.read());
        }
    }

    /// Opens a lesson from its first step, beside the cluster.
    pub(crate) fn begin(self, file: String) {
        self.resumed.set_value(None);
        self.open.set(Some(file));
        self.begun.notify();
        self.shown.set(true);
        if self.stage == Stage::Live {
            go_to(Section::Cluster);
        }
        focus::move_after_render(&["#lesson-title"]);
    }

    /// Goes from a lesson to the list, which is a section of its own outside of the Lab.
    pub(crate) fn list(self) {
        self.close();
        self.shown.set(true);
        if self.stage == Stage::Live {
            self.shown.set(false);
            go_to(Section::Learn);
        }
    }

    /// Hides the panel, and gives up the open lesson.
    pub(crate) fn close(self) {
        self.shown.set(false);
        self.open.set(None);
        storage::set_session(OPEN_STORAGE_KEY, None);
    }

    /// Takes over the progress from before a reload. Without any, the lesson begins, and the
    /// section *Keys* leaves the filters of an earlier one.
    pub(crate) fn take_resumed(self, lesson: &Lesson) -> Option<LessonProgress> {
        let resumed = self.resumed.try_update_value(Option::take).flatten();
        let resumed = resumed.filter(|saved| saved.current_step <= lesson.steps.len());
        if resumed.is_none() {
            js::announce(LESSON_BEGINS);
        }
        resumed
    }

    /// Keeps the progress of the open lesson for a reload.
    pub(crate) fn save(self, progress: &LessonProgress) {
        let saved = self
            .open
            .get_untracked()
            .and_then(|file| serde_json::to_string(&(file, progress)).ok());
        storage::set_session(OPEN_STORAGE_KEY, saved.as_deref());
    }

    /// Shows or hides the lessons.
    pub fn toggle(self) {
        if self.shown.get_untracked() { self.close() } else { self.show(None) }
    }

    pub(crate) fn lesson(self) -> Option<Lesson> {
        let open = self.open.get()?;
        let found = |(file, lesson): &(String, Result<Lesson, String>)| {
            lesson.as_ref().ok().filter(|_| *file == open).cloned()
        };
        self.all.with(|all| all.iter().find_map(found))
    }

    /// Records that a lesson was finished, also for later visits.
    pub(crate) fn finish(self, file: String) {
        self.finished.update(|finished| {
            if !finished.contains(&file) {
                finished.push(file);
                storage::set_local(FINISHED_STORAGE_KEY, &finished.join("\n"));
            }
        });
    }

    /// The next unfinished lesson with its file: after the open one, or else from the beginning.
    pub(crate) fn next(self) -> Option<(String, Lesson)> {
        let (open, finished, all) = (self.open.get(), self.finished.get(), self.all.read());
        let start = all.iter().position(|(file, _)| Some(file) == open.as_ref()).unwrap_or(0);
        all[start..].iter().chain(&all[..start]).find_map(|(file, lesson)| {
            let is_new = !finished.contains(file) && Some(file) != open.as_ref();
            Some((file.clone(), lesson.clone().ok().filter(|_| is_new)?))
        })
    }

    async fn read(self) {
        let list = match read_text(LIST_FILE).await {
            Ok(list) => list,
            Err(why) => return self.all.set(vec![(LIST_FILE.into(), Err(why))]),
        };
        let (mut files, mut chapters) = (Vec::<String>::new(), Vec::new());
        for line in list.lines().map(str::trim).filter(|line| !line.is_empty()) {
            match line.strip_prefix("# ") {
                Some(title) => chapters.push((title.to_owned(), files.len())),
                None => files.push(line.replace(".txt", ".md")),
            }
        }
        self.chapters.set(chapters);
        // Also load the requested lesson if it is not listed, so that authors can test a draft.
        if let Some(open) = self.open.get_untracked().filter(|open| !files.contains(open)) {
            files.push(open);
        }
        let unread = || Err("loading".to_owned());
        self.all.set(files.iter().map(|file| (file.clone(), unread())).collect());
        for (index, file) in files.into_iter().enumerate() {
            spawn_local(async move {
                let lesson = read_lesson(&file).await;
                self.all.update(|all| all[index].1 = lesson);
            });
        }
    }
}

fn read_finished() -> Vec<String> {
    storage::get_local(FINISHED_STORAGE_KEY).unwrap_or_default().lines().map(String::from).collect()
}

/// Reads `NAME.md`, or else `NAME.txt`: generators such as mdBook publish no files of Markdown.
async fn read_lesson(file: &str) -> Result<Lesson, String> {
    let path = format!("lessons/{file}");
    let text = match read_text(&path).await {
        Ok(text) => text,
        Err(why) => read_text(&path.replace(".md", ".txt")).await.or(Err(why))?,
    };
    Lesson::parse(&text)
}

/// Reads a file of the lessons. Some hosts answer for a missing file with their first page.
async fn read_text(path: &str) -> Result<String, String> {
    let text = browser::text::read(path).await?;
    match text.trim_start().get(..9).is_some_and(|start| start.eq_ignore_ascii_case("<!doctype")) {
        true => Err(format!("there is no {path} (the host has sent a page)")),
        false => Ok(text),
    }
}
