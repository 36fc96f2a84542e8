//! Counts tests in the output of their runners.

use std::fmt;
use std::ops::AddAssign;

/// What a test prints, once and before its reason, if it cannot run.
const SKIPPED: &str = "SKIPPED: ";

/// The reason with which a usual run skips the slow tests in JavaScript.
const SLOW: &str = "in the long form";

/// Numbers of tests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) passed: u64,
    /// Tests that have failed, and steps that could not run.
    pub(crate) failed: u64,
    /// Tests that cannot run on this machine, or that are left to a long test.
    pub(crate) skipped: u64,
}

impl Counts {
    /// The count for a single successful check that is not a test suite.
    pub(crate) const ONE: Self = Self::new(1, 0);

    pub(crate) const fn new(passed: u64, failed: u64) -> Self {
        Self { passed, failed, skipped: 0 }
    }

    /// Counts the results in lines such as `test result: ok. 3 passed; 0 failed; …` of cargo.
    pub(crate) fn of_cargo(log: &str) -> Self {
        let mut counts = Self::default();
        for line in log.lines().filter(|line| line.trim_start().starts_with("test result:")) {
            counts += Self::of_line(line);
        }
        counts.without_skipped(log)
    }

    /// The counts of a line with `N passed` and `N failed`.
    pub(super) fn of_line(line: &str) -> Self {
        Self::new(before(line, " passed"), before(line, " failed"))
    }

    /// Counts the results in the lines `# pass 3`, `# fail 0` and `# cancelled 0` of Node.
    pub(crate) fn of_node(log: &str) -> Self {
        let after = |head: &str| -> u64 {
            log.lines().filter_map(|line| line.strip_prefix(head)?.trim().parse::<u64>().ok()).sum()
        };
        let failed = after("# fail ") + after("# cancelled ");
        let count = |is: fn(&str) -> bool| log.lines().filter(|line| is(line)).count() as u64;
        let passed = after("# pass ").saturating_sub(count(is_empty_file));
        Self { passed, failed, skipped: count(is_skipped_by_node) }.without_skipped(log)
    }

    /// Corrects the count of tests that gave up while they ran, which their runner has passed.
    fn without_skipped(self, log: &str) -> Self {
        let count = log.matches(SKIPPED).count() as u64;
        Self { passed: self.passed.saturating_sub(count), skipped: self.skipped + count, ..self }
    }
}

/// Why tests could not run on this machine. Those that are left to a long test are not among them.
pub(super) fn skip_reasons(log: &str) -> impl Iterator<Item = &str> {
    log.lines().filter_map(|line| {
        let of_node =
            (is_skipped_by_node(line) && !line.ends_with(SLOW)).then(|| line.trim_start());
        let of_go = line.starts_with("--- SKIP").then_some(line);
        line.split_once(SKIPPED).map(|(_, reason)| reason).or(of_node).or(of_go)
    })
}

/// Whether this line of Node's report is a result that proves nothing. Node's own count of skipped
/// tests lacks suites, tests with the option `todo`, and files without tests.
fn is_skipped_by_node(line: &str) -> bool {
    let is_result = line.trim_start().trim_start_matches("not ").starts_with("ok ");
    (is_result && (line.contains(" # SKIP") || line.contains(" # TODO"))) || is_empty_file(line)
}

/// Node reports a file without tests as one passed test, which has the file's name.
fn is_empty_file(line: &str) -> bool {
    line.starts_with("ok ") && line.ends_with(".test.mjs")
}

/// The number of inputs in the fuzzer's line `fuzz NAME: N inputs, …`. Returns 0 for a failed
/// target, which does not print that line.
pub(crate) fn fuzzed(log: &str) -> u64 {
    let line = log.lines().find(|line| line.starts_with("fuzz "));
    line.map_or(0, |line| before(line, " inputs"))
}

/// The number before a word.
fn before(line: &str, word: &str) -> u64 {
    let head = line.split(word).next().unwrap_or_default();
    head.rsplit(' ').next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} passed, {} failed, {} skipped", self.passed, self.failed, self.skipped)
    }
}

#[cfg(test)]
mod tests {
    use super::{Counts, fuzzed, skip_reasons};

    #[test]
    fn results_of_cargo_are_added_up() {
        let log = "running 3 tests\n\
            test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out\n\
            test result: FAILED. 10 passed; 2 failed; 0 ignored\n\
            a test printed: 5 passed\n";
        assert_eq!(Counts::of_cargo(log), Counts::new(13, 2));
    }

    #[test]
    fn inputs_are_counted() {
        let log = "running 1 test\nfuzz wal: 1234 inputs, 40 outcomes, seed 7\ntest wal ... ok\n";
        assert_eq!((fuzzed(log), fuzzed("wal: it panicked: see above")), (1234, 0));
    }

    #[test]
    fn results_of_node_are_added_up() {
        let log = "ok 1 - a\n# tests 5\n# pass 3\n# fail 1\n# cancelled 1\n# skipped 0\n";
        assert_eq!(Counts::of_node(log), Counts::new(3, 2));
    }

    #[test]
    fn what_node_has_not_run_is_skipped() {
        for (result, passed) in [
            ("ok 1 - a suite # SKIP no IPv6", 0),
            ("    not ok 1 - a # TODO", 0),
            ("ok 1 - /tests/empty.test.mjs", 1),
        ] {
            let log = format!("{result}\n# pass {passed}\n# fail 0\n# skipped 0\n");
            assert_eq!(Counts::of_node(&log), Counts { skipped: 1, ..Counts::default() }, "{log}");
            assert_eq!(skip_reasons(&log).count(), 1, "{log}");
        }
    }

    #[test]
    fn a_slow_test_is_not_one_that_cannot_run() {
        let log =
            "ok 1 - a # SKIP in the long form\n    ok 2 - b # SKIP no IPv6\nSKIPPED: no disk\n";
        assert_eq!(Vec::from_iter(skip_reasons(log)), ["ok 2 - b # SKIP no IPv6", "no disk"]);
    }

    #[test]
    fn a_test_that_cannot_run_has_not_passed() {
        let log = "test a ... SKIPPED: no disk space\nok\ntest result: ok. 3 passed; 0 failed\n";
        assert_eq!(Counts::of_cargo(log).to_string(), "2 passed, 0 failed, 1 skipped");
    }
}
