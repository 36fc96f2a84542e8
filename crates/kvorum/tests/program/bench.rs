//! `kvorum bench`: the benchmarks that start their own servers, at a small size, and its errors.

use std::fs;
use std::path::Path;
use std::process::Command;

use api::Message as _;
use api::history::HistoryRow;
use api::kv::KeyValue;

use crate::common::etcd::find_binary;
use crate::common::server::free_port;

/// The first cell of each line that a benchmark prints below the head of its table.
fn rows_of(args: &[&str]) -> Vec<String> {
    cells_of(args).into_iter().skip(2).map(|mut cells| cells.remove(0)).collect()
}

/// The cells of each line that a benchmark prints.
fn cells_of(args: &[&str]) -> Vec<Vec<String>> {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let mut bench = Command::new(env!("CARGO_BIN_EXE_kvorum"));
    let output = bench.current_dir(&dir).arg("bench").args(args).output().expect("run it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(fs::read_dir(&dir).expect("list the directory").count(), 0, "data is left");
    let table = String::from_utf8(output.stdout).expect("text");
    let cells = |line: &str| line.split('|').skip(1).map(|cell| cell.trim().to_owned()).collect();
    table.lines().map(cells).collect()
}

fn etcd_flag() -> String {
    let etcd = find_binary("ETCD", "etcd").canonicalize().expect("the path of etcd");
    format!("--etcd={}", etcd.display())
}

/// Writes a backup in which each of these keys has a value of 1000 bytes. Returns `--objects=…`.
fn objects_flag(dir: &Path, keys: &[&'static str]) -> String {
    let row = |(key, revision): (&&'static str, i64)| {
        let (key, value) = ((*key).into(), vec![b'x'; 1000].into());
        let (create_revision, mod_revision) = (revision, revision);
        let pair = KeyValue { key, value, create_revision, mod_revision, version: 1, lease: 0 };
        let key = [&revision.to_be_bytes()[..], b"_", &[0; 8]].concat().into();
        Ok(HistoryRow { key, value: pair.encode_to_vec().into() })
    };
    let mut file = Vec::new();
    let output = |bytes: &[u8]| {
        file.extend_from_slice(bytes);
        Ok(())
    };
    backup::write(&<_>::default(), || keys.iter().zip(2..).map(row), output).expect("a backup");
    let path = dir.join("backup.db");
    fs::write(&path, file).expect("write the backup");
    format!("--objects={}", path.display())
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn the_table_for_kubernetes_comes_first_and_has_every_step() {
    let lines = cells_of(&["compare", &etcd_flag(), "--scale=0.005", "--rows=get,kubernetes"]);
    let tables: Vec<_> = lines.split(Vec::is_empty).collect();
    let [kubernetes, others] = tables[..] else { panic!("not two tables: {lines:?}") };
    assert!(kubernetes[0][0].ends_with("objects, 4 MiB of history"), "{lines:?}");
    assert_eq!(others[2][0], "get, 100 callers");
    let results = |work: &str| {
        let cells = kubernetes.iter().find(|cells| cells[0] == work).expect(work);
        [2, 3].map(|cell| cells[cell].replace(',', "").parse::<f64>().expect("a number"))
    };
    for step in ["no maintenance", "backup", "compaction", "defrag"] {
        for figure in ["time of writes, p99.9", "slowest write", "delay of watches, p99"] {
            assert!(results(&format!("{step}: {figure}")).iter().all(|ms| *ms > 0.0), "{lines:?}");
        }
    }
    for work in ["backup: size", "on disk, with the history"] {
        assert!(results(work).iter().all(|mib| *mib >= 4.0), "{lines:?}");
    }
    let cpu = results("no maintenance: CPU for a write");
    assert!(cpu.iter().all(|us| *us > 0.0) || !cfg!(target_os = "linux"), "{lines:?}");
    assert_eq!(results("failed requests"), [0.0, 0.0]);
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn the_objects_for_kubernetes_can_come_from_a_backup() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let keys = ["/registry/pods/a/b", "/registry/health", "/registry/healthy/c", "other"];
    let objects = objects_flag(dir.path(), &keys);
    let lines =
        cells_of(&["compare", &etcd_flag(), "--scale=0.005", "--rows=kubernetes", &objects]);
    assert_eq!(lines[0][0], "500 objects, 4 MiB of history");
}

#[test]
fn ignored_flags_and_a_missing_etcd_are_reported_before_any_work() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let printed = |flags: &[&str]| {
        let mut bench = Command::new(env!("CARGO_BIN_EXE_kvorum"));
        bench.current_dir(&dir).args(["bench", "compare", "--etcd=./none", "--scale=0.001"]);
        String::from_utf8(bench.args(flags).output().expect("run it").stderr).expect("text")
    };
    let plain = printed(&[]);
    assert!(plain.contains("./none cannot be started"), "{plain}");
    assert!(!plain.contains("fill") && !plain.contains("ignores"), "{plain}");
    let warned = printed(&["--json", "--clients=3"]);
    assert!(warned.contains("and ignores --clients, --json\n"), "{warned}");
}

#[test]
fn objects_that_cannot_be_used_are_refused() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let objects = objects_flag(dir.path(), &["other"]);
    for (rows, expected) in [
        ("--rows=kubernetes", "has no values below /registry/"),
        ("--rows=put", "only affect the rows `kubernetes`"),
    ] {
        let mut bench = Command::new(env!("CARGO_BIN_EXE_kvorum"));
        bench.current_dir(&dir).args(["bench", "compare", "--etcd=none", rows, &objects]);
        let output = bench.output().expect("run it");
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && printed.contains(expected), "{printed}");
    }
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn the_comparison_prints_the_chosen_rows_and_removes_its_data() {
    let rows = rows_of(&["compare", &etcd_flag(), "--scale=0.001", "--rows=restore,writes"]);
    let expected = [
        "600 keys: put, 100 callers",
        "600 keys: transaction of 100 puts, 8 callers",
        "restore of that backup, until the first answer",
    ];
    assert_eq!(rows, expected);
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn the_comparison_has_rows_for_many_watches_and_waiters() {
    let chosen = "--rows=watched-deletion,resume,handovers";
    let expected = [
        "delete 200 keys under 20 watches",
        "50 watches resume 500 changes back",
        "a lock passes through 20 waiters",
    ];
    assert_eq!(rows_of(&["compare", &etcd_flag(), "--scale=0.01", chosen]), expected);
}

#[test]
fn the_large_run_takes_all_steps_and_removes_its_data() {
    let rows = rows_of(&["large", "--mib=2"]);
    let steps = ["fill", "start", "`snapshot save`", "restore", "follow", "replace"];
    assert_eq!(rows.len(), steps.len(), "{rows:?}");
    assert!(rows.iter().zip(steps).all(|(row, step)| row.starts_with(step)), "{rows:?}");
}

#[test]
fn an_unreachable_member_is_reported_with_its_cause_once() {
    let address = format!("127.0.0.1:{}", free_port());
    let mut bench = Command::new(env!("CARGO_BIN_EXE_kvorum"));
    let output = bench.args(["bench", "put", "--endpoints", &address]).output().expect("run it");
    let printed = String::from_utf8_lossy(&output.stderr);
    let expected = format!("kvorum: {address} cannot be reached: Connection refused");
    assert!(printed.starts_with(&expected) && printed.matches("refused").count() == 1, "{printed}");
}
