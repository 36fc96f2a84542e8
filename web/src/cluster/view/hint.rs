//! The hint above the drawing, with a button that does what it suggests.

use leptos::prelude::*;

use crate::cluster::rules::hint::{self, Action};
use crate::cluster::rules::scene::{FaultKind, Scene};
use crate::page::view::context::page;
use crate::page::{Link, Page};
use crate::reactive::memo;

#[component]
pub(crate) fn NextStep(scene: RwSignal<Scene>) -> impl IntoView {
    let page = page();
    let first_term = StoredValue::new(None);
    let hint = memo(move || {
        let (scene, hosted) = (scene.read(), page.hosting.lifecycles.read());
        first_term.update_value(|term| *term = term.or(hint::leader(&scene).map(|m| m.term)));
        let is_opening =
            page.relay.link.get() == Link::Opening || page.hosting.pending_locks.get() > 0;
        if first_term.get_value().is_none() && is_opening {
            return ("Connecting…".into(), Some(Action::Wait));
        }
        let own = hosted.iter().filter(|(_, state)| state.can_crash() || state.can_restart());
        let own = Vec::from_iter(own.map(|(name, _)| name.clone()));
        hint::hint(&scene, &own, first_term.get_value())
    });
    let label = move || match hint.get().1? {
        Action::Wait => None,
        Action::Crash(_) => Some("Crash the leader".into()),
        Action::BringBack(name) => Some(format!("Bring member {name} back")),
        Action::CutOff(name) => Some(format!("Cut member {name} off")),
        Action::Mend => Some("Mend the links".into()),
    };
    let press = move |_| act(page, &scene.get_untracked(), hint.get_untracked().1);
    view! {
        <div class="next-step">
            <p role="status">{move || hint.get().0}</p>
            <progress aria-label="Waiting" hidden=move || hint.get().1 != Some(Action::Wait)/>
            <button type="button" hidden=move || label().is_none() on:click=press>{label}</button>
        </div>
    }
}

fn act(page: Page, scene: &Scene, action: Option<Action>) {
    let experiments = page.experiments;
    match action {
        None | Some(Action::Wait) => {}
        Some(Action::Crash(name)) => page.crash(&name),
        Some(Action::BringBack(name)) if experiments.is_frozen(&name) => {
            experiments.freeze(&name, false);
        }
        Some(Action::BringBack(name)) => page.restart(&name),
        Some(Action::CutOff(name)) => {
            for other in scene.members.iter().filter(|other| other.votes() && other.name != name) {
                let (a, b) = (&name, &other.name);
                experiments.set_fault(a.min(b), a.max(b), Some(FaultKind::Cut));
            }
        }
        Some(Action::Mend) => experiments.heal(),
    }
}
