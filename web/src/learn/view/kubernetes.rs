//! The place of the model of Kubernetes, above the members in the drawing. The model is loaded when
//! a lesson needs it, and runs only on the practice cluster.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::MessagePort;

use crate::browser::{js, script, visit};
use crate::learn::view::course::Lessons;
use crate::page::state::ports::Ports;
use crate::page::view::context::{connection, page};
use crate::reactive::{effect, memo};

const SCRIPT: &str = "assets/kubernetes.js";

#[component]
pub(crate) fn Kubernetes(lessons: Lessons) -> impl IntoView {
    let (page, node) = (page(), NodeRef::<html::Div>::new());
    let ports = Ports::new(page, connection().unobserved());
    let serve = Closure::<dyn Fn(MessagePort)>::new(move |port| ports.serve(port)).into_js_value();
    let tell = Closure::<dyn Fn(String)>::new(move |facts: String| {
        page.lesson_facts.set_of_model(&facts);
    });
    let tell = tell.into_js_value();
    let is_needed = memo(move || {
        visit::is_practice() && lessons.lesson().is_some_and(|lesson| lesson.needs_kubernetes)
    });
    let was_started = StoredValue::new(false);
    let stop = move || {
        if was_started.get_value() {
            spawn_local(async { drop(script::call(SCRIPT, "stop", JsValue::NULL).await) });
        }
    };
    on_cleanup(stop);
    effect(move || {
        lessons.begun.track();
        let Some(element) = node.get().filter(|_| is_needed.get()) else { return stop() };
        was_started.set_value(true);
        let parts =
            [("element", element.clone().into()), ("serve", serve.clone()), ("tell", tell.clone())];
        spawn_local(async move {
            if script::call(SCRIPT, "start", js::object(&parts)).await.is_err() {
                element.set_inner_text("The model could not be loaded. Reload the page.");
            }
        });
    });
    view! { <div class="kubernetes" node_ref=node></div> }
}
