//! Runs `tests/faults.txt`, which the npm package and the Go module run, too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::auth_client::AuthClient;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::lease_client::LeaseClient;
use kvorum::testing::Cluster;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::Watch;
use crate::common::server::{get, put};
use crate::common::wait::timed_out;
use crate::routes::transport::http;

const TABLE: &str = include_str!("../../../../../tests/faults.txt");
/// The wait for an answer that must not come.
const SILENCE: Duration = Duration::from_millis(300);
/// Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);

struct Scene {
    cluster: Cluster,
    variables: BTreeMap<String, String>,
    token: Option<String>,
    watch: Option<Watch>,
}

#[tokio::test]
async fn each_fault_does_what_the_table_says() {
    let mut scene = None;
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["case", _, members, ref auth @ ..] => {
                let builder = Cluster::builder().members(members.parse().expect("a number"));
                let builder = auth.iter().fold(builder, |all, _| all.user("root", "secret", ""));
                let cluster = builder.start().await.expect("start");
                let (variables, token, watch) = <_>::default();
                scene = Some(Scene { cluster, variables, token, watch });
            }
            _ => scene.as_mut().expect("a case has begun").check(line).await,
        }
    }
}

#[test]
fn the_table_has_each_fault() {
    let words = TABLE.lines().filter_map(|line| line.strip_prefix("fault ")?.split(' ').next());
    let covered = BTreeSet::from_iter(words);
    let names = faults::FAULTS.iter().filter_map(|(form, _)| form.split(' ').next());
    // The runners send `client` by themselves, and only the native program has chaos.
    let missing = Vec::from_iter(names.filter(|name| !covered.contains(name)));
    assert_eq!(missing, ["client", "end-chaos"]);
}

impl Scene {
    async fn check(&mut self, line: &str) {
        let value = |word| match str::strip_prefix(word, '$') {
            Some(name) => self.variables[name].clone(),
            None => word.to_owned(),
        };
        let (step, expected) = line.split_once(" => ").expect("a step and its result");
        let step: Vec<String> = step.split(' ').map(value).collect();
        let wait = if expected == "silent" { SILENCE } else { TIMEOUT };
        let seen = timeout(wait, self.take(&step)).await.unwrap_or_else(|_| match expected {
            "silent" => Ok("silent".into()),
            _ => timed_out(line),
        });
        let (seen, (kind, rest)) = (&seen, expected.split_once(' ').unwrap_or((expected, "")));
        let holds = match (kind, seen) {
            ("error", Err(error)) => error.message().contains(rest),
            ("ok", Ok(names)) if step[0] == "fault" => {
                let (variables, names) = (rest.split_whitespace(), names.split_whitespace());
                let pairs = variables.clone().zip(names.clone());
                self.variables.extend(pairs.map(|(variable, name)| (variable.into(), name.into())));
                variables.count() == names.count()
            }
            (_, seen) => seen.as_ref().is_ok_and(|seen| seen == expected),
        };
        assert!(holds, "{line}: {seen:?}\n{}", self.cluster.timeline());
    }

    async fn take(&mut self, step: &[String]) -> Result<String, Status> {
        let (verb, place, key) = match Vec::from_iter(step.iter().map(String::as_str))[..] {
            ["fault", ..] => return self.fault(&step[1..].join(" ")).await,
            ["differ", one, other] => return Ok(if one == other { "same" } else { "ok" }.into()),
            ["event"] => {
                let response = self.watch.as_mut().expect("a watch").next().await?;
                let is_live = response.compact_revision == 0;
                return is_live.then(|| "ok".into()).ok_or(Status::out_of_range("compacted"));
            }
            [verb, place, ref rest @ ..] => (verb, place, rest.last().copied().unwrap_or_default()),
            _ => panic!("{step:?} is no step"),
        };
        let Some(channel) = self.connect(place).await else { return Ok("down".into()) };
        let mut kv = KvClient::new(channel.clone());
        match verb {
            "put" | "put!" => drop(kv.put(self.request(put(key, "v"), verb == "put!")).await?),
            "get" | "peek" => {
                let read = pb::RangeRequest { serializable: verb == "peek", ..get(key) };
                let count = kv.range(self.request(read, false)).await?.get_ref().count;
                return Ok(if count > 0 { "found" } else { "missing" }.into());
            }
            "lease" => {
                let lease = step[2].parse().expect("an id");
                let grant = pb::LeaseGrantRequest::new(lease, 600);
                LeaseClient::new(channel).lease_grant(grant).await?;
                kv.put(pb::PutRequest { lease, ..put(key, "v") }).await?;
            }
            "login" => {
                let (name, password) = ("root".into(), "secret".into());
                let login = pb::AuthenticateRequest { name, password, ..<_>::default() };
                let answer = AuthClient::new(channel).authenticate(login).await?;
                self.token = Some(answer.into_inner().token);
            }
            "watch" => self.watch = Some(Watch::open(channel, 0).await),
            _ => panic!("{verb} is no probe"),
        }
        Ok("ok".into())
    }

    async fn fault(&self, words: &str) -> Result<String, Status> {
        let address = self.cluster.faults_url().trim_start_matches("http://");
        let address = address.trim_end_matches("/faults");
        let (status, answer) = http(address, "POST /faults", "", words.as_bytes()).await;
        let body = answer.split_once("\r\n\r\n").expect("a body").1;
        if status == 200 { Ok(body.into()) } else { Err(Status::unknown(body)) }
    }

    /// A new connection; `None` if it is refused.
    async fn connect(&self, place: &str) -> Option<Channel> {
        let (endpoints, member) = match place.split_once('@') {
            Some((client, at)) => (self.cluster.endpoints_for(client).await.expect("URLs"), at),
            None => (self.cluster.endpoints().to_vec(), place),
        };
        let number: usize = member[1..].parse().expect("a member's name");
        Channel::from_shared(endpoints[number - 1].clone()).expect("a URL").connect().await.ok()
    }

    fn request<T>(&self, message: T, requires_leader: bool) -> Request<T> {
        let mut request = Request::new(message);
        let values =
            [("token", self.token.as_deref()), ("hasleader", requires_leader.then_some("true"))];
        for (name, value) in values.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            request.metadata_mut().insert(name, value.parse().expect("a value"));
        }
        request
    }
}
