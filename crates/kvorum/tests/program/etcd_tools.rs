//! Compares the program with the real etcdctl, etcdutl, `gateway` and `grpc-proxy`: their flags,
//! and the bytes that they print.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use etcd_grpc::etcdserverpb as pb;

use crate::common::ctl::KVORUM;
use crate::common::etcd::{find_binary, run};
use crate::common::server::{put, start_one};
use crate::common::wait::eventually;

/// The exit code and all output of `program`, started under `name`.
fn output(program: &Path, name: &str, args: &[&str]) -> (Option<i32>, Vec<u8>) {
    let output =
        Command::new(program).arg0(name).env_clear().args(args).stdin(Stdio::null()).output();
    let output = output.expect("run the program");
    (output.status.code(), [output.stdout, output.stderr].concat())
}

fn text(program: &Path, name: &str, args: &[&str]) -> String {
    String::from_utf8_lossy(&output(program, name, args).1).into_owned()
}

/// The subcommands that a help text lists under headings such as `Available Commands:`.
fn subcommands(help: &str) -> Vec<&str> {
    let is_heading = |line: &str| line.to_lowercase().trim_end_matches(':').ends_with(" commands");
    let lists = help.split("\n\n").map(str::lines).filter_map(|mut lines| {
        is_heading(lines.next()?).then_some(lines.take_while(|line| line.starts_with("  ")))
    });
    lists.flatten().filter_map(|line| line.split_whitespace().next()).collect()
}

/// The flags of a help text, each with a value of its type.
fn flags(help: &str) -> Vec<String> {
    let flag = |line: &str| {
        let (usage, _) = line.trim_start().split_once("  ").filter(|_| line.starts_with("  "))?;
        let mut words = usage.split(' ').skip_while(|word| word.ends_with(','));
        let name = words.next().filter(|name| name.starts_with("--") && *name != "--help")?;
        Some(match words.next() {
            None => name.to_owned(),
            Some("duration") => format!("{name}=1s"),
            Some(_) => format!("{name}=1"),
        })
    };
    help.lines().filter_map(flag).collect()
}

/// Tries each flag of a command and of its subcommands. Returns the number of flags.
fn walk(real: &Path, name: &str, path: &[&str], unknown: &mut Vec<String>) -> usize {
    let help_flag: &[&str] = if path == ["options"] { &[] } else { &["--help"] };
    let help = text(real, name, &[path, help_flag].concat());
    let ours = |flags: &[&str]| text(KVORUM.as_ref(), name, &[path, flags, &["--help"]].concat());
    let usage = format!("{} ", path.join(" "));
    let is_listed = |line: &str| line.contains(name) && format!("{line} ").contains(&usage);
    // The shells are arguments of `completion` here.
    let is_shell = path.len() == 2 && path[0] == "completion";
    if !is_shell && !ours(&[]).lines().any(is_listed) {
        unknown.push(format!("{name} {usage}"));
    }
    let flags = flags(&help);
    for flag in &flags {
        let answer = ours(&[flag]);
        if answer.contains("unknown flag") || answer.contains("unexpected argument") {
            unknown.push(format!("{name} {usage}{flag}"));
        }
    }
    let below = subcommands(&help).into_iter().filter(|command| *command != "help");
    let below = below.map(|command| walk(real, name, &[path, &[command]].concat(), unknown));
    flags.len() + below.sum::<usize>()
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn no_command_or_flag_of_etcds_tools_is_unknown() {
    let mut unknown = Vec::new();
    for (name, path, at_least) in [
        ("etcdctl", &[][..], 90),
        ("etcdutl", &[], 20),
        ("etcd", &["gateway"], 7),
        ("etcd", &["grpc-proxy"], 35),
    ] {
        let count = walk(&find_binary(&name.to_uppercase(), name), name, path, &mut unknown);
        assert!(count >= at_least, "only {count} flags were found in the help of {name} {path:?}");
    }
    assert!(unknown.is_empty(), "{unknown:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn every_byte_is_printed_as_etcdctl_prints_it() {
    let (server, etcdctl) = (start_one().await, find_binary("ETCDCTL", "etcdctl"));
    let single = (0..=u8::MAX).map(|byte| vec![byte]);
    let texts = ["ключ\u{2028}\u{feff}\u{ad}\u{1f600}\u{e000}".into(), (0..=u8::MAX).collect()];
    for bytes in single.chain(texts) {
        let (key, value) = ([b"k", &*bytes].concat().into(), bytes.into());
        server.kv().put(pb::PutRequest { key, value, ..<_>::default() }).await.expect("put");
    }
    let address = server.address();
    for format in ["simple", "json", "fields", "protobuf", "table"] {
        for more in ["--prefix", "--hex", "--keys-only", "--print-value-only"] {
            let args = ["--endpoints", &address, "get", "k", "--prefix", "-w", format, more];
            let [theirs, ours] = [&*etcdctl, KVORUM.as_ref()].map(|p| output(p, "etcdctl", &args));
            let at = theirs.1.iter().zip(&ours.1).take_while(|(a, b)| a == b).count();
            let near = |bytes: &[u8]| {
                bytes[at.saturating_sub(30)..bytes.len().min(at + 30)].escape_ascii().to_string()
            };
            assert!(theirs == ours, "{format} {more}:\n{}\n{}", near(&theirs.1), near(&ours.1));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mirror_logs_in_at_its_destination() {
    let (from, to) = (start_one().await, start_one().await);
    let (source, destination) = (from.address(), to.address());
    let at_destination =
        |line: &str| run(KVORUM.as_ref(), &destination, &line.split(' ').collect::<Vec<_>>(), b"");
    for line in ["user add root:pw", "user grant-role root root", "auth enable"] {
        assert_eq!(at_destination(line).code, Some(0), "{line}");
    }
    from.kv().put(put("key", "value")).await.expect("put");
    let refused = run(KVORUM.as_ref(), &source, &["make-mirror", &destination], b"");
    assert!(refused.err.contains("user name is empty"), "{refused:?}");

    let mut mirror = tokio::process::Command::new(KVORUM);
    mirror.args(["ctl", "--endpoints", &source, "make-mirror", &destination]);
    mirror.args(["--dest-user", "root", "--dest-password", "pw"]);
    let _mirror = mirror.kill_on_drop(true).spawn().expect("spawn the process");
    eventually("the copy", async || at_destination("get key --user root:pw").out == "key\nvalue\n")
        .await;
}
