//! Runs one change of the cluster at a time, after the user has read what it means.

use std::pin::Pin;
use std::rc::Rc;

use api::Result;
use kvorum_web::parts::{follow, move_focus_after_render};
use kvorum_web::shared::rules::progress::Progress;
use leptos::prelude::*;

use crate::page::{PageHandle, explain};

const IMPOSSIBLE: &str =
    "The cluster has changed since you chose this, and it is not possible now.";
const SKIPPED: &str =
    "Your last change was not sent, because the one before it had no answer yet. Make it again.";

/// What a change would do now; `None` if it is no longer possible.
type Consequences = Rc<dyn Fn() -> Option<String>>;
type Work = Rc<dyn Fn() -> Pin<Box<dyn Future<Output = Result<String>>>>>;

/// The change that waits for its confirmation, and the outcome of the last one.
#[derive(Clone, Copy)]
pub(crate) struct Actions {
    page: PageHandle,
    /// The consequences, the label of the button, and the work.
    asked: RwSignal<Option<(Consequences, String, Work)>, LocalStorage>,
    progress: RwSignal<Progress>,
    /// Whether the user has asked for a change while the last one was running.
    has_skipped: RwSignal<bool>,
    /// Notified after each change, even a failed one.
    pub(crate) ended: Trigger,
}

impl Actions {
    pub(crate) fn new(page: PageHandle) -> Self {
        let (asked, progress) = (RwSignal::new_local(None), RwSignal::new(Progress::Idle));
        let has_skipped = RwSignal::new(false);
        // A question or a refusal from before the login does not hold after it.
        let user = Memo::new(move |_| page.subject.get().user);
        Effect::new(move |_| {
            follow(user);
            asked.set(None);
            progress.set(Progress::Idle);
            has_skipped.set(false);
        });
        Self { page, asked, progress, has_skipped, ended: Trigger::new() }
    }

    /// Lets a change begin, unless another is running. The user is told then, because the outcome
    /// of that one would pass for this one's.
    fn admit(self) -> bool {
        let is_busy = self.progress.read_untracked().is_busy();
        self.has_skipped.set(is_busy);
        !is_busy
    }

    fn error(self) -> String {
        let skipped = self.has_skipped.get().then(|| SKIPPED.to_owned());
        Vec::from_iter(self.progress.with(Progress::failed).into_iter().chain(skipped)).join(" ")
    }

    /// Asks before `work` runs. That returns the text of its success. The question follows the
    /// signals that `consequences` reads, because the cluster may change while it is open.
    pub(crate) fn ask<F: Future<Output = Result<String>> + 'static>(
        self,
        consequences: impl Fn() -> Option<String> + 'static,
        label: String,
        work: impl Fn() -> F + 'static,
    ) {
        if self.admit() {
            self.progress.set(Progress::Idle);
            let work: Work = Rc::new(move || Box::pin(work()));
            self.asked.set(Some((Rc::new(consequences), label, work)));
            move_focus_after_render(&["[data-section]:not([hidden]) .question"]);
        }
    }

    pub(crate) fn run(self, work: impl Future<Output = Result<String>> + 'static) {
        if !self.admit() {
            return;
        }
        self.asked.set(None);
        self.progress.set(Progress::Busy("Waiting for the cluster…".into()));
        self.page.spawn(async move {
            self.progress.set(match work.await {
                Ok(text) => Progress::Done(text),
                Err(error @ api::Error::Unhealthy) => Progress::Failed(format!(
                    "Refused ({error}): this change is not safe while members are down. Start or \
                     remove those first. A member that has just connected counts after five \
                     seconds."
                )),
                Err(error) if error.may_have_been_applied() => {
                    Progress::Unknown(explain(&error) + " It may still take effect.")
                }
                Err(error) => Progress::Failed(explain(&error)),
            });
            self.ended.notify();
        });
    }
}

#[component]
pub(crate) fn Outcome(actions: Actions) -> impl IntoView {
    let consequences = move || actions.asked.get().and_then(|(consequences, ..)| consequences());
    let question = move || {
        let (_, label, _) = actions.asked.get()?;
        let confirm = move |_| {
            if let Some((_, _, work)) = actions.asked.get_untracked() {
                actions.run(work());
            }
        };
        Some(view! {
            <div class="question notice" role="group" tabindex="-1" aria-label=label.clone()>
                <p>{move || consequences().unwrap_or_else(|| IMPOSSIBLE.into())}</p>
                <div class="actions">
                    <button type="button" on:click=move |_| actions.asked.set(None)>
                        "Cancel"
                    </button>
                    <button type="button" class="danger" disabled=move || consequences().is_none()
                        on:click=confirm>{label.clone()}</button>
                </div>
            </div>
        })
    };
    view! {
        <div class="action">
            {question}
            <p class="said" role="status"
                class:in-doubt=move || actions.progress.with(Progress::is_unknown)>
                {move || actions.progress.with(Progress::text)}
            </p>
            <p class="error" role="alert">{move || actions.error()}</p>
        </div>
    }
}
