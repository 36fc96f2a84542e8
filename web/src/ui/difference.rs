//! Shows the difference between two values.

use api::Bytes;
use leptos::prelude::*;

use crate::rules::diff::{Line, diff};

/// A line diff of two values. `old` and `new` label removed and added lines for screen readers.
#[component]
pub(super) fn Difference(
    #[prop(into)] values: Signal<Option<(Bytes, Bytes)>>,
    old: &'static str,
    new: &'static str,
) -> impl IntoView {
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
                values.get().map(|(old, new)| diff(&old, &new).into_iter().map(draw).collect_view())
            }}
        </div>
    }
}
