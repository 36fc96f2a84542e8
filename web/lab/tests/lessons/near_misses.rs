//! No step ends on work that only resembles what it asks for. `near_misses.txt` has that work.

use kvorum_web::learn::rules::lesson::{Lesson, Stage};

use crate::{World, lab, learner_after, listed, page, read, ways};

/// Actions that must not end a step.
struct NearMiss {
    lesson: &'static str,
    step: &'static str,
    actions: &'static str,
    /// A part of the hint that the step shows afterwards, if the mistake is a likely one.
    hint: Option<&'static str>,
}

fn near_misses() -> Vec<NearMiss> {
    let (mut all, mut lesson) = (Vec::new(), "");
    for line in include_str!("near_misses.txt").lines() {
        match *Vec::from_iter(line.split(" | ")) {
            [title] if let Some(name) = title.strip_prefix("## ") => lesson = name,
            [first, ..] if first.is_empty() || first.starts_with('#') => {}
            [step, actions] => all.push(NearMiss { lesson, step, actions, hint: None }),
            [step, actions, hint] => all.push(NearMiss { lesson, step, actions, hint: Some(hint) }),
            _ => panic!("`{line}` is not a near miss"),
        }
    }
    all
}

/// Plays the near misses of a lesson, and returns what went wrong.
fn faults<W: World>(name: &str, lesson: &Lesson) -> Vec<String> {
    let firsts = Vec::from_iter(ways::<W>(lesson, 1).iter().map(|moves| moves[0]));
    let fault = |miss: &NearMiss| {
        let index = lesson.steps.iter().position(|step| step.title == miss.step).expect(miss.step);
        let mut learner = learner_after::<W>(lesson, &firsts[..index]);
        learner.make(miss.actions);
        let hint = learner.progress.hint(lesson, &learner.world.facts()).unwrap_or_default();
        let what = format!("{name}, `{}`, after `{}`", miss.step, miss.actions);
        match learner.progress.current_step == index {
            false => Some(format!("{what}: the step has ended")),
            true if hint.contains(miss.hint.unwrap_or_default()) => None,
            true => Some(format!("{what}: the hint is `{hint}`")),
        }
    };
    near_misses().iter().filter(|miss| miss.lesson == name).filter_map(fault).collect()
}

#[test]
fn each_near_miss_is_refused() {
    let mut all = Vec::new();
    for (name, lesson) in listed().iter().filter(|(_, lesson)| !lesson.is_task) {
        all.extend(match lesson.stage {
            Stage::Live => faults::<page::Page>(name, lesson),
            Stage::Lab => faults::<lab::Simulation>(name, lesson),
        });
    }
    assert!(all.is_empty(), "{}", all.join("\n"));
}

#[test]
fn each_step_and_each_task_has_a_near_miss() {
    let (misses, lessons) = (near_misses(), listed());
    // The checks of tasks run commands of the terminal, so their mistakes are made in a browser.
    let scenes = read("tests/page/lib/task_misses.mjs");
    for (name, lesson) in &lessons {
        for step in &lesson.steps {
            let is_tested = match name.strip_prefix("exam-").filter(|_| lesson.is_task) {
                Some(task) => scenes.contains(&format!("async function {task}")),
                None => misses.iter().any(|miss| miss.lesson == name && miss.step == step.title),
            };
            assert!(is_tested, "{name}: `{}` has no near miss", step.title);
        }
    }
    for miss in misses {
        assert!(lessons.iter().any(|(name, _)| name == miss.lesson), "{}", miss.lesson);
    }
}
