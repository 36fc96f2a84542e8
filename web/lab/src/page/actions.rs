//! The buttons that inject faults into the selected member, the selected link between two members,
//! or the whole cluster. Each button adds an action to the simulation's script, as text.

use leptos::prelude::*;

use super::player;
use crate::format::RULES;
use crate::recording::Detail;
use kvorum_web::cluster::rules::scene::{FaultKind, ProcessState};
use kvorum_web::parts::{Part, fault_label, link_faults};

/// The selectable speeds of a member's clock, in percent of the correct speed, with their labels.
const CLOCKS: [(u64, &str); 4] =
    [(50, "half as fast"), (100, "correct"), (150, "fast"), (300, "very fast")];

#[component]
pub(super) fn Actions(picked: RwSignal<Option<Part>>) -> impl IntoView {
    let player = player();
    let faults = Signal::derive(move || player.view.with(|view| view.scene.faults.clone()));
    let set_fault = move |a: &str, b: &str, kind: Option<FaultKind>| {
        player.act(&format!("{} {a} {b}", kind.map_or("mend", fault_label)));
    };
    let body = move || match picked.get() {
        None => view! {
            <p class="hint-line">"Pick a member to crash it, or a link to cut it."</p>
        }
        .into_any(),
        Some(Part::Member(name)) => view! { <MemberActions name/> }.into_any(),
        Some(Part::Link(a, b)) => link_faults(a, b, faults, set_fault),
    };
    view! {
        <div class="acts">
            {body}
            <ClusterActions/>
            <p class="error" role="alert">{move || player.action_error.get()}</p>
        </div>
    }
}

#[component]
fn MemberActions(name: String) -> impl IntoView {
    let player = player();
    let stored_name = StoredValue::new(name.clone());
    let lifecycle = Memo::new(move |_| {
        player.view.with(|view| {
            let members = &view.scene.members;
            members.iter().find(|m| m.name == *stored_name.read_value()).map(|m| m.process_state)
        })
    });
    let detail = Memo::new(move |_| {
        player.view.with(|view| {
            let index = view.scene.position_of(&stored_name.read_value())?;
            view.details.get(index).cloned()
        })
    });
    let act = move |verb: &'static str| {
        move |_| player.act(&format!("{verb} {}", stored_name.read_value()))
    };
    let set_clock = move |event| {
        player.act(&format!("clock {} {}", stored_name.read_value(), event_target_value(&event)));
    };
    let clock = move |(percent, label): (u64, &'static str)| {
        let chosen = move || detail.with(|d| d.as_ref().is_some_and(|d| d.clock == percent));
        view! { <option value=percent.to_string() prop:selected=selected(chosen)>{label}</option> }
    };
    view! {
        <div class="actions" role="group" aria-label=format!("Member {name}")>
            <strong>{format!("Member {name}")}</strong>
            {move || match lifecycle.get() {
                Some(ProcessState::Down) => view! {
                    <button type="button" on:click=act("start")>"Start"</button>
                }
                .into_any(),
                Some(ProcessState::Frozen) => view! {
                    <button type="button" on:click=act("crash")>"Crash"</button>
                    <button type="button" on:click=act("thaw")>"Resume"</button>
                }
                .into_any(),
                _ => view! {
                    <button type="button" on:click=act("crash")>"Crash"</button>
                    <button type="button" on:click=act("freeze")>"Freeze"</button>
                    <button type="button" on:click=act("isolate")>"Cut off"</button>
                }
                .into_any(),
            }}
            <label class="inline">
                "Clock "
                <select on:change=set_clock>{CLOCKS.map(clock).collect_view()}</select>
            </label>
        </div>
        <p class="soft">{move || detail.with(|d| d.as_ref().map(summary))}</p>
    }
}

/// Summarizes the state of a member in a sentence.
fn summary(detail: &Detail) -> String {
    let mut text = match (&detail.reason, &detail.leader) {
        (Some(reason), _) => return reason.clone(),
        (None, Some(leader)) => format!("It takes member {leader} for the leader"),
        (None, None) => "It has no leader".into(),
    };
    if let Some(vote) = &detail.vote {
        text += &format!(", and has voted for member {vote} in its term");
    }
    text + "."
}

#[component]
fn ClusterActions() -> impl IntoView {
    let player = player();
    let has_faults = Memo::new(move |_| player.view.with(|view| !view.scene.faults.is_empty()));
    let broken = Memo::new(move |_| player.broken_rule());
    let rule = move |(name, label): (&'static str, &'static str)| {
        let chosen = move || broken.get() == name;
        view! { <option value=name prop:selected=selected(chosen)>{label}</option> }
    };
    let set_rule = move |event| player.act(&format!("break {}", event_target_value(&event)));
    let count = Memo::new(move |_| player.view.with(|view| view.scene.members.len()));
    let size = move |size: usize| {
        let chosen = move || count.get() == size;
        view! { <option value=size prop:selected=selected(chosen)>{size}</option> }
    };
    let resize = move |event| player.start_anew(&format!("members {}", event_target_value(&event)));
    view! {
        <div class="actions">
            <Show when=move || has_faults.get()>
                <button type="button" on:click=move |_| player.act("heal")>
                    "Restore all links"
                </button>
            </Show>
            <Show when=move || player.undo_stack.with(|stack| !stack.is_empty())>
                <button type="button" on:click=move |_| player.undo()>"Undo"</button>
            </Show>
            <label class="inline" title="Starts a new cluster">
                "Members "
                <select id="size" on:change=resize>{(1..=5).map(size).collect_view()}</select>
            </label>
            <label class="inline">
                "Rules "
                <select id="rules" on:change=set_rule>{RULES.map(rule).collect_view()}</select>
            </label>
        </div>
    }
}

/// Whether a menu's option is selected. It is set again after each action and each new script,
/// because the user's choice may have been refused, or undone before it was drawn.
fn selected(is_chosen: impl Fn() -> bool + Send + Sync + 'static) -> impl Fn() -> bool + Copy {
    let (player, is_chosen) = (player(), Memo::new(move |_| is_chosen()));
    move || {
        player.action_error.track();
        is_chosen.get()
    }
}
