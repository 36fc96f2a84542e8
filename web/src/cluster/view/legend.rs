//! The signs of the drawing, and the legend that explains those in view.

use std::time::Duration;

use leptos::prelude::*;

use crate::browser::time;
use crate::cluster::rules::narration::Round;
use crate::cluster::rules::scene::{Kind, Scene};
use crate::cluster::view::strips::{SHOWN_ENTRIES, stage_label};
use crate::learn::view::word::Word;

/// How long a sign stays in the legend, so that it can be read after a message has arrived.
const LINGER_MS: f64 = 2500.0;
const TICK: Duration = Duration::from_secs(1);

/// The messages, each with its name and the term that explains it.
const MESSAGES: [(Kind, &str, &str); 6] = [
    (Kind::Heartbeat, "heartbeat", "heartbeat"),
    (Kind::Append, "entries", "entry"),
    (Kind::AppendAnswer, "stored", "synced"),
    (Kind::Vote, "vote for me?", "election"),
    (Kind::VoteGranted, "yes", "vote"),
    (Kind::VoteRefused, "no", "vote"),
];

/// The stages of an entry, likewise.
const STAGES: [(&str, &str); 4] =
    [("written", "log"), ("synced", "synced"), ("committed", "committed"), ("applied", "applied")];

#[component]
pub(crate) fn Legend(
    scene: Signal<Scene>,
    round: Option<Memo<Option<Round>>>,
    has_timers: Memo<bool>,
) -> impl IntoView {
    let tick = Trigger::new();
    let timer = set_interval_with_handle(move || tick.notify(), TICK).ok();
    on_cleanup(move || timer.iter().for_each(IntervalHandle::clear));
    let seen = Memo::new(move |before: Option<&Vec<(&'static str, f64)>>| {
        tick.track();
        let (now, lingers) = (time::now_ms(), round.is_none_or(|round| round.get().is_none()));
        let mut seen = before.cloned().unwrap_or_default();
        seen.retain(|(_, at)| lingers && now < at + LINGER_MS);
        for sign in signs(&scene.read()) {
            // A sign is noted only now and then, so that the legend does not change in each frame.
            if seen.iter().all(|(other, at)| *other != sign || now > at + LINGER_MS / 5.0) {
                seen.push((sign, now));
            }
        }
        seen
    });
    let is_hidden = move |own: &'static str| move || seen.read().iter().all(|sign| sign.0 != own);
    let message = |(kind, written, word): (Kind, &str, &str)| {
        let (kind, mark) = mark(kind);
        view! {
            <li hidden=is_hidden(kind)>
                <svg viewBox="-8 -8 16 16" aria-hidden="true" data-kind=kind><path d=mark/></svg>
                <Word word=word.into() written=written.into()/>
                {(kind == "heartbeat").then_some("(few are drawn)")}
            </li>
        }
    };
    let stage = |(stage, word): (&'static str, &str)| {
        view! {
            <li hidden=is_hidden(stage)>
                <i data-stage=stage></i><Word word=word.into() written=stage.into()/>
            </li>
        }
    };
    view! {
        <ul class="shapes legend" aria-label="Legend">
            {MESSAGES.map(message)} {STAGES.map(stage)}
            <li hidden=move || !has_timers.get()>
                <svg viewBox="-8 -8 16 16" aria-hidden="true" data-kind="timer">
                    <path d="M0-6A6 6 0 1 1-6 0"/>
                </svg>
                <Word word="election".into() written="election timer".into()/>
            </li>
        </ul>
    }
}

/// The kinds of a scene's messages, and the stages of its voters' entries.
fn signs(scene: &Scene) -> impl Iterator<Item = &'static str> {
    let logs = scene.members.iter().filter(|member| member.votes()).map(|member| &member.log);
    let stages = logs.flat_map(|log| scene.window(SHOWN_ENTRIES).filter_map(|at| log.stage(at)));
    scene.messages.iter().map(|message| mark(message.kind).0).chain(stages.map(stage_label))
}

/// The `data-kind` of a message, and its SVG path around (0, 0).
pub(crate) fn mark(kind: Kind) -> (&'static str, &'static str) {
    const DOT: &str = "M-2.5 0a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0-5 0";
    const BOX: &str = "M-5-5H5V5H-5Z";
    const TICK: &str = "M-5 0L-1.5 4L5-4";
    const DIAMOND: &str = "M0-6L6 0L0 6L-6 0Z";
    const CROSS: &str = "M-4-4L4 4M4-4L-4 4";
    const QUESTION: &str = "M-3.5-3.5a3.5 3.5 0 1 1 5 3.2Q0 .5 0 2.5M0 6V6.2";
    match kind {
        Kind::Heartbeat => ("heartbeat", DOT),
        Kind::HeartbeatAnswer => ("heartbeat-answer", DOT),
        Kind::Append => ("append", BOX),
        Kind::AppendAnswer => ("append-answer", TICK),
        Kind::Vote => ("vote", QUESTION),
        Kind::VoteGranted => ("granted", DIAMOND),
        Kind::VoteRefused => ("refused", CROSS),
        Kind::Snapshot => ("snapshot", BOX),
        Kind::Other => ("other", DOT),
    }
}
