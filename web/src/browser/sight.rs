//! Whether the user can see an element.

use js_sys::{Array, Function, Reflect};
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use web_sys::Element;

use super::js;

/// Keeps `is_in_view` up to date until the current component is removed. An element is out of view
/// if it is not displayed, or scrolled away.
pub(crate) fn observe(element: &Element, is_in_view: RwSignal<bool>) {
    let on_change = Closure::<dyn Fn(Array)>::new(move |entries: Array| {
        is_in_view.try_set(js::get(&entries.at(-1), "isIntersecting").is_truthy());
    });
    let class: Function = js::get(&window(), "IntersectionObserver").unchecked_into();
    let Ok(observer) = Reflect::construct(&class, &Array::of1(&on_change.into_js_value())) else {
        return is_in_view.set(true);
    };
    js::call(&observer, "observe", element);
    let observer = StoredValue::new_local(observer);
    on_cleanup(move || {
        observer.try_with_value(|observer| js::call(observer, "disconnect", &JsValue::UNDEFINED));
    });
}

/// Scrolls as little as is needed to show an element, after the next update of the page.
pub(crate) fn reveal_after_render(selector: &'static str) {
    let reveal = move || {
        if let Some(element) = document().query_selector(selector).ok().flatten() {
            js::call(&element, "scrollIntoView", &js::object(&[("block", "nearest".into())]));
        }
    };
    set_timeout(reveal, std::time::Duration::ZERO);
}
