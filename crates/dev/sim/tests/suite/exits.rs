//! The output and the exit codes of `vopr`, on which scripts depend.

use std::process::{Command, Output};

fn vopr(args: &[&str]) -> (Option<i32>, String) {
    let Output { status, stdout, .. } =
        Command::new(env!("CARGO_BIN_EXE_vopr")).args(args).output().unwrap();
    (status.code(), String::from_utf8(stdout).unwrap())
}

#[test]
fn a_successful_run() {
    let (code, stdout) = vopr(&["one", "0"]);
    assert_eq!(code, Some(0));
    assert!(stdout.starts_with("seed 0: Plan {") && stdout.contains("trace hash "), "{stdout}");
    assert!(!stdout.contains("FAILED"), "{stdout}");
}

/// A failed run prints the end of its trace, the violated invariant, and the command to replay it.
#[test]
fn a_failed_run() {
    let failing_run = |seed: u64| {
        let (code, stdout) = vopr(&["one", &seed.to_string(), "of", "an entry lost on restart"]);
        (code == Some(129)).then_some((seed, stdout))
    };
    let (seed, stdout) = (0..20).find_map(failing_run).expect("a seed violates an invariant");
    let end = format!("FAILED seed {seed}: safety, ");
    let (trace, end) = stdout.split_once(&end).expect("the failure is printed");
    let lines = trace.lines().filter(|line| line.contains(" -> ")).count();
    assert!(lines > 0, "the trace is missing:\n{trace}");
    assert!(end.ends_with(&format!("replay with: cargo xtask vopr {seed}\n")), "{end}");
}

#[test]
fn invalid_arguments() {
    assert_eq!(vopr(&["one", "0", "of", "nothing"]).0, Some(1));
    assert_eq!(vopr(&["runs"]).0, Some(1));
}
