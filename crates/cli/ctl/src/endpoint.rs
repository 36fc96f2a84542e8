//! The commands that send a request to each endpoint: `endpoint` and `defrag`.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use api::Error;
use api::cluster::{Member, MemberListRequest, RELAY_URL_SUFFIX};
use api::kv::RangeRequest;
use api::maintenance::*;
use futures_util::future::{Either, join_all, select};
use units::duration::format_duration;
use units::progress::Amount;

use crate::cluster::lines;
use crate::datascale::value;
use crate::go::shown;
use crate::host::{Cluster, Host, MEMBER_SCHEME};
use crate::long_work::Progress;
use crate::methods;
use crate::print::{Fields, Format, Json, Object, table};
use crate::shell::{Client, Failure, Shell, error_text};

/// How often a member is asked how far its defragmentation is, and the metrics that tell it.
const DEFRAG_POLL_INTERVAL: Duration = Duration::from_secs(1);
const DEFRAG_METRICS: [&str; 2] = ["kvorum_defrag_copied_bytes", "kvorum_defrag_total_bytes"];

/// The endpoints in `--endpoints`, or with `--cluster` those of all members.
async fn endpoints<H: Host>(client: &Client<'_, H>) -> Result<Vec<String>, Failure> {
    if !client.input.is_on("cluster") {
        return Ok(client.endpoints().to_vec());
    }
    let request = MemberListRequest { linearizable: true };
    let members = client.call::<methods::MemberList>(request).await.map_err(|error| {
        let why = error_text(&error);
        Failure::error(format!("failed to fetch endpoints from etcd cluster member list: {why}"))
    })?;
    let (all, in_page) = (&members.members, client.host.page_endpoint().is_some());
    let listed: Vec<_> = all.iter().flat_map(|one| member_endpoints(one, all, in_page)).collect();
    let mut endpoints = Vec::new();
    for endpoint in &listed {
        let members = listed.iter().filter(|other| *other == endpoint).count();
        if endpoints.contains(endpoint) {
            continue;
        }
        if members > 1 {
            let endpoint = shown(endpoint);
            let note = format!("Note: {members} members share {endpoint}; only one is asked\n");
            client.host.print_error(note.as_bytes());
        }
        endpoints.push(endpoint.clone());
    }
    Ok(endpoints)
}

/// The client URLs of a member. A server's URLs are missing if the member that has listed it has
/// not met it since its own start. That server is named instead, so that it is not left out in
/// silence. In a page, so is every member that has no URL of its own.
fn member_endpoints(member: &Member, all: &[Member], in_page: bool) -> Vec<String> {
    let is_shared = |url| all.iter().filter(|other| other.client_urls.contains(url)).count() > 1;
    let is_direct = |url: &String| !url.ends_with(RELAY_URL_SUFFIX);
    let is_named = match in_page {
        true => member.client_urls.iter().all(is_shared),
        false => member.client_urls.is_empty() && member.peer_urls.iter().any(is_direct),
    };
    // A member without a name was added, and has never started.
    match is_named && !member.name.is_empty() {
        true => vec![format!("{MEMBER_SCHEME}{}", member.name)],
        false => member.client_urls.clone(),
    }
}

/// Connects to the member at an endpoint. The inner error says why it cannot be asked, which means
/// that its state is unknown.
async fn reach<H: Host>(
    client: &Client<'_, H>,
    endpoint: &str,
) -> Result<Result<H::Cluster, String>, Failure> {
    if endpoint.starts_with(MEMBER_SCHEME) && client.host.page_endpoint().is_none() {
        let why = "the member that was asked has not heard from it, and lacks its client URL";
        return Ok(Err(why.into()));
    }
    let member = client.connect_to(endpoint)?;
    Ok(member.why_not_asked().await.map_or(Ok(member), Err))
}

fn print_unknown(host: &impl Host, endpoint: &str, why: &str) {
    let (endpoint, why) = (shown(endpoint), shown(why));
    host.print_error(format!("{endpoint} is unknown: {why}\n").as_bytes());
}

struct Health {
    endpoint: String,
    took: String,
    error: String,
    /// Whether the member was asked. If not, `error` says why.
    is_known: bool,
}

impl Json for Health {
    fn write(&self, hex: bool, out: &mut String) {
        let mut object = Object::new(hex, out);
        object.put_always("endpoint", &self.endpoint);
        object.put_always("health", &self.error.is_empty());
        object.put_always("took", &self.took);
        object.put("error", &self.error);
        object.end();
    }
}

pub(crate) async fn health<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let client = shell.connect().await?;
    let results = endpoints(&client).await?;
    let results =
        join_all(results.into_iter().map(|endpoint| check_health(&client, endpoint))).await;
    let results = results.into_iter().collect::<Result<Vec<_>, _>>()?;
    match client.format {
        Format::Simple { .. } => {
            for Health { endpoint, took, error, is_known } in &results {
                let endpoint = &shown(endpoint);
                if !is_known {
                    print_unknown(client.host, endpoint, error);
                } else if error.is_empty() {
                    let verdict = "is healthy: successfully committed proposal: took =";
                    client.host.print(format!("{endpoint} {verdict} {took}\n").as_bytes());
                } else {
                    let verdict = "is unhealthy: failed to commit proposal:";
                    client.host.print_error(format!("{endpoint} {verdict} {error}\n").as_bytes());
                }
            }
        }
        Format::Fields { hex } => {
            let mut fields = Fields::new(hex);
            for health in &results {
                fields.quoted("Endpoint", &health.endpoint);
                fields.put("Health", health.error.is_empty());
                fields.put("Took", &health.took);
                fields.put("Error", &health.error);
                fields.line();
            }
            client.print(Some(fields.end().into()))?;
        }
        Format::Json { .. } => client.print(Some(json(&results)))?,
        Format::Table => {
            let row = |health: &Health| {
                let Health { endpoint, took, error, is_known } = health;
                let is_healthy =
                    if *is_known { error.is_empty().to_string() } else { "unknown".into() };
                vec![endpoint.clone(), is_healthy, took.clone(), error.clone()]
            };
            let rows: Vec<_> = results.iter().map(row).collect();
            client.print(Some(table(&["endpoint", "health", "took", "error"], &rows).into()))?;
        }
        Format::Protobuf => client.print(None)?,
    }
    if results.iter().any(|health| health.is_known && !health.error.is_empty()) {
        return Err(Failure::error("unhealthy cluster"));
    }
    match results.iter().filter(|health| !health.is_known).count() {
        0 => Ok(()),
        unknown => {
            let all = results.len();
            Err(Failure::error(format!("the health of {unknown} of {all} endpoints is unknown")))
        }
    }
}

/// Checks the health of a member. It is healthy if it reports no alarm and answers a linearizable
/// read, or refuses the read only because of permissions.
async fn check_health<H: Host>(
    client: &Client<'_, H>,
    endpoint: String,
) -> Result<Health, Failure> {
    let member = match reach(client, &endpoint).await? {
        Ok(member) => member,
        Err(error) => return Ok(Health { endpoint, took: "0s".into(), error, is_known: false }),
    };
    let started = client.host.now();
    let read = RangeRequest { key: "health".into(), ..RangeRequest::default() };
    let read = client.call_at::<methods::Range>(&member, read).await;
    let took = format_duration(client.host.now() - started);
    let error = match read {
        Err(error) if error.code() != api::Code::PermissionDenied => error_text(&error),
        _ => match client.call_at::<methods::Alarm>(&member, AlarmRequest::default()).await {
            Err(_) => "Unable to fetch the alarm list".into(),
            Ok(answer) if answer.alarms.is_empty() => String::new(),
            Ok(answer) => {
                let names = answer.alarms.iter().map(|alarm| alarm.alarm().name().to_owned() + " ");
                "Active Alarm(s): ".to_owned() + &names.collect::<String>()
            }
        },
    };
    Ok(Health { endpoint, took, error, is_known: true })
}

fn json<T: Json>(results: &[T]) -> Vec<u8> {
    if results.is_empty() {
        return b"null\n".into();
    }
    let mut out = String::new();
    for item in results {
        out.push(if out.is_empty() { '[' } else { ',' });
        item.write(false, &mut out);
    }
    (out + "]\n").into()
}

/// The answer of an endpoint, as `{"Endpoint":…,"Status":{…}}`.
struct EndpointAnswer<A> {
    endpoint: String,
    name: &'static str,
    answer: A,
}

impl<A: Json> Json for EndpointAnswer<A> {
    fn write(&self, hex: bool, out: &mut String) {
        let mut object = Object::new(hex, out);
        object.put_always("Endpoint", &self.endpoint);
        object.put_always(self.name, &self.answer);
        object.end();
    }
}

/// Sends a request to each endpoint, and prints any failures. Returns the answers and the last
/// error. `name` is the JSON key for an answer, and `description` is the noun in error messages.
async fn call_each<H: Host, M: crate::Method>(
    client: &Client<'_, H>,
    request: M::Request,
    (name, description): (&'static str, &str),
) -> Result<(Vec<EndpointAnswer<M::Response>>, Option<Error>), Failure>
where
    M::Request: Clone,
{
    let (mut results, mut last_error) = (Vec::new(), None);
    for endpoint in endpoints(client).await? {
        let member = match reach(client, &endpoint).await? {
            Ok(member) => member,
            Err(why) => {
                print_unknown(client.host, &endpoint, &why);
                last_error = Some(Error::Unavailable(format!("{endpoint} was not asked")));
                continue;
            }
        };
        match client.call_at::<M>(&member, request.clone()).await {
            Ok(answer) => results.push(EndpointAnswer { endpoint, name, answer }),
            Err(error) => {
                let (endpoint, why) = (shown(&endpoint), error_text(&error));
                let line =
                    format!("Failed to get the {description} of endpoint {endpoint} ({why})\n");
                client.host.print_error(line.as_bytes());
                last_error = Some(error);
            }
        }
    }
    Ok((results, last_error))
}

/// Prints the answers. The closure `fields` formats one for `-w fields`, and `row` for the simple
/// and table formats.
fn show<H: Host, A: Json>(
    client: &Client<'_, H>,
    results: &[EndpointAnswer<A>],
    headings: &[&str],
    fields: impl Fn(&mut Fields, &EndpointAnswer<A>),
    row: impl Fn(&EndpointAnswer<A>) -> Vec<String>,
) -> Result<(), Failure> {
    let rows = || results.iter().map(&row).collect::<Vec<_>>();
    client.print(match client.format {
        Format::Simple { .. } => Some(lines(&rows()).into()),
        Format::Fields { hex } => {
            let mut out = Fields::new(hex);
            for item in results {
                fields(&mut out, item);
                out.line();
            }
            Some(out.end().into())
        }
        Format::Json { .. } => Some(json(results)),
        Format::Table => Some(table(headings, &rows()).into()),
        Format::Protobuf => None,
    })
}

pub(crate) async fn status<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let client = shell.connect().await?;
    let labels = ("Status", "status");
    let (results, last_error) =
        call_each::<H, methods::Status>(&client, StatusRequest {}, labels).await?;
    let headings = [
        "endpoint",
        "ID",
        "version",
        "storage version",
        "db size",
        "in use",
        "percentage not in use",
        "quota",
        "is leader",
        "is learner",
        "raft term",
        "raft index",
        "raft applied index",
        "errors",
        "downgrade target version",
        "downgrade enabled",
    ];
    let fields =
        |out: &mut Fields,
         EndpointAnswer { endpoint, answer, .. }: &EndpointAnswer<StatusResponse>| {
            let downgrade = answer.downgrade_info.clone().unwrap_or_default();
            out.header(&answer.header);
            out.quoted("Version", &answer.version);
            out.quoted("StorageVersion", &answer.storage_version);
            out.put("DBSize", answer.db_size);
            out.put("DBSizeInUse", answer.db_size_in_use);
            out.put("DBSizeQuota", answer.db_size_quota);
            out.put("Leader", answer.leader);
            out.put("IsLearner", answer.is_learner);
            out.put("RaftIndex", answer.raft_index);
            out.put("RaftAppliedIndex", answer.raft_applied_index);
            out.put("Errors", format_args!("[{}]", answer.errors.join(" ")));
            out.quoted("Endpoint", endpoint);
            out.quoted("DowngradeTargetVersion", &downgrade.target_version);
            out.put("DowngradeEnabled", downgrade.enabled);
        };
    show(&client, &results, &headings, fields, |item| status_row(&item.endpoint, &item.answer))?;
    match last_error {
        Some(_) => Err(Failure::silent(1)),
        None => Ok(()),
    }
}

fn status_row(endpoint: &str, answer: &StatusResponse) -> Vec<String> {
    let size = |bytes: i64| units::progress::size(bytes.max(0).unsigned_abs());
    let downgrade = answer.downgrade_info.clone().unwrap_or_default();
    let used = answer.db_size_in_use * 100 / answer.db_size.max(1);
    vec![
        endpoint.to_owned(),
        format!("{:x}", answer.header.member_id),
        answer.version.clone(),
        answer.storage_version.clone(),
        size(answer.db_size),
        size(answer.db_size_in_use),
        format!("{}%", 100 - used),
        size(answer.db_size_quota),
        (answer.leader == answer.header.member_id).to_string(),
        answer.is_learner.to_string(),
        answer.raft_term.to_string(),
        answer.raft_index.to_string(),
        answer.raft_applied_index.to_string(),
        answer.errors.join(", "),
        downgrade.target_version,
        downgrade.enabled.to_string(),
    ]
}

pub(crate) async fn hash_kv<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let client = shell.connect().await?;
    let request = HashKvRequest { revision: client.input.number("rev") };
    let (results, last_error) =
        call_each::<H, methods::HashKv>(&client, request, ("HashKV", "hash")).await?;
    let fields =
        |out: &mut Fields,
         EndpointAnswer { endpoint, answer, .. }: &EndpointAnswer<HashKvResponse>| {
            out.header(&answer.header);
            out.quoted("Endpoint", endpoint);
            out.put("Hash", answer.hash);
            out.put("HashRevision", answer.hash_revision);
        };
    let row = |item: &EndpointAnswer<HashKvResponse>| {
        let (hash, revision) = (item.answer.hash, item.answer.hash_revision);
        vec![item.endpoint.clone(), hash.to_string(), revision.to_string()]
    };
    show(&client, &results, &["endpoint", "hash", "hash_revision"], fields, row)?;
    last_error.map_or(Ok(()), |error| Err(error.into()))
}

pub(crate) async fn defrag<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let client = shell.connect().await?;
    let mut has_failed = false;
    for endpoint in endpoints(&client).await? {
        let member = match reach(&client, &endpoint).await? {
            Ok(member) => member,
            Err(why) => {
                print_unknown(client.host, &endpoint, &why);
                has_failed = true;
                continue;
            }
        };
        let started = client.host.now();
        let answer = {
            let call = pin!(client.call_at::<methods::Defragment>(&member, DefragmentRequest {}));
            match select(call, pin!(show_defrag_progress(&client, &endpoint))).await {
                Either::Left((answer, _)) => answer,
                Either::Right((never, _)) => match never {},
            }
        };
        let (endpoint, took) = (shown(&endpoint), format_duration(client.host.now() - started));
        match answer {
            Ok(_) => {
                let outcome = "Finished defragmenting etcd member";
                client.host.print(format!("{outcome}[{endpoint}]. took {took}\n").as_bytes());
            }
            Err(error) => {
                let (outcome, why) = ("Failed to defragment etcd member", error_text(&error));
                let line = format!("{outcome}[{endpoint}]. took {took}. ({why})\n");
                client.host.print_error(line.as_bytes());
                has_failed = true;
            }
        }
    }
    if has_failed { Err(Failure::silent(1)) } else { Ok(()) }
}

/// Shows how far a member has copied its store. Of etcd, only the time so far is known.
async fn show_defrag_progress<H: Host>(client: &Client<'_, H>, endpoint: &str) -> Infallible {
    let mut progress = Progress::new(client.host, &format!("defragmenting {endpoint}"));
    loop {
        client.host.sleep(DEFRAG_POLL_INTERVAL).await;
        let metrics = client.host.metrics(client.target_of(endpoint)).await.unwrap_or_default();
        progress.show(match DEFRAG_METRICS.map(|name| value(&metrics, name)) {
            [Some(copied), Some(total)] => Amount::Bytes(copied as u64, total as u64),
            _ => Amount::Unknown,
        });
    }
}
