//! Shows the last election step by step: on request, or by itself when the visitor has caused it.

use std::time::Duration;

use leptos::prelude::*;

use crate::browser::{time, visit};
use crate::cluster::rules::narration::{Round, Step};
use crate::cluster::rules::replay::Election;
use crate::cluster::rules::scene::{Fault, Scene, Tab};
use crate::learn::state::lesson_facts::LessonFacts;

/// The time in which a replayed message travels to the middle of its link, where it stays.
const FLIGHT_MS: f64 = 700.0;
const WAY: f64 = 0.5;
/// The longest time for which the drawing waits for an awaited replay.
const HOLD_MAX: Duration = Duration::from_secs(3);

/// The loss of a leader that the visitor is about to cause.
#[derive(Clone, PartialEq)]
pub(crate) enum Loss {
    /// This member crashes.
    Crash(String),
    /// The tab of this member closes.
    ClosedTab(String),
}

/// What the drawing shows.
#[derive(Clone, Default)]
enum Playback {
    #[default]
    Present,
    /// The scene before a win, since the given time. The winner is a secret until its replay.
    Held(Scene, f64),
    Replay(Position),
}

/// The step that a replay shows.
#[derive(Clone)]
struct Position {
    steps: Vec<Step>,
    faults: Vec<Fault>,
    index: usize,
    /// The time at which the step has begun.
    since: f64,
}

/// Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Player {
    facts: LessonFacts,
    /// The last election, and the faults of links during it.
    pub(crate) election: RwSignal<Option<(Election, Vec<Fault>)>>,
    /// The loss whose replay begins by itself.
    pub(crate) awaited: RwSignal<Option<Loss>>,
    playback: RwSignal<Playback>,
}

impl Player {
    pub(crate) fn new(facts: LessonFacts) -> Self {
        Self {
            facts,
            election: RwSignal::default(),
            awaited: RwSignal::default(),
            playback: RwSignal::default(),
        }
    }

    pub(crate) fn is_playing(self) -> bool {
        matches!(*self.playback.read(), Playback::Replay(_))
    }

    pub(crate) fn is_holding(self) -> bool {
        matches!(*self.playback.read(), Playback::Held(..))
    }

    /// Whether the last election has followed the awaited loss.
    pub(crate) fn has_awaited_election(self) -> bool {
        let election = self.election.read();
        let former = election.as_ref().and_then(|(election, _)| election.former_leader.as_ref());
        match (&*self.awaited.read(), former.filter(|former| !former.runs())) {
            (Some(Loss::Crash(name)), Some(lost)) => lost.name == *name,
            (Some(Loss::ClosedTab(name)), Some(lost)) => {
                lost.name == *name && lost.tab == Some(Tab::Closed)
            }
            _ => false,
        }
    }

    /// Keeps the scene `before` a win in the drawing, if its replay may be the awaited one.
    pub(crate) fn handle_win(self, winner: &str, before: Scene) {
        let Some(Loss::Crash(lost) | Loss::ClosedTab(lost)) = self.awaited.get_untracked() else {
            return;
        };
        match self.playback.get_untracked() {
            Playback::Held(..) if lost == winner => self.stop(),
            Playback::Present if lost != winner => {
                let now = time::epoch_ms();
                self.playback.set(Playback::Held(before, now));
                let release = move || {
                    if matches!(self.playback.get_untracked(), Playback::Held(_, at) if at == now) {
                        self.stop();
                    }
                };
                set_timeout(release, HOLD_MAX);
            }
            _ => {}
        }
    }

    /// Shows the first step of the replay.
    pub(crate) fn play(self) {
        let Some((Election { steps, .. }, faults)) = self.election.get_untracked() else { return };
        let since = time::epoch_ms();
        self.playback.set(Playback::Replay(Position { steps, faults, index: 0, since }));
    }

    pub(crate) fn stop(self) {
        self.playback.set(Playback::Present);
    }

    /// Moves the replay by some steps. After its last one, the drawing shows the present again.
    pub(crate) fn step(self, by: isize) {
        let Playback::Replay(position) = self.playback.get_untracked() else { return };
        let (index, count) = (position.index.saturating_add_signed(by), position.steps.len());
        if index + 1 == count {
            self.facts.count("replays");
        }
        let next = Playback::Replay(Position { index, since: time::epoch_ms(), ..position });
        self.playback.set(if index < count { next } else { Playback::Present });
    }

    /// Whether the replay needs further frames.
    pub(crate) fn is_moving(self, now: f64) -> bool {
        untrack(|| self.read(|position| now < position.since + FLIGHT_MS)) == Some(true)
    }

    /// The number of the step, and the number of all steps.
    pub(crate) fn progress(self) -> Option<String> {
        self.read(|position| format!("{}/{}", position.index + 1, position.steps.len()))
    }

    pub(crate) fn caption(self) -> Option<String> {
        self.read(|position| position.steps[position.index].caption.clone())
    }

    pub(crate) fn round(self) -> Option<Round> {
        self.read(|position| position.steps[position.index].round)
    }

    /// The scene at the time of `frame`, unless the drawing shows the present.
    pub(crate) fn scene(self, frame: RwSignal<f64>) -> Option<Scene> {
        if let Playback::Held(scene, _) = &*self.playback.read() {
            return Some(scene.clone());
        }
        self.read(|position| {
            let Step { members, mut messages, .. } = position.steps[position.index].clone();
            let start = if visit::prefers_reduced_motion() { 1.0 } else { 0.0 };
            let part = (frame.get() - position.since) / FLIGHT_MS;
            for message in &mut messages {
                message.progress = WAY * part.clamp(start, 1.0);
            }
            Scene { members, messages, faults: position.faults.clone() }
        })
    }

    fn read<T>(self, read: impl FnOnce(&Position) -> T) -> Option<T> {
        match &*self.playback.read() {
            Playback::Replay(position) => Some(read(position)),
            Playback::Present | Playback::Held(..) => None,
        }
    }
}
