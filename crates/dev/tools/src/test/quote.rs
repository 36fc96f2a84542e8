//! Extracts the output of failed tests from a log, so that nobody has to open the file in
//! `target/test-logs`.
//!
//! ```text
//! cargo    ---- NAME stdout ----      Node    # the output
//!          the output                         not ok 3 - NAME
//!          …                                    the error
//!          failures:                            ...
//! ```

/// The maximum number of lines that are quoted for a test, half from the beginning and half from
/// the end.
const TEST_LINES: usize = 40;

/// The number of lines that are quoted from the end of a log that names no failed test.
const TAIL_LINES: usize = 80;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Failed<'a> {
    pub(crate) name: &'a str,
    /// The lines of the log about the test.
    pub(crate) lines: Vec<&'a str>,
}

pub(crate) fn failed(log: &str) -> Vec<Failed<'_>> {
    let mut failed: Vec<Failed<'_>> = Vec::new();
    // The lines since the result of the previous test. Node prints a test's output before its
    // result, so they belong to the next `not ok`.
    let mut before = Vec::new();
    // Whether the next lines belong to the last failed test.
    let mut in_failure = false;
    for line in log.lines() {
        let cargo = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" ----"));
        let node = line.strip_prefix("not ok ").and_then(|rest| rest.split_once(" - "));
        if let Some(name) = cargo.and_then(|title| title.rsplit_once(' ')).map(|(name, _)| name) {
            failed.push(Failed { name, lines: Vec::new() });
            in_failure = true;
        } else if let Some((_, name)) = node {
            failed.push(Failed { name, lines: std::mem::take(&mut before) });
            in_failure = true;
        } else if line == "failures:" || line == "  ..." {
            before.clear();
            in_failure = false;
        } else if let (true, Some(last)) = (in_failure, failed.last_mut()) {
            last.lines.push(line);
        } else {
            before.push(line);
        }
    }
    failed
}

/// The part of a log that explains the failure.
pub(crate) fn quote(log: &str) -> String {
    let failed = failed(log);
    if failed.is_empty() {
        let lines: Vec<&str> = log.lines().collect();
        return with_bars(&lines[lines.len().saturating_sub(TAIL_LINES)..]);
    }
    failed.iter().map(quote_test).collect::<Vec<_>>().join("\n")
}

pub(crate) fn quote_test(test: &Failed<'_>) -> String {
    format!("  {}\n{}", test.name, without_middle(&test.lines))
}

/// Quotes the first and the last lines.
fn without_middle(lines: &[&str]) -> String {
    if lines.len() <= TEST_LINES {
        return with_bars(lines);
    }
    let half = TEST_LINES / 2;
    let left_out = format!("… {} lines …", lines.len() - TEST_LINES);
    with_bars(&[&lines[..half], &[&left_out], &lines[lines.len() - half..]].concat())
}

fn with_bars(lines: &[&str]) -> String {
    lines.iter().map(|line| format!("  | {line}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::{TEST_LINES, failed, quote};

    #[test]
    fn failures_of_cargo_are_quoted() {
        let log = "test a ... ok\ntest b::c ... FAILED\n\nfailures:\n\n---- b::c stdout ----\n\
            one is not two\n\n\nfailures:\n    b::c\n\ntest result: FAILED. 1 passed; 1 failed\n\
            Doc-tests a\n";
        assert_eq!(failed(log).iter().map(|test| test.name).collect::<Vec<_>>(), ["b::c"]);
        let quote = quote(log);
        assert!(quote.contains("| one is not two") && !quote.contains("Doc-tests"), "{quote}");
    }

    #[test]
    fn failures_of_node_are_quoted() {
        let log = "TAP version 13\n# fine\nok 1 - a\n  ---\n  ...\n# 130 ms\n# Subtest: b\n\
            not ok 2 - b - c\n  ---\n  error: 'slow'\n  ...\n# tests 2\n";
        assert_eq!(failed(log)[0].name, "b - c");
        let quote = quote(log);
        assert!(quote.contains("| # 130 ms") && quote.contains("error: 'slow'"), "{quote}");
        assert!(!quote.contains("fine") && !quote.contains("# tests"), "{quote}");
    }

    #[test]
    fn long_output_is_cut() {
        let lines = |name| (0..200).map(|n| format!("{name} {n}\n")).collect::<String>();
        let tail = quote(&lines("line"));
        assert!(tail.contains("line 199") && !tail.contains("line 100\n"));
        let test = quote(&format!("---- a stdout ----\n{}", lines("line")));
        assert_eq!(test.lines().count(), TEST_LINES + 2);
        assert!(test.contains("line 0\n") && test.contains("… 160 lines …"));
        assert!(test.ends_with("line 199"));
    }
}
