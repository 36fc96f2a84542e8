//! The first screen of *Cluster*: the drawing, and for visitors a headline and three ways in.

use leptos::ev::MouseEvent;
use leptos::prelude::*;

use crate::browser::visit;
use crate::cluster::rules::hint::{self, Introduced};
use crate::cluster::rules::scene::{Member, Tab};
use crate::cluster::view::guest::Welcome;
use crate::cluster::view::invite::Invite;
use crate::cluster::view::live::{Live, LiveDiagram};
use crate::learn::view::course::Lessons;
use crate::page::view::context::page;
use crate::reactive::memo;

/// The ways in, each with its lesson, its name, and what awaits the visitor.
const WAYS: [(&str, &str, &str); 3] = [
    ("leader", "Break a cluster", "Crash the leader, and watch the others vote."),
    ("exam-endpoint", "Practise for the CKA", "Repair a control plane, against the clock."),
    ("kubernetes-restore", "Rescue from a backup", "Delete a Deployment, and get it back."),
];

#[component]
pub(crate) fn FirstScreen(live: Live, lessons: Lessons) -> impl IntoView {
    let page = page();
    let is_in_browser = memo(move || page.members.is_in_browser());
    let way = move |(lesson, name, about): (&'static str, &'static str, &'static str)| {
        let (href, target) = (visit::practice_url(lesson), visit::PRACTICE_TAB);
        // Following the link would restart the members.
        let begin = move |event: MouseEvent| {
            let wants_tab = event.ctrl_key() || event.meta_key() || event.shift_key();
            if visit::is_practice() && !wants_tab {
                event.prevent_default();
                lessons.load();
                lessons.begin(format!("{lesson}.md"));
            }
        };
        view! { <li><a href=href target=target on:click=begin>{name}</a><p>{about}</p></li> }
    };
    let member = page.address().member.filter(|name| !page.address().joins(name));
    let is_members_tab = member.is_some();
    let runs_no_other =
        move |name: &&String| page.hosting.lifecycles.read().keys().all(|it| it == *name);
    let headline = memo(move || match member.as_ref().filter(runs_no_other) {
        Some(name) => {
            // The story goes on with an election only once the member leads from this tab.
            let scene = live.static_scene.read();
            let is_own = |leader: &Member| leader.name == *name && leader.tab == Some(Tab::This);
            let may_close =
                hint::leader(&scene).is_some_and(is_own) && hint::goes_on_without(&scene, name);
            (format!("This tab is for member {name}. "), may_close.then_some("You may close it."))
        }
        None if is_in_browser.get() => {
            ("An etcd cluster, live in your browser. ".into(), Some("Try to break it."))
        }
        None => ("This etcd cluster is shared. ".into(), None),
    });
    let introduced = memo(move || live.introduced(lessons));
    let is_bare = !page.source.runs_members() || visit::parameter("show").is_some();
    view! {
        <section class="first-screen" class:bare=is_bare class:of-member=is_members_tab
            class:introducing=move || introduced.get() != Introduced::All>
            <header>
                <h2>{move || headline.get().0} <em>{move || headline.get().1}</em></h2>
                <p>
                    "etcd is the key-value store in which Kubernetes keeps its state. This one is \
                     rewritten in Rust, and its members are real."
                </p>
                <Welcome/>
            </header>
            <ul class="ways" aria-label="Ways in">{WAYS.map(way)}</ul>
            <Invite/>
            <LiveDiagram live lessons introduced/>
        </section>
    }
}
