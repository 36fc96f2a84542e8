//! Clusters of servers whose members change while clients use them.

use std::process::Command;
use std::time::Duration;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tonic::Status;
use tonic::transport::Channel;

use crate::common::server::{
    Load, Server, assert_has_keys, get, guest, members, put, start_one, start_three,
};
use crate::common::wait::{until_ok, until_ok_every, wait_until};

fn cluster(server: &Server) -> ClusterClient<Channel> {
    ClusterClient::new(server.channel())
}

pub(crate) async fn list(server: &Server) -> Vec<pb::Member> {
    let request = pb::MemberListRequest { linearizable: true };
    cluster(server).member_list(request).await.expect("list members").into_inner().members
}

async fn add(via: &Server, new: &Server) -> Result<u64, Status> {
    let peer_urls = vec![new.peer_url()];
    let request = pb::MemberAddRequest { peer_urls, ..<_>::default() };
    let answer = cluster(via).member_add(request).await?.into_inner();
    Ok(answer.member.expect("the new member").id)
}

/// Adds a member. Retries while the cluster counts as unhealthy, which it does until the leader has
/// been connected to a majority for a while.
pub(crate) async fn add_when_healthy(via: &Server, new: &Server) -> u64 {
    until_ok_every(Duration::from_millis(200), async || {
        let added = add(via, new).await;
        added.inspect_err(|status| assert_eq!(status.message(), "etcdserver: unhealthy cluster"))
    })
    .await
}

pub(crate) async fn remove(via: &Server, id: u64) -> Result<(), Status> {
    until_ok_every(Duration::from_millis(200), async || {
        match cluster(via).member_remove(pb::MemberRemoveRequest { id }).await {
            Err(status) if status.message() == "etcdserver: unhealthy cluster" => Err(status),
            answer => Ok(answer.map(drop)),
        }
    })
    .await
}

/// Asserts that all members have the same hash at the current revision, once they reach it.
pub(crate) async fn assert_same_hash(servers: &[&Server]) {
    let mut kv = servers[0].kv();
    let revision = kv.range(get("x")).await.expect("range").into_inner().header.revision;
    let mut hashes = Vec::new();
    for server in servers {
        let request = pb::HashKvRequest { revision };
        let answer = until_ok(async || {
            let answer = MaintenanceClient::new(server.channel()).hash_kv(request).await;
            answer.map_err(|status| format!("{status}: {}", server.printed()))
        });
        hashes.push(answer.await.into_inner().hash);
    }
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:x?} at {revision}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_surviving_member_forms_a_new_cluster() {
    let mut servers = start_three().await;
    servers[0].kv().put(put("a", "1")).await.expect("put");
    assert_same_hash(&[&servers[0], &servers[2]]).await;
    servers.iter_mut().for_each(Server::kill);
    let mut servers = servers.into_iter();
    let [Some(mut lost), _, Some(survivor)] = [servers.next(), servers.next(), servers.next()]
    else {
        panic!("three servers")
    };
    let mut survivor = survivor.with(&["--force-new-cluster"]);
    survivor.start_and_wait().await;
    let read = survivor.kv().range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, "1");
    wait_until(async || list(&survivor).await.len() <= 1, || survivor.printed()).await;
    // A removed member that restarts exits again.
    lost.start();
    let (_, printed) = lost.wait_for_exit();
    assert!(printed.contains("permanently removed"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_members_find_each_other_by_discovery() {
    let registry = start_one().await;
    let size = "/_etcd/registry/t/_config/size";
    let mut servers =
        ["a", "b", "c"].map(|name| members(&[name]).remove(0).with_discovery(&registry, "t"));
    servers[0].start();
    let (status, printed) = servers[0].wait_for_exit();
    assert!(!status.success() && printed.contains("discovery: size key not found"), "{printed}");
    registry.kv().put(put(size, "2")).await.expect("put");
    servers[0].start();
    servers[1].start();
    servers[0].ready().await;
    servers[1].ready().await;
    servers[0].kv().put(put("a", "1")).await.expect("put");
    servers[2].start();
    let (status, printed) = servers[2].wait_for_exit();
    assert!(!status.success() && printed.contains("discovery: cluster is full"), "{printed}");
    // After its first start, a member does not need the discovery service.
    drop(registry);
    for member in &mut servers[..2] {
        member.kill();
        member.start();
    }
    servers[1].ready().await;
    assert_eq!(servers[1].kv().range(get("a")).await.expect("range").into_inner().count, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_that_joined_by_invitation_outlive_their_inviter() {
    let mut first = members(&["default"]).remove(0).with_short_timeouts();
    first.start_and_wait().await;
    let program = env!("CARGO_BIN_EXE_kvorum");
    let url = format!("http://{}", first.address());
    let invite = ["ctl", "--endpoints", &url, "member", "invite", "--uses=2"];
    let link = Command::new(program).args(invite).output().expect("run the command").stdout;
    let link = format!("--join={}", String::from_utf8(link).expect("UTF-8").trim());
    let mut guests = [guest("b", &link), guest("c", &link)].map(Server::with_short_timeouts);
    guests.iter_mut().for_each(Server::start);
    until_ok(async || {
        for guest in &guests {
            if guest.status().await.is_none_or(|status| status.leader == 0 || status.is_learner) {
                return Err(format!("the guest is not promoted: {}", guest.printed()));
            }
        }
        Ok(())
    })
    .await;
    first.kill();
    let load = Load::start(&guests, 2);
    load.wait_for_puts(20).await;
    assert_has_keys(&guests[1], &load.stop().await).await;
}

/// As in etcd, the list of initial members is used only for the first start.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_restarts_with_another_name_and_address() {
    let mut servers = start_three().await;
    servers[0].kv().put(put("a", "1")).await.expect("put");
    assert!(servers[1].terminate().success());
    let mut moved = members(&["other"]).remove(0).in_directory(&servers[1]);
    moved.start_and_wait().await;
    let read = moved.kv().range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, b"1"[..]);
    // Stop another member, so that the next put needs the renamed member for its majority.
    assert!(servers[2].terminate().success());
    moved.ready().await;
    moved.kv().put(put("b", "2")).await.expect("two of three members are a majority");
    for server in [&moved, &servers[0]] {
        let names = list(server).await.into_iter().map(|member| member.name);
        let mut names: Vec<String> = names.collect();
        names.sort();
        assert_eq!(names, ["a", "c", "other"], "the new name is listed");
    }
}
