//! Draws the end of each member's raft log as a strip of cells, one row per member.

use std::ops::RangeInclusive;

use leptos::prelude::*;

use crate::cluster::rules::scene::{Log, Member, ProcessState, Scene, Stage};
use crate::cluster::rules::{name, sent};
use crate::cluster::view::diagram::Part;
use crate::learn::view::word::Word;

/// The number of entries in a strip. A narrow strip hides the first of them.
pub(super) const SHOWN_ENTRIES: u64 = 6;

/// The number of colours that terms take in turn.
const TERM_COLOURS: u64 = 5;

/// Draws the logs of the voters and of the picked member, over the same indexes.
#[component]
pub(crate) fn Strips(
    scene: Memo<Scene>,
    picked: RwSignal<Option<Part>>,
    own_entry: Option<Memo<Option<u64>>>,
) -> impl IntoView {
    let rows = move || {
        let (scene, picked) = (scene.read(), picked.get());
        let names = Vec::from_iter(scene.members.iter().map(|member| member.name.clone()));
        let window = scene.window(SHOWN_ENTRIES);
        let is_shown =
            |member: &&Member| member.votes() || picked == Some(Part::Member(member.name.clone()));
        let own = own_entry.and_then(|index| index.get());
        let row =
            |member: &Member| row(&scene, member, name::label(&member.name, &names), &window, own);
        scene.members.iter().filter(is_shown).map(row).collect_view()
    };
    view! {
        <table class="strips">
            <caption>
                "The end of each voter’s " <Word word="log".into() written="log".into()/>
                ". Each " <Word word="term".into() written="term".into()/> " has a colour."
            </caption>
            <tbody>{rows}</tbody>
        </table>
    }
}

fn row(
    scene: &Scene,
    member: &Member,
    label: String,
    window: &RangeInclusive<u64>,
    own: Option<u64>,
) -> AnyView {
    let log = &member.log;
    let cells = match log.last {
        _ if member.process_state.is_unreported() => {
            view! { <span class="unknown">"unknown"</span> }.into_any()
        }
        0 => view! { <span class="unknown">"empty"</span> }.into_any(),
        last if last < *window.start() => {
            view! { <span class="unknown">{format!("behind: ends at entry {last}")}</span> }
                .into_any()
        }
        _ => {
            let cells = window
                .clone()
                .map(|index| cell(scene, log, index, own == Some(index)))
                .collect_view();
            view! { <span class="cells">{cells}</span> }.into_any()
        }
    };
    let is_down = member.process_state == ProcessState::Down;
    view! {
        <tr data-log=member.name.clone() data-last=log.last class:down=is_down>
            <th scope="row">{label}</th>
            <td><div class="strip">{cells}</div></td>
        </tr>
    }
    .into_any()
}

fn cell(scene: &Scene, log: &Log, index: u64, is_own: bool) -> AnyView {
    let Some(stage) = log.stage(index).map(stage_label) else {
        return view! { <i></i> }.into_any();
    };
    let entry = scene.entry(log, index);
    let (term, is_superseded) =
        (entry.map(|e| e.term), entry.is_some_and(|e| scene.is_superseded(e)));
    let command = entry.map(|entry| entry.command.clone()).unwrap_or_default();
    let (sender, written) = sent::split_sender(&command);
    let sender = sender.map(|sender| name::label(sender, &[]));
    let title = format!(
        "Entry {index}{}{}{command}: {}",
        term.map(|term| format!(" of term {term}")).unwrap_or_default(),
        if command.is_empty() { "" } else { ", " },
        if is_superseded { "never committed, and to be replaced" } else { stage },
    );
    let origin = sender.or(term.map(|term| format!("term {term}")));
    view! {
        <i role="img" aria-label=title.clone() title=title.clone() data-stage=stage data-index=index
            data-colour=term.map(|term| term % TERM_COLOURS) class:superseded=is_superseded
            class:own=is_own && !is_superseded>
            <span><b>"#" {index}</b> <small>{origin}</small></span>
            <span class="command">{written.to_owned()}</span>
        </i>
    }
    .into_any()
}

pub(super) fn stage_label(stage: Stage) -> &'static str {
    match stage {
        Stage::Written => "written",
        Stage::Synced => "synced",
        Stage::Committed => "committed",
        Stage::Applied => "applied",
    }
}
