//! Checks that no data directory contains a password in plain text. Compare CVE-2021-28235, in
//! which etcd exposed passwords.

use api::auth::{AuthEnableRequest, ROOT};
use api::auth::{AuthUserAddRequest, AuthUserGrantRoleRequest, AuthenticateRequest};
use api::session::{Answer, Call, ClientMessage, Request, Response, ServerMessage};
use sim::{Cluster, Settings};

const PASSWORD: &str = "correct horse battery staple";

#[test]
fn no_directory_holds_a_password() {
    let mut cluster = Cluster::new(Settings::default());
    let names = ["1", "2", "3"].map(String::from);
    for name in &names {
        cluster.add(name, name, "default", "token", &names);
        cluster.start(name).unwrap();
    }
    assert!(cluster.run_to(10_000, Cluster::has_leader));
    let (name, password) = (ROOT.to_owned(), PASSWORD.to_owned());
    let requests: [Request; 4] = [
        AuthUserAddRequest { name: name.clone(), password: password.clone(), ..<_>::default() }
            .into(),
        AuthUserGrantRoleRequest { user: name.clone(), role: name.clone() }.into(),
        AuthEnableRequest {}.into(),
        AuthenticateRequest { name, password, ..<_>::default() }.into(),
    ];
    for (id, request) in requests.into_iter().enumerate() {
        assert!(cluster.send_message("2", &ClientMessage::Request(Call::new(id as u64, request))));
        let until = cluster.now() + 10_000;
        assert!(cluster.run_to(until, |cluster| cluster.replies.len() > id));
    }
    let (_, last) = cluster.replies.last().expect("the login is answered");
    let ServerMessage::Response(Answer { result: Ok(Response::Authenticate(_)), .. }) = last else {
        panic!("{last:?}");
    };
    cluster.run_until(cluster.now() + 1000);
    let has = |bytes: &[u8], text: &str| bytes.windows(text.len()).any(|w| w == text.as_bytes());
    for name in &names {
        let image = cluster.image(name);
        assert!(image.values().any(|file| has(file, "$2a$04$")), "{name} lacks the bcrypt hash");
        assert!(
            !image.values().any(|file| has(file, PASSWORD)),
            "{name} stores the plain password"
        );
    }
}
