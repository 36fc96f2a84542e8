//! Checks that no shipped package asks for a feature `testing`, such as the simulator's hooks in
//! `node`. The released program is built alone, and so has only the features that it asks for.

use anyhow::{Result, ensure};

use crate::compile::{CLUSTER, FAULTS, LAB, MODULES};
use crate::run;

pub(super) fn check() -> Result<()> {
    let modules = MODULES.iter().chain([&CLUSTER, &FAULTS]).map(|module| module.package);
    let found = with_hooks(modules.filter(|package| *package != LAB.package).chain(["kvorum"]))?;
    ensure!(found.is_empty(), "a shipped package asks for the hooks of:\n{found}");
    ensure!(!with_hooks([LAB.package])?.is_empty(), "this check misses the hooks of the Lab");
    Ok(())
}

/// The crates that get the feature from these packages, each as `node v1 (/path),testing,`.
fn with_hooks(packages: impl IntoIterator<Item = &'static str>) -> Result<String> {
    let mut cargo = run::cargo();
    cargo.args(["tree", "--edges=normal", "--target=all", "--prefix=none", "--format={p},{f},"]);
    let tree = run::output(cargo.args(packages.into_iter().flat_map(|it| ["--package", it])))?;
    // Only the crates of this workspace have a path.
    let ours = tree.split_inclusive('\n').filter(|line| line.contains(" (/"));
    Ok(ours.filter(|line| line.contains(",testing,")).collect())
}
