//! The *Compact* and *Disarm* buttons in the notice about a NOSPACE alarm.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::data::CompactButton;
use super::focus;
use super::progress::{ProgressButton, ProgressLines};
use crate::page::{Compact, Disarm, Page};
use crate::rules::progress::Progress;

/// The two actions that clear a NOSPACE alarm once the user has deleted keys. Copies share the same
/// state.
#[derive(Clone, Copy)]
pub(super) struct NoSpaceActions {
    compact: Compact,
    disarm: Disarm,
}

impl NoSpaceActions {
    pub(super) fn new(page: Page) -> Self {
        Self {
            compact: Compact::new(page.connection, page.alarms),
            disarm: Disarm::new(page.alarms),
        }
    }

    /// Clears the results shown for an earlier alarm. Actions that still run are left alone.
    pub(super) fn clear_results(self) {
        for progress in [self.compact.progress, self.disarm.progress] {
            if !progress.with_untracked(Progress::is_busy) {
                progress.set(Progress::Idle);
            }
        }
    }
}

#[component]
pub(super) fn NoSpaceButtons() -> impl IntoView {
    let NoSpaceActions { compact, disarm } = expect_context::<NoSpaceActions>();
    let start_disarm = move || {
        spawn_local(async move {
            disarm.start().await;
            // Move the focus, because the Disarm button disappears with the notice.
            focus::restore_after_render(&["#members"]);
        });
    };
    view! {
        <div class="actions">
            <CompactButton compact/>
            <ProgressButton progress=disarm.progress name="Disarm" start=start_disarm/>
        </div>
        <ProgressLines progress=compact.progress/>
        <ProgressLines progress=disarm.progress/>
    }
}
