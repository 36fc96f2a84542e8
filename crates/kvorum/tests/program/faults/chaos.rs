//! Whom chaos hits, what it reports, and how a replay finds the same call.

use std::path::Path;
use std::time::Duration;

use kvorum::testing::Cluster;
use tokio::time::timeout;

use super::command::{output, script};
use crate::common::etcd::CommandOutput;
use crate::common::wait::within;

/// Puts k1, k2 and so on at m1, and prints the key of the first put that fails.
const PUTS: &str = r#"for i in $(seq 1000); do
    "$0" ctl --endpoints="${ETCD_ENDPOINTS%%,*}" --command-timeout=60s put "k$i" v >/dev/null ||
        { echo "k$i"; exit 3; }
    done"#;

fn replay(dir: &Path, members: &str, file: &str, lines: &str) -> CommandOutput {
    std::fs::write(dir.join("faults"), file).expect("write");
    output(script(&["--members", members, "--replay=faults"], lines).current_dir(dir))
}

#[test]
fn a_replay_waits_for_the_recorded_call_whatever_the_time() {
    let dir = tempfile::tempdir().expect("a directory");
    let flags = ["--members=1", "--chaos", "--early", "--seed=1", "--faults=lose-answer"];
    let first = output(script(&flags, PUTS).current_dir(&dir));
    let text = std::fs::read_to_string(dir.path().join("kvorum-chaos-1.txt")).expect("the file");
    assert!(text.contains("lose-next-answer  #@ before call 1 of Put \"k"), "{text}{first:?}");
    let hint = ": --members 1 --chaos --faults lose-answer --early --seed 1 repeats these faults\n";
    assert!(first.err.ends_with(hint), "{first:?}");

    let file = r#"1000s lose-next-answer #@ before call 1 of Put "k4" (key 4) at m1"#;
    assert_eq!(replay(dir.path(), "1", file, PUTS).out, "k4\n");
    let unmet = replay(dir.path(), "1", file, "ctl put other v");
    let next = "after 0 of its 1 faults; next was: lose-next-answer before call 1 of Put \"k4\"";
    assert!(unmet.code == Some(0) && unmet.err.contains(next), "{unmet:?}");
}

#[test]
fn a_replay_compacts_before_the_recorded_call_or_says_that_it_has_not() {
    let dir = tempfile::tempdir().expect("a directory");
    let reads = |rounds: u32, pause: &str| {
        format!(
            "ctl put a v >/dev/null; for i in $(seq {rounds}); do sleep {pause}
            ctl get a --rev 2 --command-timeout=60s >/dev/null || {{ echo $i; exit 3; }}; done"
        )
    };
    let flags = ["--members=1", "--chaos", "--seed=1", "--faults=compact", "--record=record"];
    let first = output(script(&flags, &reads(1000, "0.02")).current_dir(&dir));
    let text = std::fs::read_to_string(dir.path().join("record")).expect("the file");
    assert!(text.contains("; then before call "), "{text}{first:?}");

    let call = |number| format!(r#"before call {number} of Range "a" (key 1) at m1"#);
    let file = |hold| format!("0s compact {hold} #@ {}; then {}", call(2), call(4));
    for hold in ["1ms", "20s"] {
        let again = replay(dir.path(), "1", &file(hold), &reads(6, "0"));
        assert!(again.out == "4\n" && !again.err.contains("not replayed"), "{again:?}");
    }
    let short = replay(dir.path(), "1", &file("20s"), &reads(3, "0"));
    let said = "not replayed in the shared cluster, because the clients have ended before it \
        struck: compact 20s before call 2";
    assert!(short.code == Some(0) && short.err.contains(said), "{short:?}");
}

/// Runs a script with one kind of fault, and checks that the report names the cluster as missed.
fn assert_missed(kind: &str, lines: &str) -> String {
    let flags = ["--members=1", "--chaos", "--seed=1", "--faults", kind];
    let CommandOutput { code, err, .. } = output(&mut script(&flags, lines));
    assert!(code == Some(0) && err.contains("no fault has hit 1 of 1"), "{kind}: {err}");
    err
}

#[test]
fn a_fault_that_has_failed_is_no_hit() {
    let err = assert_missed("cut-client", "ctl put a v; sleep 3");
    assert!(err.contains("faults without effect") && err.contains("no client is connected"));
}

#[test]
fn a_fault_after_the_last_call_is_no_hit() {
    for kind in ["crash", "no-space"] {
        assert!(assert_missed(kind, "ctl put a v; sleep 2").contains(&format!("  {kind}")));
    }
}

#[test]
fn a_fault_of_the_test_itself_is_no_hit() {
    let lines = r#"ctl get a; sleep 2; "$0" ctl fault end-chaos; "$0" ctl fault thaw m1
        "$0" ctl fault lose-answer x; ! ctl put x v"#;
    let err = assert_missed("lose-answer", lines);
    assert!(err.contains("but was applied") && !err.contains("without effect"), "{err}");
}

#[test]
fn a_replay_gives_the_members_their_recorded_parts() {
    let dir = tempfile::tempdir().expect("a directory");
    let call = r#"before call 1 of Put "k" (key 1) at m1"#;
    let lines = r#""$0" ctl --endpoints="${ETCD_ENDPOINTS%%,*}" --command-timeout=60s put k v
        "$0" ctl fault leader"#;
    for (roles, hit) in [("leader m1; follower m3", "m3"), ("leader m3; follower m2", "m2")] {
        let file = format!("9s drop-connections follower #@ {call}; {roles}");
        let ended = replay(dir.path(), "3", &file, lines);
        assert!(ended.err.contains(&format!("  drop-connections {hit}\n")), "{ended:?}");
    }
}

#[test]
fn a_cluster_that_no_fault_has_hit_is_named() {
    let until_failure = format!("({PUTS}); true");
    let cases = [("routine", "ctl put a v; ctl get a", false), ("no-space", &until_failure, true)];
    for (faults, lines, is_hit) in cases {
        let flags = ["--members=1", "--chaos", "--early", "--faults", faults];
        let ended = output(&mut script(&flags, lines));
        let missed = "no fault has hit 1 of 1 clusters: the shared cluster\n";
        assert_eq!((ended.code, ended.err.contains(missed)), (Some(0), !is_hit), "{ended:?}");
        assert_eq!(ended.err.contains("database space exceeded"), is_hit, "{ended:?}");
        assert_eq!(ended.err.contains("no lease, watch or login"), !is_hit, "{ended:?}");
    }
}

#[test]
fn a_fault_that_a_client_has_met_is_a_hit() {
    let repeat = |call: &str| format!("for i in $(seq 1000); do {call} || break; done");
    let lease = r#"l=$(ctl lease grant 600 | cut -d" " -f2)"#;
    // The revocation may come before any key has the lease.
    let renewals = repeat(r#"ctl lease timetolive "$l" | grep -q granted"#);
    let own = r#""$0" ctl fault lose-answer x"#;
    for (faults, lines, shown) in [
        ("expire-lease", format!("{lease}; {renewals}"), ", without keys"),
        ("compact", repeat("ctl get a --rev 1"), "has been compacted"),
        ("no-space", format!("{own}; {}", repeat("ctl put a v")), "database space exceeded"),
    ] {
        let flags = ["--members=1", "--chaos", "--seed=1", "--faults", faults];
        let ended = output(&mut script(&flags, &lines));
        assert!(ended.err.contains(shown) && !ended.err.contains("no fault "), "{ended:?}");
    }
}

#[test]
fn an_armed_fault_that_never_fires_is_reported() {
    let lines = r#"set -e; for words in "lose-answer a" recover "lose-answer b" "lose-answer c"; do
        "$0" ctl fault $words; done; ! ctl put b v 2>/dev/null"#;
    let CommandOutput { code, err, .. } = output(&mut script(&["--members=1"], lines));
    let unfired = "kvorum test: armed, and never fired: lose-answer \"a\", lose-answer \"c\"\n";
    assert_eq!((code, &*err), (Some(0), unfired));
}

#[tokio::test]
async fn a_cluster_stops_in_the_middle_of_a_restart() -> Result<(), kvorum::Error> {
    for ms in [0, 1, 2, 4, 8, 16, 32] {
        let cluster = Cluster::builder().members(1).quick_failover().start().await?;
        let _ = timeout(Duration::from_millis(ms), cluster.restart("m1")).await;
        within(Duration::from_secs(120), "the cluster to stop", cluster.shutdown()).await?;
    }
    Ok(())
}

#[test]
fn a_replay_reports_a_recorded_leader_that_is_down() {
    let dir = tempfile::tempdir().expect("a directory");
    let call = r#"before call 1 of Put "k" (key 1) at m1"#;
    let file = format!("0s crash m2 #@ {call}\n1s drop-connections leader #@ {call}; leader m2");
    let lines = r#""$0" ctl --endpoints="${ETCD_ENDPOINTS%%,*}" --command-timeout=60s put k v
        "$0" ctl fault leader"#;
    let ended = replay(dir.path(), "3", &file, lines);
    assert!(ended.err.contains("could not get the same part: drop-connections"), "{ended:?}");
}
