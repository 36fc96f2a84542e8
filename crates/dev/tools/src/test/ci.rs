//! The long test `ci`: runs `.ci/run` as a part of a release, and counts what could not run.

use std::fs;

use super::count::Counts;
use super::report::{FLAKY, Report};
use super::steps::SKIPPED_VERB;
use crate::{root, run};

/// Runs the script, whose output goes to the terminal and to a log.
pub(super) fn run() -> Report {
    let log = root::target().join("ci.log");
    let mut bash = run::command("bash");
    bash.args(["-o", "pipefail", "-c", "bash .ci/run 2>&1 | tee \"$0\""]).arg(&log);
    let result = run::run(&mut bash);
    let text = String::from_utf8_lossy(&fs::read(&log).unwrap_or_default()).into_owned();
    let flaky = text.lines().filter_map(|line| line.strip_prefix(FLAKY)).map(str::to_owned);
    Report { flaky: flaky.collect(), ..(counts(&text), result).into() }
}

/// The counts of the last summary. The slow tests that it calls skipped run in other parts.
fn counts(log: &str) -> Counts {
    let summary = log.lines().rfind(|line| line.ends_with(" skipped")).unwrap_or_default();
    let skipped = log.lines().filter(|line| line.trim_start().starts_with(SKIPPED_VERB)).count();
    Counts { skipped: skipped as u64, ..Counts::of_line(summary) }
}

#[cfg(test)]
mod tests {
    use super::{Counts, counts};

    #[test]
    fn only_tests_that_cannot_run_count_as_skipped() {
        let log = "     Skipped full disks\nunit 2 passed, 0 failed, 0 skipped\n\
                   9 passed, 1 failed, 300 skipped\n";
        assert_eq!(counts(log), Counts { skipped: 1, ..Counts::new(9, 1) });
    }
}
