//! The section *Cluster*: the drawing, a card for each member, and the ways to add members.

use leptos::prelude::*;

use crate::cluster::state::membership::Membership;
use crate::cluster::view::card::MemberCard;
use crate::cluster::view::guest::Welcome;
use crate::cluster::view::invite::Invite;
use crate::cluster::view::live::{Live, LiveDiagram};
use crate::learn::view::course::Lessons;
use crate::learn::view::word::Word;
use crate::page::rules::section::Section;
use crate::page::rules::source::Source;
use crate::page::view::context::{connection, page};
use crate::page::view::first_screen::has_first_screen;
use crate::page::view::sections::sections;
use crate::reactive::{For, Show, memo};
use crate::shared::rules::progress::Progress;
use crate::shared::view::progress::{ProgressButton, ProgressLines};

/// The head of both views of the cluster, with the ways to add members.
#[component]
pub(crate) fn ClusterBar() -> impl IntoView {
    let (page, connection, sections) = (page(), connection(), sections());
    let (is_invite_open, progress) = (RwSignal::new(false), RwSignal::new(Progress::Idle));
    let link = move |(section, name): (Section, &'static str)| {
        let current = move || (sections.current.get() == section).then_some("page");
        view! { <a href=section.address() aria-current=current>{name}</a> }
    };
    let add = move || {
        if !progress.read_untracked().is_busy() {
            progress.set(Progress::Busy("Adding a learner…".into()));
            connection.spawn(async move {
                let added = Membership::new(page, connection).add_member().await;
                progress.set(added.map_or_else(Progress::Failed, |()| Progress::Idle));
            });
        }
    };
    let can_add = memo(move || page.roster.is_in_browser());
    view! {
        <div
            class="cluster-bar members"
            hidden=move || !sections.shows(Section::Cluster) && !sections.shows(Section::Health)
        >
            <header>
                <h2 id="members" tabindex="-1">"Members"</h2>
                <nav aria-label="Views of the cluster">
                    {[(Section::Cluster, "Drawing"), (Section::Health, "Health")].map(link)}
                </nav>
                <Show when=move || can_add.get()>
                    <ProgressButton progress name="Add a member" start=add/>
                </Show>
                <Show when=move || page.source.is_reached_by_others()>
                    <button
                        type="button"
                        id="invite"
                        aria-expanded=move || is_invite_open.get().to_string()
                        on:click=move |_| is_invite_open.update(|open| *open = !*open)
                    >
                        "Invite"
                    </button>
                </Show>
            </header>
            {(!has_first_screen(page)).then(|| view! { <Welcome/> })}
            <ProgressLines progress/>
            <Show when=move || is_invite_open.get()>
                <Invite/>
            </Show>
        </div>
    }
}

#[component]
pub(crate) fn Members(live: Live, lessons: Lessons) -> impl IntoView {
    let page = page();
    let has_lesson = Signal::derive(move || lessons.open.read().is_some());
    let quorum = memo(move || page.roster.quorum());
    let (wants_details, has_details) =
        (live.wants_details, memo(move || live.has_details(lessons)));
    let term =
        |word: &str, written: &str| view! { <Word word=word.into() written=written.into()/> };
    view! {
        <section class="members">
            <Show when=move || page.source == Source::Server>
                <p class="about" data-field="native">
                    "This page shows a native cluster: each member is a server process. None \
                     runs in this page; their state is as reported by this page's server."
                </p>
            </Show>
            <Show when=move || page.address().is_without_hub>
                <p class="about" data-field="practice">
                    "This cluster is only in your browser. Nothing that you do on this page \
                     reaches a server."
                </p>
            </Show>
            <Show when=move || page.source == Source::UntrustedHub>
                <p class="about" data-field="private">
                    "This cluster is private: the hub forwards its messages but cannot read \
                     them. Only pages and servers that are members can access it: invite them."
                </p>
            </Show>
            <div class="drawing-and-cards">
                {(!has_first_screen(page)).then(|| view! { <LiveDiagram live lessons/> })}
                <div class="cards" class:detailed=has_details>
                    <For each=move || page.roster.names() key=String::clone let(name)>
                        <MemberCard name quorum/>
                    </For>
                    <p class="counters">
                        <button type="button" hidden=has_lesson
                            on:click=move |_| live.toggle_details()
                            aria-expanded=move || wants_details.get().to_string()>
                            {move || if wants_details.get() { "Hide" } else { "Show" }}
                            " the counters"
                        </button>
                        <span hidden=move || !has_details.get()>
                            {term("term", "Term")} " counts elections. "
                            {term("committed", "Commit")}
                            " is the last entry that a majority has, and "
                            {term("applied", "Applied")}
                            " the last one in the store, whose changes "
                            {term("revision", "Revision")}
                            " counts."
                        </span>
                    </p>
                </div>
            </div>
        </section>
    }
}
