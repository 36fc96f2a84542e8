//! Runs the real etcdctl against Kvorum and against the real etcd, and compares the output. Kvorum
//! runs either as servers, or as three members behind a hub.
//!
//! With plain `cargo test` these tests are ignored, because etcd has to be built first. `cargo
//! xtask test` builds it and runs them.

use std::path::{Path, PathBuf};

use crate::common::Hub;
use crate::common::cluster::{self, Clients as _, NAMES};
use crate::common::etcd::{CommandOutput, Etcd, find_binary, lines, run};
use crate::common::server;

/// The programs etcd and etcdctl.
fn programs() -> (PathBuf, PathBuf) {
    (find_binary("ETCD", "etcd"), find_binary("ETCDCTL", "etcdctl"))
}

/// The arguments and the standard input of a command.
struct Step {
    args: &'static [&'static str],
    input: Vec<u8>,
}

fn step(args: &'static [&'static str]) -> Step {
    Step { args, input: Vec::new() }
}

fn with_input(args: &'static [&'static str], input: impl Into<Vec<u8>>) -> Step {
    Step { args, input: input.into() }
}

fn steps() -> Vec<Step> {
    let kib = |count: usize| vec![b'x'; count * 1024];
    let mut steps: Vec<Step> = COMMANDS.iter().map(|args| step(args)).collect();
    steps.extend([
        with_input(&["put", "piped"], "from a pipe\nof two lines"),
        step(&["get", "piped"]),
        with_input(&["put", "binary"], [0, 255, 10, 200]),
        step(&["get", "binary", "--hex"]),
        step(&["get", "binary", "-w", "json"]),
        with_input(&["put", "large"], kib(1024)),
        step(&["get", "large", "--print-value-only"]),
        with_input(&["put", "toolarge"], kib(1537)),
        with_input(&["put", "toolarge"], kib(2049)),
        step(&["get", "toolarge"]),
        with_input(&["txn"], "mod(\"a1\") > \"0\"\n\nput t1 yes\nget a1\n\nput t2 no\n\n"),
        with_input(&["txn"], "value(\"a1\") = \"nothing\"\n\nput t1 no\n\ndel t1\nget t1\n\n"),
        with_input(&["txn"], "ver(\"none\") = \"0\"\nc(\"a1\") < \"99\"\n\nget a --prefix\n\n\n"),
        with_input(&["txn", "-w", "json"], "ver(\"a1\") != \"9\"\n\nput t3 3\ndel a1\n\n\n"),
        with_input(&["txn"], "\nput t4 1\nput t4 2\n\n\n"),
        with_input(&["txn"], "\n\n\n"),
        with_input(&["txn"], many_puts(128)),
        with_input(&["txn"], many_puts(129)),
        step(&["get", "n", "--prefix", "--limit", "3"]),
        step(&["del", "n", "--prefix"]),
        step(&["get", "", "--prefix", "-w", "fields"]),
    ]);
    steps
}

fn many_puts(count: usize) -> String {
    let puts: String = (0..count).map(|n| format!("put n{n} v\n")).collect();
    format!("\n{puts}\n\n")
}

const COMMANDS: &[&[&str]] = &[
    &["get", "nothing"],
    &["get", "nothing", "-w", "json"],
    &["put", "a1", "one"],
    &["put", "a1", "uno", "--prev-kv"],
    &["put", "a2", "two", "-w", "json"],
    &["put", "a3", ""],
    &["put", "b1", "three", "-w", "fields"],
    &["put", "ключ", "значение"],
    &["get", "a1"],
    &["get", "a1", "-w", "json"],
    &["get", "a1", "-w", "fields"],
    &["get", "a1", "--print-value-only"],
    &["get", "a1", "--hex"],
    &["get", "a1", "--rev", "2"],
    &["get", "a1", "--rev", "3", "--consistency", "s"],
    &["get", "a1", "--consistency", "s"],
    &["get", "a1", "--rev", "999"],
    &["get", "a1", "--rev", "1"],
    &["get", "a", "--prefix"],
    &["get", "a", "--prefix", "--keys-only"],
    &["get", "a", "--prefix", "--keys-only", "-w", "json"],
    &["get", "a", "--prefix", "--count-only", "-w", "fields"],
    &["get", "a", "--prefix", "--limit", "2", "-w", "json"],
    &["get", "a", "--prefix", "--order", "DESCEND"],
    &["get", "a", "--prefix", "--sort-by", "VALUE"],
    &["get", "a", "--prefix", "--sort-by", "MODIFY", "--order", "DESCEND"],
    &["get", "a", "--prefix", "--sort-by", "VERSION", "--limit", "1"],
    &["get", "a", "--prefix", "--sort-by", "CREATE", "--order", "ASCEND"],
    &["get", "a", "--prefix", "--min-mod-rev", "4", "-w", "json"],
    &["get", "a", "--prefix", "--max-create-rev", "3", "-w", "json"],
    &["get", "a", "--prefix", "--stream"],
    &["get", "a", "--prefix", "--stream", "--limit", "2", "-w", "json"],
    &["get", "a", "--prefix", "--stream", "--order", "DESCEND"],
    &["get", "a2", "b2"],
    &["get", "a2", "--from-key"],
    &["get", "b", "a"],
    &["get", "", "--prefix", "--keys-only"],
    &["get", ""],
    &["put", "", "x"],
    &["put", "a1", "--ignore-value"],
    &["put", "none", "--ignore-value"],
    &["put", "a1", "x", "--ignore-lease"],
    &["put", "none", "x", "--ignore-lease"],
    &["put", "a1", "x", "--lease", "1234abcd"],
    &["put", "a1"],
    &["del", "nothing"],
    &["del", "a3", "--prev-kv"],
    &["del", "a3"],
    &["get", "a3", "--rev", "5"],
    &["put", "a3", "again", "-w", "json"],
    &["get", "a3", "-w", "json"],
    &["del", "b", "c", "--range", "-w", "json"],
    &["del", ""],
    &["get", "a", "--prefix", "-w", "json"],
    &["endpoint", "hashkv"],
    &["endpoint", "hashkv", "--rev", "4"],
    &["compact", "5"],
    &["compact", "5"],
    &["compact", "999"],
    &["get", "a1", "--rev", "4"],
    &["get", "a1", "--rev", "5"],
    &["endpoint", "hashkv", "--rev", "4"],
    &["endpoint", "hashkv", "--rev", "7"],
    &["compact", "8", "--physical"],
    &["endpoint", "hashkv"],
    &["alarm", "list"],
    &["alarm", "disarm"],
    &["lease", "list"],
    &["lease", "revoke", "1234abcd"],
    &["lease", "timetolive", "1234abcd"],
    &["lease", "keep-alive", "--once", "1234abcd"],
];

/// Masks the cluster id, the member id and the raft term, which differ between clusters.
fn without_ids(printed: CommandOutput) -> CommandOutput {
    let mut out = String::new();
    for line in printed.out.lines() {
        let line = match line.split_once(" : ") {
            Some((name @ ("\"ClusterID\"" | "\"MemberID\"" | "\"RaftTerm\""), _)) => {
                format!("{name} : N")
            }
            _ => without_json_ids(line),
        };
        out += &line;
        out.push('\n');
    }
    CommandOutput { out, ..printed }
}

fn without_json_ids(line: &str) -> String {
    let Ok(mut json) = serde_json::from_str::<serde_json::Value>(line) else {
        return line.to_owned();
    };
    // Lease responses have these fields at the top level instead of in `header`.
    if let Some(all) = json.as_object_mut().filter(|all| all.contains_key("cluster_id")) {
        ["cluster_id", "member_id", "raft_term"].iter().for_each(|name| drop(all.remove(*name)));
    }
    if let Some(header) = json.get_mut("header").and_then(|header| header.as_object_mut()) {
        for name in ["cluster_id", "member_id", "raft_term"] {
            let id = header.remove(name);
            assert!(id.is_some_and(|id| id.is_number() && id != 0), "no {name} in {line}");
        }
    }
    json.to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn commands_print_the_same_at_a_hub() {
    let (etcd, etcdctl) = programs();
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let etcd = Etcd::start(&etcd, &etcdctl);
    assert_same_output(&etcdctl, &hub.address(), &etcd.address);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn commands_print_the_same_at_a_server() {
    let (etcd, etcdctl) = programs();
    let server = server::start_one().await;
    let etcd = Etcd::start(&etcd, &etcdctl);
    assert_same_output(&etcdctl, &server.address(), &etcd.address);
}

/// Runs all commands against both servers.
fn assert_same_output(etcdctl: &Path, our_address: &str, their_address: &str) {
    let mut differences = Vec::new();
    for Step { args, input } in steps() {
        let ours = without_ids(run(etcdctl, our_address, args, &input));
        let theirs = without_ids(run(etcdctl, their_address, args, &input));
        if ours != theirs {
            let shown = String::from_utf8_lossy(&input[..input.len().min(80)]).into_owned();
            differences
                .push(format!("{args:?} < {shown:?}\n ours:   {ours:?}\n theirs: {theirs:?}"));
        }
    }
    assert!(differences.is_empty(), "{} differ:\n{}", differences.len(), differences.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn watches_print_the_same_at_a_hub() {
    let (etcd, etcdctl) = programs();
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let etcd = Etcd::start(&etcd, &etcdctl);
    assert_same_events(&etcdctl, [hub.address(), etcd.address.clone()]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn watches_print_the_same_at_three_servers() {
    let (etcd, etcdctl) = programs();
    let cluster = cluster::start().await;
    let etcd = Etcd::start(&etcd, &etcdctl);
    assert_same_events(&etcdctl, [cluster.address("m2"), etcd.address.clone()]);
}

/// Runs all watches against both servers.
fn assert_same_events(etcdctl: &Path, addresses: [String; 2]) {
    for address in &addresses {
        write_history(etcdctl, address);
    }
    let watches: [(&[&str], usize); 7] = [
        (&["watch", "w", "--prefix", "--rev", "1"], 27),
        (&["watch", "w", "--prefix", "--rev", "4", "--prev-kv"], 31),
        (&["watch", "w1", "--rev", "1", "-w", "json"], 1),
        (&["watch", "w1", "w3", "--rev", "2"], 21),
        (&["watch", "w1", "--rev", "1", "--prev-kv", "--hex"], 21),
        (&["watch", "--rev", "1", "--prefix", ""], 27),
        (&["watch", "w2", "--rev", "5", "-w", "fields"], 11),
    ];
    for (args, count) in watches {
        let [ours, theirs] = addresses.each_ref().map(|address| {
            let lines = lines(etcdctl, address, args, count);
            lines.iter().map(|line| without_ids_of_watch(line)).collect::<Vec<_>>()
        });
        assert_eq!(ours.len(), count, "{args:?}: {ours:?}");
        assert_eq!(ours, theirs, "{args:?}");
    }
    let empty = ["watch", "b", "a"];
    let [ours, theirs] = addresses.each_ref().map(|address| run(etcdctl, address, &empty, b""));
    assert_eq!(ours, theirs);
    assert!(ours.err.contains("watcher range is empty"), "{ours:?}");
}

fn without_ids_of_watch(line: &str) -> String {
    let Ok(mut json) = serde_json::from_str::<serde_json::Value>(line) else {
        return without_ids(CommandOutput { code: None, out: line.into(), err: String::new() }).out;
    };
    if let Some(header) = json.get_mut("Header").and_then(|header| header.as_object_mut()) {
        for name in ["cluster_id", "member_id", "raft_term"] {
            assert!(header.remove(name).is_some(), "no {name} in {line}");
        }
    }
    json.to_string()
}

fn write_history(etcdctl: &Path, address: &str) {
    let txn = "\nput w1 x\nput w2 y\ndel w3\n\n\n";
    let steps: [(&[&str], &str); 7] = [
        (&["put", "w1", "1"], ""),
        (&["put", "w2", "1"], ""),
        (&["put", "w1", "2"], ""),
        (&["put", "w3", "1"], ""),
        (&["txn"], txn),
        (&["del", "w1"], ""),
        (&["put", "w1", "3"], ""),
    ];
    for (args, input) in steps {
        let printed = run(etcdctl, address, args, input.as_bytes());
        assert_eq!(printed.code, Some(0), "{args:?}: {printed:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn commands_on_leases_print_the_same() {
    let (etcd, etcdctl) = programs();
    let hub = Hub::start().await;
    let _members = cluster::behind_with_short_timeouts(&hub).await;
    let cluster = cluster::start_with_short_timeouts().await;
    let etcd = Etcd::start(&etcd, &etcdctl);
    let theirs = lease_outputs(&etcdctl, &etcd.address);
    for address in [hub.address(), cluster.address("m2")] {
        let ours = lease_outputs(&etcdctl, &address);
        for ((args, ours), (_, theirs)) in ours.iter().zip(&theirs) {
            assert_eq!(ours, theirs, "{args:?}");
        }
    }
}

/// The outputs of commands about one lease, whose id is replaced by `ID`.
fn lease_outputs(etcdctl: &Path, address: &str) -> Vec<(String, CommandOutput)> {
    let granted = run(etcdctl, address, &["lease", "grant", "500"], b"");
    let id = granted.out.split(' ').nth(1).expect("the lease id").to_owned();
    let number = i64::from_str_radix(&id, 16).expect("a hexadecimal number").to_string();
    let steps = [
        "lease grant 1",
        "lease grant 9000000001",
        "put l1 x --lease ID",
        "put l2 x",
        "put l3 x --lease ID",
        "put l3 y",
        "put l1 y --ignore-lease",
        "get l1 -w json",
        "lease timetolive ID",
        "lease timetolive ID --keys",
        "lease timetolive ID --keys -w json",
        "lease keep-alive --once ID",
        "lease keep-alive --once ID -w json",
        "lease revoke ID",
        "lease revoke ID",
        "lease timetolive ID --keys",
        "lease timetolive ID -w json",
        "lease keep-alive --once ID",
        "put l1 x --lease ID",
        "get l --prefix",
        "lock l /bin/echo held",
    ];
    let printed = steps.map(|step| {
        let args = step.replace("ID", &id);
        let CommandOutput { code, out, err } =
            without_ids(run(etcdctl, address, &args.split(' ').collect::<Vec<_>>(), b""));
        let mut out = out.replace(&id, "ID").replace(&number, "ID");
        // Mask the remaining TTL, which depends on timing.
        for left in 400..=500 {
            out = out.replace(&format!("remaining({left}s)"), "remaining(TIME)");
            for end in [',', '}'] {
                out = out.replace(&format!("\"ttl\":{left}{end}"), &format!("\"ttl\":TIME{end}"));
            }
        }
        if step.starts_with("lease grant") {
            // This grants a new lease with a random id, so compare only the TTL.
            out = out.split(' ').skip(2).collect();
        }
        (step.to_owned(), CommandOutput { code, out, err: err.replace(&id, "ID") })
    });
    printed.into()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn etcdctl_runs_elections() {
    let (_, etcdctl) = programs();
    let cluster = cluster::start().await;
    // Use a new election each time, because a killed `elect` leads until its lease expires.
    for (member, name) in NAMES.into_iter().zip(["e1", "e2", "e3"]) {
        let printed = lines(&etcdctl, &cluster.address(member), &["elect", name, "me"], 2);
        assert!(
            printed.len() == 2 && printed[0].starts_with(name) && printed[1] == "me",
            "{printed:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn maintenance_commands_work() {
    let (_, etcdctl) = programs();
    let cluster = cluster::start().await;
    let all = cluster.endpoints().join(",");
    let printed = run(&etcdctl, &all, &["defrag"], b"");
    assert_eq!(
        printed.out.matches("Finished defragmenting etcd member[").count(),
        3,
        "{printed:?}"
    );

    let next = cluster.follower().await.expect("a follower");
    let id = cluster.status(&next).await.header.member_id;
    let printed = run(&etcdctl, &all, &["move-leader", &format!("{id:x}")], b"");
    assert!(printed.out.starts_with("Leadership transferred from "), "{printed:?}");
    assert_eq!(cluster.leader().await.expect("a leader"), next);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn endpoint_health_works() {
    let (_, etcdctl) = programs();
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let server = server::start_one().await;
    for address in [hub.address(), server.address()] {
        let printed = run(&etcdctl, &address, &["endpoint", "health"], b"");
        assert!(printed.out.starts_with("ENDPOINT is healthy"), "{printed:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn members_and_status_are_formatted_as_by_etcd() {
    let (etcd, etcdctl) = programs();
    let hub = Hub::start().await;
    let cluster = cluster::behind(&hub).await;
    let etcd = Etcd::start(&etcd, &etcdctl);

    let list = run(&etcdctl, &hub.address(), &["member", "list"], b"");
    assert_eq!((list.code, list.err.as_str()), (Some(0), ""));
    let mut rows: Vec<Vec<&str>> =
        list.out.lines().map(|line| line.split(", ").collect()).collect();
    rows.sort_by_key(|row| row[2].to_owned());
    for (row, member) in rows.iter().zip(NAMES) {
        let id = api::identity::RaftId(cluster.status(member).await.header.member_id);
        assert_eq!(row[..3], [&id.to_string(), "started", member], "{list:?}");
        assert_eq!(row.last(), Some(&"false"));
    }
    assert_eq!(rows.len(), 3);

    let ours = run(&etcdctl, &hub.address(), &["endpoint", "status"], b"");
    let theirs = run(&etcdctl, &etcd.address, &["endpoint", "status"], b"");
    assert_eq!((ours.code, ours.err.as_str()), (Some(0), ""));
    let columns = |printed: &CommandOutput| printed.out.split(", ").count();
    assert_eq!(columns(&ours), columns(&theirs), "{ours:?} {theirs:?}");

    let args = ["endpoint", "status", "-w", "json"];
    let printed = run(&etcdctl, &hub.address(), &args, b"");
    let json: serde_json::Value = serde_json::from_str(&printed.out).expect("JSON");
    let leader = json[0]["Status"]["leader"].as_u64().expect("a leader");
    let leading = cluster.leader().await.expect("a leader");
    assert_eq!(leader, cluster.status(&leading).await.header.member_id, "{printed:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_server_lists_itself_as_etcd_does() {
    let (etcd, etcdctl) = programs();
    let server = server::start_one().await;
    let etcd = Etcd::start(&etcd, &etcdctl);
    for args in [["member", "list"], ["endpoint", "status"]] {
        let ours = run(&etcdctl, &server.address(), &args, b"");
        let theirs = run(&etcdctl, &etcd.address, &args, b"");
        assert_eq!((ours.code, ours.err.is_empty()), (theirs.code, theirs.err.is_empty()));
        let columns = |printed: &CommandOutput| printed.out.split(", ").count();
        assert_eq!(columns(&ours), columns(&theirs), "{ours:?} {theirs:?}");
    }
    let list = run(&etcdctl, &server.address(), &["member", "list"], b"");
    let row: Vec<&str> = list.out.trim().split(", ").collect();
    let peer = format!("http://127.0.0.1:{}", server.peer);
    assert_eq!(row[1..], ["started", "default", &peer, "http://ENDPOINT", "false"]);
}
