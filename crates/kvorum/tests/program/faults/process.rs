//! `kvorum test` between a command and its caller: signals, limits and pipes.

use std::io::{BufRead as _, BufReader, Lines};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, ChildStdout, Command, Stdio};

use super::command::{kvorum, output, runs, script};
use crate::common::ctl::KVORUM;
use crate::common::wait::eventually;
use crate::common::wait_for_exit;
use crate::signals;

const ONE: &[&str] = &["--members", "1"];
const WAIT: &str = "for i in $(seq 600); do sleep 0.1; done";

/// A command in a process group of its own, which has printed its first line.
struct Running {
    child: Child,
    first: String,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    fn start(command: &mut Command) -> Self {
        signals::reset_for_children();
        command.process_group(0).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("run the command");
        let mut lines = BufReader::new(child.stdout.take().expect("the stream is piped")).lines();
        Self { child, first: lines.next().expect("a line").expect("text"), lines }
    }

    /// `group` is `-` for the whole group, and otherwise empty.
    fn signal(&self, name: &str, group: &str) {
        let line = format!("kill -s {name} -- {group}{}", self.child.id());
        assert!(Command::new("sh").args(["-c", &line]).status().expect("run kill").success());
    }

    fn line(&mut self) -> Option<String> {
        self.lines.next().map(|line| line.expect("text"))
    }
}

#[test]
fn the_command_gets_each_signal_once_and_its_end_is_imitated() {
    let traps = "trap 'ctl put cleaned up' TERM; trap 'echo hup' HUP; trap 'echo usr2' USR2";
    let mut test = Running::start(&mut script(ONE, &format!("{traps}; echo ready; {WAIT}")));
    for (signal, group, expected) in
        [("TERM", "", "OK"), ("HUP", "-", "hup"), ("TERM", "", "OK"), ("USR2", "", "usr2")]
    {
        test.signal(signal, group);
        assert_eq!(test.line().as_deref(), Some(expected), "{signal}");
        // The next signal is not taken for a part of this one.
        std::thread::sleep(std::time::Duration::from_millis(500));
    }
    test.signal("ALRM", "");
    assert_eq!((wait_for_exit(&mut test.child).signal(), test.line()), (Some(14), None));
}

#[test]
fn the_test_of_signals_passes_if_it_inherits_ignored_ones() {
    let test = "faults::process::the_command_gets_each_signal_once_and_its_end_is_imitated";
    let line = format!("trap '' HUP INT QUIT TERM USR2 ALRM; exec \"$0\" --exact {test}");
    let program = std::env::current_exe().expect("the path of the tests");
    let ended = output(Command::new("sh").args(["-c", &line]).arg(program));
    assert!(ended.code == Some(0) && ended.out.contains(" 1 passed"), "{ended:?}");
}

#[test]
fn ignored_signals_and_limits_are_inherited() {
    let inner = "kill -HUP $$ $PPID; sleep 0.2; ulimit -Sn; kill -PIPE $$";
    let outer =
        format!("trap '' HUP; ulimit -Sn 500; exec \"$0\" test --members 1 sh -c '{inner}'");
    let ended = Command::new("sh").args(["-c", &outer, KVORUM]).output().expect("run sh");
    assert_eq!((&*ended.stdout, ended.status.signal()), (&b"500\n"[..], Some(13)), "{ended:?}");
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn the_command_does_not_outlast_a_kill() {
    let lines = format!("trap 'echo heard' USR1; echo $$; {WAIT}");
    let mut test = Running::start(&mut script(ONE, &lines));
    // A signal that is passed on shows that `kvorum test` has finished its start.
    test.signal("USR1", "");
    assert_eq!(test.line().as_deref(), Some("heard"));
    test.signal("KILL", "");
    wait_for_exit(&mut test.child);
    eventually("the end of the command", async || !runs(&test.first)).await;
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn what_the_command_leaves_running_is_killed() {
    let ended = output(&mut script(ONE, "sleep 60 >/dev/null 2>&1 & echo $!"));
    assert!(ended.code == Some(0) && ended.err.contains("left running: 1\n"), "{ended:?}");
    eventually("the end of the orphan", async || !runs(ended.out.trim())).await;
}

#[test]
fn closed_pipes_change_no_exit_code() {
    let closed = || std::io::pipe().expect("a pipe").1;
    let mut test = script(&["--members=1", "--chaos"], "exit 3");
    assert_eq!(test.stderr(closed()).status().expect("run kvorum").code(), Some(3));
    let mut help = kvorum(&["ctl", "fault", "--help"]);
    assert!(help.stdout(closed()).status().expect("run kvorum").success());
}

#[test]
fn a_script_without_its_first_line_runs_while_sigchld_is_ignored() {
    let dir = tempfile::tempdir().expect("a directory");
    let line = r#"echo 'exit $1' > s; chmod +x s; trap '' CHLD; exec "$0" test --members 1 ./s 7"#;
    let ended = output(Command::new("bash").args(["-c", line, KVORUM]).current_dir(&dir));
    assert_eq!(ended.code, Some(7), "{ended:?}");
}
