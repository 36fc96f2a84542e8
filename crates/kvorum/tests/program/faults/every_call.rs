//! Checks `tests/fault-calls.txt`: against the rules of faults, without members and without a
//! clock; and in the long form against the real etcd and a test cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::report::{LinkState, MemberReport, PeerReport, Role};
use api::session::{Answer, Call, ClientMessage, Request, Response, ServerMessage};
use api::{Bytes, Error};
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use faults::{Failover, Fault, Faults, Filter, Order, Outcome, Run, Settings, Step, View};
use futures_util::future::join_all;
use kvorum::testing::Cluster;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt as _;
use tonic::transport::Channel;

use crate::common::cluster::Clients as _;
use crate::common::server::{self, Server, put};
use crate::common::wait::eventually;
use crate::etcd_cluster::start_static;
use crate::routes::transport::Raw;

const TABLE: &str = include_str!("../../../../../tests/fault-calls.txt");
/// The faults of the table's columns.
const COLUMNS: [&str; 3] = ["crash", "freeze", "lose-majority"];
/// A long election timeout leaves time to send all calls during the failover.
const ELECTION_MS: &str = "3000";
/// More than the timeout of a request, which is 11 s then.
const SILENCE: Duration = Duration::from_secs(16);
/// etcd fails only the first of the reads that wait together. So each needs a round of its own,
/// and a round on a busy machine may miss the failover.
const ROUNDS: usize = 15;
/// The time after which a member that does not answer is taken to be frozen.
const ATTEMPT: Duration = Duration::from_millis(500);
/// The most transfers of the leadership until each error must have been seen.
const TRANSFERS: usize = 100;

struct Row {
    name: &'static str,
    method: &'static str,
    ends: [&'static str; 3],
    json: &'static str,
}

/// Three members of the real etcd, or of a test cluster.
enum Subject {
    Etcd(Vec<Server>),
    Kvorum(Box<Cluster>),
}

#[test]
fn the_table_has_each_call() {
    let listed = BTreeSet::from_iter(lines().map(|words| words[0]));
    let calls = (0..1000).map(Request::name_of).filter(|name| !name.is_empty());
    assert_eq!(listed, BTreeSet::from_iter(calls));
}

#[test]
fn the_rules_end_each_call_during_a_failover_as_the_table_says() {
    for (column, fault) in COLUMNS[..2].iter().enumerate() {
        for row in rows() {
            let (faults, mut follower) = cluster(3, "m2");
            let _run = begin(&faults, &format!("{fault} m1"), views(3));
            let passes = follower.request(0, 0, &mut call(1, row.request()));
            follower.record_leader(None);
            follower.record_leader(Some("m3".into()));
            let result = passes.then(|| answer(&mut follower, 1)).flatten();
            let result = result.unwrap_or_else(|| {
                assert_eq!(follower.wake_at(), Some(7000), "{}", row.name);
                follower.time_out(7000).pop().expect("an answer").1.result
            });
            let end = end_of(&result.err().map(|error| error.to_string()).unwrap_or_default());
            assert_eq!(end, row.end(column, false), "{fault}: {} {}", row.name, row.json);
        }
    }
}

#[test]
fn a_pause_that_costs_no_leader_fails_no_write() {
    let write = || call(1, put("k", "v").into());
    for (members, is_slow) in [(1, false), (2, false), (3, true)] {
        let (faults, mut leader) = cluster(members, "m1");
        if is_slow {
            begin(&faults, "slow 1s", views(members));
        }
        assert!(leader.request(0, 0, &mut write()));
        begin(&faults, "freeze m1", views(members));
        assert!(matches!(answer(&mut leader, 1), Some(Ok(_))), "{members} members");
    }
}

#[test]
fn writes_fail_while_the_leadership_is_transferred() {
    let (faults, mut leader) = cluster(3, "m1");
    let mut follower = Filter::new(faults.clone(), "m2");
    follower.record_leader(Some("m1".into()));
    begin(&faults, "leader", views(3));
    let transfer = |id, target_id| call(id, pb::MoveLeaderRequest { target_id }.into());
    let write = |id| call(id, put("k", "v").into());
    // A transfer to the leader itself, or to no member, stops no write.
    assert!(leader.request(0, 0, &mut transfer(1, 1)) && leader.request(0, 0, &mut transfer(2, 7)));
    assert!(leader.request(0, 0, &mut write(3)) && leader.request(0, 0, &mut transfer(4, 3)));
    assert!(!leader.request(0, 0, &mut write(5)) && !follower.request(0, 0, &mut write(1)));
    let error = |filter: &mut Filter, now| filter.time_out(now).remove(0).1.result.unwrap_err();
    assert_eq!(error(&mut leader, 0).text(), "raft proposal dropped");
    assert!(answer(&mut leader, 4).is_some() && leader.request(0, 0, &mut write(6)));
    follower.record_leader(Some("m3".into()));
    assert_eq!(error(&mut follower, 7000), Error::TimeoutLeaderFail);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd, and takes minutes: cargo xtask test --long fault-calls"]
async fn etcd_and_a_test_cluster_end_each_call_as_the_table_says() {
    let scenes = [true, false].into_iter().flat_map(|is_etcd| (0..3).map(move |at| (is_etcd, at)));
    let differences = join_all(scenes.map(|(is_etcd, column)| compare(is_etcd, column))).await;
    assert!(differences.iter().all(Vec::is_empty), "{:#?}", differences.concat());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd, and takes minutes: cargo xtask test --long fault-calls"]
async fn etcd_and_a_test_cluster_fail_the_same_writes_during_a_transfer() {
    for is_etcd in [true, false] {
        let (subject, mut seen) = (Subject::start(is_etcd).await, BTreeSet::new());
        let expected = BTreeSet::from(["etcdserver: request timed out", "raft proposal dropped"]);
        let mut writers = JoinSet::new();
        for _ in 0..TRANSFERS {
            let leader = subject.leader().await;
            let target_id =
                subject.status((leader + 1) % 3).await.expect("status").header.member_id;
            for mut kv in (0..12).map(|number| KvClient::new(subject.channel(number % 3))) {
                writers.spawn(async move {
                    for _ in 0..50 {
                        kv.put(put("k", "v")).await?;
                    }
                    Ok::<(), tonic::Status>(())
                });
            }
            sleep(ATTEMPT / 10).await;
            let mut client = MaintenanceClient::new(subject.channel(leader));
            client.move_leader(pb::MoveLeaderRequest { target_id }).await.expect("a transfer");
            while let Some(result) = writers.join_next().await {
                let error = result.expect("a writer").err();
                seen.extend(error.map(|e| e.message().split(", possibly").take(1).collect()));
            }
            if seen.len() >= expected.len() {
                break;
            }
        }
        assert_eq!(BTreeSet::from_iter(seen.iter().map(String::as_str)), expected, "{is_etcd}");
    }
}

/// Repeats the calls until each has ended as the table says. Returns those that never have.
async fn compare(is_etcd: bool, column: usize) -> Vec<String> {
    let (mut open, mut seen) = (Vec::from_iter(rows()), BTreeMap::<_, BTreeSet<_>>::new());
    for _ in 0..ROUNDS {
        let mut subject = Subject::start(is_etcd).await;
        let Some(errors) = subject.call_during(COLUMNS[column], &open).await else { continue };
        let mut errors = errors.into_iter();
        open.retain(|row| {
            let error = errors.next().expect("each call has ended");
            let differs = end_of(&error) != row.end(column, is_etcd);
            seen.entry((row.name, row.json)).or_default().insert(error);
            differs
        });
        if open.is_empty() {
            break;
        }
    }
    let subject = if is_etcd { "etcd" } else { "Kvorum" };
    let difference = |row: &Row| {
        let errors = seen.get(&(row.name, row.json));
        format!("{subject}, {}: {} {}: {errors:?}", COLUMNS[column], row.name, row.json)
    };
    open.iter().map(difference).collect()
}

impl Subject {
    async fn start(is_etcd: bool) -> Self {
        if is_etcd {
            let flags = ["--election-timeout", ELECTION_MS, "--heartbeat-interval=100"];
            return Self::Etcd(start_static(&["m1", "m2", "m3"], &flags).await);
        }
        let builder = Cluster::builder().flag("election-timeout", ELECTION_MS);
        Self::Kvorum(Box::new(builder.flag("bcrypt-cost", "4").start().await.expect("start")))
    }

    fn channel(&self, index: usize) -> Channel {
        match self {
            Self::Etcd(members) => members[index].channel(),
            Self::Kvorum(cluster) => cluster.channel(&faults::member_name(index)),
        }
    }

    async fn status(&self, index: usize) -> Option<pb::StatusResponse> {
        status(self.channel(index)).await
    }

    async fn leader(&self) -> usize {
        match self {
            Self::Etcd(members) => server::leader(members).await,
            Self::Kvorum(cluster) => {
                cluster.leader().await.expect("a leader")[1..].parse::<usize>().expect("a name") - 1
            }
        }
    }

    /// Makes the calls at a follower during a fault, and returns their errors. Returns `None` if
    /// the calls may have come too late for the failover.
    async fn call_during(&mut self, fault: &str, rows: &[Row]) -> Option<Vec<String>> {
        let leader = self.leader().await;
        let (other, survivor) = ((leader + 1) % 3, (leader + 2) % 3);
        let (old, follower) = (self.channel(leader), self.channel(survivor));
        let leader_id = status(follower.clone()).await?.leader;
        let believed = if fault == "lose-majority" { 0 } else { leader_id };
        let believes = async || status(follower.clone()).await.map(|status| status.leader);
        let strike = async {
            let name = faults::member_name;
            match (self, fault) {
                (Self::Etcd(members), "crash") => members[leader].kill(),
                (Self::Etcd(members), "freeze") => members[leader].signal("STOP"),
                (Self::Etcd(members), _) => {
                    [other, leader].into_iter().for_each(|at| members[at].kill());
                }
                (Self::Kvorum(cluster), "freeze") => drop(cluster.freeze(&name(leader)).await),
                (Self::Kvorum(cluster), _) => {
                    if fault != "crash" {
                        cluster.crash(&name(other)).await.expect("crash");
                    }
                    cluster.crash(&name(leader)).await.expect("crash");
                }
            }
        };
        let calls = async {
            let is_gone =
                async || timeout(ATTEMPT, status(old.clone())).await.ok().flatten().is_none();
            eventually("the leader is gone", is_gone).await;
            if believed == 0 {
                eventually("the follower notices", async || believes().await == Some(0)).await;
            }
            let is_in_time = async {
                sleep(ATTEMPT).await;
                believes().await == Some(believed)
            };
            let ends = join_all(rows.iter().map(|row| row.send(follower.clone())));
            let (errors, is_in_time) = tokio::join!(ends, is_in_time);
            is_in_time.then_some(errors)
        };
        tokio::join!(strike, calls).1
    }
}

async fn status(channel: Channel) -> Option<pb::StatusResponse> {
    let status = MaintenanceClient::new(channel).status(pb::StatusRequest {}).await;
    status.ok().map(tonic::Response::into_inner)
}

fn lines() -> impl Iterator<Item = Vec<&'static str>> {
    let lines = TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_whitespace().collect())
}

/// The calls that etcd has.
fn rows() -> impl Iterator<Item = Row> {
    lines().filter_map(|words| match words[..] {
        [_, "-"] => None,
        [name, method, a, b, c, json] => Some(Row { name, method, ends: [a, b, c], json }),
        _ => panic!("{words:?} is no line of the table"),
    })
}

/// The table's word for an error. The empty text is a success.
fn end_of(error: &str) -> &'static str {
    let ends = [
        ("etcdserver: leader changed", "changed"),
        ("etcdserver: request timed out", "timeout"),
        ("etcdserver: no leader", "no-leader"),
        ("context deadline exceeded", "deadline"),
        ("silent", "silent"),
    ];
    ends.into_iter().find(|(text, _)| error.starts_with(text)).map_or("answer", |(_, end)| end)
}

impl Row {
    fn end(&self, column: usize, is_etcd: bool) -> &'static str {
        let end = self.ends[column];
        end.split_once('/').map_or(end, |(etcd, own)| if is_etcd { etcd } else { own })
    }

    fn protobuf(&self) -> Vec<u8> {
        // The gateway lacks RangeStream, which has the request of Range.
        let method = format!("/etcdserverpb.{}", self.method.trim_end_matches("Stream"));
        let call = gateway::calls().find(|call| call.method == method).expect(self.method);
        call.request.protobuf(self.json.as_bytes()).expect(self.json)
    }

    fn request(&self) -> Request {
        let name = self.name.trim_end_matches("Part");
        match Request::named(name, &self.protobuf()).expect(self.name) {
            Request::Range(range) if name != self.name => {
                api::session::RangePartRequest { range }.into()
            }
            request => request,
        }
    }

    /// Makes the call, and returns its error.
    async fn send(&self, channel: Channel) -> String {
        let mut client = tonic::client::Grpc::new(channel);
        let path = format!("/etcdserverpb.{}", self.method).parse().expect("a path");
        let once = tokio_stream::once(Bytes::from(self.protobuf()));
        // etcd may drop the last renewal of a stream that has ended.
        let rest = tokio_stream::pending().take(usize::from(self.name == "LeaseKeepAlive"));
        let answer = async {
            client.ready().await.expect("a channel is always ready");
            let answers = client.streaming(tonic::Request::new(once.chain(rest)), path, Raw).await;
            answers?.into_inner().message().await
        };
        match timeout(SILENCE, answer).await {
            Ok(answer) => answer.err().map(|status| status.message().into()).unwrap_or_default(),
            Err(_) => "silent".into(),
        }
    }
}

/// The rules of a cluster that `m1` leads, and the filter of one member.
fn cluster(members: usize, member: &str) -> (Faults, Filter) {
    let failover = Failover::LikeEtcd;
    let faults = Faults::new(Settings { members, election_ms: 1000, failover, is_relayed: false });
    let mut filter = Filter::new(faults.clone(), member);
    filter.record_leader(Some("m1".into()));
    (faults, filter)
}

/// Members that follow `m1`. Their raft ids begin with 1.
fn views(members: usize) -> Vec<View> {
    let peer = |index| PeerReport { name: faults::member_name(index), link: LinkState::Up };
    let report = |index| MemberReport {
        name: faults::member_name(index),
        raft: Some(api::identity::RaftId(index as u64 + 1)),
        role: if index == 0 { Role::Leader } else { Role::Follower },
        leader: Some("m1".into()),
        peers: (0..members).filter(|other| *other != index).map(peer).collect(),
        ..MemberReport::default()
    };
    (0..members).map(|index| View::Awake(report(index).into())).collect()
}

/// Runs a fault until it ends, or waits for the members.
fn begin(faults: &Faults, words: &str, mut views: Vec<View>) -> Run {
    let mut run = Run::fault(faults, Fault::parse(words.as_bytes()).expect("a fault"));
    loop {
        match run.step(0, views.clone(), Outcome::Done) {
            Step::Order(Order::Crash(index)) => views[index] = View::Down,
            Step::Order(Order::Freeze(index)) => views[index] = View::Frozen,
            Step::Order(Order::Pause { .. }) | Step::End(Ok(_)) => return run,
            Step::Order(Order::Links) => {}
            step => panic!("{words}: {step:?}"),
        }
    }
}

fn call(id: u64, request: Request) -> ClientMessage {
    ClientMessage::Request(Call::new(id, request))
}

/// Lets the node answer a call. Returns the result, if the client gets one now.
fn answer(filter: &mut Filter, id: u64) -> Option<api::Result<Response>> {
    let mut message = ServerMessage::Response(Answer { id, result: Ok(Response::Nothing) });
    match (filter.answer(0, 0, &mut message), message) {
        (true, ServerMessage::Response(answer)) => Some(answer.result),
        _ => None,
    }
}
