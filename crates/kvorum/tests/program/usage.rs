//! `kvorum ctl usage` gives the same figures for Kvorum, for etcd, and for their backups.

use serde_json::{Value, json};

use crate::common::ctl::KVORUM;
use crate::common::etcd::{Etcd, find_binary, run};
use crate::common::server::start_one;

const REPORT: &str = "\
Keys at revision 8: 2, with 1.1 kB
Old versions: 4, with 4.0 kB (compacted at revision 3)

     LIVE       OLD      KEYS  REWRITES  PREFIXES
     23 B    4.0 kB         1         3  /registry/pods/web/a
   1.0 kB       0 B         1         0  \"big one\"
";

fn check(address: &str) {
    let ctl = |args: &[&str]| {
        let printed = run(KVORUM.as_ref(), address, args, b"");
        assert_eq!(printed.code, Some(0), "{args:?}: {}", printed.err);
        printed.out
    };
    let (pod, long) = ("/registry/pods/web/a", "x".repeat(2000));
    for value in ["compacted", &long, &long, "new"] {
        ctl(&["put", pod, value]);
    }
    ctl(&["put", "big one", &long[..1030]]);
    ctl(&["put", "gone", "1"]);
    ctl(&["del", "gone"]);
    let all: Value = serde_json::from_str(&ctl(&["usage", "/reg", "-w", "json"])).expect("JSON");
    assert_eq!((&all["old_versions"], &all["compact_revision"]), (&json!(3), &json!(0)));
    assert_eq!((&all["kinds"][0]["name"], &all["keys"]), (&json!("pods"), &json!(1)));

    ctl(&["compaction", "3", "--physical"]);
    let report = ctl(&["usage", "--top=2"]);
    assert!(report.starts_with(&format!("{REPORT}\n")), "{report}");
    assert!(report.contains("NAMESPACES OF KUBERNETES"), "{report}");
    let dir = tempfile::tempdir().expect("create a temp dir");
    let file = dir.path().join("backup.db").display().to_string();
    ctl(&["snapshot", "save", &file]);
    assert_eq!(ctl(&["usage", "--top=2", "--file", &file]), report);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_and_its_backup_are_measured_alike() {
    let server = start_one().await;
    check(&server.address());
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn etcd_and_its_backup_are_measured_as_kvorum_is() {
    let etcd = Etcd::start(&find_binary("ETCD", "etcd"), &find_binary("ETCDCTL", "etcdctl"));
    check(&etcd.address);
}
