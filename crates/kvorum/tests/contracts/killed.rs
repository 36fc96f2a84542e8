//! A loss of data is never chance, so the runner does not repeat a test of this module.

use crate::common::server::{get, put, start_one};

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_of_one_member_survive_a_kill() {
    let mut server = start_one().await;
    let mut kv = server.kv();
    for n in 0..20 {
        kv.put(put(&format!("k{n}"), &n.to_string())).await.expect("put");
    }
    let first_header = kv.range(get("k0")).await.expect("range").into_inner().header;
    server.kill();
    server.start_and_wait().await;
    let mut kv = server.kv();
    for n in 0..20 {
        let read = kv.range(get(&format!("k{n}"))).await.expect("range").into_inner();
        assert_eq!(read.kvs[0].value, n.to_string());
        let header = read.header;
        assert_eq!(
            (header.cluster_id, header.member_id),
            (first_header.cluster_id, first_header.member_id)
        );
        assert_eq!(header.revision, 21);
    }
}
