//! Tests of how the flags of a server work together.

use clap::Parser;

use super::*;
use crate::commands::args::{Args, Command};

fn settings(flags: &[&str]) -> Result<Settings, String> {
    let args = ["kvorum", "server"].iter().chain(flags);
    let args = Args::try_parse_from(args).map_err(|error| error.to_string())?;
    let Command::Server(server) = args.command else { panic!("expected `server`") };
    server.settings().map_err(|error| error.to_string())
}

fn refused(flags: &[&str]) -> String {
    settings(flags).expect_err("refused")
}

#[test]
fn defaults_are_etcds() {
    let settings = settings(&[]).expect("valid flags");
    assert_eq!(settings.name, "default");
    assert_eq!(settings.data_dir, PathBuf::from("default.kvorum"));
    assert_eq!(settings.listen_client[0].to_string(), "http://localhost:2379");
    assert_eq!(settings.listen_peer[0].to_string(), "http://localhost:2380");
    assert_eq!(settings.token, "etcd-cluster");
    assert_eq!(join(&settings.initial["default"]), "http://localhost:2380");
    assert_eq!((settings.timing.heartbeat_ms, settings.timing.election_ms), (100, 1000));
    assert_eq!(settings.timing.progress_ms, 600_000);
    assert_eq!(settings.limits, StorageLimits::NATIVE);
    assert_eq!((settings.limits.flush_entries, settings.limits.quota_bytes), (10_000, 2 << 30));
}

#[test]
fn a_member_of_three() {
    let settings = settings(&[
        "--name=b",
        "--initial-advertise-peer-urls=http://10.0.0.2:2380",
        "--initial-cluster",
        "a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380,\
         c=http://10.1.0.3:2380",
    ]);
    let settings = settings.expect("valid flags");
    let urls = settings.urls();
    assert!(urls.keys().eq(["a", "b", "c"]));
    assert_eq!(urls["b"].client, ["http://localhost:2379"]);
    assert_eq!(urls["c"].peer, ["http://10.0.0.3:2380", "http://10.1.0.3:2380"]);
    assert_eq!(settings.data_dir, PathBuf::from("b.kvorum"));
}

#[test]
fn an_invitation_link_gives_the_relay_cluster_and_key() {
    let key = "0123456789abcdef0123456789abcdef";
    let joined = settings(&["--name=a", &format!("--join=http://h:1/#join={key}")]);
    let joined = joined.expect("a valid link");
    assert_eq!((&*joined.cluster, joined.cluster_key), ("default", None));
    assert_eq!(join(&joined.relays), "http://h:1");
    assert!(joined.membership.joins && joined.membership.invitation.is_some());
    assert!(joined.initial["a"].is_empty(), "an invited member must have no peer URL");
    let link = format!("--join=http://h:1/#join={key}");
    let dialed = settings(&["--name=a", &link, "--initial-advertise-peer-urls=http://a:1"]);
    assert_eq!(join(&dialed.expect("valid flags").initial["a"]), "http://a:1");
    let private = format!("https://page/x/?cluster=lab&hub=wss://h:1#join={key}{key}");
    let private = parse_invitation(&private).expect("a valid link");
    assert_eq!((&*private.cluster, private.hub.to_string()), ("lab", "https://h:1".into()));
    assert_eq!(private.cluster_key, Some(private.key));
    let truncated = &key[1..];
    for invalid in [
        "http://h:1/",
        &format!("http://h:1/#join={truncated}"),
        &format!("http://h:1/?join={key}{truncated}"),
    ] {
        assert!(parse_invitation(invalid).is_err(), "{invalid}");
    }
}

#[test]
fn members_behind_a_relay_have_no_url() {
    let mixed = "--initial-cluster=a=http://localhost:2380,b=http://h:2380,1=relay,2=relay";
    let server = settings(&["--name=a", mixed, "--relay=ws://h:1/relay,http://g:2/"]);
    let server = server.expect("valid flags");
    assert!(server.is_mixed());
    assert_eq!(join(&server.relays), "http://h:1,http://g:2");
    assert_eq!(server.listen_peer.len(), 1);
    // A member behind a relay does not listen: no peer dials it.
    let relayed = settings(&["--name=2", mixed, "--relay=http://h:1"]).expect("valid flags");
    assert!(relayed.listen_peer.is_empty());
    let servers = settings(&["--name=a", "--initial-cluster=a=http://localhost:2380,b=http://h:1"]);
    assert!(!servers.expect("valid flags").is_mixed());
    for twice in ["a=relay,a=http://h:1", "a=http://h:1,a=relay", "a=relay,a=relay"] {
        let text = refused(&[&format!("--initial-cluster={twice}")]);
        assert!(text.contains("\"a\" is behind a relay"), "{text}");
    }
}

#[test]
fn quota_zero_is_the_default_and_negative_is_unlimited() {
    let quota = |bytes: &str| {
        let flag = format!("--quota-backend-bytes={bytes}");
        settings(&[&flag]).expect("valid flags").limits.quota_bytes
    };
    assert_eq!((quota("0"), quota("4096"), quota("-1")), (2 << 30, 4096, u64::MAX));
    assert!(refused(&["--snapshot-count=0"]).contains("--snapshot-count must be >0"));
}

#[test]
fn intervals_are_written_as_for_etcd() {
    let progress = |interval: &str| {
        let flag = format!("--watch-progress-notify-interval={interval}");
        settings(&[&flag]).map(|settings| settings.timing.progress_ms)
    };
    for (interval, ms) in [("0", 600_000), ("1h1m1.5s", 3_661_500), ("250ms", 250), ("1ms", 100)] {
        assert_eq!(progress(interval), Ok(ms), "{interval}");
    }
    assert_eq!(progress("-1s"), Ok(600_000), "a negative interval means the default");
    for invalid in ["", "5", "m", "1.2.3s", "5 s", "1d", "--1s"] {
        let text = progress(invalid).expect_err(invalid);
        assert!(text.contains("is not a duration such as 10m"), "{text}");
    }
}

#[test]
fn conflicting_flags_give_etcds_errors() {
    let listen = refused(&["--listen-client-urls=http://127.0.0.1:1"]);
    let message = "--advertise-client-urls is required when --listen-client-urls is set explicitly";
    assert_eq!(listen, message);
    let short = refused(&["--heartbeat-interval=300"]);
    assert_eq!(
        short,
        "--election-timeout[1000ms] should be at least as 5 times as \
         --heartbeat-interval[300ms]"
    );
    let timing = settings(&["--heartbeat-interval=200"]).expect("five times are enough").timing;
    assert_eq!(
        (timing.heartbeat_ms, timing.election_ms),
        (100, 1000),
        "a heartbeat is at most a tenth of the election timeout"
    );
    let long = refused(&["--election-timeout=50001"]);
    assert!(long.contains("is too long, and should be set less than 50000ms"), "{long}");
    settings(&["--election-timeout=50000"]).expect("the maximum is allowed");
    assert!(refused(&["--heartbeat-interval=0"]).contains("must be >0"));
    let unlisted = refused(&["--initial-cluster=a=http://localhost:2380"]);
    let message = "couldn't find local name \"default\" in the initial cluster configuration";
    assert_eq!(unlisted, message);
    let other = refused(&["--initial-cluster=default=http://h:1"]);
    assert_eq!(
        other,
        "--initial-cluster has default=http://h:1 but missing from \
         --initial-advertise-peer-urls=http://localhost:2380"
    );
    let extra_url = refused(&[
        "--initial-advertise-peer-urls=http://h:1,http://h:2",
        "--initial-cluster=default=http://h:1",
    ]);
    assert_eq!(
        extra_url,
        "--initial-advertise-peer-urls has default=http://h:2 but missing from \
         --initial-cluster=default=http://h:1"
    );
}

#[test]
fn joining_requires_a_peer_or_a_relay() {
    let existing = "--initial-cluster-state=existing";
    let alone = "--initial-cluster=default=http://localhost:2380";
    for flags in [&[existing][..], &[existing, alone]] {
        let text = refused(flags);
        assert!(text.starts_with("cannot fetch cluster info from peer urls"), "{text}");
    }
    settings(&[existing, &format!("{alone},b=http://h:1")]).expect("b is a peer");
    settings(&[existing, "--relay=http://h:1"]).expect("the peers are behind the relay");
}

#[test]
fn a_member_with_data_needs_no_initial_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = format!("--data-dir={}", dir.path().display());
    let flags = ["--name=new", "--initial-cluster=old=http://h:1", &data];
    assert!(refused(&flags).contains("couldn't find local name"));
    std::fs::write(dir.path().join("log-00000001"), "").expect("create a log file");
    let owner =
        |has_formed| Some(DirectoryOwner { name: "old".into(), has_formed, ..<_>::default() });
    let mut member = settings(&flags).expect("the name is checked once the directory is read");
    member.adopt(owner(true)).expect("the cluster has formed");
    assert_eq!(
        (&*member.name, join(&member.initial["old"])),
        ("old", "http://localhost:2380".into())
    );
    for unformed in [None, owner(false)] {
        let mut member = settings(&flags).expect("the name is checked once the directory is read");
        let text = member.adopt(unformed).expect_err("there is no cluster").to_string();
        assert!(text.contains("couldn't find local name"), "{text}");
    }
}

#[test]
fn wrong_flags_are_named() {
    for invalid in ["a", "=http://h:1", "a=h:1", "a=http://h:1,b=http://h:1"] {
        let text = refused(&[&format!("--initial-cluster={invalid}")]);
        assert!(text.contains("--initial-cluster"), "{invalid}: {text}");
    }
    assert!(refused(&["--initial-cluster-state=old"]).contains("existing"));
}
