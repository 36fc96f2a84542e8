//! The question before the page writes the key of an object of Kubernetes.

use leptos::prelude::*;

use crate::keys::rules::kube;
use crate::reactive::Show;
use crate::shared::view::focus;

/// Explains what writing an object's key does, and asks whether to do it.
#[component]
pub(crate) fn RawKeyQuestion(
    is_asked: RwSignal<bool>,
    /// What is known about the objects in question.
    #[prop(into)]
    lead: Signal<&'static str>,
    /// The name of the button that calls `write`.
    name: &'static str,
    write: Callback<()>,
    /// The selector of the button that has raised the question, and gets the focus back.
    opener: &'static str,
) -> impl IntoView {
    let close = move || {
        is_asked.set(false);
        focus::move_to(opener);
    };
    view! {
        <Show when=move || is_asked.get()>
            <div class="conflict" role="alert" data-field="raw-key">
                <p>
                    <strong>{move || lead.get()}</strong>
                    " Nothing was written yet. " {kube::RAW_WRITE}
                    " “YAML to apply” with kubectl apply avoids all that."
                </p>
                <div class="actions">
                    <button type="button" on:click=move |_| close()>"Cancel"</button>
                    <button type="button" class="danger" on:click=move |_| {
                        write.run(());
                        close();
                    }>{name}</button>
                </div>
            </div>
        </Show>
    }
}
