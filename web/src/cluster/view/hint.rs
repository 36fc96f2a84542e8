//! The hint above the drawing, with a button that does what it suggests.

use api::maintenance::MoveLeaderRequest;
use leptos::prelude::*;

use crate::browser::{time, visit};
use crate::cluster::rules::card::{Location, State};
use crate::cluster::rules::hint::{self, Action, Visit};
use crate::cluster::view::invite::InviteButton;
use crate::cluster::view::live::Live;
use crate::page::state::ports::Ports;
use crate::page::view::context::{connection, page};
use crate::page::{Link, Page};
use crate::reactive::memo;
use crate::shared::rules::text;

/// How often the page looks whether a member has arrived in its own tab.
const POLL_MS: u32 = 200;
/// How often the lead is offered to that member. A cluster with users may refuse each time.
const TRANSFERS_MAX: u32 = 20;

#[component]
pub(crate) fn NextStep(live: Live) -> impl IntoView {
    let (page, connection) = (page(), connection());
    let (has_seen_failure, moving) = (StoredValue::new(false), RwSignal::new(String::new()));
    let hint = memo(move || {
        let (scene, visit) = (live.static_scene.read(), visit(page, has_seen_failure.get_value()));
        let (has_leader, is_locking) =
            (hint::leader(&scene).is_some(), page.hosting.pending_locks.get() > 0);
        let wait = |why: &str| (why.into(), Some(Action::Wait));
        if is_locking && page.address().member.is_some_and(|it| visit.in_other_tabs.contains(&it)) {
            return wait("Waiting for the other tab to hand the member over…");
        } else if !has_leader && (is_locking || page.relay.link.get() == Link::Opening) {
            return wait("Connecting…");
        } else if visit.in_other_tabs.contains(&moving.read()) {
            return wait("The leader is moving to its own tab…");
        }
        let hint = hint::hint(&scene, &visit);
        if matches!(hint.1, Some(Action::BringBack(_))) && has_leader && !is_locking {
            *has_seen_failure.write_value() |= moving.read().is_empty();
        }
        hint
    });
    let label = move || match hint.get().1? {
        Action::Wait | Action::End => None,
        Action::OwnTab(_) => Some("Give the leader its own tab".into()),
        Action::Crash(_) => Some("Crash the leader".into()),
        Action::BringBack(names) => Some(format!("Bring {} back", text::members(&names))),
        Action::Mend => Some("Mend the links".into()),
    };
    let press = move |_| match hint.get_untracked().1 {
        None | Some(Action::Wait | Action::End) => {}
        Some(Action::OwnTab(name)) => {
            live.records_unseen.set_value(true);
            moving.set(name.clone());
            // A browser that blocks the tab says so itself, and the button stays.
            let url = page.address().member_url(&name);
            let _ = window().open_with_url_and_target_and_features(&url, "_blank", "noopener");
            connection.spawn(async move {
                return_leadership(page, Ports::new(page, connection), &name, has_seen_failure)
                    .await;
                moving.try_set(String::new());
            });
        }
        Some(Action::Crash(name)) => page.crash(&name),
        Some(Action::BringBack(names)) => {
            has_seen_failure.set_value(true);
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
            <p role="status">{move || hint.get().0}</p>
            <progress aria-label="Waiting" hidden=move || hint.get().1 != Some(Action::Wait)/>
            <button type="button" hidden=move || label().is_none() on:click=press>{label}</button>
            <div class="actions" hidden=move || hint.get().1 != Some(Action::End)>
                <a class="button" href="#/learn">"Take a lesson"</a>
                <InviteButton name="Invite somebody"/>
                <a class="button" href="docs/peers.html" target="_blank">"Use it in your app"</a>
            </div>
        </div>
    }
}

fn visit(page: Page, has_seen_failure: bool) -> Visit {
    let hosted = page.hosting.lifecycles.read();
    let own = hosted.iter().filter(|(_, state)| state.can_crash() || state.can_restart());
    let own = own.map(|(name, _)| name.clone()).chain(page.roster.without_tab()).collect();
    let mut in_other_tabs = page.roster.names();
    in_other_tabs.retain(|name| page.roster.card(name).location == Location::OtherTab);
    // Phones freeze hidden tabs, and a frame may have other files than a tab of the same site.
    let has_tabs = !visit::is_touch_device()
        && window().top().ok().flatten() == Some(window())
        && page.relay.link.get() == Link::Up
        && page.roster.in_memory().is_none();
    Visit { own, in_other_tabs, has_tabs, has_seen_failure }
}

/// Makes a member lead again once it runs in its own tab, because it steps down to move there.
async fn return_leadership(page: Page, ports: Ports, name: &str, is_over: StoredValue<bool>) {
    let term = || untrack(|| page.roster.brief_report(name)).map(|report| report.term);
    let (first_term, mut transfers) = (term(), 0);
    while transfers < TRANSFERS_MAX && is_over.try_get_value() == Some(false) {
        time::sleep(POLL_MS).await;
        let (card, id) = (untrack(|| page.roster.card(name)), page.roster.raft_id_of(name));
        match (card.location, card.state, page.roster.own_leader().zip(id)) {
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
