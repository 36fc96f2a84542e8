//! The hint above the drawing, with a button that does what it suggests.

use api::maintenance::MoveLeaderRequest;
use leptos::prelude::*;

use crate::browser::{time, visit};
use crate::cluster::rules::card::{Location, State};
use crate::cluster::rules::hint::{self, Action, Introduced, Visit};
use crate::cluster::state::player::Loss;
use crate::cluster::view::invite::InviteButton;
use crate::cluster::view::live::Live;
use crate::page::state::ports::Ports;
use crate::page::view::context::{connection, page};
use crate::page::{Link, Page};
use crate::reactive::{effect, memo};
use crate::shared::rules::text;

/// How often the page looks whether a member has arrived in its own tab.
const POLL_MS: u32 = 200;
/// How often the lead is offered to that member. A cluster with users may refuse each time.
const TRANSFERS_MAX: u32 = 20;

/// The visitor's step in the story of the first minute. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Story {
    live: Live,
    hint: Memo<(String, Option<Action>)>,
    has_seen_failure: RwSignal<bool>,
    /// The member that is moving to its own tab.
    moving: RwSignal<Option<String>>,
}

impl Story {
    pub(crate) fn new(live: Live) -> Self {
        let page = page();
        let has_seen_failure = RwSignal::new(false);
        let moving = RwSignal::new(None::<String>);
        let is_locking = move || page.hosting.pending_locks.get() > 0;
        let has_leader = memo(move || hint::leader(&live.static_scene.read()).is_some());
        let hint = memo(move || {
            let visit = visit(page, has_seen_failure.get());
            let is_elsewhere = |name: String| visit.in_other_tabs.contains(&name);
            let wait = |why: &str| (why.into(), Some(Action::Wait));
            if is_locking() && page.address().member.is_some_and(is_elsewhere) {
                wait("Waiting for the other tab to hand the member over…")
            } else if !has_leader.get() && (is_locking() || page.relay.link.get() == Link::Opening)
            {
                wait("Connecting…")
            } else if moving.get().is_some_and(is_elsewhere) {
                wait("The leader is moving to its own tab…")
            } else if live.player.is_holding() {
                wait(hint::ELECTING)
            } else {
                hint::hint(&live.static_scene.read(), &visit)
            }
        });
        effect(move || {
            let lacks_member = matches!(hint.read().1, Some(Action::BringBack(_)));
            let is_failure = lacks_member && !is_locking() && moving.read().is_none();
            if is_failure && has_leader.get() && !has_seen_failure.get_untracked() {
                has_seen_failure.set(true);
            }
        });
        let story = Self { live, hint, has_seen_failure, moving };
        effect(move || {
            if story.is_over() {
                story.leave();
            }
        });
        story
    }

    pub(crate) fn is_over(self) -> bool {
        self.hint.read().1 == Some(Action::End)
    }

    /// Shows all that the story has held back.
    pub(crate) fn leave(self) {
        self.live.introduction.reach(Introduced::All);
    }

    /// Whether the next step is the form's.
    pub(crate) fn suggests_put(self) -> bool {
        let is_waiting_to_begin = self.hint.read().1 == Some(Action::Wait)
            && self.live.static_scene.read().members.iter().all(|member| member.revision <= 1);
        (is_waiting_to_begin || self.hint.read().1 == Some(Action::Put))
            && !self.live.player.is_playing()
    }
}

#[component]
pub(crate) fn NextStep(story: Story) -> impl IntoView {
    let (page, connection) = (page(), connection());
    let Story { live, hint, has_seen_failure, moving } = story;
    let is_over = move || story.is_over();
    let label = move || match hint.get().1? {
        Action::Wait | Action::Put | Action::CloseTab | Action::End => None,
        Action::OwnTab(_) => Some("Give the leader its own tab".into()),
        Action::Crash(_) => Some("Crash the leader".into()),
        Action::BringBack(names) => Some(format!("Bring {} back", text::members(&names))),
        Action::Mend => Some("Mend the links".into()),
    };
    let press = move |_| match hint.get_untracked().1 {
        None | Some(Action::Wait | Action::Put | Action::CloseTab | Action::End) => {}
        Some(Action::OwnTab(name)) => {
            live.player.election.set(None);
            live.player.awaited.set(Some(Loss::ClosedTab(name.clone())));
            moving.set(Some(name.clone()));
            // A browser that blocks the tab says so itself, and the button stays.
            let url = page.address().member_url(&name);
            let _ = window().open_with_url_and_target_and_features(&url, "_blank", "noopener");
            connection.spawn(async move {
                return_leadership(page, Ports::new(page, connection), &name, has_seen_failure)
                    .await;
                moving.try_set(None);
            });
        }
        Some(Action::Crash(name)) => {
            live.player.election.set(None);
            live.player.awaited.set(Some(Loss::Crash(name.clone())));
            page.crash(&name);
        }
        Some(Action::BringBack(names)) => {
            has_seen_failure.set(true);
            live.player.awaited.set(None);
            for name in &names {
                match page.hosting.phase(name) {
                    None => page.run_here(name),
                    _ if page.experiments.is_frozen(name) => page.experiments.freeze(name, false),
                    _ => page.restart(name),
                }
            }
        }
        Some(Action::Mend) => page.experiments.heal(),
    };
    view! {
        <div class="next-step">
            <p role="status">{move || emphasized(hint.get().0)}</p>
            <progress aria-label="Waiting" hidden=move || hint.get().1 != Some(Action::Wait)/>
            <button type="button" class="primary" hidden=move || label().is_none() on:click=press>
                {label}
            </button>
            <div class="actions" hidden=move || !is_over()>
                <a class="button primary" href="#/learn">"Take a lesson"</a>
                <InviteButton name="Invite somebody"/>
            </div>
        </div>
    }
}

/// A sentence in which the words between `**` stand out.
pub(crate) fn emphasized(sentence: String) -> AnyView {
    let part = |(index, text): (usize, &str)| {
        view! { <span class:introduced=index % 2 == 1>{text.to_owned()}</span> }
    };
    sentence.split("**").enumerate().map(part).collect_view().into_any()
}

fn visit(page: Page, has_seen_failure: bool) -> Visit {
    let hosted = page.hosting.lifecycles.read();
    let own = hosted.iter().filter(|(_, state)| state.can_crash() || state.can_restart());
    let own = own.map(|(name, _)| name.clone()).chain(page.members.without_tab()).collect();
    let mut in_other_tabs = page.members.names();
    in_other_tabs.retain(|name| page.members.card(name).location == Location::OtherTab);
    // Phones freeze hidden tabs, and a frame may have other files than a tab of the same site.
    let has_tabs = !visit::is_touch_device()
        && window().top().ok().flatten() == Some(window())
        && page.relay.link.get() == Link::Up
        && page.members.in_memory().is_none();
    let sent = page.connection.last_sent.get();
    let has_put = sent.is_some_and(|sent| sent.is_put() && matches!(sent.outcome, Some(Ok(_))));
    Visit { own, in_other_tabs, has_tabs, has_seen_failure, has_put }
}

/// Makes a member lead again once it runs in its own tab, because it steps down to move there.
async fn return_leadership(page: Page, ports: Ports, name: &str, is_over: RwSignal<bool>) {
    let term = || untrack(|| page.members.brief_report(name)).map(|report| report.term);
    let (first_term, mut transfers) = (term(), 0);
    while transfers < TRANSFERS_MAX && is_over.try_get_untracked() == Some(false) {
        time::sleep(POLL_MS).await;
        let (card, id) = (untrack(|| page.members.card(name)), page.members.raft_id_of(name));
        match (card.location, card.state, page.members.own_leader().zip(id)) {
            // The relay may still have a report from before the move.
            (Location::OtherTab, State::Leader, None) if term() > first_term => return,
            (Location::OtherTab, State::Follower, Some((leader, target_id))) => {
                // The next reports tell whether the transfer has worked.
                let _ = ports.ask(&leader, MoveLeaderRequest { target_id }.into()).await;
                transfers += 1;
            }
            _ => {}
        }
    }
}
