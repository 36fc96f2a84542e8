//! The long tests in `tests/etcd/soak`, which run etcd's Go client against Kvorum and against etcd.

use anyhow::Result;

use super::count::Counts;
use super::steps::logged;
use super::tools::{go_command, with_env};
use super::{Prepared, etcd_suite};
use crate::root;

/// Runs the Go test with this name, and logs it as `log`.
pub(super) fn run(prepared: &Prepared, log: &str, test: &str) -> (Counts, Result<()>) {
    let command = || {
        let kvorum = etcd_suite::build_release()?;
        let args = ["test", "./etcd/soak", "-v", "-count=1", "-timeout=1h", "-run", test];
        let mut go = go_command(&root::path("tests"), &args)?;
        with_env(&mut go, &prepared.env).env("KVORUM", kvorum);
        Ok(go)
    };
    let count = |log: &str| {
        let lines = |head| log.lines().filter(|line| line.starts_with(head)).count() as u64;
        Counts::new(lines("--- PASS: "), lines("--- FAIL: "))
    };
    match command() {
        Ok(mut go) => logged(log, &mut go, count),
        Err(error) => (Counts::default(), Err(error)),
    }
}
