//! A learner's way through the open lesson or task: its progress, and the work of the page that
//! starts a step again.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::time;
use crate::learn::rules::lesson::{
    Facts, IN_OTHER_TABS, Lesson, LessonProgress, Mark, Preparation,
};
use crate::learn::state::orders::{Order, wait_until};
use crate::learn::view::course::Lessons;
use crate::page::view::terminal;

/// How often a preparation is tried. An election, or a learner that is still behind, fails one.
const PREPARATIONS_MAX: u32 = 3;
const RETRY_DELAY_MS: u32 = 1000;

/// Whether the learner can work on the current step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// The members or the model are starting.
    Starting,
    Preparing,
    /// The preparation has failed: the reason, and what to do.
    Failed(String),
    Ready,
}

/// Copies share the same state, which ends with the lesson's view.
#[derive(Clone, Copy)]
pub(crate) struct Attempt {
    pub(crate) lessons: Lessons,
    pub(crate) lesson: StoredValue<Lesson>,
    pub(crate) progress: RwSignal<LessonProgress>,
    pub(crate) status: RwSignal<Status>,
    /// Why the step or the task has begun again after a reload.
    pub(crate) lost_by_reload: RwSignal<Option<&'static str>>,
}

impl Attempt {
    pub(crate) fn new(lessons: Lessons, lesson: Lesson, progress: LessonProgress) -> Self {
        let (progress, status) = (RwSignal::new(progress), RwSignal::new(Status::Starting));
        let (lesson, lost_by_reload) = (StoredValue::new(lesson), RwSignal::default());
        Self { lessons, lesson, progress, status, lost_by_reload }
    }

    /// Whether the members and the model have started. Until then, the facts would complete steps
    /// such as "crash two members".
    pub(crate) fn has_started(self) -> bool {
        let has_model = !self.lesson.read_value().needs_kubernetes
            || ["ready", "failed"].contains(&self.lessons.facts.read().get("API server"));
        has_model && self.lessons.knows_keys.get() && self.lessons.is_settled.get()
    }

    /// Goes on where the learner was before a reload, or else begins the step again, and says so.
    pub(crate) fn resume(self) {
        self.status.set(Status::Preparing);
        spawn_local(async move {
            let result = self.bring_back().await;
            if self.status.try_set(Status::Ready).is_none()
                && let Err(why) = result
            {
                self.start_again();
                self.lost_by_reload.set(Some(why));
            }
        });
    }

    async fn bring_back(self) -> Result<(), &'static str> {
        const FAILED: &str = "The cluster has not come back as it was before the reload";
        wait_until("", || self.has_ended() || self.has_started()).await.or(Err(FAILED))?;
        if self.lesson.try_with_value(Lesson::uses_files).ok_or(FAILED)?
            && terminal::has_lost_files()
        {
            return Err("The terminal’s files were too large to outlast the reload");
        }
        let faults = untrack(|| self.with(LessonProgress::faults_to_resume))?;
        if !faults.is_empty() {
            self.order(Order::Arrange(faults)).await.or(Err(FAILED))?;
        }
        let facts = self.lessons.facts.get_untracked();
        self.progress.try_update(|progress| progress.resume(&facts));
        Ok(())
    }

    /// Looks at the progress with the latest facts, and tracks both.
    pub(crate) fn with<T>(self, look: impl FnOnce(&LessonProgress, &Lesson, &Facts) -> T) -> T {
        look(&self.progress.read(), &self.lesson.read_value(), &self.lessons.facts.read())
    }

    /// Puts the cluster into the state with which the current step begins.
    pub(crate) fn start_again(self) {
        if self.status.get_untracked() == Status::Preparing {
            return;
        }
        self.status.set(Status::Preparing);
        self.lost_by_reload.set(None);
        self.progress.update(|progress| progress.start_again(&self.lesson.read_value()));
        spawn_local(async move {
            let mut result = self.prepare().await;
            for _ in 1..PREPARATIONS_MAX {
                if result.is_err() {
                    time::sleep(RETRY_DELAY_MS).await;
                    result = self.prepare().await;
                }
            }
            self.status.try_set(result.map_or_else(|why| self.failure(&why), |()| Status::Ready));
        });
    }

    /// Adds advice to a reason.
    fn failure(self, why: &str) -> Status {
        let facts = self.lessons.facts.try_get_untracked().unwrap_or_default();
        let advice = if facts.get(IN_OTHER_TABS).parse().unwrap_or(0) > 0 {
            "Go on in the tab that runs the members, or close it and reload this one."
        } else {
            "Start again, or wipe the cluster under Data."
        };
        Status::Failed(format!("{}. {advice}", why.trim_end_matches(['.', '\n'])))
    }

    async fn prepare(self) -> Result<(), String> {
        let index = self.progress.try_with_untracked(|progress| progress.current_step);
        let step = index.and_then(|index| self.lesson.read_value().steps.get(index).cloned());
        let Some(step) = step else { return Ok(()) };
        self.order(Order::Heal).await?;
        if !step.preparations.is_empty() {
            self.order(Order::ResetFiles).await?;
        }
        self.order(Order::ReadKeys).await?;
        for preparation in &step.preparations {
            match preparation {
                Preparation::Run(line) => {
                    self.order(Order::Run(self.facts().fill(line))).await?;
                    self.order(Order::ReadKeys).await?;
                }
                Preparation::Wait(condition) => {
                    let holds = || condition.holds(&Facts::default(), &self.facts());
                    wait_until("the step's data", || self.has_ended() || holds()).await?;
                }
                Preparation::Keep(name, fact) => {
                    let facts = self.facts();
                    self.keep(name, facts.get(&facts.fill(fact)));
                }
            }
        }
        self.order(Order::Arrange(self.facts().fill(&step.cluster))).await.map(drop)
    }

    /// Asks the cluster what a task's check needs to know. `None` if the task was left meanwhile.
    pub(crate) async fn check(self) -> Option<Vec<Mark>> {
        let asks = self.lesson.try_with_value(|lesson| lesson.steps[0].asks.clone())?;
        for (name, line) in asks {
            let output = self.order(Order::Run(self.facts().fill(&line))).await;
            self.keep(&name, output.as_deref().map_or("failed", str::trim));
        }
        (!self.has_ended()).then(|| untrack(|| self.with(LessonProgress::marks)))
    }

    /// A lesson that was left must not change the cluster of the next one.
    async fn order(self, order: Order) -> Result<String, String> {
        if self.has_ended() {
            return Err("the lesson was closed".into());
        }
        self.lessons.order(order).await
    }

    fn has_ended(self) -> bool {
        self.status.is_disposed()
    }

    fn facts(self) -> Facts {
        let facts = self.lessons.facts.get_untracked();
        self.progress.try_with_untracked(|progress| progress.with_saved(&facts)).unwrap_or(facts)
    }

    pub(crate) fn keep(self, name: &str, value: &str) {
        self.progress.try_update(|progress| progress.keep(name, value));
    }
}
