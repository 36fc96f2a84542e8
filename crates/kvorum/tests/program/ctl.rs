//! Runs the same commands with `kvorum ctl` and the real etcdctl against the real etcd. Both must
//! print the same in every format, and end with the same status.
//!
//! With plain `cargo test` these tests are ignored, because etcd has to be built first. `cargo
//! xtask test` builds it and runs them.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::common::etcd::{CommandOutput, Etcd, find_binary, lines_of};

const FORMATS: [&str; 5] = ["simple", "fields", "json", "protobuf", "table"];

/// The real etcdctl, and `kvorum`, which acts as etcdctl when it is invoked under that name.
fn etcdctls() -> [PathBuf; 2] {
    [find_binary("ETCDCTL", "etcdctl"), PathBuf::from(env!("CARGO_BIN_EXE_kvorum"))]
}

fn etcd() -> Etcd {
    Etcd::start(&find_binary("ETCD", "etcd"), &find_binary("ETCDCTL", "etcdctl"))
}

fn command(program: &Path, address: &str, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.arg0("etcdctl").env_clear().env("ETCDCTL_ENDPOINTS", address).args(args);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs a command to completion, and normalizes its output for comparison.
fn run(program: &Path, address: &str, args: &[&str], input: &str) -> CommandOutput {
    let mut child = command(program, address, args).spawn().expect("spawn the process");
    // Ignore a failed write: the command may exit without reading its input.
    let _ = child.stdin.take().expect("the stream is piped").write_all(input.as_bytes());
    let output = child.wait_with_output().expect("wait for the process");
    // Map each byte to one character, because the output may not be valid UTF-8.
    let out: String = output.stdout.iter().copied().map(char::from).collect();
    let err = String::from_utf8_lossy(&output.stderr);
    let mut err: Vec<&str> = err.lines().filter(|line| !line.starts_with('{')).collect();
    // Replace etcdctl's error for an answer without a protobuf form: it contains a memory address.
    let unsupported = "Error: protobuf not supported as output format";
    let is_go = |line: &str| line.starts_with("Error: marshal unsupported for type");
    err.iter_mut().filter(|line| is_go(line)).for_each(|line| *line = unsupported);
    // Compare only the first line of a usage error, because the usage texts differ.
    if err.iter().any(|line| line.starts_with("Usage:")) {
        err.truncate(1);
    }
    CommandOutput {
        code: output.status.code(),
        out: without_times(&out).replace(address, "ENDPOINT"),
        err: without_times(&err.join("\n")).replace(address, "ENDPOINT"),
    }
}

/// If the output contains a duration, removes it, along with the table padding that depends on it.
fn without_times(text: &str) -> String {
    let is_timed = text.to_lowercase().contains("took");
    // Each character is one byte of output: `c2 b5` is `µ`, and `e2 94 80` is a table's `─`.
    let is_time = |c: char| " .0123456789\u{c2}\u{b5}ms\u{e2}\u{94}\u{80}".contains(c);
    text.chars().filter(|&c| !is_timed || !is_time(c)).collect()
}

/// The difference between the two outputs, if any.
fn difference(args: &[&str], input: &str, [theirs, ours]: [CommandOutput; 2]) -> Option<String> {
    let shown = format!("{args:?} < {input:?}\n etcdctl: {theirs:?}\n ours:    {ours:?}");
    (theirs != ours).then_some(shown)
}

/// Commands that change nothing.
const READS: &[&str] = &[
    "get a1",
    "get a --prefix",
    "get a --prefix --stream",
    "get a --prefix --stream --limit 2",
    "get a --prefix --keys-only",
    "get a --prefix --print-value-only",
    "get a --prefix --count-only",
    "get a --prefix --order DESCEND --limit 2",
    "get a --prefix --order descend --sort-by value",
    "get a --prefix --sort-by CREATE --order ASCEND",
    "get a --prefix --min-mod-rev 3 --max-mod-rev 4",
    "get a --prefix --min-create-rev 3 --max-create-rev 2",
    "get a1 a3",
    "get a2 --from-key",
    "get a1 --rev 2 --consistency=s",
    "get a1 --rev 99",
    "get a1 --consistency x",
    "get a1 --order x",
    "get a1 --sort-by x",
    "get a1 a2 --prefix",
    "get a1 --prefix --from-key",
    "get a1 --keys-only --count-only",
    "get odd",
    "get nothing",
    "get",
    "get a1 --foo",
    "get a1 --rev x",
    "get a1 --rev 99999999999999999999",
    "get a1 --prefix=maybe",
    "get a1 --command-timeout 5",
    "get a1 --command-timeout 5q",
    "get a1 --max-recv-bytes 10",
    "get a1 --rev",
    "get a1 -x",
    "get a1 -w",
    "put",
    "put a1 b --ignore-value",
    "put a1 b --lease x",
    "put none --ignore-value",
    "put a1 b --lease 1234",
    "del",
    "del a b c",
    "del nothing",
    "del nothing --prev-kv",
    "compaction",
    "compaction x",
    "compaction 99",
    "lease list",
    "lease grant",
    "lease grant x",
    "lease grant 9000000001",
    "lease revoke 1234",
    "lease revoke x",
    "lease timetolive 1234",
    "lease timetolive 1234 --keys",
    "lease keep-alive 1234 --once",
    "lease keep-alive 1234",
    "member list",
    "member list --consistency s",
    "member add",
    "member add x",
    "member add x http://127.0.0.1:1",
    "member remove",
    "member remove x",
    "member remove 1234",
    "member update 1234",
    "member update 1234 --peer-urls http://127.0.0.1:1",
    "member promote 1234",
    "endpoint health",
    "endpoint health --cluster",
    "endpoint status",
    "endpoint status --cluster",
    "endpoint hashkv",
    "endpoint hashkv --rev 3",
    "endpoint hashkv --rev 99",
    "alarm list",
    "alarm disarm",
    "alarm list x",
    "move-leader",
    "move-leader x",
    "move-leader 1234",
    "downgrade validate 3.6",
    "downgrade validate 3.1",
    "downgrade validate",
    "downgrade cancel",
    "auth status",
    "auth enable",
    "user list",
    "user list x",
    "user get nobody",
    "user get",
    "user delete nobody",
    "user passwd nobody --interactive=false",
    "user grant-role nobody nothing",
    "user revoke-role nobody nothing",
    "role list",
    "role get nothing",
    "role delete nothing",
    "role grant-permission nothing read a",
    "role grant-permission nothing foo a",
    "role grant-permission nothing read",
    "role revoke-permission nothing a",
    "lock",
    "elect",
    "elect a",
    "elect a b -l",
    "watch",
    "watch a --",
    "watch b a",
    "watch a b --prefix",
    "watch none --rev 1 --foo",
    "version",
    "foo",
    "pu",
    "comp 1",
    "me li",
    "snapshot save",
];

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn reading_commands_print_the_same_as_etcdctl() {
    let (programs, etcd) = (etcdctls(), etcd());
    for args in [["put", "a1", "one"], ["put", "a2", "two"], ["put", "a3", "<three>"]] {
        run(&programs[0], &etcd.address, &args, "");
    }
    run(&programs[0], &etcd.address, &["put", "odd"], "\u{1}\"\\ é\u{a0}\n\u{10ffff}");
    let mut differences = Vec::new();
    for line in READS {
        for (format, hex) in FORMATS.into_iter().flat_map(|name| [(name, false), (name, true)]) {
            let mut args: Vec<&str> = line.split(' ').collect();
            args.splice(0..0, ["-w", format]);
            args.splice(0..0, hex.then_some("--hex"));
            let compare = || {
                let printed = programs.each_ref().map(|p| run(p, &etcd.address, &args, ""));
                difference(&args, "", printed)
            };
            // Retry, because etcd's reported sizes keep changing for a while after a write.
            let found = compare().and_then(|_| compare()).and_then(|_| compare());
            differences.extend(found);
        }
    }
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
}

/// Commands that change something, and their standard input.
const WRITES: &[(&str, &str)] = &[
    ("put a1 one", ""),
    ("put a1 two --prev-kv", ""),
    ("put a2", "from a pipe\nof two lines"),
    ("put a2 --ignore-value --prev-kv", ""),
    ("put -- a3 -w", ""),
    ("put l1 x --lease LEASE", ""),
    ("put l1 y --ignore-lease --prev-kv", ""),
    ("get l1", ""),
    ("lease timetolive LEASE --keys", ""),
    ("lease keep-alive LEASE --once", ""),
    ("lease list", ""),
    ("txn", "mod(\"a1\") > \"0\"\n\nput t1 yes\nget a1 --prefix\ndel a3 --prev-kv\n\n\n"),
    ("txn -i", "value(\"a1\") = \"nothing\"\n\nput t1 no\n\nput t1 \"a \\\"b\\\"\" --prev-kv\n\n"),
    ("txn", "ver(\"none\") = \"0\"\nc(\"a1\") < \"99\"\n\nget 'a1'\n\n\n"),
    ("txn", "\n\n\n"),
    ("txn", "\nput a 1\n"),
    ("txn", "mod(\"a\") > 3\n"),
    ("txn", "mod(\"a\")>\"3\"\n"),
    ("txn", "foo(\"a\") > \"3\"\n"),
    ("txn", "mod(\"a\") > \"x\"\n"),
    ("txn", "\nfoo a\n"),
    ("txn", "\nput\n"),
    ("txn x", ""),
    ("del a1 --prev-kv", ""),
    ("del a b --range", ""),
    ("del t --prefix", ""),
    ("compaction 4", ""),
    ("compaction 4", ""),
    ("get a1 --rev 2", ""),
    ("watch a1 --rev 2", ""),
    ("lease revoke LEASE", ""),
    ("defrag", ""),
    ("role add r1", ""),
    ("role add r1", ""),
    ("role grant-permission r1 read a", ""),
    ("role grant-permission r1 write b c", ""),
    ("role grant-permission r1 readwrite p --prefix", ""),
    ("role grant-permission r1 READ z --from-key", ""),
    ("role get r1", ""),
    ("role list", ""),
    ("role revoke-permission r1 a", ""),
    ("role revoke-permission r1 b c", ""),
    ("role revoke-permission r1 z --from-key", ""),
    ("user add u1:secret", ""),
    ("user add u2 --interactive=false", "secret\n"),
    ("user add u3 --new-user-password secret", ""),
    ("user add u4 --no-password", ""),
    ("user grant-role u1 r1", ""),
    ("user get u1", ""),
    ("user get u1 --detail", ""),
    ("user list", ""),
    ("user passwd u1 --interactive=false", "other\n"),
    ("user revoke-role u1 r1", ""),
    ("user delete u4", ""),
    ("user add root:root", ""),
    ("auth enable", ""),
    ("get a1", ""),
    ("get a1 --user root:root", ""),
    ("get a1 --user root --password root", ""),
    ("get a1 --user root:wrong", ""),
    ("get a1 --user u1:other", ""),
    ("auth status --user root:root", ""),
    ("endpoint health --user u1:other", ""),
    ("role get root --user root:root", ""),
    ("auth disable --user root:root", ""),
    ("auth status", ""),
    ("role delete r1", ""),
    ("lock l /bin/echo held", ""),
    ("lock l /bin/false", ""),
    ("elect e", ""),
    ("member add m2 --peer-urls http://127.0.0.1:2 --learner", ""),
    ("member list", ""),
];

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn writing_commands_print_the_same_as_etcdctl() {
    let programs = etcdctls();
    let mut differences = Vec::new();
    for format in FORMATS {
        // Give each etcdctl its own etcd. Their cluster and member ids are equal; lease ids differ.
        let servers = [etcd(), etcd()];
        let leases = servers.each_ref().map(|etcd| {
            let printed = run(&programs[0], &etcd.address, &["lease", "grant", "5000"], "");
            printed.out.split(' ').nth(1).expect("the lease id").to_owned()
        });
        for (line, input) in WRITES {
            if line.starts_with("member add") {
                await_next_second();
            }
            let printed = [0, 1].map(|n| {
                let line = line.replace("LEASE", &leases[n]);
                let mut args = vec!["-w", format];
                args.extend(line.split(' '));
                without_lease(run(&programs[n], &servers[n].address, &args, input), &leases[n])
            });
            differences.extend(difference(&["-w", format, line], input, printed));
        }
    }
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
}

/// Waits for the next second. etcd derives the id of a new member from its URL and the current
/// second, so both servers return the same id only within one second.
fn await_next_second() {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after 1970");
    std::thread::sleep(Duration::from_secs(1) - Duration::from_nanos(now.subsec_nanos().into()));
}

/// Masks a lease's id and its remaining TTL.
fn without_lease(printed: CommandOutput, id: &str) -> CommandOutput {
    let number = i64::from_str_radix(id, 16).expect("a hexadecimal number");
    let mut varint = Vec::new();
    prost::encoding::encode_varint(number.cast_unsigned(), &mut varint);
    let bytes: String = varint.into_iter().map(char::from).collect();
    let number = number.to_string();
    let text = |text: String| {
        let mut text = text.replace(id, "LEASE").replace(&number, "LEASE").replace(&bytes, "LEASE");
        let digits = |text: &str| text.starts_with("499") || text.starts_with("5000");
        for before in ["remaining(", "\"ttl\":", "\"TTL\" : "] {
            let mut out = String::new();
            for (index, part) in text.split(before).enumerate() {
                out += if index == 0 { "" } else { before };
                out += if index > 0 && digits(part) { &part[4..] } else { part };
            }
            text = out;
        }
        text
    };
    CommandOutput { out: text(printed.out), err: text(printed.err), ..printed }
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn watch_lock_and_elect_print_the_same_as_etcdctl() {
    let (programs, etcd) = (etcdctls(), etcd());
    let history = [
        ("put w1 1", ""),
        ("put w2 2", ""),
        ("put w1 3", ""),
        ("txn", "\nput w1 4\nput w3 5\n\n\n"),
        ("del w1", ""),
    ];
    for (line, input) in history {
        let args: Vec<&str> = line.split(' ').collect();
        run(&programs[0], &etcd.address, &args, input);
    }
    let interactive = "watch w1 --rev 1 --prev-kv\n";
    let watches: [(&str, &str, usize); 11] = [
        ("watch w1 --rev 1", "", 12),
        ("watch w --prefix --rev 1 --prev-kv", "", 24),
        ("watch w1 w3 --rev 1 --hex", "", 15),
        ("watch w1 --rev 1 -w json", "", 1),
        ("watch w1 --rev 1 --prev-kv -w fields", "", 40),
        ("watch w1 --rev 1 -- /bin/echo seen", "", 16),
        ("watch w2 --rev 1 -- /usr/bin/env", "", 8),
        ("watch -i", interactive, 18),
        ("watch -i", "foo\nwatch w2 --rev 1\n", 3),
        ("lock queue", "", 1),
        ("elect votes me", "", 2),
    ];
    let mut differences = Vec::new();
    for (line, input, count) in watches {
        let printed = [0, 1].map(|n| {
            // A killed client holds its lock until its lease expires, so use separate names.
            let line =
                line.replace("queue", &format!("queue{n}")).replace("votes", &format!("votes{n}"));
            let args: Vec<&str> = line.split(' ').collect();
            let mut child =
                command(&programs[n], &etcd.address, &args).spawn().expect("spawn the process");
            let stdin = child.stdin.as_mut().expect("the stream is piped");
            stdin.write_all(input.as_bytes()).expect("write");
            let mut lines = lines_of(child, count);
            assert_eq!(lines.len(), count, "{line}: {lines:?}");
            if lines[0].starts_with("queue") || lines[0].starts_with("votes") {
                lines[0].truncate("queue".len());
            }
            if line.ends_with("env") {
                lines.sort_unstable();
            }
            lines
        });
        if printed[0] != printed[1] {
            differences
                .push(format!("{line}\n etcdctl: {:?}\n ours:    {:?}", printed[0], printed[1]));
        }
    }
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn a_backup_is_complete() {
    let (programs, etcd) = (etcdctls(), etcd());
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = dir.path().join("backup").display().to_string();
    let printed = programs.each_ref().map(|program| {
        let printed = run(program, &etcd.address, &["snapshot", "save", &path], "");
        let bytes = std::fs::read(&path).expect("read the file");
        std::fs::remove_file(&path).expect("remove the file");
        // A complete backup consists of whole database pages, followed by a 32-byte hash.
        assert_eq!(bytes.len() % 512, 32);
        printed
    });
    assert_eq!(printed[0], printed[1]);
    assert_eq!(std::fs::read_dir(dir.path()).expect("list the directory").count(), 0);
}
