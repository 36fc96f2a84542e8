//! Archives where the storage is unusual: odd prefixes, failing services, lost objects, profiles,
//! certificates and proxies.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use http::StatusCode;
use object_store::path::Path as Key;
use rustls::pki_types::PrivateKeyDer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::archive::{archive, text, wait_until_archived};
use crate::bucket::{Bucket, SECRET};
use crate::common::ctl::ctl;
use crate::common::server::{self, Server};
use crate::common::wait::wait_until;

type Env = [(&'static str, String)];

fn lone_server() -> Server {
    server::members(&["default"]).remove(0)
}

/// Starts a server, and archives revision 2.
async fn archive_one_put(mut server: Server) -> Server {
    server.start_and_wait().await;
    ctl(&server, &["put", "k", "v"]);
    wait_until_archived(&[&server]).await;
    server
}

/// Restores a backup, and returns what the command prints.
fn restore(env: &Env, url: &str, flags: &[&str]) -> String {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let file = dir.path().join("backup").display().to_string();
    text(&archive(env, &[&["restore", url, &file], flags].concat()))
}

/// The files in a directory and below it, sorted.
fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("list").map(|entry| entry.expect("list").path());
    let all = entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] });
    all.collect::<BTreeSet<_>>().into_iter().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_prefix_is_restored_although_each_request_fails_once() {
    let bucket = Bucket::start(server::free_port());
    let (mut seen, mut statuses) = (BTreeSet::new(), [409, 503, 500, 429].into_iter().cycle());
    bucket.refuse(move |request| {
        let status = StatusCode::from_u16(statuses.next()?).ok();
        status.filter(|_| seen.insert(format!("{} {}", request.method(), request.uri())))
    });
    let url = "s3://bucket/café ~#*?[1]//a@b+c&d=";
    let _server = archive_one_put(bucket.archive(lone_server(), url)).await;
    let printed = restore(&bucket.env(), url, &[]);
    assert!(printed.starts_with("restored revision 2,"), "{printed}");
    for (url, why) in [("s3://bucket/a/../b", "as a part"), ("s3://a:b/c@bucket", "appear in logs")]
    {
        let printed = restore(&bucket.env(), url, &[]);
        assert!(printed.contains(why) && !printed.contains("b/c"), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_refuses_conditions_is_used_without_them() {
    let bucket = Bucket::start(server::free_port());
    bucket.refuse(|request| {
        request.headers().contains_key("if-none-match").then_some(StatusCode::NOT_IMPLEMENTED)
    });
    let server = archive_one_put(bucket.archive(lone_server(), "s3://bucket")).await;
    assert!(server.printed().contains("refuses conditional writes"), "{}", server.printed());
    let printed = restore(&bucket.env(), "s3://bucket", &[]);
    assert!(printed.starts_with("restored revision 2,"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_and_damaged_objects_are_named_and_a_new_leader_replaces_them() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let url = dir.path().display().to_string();
    let flags = ["--archive", &url, "--archive-interval", "100ms"];
    let mut server = lone_server().with(&flags);
    server.start_and_wait().await;
    for _ in 0..3 {
        wait_until_archived(&[&server]).await;
        ctl(&server, &["put", "k", "v"]);
    }
    server.terminate();
    let run = |command: &str| {
        let output = archive(&[], &[command, &url]);
        (output.status.code(), text(&output))
    };
    let says = |command: &str, code, parts: &[&str]| {
        let (exit, printed) = run(command);
        assert!(exit == Some(code) && parts.iter().all(|part| printed.contains(part)), "{printed}");
    };
    says("verify", 0, &["1 to 4", "5 objects are intact"]);
    let [_, second, _, piece, ..] = &files(dir.path())[..] else { panic!("too few objects") };
    fs::remove_file(second).expect("remove the file");
    says("verify", 1, &["changes/0000000000000000002-… is missing"]);
    says("list", 0, &["1 to 2", "hole after 2"]);
    assert!(restore(&[], &url, &[]).contains("has a hole"));

    server.start_and_wait().await;
    wait_until(async || run("list").1.contains("hole between 2 and 4"), || server.printed()).await;
    assert!(restore(&[], &url, &[]).starts_with("restored revision 4,"));
    fs::write(piece, "KVRMARC\x01 damaged").expect("write the file");
    says("verify", 1, &["/0000000000000000000 cannot be read: it is damaged"]);
    fs::remove_file(piece).expect("remove the file");
    says("verify", 1, &["/0000000000000000000 is missing", "4 to 4"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_under_a_percent_encoded_prefix_is_found() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let flags = ["--archive", dir.path().to_str().expect("UTF-8"), "--archive-interval", "100ms"];
    archive_one_put(lone_server().with(&flags)).await.terminate();
    // Earlier versions made keys with `Key::from`, and wrote no probe.
    fs::remove_file(dir.path().join("kvorum-probe")).expect("remove the file");
    let bucket = Bucket::start(server::free_port());
    for file in files(dir.path()) {
        let name = file.strip_prefix(dir.path()).expect("a file within").display();
        bucket.insert(Key::from(format!("a~é/{name}")).as_ref(), &fs::read(&file).expect("read"));
    }
    let url = "s3://bucket/a~é";
    let printed = restore(&bucket.env(), url, &[]);
    assert!(printed.starts_with("restored revision 2,"), "{printed}");
    assert!(printed.contains("reading s3://bucket/a%7E%C3%A9"), "{printed}");

    let restored = bucket.archive(lone_server(), url).with(&["--archive-restore"]);
    let _server = archive_one_put(restored).await;
    let printed = restore(&bucket.env(), url, &[]);
    assert!(printed.starts_with("restored revision 3,"), "{printed}");
    assert!(printed.contains("are in s3://bucket/a%7E%C3%A9"), "{printed}");
}

/// Starts a proxy whose tunnels all end at the bucket, behind TLS. Returns its URL with a login,
/// and the certificate.
async fn start_proxy(bucket: &Bucket) -> (String, String) {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".into()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    #[expect(deprecated, reason = "its replacement takes minutes to build")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider);
    let config = config.with_safe_default_protocol_versions().expect("versions");
    let config = config.with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key);
    let (tls, port) = (TlsAcceptor::from(Arc::new(config.expect("a key"))), bucket.port);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://a:b@{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let tls = tls.clone();
            tokio::spawn(async move {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(client.read_u8().await?.into());
                }
                assert!(head.starts_with("CONNECT 127.0.0.1:") && head.contains("Basic YTpi"));
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                let mut bucket = TcpStream::connect(("127.0.0.1", port)).await?;
                copy_bidirectional(&mut tls.accept(client).await?, &mut bucket).await
            });
        }
    });
    (url, own.cert.pem())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_profile_a_ca_bundle_and_a_proxy_are_used() {
    let (bucket, dir) = (Bucket::start(server::free_port()), tempfile::tempdir().expect("a dir"));
    let (proxy, certificate) = start_proxy(&bucket).await;
    let file = |name: &str, text: &str| {
        fs::write(dir.path().join(name), text).expect("write the file");
        dir.path().join(name).display().to_string()
    };
    // Only the proxy leads to the bucket: nothing listens at the endpoint.
    let config = format!(
        "[profile p]\nendpoint_url = https://127.0.0.1:{}\n[profile sso]\nsso_session = s\n",
        server::free_port()
    );
    let keys =
        format!("\u{feff}[p]\naws_access_key_id = somebody\naws_secret_access_key = {SECRET}\n");
    let env = [
        ("AWS_CONFIG_FILE", file("config", &config)),
        ("AWS_SHARED_CREDENTIALS_FILE", file("credentials", &keys)),
        ("https_proxy", proxy),
    ];
    let list = |more: &Env| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_kvorum"));
        command.args(["ctl", "archive", "list", "s3://bucket"]).env_clear();
        text(&command.envs(env.iter().chain(more).cloned()).output().expect("run the command"))
    };
    let (profile, bundle) =
        (("AWS_PROFILE", "p".into()), ("AWS_CA_BUNDLE", file("ca", &certificate)));
    for (more, expected) in [
        (vec![profile.clone(), bundle.clone()], "CLUSTER"),
        (vec![profile.clone()], "or set AWS_CA_BUNDLE"),
        (vec![profile, bundle, ("AWS_TIMEOUT", "1s".into())], "Warning: AWS_TIMEOUT is not read"),
        (vec![("AWS_PROFILE", "sso".into())], "sso_session of the profile sso is not read"),
        (vec![], "no keys for the profile default"),
    ] {
        let printed = list(&more);
        assert!(printed.contains(expected), "{printed}");
    }
}
