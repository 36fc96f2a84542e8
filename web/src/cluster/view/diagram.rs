//! The diagram of a cluster: members in a circle, the links and messages between them, and their
//! logs below. Guests are a list beside the circle.
//!
//! Its parent component offers the actions on members and links.

use leptos::prelude::*;
use web_sys::KeyboardEvent;

use crate::cluster::rules::hint::Introduced;
use crate::cluster::rules::name;
use crate::cluster::rules::narration::Round;
use crate::cluster::rules::scene::{
    self, Condition, FaultKind, Member, ProcessState, Role, Scene, Tab,
};
use crate::cluster::rules::sent::{self, Sent};
use crate::cluster::state::host_labels::HostLabels;
use crate::cluster::view::frames::Frames;
use crate::cluster::view::legend::{Legend, mark};
use crate::cluster::view::request::Request;
use crate::cluster::view::strips::Strips;
use crate::reactive::{For, Show, memo};

/// The size of the drawing, in its own units.
const SIZE: (f64, f64) = (480.0, 270.0);
pub(super) const CENTRE: (f64, f64) = (240.0, 165.0);
const RADIUS: (f64, f64) = (170.0, 96.0);
const MEMBER_RADIUS: f64 = 27.0;
/// The sideways offset of messages from their link, which separates the two directions.
const LANE_OFFSET: f64 = 8.0;
/// The space above the drawing, for the title of a frame.
const TOP_SPACE: f64 = 10.0;
/// The space below the lowest member, for its caption.
const LABEL_SPACE: f64 = 44.0;
/// With more members than this, captions have only names, and only the leader's links are drawn, to
/// avoid overlap.
const DETAILED_MEMBERS_MAX: usize = 7;
/// The radii for more members than that.
const CROWDED_RADIUS_X: f64 = 120.0;
const CROWDED_RADIUS_Y: f64 = 150.0;
/// The longest name that is drawn beside a member.
const LABEL_CHARS: usize = 14;

/// The outline of a replayed message, around (0, 0).
const BUBBLE: &str = "M-50-17H50a17 17 0 0 1 0 34H-50a17 17 0 0 1 0-34Z";

/// The percentage that is left of each member's election timer.
type TimersLeft = Signal<Vec<(String, u8)>>;

/// A part of the diagram that can be selected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// A member, by name.
    Member(String),
    /// The link between two members.
    Link(String, String),
}

/// Draws a scene. A click, Enter or Space on a part changes `picked`.
#[component]
pub fn Diagram(
    scene: Signal<Scene>,
    picked: RwSignal<Option<Part>>,
    /// The round of the election, if the scene is a step of a replay.
    #[prop(optional)]
    round: Option<Memo<Option<Round>>>,
    /// The words that captions may use; by default all.
    #[prop(optional)]
    introduced: Option<Memo<Introduced>>,
    /// The election timers, if they are known.
    #[prop(optional)]
    timers: Option<TimersLeft>,
    /// Where the members run, if they are real.
    #[prop(optional)]
    host_labels: Option<HostLabels>,
    /// The visitor's last request.
    #[prop(optional)]
    sent: Option<Signal<Option<Sent>>>,
    /// The index of the visitor's last put in the log.
    #[prop(optional)]
    own_entry: Option<Memo<Option<u64>>>,
) -> impl IntoView {
    // Memoize the scene without its messages, so that only the messages are redrawn in every frame.
    let whole = memo(move || {
        let copy = |s: &Scene| Scene {
            members: s.members.clone(),
            faults: s.faults.clone(),
            messages: Vec::new(),
        };
        scene.with(copy)
    });
    let static_scene = memo(move || {
        let mut circle = whole.get();
        let count = circle.members.len();
        circle.members.retain(|member| is_in_circle(member, count));
        circle
    });
    let names = memo(move || {
        static_scene.with(|s| s.members.iter().map(|m| m.name.clone()).collect::<Vec<_>>())
    });
    let leader = memo(move || {
        static_scene.with(|s| s.members.iter().position(|member| role(member) == "leader"))
    });
    let pairs = move || {
        names.with(|names| {
            let shown = |(a, b): &(usize, usize)| {
                names.len() <= DETAILED_MEMBERS_MAX
                    || leader.get().is_some_and(|leader| [*a, *b].contains(&leader))
            };
            let pair = |(a, b): (usize, usize)| (names[a].clone(), names[b].clone());
            scene::pairs(names.len()).into_iter().filter(shown).map(pair).collect::<Vec<_>>()
        })
    };
    let height = move || {
        let count = names.with(Vec::len);
        let low = (0..count).map(|index| scene::coordinates(index, count).1).fold(0.0, f64::max);
        let (centre_y, radius) = ellipse(count);
        (centre_y + low * radius.1 + MEMBER_RADIUS + LABEL_SPACE).max(SIZE.1)
    };
    let condition = memo(move || match static_scene.read().condition() {
        Condition::Whole => ("whole", String::new()),
        Condition::Degraded(text) => ("degraded", text),
        Condition::Unavailable(text) => ("unavailable", text),
    });
    let has_timers = memo(move || timers.is_some_and(|timers| !timers.read().is_empty()));
    let message_ids = move || {
        let (scene, names) = (scene.read(), names.read());
        let drawn =
            scene.messages.iter().filter(|m| names.contains(&m.from) && names.contains(&m.to));
        let round = round.and_then(|round| round.get());
        drawn.map(|message| (message.id, round)).collect::<Vec<_>>()
    };
    view! {
        <figure class="diagram" data-condition=move || condition.read().0>
            <svg
                viewBox=move || format!("0 -{TOP_SPACE} {} {}", SIZE.0, height() + TOP_SPACE)
                role="group"
                aria-label="Members and their links"
            >
                <Frames scene=static_scene/>
                <For each=pairs key=Clone::clone let(pair)>
                    <Link pair static_scene picked/>
                </For>
                <g aria-hidden="true">
                    <For each=message_ids key=|it| *it let((id, round))>
                        <Flight id round scene circle=static_scene/>
                    </For>
                </g>
                {sent.map(|sent| view! { <Request sent scene=static_scene/> })}
                <For each=move || names.get() key=Clone::clone let(name)>
                    <Node name names static_scene picked timers host_labels introduced/>
                </For>
            </svg>
            <Guests scene=whole picked/>
            <Strips scene=whole picked own_entry/>
            <figcaption>
                <p class="condition" role="status">{move || condition.get().1}</p>
                <Legend scene round has_timers/>
            </figcaption>
        </figure>
    }
}

fn is_in_circle(member: &Member, count: usize) -> bool {
    member.votes() || member.role == Role::Learner && count <= DETAILED_MEMBERS_MAX
}

/// The members outside the circle, by name. Those with a write at the end of the log stand out.
#[component]
fn Guests(scene: Memo<Scene>, picked: RwSignal<Option<Part>>) -> impl IntoView {
    let names = memo(move || {
        let members = &scene.read().members;
        let outside = members.iter().filter(|member| !is_in_circle(member, members.len()));
        outside.map(|member| member.name.clone()).collect::<Vec<_>>()
    });
    let guest = move |name: String| {
        let (part, own) =
            (StoredValue::new(Part::Member(name.clone())), StoredValue::new(name.clone()));
        let label = move || name::label(&own.read_value(), &names.read());
        let state = move || {
            let (scene, own) = (scene.read(), own.read_value());
            let voters = scene.members.iter().filter(|member| member.votes());
            let mut entries = voters.flat_map(|member| &member.log.entries);
            match scene.position_of(&own).map_or("left", |index| role(&scene.members[index])) {
                "observer" if entries.any(|e| sent::split_sender(&e.command).0 == Some(&own)) => {
                    "writer"
                }
                role => role,
            }
        };
        let pressed = move || (picked.get() == Some(part.get_value())).to_string();
        let is_own = move || {
            let is_here = |it: &Member| it.name == *own.read_value() && it.tab == Some(Tab::This);
            scene.read().members.iter().any(is_here)
        };
        view! {
            <button type="button" data-node=name data-role=state title=label aria-pressed=pressed
                class:own=is_own
                on:click=move |_| pick(picked, &part.read_value())>{label}</button>
        }
    };
    view! {
        <Show when=move || !names.read().is_empty()>
            <div class="guests" role="group" aria-label="Members without a vote">
                <p>{move || format!("{} without a vote", names.read().len())}</p>
                <For each=move || names.get() key=Clone::clone children=guest/>
            </div>
        </Show>
    }
}

pub(super) fn position(scene: &Scene, name: &str) -> (f64, f64) {
    let (index, count) = (scene.position_of(name).unwrap_or_default(), scene.members.len());
    let (x, y) = scene::coordinates(index, count);
    let (centre_y, radius) = ellipse(count);
    (CENTRE.0 + x * radius.0, centre_y + y * radius.1)
}

/// The height of the centre, and the radii, of the ellipse on which `count` members stand. A crowd
/// has its names at the sides.
fn ellipse(count: usize) -> (f64, (f64, f64)) {
    match count {
        ..=DETAILED_MEMBERS_MAX => (CENTRE.1, RADIUS),
        _ => (CENTRE.1 - RADIUS.1 + CROWDED_RADIUS_Y, (CROWDED_RADIUS_X, CROWDED_RADIUS_Y)),
    }
}

/// Selects a part, or deselects it.
fn pick(picked: RwSignal<Option<Part>>, part: &Part) {
    picked.update(|picked| *picked = Some(part.clone()).filter(|new| picked.as_ref() != Some(new)));
}

/// Selects a part by the keyboard, as for a button.
fn press(event: &KeyboardEvent, picked: RwSignal<Option<Part>>, part: &Part) {
    if matches!(event.key().as_str(), "Enter" | " ") {
        event.prevent_default();
        pick(picked, part);
    }
}

#[component]
fn Node(
    name: String,
    names: Memo<Vec<String>>,
    static_scene: Memo<Scene>,
    picked: RwSignal<Option<Part>>,
    timers: Option<TimersLeft>,
    host_labels: Option<HostLabels>,
    introduced: Option<Memo<Introduced>>,
) -> impl IntoView {
    let text =
        move |member: &Member| text(member, introduced.map_or(Introduced::All, |it| it.get()));
    let part = StoredValue::new(Part::Member(name.clone()));
    let stored_name = StoredValue::new(name.clone());
    let label = memo(move || name::label(&stored_name.read_value(), &names.read()));
    let badge = memo(move || name::badge(&label.read()));
    let member = memo(move || {
        let name = stored_name.read_value();
        static_scene
            .with(|s| s.members.iter().find(|m| m.name == *name).cloned().unwrap_or_default())
    });
    let centre = memo(move || static_scene.with(|s| position(s, &stored_name.read_value())));
    let count = memo(move || names.read().len());
    let radius = move || MEMBER_RADIUS * scene::size(count.get());
    // The caption is outside of the ellipse: above, below, or in a crowd at a side.
    let place = memo(move || {
        let ((x, y), count) = (centre.get(), count.get());
        match x - CENTRE.0 {
            side if count > DETAILED_MEMBERS_MAX && side.abs() > 1.0 => {
                (side.signum() * (radius() + 6.0), 4.0, if side < 0.0 { "end" } else { "start" })
            }
            _ if y < ellipse(count).0 => (0.0, -radius() - 12.0, "middle"),
            _ => (0.0, radius() + 22.0, "middle"),
        }
    });
    // Scale the font so that the name fits the circle. A letter is about 3/4 as wide as it is high.
    let font = move || {
        let width: f64 = badge.read().chars().map(|c| if c.is_ascii() { 1.0 } else { 1.4 }).sum();
        format!("font-size: {:.1}px", (2.4 * radius() / width.max(1.0)).min(0.63 * radius()))
    };
    let caption = move || {
        let (text, label) = (member.with(text), name::shortened(&label.read(), LABEL_CHARS));
        match (count.get(), *badge.read() == label) {
            (..=DETAILED_MEMBERS_MAX, true) => text,
            (..=DETAILED_MEMBERS_MAX, false) => {
                format!("{label} · {}", text.split(" · ").next().unwrap_or_default())
            }
            (_, false) => label,
            _ => String::new(),
        }
    };
    let timer = memo(move || {
        let timers = timers?.read();
        let (_, left) = timers.iter().find(|(name, _)| *name == *stored_name.read_value())?;
        matches!(member.with(role), "follower" | "candidate").then_some(*left)
    });
    let host = move || {
        let host_labels = host_labels.filter(|_| count.get() <= DETAILED_MEMBERS_MAX)?.read();
        host_labels
            .iter()
            .find(|(name, _)| *name == *stored_name.read_value())
            .map(|(_, host)| *host)
    };
    let contradiction = memo(move || static_scene.read().contradiction(&member.read()));
    let description = move || {
        let remark = contradiction.get().map(|text| format!(", {text}")).unwrap_or_default();
        format!("Member {} {} {}{remark}", label.read(), member.with(text), host().unwrap_or(""))
    };
    view! {
        <g
            class="node"
            role="button"
            tabindex="0"
            data-node=name
            data-role=move || member.with(role)
            aria-label=description
            aria-pressed=move || {
                picked.with(|p| p.as_ref() == Some(&*part.read_value())).to_string()
            }
            transform=move || format!("translate({} {})", centre.get().0, centre.get().1)
            on:click=move |_| pick(picked, &part.read_value())
            on:keydown=move |event| press(&event, picked, &part.read_value())
        >
            <circle class="halo" r=move || radius() + 8.0/>
            <circle class="timer" r=move || radius() + 4.0 pathLength="100"
                data-left=move || timer.get()
                class:due=move || timer.get().is_some_and(|left| left <= 50)
                style=move || format!("stroke-dashoffset: {}", 100 - timer.get().unwrap_or(0))/>
            <circle class="body" r=radius/>
            <text class="name" dy="0.36em" style=font>{badge} " "</text>
            <text class="about" x=move || place.get().0 y=move || place.get().1
                style=move || format!("text-anchor: {}", place.get().2)>{caption} " "</text>
            <text class="about host" data-host=host y=move || place.get().1
                dy=move || if place.get().1 < 0.0 { "-1.15em" } else { "1.15em" }>{host}</text>
            <text class="about contradiction" y=move || -radius() - 12.0
                dy=move || if place.get().1 < 0.0 { 2.0 * radius() + 34.0 } else { 0.0 }>
                {contradiction}
            </text>
        </g>
    }
}

/// The name of a member's state in the style sheet.
fn role(member: &Member) -> &'static str {
    match (member.process_state, member.role) {
        (ProcessState::Down | ProcessState::Unreachable, Role::Guest) => "left",
        (ProcessState::Down | ProcessState::Unreachable, _) => "down",
        (ProcessState::Starting, _) => "starting",
        (ProcessState::Frozen, _) => "frozen",
        (_, Role::Leader) => "leader",
        (_, Role::Candidate) => "candidate",
        (_, Role::Follower) => "follower",
        (_, Role::Learner | Role::Guest) => "observer",
    }
}

fn text(member: &Member, introduced: Introduced) -> String {
    let role = match (member.process_state, member.role) {
        (ProcessState::Down | ProcessState::Unreachable, Role::Guest) => return "left".into(),
        (ProcessState::Down, _) => return "not running".into(),
        (ProcessState::Starting, _) => return "waiting".into(),
        (ProcessState::Unreachable, _) => return "unreachable".into(),
        (ProcessState::Reachable, Role::Leader) => return "leader".into(),
        (ProcessState::Reachable, _) => return "reachable".into(),
        (ProcessState::Frozen, _) => "frozen",
        (_, Role::Leader) => "leader",
        (_, Role::Candidate) => "candidate",
        (_, Role::Follower) => "follower",
        (_, Role::Learner) => "learner",
        (_, Role::Guest) => "guest",
    };
    let is_known = introduced == Introduced::All || matches!(role, "leader" | "frozen");
    let role = if is_known { role } else { "member" };
    match introduced {
        Introduced::Leader => role.into(),
        Introduced::Term | Introduced::All => format!("{role} · term {}", member.term),
    }
}

#[component]
fn Link(
    pair: (String, String),
    static_scene: Memo<Scene>,
    picked: RwSignal<Option<Part>>,
) -> impl IntoView {
    let part = StoredValue::new(Part::Link(pair.0.clone(), pair.1.clone()));
    let name = format!("Link between {} and {}", pair.0, pair.1);
    let pair = StoredValue::new(pair);
    let ends = memo(move || {
        let pair = pair.read_value();
        static_scene.with(|s| (position(s, &pair.0), position(s, &pair.1)))
    });
    let fault = memo(move || {
        let pair = pair.read_value();
        static_scene.with(|s| s.fault(&pair.0, &pair.1))
    });
    let outage = memo(move || {
        let pair = pair.read_value();
        static_scene.with(|s| {
            let ends = || s.members.iter().filter(|m| m.name == pair.0 || m.name == pair.1);
            match ends().all(|m| m.process_state.is_unreported()) {
                true => Some("unknown"),
                false => ends()
                    .any(|m| matches!(role(m), "down" | "left" | "starting"))
                    .then_some("down"),
            }
        })
    });
    let state = move || fault.get().map(fault_label).or(outage.get());
    let path = move || {
        let ((x1, y1), (x2, y2)) = ends.get();
        format!("M{x1} {y1}L{x2} {y2}")
    };
    let middle = move || {
        let ((x1, y1), (x2, y2)) = ends.get();
        format!("translate({} {})", f64::midpoint(x1, x2), f64::midpoint(y1, y2))
    };
    view! {
        <g
            class="link"
            role="button"
            tabindex="0"
            data-fault=state
            aria-label=move || format!("{name}, {}", state().unwrap_or("up"))
            aria-pressed=move || {
                picked.with(|p| p.as_ref() == Some(&*part.read_value())).to_string()
            }
            on:click=move |_| pick(picked, &part.read_value())
            on:keydown=move |event| press(&event, picked, &part.read_value())
        >
            <path class="reach" d=path/>
            <path class="line" d=path/>
            <text class="about" dy="0.36em" transform=middle>
                {move || state().filter(|state| *state != "down")}
            </text>
        </g>
    }
}

/// The name of a fault, in the drawing and in the scripts of the Lab.
pub fn fault_label(kind: FaultKind) -> &'static str {
    match kind {
        FaultKind::Slow => "slow",
        FaultKind::Lossy => "lossy",
        FaultKind::Cut => "cut",
    }
}

/// A message in flight. In a replay, which has a `round`, it is a label with what it says.
#[component]
fn Flight(
    id: u64,
    round: Option<Round>,
    scene: Signal<Scene>,
    circle: Memo<Scene>,
) -> impl IntoView {
    let message = scene.with_untracked(|s| s.messages.iter().find(|m| m.id == id).cloned());
    let words = message.as_ref().zip(round).map(|(message, round)| round.words(message.kind));
    let (kind, mark) = message.map_or(("other", ""), |m| mark(m.kind));
    let at = move || {
        scene.with(|s| {
            let message = s.messages.iter().find(|m| m.id == id)?;
            let s = &*circle.read();
            let (from, to) = (position(s, &message.from), position(s, &message.to));
            let radius = MEMBER_RADIUS * scene::size(s.members.len());
            let (x, y) = message_position(from, to, radius, message.progress);
            Some(format!("translate({x:.1} {y:.1})"))
        })
    };
    view! {
        <g class="flight" class:trial=round == Some(Round::Trial) data-kind=kind transform=at>
            <path d=if words.is_some() { BUBBLE } else { mark }/>
            {words.map(|words| view! { <text dy="0.35em">{words}</text> })}
        </g>
    }
}

/// The position of a message, between the edges of two members.
fn message_position(from: (f64, f64), to: (f64, f64), radius: f64, progress: f64) -> (f64, f64) {
    let (dx, dy) = (to.0 - from.0, to.1 - from.1);
    let length = dx.hypot(dy).max(1.0);
    let (ux, uy) = (dx / length, dy / length);
    let along = radius + (length - 2.0 * radius) * progress.clamp(0.0, 1.0);
    (from.0 + ux * along - uy * LANE_OFFSET, from.1 + uy * along + ux * LANE_OFFSET)
}
