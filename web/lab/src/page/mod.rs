//! The page of the Lab: a simulated cluster whose time the user controls.

// `#[component]` makes the generated items public, even for a private function.
#![allow(unreachable_pub)]

mod actions;
mod client;
mod player;
mod share;
mod story;
mod transport;

use leptos::ev::{self, KeyboardEvent, MouseEvent};
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement};

use actions::Actions;
use client::Client;
use kvorum_web::learn::rules::lesson::Stage;
use kvorum_web::parts::{
    Diagram, LessonPanel, Lessons, Logo, NavLinks, Part, follow, keep_lesson_in_address,
};
use player::Player;
use share::{Share, SharedMoment};
use story::Story;
use transport::Transport;

/// Shows the Lab.
pub fn start() {
    std::panic::set_hook(Box::new(|panic| show_panic(&panic.to_string())));
    kvorum_web::remove_loading();
    mount_to_body(LabPage);
}

/// Shows why the Lab has stopped. This uses the DOM directly, because Leptos cannot be used after a
/// panic.
fn show_panic(error: &str) {
    let Some(main) = document().query_selector("main").ok().flatten() else { return };
    main.set_class_name("stopped");
    main.set_inner_html(
        "<section class=panel role=alert><h2>The Lab has stopped</h2><p></p><p><a \
         href='?lab'>Start a new cluster</a></p></section>",
    );
    if let Some(text) = main.query_selector("p").ok().flatten() {
        text.set_text_content(Some(error));
    }
}

/// The player that all components share, from Leptos's context.
fn player() -> Player {
    expect_context::<Player>()
}

/// The page of the Lab. The fragment of its URL is a script.
#[component]
fn LabPage() -> impl IntoView {
    let hash = move || {
        let hash = window().location().hash().unwrap_or_default();
        hash.trim_start_matches('#').to_owned()
    };
    document().set_title("Lab · Kvorum");
    let player = Player::open(&hash());
    provide_context(player);
    let facts = Memo::new(move |_| player.facts());
    let lessons = Lessons::new(Stage::Lab, facts.into(), Signal::stored(true));
    lessons.set_executor(move |order| Box::pin(player.carry_out(order)));
    lessons.show_if_requested();
    keep_lesson_in_address(lessons);
    let on_key = window_event_listener(ev::keydown, move |event| handle_key(player, &event));
    let on_hash = window_event_listener(ev::hashchange, move |_| player.open_link(&hash()));
    on_cleanup(move || {
        on_key.remove();
        on_hash.remove();
    });
    // The memo keeps an open lesson from being drawn anew with each new cluster.
    let script_error = Memo::new(move |_| player.script_error.get());
    view! {
        <header class="top">
            <h1>
                <Logo/>
                "Kvorum"
            </h1>
            <NavLinks/>
            <button
                type="button"
                id="lessons"
                aria-expanded=move || lessons.shown.get().to_string()
                on:click=move |_| lessons.toggle()
            >
                "Lessons"
            </button>
            <Share/>
        </header>
        {move || match script_error.get() {
            None => view! { <Workspace lessons/> }.into_any(),
            Some(error) => view! { <InvalidScript error/> }.into_any(),
        }}
    }
}

#[component]
fn InvalidScript(error: String) -> impl IntoView {
    view! {
        <main>
            <section class="panel" role="alert">
                <h2>"This link is invalid"</h2>
                <p>{error}</p>
                <p><a href="?lab">"Start a new cluster"</a></p>
            </section>
        </main>
    }
}

#[component]
fn Workspace(lessons: Lessons) -> impl IntoView {
    let player = player();
    let picked = RwSignal::new(None::<Part>);
    let size = Memo::new(move |_| player.view.with(|view| view.scene.members.len()));
    Effect::new(move |_| {
        follow(size);
        picked.set(None);
    });
    let scene = Signal::derive(move || player.view.with(|view| view.scene.clone()));
    view! {
        <main class="lab" on:click=blur_button>
            <LessonPanel lessons/>
            <section class="panel live" aria-label="The cluster">
                <SharedMoment/>
                <Diagram scene picked/>
                <Transport/>
            </section>
            <section class="panel live" aria-label="What you can do">
                <Actions picked/>
                <Client picked/>
            </section>
            <Story/>
        </main>
    }
}

/// Removes the focus from a button after a click, so that the space key plays and pauses again.
fn blur_button(event: MouseEvent) {
    let focused = document().active_element().and_then(|e| e.dyn_into::<HtmlElement>().ok());
    let button = focused.filter(|element| element.matches("button").unwrap_or(false));
    // Keep the focus if the button was pressed by keyboard, in which case `detail()` is 0.
    if let Some(button) = button.filter(|_| event.detail() > 0) {
        let _ = button.blur();
    }
}

fn handle_key(player: Player, event: &KeyboardEvent) {
    let target = event.target().and_then(|target| target.dyn_into::<Element>().ok());
    let target_is = |css: &str| target.as_ref().is_some_and(|t| t.matches(css).unwrap_or(false));
    let has_modifier = event.ctrl_key() || event.meta_key() || event.alt_key();
    if has_modifier || target_is("input, select, textarea") {
        return;
    }
    match event.key().as_str() {
        " " if !target_is("button, a, [role='button']") => player.toggle(),
        "ArrowRight" => player.step(true),
        "ArrowLeft" => player.step(false),
        _ => return,
    }
    event.prevent_default();
}
