//! Terms with an explanation from the glossary.

use leptos::prelude::*;

use crate::learn::rules::glossary;

/// A term in a text. A click or the focus shows its explanation. A term that is not in the glossary
/// is plain text.
#[component]
pub(crate) fn Word(
    /// The term in the glossary.
    word: String,
    /// The displayed text.
    written: String,
) -> impl IntoView {
    match glossary::meaning(&word) {
        None => written.into_any(),
        // The style sheet shows the explanation while the button has the focus. Safari focuses
        // clicked buttons only if they have a tabindex.
        Some(meaning) => view! {
            <span class="word">
                <span role="button" tabindex="0">{written}</span>
                <span class="meaning" role="note">{meaning}</span>
            </span>
        }
        .into_any(),
    }
}
