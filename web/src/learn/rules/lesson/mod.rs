//! Lessons: tutorials whose steps are ticked off when the cluster reaches the required state.
//!
//! A lesson is a text file, so that teachers can write one without a compiler;
//! `web/lessons/README.md` describes the format. [`Lesson::parse`] reads it, and a
//! [`LessonProgress`] uses the [`Facts`] about a cluster to complete its steps. The cluster
//! consists of the members of this page, or of simulated ones. A *task* is a lesson with one step,
//! which is checked only on request, as in an exam.

mod facts;
mod parse;
mod progress;
mod text;

pub use facts::{Condition, Facts};
pub use progress::{Guessed, LessonProgress, Mark};
pub use text::{Run, has_name, runs};

/// The fact that counts the members which run in other tabs.
pub const IN_OTHER_TABS: &str = "members in other tabs";

/// The cluster that a lesson is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The members of this page.
    #[default]
    Live,
    /// A simulated cluster.
    Lab,
}

/// A lesson.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Lesson {
    /// The lesson's title.
    pub title: String,
    /// The cluster that the lesson uses.
    pub stage: Stage,
    /// Whether the model of Kubernetes runs on that cluster.
    pub needs_kubernetes: bool,
    /// What the learner will see, for the list of lessons.
    pub about: String,
    /// About how many minutes the lesson takes.
    pub minutes: Option<u32>,
    /// Whether this is a task as in an exam.
    pub is_task: bool,
    /// The details of a task that vary by seed: (name, choices).
    pub picks: Vec<(String, Vec<String>)>,
    /// The parts of the screen that all steps need.
    pub needs: String,
    /// Paragraphs before the first step.
    pub intro: Vec<String>,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// A step of a lesson.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Step {
    /// A short title of the task.
    pub title: String,
    /// Paragraphs.
    pub text: Vec<String>,
    /// Commands that the user can run from here, without the word `etcdctl`.
    pub commands: Vec<String>,
    /// Further commands, each of which is shown while its condition holds.
    pub offers: Vec<(Condition, String)>,
    /// Whether the step shows the editor of etcd's manifest.
    pub shows_manifest: bool,
    /// A question before the task.
    pub guess: Option<Guess>,
    /// The checklist, which completes the step.
    pub until: Vec<Goal>,
    /// Explanations of near misses, of which the first that applies is shown.
    pub hints: Vec<(Condition, String)>,
    /// Further parts of the screen that this step needs.
    pub needs: String,
    /// Whether the step ends without an action of the learner.
    pub is_passive: bool,
    /// How the page makes the data that the step begins with, when it is started again.
    pub preparations: Vec<Preparation>,
    /// The faults that the step begins with; in the Lab, a script. Empty for a healthy cluster.
    pub cluster: String,
    /// The earlier step from which this one has to be started again.
    pub again_from: Option<usize>,
    /// The commands whose output a task's check reads: (name of the fact, command).
    pub asks: Vec<(String, String)>,
    /// Facts that are saved under other names at the end of the step: (new name, fact).
    pub keep: Vec<(String, String)>,
    /// An explanation for the end of the step.
    pub done: Vec<String>,
}

/// An item of a step's checklist.
#[derive(Clone, Debug, PartialEq)]
pub struct Goal {
    /// When the goal is reached.
    pub condition: Condition,
    /// The goal in words.
    pub label: String,
    /// What the check of a task says if the goal is not reached.
    pub advice: String,
    /// Whether the other goals count only what is done while this one is reached.
    pub is_premise: bool,
}

/// One thing that the page does to start a step again.
#[derive(Clone, Debug, PartialEq)]
pub enum Preparation {
    /// Runs a command of the terminal, unseen.
    Run(String),
    /// Waits until a condition holds.
    Wait(Condition),
    /// Saves a fact under another name: (new name, fact).
    Keep(String, String),
}

/// A question before the task of a step.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Guess {
    /// The question.
    pub question: String,
    /// The possible answers.
    pub answers: Vec<String>,
    /// The right answer. It may contain facts such as `{leader}`, which are known at the end of the
    /// step.
    pub right: String,
}

impl Lesson {
    /// Whether the lesson works with the terminal's files.
    pub fn uses_files(&self) -> bool {
        self.is_task || self.needs_kubernetes || self.steps.iter().any(|step| step.shows_manifest)
    }

    /// The keys and locks that the lesson uses in its conditions and texts.
    pub fn keys(&self) -> Vec<String> {
        let names = self.steps.iter().flat_map(|step| {
            let goals = step.until.iter().map(|goal| &goal.condition);
            let others = step.hints.iter().chain(&step.offers);
            let conditions = goals.chain(others.map(|(condition, _)| condition));
            let kept = step.keep.iter().map(|(_, fact)| fact.as_str());
            conditions.flat_map(Condition::facts).chain(kept)
        });
        let mut keys: Vec<String> = Vec::new();
        for key in names.filter_map(facts::key_of) {
            if !keys.iter().any(|known| known == key) {
                keys.push(key.into());
            }
        }
        keys
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::learn::rules::glossary;

    #[test]
    fn every_lesson_is_valid_and_its_terms_are_explained() {
        let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/lessons/");
        let list = fs::read_to_string(format!("{dir}list.txt")).unwrap();
        assert!(list.lines().count() > 5);
        for file in list.lines().filter(|line| line.ends_with(".md")) {
            let text = fs::read_to_string(format!("{dir}{file}")).expect(file);
            let lesson = Lesson::parse(&text).unwrap_or_else(|error| panic!("{file}: {error}"));
            assert!(
                !lesson.about.is_empty() && lesson.minutes.is_some(),
                "{file} is not described"
            );
            for goal in lesson.steps.iter().flat_map(|step| &step.until) {
                let is_in_words = Condition::parse(&goal.label).as_ref() != Ok(&goal.condition);
                assert!(is_in_words, "{file}: `{}` has no label", goal.label);
                assert!(!lesson.is_task || !goal.advice.is_empty(), "{file}: {}", goal.label);
            }
            let steps = lesson.steps.iter().flat_map(|step| step.text.iter().chain(&step.done));
            for run in lesson.intro.iter().chain(steps).flat_map(|text| runs(text)) {
                if let Run::Word(_, word) = run {
                    assert!(glossary::meaning(&word).is_some(), "{file}: [{word}]");
                }
            }
        }
    }
}
