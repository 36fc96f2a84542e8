//! The buttons in the notice about NOSPACE that help to free space.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::focus;
use super::progress::{ProgressButton, ProgressLines};
use crate::page::{Compact, Disarm, Page};
use crate::rules::progress::Progress;

/// The steps that clear NOSPACE after keys were deleted. Copies share the same state.
#[derive(Clone, Copy)]
pub(super) struct Remedy {
    compact: Compact,
    disarm: Disarm,
}

impl Remedy {
    pub(super) fn new(page: Page) -> Self {
        Self { compact: Compact::new(page), disarm: Disarm::new(page) }
    }

    /// Clears the results of the previous steps, for a new alarm.
    pub(super) fn begin(self) {
        for progress in [self.compact.progress, self.disarm.progress] {
            if !progress.with_untracked(Progress::is_busy) {
                progress.set(Progress::Idle);
            }
        }
    }
}

#[component]
pub(super) fn Remedies() -> impl IntoView {
    let Remedy { compact, disarm } = expect_context::<Remedy>();
    let start_disarm = move || {
        spawn_local(async move {
            disarm.start().await;
            // The button disappears together with the alarm.
            focus::restore_after_render(&["#members"]);
        });
    };
    view! {
        <div class="actions">
            <ProgressButton progress=compact.progress name="Compact" start=move || compact.start()/>
            <ProgressButton progress=disarm.progress name="Disarm" start=start_disarm/>
        </div>
        <ProgressLines progress=compact.progress/>
        <ProgressLines progress=disarm.progress/>
    }
}
