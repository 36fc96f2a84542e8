//! The long tests in `tests/etcd/soak`, which run etcd's Go client against Kvorum and against etcd.

use anyhow::Result;

use super::count::Counts;
use super::steps::logged;
use super::tools::{go_command, with_env};
use super::{Prepared, attempt, etcd_suite, kubernetes};
use crate::root;

/// Runs the Go test with this name.
pub(super) fn run(prepared: &Prepared, test: &str) -> (Counts, Result<()>) {
    let command = || -> Result<_> {
        let kvorum = etcd_suite::build_release()?;
        let args = ["test", "./etcd/soak", "-v", "-count=1", "-timeout=1h", "-run", test];
        let mut go = go_command(&root::path("tests"), &args)?;
        with_env(&mut go, &prepared.env).env("KVORUM", kvorum);
        Ok(go)
    };
    attempt(|| Ok(logged(&format!("long-{test}"), &mut command()?, kubernetes::of_go)))
}
