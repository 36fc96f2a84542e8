//! Runs one change of the cluster at a time, after the user has read what it means.

use std::pin::Pin;
use std::rc::Rc;

use api::{Code, Result};
use kvorum_web::parts::{follow, move_focus_after_render};
use kvorum_web::shared::rules::progress::Progress;
use leptos::prelude::*;

use crate::page::{PageHandle, explain};

type Work = Rc<dyn Fn() -> Pin<Box<dyn Future<Output = Result<String>>>>>;

/// The change that waits for its confirmation, and the outcome of the last one.
#[derive(Clone, Copy)]
pub(crate) struct Actions {
    page: PageHandle,
    /// The consequences, the label of the button, and the work.
    asked: RwSignal<Option<(String, String, Work)>, LocalStorage>,
    progress: RwSignal<Progress>,
    /// Notified after each change, even a failed one.
    pub(crate) ended: Trigger,
}

impl Actions {
    pub(crate) fn new(page: PageHandle) -> Self {
        let (asked, progress) = (RwSignal::new_local(None), RwSignal::new(Progress::Idle));
        // A question or a refusal from before the login does not hold after it.
        let user = Memo::new(move |_| page.subject.get().user);
        Effect::new(move |_| {
            follow(user);
            asked.set(None);
            progress.set(Progress::Idle);
        });
        Self { page, asked, progress, ended: Trigger::new() }
    }

    /// Asks before `work` runs. That returns the text of its success.
    pub(crate) fn ask<F: Future<Output = Result<String>> + 'static>(
        self,
        consequences: String,
        label: String,
        work: impl Fn() -> F + 'static,
    ) {
        if !self.progress.read_untracked().is_busy() {
            self.progress.set(Progress::Idle);
            self.asked.set(Some((consequences, label, Rc::new(move || Box::pin(work())))));
            move_focus_after_render(&["[data-section]:not([hidden]) .question"]);
        }
    }

    pub(crate) fn run(self, work: impl Future<Output = Result<String>> + 'static) {
        if self.progress.read_untracked().is_busy() {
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
                Err(error) if error.code() == Code::Unavailable => {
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
    let question = move || {
        let (consequences, label, _) = actions.asked.get()?;
        let confirm = move |_| {
            if let Some((_, _, work)) = actions.asked.get_untracked() {
                actions.run(work());
            }
        };
        Some(view! {
            <div class="question notice" role="group" tabindex="-1" aria-label=label.clone()>
                <p>{consequences}</p>
                <div class="actions">
                    <button type="button" on:click=move |_| actions.asked.set(None)>
                        "Cancel"
                    </button>
                    <button type="button" class="danger" on:click=confirm>{label.clone()}</button>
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
            <p class="error" role="alert">{move || actions.progress.with(Progress::failed)}</p>
        </div>
    }
}
