//! Tracks a learner's progress through a lesson.

use serde::{Deserialize, Serialize};

use super::{Facts, Guess, Lesson};

/// The progress of a learner in a lesson. A completed step stays completed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LessonProgress {
    /// The index of the current step. At the end it is the number of steps.
    pub current_step: usize,
    /// The chosen answer to the question of each step.
    chosen: Vec<Option<String>>,
    /// The facts at the beginning of the current step, once they are known. They are not saved,
    /// because a reload changes facts, such as the leader, that the learner is to change.
    #[serde(skip)]
    before: Option<Facts>,
    /// The facts at the end of each step.
    after: Vec<Facts>,
    /// The facts that `keep:` settings have saved.
    saved: Facts,
}

/// The result of a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guessed {
    /// The chosen answer.
    pub chosen: String,
    /// The right answer.
    pub right: String,
}

impl LessonProgress {
    /// Handles new facts, and completes steps whose conditions hold.
    pub fn advance(&mut self, lesson: &Lesson, facts: &Facts) {
        let mut now = facts.clone();
        now.extend(&self.saved);
        let Some(step) = lesson.steps.get(self.current_step) else { return };
        if self.waits_for_guess(lesson) {
            return;
        }
        let before = self.before.get_or_insert_with(|| now.clone());
        if !step.until.iter().all(|condition| condition.holds(before, &now)) {
            return;
        }
        for (name, fact) in &step.keep {
            self.saved.set(name.as_str(), now.get(fact));
        }
        now.extend(&self.saved);
        self.after.push(now);
        self.before = None;
        self.current_step += 1;
        // Check the next step at once, because the same facts may already complete it.
        self.advance(lesson, facts);
    }

    /// Records the answer to the question of the current step.
    pub fn guess(&mut self, answer: &str) {
        self.chosen.resize(self.current_step + 1, None);
        self.chosen[self.current_step] = Some(answer.into());
        self.before = None;
    }

    /// Whether the current step asks a question before it shows its task.
    pub fn waits_for_guess(&self, lesson: &Lesson) -> bool {
        let guess = lesson.steps.get(self.current_step).and_then(|step| step.guess.as_ref());
        guess.is_some() && self.chosen(self.current_step).is_none()
    }

    /// The chosen answer of a step.
    pub fn chosen(&self, step: usize) -> Option<&str> {
        self.chosen.get(step)?.as_deref()
    }

    /// The result of a question, once its step is complete.
    pub fn guessed(&self, step: usize, guess: &Guess) -> Option<Guessed> {
        let facts = self.after.get(step)?;
        Some(Guessed { chosen: self.chosen(step)?.into(), right: facts.fill(&guess.right) })
    }

    /// Fills in the `{fact}` placeholders in a step's text. A completed step uses the facts from
    /// its end, the current step those from its start, and any other step the latest `facts`.
    pub fn fill(&self, step: usize, text: &str, facts: &Facts) -> String {
        let at_start = self.before.as_ref().filter(|_| step == self.current_step);
        if let Some(known) = self.after.get(step).or(at_start) {
            return known.fill(text);
        }
        let mut now = facts.clone();
        now.extend(&self.saved);
        now.fill(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LESSON: &str = "\
# Lesson

## Put
until: revision > before
keep: old = revision

## Crash
guess: Who? | 1 | 2
right: {leader}
until: leader != before
until: leader != none
";

    fn facts(revision: i64, leader: &str) -> Facts {
        let mut facts = Facts::default();
        facts.set("revision", revision);
        facts.set("leader", leader);
        facts
    }

    #[test]
    fn saved_progress_goes_on_and_a_reload_completes_no_step() {
        let lesson = Lesson::parse(LESSON).unwrap();
        let mut progress = LessonProgress::default();
        progress.advance(&lesson, &facts(5, "1"));
        progress.advance(&lesson, &facts(6, "1"));
        progress.guess("2");
        progress.advance(&lesson, &facts(6, "1"));
        let saved = serde_json::to_string(&progress).unwrap();
        let mut progress: LessonProgress = serde_json::from_str(&saved).unwrap();
        progress.advance(&lesson, &facts(6, "3"));
        assert_eq!((progress.current_step, progress.chosen(1)), (1, Some("2")));
        assert_eq!(progress.fill(1, "{old}", &facts(9, "3")), "6");
    }

    #[test]
    fn steps_complete_themselves_after_the_guess() {
        let lesson = Lesson::parse(LESSON).unwrap();
        let mut progress = LessonProgress::default();
        progress.advance(&lesson, &facts(5, "1"));
        progress.advance(&lesson, &facts(5, "1"));
        assert_eq!(progress.current_step, 0);
        progress.advance(&lesson, &facts(6, "1"));
        assert_eq!((progress.current_step, progress.waits_for_guess(&lesson)), (1, true));
        assert_eq!(progress.fill(1, "since {old}, {revision}", &facts(9, "1")), "since 6, 9");
        // Events before the answer do not count.
        progress.advance(&lesson, &facts(9, "3"));
        progress.guess("1");
        for leader in ["3", "none"] {
            progress.advance(&lesson, &facts(9, leader));
            assert_eq!(progress.current_step, 1, "{leader}");
        }
        let guess = lesson.steps[1].guess.as_ref().unwrap();
        assert_eq!(progress.guessed(1, guess), None);
        progress.advance(&lesson, &facts(9, "2"));
        assert_eq!(progress.current_step, 2);
        let guessed = Guessed { chosen: "1".into(), right: "2".into() };
        assert_eq!(progress.guessed(1, guess), Some(guessed));
        assert_eq!(progress.fill(0, "{revision}", &facts(9, "2")), "6");
    }
}
