//! The buttons and messages of the section. Their closures are boxed, so that each kind is compiled
//! once.

use std::sync::Arc;

use leptos::prelude::*;

use crate::keys::state::editor::{Editor, Pane};
use crate::reactive::Show;
use crate::shared::view::focus;

type Shared<T> = Arc<dyn Fn() -> T + Send + Sync>;

pub(crate) fn button(
    name: &'static str,
    class: &'static str,
    run: impl Fn() + Send + Sync + 'static,
) -> AnyView {
    boxed_button(name, class, None, Arc::new(run))
}

/// A button that exists only while a condition holds.
pub(crate) fn button_if(
    when: impl Fn() -> bool + Send + Sync + 'static,
    name: &'static str,
    class: &'static str,
    run: impl Fn() + Send + Sync + 'static,
) -> AnyView {
    boxed_button_if(Arc::new(when), name, class, Arc::new(run))
}

/// A button that shows whether it is on.
pub(crate) fn toggle(
    is_on: impl Fn() -> bool + Send + Sync + 'static,
    name: &'static str,
    class: &'static str,
    run: impl Fn() + Send + Sync + 'static,
) -> AnyView {
    boxed_button(name, class, Some(Arc::new(is_on)), Arc::new(run))
}

/// A message that takes no room while it is empty. `field` names it for tests.
pub(crate) fn message(
    field: &'static str,
    class: &'static str,
    text: impl Fn() -> Option<String> + Send + Sync + 'static,
) -> AnyView {
    boxed_message(field, class, Arc::new(text))
}

/// The button that leads from a pane back to the tree.
pub(crate) fn back(editor: Editor) -> AnyView {
    button("Back", "icon back", move || leave(editor))
}

pub(crate) fn leave(editor: Editor) {
    editor.pane.set(Pane::Tree);
    focus::move_after_render(&[".deleted-keys", "#rows"]);
}

fn boxed_button(
    name: &'static str,
    class: &'static str,
    is_on: Option<Shared<bool>>,
    run: Shared<()>,
) -> AnyView {
    let is_pressed = move || is_on.as_ref().map(|is_on| is_on().to_string());
    view! {
        <button type="button" class=class aria-pressed=is_pressed on:click=move |_| run()>
            <span>{name}</span>
        </button>
    }
    .into_any()
}

fn boxed_button_if(
    when: Shared<bool>,
    name: &'static str,
    class: &'static str,
    run: Shared<()>,
) -> AnyView {
    view! { <Show when=move || when()>{boxed_button(name, class, None, run.clone())}</Show> }
        .into_any()
}

fn boxed_message(
    field: &'static str,
    class: &'static str,
    text: Shared<Option<String>>,
) -> AnyView {
    let role = if class.contains("error") { "alert" } else { "status" };
    view! { <p class=class role=role data-field=field>{move || text()}</p> }.into_any()
}
