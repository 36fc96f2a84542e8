//! The settings and controls that hosts give their nodes have their effects, also across crashes.

use std::fs;
use std::path::Path;

use api::Error;
use api::auth::{AuthEnableRequest, AuthenticateRequest, ROOT};
use api::auth::{AuthUserAddRequest, AuthUserGrantRoleRequest};
use api::kv::{PutRequest, RangeRequest};
use api::lease::{LeaseGrantRequest, LeaseLeasesRequest};
use api::report::Role;
use api::session::{Call, ClientMessage, Credentials, Request, Response, ServerMessage};
use node::{MembershipConfig, Retention};
use sim::hosts::{Host, UNINVITED};
use sim::random::Random;
use sim::{Cluster, Links, Settings};
use storage::Crash;

const SEEDS: u64 = 6;

#[test]
fn only_handle_and_poll_change_a_node() {
    let node = sources("../../member/node/src");
    let blocks = node.split("\nimpl Node {").skip(1).filter_map(|rest| rest.split("\n}\n").next());
    let signatures = blocks.flat_map(|block| block.split("pub fn ").skip(1));
    let mut names = Vec::from_iter(signatures.filter_map(|signature| {
        let (name, parameters) = signature.split_once('(')?;
        parameters.trim_start().starts_with("&mut self").then_some(name)
    }));

    // The hooks of the simulator exist only with the feature `testing`.
    let hooks = sources("../../member/node/src/node/view.rs");
    names.retain(|name| !hooks.contains(&format!("pub fn {name}(")));
    assert_eq!(names, ["handle", "poll"]);
}

#[test]
fn the_simulator_uses_each_input_and_each_setting_of_a_host() {
    let node = sources("../../member/node/src/host");
    let simulator = sources("src") + &sources("../../member/driver/src");
    for (kind, head) in [("Input", "pub enum Input<'a> {"), ("Control", "pub enum Control {")] {
        for variant in parts(&node, head) {
            let name = format!("{kind}::{variant}");
            // The sidecar is asynchronous, and so has seeded tests of its own.
            let is_simulated = match &*name {
                "Input::Sidecar" => sources("../../copies/sidecar/tests/seeded").contains(&name),
                _ => simulator.contains(&name),
            };
            assert!(is_simulated, "no seed passes {name}");
        }
    }

    let hosts = sources("src/hosts.rs") + &sources("src/machine.rs");
    for setting in parts(&node, "pub struct Hosting {") {
        let forms = [format!("    {setting}: "), format!("hosting.{setting}")];
        assert!(forms.iter().any(|form| hosts.contains(form)), "no seed sets {setting}");
    }
}

#[test]
fn no_lease_expires_in_a_branch() {
    for seed in 0..SEEDS {
        for (host, count) in [(Host::Tab, 0), (Host::Branch, 1)] {
            let mut cluster = start(Settings { seed, ..<_>::default() }, 3, host);
            let mut random = Random::new(seed);
            ask(&mut cluster, LeaseGrantRequest { ttl: 2, ..<_>::default() }.into(), "").unwrap();
            for _ in 0..3 {
                restart(&mut cluster, &random.between(1, 4).to_string());
                cluster.run_until(cluster.now() + 5000);
            }
            let Ok(Response::LeaseLeases(all)) =
                ask(&mut cluster, LeaseLeasesRequest {}.into(), "")
            else {
                panic!("seed {seed}: no list of leases");
            };
            assert_eq!(all.leases.len(), count, "seed {seed}, {host:?}");
        }
    }
}

#[test]
fn a_login_outlives_the_restart_of_a_tab_but_not_of_a_server() {
    for (host, error) in [(Host::Tab, None), (Host::Server, Some(Error::InvalidAuthToken))] {
        let mut cluster = start(Settings::default(), 1, host);
        let (name, password) = (ROOT.to_owned(), "secret".to_owned());
        let requests: [Request; 3] = [
            AuthUserAddRequest { name: name.clone(), password: password.clone(), ..<_>::default() }
                .into(),
            AuthUserGrantRoleRequest { user: name.clone(), role: name.clone() }.into(),
            AuthEnableRequest {}.into(),
        ];
        for request in requests {
            ask(&mut cluster, request, "").unwrap();
        }
        let login = AuthenticateRequest { name, password, ..<_>::default() };
        let Ok(Response::Authenticate(login)) = ask(&mut cluster, login.into(), "") else {
            panic!("no login");
        };
        ask(&mut cluster, put(), &login.token).unwrap();
        restart(&mut cluster, "1");
        assert_eq!(ask(&mut cluster, put(), &login.token).err(), error, "{host:?}");
    }
}

#[test]
fn a_server_flushes_at_first_then_regularly_and_when_it_leaves() {
    let mut cluster = start(Settings::default(), 1, Host::Server);
    let flushes = |cluster: &Cluster| cluster.trace.jobs.get("layers flushed").copied();
    ask(&mut cluster, put(), "").unwrap();
    cluster.run_until(20_000);
    assert_eq!(flushes(&cluster), Some(1));
    ask(&mut cluster, put(), "").unwrap();
    cluster.run_until(100_000);
    assert_eq!(flushes(&cluster), Some(2));
    ask(&mut cluster, put(), "").unwrap();
    cluster.leave("1");
    assert!(cluster.run_to(110_000, |cluster| !cluster.is_running("1")));
    cluster.start("1").unwrap();
    // A node that has just started has only what its store's file has.
    assert_eq!(cluster.node("1").unwrap().counts().applied, cluster.durable_index("1"));
}

#[test]
fn only_a_server_that_is_not_admitted_gives_up_when_it_is_turned_away() {
    let mut cluster = start(Settings::default(), 1, Host::Server);
    cluster.add("new", "new", "default", "token", &["new".into()]);
    cluster.set_host("new", Host::Server);
    let joins = MembershipConfig { joins: true, invitation: Some(7), ..<_>::default() };
    cluster.set_membership("new", joins);
    cluster.start("new").unwrap();
    cluster.run_until(cluster.now() + 2);
    for name in ["new", "1"] {
        cluster.turn_away(name);
    }
    cluster.run_until(cluster.now() + 1000);
    let role = |name| cluster.report(name).map(|report| report.role.clone());
    assert_eq!(role("new"), Some(Role::Refused(UNINVITED.into())));
    assert_eq!(role("1"), Some(Role::Leader));
}

#[test]
fn a_store_keeps_the_history_that_its_host_asks_for() {
    let two = Retention {
        ms: 0,
        revisions: 2,
        bytes: 0,
        watched_bytes: 0,
        yields_to_quota: false,
        kept_from: 0,
    };
    let sleeps = Some(two);
    for seed in 0..SEEDS {
        let settings = Settings { seed, sleeps, links: Links::Direct, ..<_>::default() };
        let mut cluster = start(settings, 1, Host::Tab);
        let kept = Random::new(seed).between(3, 20).cast_signed();
        cluster.keep_history_from("1", kept);
        for _ in 0..30 {
            ask(&mut cluster, put(), "").unwrap();
        }
        let read = |cluster: &mut Cluster, revision| {
            cluster.run_until(cluster.now() + 600_000);
            ask(cluster, RangeRequest { key: "k".into(), revision, ..<_>::default() }.into(), "")
        };
        assert_eq!(read(&mut cluster, kept - 2).err(), Some(Error::Compacted), "seed {seed}");
        assert_eq!(read(&mut cluster, kept - 1).err(), None, "seed {seed}");
        cluster.set_retention("1", Retention { revisions: 100, ..two });
        cluster.keep_history_from("1", 0);
        assert_eq!(read(&mut cluster, kept).err(), None, "seed {seed}");
        cluster.set_retention("1", two);
        assert_eq!(read(&mut cluster, kept).err(), Some(Error::Compacted), "seed {seed}");
    }
}

fn start(settings: Settings, members: u64, host: Host) -> Cluster {
    let mut cluster = Cluster::new(settings);
    let names = Vec::from_iter((1..=members).map(|number| number.to_string()));
    for name in &names {
        cluster.add(name, name, "default", "token", &names);
        cluster.set_host(name, host);
        cluster.start(name).unwrap();
    }
    assert!(cluster.run_to(10_000, Cluster::has_leader));
    cluster
}

fn restart(cluster: &mut Cluster, name: &str) {
    cluster.crash(name, Crash::Lose);
    cluster.start(name).unwrap();
    cluster.run_until(cluster.now() + 5000);
}

fn put() -> Request {
    PutRequest { key: "k".into(), ..<_>::default() }.into()
}

/// Sends a request to member 1, with a token unless that is empty.
fn ask(cluster: &mut Cluster, request: Request, token: &str) -> api::Result<Response> {
    let credentials = (!token.is_empty()).then(|| Credentials::token(token.into()));
    let call = Call { credentials, ..Call::new(1, request) };
    cluster.send_message("1", &ClientMessage::Request(call));
    cluster.run_to(cluster.now() + 10_000, |cluster| !cluster.replies.is_empty());
    match cluster.replies.pop() {
        Some((_, ServerMessage::Response(answer))) => answer.result,
        other => panic!("no answer: {other:?}"),
    }
}

/// The names of the variants or fields of the type whose definition begins with `head`.
fn parts<'a>(source: &'a str, head: &str) -> Vec<&'a str> {
    let (_, rest) = source.split_once(head).expect("the type exists");
    let lines = rest.lines().take_while(|line| *line != "}");
    let lines = lines.filter_map(|line| line.strip_prefix("    "));
    let names = lines.filter_map(|line| {
        line.trim_start_matches("pub ").split(|it: char| !it.is_alphanumeric() && it != '_').next()
    });
    let names = Vec::from_iter(names.filter(|name| !name.is_empty()));
    assert!(names.len() > 1, "{head} {names:?}");
    names
}

/// The text of all files below a path, which is absolute or begins at this crate.
fn sources(path: impl AsRef<Path>) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    match fs::read_dir(&path) {
        Ok(entries) => entries.map(|entry| sources(entry.unwrap().path())).collect(),
        Err(_) => fs::read_to_string(path).unwrap(),
    }
}
