//! Runs the real Kubernetes API server on Kvorum, also under load, and Kubernetes' own tests of its
//! etcd storage layer.
//!
//! ```text
//! target/kubernetes/kube-apiserver   built by Go from tests/etcd/kubernetes
//!                  /storage.test     k8s.io/apiserver/pkg/storage/etcd3, which starts Kvorum
//! ```

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use super::count::Counts;
use super::steps::{logged, node_tests, test_files};
use super::{Prepared, etcd_suite, tools};
use crate::{compile, root, run};

const MODULE: &str = "k8s.io/apiserver";
const STORAGE: &str = "k8s.io/apiserver/pkg/storage/etcd3";
const API_SERVER: &str = "k8s.io/kubernetes/cmd/kube-apiserver";
/// The packages with the API server, the controller manager and kubectl.
const RELEASE: [&str; 2] = ["kubernetes-server=1.34", "kubernetes-client=1.34"];
const RELEASE_DIR: &str = "KUBERNETES_BIN";
/// The variable with the MiB of history for [`load`], and what the benchmark writes at scale 1.
const LOAD_MIB: &str = "KVORUM_KUBERNETES_MIB";
const FULL_LOAD_MIB: u32 = 2048;

/// Runs all tests of the storage, and then tests of the API server.
pub(super) fn all(prepared: &Prepared) -> (Counts, Result<()>) {
    let run = || {
        let (storage, server) = build()?;
        let mut tests = run::command(&storage);
        // Run in the Go package's directory, because some tests read files from it.
        let package = run::output(&mut go(&["list", "-f", "{{.Dir}}", STORAGE])?)?;
        tests.args(["-test.v", "-test.timeout=900s"]).current_dir(package.trim());
        tests.env("KVORUM", compile::program("kvorum")?);
        let (mut counts, result) = logged("kubernetes-storage", &mut tests, of_go);
        let mut tests = node_tests(prepared, &test_files(&root::path("tests/etcd/kubernetes"))?);
        tests.env("KUBE_APISERVER", server).env("GO", tools::go()?);
        let (more, server_result) = logged("kubernetes", &mut tests, Counts::of_node);
        counts += more;
        Ok((counts, result.and(server_result)))
    };
    run().unwrap_or_else(|error| (Counts::default(), Err(error)))
}

/// Measures Kvorum and etcd through a released API server, and prints the table.
pub(super) fn load(prepared: &Prepared) -> Result<()> {
    let mib = std::env::var(LOAD_MIB).map_or(Ok(FULL_LOAD_MIB), |mib| mib.parse());
    let mib = mib.with_context(|| format!("{LOAD_MIB} must be a number of MiB"))?;
    let etcd = prepared.env.iter().find(|(name, _)| *name == "ETCD");
    let (_, etcd) = etcd.context("etcd is not prepared")?;
    let api_server = tools::from_conda(RELEASE_DIR, &RELEASE)?.join("kube-apiserver");
    let mut bench = run::command(etcd_suite::build_release()?);
    bench.args(["bench", "compare", "--rows=kubernetes", "--etcd"]).arg(etcd);
    bench.arg(format!("--scale={}", f64::from(mib) / f64::from(FULL_LOAD_MIB)));
    // The servers keep their data in the current directory.
    run::run(bench.arg("--api-server").arg(api_server).current_dir(root::target()))
}

/// The variables that name Go, and the directory with the programs of a release of Kubernetes.
pub(super) fn release() -> Result<[(&'static str, PathBuf); 2]> {
    Ok([(RELEASE_DIR, tools::from_conda(RELEASE_DIR, &RELEASE)?), ("GO", tools::go()?)])
}

/// Counts lines such as `--- PASS: TestList (0.10s)`. Lines of subtests are indented, and ignored.
pub(super) fn of_go(log: &str) -> Counts {
    let count = |head| log.lines().filter(|line| line.starts_with(head)).count() as u64;
    Counts { skipped: count("--- SKIP"), ..Counts::new(count("--- PASS: "), count("--- FAIL: ")) }
}

/// Builds the storage tests and the API server.
fn build() -> Result<(PathBuf, PathBuf)> {
    let (dir, source) = (root::target().join("kubernetes"), root::path("tests/etcd/kubernetes"));
    let (storage, server) = (dir.join("storage.test"), dir.join("kube-apiserver"));
    fs::create_dir_all(&dir)?;
    let sums = fs::read(source.join("go.sum")).context("tests/etcd/kubernetes/go.sum")?;
    tools::when_changed("kubernetes", &sums, &server, || {
        run::step("Building", "the Kubernetes API server with Go, which takes several minutes");
        let mut build = go(&["build", "-ldflags=-s -w", "-o"])?;
        run::run(build.arg(&server).arg(API_SERVER))
    })?;
    let our_testserver = source.join("testserver/testserver.go");
    let input = [&*sums, &fs::read(&our_testserver)?].concat();
    tools::when_changed("kubernetes-storage", &input, &storage, || {
        run::step("Building", "the tests of Kubernetes' storage");
        let module = run::output(&mut go(&["list", "-m", "-f", "{{.Dir}}", MODULE])?)?;
        // Copy the read-only module, and replace its test server by one that starts Kvorum.
        let copy = dir.join("apiserver");
        run::run(run::command("cp").args(["-rT", module.trim()]).arg(&copy))?;
        run::run(run::command("chmod").args(["-R", "u+w"]).arg(&copy))?;
        fs::copy(&our_testserver, copy.join("pkg/storage/etcd3/testserver/test_server.go"))?;
        // Point go.mod at the copy of this module.
        let go_mod = fs::read_to_string(source.join("go.mod"))?;
        let line = go_mod.lines().find(|line| line.contains(&format!("{MODULE} => ")));
        let line = line.context("tests/etcd/kubernetes/go.mod does not replace the API server")?;
        let go_mod = go_mod.replace(line, &format!("{MODULE} => {}", copy.display()));
        fs::write(dir.join("go.mod"), go_mod)?;
        fs::write(dir.join("go.sum"), &sums)?;
        let mut build = go(&["test", "-c", "-vet=off", "-modfile"])?;
        run::run(build.arg(dir.join("go.mod")).arg("-o").arg(&storage).arg(STORAGE))
    })?;
    Ok((storage, server))
}

fn go(args: &[&str]) -> Result<Command> {
    tools::go_command(&root::path("tests/etcd/kubernetes"), args)
}

#[cfg(test)]
mod tests {
    use super::of_go;

    #[test]
    fn subtests_are_not_counted() {
        let log = "=== RUN   TestA\n    --- PASS: TestA/b (0.1s)\n--- PASS: TestA (0.1s)\n\
                   --- FAIL: TestB (0.2s)\nFAIL\n";
        let counts = of_go(log);
        assert_eq!((counts.passed, counts.failed), (1, 1));
    }
}
