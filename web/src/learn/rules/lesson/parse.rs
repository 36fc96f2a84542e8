//! Parses the text of a lesson.
//!
//! ```text
//! # Title
//! stage: live
//! about: What one will see.
//! minutes: 3
//!
//! A paragraph.
//!
//! ## Title of a step
//! guess: A question? | one | another
//! right: another
//! try: put colour red
//! until: value colour = red | `colour` is red
//! hint: value colour = blue | That is blue.
//! keep: old = revision
//! done: What to know now.
//!
//! Paragraphs of the step.
//! ```

use super::{Condition, Goal, Guess, Lesson, Preparation, Stage, Step};

impl Lesson {
    /// Parses a lesson. The error names the line and the correct form.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut lesson = Self::default();
        // Settings are directly after a heading. Text follows after an empty line.
        let mut in_settings = false;
        let mut new_paragraph = true;
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.trim_end();
            let at_line = |why: String| format!("line {number}: {why}");
            if let Some(title) = line.strip_prefix("## ") {
                lesson.steps.push(Step { title: title.trim().into(), ..Step::default() });
                in_settings = true;
            } else if let Some(title) = line.strip_prefix("# ") {
                lesson.title = title.trim().into();
                in_settings = true;
            } else if line.is_empty() {
                in_settings = false;
                new_paragraph = true;
            } else if in_settings {
                let (name, value) = line
                    .split_once(':')
                    .ok_or_else(|| at_line(format!("`{line}` needs an empty line before it")))?;
                lesson.set(name.trim(), value.trim()).map_err(at_line)?;
            } else {
                lesson.add_text(line, new_paragraph);
                new_paragraph = false;
            }
        }
        lesson.check()?;
        Ok(lesson)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let Some((step, earlier)) = self.steps.split_last_mut() else {
            return self.set_in_head(name, value);
        };
        let mut parts = parts(value).into_iter();
        let first = parts.next().unwrap_or_default();
        match name {
            "until" | "while" => step.until.push(Goal {
                condition: Condition::parse(&first)?,
                label: parts.next().unwrap_or(first),
                advice: parts.next().unwrap_or_default(),
                is_premise: name == "while",
            }),
            "hint" => {
                let text = parts.next().ok_or("write `hint: CONDITION | TEXT`")?;
                step.hints.push((Condition::parse(&first)?, text));
            }
            "offer" => {
                let (_, line) =
                    value.split_once('|').ok_or("write `offer: CONDITION | COMMAND`")?;
                step.offers.push((Condition::parse(&first)?, line.trim().into()));
            }
            "try" => step.commands.push(value.into()),
            "show" if value == "manifest" => step.shows_manifest = true,
            "needs" => step.needs = value.into(),
            "passive" => step.is_passive = value == "yes",
            "done" => step.done.push(value.into()),
            "keep" => step.keep.push(named(value)?),
            "ask" => step.asks.push(named(value)?),
            "cluster" => step.cluster = value.into(),
            "prepare" => step.preparations.push(match value.split_once(' ') {
                Some(("wait", condition)) => Preparation::Wait(Condition::parse(condition)?),
                Some(("keep", rest)) => {
                    named(rest).map(|(name, fact)| Preparation::Keep(name, fact))?
                }
                _ => Preparation::Run(value.into()),
            }),
            "again" => {
                let index = earlier.iter().position(|other| other.title == value);
                step.again_from = Some(index.ok_or("`again` names the title of an earlier step")?);
            }
            "guess" => {
                let answers = parts.collect();
                step.guess = Some(Guess { question: first, answers, right: String::new() });
            }
            "right" => {
                step.guess.as_mut().ok_or("`right` follows its `guess`")?.right = value.into();
            }
            _ => return Err(format!("a step has no `{name}`; see lessons/README.md")),
        }
        Ok(())
    }

    fn set_in_head(&mut self, name: &str, value: &str) -> Result<(), String> {
        match (name, value) {
            ("stage", "live") => self.stage = Stage::Live,
            ("stage", "lab") => self.stage = Stage::Lab,
            ("stage", "kubernetes") => self.needs_kubernetes = true,
            ("about", _) => self.about = value.into(),
            ("minutes", _) => self.minutes = Some(value.parse().or(Err("write `minutes: 3`"))?),
            ("needs", _) => self.needs = value.into(),
            ("task", _) => self.is_task = value == "yes",
            ("pick", _) => {
                let (name, choices) = named(value)?;
                self.picks.push((name, parts(&choices)));
            }
            _ => {
                return Err("a lesson has `stage: live`, `lab` or `kubernetes`, about, minutes, \
                            needs, task and pick"
                    .into());
            }
        }
        Ok(())
    }

    fn add_text(&mut self, line: &str, new_paragraph: bool) {
        let text = self.steps.last_mut().map_or(&mut self.intro, |step| &mut step.text);
        match text.last_mut().filter(|_| !new_paragraph) {
            Some(paragraph) => {
                paragraph.push(' ');
                paragraph.push_str(line);
            }
            None => text.push(line.into()),
        }
    }

    fn check(&self) -> Result<(), String> {
        if self.title.is_empty() {
            return Err("a lesson begins with `# Title`".into());
        }
        if self.steps.is_empty() {
            return Err("a lesson has steps, each below a `## Title`".into());
        }
        if self.is_task && (self.steps.len() > 1 || self.stage == Stage::Lab) {
            return Err("a task has one step, and is not in the Lab".into());
        }
        for step in &self.steps {
            let title = &step.title;
            if step.until.iter().all(|goal| goal.is_premise) {
                return Err(format!("the step `{title}` never ends; give it an `until:`"));
            }
            if step.guess.as_ref().is_some_and(|g| g.answers.len() < 2 || g.right.is_empty()) {
                return Err(format!(
                    "the guess of `{title}` needs two answers or more, as in `guess: Who? | 1 | \
                    2`, and the right one as in `right: 2`"
                ));
            }
        }
        Ok(())
    }
}

/// The parts of a value between bars. There is at least one.
fn parts(value: &str) -> Vec<String> {
    value.split('|').map(|part| part.trim().into()).collect()
}

/// Splits `NAME = REST`.
fn named(value: &str) -> Result<(String, String), String> {
    let (name, rest) = value.split_once(" = ").ok_or("write a new name, ` = `, and its value")?;
    Ok((name.trim().into(), rest.trim().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LESSON: &str = "\
# Kill the leader
stage: live

One member leads.
It is [elected](election).

Watch it.

## Crash it
guess: Who follows? | 1 | 2
right: {leader}
until: leader != before
until: leader != none
keep: old = term
done: Member {leader} leads now.

Press **Crash**.
";

    #[test]
    fn a_lesson_is_parsed() {
        let lesson = Lesson::parse(LESSON).unwrap();
        assert_eq!((lesson.title.as_str(), lesson.stage), ("Kill the leader", Stage::Live));
        assert_eq!(lesson.intro, ["One member leads. It is [elected](election).", "Watch it."]);
        let [step] = lesson.steps.as_slice() else { panic!("expected one step") };
        assert_eq!((step.until.len(), step.text.as_slice()), (2, &["Press **Crash**.".into()][..]));
        assert_eq!(step.guess.as_ref().unwrap().answers, ["1", "2"]);
        assert_eq!(step.keep, [("old".into(), "term".into())]);
    }

    #[test]
    fn errors_name_their_line() {
        for (from, to, expected) in [
            ("stage: live", "stage: moon", "line 2: a lesson has `stage: live`"),
            ("until: leader != none", "until: leader", "line 13: `leader` is not a condition"),
            ("keep: old = term", "kept: old", "line 14: a step has no `kept`"),
            ("keep: old = term", "again: Crash it", "line 14: `again` names the title of an"),
            ("keep: old = term", "hint: term = 1", "line 14: write `hint: CONDITION | TEXT`"),
            ("keep: old = term", "offer: term = 1", "line 14: write `offer: CONDITION | COMMAND`"),
            ("right: {leader}\n", "", "needs two answers or more"),
            ("# Kill the leader\nstage: live\n", "", "begins with `# Title`"),
            ("until: leader != before\nuntil: leader != none\n", "", "never ends"),
        ] {
            let error = Lesson::parse(&LESSON.replace(from, to)).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
