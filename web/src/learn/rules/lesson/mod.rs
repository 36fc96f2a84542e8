//! Lessons: tutorials whose steps are ticked off when the cluster reaches the required state.
//!
//! A lesson is a text file, so that teachers can write one without a compiler;
//! `web/lessons/README.md` describes the format. [`Lesson::parse`] reads it, and a
//! [`LessonProgress`] uses the [`Facts`] about a cluster to complete its steps. The cluster
//! consists of the members of this page, or of simulated ones.

mod facts;
mod parse;
mod progress;
mod text;

pub use facts::{Condition, Facts};
pub use progress::{Guessed, LessonProgress};
pub use text::{Run, runs};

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
    /// Whether the step shows the editor of etcd's manifest.
    pub shows_manifest: bool,
    /// A question before the task.
    pub guess: Option<Guess>,
    /// The conditions that complete the step.
    pub until: Vec<Condition>,
    /// Facts that are saved under other names at the end of the step: (new name, fact).
    pub keep: Vec<(String, String)>,
    /// An explanation for the end of the step.
    pub done: Vec<String>,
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
    /// The keys that the lesson uses in its conditions and texts.
    pub fn keys(&self) -> Vec<String> {
        let names = self.steps.iter().flat_map(|step| {
            let until = step.until.iter().map(|condition| condition.fact.as_str());
            until.chain(step.keep.iter().map(|(_, fact)| fact.as_str()))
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
        for file in list.lines() {
            let text = fs::read_to_string(format!("{dir}{file}")).expect(file);
            let lesson = Lesson::parse(&text).unwrap_or_else(|error| panic!("{file}: {error}"));
            assert!(
                !lesson.about.is_empty() && lesson.minutes.is_some(),
                "{file} is not described"
            );
            let steps = lesson.steps.iter().flat_map(|step| step.text.iter().chain(&step.done));
            for run in lesson.intro.iter().chain(steps).flat_map(|text| runs(text)) {
                if let Run::Word(_, word) = run {
                    assert!(glossary::meaning(&word).is_some(), "{file}: [{word}]");
                }
            }
        }
    }
}
