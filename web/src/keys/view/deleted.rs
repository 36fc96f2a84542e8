//! Shows which key was deleted, with a button that restores it.

use leptos::prelude::*;

use crate::keys::rules::kube;
use crate::keys::state::bulk_undo::{BulkChange, BulkUndo};
use crate::keys::state::deleted::Deleted;
use crate::keys::view::raw_key::RawKeyQuestion;
use crate::page::rules::outcome::Outcome;
use crate::page::view::waiting::Waiting;
use crate::reactive::{Show, effect, follow, memo};
use crate::shared::rules::{bytes, text};
use crate::shared::view::focus;
use crate::shared::view::progress::ProgressLines;

#[component]
pub(crate) fn Undo() -> impl IntoView {
    let deleted = expect_context::<Deleted>();
    let outcome = deleted.outcome;
    let pending =
        Signal::derive(move || outcome.with(|outcome| outcome.as_ref()?.pending().cloned()));
    let done = move || outcome.with(|outcome| outcome.as_ref().and_then(Outcome::done));
    let error = move || outcome.with(|outcome| outcome.as_ref()?.failed().map(ToOwned::to_owned));
    let last = memo(move || deleted.last());
    // Move the focus after a deletion, because the focused Delete button disappears.
    effect(move || {
        if deleted.count.get() > 0 && focus::is_within_or_lost(".editor") {
            focus::move_after_render(&["#undo", "#rows"]);
        }
    });
    // Move the focus when nothing is left to restore, because the Undo button disappears.
    Effect::new(move |before: Option<bool>| {
        let now = last.with(Option::is_some);
        if before == Some(true) && !now && focus::is_within_or_lost(".deleted") {
            focus::move_after_render(&["#rows"]);
        }
        now
    });
    let is_asked = RwSignal::new(false);
    // The question is about one key, and ends when another takes its place.
    effect(move || {
        follow(last);
        is_asked.set(false);
    });
    let undo_or_ask = move |_| match deleted.is_last_an_object() {
        true => is_asked.set(true),
        false => deleted.undo(),
    };
    let undo_label = move || {
        let key = last.get()?;
        Some(format!(" deleting “{}”", text::short(&bytes::readable_key(&key).text)))
    };
    view! {
        <Show when=move || outcome.with(Option::is_some)>
            <div class="deleted" data-field="deleted">
                <div class="outcome">
                    <Waiting pending/>
                    <p class="done" role="status">{done}</p>
                    <p class="error" role="alert">{error}</p>
                </div>
                <div class="actions">
                    <Show when=move || last.with(Option::is_some)>
                        <button id="undo" type="button" on:click=undo_or_ask>
                            "Undo"
                            {undo_label}
                        </button>
                    </Show>
                    <button type="button" class="quiet" on:click=move |_| {
                        deleted.dismiss();
                        focus::move_after_render(&["#rows"]);
                    }>"Dismiss"</button>
                </div>
                <RawKeyQuestion is_asked lead=kube::IF_TERMINATING name="Write the key anyway"
                    write=Callback::new(move |()| deleted.undo()) opener="#undo"/>
            </div>
        </Show>
    }
}

/// A button that undoes a change of many keys. Afterwards it disappears, and the focus moves to
/// `next`.
#[component]
pub(crate) fn UndoMany(undo: BulkUndo, next: &'static [&'static str]) -> impl IntoView {
    let has_change = memo(move || undo.change.with(Option::is_some));
    Effect::new(move |before: Option<bool>| {
        let now = has_change.get();
        if before == Some(true) && !now && focus::is_within_or_lost(".many") {
            focus::move_after_render(next);
        }
        now
    });
    view! {
        <Show when=move || has_change.get()>
            <span class="many">
                <button type="button" on:click=move |_| undo.undo(false)
                    aria-disabled=move || undo.progress.read().is_busy().to_string()>
                    "Undo " {move || undo.change.read().as_ref().map(BulkChange::describe)}
                </button>
            </span>
            <RawKeyQuestion is_asked=undo.is_asked lead=kube::IF_TERMINATING name="Undo it anyway"
                write=Callback::new(move |()| undo.undo(true)) opener=".many button"/>
        </Show>
        <ProgressLines progress=undo.progress/>
    }
}
