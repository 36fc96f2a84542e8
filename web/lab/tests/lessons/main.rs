//! A learner who does things out of order, twice and in other ways can finish each lesson.
//!
//! In each step the learner acts at random, and then starts the step again. From there some
//! ordinary move has to end the step, and nothing else may. Lessons in the Lab are played on its
//! simulator, and the others on a sketch of the page. `tests/page/wander.test.mjs` plays them all
//! in a browser, with fewer seeds. [`near_misses`] has the wrong work that each step refuses.

mod lab;
mod near_misses;
mod page;
mod runs;

use std::fs;

use kvorum_web::learn::rules::lesson::{Facts, Lesson, LessonProgress, Preparation, Stage};
use sim::random::Random;

const DETOURS_PER_STEP: usize = 4;

/// What a lesson is played on.
trait World: Default {
    const SEEDS: u64;
    /// The actions of a learner beside typing commands.
    const ACTIONS: &[&str];
    /// Ordinary ways to a goal, as actions between `; `. `try` stands for the step's commands.
    const MOVES: &[&str];

    /// Does an action or runs a command. Returns whether that has worked.
    fn act(&mut self, action: &str) -> bool;
    /// Brings back all members; with `resets_files`, also the node's first files.
    fn heal(&mut self, resets_files: bool);
    /// Names the keys and locks that the lesson has facts about.
    fn follow(&mut self, _keys: &[String]) {}
    /// Makes the faults of a step's `cluster:`.
    fn arrange(&mut self, cluster: &str);
    fn facts(&self) -> Facts;
}

struct Learner<'l, W> {
    lesson: &'l Lesson,
    progress: LessonProgress,
    world: W,
    story: Vec<String>,
}

impl<W: World> Learner<'_, W> {
    fn fill(&self, text: &str) -> String {
        self.progress.fill(self.progress.current_step, text, &self.world.facts())
    }

    fn act(&mut self, action: &str) {
        let action = self.fill(action);
        self.world.act(&action);
        self.progress.advance(self.lesson, &self.world.facts());
        self.story.push(action);
    }

    fn guess(&mut self) {
        if self.progress.waits_for_guess(self.lesson) {
            self.progress.guess("anything");
        }
        self.progress.advance(self.lesson, &self.world.facts());
    }

    /// Does what `Attempt::prepare` does in the page.
    fn start_again(&mut self) {
        self.progress.start_again(self.lesson);
        let step = &self.lesson.steps[self.progress.current_step];
        self.story.push(format!("start `{}` again", step.title));
        self.world.heal(!step.preparations.is_empty());
        for preparation in &step.preparations {
            let facts = self.progress.with_saved(&self.world.facts());
            let has_worked = match preparation {
                Preparation::Run(line) => self.world.act(&facts.fill(line)),
                Preparation::Wait(condition) => condition.holds(&facts, &facts),
                Preparation::Keep(name, fact) => {
                    self.progress.keep(name, facts.get(fact));
                    facts.get(fact) != "none" || fact.ends_with("restores")
                }
            };
            assert!(has_worked, "{preparation:?} fails after {:?}", self.story);
        }
        self.world.arrange(&step.cluster);
        let index = self.progress.current_step;
        self.guess();
        assert_eq!(self.progress.current_step, index, "nothing is left to do: {:?}", self.story);
    }

    fn make(&mut self, a_move: &str) {
        let step = self.progress.current_step;
        for action in a_move.split("; ") {
            match action {
                "try" if self.progress.current_step == step => self.try_commands(),
                "try" => {}
                _ => self.act(action),
            }
        }
    }

    /// Runs the commands that the step shows, and then those that it offers as a result.
    fn try_commands(&mut self) {
        let shown = |own: &Self| own.progress.commands(own.lesson, &own.world.facts());
        let (step, first) = (self.progress.current_step, shown(self));
        first.iter().for_each(|line| self.act(line));
        if self.progress.current_step == step {
            shown(self).iter().filter(|line| !first.contains(line)).for_each(|line| self.act(line));
        }
    }

    /// Replays the moves from the step with which `index` starts again, up to that step.
    fn return_to(&mut self, index: usize, moves: &[&str]) {
        self.start_again();
        while self.progress.current_step < index {
            let earlier = self.progress.current_step;
            self.make(moves[earlier]);
            self.guess();
            assert!(self.progress.current_step > earlier, "stuck after {:?}", self.story);
        }
    }
}

fn learner<W: World>(lesson: &Lesson) -> Learner<'_, W> {
    let (progress, world, story) = <_>::default();
    let mut learner = Learner::<W> { lesson, progress, world, story };
    learner.world.follow(&lesson.keys());
    learner.world.heal(true);
    learner.guess();
    learner
}

/// A learner who has ended the first steps with these moves, and has started the next one again.
fn learner_after<'l, W: World>(lesson: &'l Lesson, moves: &[&str]) -> Learner<'l, W> {
    let mut learner = learner::<W>(lesson);
    for earlier in moves {
        learner.make(earlier);
        learner.guess();
    }
    learner.return_to(moves.len(), moves);
    learner
}

/// For each step, up to `count` moves that end it for a learner who has made no detour.
fn ways<W: World>(lesson: &Lesson, count: usize) -> Vec<Vec<&'static str>> {
    let mut ways: Vec<Vec<&str>> = Vec::new();
    for (index, step) in lesson.steps.iter().enumerate() {
        let firsts = Vec::from_iter(ways.iter().map(|moves| moves[0]));
        let ends_it = |a_move: &&str| {
            let mut learner = learner_after::<W>(lesson, &firsts);
            learner.make(a_move);
            learner.progress.current_step == index + 1
        };
        ways.push(W::MOVES.iter().copied().filter(ends_it).take(count).collect());
        assert!(!ways[index].is_empty(), "{}: no move ends `{}`", lesson.title, step.title);
    }
    ways
}

fn wander<W: World>(lesson: &Lesson) {
    let ways = ways::<W>(lesson, usize::MAX);
    let firsts = Vec::from_iter(ways.iter().map(|moves| moves[0]));
    let commands = lesson.steps.iter().flat_map(|step| &step.commands).map(String::as_str);
    let detours = Vec::from_iter(commands.chain(W::ACTIONS.iter().copied()));
    for seed in 0..W::SEEDS {
        let (mut random, mut learner) = (Random::new(seed), learner::<W>(lesson));
        while learner.progress.current_step < ways.len() {
            for _ in 0..DETOURS_PER_STEP {
                learner.act(random.pick(&detours).unwrap());
            }
            let index = learner.progress.current_step;
            let Some(moves) = ways.get(index) else { break };
            learner.return_to(index, &firsts);
            if learner.progress.current_step == index {
                learner.make(random.pick(moves).unwrap());
            }
            let (title, story) = (&lesson.title, &learner.story);
            assert!(learner.progress.current_step > index, "{title}, seed {seed}: {story:?}");
            if random.in_1000(500) {
                learner.guess();
            }
        }
    }
}

/// Reads a file by its path in the repository.
fn read(path: &str) -> String {
    fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// The lessons and tasks of the list, with their names.
fn listed() -> Vec<(String, Lesson)> {
    let list = read("web/lessons/list.txt");
    let parse = |name| Lesson::parse(&read(&format!("web/lessons/{name}.md"))).unwrap();
    let names = list.lines().filter_map(|line| line.strip_suffix(".md"));
    names.map(|name| (name.into(), parse(name))).collect()
}

fn lessons(stage: Stage) -> Vec<Lesson> {
    let all = listed().into_iter().map(|(_, lesson)| lesson);
    let own = Vec::from_iter(all.filter(|lesson| lesson.stage == stage && !lesson.is_task));
    assert!(!own.is_empty());
    own
}

#[test]
fn each_lesson_on_the_page_can_be_finished_after_detours() {
    lessons(Stage::Live).iter().for_each(wander::<page::Page>);
}

#[test]
fn each_lesson_in_the_lab_can_be_finished_after_detours() {
    lessons(Stage::Lab).iter().for_each(wander::<lab::Simulation>);
}
