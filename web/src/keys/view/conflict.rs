//! Another client's version of the open key: the note that there is one, and the two side by side.

use leptos::prelude::*;

use crate::keys::state::write::{Conflict, Source};
use crate::keys::view::controls::{button, button_if, message};
use crate::keys::view::difference::Difference;
use crate::keys::view::panel::workbench;
use crate::reactive::{Show, memo};
use crate::shared::view::focus;

/// Says that the cluster has a newer version than the fields are based on.
#[component]
pub(crate) fn NewerVersion() -> impl IntoView {
    let editor = workbench().editor;
    let newer = memo(move || {
        // The watch may report the user's own put before its answer arrives.
        let is_busy =
            editor.report.outcome.read().as_ref().is_some_and(|it| it.pending().is_some());
        let basis =
            editor.basis_of_name().filter(|_| !is_busy && editor.conflict.read().is_none())?;
        basis.newer().cloned()
    });
    let text = move || {
        newer.get().map(|kv| match kv.version {
            0 => "This key was deleted meanwhile. Your text is kept.".into(),
            _ => format!(
                "A newer version exists, from revision {}. Your text is kept.",
                kv.mod_revision
            ),
        })
    };
    let exists = move || newer.read().as_ref().is_some_and(|kv| kv.version > 0);
    view! {
        <div class="strip warns newer" class:none=move || newer.read().is_none()>
            {message("newer", "", text)}
            {button_if(exists, "Compare", "", move || editor.compare())}
            {button_if(exists, "Load it", "", move || {
                if editor.may_discard() {
                    editor.take_theirs();
                }
            })}
        </div>
    }
}

/// The user's value and the one that is in its way.
#[component]
pub(crate) fn Sides() -> impl IntoView {
    let editor = workbench().editor;
    let conflict = editor.conflict;
    if focus::is_within_or_lost(".keys") {
        focus::move_after_render(&[".foot .cancel"]);
    }
    let text = move || {
        let Conflict { yours, theirs } = conflict.get()?;
        let cause: String = match (yours.seen.version, theirs.version, theirs.mod_revision) {
            (_, 0, _) => "This key was deleted meanwhile.".into(),
            (0, _, at) => format!("This key exists already, with a value from revision {at}."),
            (_, _, at) => {
                format!("This key was changed at revision {at}, after you had opened or copied it.")
            }
        };
        let expires = theirs.lease != 0 && yours.expiry.keeps(&theirs);
        Some(cause + if expires { " It expires, even if you overwrite it." } else { "" })
    };
    let values = Signal::derive(move || conflict.get().map(|it| (it.theirs.value, it.yours.value)));
    let theirs = Signal::derive(move || match conflict.get().map(|it| it.theirs) {
        Some(kv) if kv.version > 0 => format!("Theirs, from revision {}", kv.mod_revision),
        _ => "Theirs: deleted".into(),
    });
    view! {
        <div class="sides" data-field="conflict" on:copy=move |_| editor.note_copy()>
            {message("cause", "strip warns", text)}
            <Difference values old=theirs new="Yours"/>
        </div>
    }
}

/// The ways out of a conflict.
#[component]
pub(crate) fn Choices() -> impl IntoView {
    let editor = workbench().editor;
    let holds =
        move |test: fn(&Conflict) -> bool| editor.conflict.read().as_ref().is_some_and(test);
    let is_edit = move || holds(|it| matches!(it.yours.source, Source::Fields(_)));
    let exists = move || holds(|it| it.theirs.version > 0);
    let cancel = move || {
        editor.conflict.set(None);
        focus::move_after_render(&["#put-back", "#value"]);
    };
    view! {
        <Show when=is_edit fallback=move || button("Cancel", "cancel", cancel)>
            {button("Keep editing", "cancel", cancel)}
            {button_if(exists, "Use theirs", "", move || editor.take_theirs())}
        </Show>
        {button_if(exists, "Overwrite theirs", "danger", move || editor.overwrite())}
        {button_if(move || !exists(), "Put it again", "danger", move || editor.overwrite())}
    }
}
