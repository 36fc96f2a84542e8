//! Draws the tabs of the visitor's browser around their members.

use leptos::prelude::*;

use crate::cluster::rules::frames::{self, Area, Frame};
use crate::cluster::rules::scene::{Member, Scene, Tab};
use crate::cluster::view::diagram::{CENTRE, position};
use crate::reactive::memo;

/// With more members than this, frames would overlap, and captions name the tabs instead.
const FRAMED_MEMBERS_MAX: usize = 5;
/// The space from a member's centre to its frame: at its sides, beyond its caption, and opposite.
const SIDE: f64 = 80.0;
const WITH_CAPTION: f64 = 58.0;
const WITHOUT_CAPTION: f64 = 38.0;

#[component]
pub(crate) fn Frames(scene: Memo<Scene>) -> impl IntoView {
    let frames = memo(move || {
        let scene = scene.read();
        let placed = |member: &Member| {
            let (x, y) = position(&scene, &member.name);
            let (above, below) = match y < CENTRE.1 {
                true => (WITH_CAPTION, WITHOUT_CAPTION),
                false => (WITHOUT_CAPTION, WITH_CAPTION),
            };
            (
                member.tab,
                Area { left: x - SIDE, top: y - above, right: x + SIDE, bottom: y + below },
            )
        };
        match scene.members.len() {
            ..=FRAMED_MEMBERS_MAX => {
                frames::frames(&Vec::from_iter(scene.members.iter().map(placed)))
            }
            _ => Vec::new(),
        }
    });
    let draw = |Frame { tab, title, area }| {
        let Area { left, top, right, bottom } = area;
        let kind = match tab {
            Tab::This => "this",
            Tab::Other => "other",
            Tab::Closed => "closed",
        };
        // The outline has an ear for the title, like a tab of a browser.
        let ear = 16.0 + 7.0 * title.len() as f64;
        let outline =
            format!("M{left} {bottom}V{top}v-13q0-5 5-5h{ear}q5 0 5 5v13H{right}V{bottom}Z");
        view! {
            <g class="frame" data-tab=kind>
                <path d=outline/>
                <text x=left + 5.0 + ear / 2.0 y=top - 4.0>{title}</text>
            </g>
        }
    };
    view! { <g aria-hidden="true">{move || frames.get().into_iter().map(draw).collect_view()}</g> }
}
