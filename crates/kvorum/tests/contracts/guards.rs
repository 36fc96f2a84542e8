//! Other web sites cannot use the program through a visitor's browser.

use tokio_tungstenite::tungstenite::Error;

use crate::common::Hub;

#[tokio::test]
async fn foreign_hosts_and_origins_are_refused() {
    let hub = Hub::start().await;
    let port = hub.port;
    let ours = hub.address();
    let foreign = format!("evil.example:{port}");
    let paths = ["/", "/build.json", "/relay", "/etcdserverpb.KV/Put"];
    for path in paths {
        assert_eq!(status(&hub.get(path, &[("Host", &foreign)]).await), "421", "{path}");
        let origin = [("Origin", "http://evil.example")];
        assert_eq!(status(&hub.get(path, &origin).await), "403", "{path}");
    }
    let table: [(String, Option<String>, Option<u16>); 7] = [
        (ours.clone(), None, None),
        (ours.clone(), Some(format!("http://{ours}")), None),
        (ours.clone(), Some("http://evil.example".into()), Some(403)),
        (ours.clone(), Some(format!("http://evil.example:{port}")), Some(403)),
        (ours.clone(), Some("null".into()), Some(403)),
        (foreign.clone(), Some(format!("http://{foreign}")), Some(421)),
        (format!("127.0.0.1:{}", port ^ 1), None, None),
    ];
    for (host, origin, refused) in table {
        let mut headers = vec![("host", host.clone())];
        headers.extend(origin.clone().map(|origin| ("origin", origin)));
        let code = match hub.socket_with(&headers).await {
            Ok(_) => None,
            Err(Error::Http(answer)) => Some(answer.status().as_u16()),
            Err(error) => panic!("{error}"),
        };
        assert_eq!(code, refused, "{host} {origin:?}");
    }
}

fn status(answer: &str) -> &str {
    answer.split(' ').nth(1).expect("an HTTP answer")
}
