//! The Lab: a simulated cluster that the page controls. A *moment* is a point in virtual time, in
//! milliseconds, and the *inputs* of a script are the user's actions with their times.

use kvorum_web::cluster::rules::live;
use kvorum_web::learn::rules::lesson::Facts;

use crate::recording::{Event, View};
use crate::script::{Input, Script};
use crate::world::World;

/// The maximum length of a simulation, in virtual ms. It keeps replays short.
pub const MAX_DURATION_MS: u64 = 600_000;

/// How far [`Lab::next`] simulates ahead to find an event, in virtual ms.
const LOOKAHEAD_MS: u64 = 5000;

/// The counters of events that a lesson can wait for.
const COUNTERS: [&str; 10] = [
    "puts",
    "deletes",
    "gets",
    "serializable gets",
    "answers",
    "confirmed puts",
    "values read",
    "errors",
    "campaigns",
    "dropped",
];

/// A simulated cluster that is determined by its script.
pub struct Lab {
    script: Script,
    world: World,
    /// The number of inputs of the script that were applied.
    applied_inputs: usize,
}

impl Lab {
    /// A cluster at the beginning of its script.
    #[must_use]
    pub fn new(script: Script) -> Self {
        Self { world: World::new(&script), script, applied_inputs: 0 }
    }

    /// The moment that the page shows when it opens the script.
    #[must_use]
    pub fn at(&self) -> u64 {
        self.script.at
    }

    /// The time up to which the cluster was simulated.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.world.now()
    }

    /// Whether an invariant was violated, which ends the run.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.world.is_over
    }

    /// Simulates the cluster up to a moment, in no more than `steps` steps. Returns whether all
    /// events of that millisecond have happened.
    pub fn advance(&mut self, until: u64, steps: u64) -> bool {
        let until = until.min(MAX_DURATION_MS);
        for _ in 0..steps {
            let input =
                self.script.inputs.get(self.applied_inputs).filter(|input| input.at <= until);
            if self.world.step(input.map_or(until, |input| input.at)) {
                continue;
            }
            let Some(input) = input.filter(|_| !self.world.is_over) else { return true };
            self.world.act(&input.action);
            self.applied_inputs += 1;
        }
        false
    }

    /// Parses an action, and adds it to the script at the time `at`. If the simulation is past that
    /// time, it restarts, and the caller must [`advance`](Self::advance) it again.
    ///
    /// # Errors
    /// Fails with a message for the user if the action is invalid.
    pub fn act(&mut self, at: u64, text: &str) -> Result<(), String> {
        let at = at.min(MAX_DURATION_MS);
        let action = self.script.parse_action(text)?;
        let mut script = self.script.clone();
        script.add(Input { at, action })?;
        if at < self.now() || self.world.is_over {
            *self = Self::new(script);
        } else {
            self.script = script;
        }
        Ok(())
    }

    /// The title of the script.
    #[must_use]
    pub fn title(&self) -> &str {
        &self.script.title
    }

    /// Sets the title.
    pub fn set_title(&mut self, title: &str) {
        self.script.title = title.trim().to_owned();
    }

    /// A copy of the script that opens at the moment `at`.
    #[must_use]
    pub fn script(&self, at: u64) -> Script {
        Script { at, ..self.script.clone() }
    }

    /// The state to draw at a simulated moment.
    #[must_use]
    pub fn view(&self, at: f64) -> View {
        self.world.story.recording.view(at)
    }

    /// The facts for lessons at a simulated moment.
    #[must_use]
    pub fn facts(&self, at: f64) -> Facts {
        let mut facts = live::facts(&self.view(at).scene);
        let events = &self.events()[..self.events().partition_point(|event| event.at as f64 <= at)];
        for counter in COUNTERS {
            facts.set(counter, events.iter().filter(|it| it.counters.contains(&counter)).count());
        }
        facts.set("broken promises", u8::from(self.is_over()));
        facts.set_if("broken rule", self.script.broken_rule(at as u64));
        facts
    }

    /// The events so far, in order.
    #[must_use]
    pub fn events(&self) -> &[Event] {
        &self.world.story.recording.events
    }

    /// Simulates until there is an event after `at`, and returns its moment. If there is none
    /// within [`LOOKAHEAD_MS`], returns the moment that was reached.
    pub fn next(&mut self, at: f64) -> u64 {
        let until = at as u64 + LOOKAHEAD_MS;
        loop {
            if let Some(next) = self.world.story.recording.next(at) {
                return next;
            }
            if self.advance(until, 1) {
                return self.now().min(until);
            }
        }
    }

    /// The last moment before `at` with an event.
    #[must_use]
    pub fn previous(&self, at: f64) -> u64 {
        self.world.story.recording.previous(at).unwrap_or(0)
    }
}
