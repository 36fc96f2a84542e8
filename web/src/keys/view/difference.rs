//! Shows the difference between two values.

use api::Bytes;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::browser::objects;
use crate::keys::rules::diff::{Line, diff};
use crate::keys::rules::kube;
use crate::reactive::effect;

/// A line diff of two values. `old` and `new` label removed and added lines for screen readers.
#[component]
pub(crate) fn Difference(
    #[prop(into)] values: Signal<Option<(Bytes, Bytes)>>,
    old: &'static str,
    new: &'static str,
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
    let draw = move |line: Line| {
        let (class, mark, text) = match line {
            Line::Same(text) => ("same", "", text),
            Line::Old(text) => ("old", old, text),
            Line::New(text) => ("new", new, text),
            Line::Collapsed(count) => ("equal", "", format!("{count} equal lines")),
        };
        let mark = (!mark.is_empty()).then(|| view! { <span class="unseen">{mark}": "</span> });
        view! { <div class=class>{mark}{text}</div> }
    };
    view! {
        <div class="difference mono">
            {move || {
                shown.get().map(|(old, new)| diff(&old, &new).into_iter().map(draw).collect_view())
            }}
        </div>
    }
}
