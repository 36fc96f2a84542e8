//! Shows the difference between two values.

use api::Bytes;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::browser::objects;
use crate::keys::rules::diff;
use crate::keys::rules::kube;
use crate::reactive::effect;

/// Two values side by side, under the labels `old` and `new`, with their differences marked.
#[component]
pub(crate) fn Difference(
    #[prop(into)] values: Signal<Option<(Bytes, Bytes)>>,
    #[prop(into)] old: Signal<String>,
    #[prop(into)] new: Signal<String>,
) -> impl IntoView {
    let shown = RwSignal::new(None);
    effect(move || {
        let stored = values.get();
        let is_objects =
            |(old, new): &(Bytes, Bytes)| kube::is_protobuf(old) && kube::is_protobuf(new);
        let Some((old, new)) = stored.clone().filter(is_objects) else { return shown.set(stored) };
        shown.set(None);
        spawn_local(async move {
            // Objects of Kubernetes are compared as they are shown, unless that hides the
            // difference.
            let texts = objects::read(b"", &old, 0).await.zip(objects::read(b"", &new, 0).await);
            let texts =
                texts.filter(|(old, new)| old != new).map(|(old, new)| (old.into(), new.into()));
            if values.try_get_untracked().as_ref() == Some(&stored) {
                shown.try_set(texts.or(stored));
            }
        });
    });
    let rows = move || {
        shown.get().map_or_else(String::new, |(old, new)| diff::html(&diff::diff(&old, &new)))
    };
    let is_equal = move || values.get().is_some_and(|(old, new)| old == new);
    view! {
        <div class="difference" tabindex="0">
            <table>
                <thead><tr><th>{move || old.get()}</th><th>{move || new.get()}</th></tr></thead>
                <tbody inner_html=rows></tbody>
            </table>
            <p class="soft" hidden=move || !is_equal()>"The values are equal."</p>
        </div>
    }
}
