//! A text field with its label, in a row of the panel *Data*.

use leptos::prelude::*;

#[component]
pub(crate) fn Field(
    label: &'static str,
    placeholder: &'static str,
    value: RwSignal<String>,
) -> impl IntoView {
    view! {
        <label class="deed-name">
            {label}
            <input class="mono" type="text" autocomplete="off" spellcheck="false"
                autocapitalize="off" placeholder=placeholder bind:value=value/>
        </label>
    }
}
