//! Draws the end of each member's raft log as a strip of cells, one row per member.

use std::ops::RangeInclusive;

use leptos::prelude::*;

use crate::rules::scene::{Log, ProcessState, Scene, Stage};

/// The number of entries that fit on a phone's screen.
const SHOWN_ENTRIES: u64 = 16;

/// Draws the logs of all members, over the same indexes.
#[component]
pub(super) fn Strips(scene: Memo<Scene>) -> impl IntoView {
    let rows = move || {
        scene.with(|s| {
            let window = s.window(SHOWN_ENTRIES);
            let row = |m: &crate::rules::scene::Member| {
                let is_down = m.process_state == ProcessState::Down;
                match m.process_state.is_unreported() {
                    true => unknown_row(&m.name).into_any(),
                    false => row(&m.name, is_down, &m.log, &window).into_any(),
                }
            };
            s.members.iter().map(row).collect_view()
        })
    };
    view! {
        <table class="strips">
            <caption>
                <span>"Last entries of the logs"</span>
                <Legend/>
            </caption>
            <tbody>{rows}</tbody>
        </table>
    }
}

fn row(name: &str, down: bool, log: &Log, window: &RangeInclusive<u64>) -> impl IntoView + use<> {
    let cells = window.clone().map(|index| cell(log, index)).collect_view();
    view! {
        <tr data-log=name.to_owned() class:down=down>
            <th scope="row">{name.to_owned()}</th>
            <td>
                <span class="cells" aria-hidden="true">{cells}</span>
                <span class="unseen">{summary(log)}</span>
            </td>
            <td class="last">{log.last}</td>
        </tr>
    }
}

fn unknown_row(name: &str) -> impl IntoView + use<> {
    view! {
        <tr data-log=name.to_owned()>
            <th scope="row">{name.to_owned()}</th>
            <td class="unknown" colspan="2">"unknown"</td>
        </tr>
    }
}

fn cell(log: &Log, index: u64) -> impl IntoView + use<> {
    let stage = log.stage(index);
    let term = log.term(index);
    let title = stage.map(|stage| {
        let term = term.map_or_else(String::new, |term| format!(" of term {term}"));
        format!("Entry {index}{term}: {}", stage_label(stage))
    });
    // A cell contains its term, so that entries of different terms look different.
    view! { <i data-stage=stage.map(stage_label) title=title>{term}</i> }
}

fn summary(log: &Log) -> String {
    let Log { last, synced, committed, applied, .. } = log;
    format!("up to {last}: synced {synced}, committed {committed}, applied {applied}")
}

fn stage_label(stage: Stage) -> &'static str {
    match stage {
        Stage::Written => "written",
        Stage::Synced => "synced",
        Stage::Committed => "committed",
        Stage::Applied => "applied",
    }
}

#[component]
fn Legend() -> impl IntoView {
    let stages = [Stage::Written, Stage::Synced, Stage::Committed, Stage::Applied];
    let entry = |stage| {
        let label = stage_label(stage);
        view! { <li><i data-stage=label></i>{label}</li> }
    };
    view! { <ul class="legend">{stages.map(entry).collect_view()}</ul> }
}
