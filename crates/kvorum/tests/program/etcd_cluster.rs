//! Clusters of the real etcd, for the tests of `take_over` and `moves`. The variable `ETCD` selects
//! the version: `cargo xtask test --long etcd-versions` runs these tests with each of 3.4 to 3.7.

use std::time::Duration;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;
use etcd_grpc::etcdserverpb::lease_client::LeaseClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

use crate::common::server::{self, Server, get, put};
use crate::common::wait::until_ok_every;
use crate::from_etcd::run_by_etcd;

/// Skips etcd's wait of five seconds before a change of members, and shortens elections.
const FLAGS: &[&str] =
    &["--strict-reconfig-check=false", "--heartbeat-interval=50", "--election-timeout=500"];

/// The longest wait for one attempt of a request.
const ATTEMPT: Duration = Duration::from_secs(3);

/// Starts a cluster whose members are all in `--initial-cluster`.
pub(crate) async fn start_static(names: &[&str], flags: &[&str]) -> Vec<Server> {
    let configure = |member: Server| run_by_etcd(member.with(FLAGS).with(flags));
    let mut members: Vec<_> = server::members(names).into_iter().map(configure).collect();
    start(&mut members).await;
    members
}

/// Starts a cluster of three that has grown from one member, as kubeadm's do: `b` was added as a
/// learner and promoted, and `c` was added as a voter.
pub(crate) async fn start_grown(flags: &[&str]) -> Vec<Server> {
    let mut members = start_static(&["a"], flags).await;
    let b = join(&mut members, "b", true, flags).await;
    promote(&members[0], b).await;
    join(&mut members, "c", false, flags).await;
    members
}

/// Starts these members, and waits until each serves linearizable reads.
pub(crate) async fn start(members: &mut [Server]) {
    members.iter_mut().for_each(Server::start);
    for member in &*members {
        retry(member, async || member.kv().range(get("a")).await).await;
    }
}

/// Adds a member without starting it, and returns it with its id.
pub(crate) async fn add(members: &[Server], name: &str, is_learner: bool) -> (Server, u64) {
    let joiner = server::joiner(name, &members.iter().collect::<Vec<_>>()).with(FLAGS);
    let add =
        pb::MemberAddRequest { peer_urls: vec![joiner.peer_url()], is_learner, ..<_>::default() };
    // After a lost answer the member exists already, so the list decides.
    let id = retry(&members[0], async || {
        let added = cluster(&members[0]).member_add(add.clone()).await;
        let id = find_id(&members[0], &joiner).await?;
        id.ok_or_else(|| Status::not_found(format!("{added:?}")))
    });
    let id = id.await;
    (joiner, id)
}

/// Adds and starts a member, and returns its id once it has published its name.
pub(crate) async fn join(
    members: &mut Vec<Server>,
    name: &str,
    is_learner: bool,
    flags: &[&str],
) -> u64 {
    let (joiner, id) = add(members, name, is_learner).await;
    let mut joiner = run_by_etcd(joiner.with(flags));
    // The joiner compares its flags with the list of any one member.
    for member in members.iter().filter(|member| member.is_running()) {
        wait_for_members(member, |list| list.len() > members.len()).await;
    }
    joiner.start();
    members.push(joiner);
    wait_for_members(&members[0], |list| list.iter().any(|member| member.0 == name)).await;
    id
}

pub(crate) async fn promote(at: &Server, id: u64) {
    retry(at, async || cluster(at).member_promote(pb::MemberPromoteRequest { id }).await).await;
}

pub(crate) async fn remove(at: &Server, member: &Server) {
    retry(at, async || match find_id(at, member).await? {
        Some(id) => cluster(at).member_remove(pb::MemberRemoveRequest { id }).await.map(drop),
        None => Ok(()),
    })
    .await;
}

/// Gives a member a second peer URL, at which nothing listens.
pub(crate) async fn add_peer_url(at: &Server, member: &Server) {
    let unused = format!("http://127.0.0.1:{}", server::free_port());
    retry(at, async || {
        let id = find_id(at, member).await?.expect("the member is listed");
        let peer_urls = vec![member.peer_url(), unused.clone()];
        cluster(at).member_update(pb::MemberUpdateRequest { id, peer_urls }).await
    })
    .await;
}

async fn find_id(at: &Server, member: &Server) -> Result<Option<u64>, Status> {
    let list = cluster(at).member_list(pb::MemberListRequest::default()).await?.into_inner();
    let mut members = list.members.iter();
    Ok(members.find(|known| known.peer_urls.contains(&member.peer_url())).map(|known| known.id))
}

fn cluster(at: &Server) -> ClusterClient<Channel> {
    ClusterClient::new(at.channel())
}

/// The name and peer URLs of each member, and whether it is a learner.
pub(crate) type MemberList = Vec<(String, Vec<String>, bool)>;

/// Waits until the members that a server lists meet a condition, and returns them.
pub(crate) async fn wait_for_members(
    at: &Server,
    condition: impl Fn(&MemberList) -> bool,
) -> MemberList {
    retry(at, async || {
        let list = cluster(at).member_list(pb::MemberListRequest::default()).await?.into_inner();
        let members = list.members.into_iter();
        let mut list: MemberList = members.map(|m| (m.name, m.peer_urls, m.is_learner)).collect();
        list.iter_mut().for_each(|(_, urls, _)| urls.sort());
        list.sort();
        if condition(&list) { Ok(list) } else { Err(Status::unknown(format!("{list:?}"))) }
    })
    .await
}

/// Writes keys with a history, a deletion, a lease and a compaction.
pub(crate) async fn write_history(at: &Server, prefix: &str) {
    let grant = pb::LeaseGrantRequest::new(0, 9000);
    let lease = retry(at, async || LeaseClient::new(at.channel()).lease_grant(grant).await).await;
    let lease = lease.into_inner().id;
    for n in 0..12 {
        let request = put(&format!("{prefix}{}", n % 5), &n.to_string());
        let request = pb::PutRequest { lease: if n == 11 { lease } else { 0 }, ..request };
        let answer = retry(at, async || at.kv().put(request.clone()).await).await.into_inner();
        if n == 6 {
            let compact =
                pb::CompactionRequest { revision: answer.header.revision, physical: true };
            at.kv().compact(compact).await.expect("compact");
        }
    }
    let delete = pb::DeleteRangeRequest { key: format!("{prefix}2").into(), ..<_>::default() };
    retry(at, async || at.kv().delete_range(delete.clone()).await).await;
}

/// The keys, leases and hash of a store.
#[derive(Debug, PartialEq)]
pub(crate) struct Contents {
    revision: i64,
    keys: Vec<pb::KeyValue>,
    leases: Vec<i64>,
    hash: u32,
    compact_revision: i64,
}

/// Reads the contents after a linearizable read, so they include all acknowledged writes.
pub(crate) async fn contents(at: &Server) -> Contents {
    retry(at, async || {
        let all = pb::RangeRequest { range_end: "\0".into(), ..get("\0") };
        let range = at.kv().range(all).await?.into_inner();
        let revision = range.header.revision;
        let mut maintenance = MaintenanceClient::new(at.channel());
        let hash = maintenance.hash_kv(pb::HashKvRequest { revision }).await?.into_inner();
        let leases = LeaseClient::new(at.channel()).lease_leases(pb::LeaseLeasesRequest {}).await?;
        let mut leases: Vec<_> = leases.into_inner().leases.iter().map(|lease| lease.id).collect();
        leases.sort_unstable();
        let (hash, compact_revision) = (hash.hash, hash.compact_revision);
        Ok(Contents { revision, keys: range.kvs, leases, hash, compact_revision })
    })
    .await
}

/// Repeats a request until it succeeds, as it may not during an election.
pub(crate) async fn retry<T>(at: &Server, request: impl AsyncFn() -> Result<T, Status>) -> T {
    until_ok_every(Duration::from_millis(50), async || {
        let error = match timeout(ATTEMPT, request()).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(status)) => status.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        Err(format!("{}: {error}\n{}", at.name, at.printed()))
    })
    .await
}
