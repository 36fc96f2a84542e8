//! Draws the visitor's last request: who has sent it, its way to a member, and how it has ended.

use leptos::prelude::*;

use crate::cluster::rules::scene::Scene;
use crate::cluster::rules::sent::Sent;
use crate::cluster::view::diagram::position;
use crate::reactive::memo;

/// The middle of the request's label, in the corner of the drawing.
const HOME: (f64, f64) = (84.0, 52.0);
/// The width of a letter of the label.
const LETTER_WIDTH: f64 = 6.7;

#[component]
pub(crate) fn Request(sent: Signal<Option<Sent>>, scene: Memo<Scene>) -> impl IntoView {
    let number = memo(move || sent.read().as_ref().map(|sent| sent.number));
    let outcome = move || match sent.get().and_then(|sent| sent.outcome) {
        None => ("waits", "waits…".into()),
        Some(Ok(text)) => ("ok", text),
        Some(Err(text)) => ("failed", text.into()),
    };
    let way = move || {
        let member = sent.get().and_then(|sent| sent.member);
        let member = member.filter(|name| scene.read().position_of(name).is_some());
        let (x, y) = member.map_or(HOME, |name| position(&scene.read(), &name));
        (x - HOME.0, y - HOME.1)
    };
    // Each request gets new elements, which starts their animation.
    move || {
        number.get()?;
        let Sent { sender, command, .. } = sent.get_untracked()?;
        let width = LETTER_WIDTH * command.chars().count() as f64 + 16.0;
        let label = |class: &'static str| {
            view! {
                <g class=class>
                    <rect x=-width / 2.0 y="-10" width=width height="20" rx="10"/>
                    <text dy="0.35em">{command.clone()}</text>
                </g>
            }
        };
        Some(view! {
            <g
                class="request"
                aria-hidden="true"
                data-outcome=move || outcome().0
                transform=format!("translate({} {})", HOME.0, HOME.1)
                style=move || format!("--way: {}px {}px", way().0, way().1)
            >
                <path d=move || format!("M0 0L{} {}", way().0, way().1)/>
                <text class="about sender" y="-16">{sender}</text>
                <text class="about outcome" y="25">{move || outcome().1}</text>
                {label("label")}
                {label("label travels")}
            </g>
        })
    }
}
