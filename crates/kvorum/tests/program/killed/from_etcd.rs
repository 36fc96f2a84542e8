//! Servers take over from an etcd cluster that was killed under load.

use crate::common::etcd::run;
use crate::common::server::{self, Load, Server, assert_has_keys};
use crate::from_etcd::{checksums, run_by_etcd};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn three_servers_keep_what_three_etcds_had_acknowledged() {
    let mut members: Vec<_> =
        server::members(&["a", "b", "c"]).into_iter().map(run_by_etcd).collect();
    server::start_all(&mut members).await;
    let load = Load::start(&members, 6);
    load.wait_for_puts(300).await;
    members.iter_mut().for_each(Server::kill);
    let keys = load.stop().await;
    assert_diff_reads(&members[0]);

    let run_by_kvorum =
        |member: Server| member.with_program(env!("CARGO_BIN_EXE_kvorum"), Vec::new());
    let mut members: Vec<_> = members.into_iter().map(run_by_kvorum).collect();
    // Start two members first, which must serve as a majority. The third must then catch up.
    for group in [0..2, 2..3] {
        members[group.clone()].iter_mut().for_each(Server::start);
        for member in &members[group] {
            member.ready().await;
            assert_has_keys(member, &keys).await;
        }
    }
    members[2].kill();
    assert_diff_reads(&members[2]);
}

/// Checks that `diff` finds keys in the directory of a stopped member, and does not change it.
fn assert_diff_reads(member: &Server) {
    let (dir, before) = (member.data().display().to_string(), checksums(&member.data()));
    let args = ["diff", "--data-dir", &dir, "--rev", "1"];
    let printed = run(env!("CARGO_BIN_EXE_kvorum").as_ref(), &member.address(), &args, b"");
    assert!(printed.out.starts_with("+ "), "{printed:?}");
    assert_eq!(checksums(&member.data()), before);
}
