//! The first screen of a page that runs a cluster: a headline, the drawing, and three ways in.

use leptos::ev::MouseEvent;
use leptos::prelude::*;

use crate::browser::visit;
use crate::cluster::view::live::{Live, LiveDiagram};
use crate::learn::view::course::Lessons;
use crate::page::Page;
use crate::page::rules::address::{self, PRACTICE};

/// The way in that is a task. The first screen does not load the catalogue of lessons.
const TASK: &str = "exam-save";

/// The ways in, each with its lesson, its name, and what awaits the visitor.
const WAYS: [(&str, &str, &str); 3] = [
    ("leader", "Break a cluster", "Crash the leader, and watch the others vote."),
    (TASK, "Practise for the CKA", "The exam’s tasks on etcd, against the clock."),
    ("kubernetes-restore", "Rescue from a backup", "Delete a Deployment, and get it back."),
];

/// Whether the page has a first screen. That of a server, a single member or a frame has none.
pub(crate) fn has_first_screen(page: Page) -> bool {
    page.is_for_visitors() && visit::parameter("show").is_none()
}

#[component]
pub(crate) fn FirstScreen(
    live: Live,
    lessons: Lessons,
    is_in_browser: Memo<bool>,
) -> impl IntoView {
    let way = move |(lesson, name, about): (&'static str, &'static str, &'static str)| {
        let runs_here = move || is_in_browser.get() && (lesson != TASK || visit::is_practice());
        let href = move || match runs_here() {
            true => address::with_parameter(&visit::query(), "lesson", Some(lesson)),
            false => format!("?{PRACTICE}&lesson={lesson}"),
        };
        // Following the link would restart the members.
        let begin = move |event: MouseEvent| {
            let wants_tab = event.ctrl_key() || event.meta_key() || event.shift_key();
            if untrack(runs_here) && !wants_tab {
                event.prevent_default();
                lessons.load();
                lessons.begin(format!("{lesson}.md"));
            }
        };
        let target = move || (!runs_here()).then_some("_blank");
        view! { <li><a href=href target=target on:click=begin>{name}</a><p>{about}</p></li> }
    };
    let headline = move || match is_in_browser.get() {
        true => "An etcd cluster runs in your browser. ",
        false => "This etcd cluster is live, and shared. ",
    };
    view! {
        <section class="first-screen">
            <header>
                <h2>{headline} <em hidden=move || !is_in_browser.get()>"Try to break it."</em></h2>
                <p>
                    "etcd is the key-value store in which Kubernetes keeps its state. This one is \
                     rewritten in Rust, and its members are real."
                </p>
            </header>
            <ul class="ways" aria-label="Ways in">{WAYS.map(way)}</ul>
            <LiveDiagram live lessons/>
        </section>
    }
}
