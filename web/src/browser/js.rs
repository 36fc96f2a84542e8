//! Plain JavaScript objects.

use js_sys::{Function, Object, Reflect};
use wasm_bindgen::{JsCast, JsValue};

pub(crate) fn object(properties: &[(&str, JsValue)]) -> JsValue {
    let object = Object::new();
    assign(&object, properties);
    object.into()
}

/// Sets properties of a plain object.
pub(crate) fn assign(object: &JsValue, properties: &[(&str, JsValue)]) {
    for (name, value) in properties {
        // Setting a property of a plain object cannot fail.
        let _ = Reflect::set(object, &(*name).into(), value);
    }
}

/// The value of a property; `undefined` if it does not exist.
pub(crate) fn get(object: &JsValue, name: &str) -> JsValue {
    Reflect::get(object, &name.into()).unwrap_or(JsValue::UNDEFINED)
}

/// Calls a method that returns nothing, and does not throw.
pub(crate) fn call(object: &JsValue, method: &str, argument: &JsValue) {
    let _ = get(object, method).unchecked_into::<Function>().call1(object, argument);
}

pub(crate) fn get_string(object: &JsValue, name: &str) -> Option<String> {
    get(object, name).as_string()
}

pub(crate) fn error_text(error: &JsValue) -> String {
    get_string(error, "message").unwrap_or_else(|| format!("{error:?}"))
}

/// Sends an event to the window, which cannot fail.
pub(crate) fn announce(name: &str) {
    let _ = web_sys::Event::new(name).map(|event| leptos::prelude::window().dispatch_event(&event));
}
