//! Plays the last election slowly: on request, or by itself when the visitor has caused it.

use leptos::prelude::*;

use crate::browser::{time, visit};
use crate::cluster::rules::replay::{Election, Step};
use crate::cluster::rules::scene::{Fault, Scene, Tab};
use crate::learn::state::lesson_facts::LessonFacts;

/// How long a replay shows each step, and how long a message would take for its whole way.
const STEP_MS: f64 = 2800.0;
const FLIGHT_MS: f64 = 1400.0;
/// The part of its way after which a replayed message stands still, to be looked at.
const WAY: f64 = 0.75;

/// The loss of a leader that the visitor is about to cause.
#[derive(Clone, PartialEq)]
pub(crate) enum Loss {
    /// This member crashes.
    Crash(String),
    /// The tab of this member closes.
    ClosedTab(String),
}

/// The step that a replay shows.
#[derive(Clone)]
struct Position {
    steps: Vec<Step>,
    faults: Vec<Fault>,
    index: usize,
    /// The time at which the step has begun.
    since: f64,
    is_paused: bool,
}

/// Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Player {
    facts: LessonFacts,
    /// The last election, and the faults of links during it.
    pub(crate) election: RwSignal<Option<(Election, Vec<Fault>)>>,
    /// The loss whose election plays by itself.
    pub(crate) awaited: RwSignal<Option<Loss>>,
    position: RwSignal<Option<Position>>,
}

impl Player {
    pub(crate) fn new(facts: LessonFacts) -> Self {
        Self {
            facts,
            election: RwSignal::default(),
            awaited: RwSignal::default(),
            position: RwSignal::default(),
        }
    }

    pub(crate) fn is_playing(self) -> bool {
        self.position.read().is_some()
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

    /// Begins the replay. A user who has asked for less motion takes each step by hand.
    pub(crate) fn play(self) {
        let Some((Election { steps, .. }, faults)) = self.election.get_untracked() else { return };
        let is_paused = visit::prefers_reduced_motion();
        let since = time::epoch_ms();
        self.position.set(Some(Position { steps, faults, index: 0, since, is_paused }));
    }

    pub(crate) fn stop(self) {
        self.position.set(None);
    }

    /// Moves the replay by some steps. After its last one, the drawing shows the present again.
    pub(crate) fn step(self, by: isize, is_paused: bool) {
        let Some(position) = self.position.get_untracked() else { return };
        let (index, count) = (position.index.saturating_add_signed(by), position.steps.len());
        if index + 1 == count {
            self.facts.count("replays");
        }
        let since = time::epoch_ms();
        let next = Position { index, since, is_paused, ..position };
        self.position.set((index < count).then_some(next));
    }

    /// Takes the next step if it is due. Returns whether the replay needs further frames.
    pub(crate) fn advance(self, now: f64) -> bool {
        let is_due = |it: &Position| !it.is_paused && now > it.since + STEP_MS;
        if self.position.read_untracked().as_ref().is_some_and(is_due) {
            self.step(1, false);
        }
        let moves = |it: &Position| !it.is_paused || now < it.since + FLIGHT_MS;
        self.position.read_untracked().as_ref().is_some_and(moves)
    }

    /// The number of the step, the number of all steps, and what happens.
    pub(crate) fn caption(self) -> Option<String> {
        let position = self.position.read();
        let Position { steps, index, .. } = position.as_ref()?;
        Some(format!("{}/{} {}", index + 1, steps.len(), steps[*index].caption))
    }

    /// The scene of the replay at the time of `frame`.
    pub(crate) fn scene(self, frame: RwSignal<f64>) -> Option<Scene> {
        let position = self.position.read();
        let position = position.as_ref()?;
        let Step { members, mut messages, .. } = position.steps[position.index].clone();
        let start = if visit::prefers_reduced_motion() { WAY } else { 0.0 };
        let progress = (frame.get() - position.since) / FLIGHT_MS;
        for message in &mut messages {
            message.progress = progress.max(start).min(WAY);
        }
        Some(Scene { members, messages, faults: position.faults.clone() })
    }
}
