//! The confirmation before the cluster's name is given to another cluster.

use api::kv::{RangeRequest, RangeResponse};
use api::session::{Request, Response};
use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::spawn_local;

use crate::browser::js::announce;
use crate::browser::visit;
use crate::page::Page;
use crate::page::rules::rebind::{self, Rebind};
use crate::page::state::connection::{Connection, TIMEOUTS};
use crate::page::view::context::{connection, page};
use crate::reactive::effect;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::text;
use crate::shared::view::focus;

/// A handle that opens the confirmation dialog.
#[derive(Clone, Copy, Default)]
pub(crate) struct RebindPrompt {
    asked: RwSignal<Option<Rebind>>,
    /// A sentence about the data that a restore has prepared.
    prepared: RwSignal<Option<String>>,
    /// The lines that say when the prepared restore has finished.
    outcome: StoredValue<Option<RwSignal<Progress>>>,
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
        self.outcome.set_value(Some(progress));
        spawn_local(self.run_restore(page, source, progress, true));
    }

    /// Restores for a changed manifest. The practice cluster needs no confirmation.
    pub(crate) fn restore_for_kubelet(
        self,
        page: Page,
        source: JsValue,
        progress: RwSignal<Progress>,
    ) {
        // The manifest's editor says itself how the restore has ended.
        self.outcome.set_value(None);
        spawn_local(async move {
            self.run_restore(page, source, progress, !visit::is_practice()).await;
            announce("restore-ended");
        });
    }

    async fn run_restore(
        self,
        page: Page,
        source: JsValue,
        progress: RwSignal<Progress>,
        asks: bool,
    ) {
        progress.set(Progress::Busy("Reading…".into()));
        // An unanswered question beside the terminal gives way to the newer restore.
        if self.prepared.try_update(Option::take).flatten().is_some() {
            self.asked.set(None);
            page.cancel_restore().await;
        }
        let result = match page.prepare_restore(source, progress).await {
            Ok(None) => Ok(()),
            // The user has logged out meanwhile.
            Ok(_) if progress.is_disposed() => return page.cancel_restore().await,
            Ok(summary) if asks => {
                self.prepared.set(summary);
                self.ask(Rebind::Restore);
                Ok(())
            }
            Ok(_) => {
                progress.set(Progress::Busy("etcd is starting from the restored data…".into()));
                let result = page.rebind(Rebind::Restore).await;
                match result {
                    Ok(()) => self.count_restore(),
                    Err(_) => page.cancel_restore().await,
                }
                result
            }
            Err(why) => Err(why),
        };
        progress.try_set(
            result.err().map_or(Progress::Idle, |why| Progress::Failed(text::sentence(&why))),
        );
    }

    fn count_restore(self) {
        if let Some(outcome) = self.outcome.get_value() {
            let text = "The restore has finished, and the cluster runs on the restored data.";
            outcome.try_set(Progress::Done(text.into()));
        }
        self.restores.update(|count| *count += 1);
        announce("restored");
    }
}

#[component]
pub(crate) fn RebindDialog() -> impl IntoView {
    let (page, connection) = (page(), connection());
    let cluster = StoredValue::new(page.address().cluster);
    let prompt @ RebindPrompt { asked, prepared, .. } = expect_context();
    let action = Memo::new(move |before: Option<&Rebind>| {
        asked.get().or(before.copied()).unwrap_or_default()
    });
    let dialog = NodeRef::<html::Dialog>::new();
    let (busy, set_busy) = signal(false);
    let (error, set_error) = signal(None::<String>);
    let key_count = RwSignal::new(None::<i64>);
    effect(move || {
        let (is_asked, Some(dialog)) = (asked.get().is_some(), dialog.get_untracked()) else {
            return;
        };
        if !is_asked {
            return dialog.close();
        }
        set_error.set(None);
        count_keys(connection, key_count);
        if matches!(document().query_selector("kvorum-terminal:focus-within"), Ok(Some(_))) {
            // A modal dialog would take the keystrokes of the next command.
            dialog.set_open(true);
        } else {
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
        // No command may start another restore while this one runs.
        if let Some(dialog) = dialog.get_untracked().filter(|it| it.matches(":modal") == Ok(false))
        {
            dialog.set_open(false);
            let _ = dialog.show_modal();
        }
        spawn_local(async move {
            match page.rebind(action).await {
                _ if connection.has_ended() => return,
                Ok(()) => {
                    if action == Rebind::Restore {
                        prompt.count_restore();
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
            on:cancel=move |event: web_sys::Event| if busy.get() { event.prevent_default() }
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
                <button type="button" autofocus disabled=move || busy.get()
                    on:click=move |_| close()>"Cancel"</button>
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
