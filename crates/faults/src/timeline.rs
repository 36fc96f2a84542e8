//! The faults of a cluster and the errors that its clients were given, in the order of time.

use std::fmt;

use crate::Time;

/// The lines that a timeline keeps. Later ones are only counted.
const LINES: usize = 10_000;

/// A moment, which is shown in local time, as the logs of tests have it.
#[derive(Clone, Copy)]
pub(crate) struct TimeOfDay(pub(crate) Time);

/// The faults of a cluster, and the errors of its clients. It is displayed as lines of text.
#[derive(Default)]
pub struct Timeline {
    lines: Vec<Line>,
    omitted: u64,
}

struct Line {
    at: TimeOfDay,
    /// The member that has given an error; `None` for a fault.
    member: Option<String>,
    text: String,
    count: u64,
}

impl Timeline {
    /// Records a fault.
    pub fn fault(&mut self, now: Time, text: String) {
        self.push(now, None, text);
    }

    /// Records an error. Those that are equal between two faults share one line.
    pub fn error(&mut self, now: Time, member: &str, text: String) {
        let mut since_fault = self.lines.iter_mut().rev().take_while(|line| line.member.is_some());
        let same = |line: &&mut Line| line.member.as_deref() == Some(member) && line.text == text;
        match since_fault.find(same).filter(|_| self.omitted == 0) {
            Some(line) => line.count += 1,
            None => self.push(now, Some(member.into()), text),
        }
    }

    fn push(&mut self, now: Time, member: Option<String>, text: String) {
        match self.lines.len() < LINES {
            true => self.lines.push(Line { at: TimeOfDay(now), member, text, count: 1 }),
            false => self.omitted += 1,
        }
    }
}

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, ms) = (self.0 / 1000, self.0 % 1000);
        write!(f, "{:02}:{:02}:{:02}.{ms:03}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60)
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Line { at, member, text, count } in &self.lines {
            write!(f, "{at}  ")?;
            match (member, count) {
                (None, _) => writeln!(f, "{text}")?,
                (Some(member), 1) => writeln!(f, "    {member}: {text}")?,
                (Some(member), _) => writeln!(f, "    {member}: {text} ({count} times)")?,
            }
        }
        match self.omitted {
            0 => Ok(()),
            omitted => writeln!(f, "and {omitted} more: a timeline keeps {LINES} lines"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_errors_share_a_line_until_the_next_fault() {
        let mut timeline = Timeline::default();
        for member in ["m1", "m2", "m1"] {
            timeline.error(0, member, "no leader".into());
        }
        timeline.fault(0, "heal".into());
        timeline.error(0, "m1", "no leader".into());
        let text = timeline.to_string();
        let lines: Vec<_> = text.lines().map(|line| line[12..].trim()).collect();
        assert_eq!(lines, ["m1: no leader (2 times)", "m2: no leader", "heal", "m1: no leader"]);
    }

    #[test]
    fn lines_beyond_the_limit_are_counted() {
        let mut timeline = Timeline::default();
        (0..LINES).for_each(|_| timeline.fault(0, "heal".into()));
        assert!(timeline.to_string().ends_with("heal\n"));
        timeline.error(0, "m1", "no leader".into());
        assert!(timeline.to_string().ends_with("heal\nand 1 more: a timeline keeps 10000 lines\n"));
    }
}
