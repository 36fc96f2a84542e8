//! Tells tests that have only timed out from those that have found something. The helpers of the
//! tests mark their timeouts:
//!
//! ```text
//! Rust   a panic whose message begins with "TIMED OUT: "
//! Node   an error with the name TimeoutError, or the runner's own timeout
//! ```
//!
//! A request that ends with etcd's timeout counts too, unless an assertion has compared it. In
//! doubt there is no second run: any other panic, or an exception that Node prints, forbids it.

use super::quote::failed;

/// How the message of a Rust test's timeout begins.
const TIMED_OUT: &str = "TIMED OUT: ";

/// What Rust prints for each panic, whether in a test, a server or a wasm module.
const PANIC: &str = "panicked at ";

/// What the helpers print if a process or a page has ended unasked, or has broken a limit.
const CRASHED: &str = "CRASHED: ";

/// How the output of a file of Node shows an exception, and the crash of a member in its process.
/// Node only prints an exception that no running test has thrown.
const FAULTS: [&str; 2] = ["Error: ", "the member crashed: "];

/// What Node says of a test that can never end. It gives that the kind of a mere consequence.
const NEVER_SETTLES: &str = "Promise resolution is still pending";

/// What a file of Node prints last. Node reports no crash of a file in which a test has failed.
const ENDED: &str = "# the file has run to its end";

const REQUEST_TIMED_OUT: &str = "etcdserver: request timed out";

/// The fields of a failure in Node's report that show a timeout. The last is the error of
/// `AbortSignal.timeout`, whose name Node 20 does not print.
const NODE_TIMEOUTS: [&str; 3] = [
    "failureType: 'testTimeoutFailure'",
    "name: 'TimeoutError'",
    "error: 'The operation was aborted due to timeout'",
];

/// The fields of failures that only follow from that of another test.
const NODE_CONSEQUENCES: [&str; 2] =
    ["failureType: 'subtestsFailed'", "failureType: 'cancelledByParent'"];

/// Whether tests have failed in this log of cargo, and all only by timeouts.
pub(super) fn only_in_cargo(log: &str) -> bool {
    let has_timed_out = |lines: &[&str]| {
        let panics = lines.iter().enumerate().filter(|(_, line)| line.contains(PANIC));
        let messages = Vec::from_iter(panics.map(|(index, _)| lines.get(index + 1)));
        !messages.is_empty() && messages.iter().all(|it| it.is_some_and(|it| is_timeout(it)))
    };
    let failed = failed(log);
    // A process that shares the tests' stderr panics outside of their blocks.
    let own_panics = failed.iter().flat_map(|test| &test.lines).filter(|it| it.contains(PANIC));
    !log.contains(CRASHED)
        && log.matches(PANIC).count() == own_panics.count()
        && !failed.is_empty()
        && failed.iter().all(|test| has_timed_out(&test.lines))
}

/// Whether this first line of a panic's message reports a timeout.
fn is_timeout(message: &str) -> bool {
    // tonic's `Status` prints its message like this when a test unwraps it.
    let is_status = message.contains(&format!("message: \"{REQUEST_TIMED_OUT}"));
    message.starts_with(TIMED_OUT) || (is_status && !message.starts_with("assertion"))
}

/// Whether tests have failed in this report of Node, and all only by timeouts.
pub(super) fn only_in_node(log: &str) -> bool {
    let has_any = |fields: &[&str], wanted: &[&str]| wanted.iter().any(|it| fields.contains(it));
    let has_timed_out = |fields: &[&str]| {
        let error = format!("error: '{REQUEST_TIMED_OUT}");
        let is_request = fields.iter().any(|field| field.starts_with(&error));
        !fields.contains(&"code: 'ERR_ASSERTION'")
            && (is_request || has_any(fields, &NODE_TIMEOUTS))
    };
    let mut causes = node_failures(log);
    causes.retain(|fields| !has_any(fields, &NODE_CONSEQUENCES));
    let has_crashed = [PANIC, CRASHED, NEVER_SETTLES].iter().any(|sign| log.contains(sign))
        || log.lines().any(prints_fault)
        || !log.contains(ENDED);
    !has_crashed && !causes.is_empty() && causes.iter().all(|it| has_timed_out(it))
}

/// Whether this line of Node's report is output that tells of a fault.
fn prints_fault(line: &str) -> bool {
    let output = line.trim_start().strip_prefix("# ").filter(|it| !it.starts_with("Subtest: "));
    let output = output.unwrap_or_default().replace("TimeoutError: ", "");
    FAULTS.iter().any(|sign| output.contains(sign))
}

/// The fields of each failed test and subtest. Their values' further lines keep some indentation,
/// so that they cannot be mistaken for fields.
fn node_failures(log: &str) -> Vec<Vec<&str>> {
    let (mut lines, mut failures) = (log.lines(), Vec::new());
    while let Some(line) = lines.next() {
        if let Some((indentation, _)) = line.split_once("not ok ")
            && indentation.trim().is_empty()
        {
            let block = lines.by_ref().filter_map(|line| line.get(indentation.len() + 2..));
            failures.push(block.take_while(|field| *field != "...").collect());
        }
    }
    failures
}

#[cfg(test)]
mod tests {
    use super::{ENDED, only_in_cargo};

    fn only_in_node(log: &str) -> bool {
        super::only_in_node(&format!("{log}\n{ENDED}"))
    }

    fn cargo_log(outputs: &[&str]) -> String {
        let test = |output| format!("---- a stdout ----\n{output}\n\n");
        format!("failures:\n\n{}failures:\n", String::from_iter(outputs.iter().map(test)))
    }

    fn panic(message: &str) -> String {
        format!("thread 'a' (7) panicked at a.rs:1:1:\n{message}")
    }

    #[test]
    fn a_rust_test_has_timed_out_if_all_its_panics_say_so() {
        let (late, wrong) = (panic("TIMED OUT: no leader"), panic("assertion failed: a"));
        let status = r#"Status { code: Unavailable, message: "etcdserver: request timed out" }"#;
        assert!(only_in_cargo(&cargo_log(&[&late, &panic(&format!("put: {status}"))])));
        for other in [
            wrong.clone(),
            format!("{late}\nthe server's log: {}", panic("index out of bounds")),
            panic("a put is lost\nTIMED OUT: in a log"),
            panic(&format!("assertion `left == right` failed: {status}")),
            "Error: returned by the test".into(),
            format!("{late}\nCRASHED: the member a has ended"),
        ] {
            assert!(!only_in_cargo(&cargo_log(&[&late, &other])), "{other}");
        }
        assert!(!only_in_cargo(&format!("{wrong}\n{}", cargo_log(&[&late]))), "a child's panic");
        assert!(!only_in_cargo("error: test failed (signal: 11, SIGSEGV)"));
    }

    fn node_failure(fields: &str) -> String {
        format!("not ok 1 - a\n  ---\n  {}\n  ...\n", fields.replace('\n', "\n  "))
    }

    #[test]
    fn a_file_of_node_has_timed_out_if_all_its_failures_have() {
        let late = node_failure("error: |-\n  waited\n\n  long\nname: 'TimeoutError'");
        let parent = node_failure("failureType: 'subtestsFailed'");
        let subtest = |log: &str| String::from_iter(log.lines().map(|it| format!("    {it}\n")));
        for log in [
            late.clone(),
            format!("# Subtest: Error: a title\n# TimeoutError: the page's text\n{late}"),
            subtest(&late) + &parent,
            node_failure("failureType: 'testTimeoutFailure'"),
            node_failure("error: 'etcdserver: request timed out'"),
        ] {
            assert!(only_in_node(&log), "{log}");
        }
        let wrong = node_failure("code: 'ERR_ASSERTION'\nactual:\n  name: 'TimeoutError'");
        for other in [
            wrong.clone(),
            subtest(&wrong) + &parent,
            node_failure("error: |-\n  name: 'TimeoutError'\nname: 'TypeError'"),
            node_failure("error: 'etcdserver: request timed out'\ncode: 'ERR_ASSERTION'"),
            node_failure("exitCode: 1\nerror: 'test failed'"),
            format!("# {}", panic("unreachable")),
            "# CRASHED: a page has crashed".into(),
            "# kvorum: m1 has stopped by itself: the member crashed: unreachable".into(),
            "# Error: Test \"a\" generated asynchronous activity after the test ended.".into(),
            node_failure(
                "failureType: 'cancelledByParent'\nerror: 'Promise resolution is still pending'",
            ),
        ] {
            assert!(!only_in_node(&format!("{late}{other}")), "{other}");
        }
        assert!(!only_in_node(&parent) && !only_in_node("ok 1 - a\n"));
        assert!(!super::only_in_node(&late), "the file was killed");
    }
}
