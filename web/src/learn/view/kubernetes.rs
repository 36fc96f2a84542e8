//! The place of the model of Kubernetes, above the members in the drawing. The model is loaded when
//! a lesson needs it, and runs only while all members are in this browser.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::MessagePort;

use crate::browser::{js, script, visit};
use crate::learn::rules::lesson::Lesson;
use crate::learn::view::course::Lessons;
use crate::page::state::ports::Ports;
use crate::page::view::context::{connection, page};

const SCRIPT: &str = "assets/kubernetes.js";

#[component]
pub(crate) fn Kubernetes(lessons: Lessons) -> impl IntoView {
    let (page, node) = (page(), NodeRef::<html::Div>::new());
    let ports = Ports::new(page, connection());
    let serve = Closure::<dyn Fn(MessagePort)>::new(move |port| ports.serve(port)).into_js_value();
    let tell = Closure::<dyn Fn(String)>::new(move |facts: String| {
        page.lesson_facts.set_of_model(&facts);
    });
    let tell = tell.into_js_value();
    let is_practice = visit::is_practice();
    let is_needed = Memo::new(move |_| {
        // Outside the practice cluster, a task is only a link.
        let runs = |lesson: Lesson| lesson.needs_kubernetes && (is_practice || !lesson.is_task);
        lessons.lesson().is_some_and(runs) && page.roster.is_proven_own()
    });
    let was_started = StoredValue::new(false);
    let stop = move || {
        if was_started.get_value() {
            spawn_local(async { drop(script::call(SCRIPT, "stop", JsValue::NULL).await) });
        }
    };
    on_cleanup(stop);
    Effect::new(move |_| {
        lessons.begun.track();
        let Some(element) = node.get().filter(|_| is_needed.get()) else { return stop() };
        was_started.set_value(true);
        let parts = [
            ("element", element.clone().into()),
            ("serve", serve.clone()),
            ("tell", tell.clone()),
            ("isPractice", is_practice.into()),
        ];
        spawn_local(async move {
            if script::call(SCRIPT, "start", js::object(&parts)).await.is_err() {
                element.set_inner_text("The model could not be loaded. Reload the page.");
            }
        });
    });
    view! { <div class="kubernetes" node_ref=node></div> }
}
