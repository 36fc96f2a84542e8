//! Tracks a learner's progress through a lesson.

use serde::{Deserialize, Serialize};

use super::facts::NONE;
use super::{Facts, Goal, Guess, Lesson, Stage};

/// The hint of all steps that need a majority, while there is none.
const NO_MAJORITY: &str = "No majority of the members works together now, so nothing can be \
    written. Bring members and links back, or press **Start this step again**.";

/// The progress of a learner in a lesson. A completed step stays completed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LessonProgress {
    /// The index of the current step. At the end it is the number of steps.
    pub current_step: usize,
    /// The first completed step whose explanation is still in view.
    #[serde(default)]
    pub first_unread: usize,
    /// The chosen answer to the question of each step.
    chosen: Vec<Option<String>>,
    /// The facts at the beginning of the current step, once they are known.
    before: Option<Facts>,
    /// The latest facts, once the step's cluster is ready. They tell what a reload has changed.
    last: Option<Facts>,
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

/// An item of a checklist, as it stands now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Whether the goal is reached.
    pub is_reached: bool,
    /// The goal in words.
    pub label: String,
    /// What to do if it is not reached, in a task.
    pub advice: String,
}

impl LessonProgress {
    /// The beginning of a task, with the details that this seed picks.
    pub fn with_seed(lesson: &Lesson, seed: u32) -> Self {
        let (mut progress, mut state) = (Self::default(), u64::from(seed));
        let mut next = || {
            // SplitMix64, shortened: neighbouring seeds must give unrelated picks.
            state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
            ((state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 40) as usize
        };
        progress.saved.set("number", 1000 + next() % 9000);
        for (name, choices) in &lesson.picks {
            let choice = progress.saved.fill(&choices[next() % choices.len()]);
            progress.saved.set(name.as_str(), choice);
        }
        progress
    }

    /// Handles new facts, and completes steps whose conditions hold.
    pub fn advance(&mut self, lesson: &Lesson, facts: &Facts) {
        let first = self.current_step;
        self.last = Some(facts.clone());
        // Several steps may end at once, because the same facts may complete the next one.
        while let Some(step) = lesson.steps.get(self.current_step) {
            if self.waits_for_guess(lesson) {
                return;
            }
            self.begin(facts);
            let marks = self.marks(lesson, facts);
            let is_missing = |(goal, mark): (&Goal, &Mark)| goal.is_premise && !mark.is_reached;
            if step.until.iter().zip(&marks).any(is_missing) {
                self.before = Some(self.with_saved(facts));
            }
            if !marks.iter().all(|mark| mark.is_reached) {
                return;
            }
            for (name, fact) in &step.keep {
                self.keep(name, self.with_saved(facts).get(fact));
            }
            if self.current_step == first && !step.is_passive {
                self.first_unread = first;
            }
            self.after.push(self.with_saved(facts));
            self.before = None;
            self.current_step += 1;
        }
    }

    /// Takes these facts as those of the step's beginning, unless it has begun. A step that begins
    /// during an election takes the winner as its first leader.
    pub fn begin(&mut self, facts: &Facts) {
        let now = self.with_saved(facts);
        let before = self.before.get_or_insert(now);
        if before.get("leader") == NONE {
            before.set("leader", facts.get("leader"));
        }
        self.last = Some(facts.clone());
    }

    /// The faults, as in a step's `cluster:`, that bring the cluster back to where it was before a
    /// reload. The error says why the step has to begin again instead.
    pub fn faults_to_resume(&self, lesson: &Lesson, facts: &Facts) -> Result<String, &'static str> {
        let Some(step) = lesson.steps.get(self.current_step) else { return Ok(String::new()) };
        let last = self.last.as_ref().ok_or("The cluster was not ready before the reload")?;
        if lesson.stage == Stage::Lab || last.get("cluster id") != facts.get("cluster id") {
            return Err("The reload has started a new cluster");
        } else if last.get("troubled links") != "0" || last.get("frozen") != "0" {
            return Err("The reload has mended all links and resumed all members");
        } else if last.get("cache") == "stale" {
            return Err("The reload has discarded the API server’s old cache");
        } else if step.cluster == "leader down" {
            return Err("The reload has discarded the last election");
        }
        Ok(match last.get("members away") {
            NONE => String::new(),
            names => format!("down {names}"),
        })
    }

    /// Goes on after a reload. What that has changed, such as the leader and the counters of the
    /// model, neither reaches a goal nor takes one back.
    pub fn resume(&mut self, facts: &Facts) {
        if let Some((before, last)) = self.before.as_mut().zip(self.last.as_ref()) {
            before.shift(last, facts);
        }
        self.last = Some(facts.clone());
    }

    /// Goes back to the beginning of the current step, or of the earlier one that it names.
    pub fn start_again(&mut self, lesson: &Lesson) {
        let earlier = lesson.steps.get(self.current_step).and_then(|step| step.again_from);
        self.current_step = earlier.unwrap_or(self.current_step);
        self.first_unread = self.current_step;
        self.after.truncate(self.current_step);
        (self.before, self.last) = (None, None);
    }

    /// Saves a value under a name, for texts and conditions.
    pub fn keep(&mut self, name: &str, value: &str) {
        self.saved.set(name, value);
    }

    /// These facts, and those that were saved.
    pub fn with_saved(&self, facts: &Facts) -> Facts {
        let mut all = facts.clone();
        all.extend(&self.saved);
        all
    }

    /// The checklist of the current step.
    pub fn marks(&self, lesson: &Lesson, facts: &Facts) -> Vec<Mark> {
        let now = self.with_saved(facts);
        let before = self.before.as_ref().unwrap_or(&now);
        let goals = lesson.steps.get(self.current_step).map_or(&[][..], |step| &step.until);
        let marks = goals.iter().map(|goal| Mark {
            is_reached: goal.condition.holds(before, &now),
            label: before.fill(&goal.label),
            advice: now.fill(&goal.advice),
        });
        marks.collect()
    }

    /// The explanation of a near miss in the current step.
    pub fn hint(&self, lesson: &Lesson, facts: &Facts) -> Option<String> {
        let (step, before) = (lesson.steps.get(self.current_step)?, self.before.as_ref()?);
        let now = self.with_saved(facts);
        let own = step.hints.iter().find(|(condition, _)| condition.holds(before, &now));
        let lacks_majority = now.get("majority") == "no" && !step.cluster.contains("no majority");
        let general = (lacks_majority && lesson.stage == Stage::Live).then_some(NO_MAJORITY);
        own.map(|(_, text)| text.as_str()).or(general).map(|text| now.fill(text))
    }

    /// The commands that the current step shows now.
    pub fn commands(&self, lesson: &Lesson, facts: &Facts) -> Vec<String> {
        let Some(step) = lesson.steps.get(self.current_step) else { return Vec::new() };
        let now = self.with_saved(facts);
        let before = self.before.as_ref().unwrap_or(&now);
        let offered = step.offers.iter().filter(|(condition, _)| condition.holds(before, &now));
        let tried = step.commands.iter().map(|line| before.fill(line));
        offered.map(|(_, line)| now.fill(line)).chain(tried).collect()
    }

    /// Records the answer to the question of the current step.
    pub fn guess(&mut self, answer: &str) {
        self.chosen.resize(self.chosen.len().max(self.current_step + 1), None);
        self.chosen[self.current_step] = Some(answer.into());
        self.first_unread = self.current_step;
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
        self.with_saved(facts).fill(text)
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

    fn reloaded(progress: &LessonProgress) -> LessonProgress {
        serde_json::from_str(&serde_json::to_string(progress).unwrap()).unwrap()
    }

    fn with(mut facts: Facts, more: &[(&str, &str)]) -> Facts {
        more.iter().for_each(|(name, value)| facts.set(*name, value));
        facts
    }

    #[test]
    fn a_reload_keeps_the_ticks_of_a_step_and_adds_none() {
        let text = "# L\n\n## S\nuntil: revision > before\nuntil: curls > before\n\
            until: curls > before + 1\nuntil: lists > before\n";
        let (lesson, mut progress) = (Lesson::parse(text).unwrap(), LessonProgress::default());
        progress.advance(&lesson, &with(facts(5, "1"), &[("curls", "4")]));
        progress.advance(&lesson, &with(facts(6, "1"), &[("curls", "5")]));
        let (mut progress, now) = (reloaded(&progress), with(facts(6, "2"), &[("lists", "1")]));
        progress.resume(&now);
        let marks = progress.marks(&lesson, &now);
        assert_eq!(Vec::from_iter(marks.iter().map(|m| m.is_reached)), [true, true, false, false]);
    }

    #[test]
    fn a_reload_stops_members_again_or_says_why_the_step_begins_again() {
        let lesson = Lesson::parse(LESSON).unwrap();
        let calm = with(facts(5, "1"), &[("troubled links", "0"), ("frozen", "0")]);
        let after = |more: &[(&str, &str)]| {
            let mut progress = LessonProgress::default();
            progress.advance(&lesson, &with(calm.clone(), more));
            reloaded(&progress).faults_to_resume(&lesson, &calm)
        };
        assert_eq!(after(&[]).unwrap(), "");
        assert_eq!(after(&[("members away", "1 3")]).unwrap(), "down 1 3");
        for fault in ["troubled links", "frozen", "cluster id"] {
            assert!(after(&[(fault, "1")]).is_err(), "{fault}");
        }
        assert!(after(&[("cache", "right")]).is_ok() && after(&[("cache", "stale")]).is_err());
        // Version 0.5.0 has saved no facts of the current step.
        let old = r#"{"current_step":0,"chosen":[],"after":[],"saved":[]}"#;
        let old: LessonProgress = serde_json::from_str(old).unwrap();
        assert!(old.faults_to_resume(&lesson, &calm).is_err());
    }

    #[test]
    fn only_what_is_done_under_the_premise_counts() {
        let text = "# L\n\n## S\nwhile: leader = 2\nuntil: revision > before\n\
            offer: leader != 2 | move {leader} | x\ntry: put\n";
        let (lesson, mut progress) = (Lesson::parse(text).unwrap(), LessonProgress::default());
        assert_eq!(progress.commands(&lesson, &facts(5, "1")), ["move 1 | x", "put"]);
        assert_eq!(progress.commands(&lesson, &facts(5, "2")), ["put"]);
        for (revision, leader, step) in [(5, "1", 0), (6, "1", 0), (6, "2", 0), (7, "2", 1)] {
            progress.advance(&lesson, &facts(revision, leader));
            assert_eq!(progress.current_step, step, "{revision}, {leader}");
        }
    }

    #[test]
    fn saved_progress_goes_on_and_a_reload_completes_no_step() {
        let lesson = Lesson::parse(LESSON).unwrap();
        let mut progress = LessonProgress::default();
        progress.advance(&lesson, &facts(5, "1"));
        progress.advance(&lesson, &facts(6, "1"));
        progress.guess("2");
        progress.advance(&lesson, &facts(6, "1"));
        let mut progress = reloaded(&progress);
        progress.resume(&facts(6, "3"));
        progress.advance(&lesson, &facts(6, "3"));
        assert_eq!((progress.current_step, progress.chosen(1)), (1, Some("2")));
        assert_eq!(progress.fill(1, "{old}", &facts(9, "3")), "6");
    }

    #[test]
    fn a_checklist_is_live_and_a_near_miss_is_explained() {
        let text = "# L\n\n## S\nuntil: leader != before | Member {leader} is gone\n\
            until: revision > 5 | A write\nhint: revision = 5 | Still at {revision}.\n";
        let (lesson, mut progress) = (Lesson::parse(text).unwrap(), LessonProgress::default());
        // The winner of a running election is not the other leader that the step waits for.
        progress.advance(&lesson, &facts(4, "none"));
        progress.advance(&lesson, &facts(6, "1"));
        let marks = progress.marks(&lesson, &facts(5, "2"));
        assert_eq!((marks[0].is_reached, marks[1].is_reached), (true, false));
        assert_eq!(marks[0].label, "Member 1 is gone");
        assert_eq!(progress.hint(&lesson, &facts(5, "2")).unwrap(), "Still at 5.");
        let mut lost = facts(4, "none");
        assert_eq!(progress.hint(&lesson, &lost), None);
        lost.set("majority", "no");
        assert_eq!(progress.hint(&lesson, &lost).unwrap(), NO_MAJORITY);
    }

    #[test]
    fn an_explanation_stays_until_the_learner_acts() {
        let text = "# L\n\n## A\nuntil: revision > 1\n\n## B\nuntil: revision > 2\n\n\
            ## C\nuntil: revision > 2\n\n## D\npassive: yes\nuntil: revision > 3\n\n\
            ## E\nagain: B\nuntil: revision > 9\n";
        let (lesson, mut progress) = (Lesson::parse(text).unwrap(), LessonProgress::default());
        for (revision, unread) in [(2, 0..1), (3, 1..3), (4, 1..4)] {
            progress.advance(&lesson, &facts(revision, "1"));
            assert_eq!(progress.first_unread..progress.current_step, unread);
        }
        progress.start_again(&lesson);
        assert_eq!((progress.current_step, progress.after.len()), (1, 1));
    }

    #[test]
    fn the_seed_picks_the_details_of_a_task() {
        let text = "# T\ntask: yes\npick: file = a{number} | b\n\n## S\nuntil: a = b\n";
        let lesson = Lesson::parse(text).unwrap();
        let file = |seed| LessonProgress::with_seed(&lesson, seed).fill(0, "{file}", &facts(1, ""));
        let files: std::collections::BTreeSet<_> = (0..20).map(file).collect();
        assert!(files.contains("b") && files.len() > 4 && file(7) == file(7), "{files:?}");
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
