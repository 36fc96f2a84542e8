//! The hub as a process: its access rules, its static files, its startup and its shutdown.

use crate::common::{Hub, printed, spawn, wait_for_exit};

fn status(answer: &str) -> &str {
    answer.split(' ').nth(1).expect("an HTTP answer")
}

#[tokio::test]
async fn the_page_has_security_headers_and_is_revalidated() {
    let hub = Hub::start().await;
    let page = hub.get("/?member=2", &[]).await;
    assert_eq!(status(&page), "200");
    assert!(page.contains("<title>the page</title>"));
    assert!(page.contains("content-type: text/html") && page.contains("cache-control: no-cache"));
    for header in [
        "x-content-type-options: nosniff",
        "cross-origin-opener-policy: same-origin",
        "frame-ancestors 'self'",
        "script-src 'self' 'wasm-unsafe-eval'",
    ] {
        assert!(page.contains(header), "{header} in {page}");
    }
    let sockets = format!("connect-src 'self' ws://{0} wss://{0}", hub.address());
    assert!(page.contains(&sockets), "{sockets} in {page}");
    let (_, etag) = page.split_once("etag: ").expect("an ETag");
    let etag = etag.lines().next().expect("a line");
    let again = hub.get("/", &[("If-None-Match", etag)]).await;
    assert_eq!(status(&again), "304");

    let wasm = hub.get("/node.wasm", &[("Accept-Encoding", "gzip")]).await;
    assert!(wasm.contains("content-type: application/wasm"), "{wasm}");
    assert!(wasm.contains("content-encoding: gzip"), "{wasm}");
    let build = hub.get("/build.json", &[]).await;
    assert!(build.contains("\"build\":\"b1\"") && build.contains("\"hub\":true"), "{build}");
    assert_eq!(status(&hub.get("/nothing", &[]).await), "404");
    assert_eq!(status(&hub.get("/../data/lock", &[]).await), "404");
    assert_eq!(status(&hub.get("/%2e%2e/data/lock", &[]).await), "404");
}

#[tokio::test]
async fn the_page_redirects_to_its_canonical_address() {
    let hub = Hub::start().await;
    let host = format!("localhost:{}", hub.port);
    let page = hub.get("/?member=3", &[("Host", &host), ("Accept", "text/html,*/*")]).await;
    assert_eq!(status(&page), "307");
    assert!(page.contains(&format!("location: http://{}/?member=3", hub.address())), "{page}");
}

#[tokio::test]
async fn a_port_in_use_is_reported() {
    let hub = Hub::start().await;
    let other = tempfile::tempdir().expect("create a temp dir");
    std::fs::create_dir(other.path().join("site")).expect("create a directory");
    std::fs::write(other.path().join("site/build.json"), "{\"build\":\"\"}")
        .expect("write the file");
    let url = format!("http://{}", hub.address());
    let mut child = spawn(other.path(), &url, &other.path().join("data"));
    assert!(!wait_for_exit(&mut child).success());
    let printed = printed(other.path());
    assert!(printed.contains(&format!("port {}", hub.port)), "{printed}");
    assert!(printed.contains("--listen-client-urls"), "{printed}");
    assert!(!other.path().join("data").exists(), "nothing is left behind");
}

#[tokio::test]
async fn two_hubs_do_not_share_a_directory() {
    let hub = Hub::start().await;
    let other = tempfile::tempdir().expect("create a temp dir");
    std::fs::create_dir(other.path().join("site")).expect("create a directory");
    std::fs::write(other.path().join("site/build.json"), "{\"build\":\"\"}")
        .expect("write the file");
    let mut child = spawn(other.path(), "http://127.0.0.1:0", &hub.data());
    assert!(!wait_for_exit(&mut child).success());
    let printed = printed(other.path());
    assert!(printed.contains("another hub uses the data directory"), "{printed}");
    assert!(printed.contains("--data-dir"), "{printed}");
}

#[tokio::test]
async fn sigterm_stops_the_hub_gracefully() {
    let mut hub = Hub::start().await;
    let mut socket = hub.socket().await;
    let stopping = std::thread::spawn(move || hub.terminate());
    assert_eq!(crate::common::closed(&mut socket).await, (1001, "the hub is stopping".into()));
    assert!(stopping.join().expect("no panic").success());
}
