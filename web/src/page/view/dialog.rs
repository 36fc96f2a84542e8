//! The confirmation before the cluster's name is given to another cluster.

use api::kv::{RangeRequest, RangeResponse};
use api::session::{Request, Response};
use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::spawn_local;

use crate::page::Page;
use crate::page::rules::rebind::{self, Rebind};
use crate::page::state::connection::{Connection, TIMEOUTS};
use crate::page::view::context::{connection, page};
use crate::shared::rules::progress::Progress;
use crate::shared::rules::text;
use crate::shared::view::focus;

/// A handle that opens the confirmation dialog.
#[derive(Clone, Copy, Default)]
pub(crate) struct RebindPrompt {
    asked: RwSignal<Option<Rebind>>,
    /// A sentence about the data that a restore has prepared.
    prepared: RwSignal<Option<String>>,
    /// The number of restores that have succeeded.
    pub(crate) restores: RwSignal<u32>,
}

impl RebindPrompt {
    pub(crate) fn ask(self, action: Rebind) {
        self.asked.set(Some(action));
    }

    /// Prepares a restore (see [`Page::prepare_restore`]), and then asks for its confirmation.
    pub(crate) fn restore(self, page: Page, source: JsValue, progress: RwSignal<Progress>) {
        if progress.with_untracked(Progress::is_busy) {
            return;
        }
        progress.set(Progress::Busy("Reading…".into()));
        spawn_local(async move {
            let prepared = page.prepare_restore(source, progress).await;
            progress.try_set(match prepared {
                Ok(None) => Progress::Idle,
                // The user has logged out meanwhile.
                Ok(_) if progress.is_disposed() => return page.cancel_restore().await,
                Ok(summary) => {
                    self.prepared.set(summary);
                    self.ask(Rebind::Restore);
                    Progress::Idle
                }
                Err(why) => Progress::Failed(text::sentence(&why)),
            });
        });
    }
}

#[component]
pub(crate) fn RebindDialog() -> impl IntoView {
    let (page, connection) = (page(), connection());
    let cluster = StoredValue::new(page.address().cluster);
    let RebindPrompt { asked, prepared, restores } = expect_context();
    let action = Memo::new(move |before: Option<&Rebind>| {
        asked.get().or(before.copied()).unwrap_or_default()
    });
    let dialog = NodeRef::<html::Dialog>::new();
    let (busy, set_busy) = signal(false);
    let (error, set_error) = signal(None::<String>);
    let key_count = RwSignal::new(None::<i64>);
    Effect::new(move |_| {
        if let (true, Some(dialog)) = (asked.get().is_some(), dialog.get_untracked()) {
            set_error.set(None);
            count_keys(connection, key_count);
            // This fails only if the dialog is already open.
            let _ = dialog.show_modal();
        }
    });
    let close = move || {
        if let Some(dialog) = dialog.get_untracked() {
            dialog.close();
        }
    };
    let discard = move || {
        if !busy.get_untracked() && prepared.try_update(Option::take).flatten().is_some() {
            spawn_local(page.cancel_restore());
        }
    };
    let start = move |_| {
        set_busy.set(true);
        set_error.set(None);
        let action = action.get_untracked();
        spawn_local(async move {
            match page.rebind(action).await {
                _ if connection.has_ended() => return,
                Ok(()) => {
                    restores.update(|count| *count += u32::from(action == Rebind::Restore));
                    if let (Rebind::Restore, Ok(event)) = (action, web_sys::Event::new("restored"))
                    {
                        // This is for the editor of etcd's manifest, and cannot fail.
                        let _ = window().dispatch_event(&event);
                    }
                    close();
                    // Restore the focus, because the button that opened the dialog may be gone now.
                    focus::restore_after_render(&["#members"]);
                }
                Err(why) => set_error.set(Some(why)),
            }
            set_busy.set(false);
            // The dialog may have been closed meanwhile.
            if asked.get_untracked().is_none() {
                discard();
            }
        });
    };
    let text = move || rebind::consequences(action.get(), &cluster.read_value(), key_count.get());
    view! {
        <dialog
            node_ref=dialog
            aria-labelledby="question-title"
            on:close=move |_| {
                asked.set(None);
                discard();
            }
        >
            <h2 id="question-title">{move || rebind::question(action.get())}</h2>
            <p data-field="prepared">{move || prepared.get()}</p>
            <p data-field="consequences">{text}</p>
            <p class="error" role="alert">{move || error.get()}</p>
            <div class="actions">
                <button type="button" autofocus on:click=move |_| close()>"Cancel"</button>
                <button type="button" class="danger" disabled=move || busy.get() on:click=start>
                    {move || rebind::button_label(action.get())}
                </button>
            </div>
        </dialog>
    }
}

/// Counts the keys that would be lost, if a member can answer.
fn count_keys(connection: Connection, key_count: RwSignal<Option<i64>>) {
    key_count.set(None);
    let all = RangeRequest {
        key: [0].as_slice().into(),
        range_end: [0].as_slice().into(),
        count_only: true,
        serializable: true,
        ..RangeRequest::default()
    };
    connection.call(&Request::Range(all), TIMEOUTS, move |answer| {
        if let Ok(Response::Range(RangeResponse { count, .. })) = answer.result {
            key_count.set(Some(count));
        }
    });
}
