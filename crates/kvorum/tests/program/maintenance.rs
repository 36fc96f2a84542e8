//! Maintenance calls for single members, and streamed ranges.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::common::Hub;
use crate::common::cluster::{self, Clients as _, NAMES};
use crate::common::server::{Server, get, put, start_one};

fn maintenance(server: &Server) -> MaintenanceClient<Channel> {
    MaintenanceClient::new(server.channel())
}

#[tokio::test(flavor = "multi_thread")]
async fn defragment_frees_disk_space() {
    let server = start_one().await;
    let (mut kv, value) = (server.kv(), "v".repeat(100_000));
    maintenance(&server).defragment(pb::DefragmentRequest {}).await.expect("there is no file yet");
    for n in 0..200 {
        kv.put(put(&format!("k{n:03}"), &value)).await.expect("put");
    }
    let delete = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let revision = kv.delete_range(delete).await.expect("delete").into_inner().header.revision;
    kv.compact(pb::CompactionRequest { revision, physical: true }).await.expect("compact");
    let before = server.status().await.expect("a status").db_size;
    maintenance(&server).defragment(pb::DefragmentRequest {}).await.expect("defragment");
    let after = server.status().await.expect("a status").db_size;
    assert!(before > 10_000_000 && after < before / 5, "{before} bytes, then {after}");
    let read = kv.range(get("k000")).await.expect("range").into_inner();
    assert_eq!((read.count, read.header.revision), (0, revision));
}

#[tokio::test(flavor = "multi_thread")]
async fn members_with_the_same_data_have_the_same_hash() {
    let cluster = cluster::start().await;
    let written = cluster.kv("m1").put(put("a", "1")).await.expect("put").into_inner();
    let mut hashes = Vec::new();
    for member in NAMES {
        // Make a linearizable read first, so that the member has applied the put.
        cluster.kv(member).range(get("a")).await.expect("range");
        let hash =
            cluster.maintenance(member).hash(pb::HashRequest {}).await.expect("hash").into_inner();
        assert_eq!(hash.header.revision, written.header.revision);
        hashes.push(hash.hash);
    }
    assert!(hashes[0] != 0 && hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_transferred_to_the_requested_member() {
    let cluster = cluster::start().await;
    let old = cluster.leader().await.expect("a leader");
    let next = cluster.follower().await.expect("a follower");
    let target_id = cluster.status(&next).await.header.member_id;
    let move_leader = |member: &str, target_id| {
        let mut client = cluster.maintenance(member);
        async move { client.move_leader(pb::MoveLeaderRequest { target_id }).await }
    };
    let code_and_text = |error: Status| (error.code(), error.message().to_owned());

    let error = move_leader(&next, target_id).await.expect_err("not the leader");
    assert_eq!(code_and_text(error), (Code::FailedPrecondition, "etcdserver: not leader".into()));
    let error = move_leader(&old, 1).await.expect_err("unknown member id");
    let message = "etcdserver: bad leader transferee";
    assert_eq!(code_and_text(error), (Code::FailedPrecondition, message.into()));

    move_leader(&old, target_id).await.expect("transfer leadership");
    assert_eq!(cluster.status(&old).await.leader, target_id);
    assert_eq!(cluster.leader().await.expect("a leader"), next);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_streams_a_range() {
    let server = start_one().await;
    check_range_streams(&server.channel()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_streams_a_range() {
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let url = format!("http://{}", hub.address());
    check_range_streams(&Channel::from_shared(url).expect("a URL").connect_lazy()).await;
}

/// Reads all parts of a range.
async fn parts(
    channel: &Channel,
    request: &pb::RangeRequest,
) -> Result<Vec<pb::RangeResponse>, Status> {
    let mut client = KvClient::new(channel.clone());
    let mut stream = client.range_stream(request.clone()).await?.into_inner();
    let mut parts = Vec::new();
    while let Some(part) = stream.message().await? {
        parts.push(part.range_response.expect("a range response"));
    }
    Ok(parts)
}

async fn check_range_streams(channel: &Channel) {
    let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let value = "v".repeat(100_000);
    for n in 0..50 {
        kv.put(put(&format!("k{n:02}"), &value)).await.expect("put");
    }
    let all = pb::RangeRequest { range_end: "l".into(), ..get("k") };
    let requests = [
        all.clone(),
        pb::RangeRequest { limit: 30, ..all.clone() },
        pb::RangeRequest { limit: 11, serializable: true, ..all.clone() },
        pb::RangeRequest { revision: 30, ..all.clone() },
        pb::RangeRequest { keys_only: true, ..all.clone() },
        pb::RangeRequest { count_only: true, ..all.clone() },
        get("k07"),
        get("nothing"),
    ];
    for request in requests {
        let expected = kv.range(request.clone()).await.expect("range").into_inner();
        let mut parts = parts(channel, &request).await.expect("read the stream");
        let is_large = expected.kvs.iter().map(|kv| kv.value.len()).sum::<usize>() > 2_000_000;
        assert_eq!(parts.len() > 1, is_large, "{request:?}");
        let last = parts.pop().expect("there is always a last part");
        let mut kvs = Vec::new();
        for part in parts {
            let bytes: usize = part.kvs.iter().map(|kv| kv.value.len()).sum();
            assert!((1_000_000..1_200_000).contains(&bytes), "{bytes} in a part");
            kvs.extend(part.kvs);
            assert_eq!((part.header, part.more, part.count), <_>::default());
        }
        kvs.extend(last.kvs);
        assert_eq!(pb::RangeResponse { kvs, ..last }, expected, "{request:?}");
    }

    // A key that is written while the range is being streamed must not appear in it.
    let mut stream = kv.range_stream(all.clone()).await.expect("open the stream").into_inner();
    let mut count = stream.message().await.expect("a part").map_or(0, |part| kvs_in(&part));
    let last = kv.put(put("k49a", "new")).await.expect("put").into_inner().header.revision;
    while let Some(part) = stream.message().await.expect("a part") {
        count += kvs_in(&part);
        let header = part.range_response.expect("a range response").header;
        assert!(header.revision == 0 || header.revision == last - 1);
    }
    assert_eq!(count, 50);

    let refused = [
        (
            pb::RangeRequest { sort_order: pb::SortOrder::Descend.into(), ..all.clone() },
            (Code::Unimplemented, "RangeStream does not support custom sort orders"),
        ),
        (
            pb::RangeRequest { min_mod_revision: 3, ..all.clone() },
            (Code::Unimplemented, "RangeStream does not support revision filters"),
        ),
        (get(""), (Code::InvalidArgument, "etcdserver: key is not provided")),
        (
            pb::RangeRequest { revision: 999, ..all },
            (Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision"),
        ),
    ];
    for (request, expected) in refused {
        let error = parts(channel, &request).await.expect_err("the request is refused");
        assert_eq!((error.code(), error.message()), expected);
    }
}

fn kvs_in(part: &pb::RangeStreamResponse) -> usize {
    part.range_response.as_ref().map_or(0, |range| range.kvs.len())
}

/// If the target of a leadership transfer is down, the transfer fails, and the leader goes on.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_transfer_of_leadership_is_reported() {
    let cluster = cluster::start_with_short_timeouts().await;
    let old = cluster.leader().await.expect("a leader");
    let next = cluster.follower().await.expect("a follower");
    let target_id = cluster.status(&next).await.header.member_id;
    cluster.crash(&next).await.expect("crash");
    let result = cluster.maintenance(&old).move_leader(pb::MoveLeaderRequest { target_id }).await;
    let error = result.expect_err("the target is down");
    let message = "etcdserver: request timed out, leader transfer took too long";
    assert_eq!((error.code(), error.message()), (Code::Unknown, message));
    cluster.kv(&old).put(put("a", "1")).await.expect("the old leader still serves");
}
