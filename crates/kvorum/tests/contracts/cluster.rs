//! Three processes form a cluster.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;

use crate::common::server::{get, put, start_three};

#[tokio::test(flavor = "multi_thread")]
async fn a_write_at_any_member_is_read_at_all() {
    let servers = start_three().await;
    for writer in &servers {
        writer.kv().put(put("writer", &writer.name)).await.expect("put");
        for reader in &servers {
            let read = reader.kv().range(get("writer")).await.expect("range").into_inner();
            assert_eq!(read.kvs[0].value, writer.name, "at {}", reader.name);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_listed_with_their_urls() {
    let servers = start_three().await;
    let mut client = ClusterClient::new(servers[1].channel());
    let request = pb::MemberListRequest { linearizable: true };
    let list = client.member_list(request).await.expect("list members").into_inner().members;
    for server in &servers {
        let member =
            list.iter().find(|member| member.name == server.name).expect("the member is listed");
        assert_eq!(member.peer_urls, [format!("http://127.0.0.1:{}", server.peer)]);
        if server.name == "b" {
            assert_eq!(member.client_urls, [format!("http://{}", server.address())]);
        }
    }
    assert_eq!(list.len(), 3);
}
