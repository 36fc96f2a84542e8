//! A collapsible section.

use leptos::prelude::*;

/// A button that opens the content below it. The content is created when it is first needed.
#[component]
pub(crate) fn Fold(name: &'static str, children: ChildrenFn) -> impl IntoView {
    let open = RwSignal::new(false);
    let children = StoredValue::new(children);
    view! {
        <div class="fold" data-fold=name>
            <button
                type="button"
                aria-expanded=move || open.get().to_string()
                on:click=move |_| open.update(|open| *open = !*open)
            >
                {name}
            </button>
            <Show when=move || open.get()>
                <div class="inside">{(*children.read_value())()}</div>
            </Show>
        </div>
    }
}
