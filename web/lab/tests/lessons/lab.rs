//! The Lab's simulator, as a learner uses it.

use kvorum_lab::{Lab, Script};
use kvorum_web::learn::rules::lesson::Facts;

use crate::World;

/// The virtual time that an action takes, and for which a learner lets the simulation run.
const ACTION_MS: u64 = 20;
const PLAY_MS: u64 = 4000;

pub(crate) struct Simulation {
    lab: Lab,
    at: u64,
    whys: u32,
}

impl Default for Simulation {
    fn default() -> Self {
        Self::open("")
    }
}

impl Simulation {
    fn open(script: &str) -> Self {
        let lab = Lab::new(Script::parse(script).unwrap());
        let mut simulation = Self { at: lab.at(), lab, whys: 0 };
        simulation.run(0);
        simulation
    }

    fn run(&mut self, milliseconds: u64) {
        assert!(self.lab.advance(self.at + milliseconds, u64::MAX));
        self.at = self.lab.now().min(self.at + milliseconds);
    }
}

impl World for Simulation {
    const SEEDS: u64 = 3;
    const ACTIONS: &[&str] = &[
        "play",
        "crash 1",
        "crash 2",
        "start 1",
        "freeze 3",
        "isolate 1",
        "heal",
        "put 2 a=2",
        "members 2",
        "members 5",
        "break disk",
    ];
    const MOVES: &[&str] = &[
        "play",
        "crash 1; play",
        "freeze 1; play",
        "why; start 1; play",
        "isolate 1; put 1 a=1",
        "heal; play",
        "members 4; play",
        "members 5; play",
        "crash 2 3; play",
        "play; put 1 a=1; play",
        "crash 1 2 3",
        "start 1 2 3; play; get 1 a; play",
        "break disk; put 1 a=2; play; crash 1 2 3; start 1 2 3; play",
    ];

    fn act(&mut self, action: &str) -> bool {
        match action {
            "why" => self.whys += 1,
            "play" => self.run(PLAY_MS),
            _ if action.starts_with("members") => *self = Self::open(action),
            _ if self.lab.act(self.at, action).is_ok() => self.run(ACTION_MS),
            _ => return false,
        }
        true
    }

    /// The script of a step says all.
    fn heal(&mut self, _: bool) {}

    fn arrange(&mut self, script: &str) {
        *self = Self::open(script);
    }

    fn facts(&self) -> Facts {
        let mut facts = self.lab.facts(self.at as f64);
        facts.set("whys", self.whys);
        facts
    }
}
