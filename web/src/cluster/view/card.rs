//! A member's card: a box with the member's state, its buttons, and the figures from its latest
//! status report.

use api::cluster::Invitation;
use api::report::{LinkState, MemberReport, PeerReport};
use leptos::prelude::*;

use crate::cluster::rules::card::{self, Card, Location, State};
use crate::cluster::state::membership::Membership;
use crate::page::Page;
use crate::page::rules::plan;
use crate::page::rules::rebind::Rebind;
use crate::page::view::context::{connection, page};
use crate::page::view::dialog::RebindPrompt;
use crate::reactive::{Show, memo};
use crate::shared::rules::text;
use crate::shared::view::confirm::ConfirmButton;

#[component]
pub(crate) fn MemberCard(name: String) -> impl IntoView {
    let page = page();
    let stored_name = StoredValue::new(name.clone());
    let card = memo(move || page.members.card(&stored_name.read_value()));
    let report = memo(move || match &*stored_name.read_value() {
        name if page.members.is_guest(name) => page.members.brief_report(name),
        name => page.members.report(name),
    });
    let heading = format!("member-{}", text::token(&name));
    let lifecycle = move || page.members.lifecycle(&stored_name.read_value());
    let storage = move || card::storage_label(lifecycle().as_ref()).map(|it| format!(" · {it}"));
    let is_guest = move || page.members.is_guest(&stored_name.read_value());
    let title = move || match page.members.label(&stored_name.read_value()) {
        label if is_guest() => label,
        _ => format!("Member {}", stored_name.read_value()),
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
                <h3 id=heading.clone() title=name.clone()>{title}</h3>
                <span class="role" role="status">{move || card.get().text}</span>
            </header>
            <p class="place">
                {move || card.with(|c| c.location.text())}
                <span data-field="storage">{storage}</span>
            </p>
            <Figures report=Signal::derive(shown)/>
            <Links report=Signal::derive(shown)/>
            <p class="note">{move || card.with(|c| c.note.clone())}</p>
            <Actions name=name.clone() heading=heading.clone() card/>
        </article>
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

/// The member's connections to its peers, according to its report. Only those that it lacks are
/// shown, and none of guests, which may leave at any time.
#[component]
fn Links(report: Signal<Option<MemberReport>>) -> impl IntoView {
    let peers = move || report.get().map_or_else(Vec::new, |report| report.peers);
    let page = page();
    let link = move |peer: PeerReport| {
        // Show the link as down if the peer has stopped, even if this member has not noticed yet.
        let runs = page.members.card(&peer.name).state.runs();
        let state = link_text(if runs { peer.link } else { LinkState::Down });
        let (is_hidden, label) = (state == "up", page.members.label(&peer.name));
        let text = if state == "down" { "Does not reach" } else { "Connects to" };
        view! {
            <li data-peer=peer.name.clone() data-link=state hidden=is_hidden>
                <span class="dot" aria-hidden="true"></span>
                {format!("{text} {label}")}
            </li>
        }
    };
    let stays = move |peer: &PeerReport| !page.members.is_guest(&peer.name);
    let links = move || peers().into_iter().filter(stays).map(link).collect_view();
    view! { <ul class="links">{links}</ul> }
}

fn link_text(link: LinkState) -> &'static str {
    match link {
        LinkState::Down => "down",
        LinkState::Greeting => "greeting",
        LinkState::Up | LinkState::Announced => "up",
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
    // A guest's page offers nothing that changes the cluster of its host.
    let is_host = move || !page.members.is_page_of_guest();
    let may_vote = move || {
        is_host() && card.with(|c| c.state.runs()) && page.members.is_observer(&name.read_value())
    };
    view! {
        <footer>
            <div class="actions">
                <StartStop name heading card/>
                <Show when=move || is_host() && card.with(|c| c.offers_new_cluster)>
                    <button
                        type="button"
                        aria-describedby=heading.get_value()
                        on:click=move |_| prompt.ask(Rebind::New)
                    >
                        "Start a new cluster here"
                    </button>
                </Show>
                <Show when=move || is_host() && card.with(|c| c.can_replace)>
                    <MemberButton name heading action=ConfirmedAction::Replace error/>
                </Show>
                <Show when=move || is_host() && card.with(|c| c.can_remove)>
                    <MemberButton name heading action=ConfirmedAction::Remove error/>
                </Show>
                <Show when=may_vote>
                    <MemberButton name heading action=ConfirmedAction::Vote error/>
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

#[component]
fn MemberButton(
    name: StoredValue<String>,
    heading: StoredValue<String>,
    action: ConfirmedAction,
    error: RwSignal<Option<String>>,
) -> impl IntoView {
    let (connection, membership) = (connection(), Membership::new(page(), connection()));
    let (label, question) = match action {
        ConfirmedAction::Replace => ("Replace", "Replace it with an empty one?"),
        ConfirmedAction::Remove => ("Remove", "Remove it permanently?"),
        ConfirmedAction::Vote if plan::is_added(&name.read_value()) => ("Promote", "Let it vote?"),
        ConfirmedAction::Vote => {
            ("Give a vote", "Let it vote, if that makes the number of voters odd?")
        }
    };
    let confirmed = move || {
        let name = name.get_value();
        connection.spawn(async move {
            let done = match action {
                ConfirmedAction::Replace => membership.replace(name).await,
                ConfirmedAction::Remove => membership.remove_member(&name).await,
                ConfirmedAction::Vote => membership.promote(&name).await,
            };
            error.try_set(done.err());
        });
    };
    let warn = move || {
        if action == ConfirmedAction::Remove {
            connection.spawn(async move {
                let open = membership.open_invitations().await.unwrap_or_default();
                error.try_set(Invitation::warning(open.iter().map(|open| open.id)));
            });
        }
    };
    view! {
        <ConfirmButton name=label question=Some(question.to_owned()) confirmed asked=warn
            attr:aria-describedby=heading.get_value()/>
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
