//! The long test `etcd-versions`: follows, takes over and moves clusters of each supported version
//! of etcd. It runs the tests of the program that do this, with each version as `ETCD`.
//!
//! ```text
//! 3.4        Debian 12's packages, unpacked into target/etcd-3.4; or the program in ETCD34
//! 3.5, 3.6   built by Go from tests/etcd/versions into target/etcd-VERSION
//! 3.7        the etcd of all other tests
//! ```

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use super::Prepared;
use super::count::Counts;
use super::steps::logged;
use super::tools::{self, Env, go_command, when_changed, with_env};
use crate::{root, run};

const VERSIONS: [&str; 4] = ["3.4", "3.5", "3.6", "3.7"];

/// The modules of `crates/kvorum/tests/program` that run.
const MODULES: [&str; 4] = ["from_etcd::", "take_over::", "moves::", "usage::"];

/// Runs the tests with all versions, even if one fails.
pub(super) fn all(prepared: &Prepared) -> (Counts, Result<()>) {
    let (mut counts, mut result) = (Counts::default(), Ok(()));
    for version in VERSIONS {
        let outcome = programs(version).and_then(|env| {
            let mut cargo = run::cargo();
            cargo.args(["test", "--test", "program"]);
            cargo.args(["--", "--include-ignored"]).args(MODULES);
            with_env(with_env(&mut cargo, &prepared.env), &env);
            let (new, outcome) =
                logged(&format!("long-etcd-{version}"), &mut cargo, Counts::of_cargo);
            counts += new;
            outcome
        });
        result = result.and(outcome.with_context(|| format!("etcd {version}")));
    }
    (counts, result)
}

/// The variables that select a version. `ETCD` comes first.
fn programs(version: &str) -> Result<Env> {
    let env = match version {
        "3.4" => {
            let etcd = std::env::var_os("ETCD34").map_or_else(unpack, |path| Ok(path.into()));
            let etcd: PathBuf = etcd.context(
                "etcd 3.4 is needed: name its program in ETCD34, with its etcdctl beside it",
            )?;
            // The etcdctl of 3.4 also restores backups, and leaves their members in the database.
            vec![("ETCD", etcd.clone()), ("ETCDUTL", etcd.with_file_name("etcdctl"))]
        }
        "3.7" => tools::etcd()?,
        _ => vec![("ETCD", build(version)?)],
    };
    let etcd = &env[0].1;
    let printed = run::try_output(etcd, &["--version"]).unwrap_or_default();
    let found = printed.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    let found = found.with_context(|| format!("{} is not an etcd", etcd.display()))?;
    ensure!(
        found.starts_with(&format!("{version}.")),
        "{} has the version {found}; ETCD34 can name an etcd 3.4",
        etcd.display()
    );
    run::step("Testing", &format!("with etcd {found}"));
    Ok(env)
}

fn build(version: &str) -> Result<PathBuf> {
    let module = root::path("tests/etcd/versions").join(version);
    let input = [fs::read(module.join("go.mod"))?, fs::read(module.join("go.sum"))?].concat();
    let name = format!("etcd-{version}");
    let etcd = root::target().join(&name).join("etcd");
    when_changed(&name, &input, &etcd, || {
        run::step("Building", &format!("etcd {version} with Go"));
        run::run(go_command(&module, &["build", "-o"])?.arg(&etcd).arg("tool"))
    })?;
    Ok(etcd)
}

/// Unpacks Debian's etcd without installing it, which would start a service.
fn unpack() -> Result<PathBuf> {
    let dir = root::target().join("etcd-3.4");
    let etcd = dir.join("usr/bin/etcd");
    when_changed("etcd-3.4", &[], &etcd, || {
        run::step("Unpacking", "Debian's etcd-server and etcd-client");
        fs::create_dir_all(&dir)?;
        let script = "apt-get download etcd-server etcd-client \
                      || { apt-get update -qq && apt-get download etcd-server etcd-client; } \
                      && for package in *.deb; do dpkg -x \"$package\" . || exit; done";
        run::run(run::command("sh").args(["-c", script]).current_dir(&dir))
    })?;
    Ok(etcd)
}
