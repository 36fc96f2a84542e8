//! Runs the commands of docs/failures.md as they are written, but for their ports.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::common::WAIT;
use crate::common::server::free_port;
use crate::common::wait::check_deadline;

const PAGE: &str = include_str!("../../../../docs/failures.md");

/// The beginning of each script: `stop` kills the servers of members, and `has` checks a value.
const PRELUDE: &str = r#"set -eu
stop() { for name; do pid=$(cat "$name.pid"); kill -9 "$pid"; wait "$pid" || :; done; }
value() { kvorum ctl --endpoints "127.0.0.1:$1" get key --print-value-only; }
has() { until [ "$(value "$1")" = "$2" ]; do sleep 0.1; done; }
"#;

/// The cluster before its failure.
const CLUSTER: &str = "
member a 2379 2380 --initial-cluster $ABC; echo $! >a.pid
member b 2479 2480 --initial-cluster $ABC; echo $! >b.pid
member c 2579 2580 --initial-cluster $ABC; echo $! >c.pid
until kvorum ctl put key saved; do sleep 0.1; done
has 2479 saved; has 2579 saved
kvorum ctl snapshot save backup.db
kvorum ctl put key newer
has 2479 newer; has 2579 newer
";

/// What must hold after each recipe: the three members are one cluster.
const ONE_CLUSTER: &str = "
until kvorum ctl put key last; do sleep 0.1; done
has 2379 last; has 2479 last; has 2579 last
[ $(kvorum ctl member list | grep -c ', started, ') = 3 ]
touch done
";

/// A shell with all that it has started. Dropping it kills them.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = Command::new("kill").args(["-KILL", "--", &format!("-{}", self.0.id())]).status();
        let _ = self.0.wait();
    }
}

/// The shell code in the section with this heading.
fn recipe(heading: &str) -> &'static str {
    let (_, section) = PAGE.split_once(&format!("# {heading}\n")).expect("the heading exists");
    let (_, code) = section.split_once("```sh\n").expect("the section has code");
    code.split_once("```").expect("the code ends").0
}

fn run(failure: &str, heading: &str, check: &str) {
    let parts = [PRELUDE, recipe("Recovery"), CLUSTER, failure, "\n", recipe(heading), check];
    run_script(parts.concat() + ONE_CLUSTER);
}

/// Runs a script of the manual in an empty directory, on free ports. It must make the file `done`.
pub(crate) fn run_script(mut script: String) {
    let ports = ["2379", "2380", "2479", "2480", "2579", "2580", "2679", "2680"];
    // A new port may contain one of the page's, so they are replaced in two steps.
    for (index, port) in ports.iter().enumerate() {
        script = script.replace(port, &format!("<port {index}>"));
    }
    let free = ports.map(|_| free_port());
    for (index, port) in free.iter().enumerate() {
        script = script.replace(&format!("<port {index}>"), &port.to_string());
    }
    // The default endpoint is the first port.
    script = script.replace("kvorum ctl --endpoints", "ETCDCTL_ENDPOINTS= kvorum ctl --endpoints");
    let dir = tempfile::tempdir().expect("create a temp dir");
    let (log, program) = (dir.path().join("log"), Path::new(env!("CARGO_BIN_EXE_kvorum")));
    let path = format!(
        "{}:{}",
        program.with_file_name("").display(),
        std::env::var("PATH").unwrap_or_default()
    );
    let mut bash = Command::new("bash");
    bash.args(["-c", &script]).current_dir(&dir).process_group(0).env("PATH", path);
    bash.env("ETCDCTL_ENDPOINTS", format!("127.0.0.1:{}", free[0]));
    bash.stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(fs::File::create(&log).expect("create a file"));
    let (mut shell, started) = (Shell(bash.spawn().expect("run bash")), Instant::now());
    let printed = || fs::read_to_string(&log).unwrap_or_default();
    while shell.0.try_wait().expect("poll the shell").is_none() {
        check_deadline(started, 4 * WAIT, format!("the script does not end: {}", printed()));
        std::thread::sleep(Duration::from_millis(50));
    }
    assert!(dir.path().join("done").exists(), "{}", printed());
}

#[test]
fn one_member_is_lost() {
    run("stop c", "One member is lost", "has 2579 newer");
}

#[test]
fn a_majority_is_lost() {
    run("stop a b c", "A majority is lost permanently", "has 2579 newer");
}

#[test]
fn all_members_are_lost() {
    run("stop a b c", "All members are lost", "has 2579 saved");
}

#[test]
fn a_copy_is_looked_into() {
    run("stop c", "A look into a copy", "has 2679 newer; has 2579 newer");
}
