//! The section *Cluster*. It has the drawing, and a card for each member: a box with the member's
//! state, its buttons, and the figures from its latest status report.

use api::cluster::Invitation;
use api::report::{LinkState, MemberReport, PeerReport};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::context::page;
use super::dialog::RebindPrompt;
use super::invite::Invite;
use super::live::{Live, LiveDiagram};
use super::progress::{ProgressButton, ProgressLines};
use super::sections::sections;
use crate::page::Page;
use crate::rules::card::{self, Card, Location, State};
use crate::rules::lifecycle::Lifecycle;
use crate::rules::progress::Progress;
use crate::rules::quorum::Quorum;
use crate::rules::rebind::Rebind;
use crate::rules::section::Section;
use crate::rules::source::Source;
use crate::rules::{plan, text};

/// With more peers than this, a card lists only the links that are not up.
const LISTED_LINKS_MAX: usize = 4;

/// The head of both views of the cluster, with the ways to add members.
#[component]
pub(super) fn ClusterBar() -> impl IntoView {
    let (page, sections) = (page(), sections());
    let (is_invite_open, progress) = (RwSignal::new(false), RwSignal::new(Progress::Idle));
    let link = move |(section, name): (Section, &'static str)| {
        let current = move || (sections.current.get() == section).then_some("page");
        view! { <a href=section.address() aria-current=current>{name}</a> }
    };
    let add = move || {
        if !progress.read_untracked().is_busy() {
            progress.set(Progress::Busy("Adding a learner…".into()));
            spawn_local(async move {
                let added = page.add_member().await;
                progress.set(added.map_or_else(Progress::Failed, |()| Progress::Idle));
            });
        }
    };
    let can_add = Memo::new(move |_| page.is_in_browser());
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
            <ProgressLines progress/>
            <Show when=move || is_invite_open.get()>
                <Invite/>
            </Show>
        </div>
    }
}

#[component]
pub(super) fn Members(live: Live) -> impl IntoView {
    let page = page();
    let quorum = Memo::new(move |_| page.quorum());
    view! {
        <section class="members">
            {page
                .welcome()
                .map(|welcome| view! {
                    <p class="about" data-field="welcome">
                        <strong>{welcome}</strong>
                        " Your browser runs a member of it: you read and write the same keys as \
                        everybody there, and may leave at any time."
                    </p>
                })}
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
                <LiveDiagram live/>
                <div class="cards">
                    <For each=move || page.names() key=String::clone let(name)>
                        <MemberCard name quorum/>
                    </For>
                </div>
            </div>
        </section>
    }
}

#[component]
fn MemberCard(name: String, quorum: Memo<Quorum>) -> impl IntoView {
    let page = page();
    let stored_name = StoredValue::new(name.clone());
    let card = Memo::new(move |_| page.card(&stored_name.read_value()));
    let report = Memo::new(move |_| page.report(&stored_name.read_value()));
    let heading = format!("member-{}", text::token(&name));
    let storage = move || storage_text(page.lifecycle(&stored_name.read_value()).as_ref());
    let role = move || {
        let name = stored_name.read_value();
        let is_learner = plan::is_added(&name) && page.is_observer(&name);
        card.with(|c| if is_learner && c.state.runs() { "learner".into() } else { c.text.clone() })
    };
    let absence_note = move || {
        card.with(|card| {
            quorum.get().absence_note(card, page.is_observer(&stored_name.read_value()))
        })
    };
    // Hide a stopped member's last report, because its figures would look current.
    let shown = move || report.get().filter(|_| card.with(|c| c.state.runs()));
    view! {
        <article
            class="card"
            aria-labelledby=heading.clone()
            data-member=name.clone()
            data-role=move || card.with(|c| c.state.role())
            data-reason=move || card.with(|c| c.state.reason())
        >
            <header>
                <h3 id=heading.clone()>"Member " {name.clone()}</h3>
                <span class="role" role="status">{role}</span>
            </header>
            <p class="place">
                {move || card.with(|c| location_text(c.location))}
                <span data-field="storage">{storage}</span>
            </p>
            <Figures report=Signal::derive(shown)/>
            <Links report=Signal::derive(shown)/>
            <p class="note">{move || card.with(|c| c.note.clone())}</p>
            <p class="note" data-field="without">{absence_note}</p>
            <Actions name=name.clone() heading=heading.clone() card/>
        </article>
    }
}

fn storage_text(lifecycle: Option<&Lifecycle>) -> Option<String> {
    card::storage_label(lifecycle).map(|label| format!(" · {label}"))
}

fn location_text(location: Location) -> &'static str {
    match location {
        Location::Here => "in this tab",
        Location::OtherTab => "in another tab",
        Location::OtherBrowser => "elsewhere",
        Location::Server => "on this server",
        Location::OtherServer => "on another server",
        Location::SomeServer => "on a server",
        Location::Nowhere => "runs nowhere",
    }
}

#[component]
fn Figures(report: Signal<Option<MemberReport>>) -> impl IntoView {
    let figure = move |name: &'static str, field: &'static str, get: fn(&MemberReport) -> i128| {
        let text = move || {
            report.with(|r| r.as_ref().map_or_else(|| "–".to_owned(), |r| get(r).to_string()))
        };
        view! {
            <div>
                <dt>{name}</dt>
                <dd data-field=field>{text}</dd>
            </div>
        }
    };
    view! {
        <dl class="figures">
            {figure("Term", "term", |r| r.term.into())}
            {figure("Commit", "commit", |r| r.commit.into())}
            {figure("Applied", "applied", |r| r.applied.into())}
            {figure("Revision", "revision", |r| r.revision.into())}
        </dl>
    }
}

/// The member's connections to its peers, according to its report.
#[component]
fn Links(report: Signal<Option<MemberReport>>) -> impl IntoView {
    let peers = move || report.with(|r| r.as_ref().map_or_else(Vec::new, |r| r.peers.clone()));
    let page = page();
    let link = move |(peer, is_crowded): (PeerReport, bool)| {
        // Show the link as down if the peer has stopped, even if this member has not noticed yet.
        let runs = page.card(&peer.name).state.runs();
        let state = link_text(if runs { peer.link } else { LinkState::Down });
        view! {
            <li data-peer=peer.name.clone() data-link=state hidden={is_crowded && state == "up"}>
                <span class="dot" aria-hidden="true"></span>
                {format!("to {} {state}", peer.name)}
            </li>
        }
    };
    let links = move || {
        let is_crowded = peers().len() > LISTED_LINKS_MAX;
        peers().into_iter().map(|peer| link((peer, is_crowded))).collect_view()
    };
    view! { <ul class="links">{links}</ul> }
}

fn link_text(link: LinkState) -> &'static str {
    match link {
        LinkState::Down => "down",
        LinkState::Greeting => "greeting",
        LinkState::Up => "up",
    }
}

#[component]
fn Actions(name: String, heading: String, card: Memo<Card>) -> impl IntoView {
    let page = page();
    let prompt = expect_context::<RebindPrompt>();
    let address = page.address();
    let can_move = address.member.as_deref() != Some(&name);
    let own_tab = address.member_url(&name);
    let (name, heading) = (StoredValue::new(name), StoredValue::new(heading));
    let error = RwSignal::new(None::<String>);
    let may_vote = move || card.with(|c| c.state.runs()) && page.is_observer(&name.read_value());
    view! {
        <footer>
            <div class="actions">
                <StartStop name heading card/>
                <Show when=move || card.with(|c| c.offers_new_cluster)>
                    <button
                        type="button"
                        aria-describedby=heading.get_value()
                        on:click=move |_| prompt.ask(Rebind::New)
                    >
                        "Start a new cluster here"
                    </button>
                </Show>
                <Show when=move || card.with(|c| c.can_replace)>
                    <ConfirmButton name heading action=ConfirmedAction::Replace error/>
                </Show>
                <Show when=move || card.with(|c| c.can_remove)>
                    <ConfirmButton name heading action=ConfirmedAction::Remove error/>
                </Show>
                <Show when=may_vote>
                    <ConfirmButton name heading action=ConfirmedAction::Vote error/>
                </Show>
                <Show when=move || can_move && card.with(|c| c.can_move_to_own_tab)>
                    <a href=own_tab.clone() target="_blank" aria-describedby=heading.get_value()>
                        "open in its own tab"
                    </a>
                </Show>
            </div>
            <p class="error" role="alert">{move || error.get()}</p>
        </footer>
    }
}

/// An irreversible action on a member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConfirmedAction {
    Replace,
    Remove,
    Vote,
}

/// The button for a [`ConfirmedAction`]. The first click asks for confirmation, and the second runs
/// the action.
#[component]
fn ConfirmButton(
    name: StoredValue<String>,
    heading: StoredValue<String>,
    action: ConfirmedAction,
    error: RwSignal<Option<String>>,
) -> impl IntoView {
    let page = page();
    let is_confirming = RwSignal::new(false);
    let text = move || match (action, is_confirming.get()) {
        (ConfirmedAction::Replace, false) => "Replace",
        (ConfirmedAction::Replace, true) => "Replace it with an empty one?",
        (ConfirmedAction::Remove, false) => "Remove",
        (ConfirmedAction::Remove, true) => "Remove it permanently?",
        (ConfirmedAction::Vote, false) if plan::is_added(&name.read_value()) => "Promote",
        (ConfirmedAction::Vote, false) => "Give a vote",
        (ConfirmedAction::Vote, true) if plan::is_added(&name.read_value()) => "Let it vote?",
        (ConfirmedAction::Vote, true) => "Let it vote, if that makes the number of voters odd?",
    };
    let click = move |_| {
        let is_confirmed = is_confirming.get_untracked();
        is_confirming.set(!is_confirmed);
        if is_confirmed {
            spawn_local(async move {
                let name = name.get_value();
                let done = match action {
                    ConfirmedAction::Replace => page.replace(name).await,
                    ConfirmedAction::Remove => page.remove_member(&name).await,
                    ConfirmedAction::Vote => page.promote(&name).await,
                };
                error.try_set(done.err());
            });
        } else if matches!(action, ConfirmedAction::Remove) {
            spawn_local(async move {
                let open = page.open_invitations().await.unwrap_or_default();
                error.try_set(Invitation::warning(open.iter().map(|open| open.id)));
            });
        }
    };
    view! {
        <button
            type="button"
            class:danger=move || is_confirming.get()
            aria-describedby=heading.get_value()
            on:blur=move |_| is_confirming.set(false)
            on:click=click
        >
            {text}
        </button>
    }
}

type ButtonAction = (&'static str, fn(Page, &str));

/// A single button whose text depends on the member's state, so that it keeps the focus. While the
/// state changes, the button does nothing.
#[component]
fn StartStop(
    name: StoredValue<String>,
    heading: StoredValue<String>,
    card: Memo<Card>,
) -> impl IntoView {
    let page = page();
    let button_action = move || {
        card.with(|c| match (c.can_stop, c.can_restart, c.can_run_here) {
            (true, ..) => Some(("Stop", Page::stop as fn(Page, &str))),
            (_, true, _) => Some(("Restart", Page::restart as fn(Page, &str))),
            (.., true) => Some(("Run here", Page::run_here as fn(Page, &str))),
            _ => None,
        })
    };
    let is_in_transition =
        move || card.with(|c| c.location == Location::Here && c.state == State::Waiting);
    let last = Memo::new(move |before: Option<&Option<ButtonAction>>| {
        button_action().or_else(|| before.copied().flatten().filter(|_| is_in_transition()))
    });
    view! {
        <Show when=move || last.get().is_some()>
            <button
                type="button"
                aria-describedby=heading.get_value()
                aria-disabled=move || button_action().is_none().to_string()
                on:click=move |_| {
                    if let Some((_, button_action)) = button_action() {
                        button_action(page, &name.read_value());
                    }
                }
            >
                {move || last.get().map(|(label, _)| label)}
            </button>
        </Show>
    }
}
