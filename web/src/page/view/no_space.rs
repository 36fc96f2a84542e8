//! The *Compact* and *Disarm* buttons in the notice about a NOSPACE alarm.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::data::state::compact::Compact;
use crate::data::view::panel::CompactButton;
use crate::page::Page;
use crate::page::state::alarms::Disarm;
use crate::shared::rules::progress::Progress;
use crate::shared::view::focus;
use crate::shared::view::progress::{ProgressButton, ProgressLines};

/// The two actions that clear a NOSPACE alarm once the user has deleted keys. Copies share the same
/// state.
#[derive(Clone, Copy)]
pub(crate) struct NoSpaceActions {
    compact: Compact,
    disarm: Disarm,
}

impl NoSpaceActions {
    pub(crate) fn new(page: Page) -> Self {
        Self {
            compact: Compact::new(page.connection, page.alarms),
            disarm: Disarm::new(page.alarms),
        }
    }

    /// Clears the results shown for an earlier alarm. Actions that still run are left alone.
    pub(crate) fn clear_results(self) {
        for progress in [self.compact.progress, self.disarm.progress] {
            if !progress.with_untracked(Progress::is_busy) {
                progress.set(Progress::Idle);
            }
        }
    }
}

#[component]
pub(crate) fn NoSpaceButtons() -> impl IntoView {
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
