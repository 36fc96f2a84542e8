//! The table of signed tokens, and of the calls that are made with them.

use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::hmac;

use super::Verdict::{self, Accepted, OnlyEtcd, Refused};
use super::{Member, Results};

pub(super) const SECRET: &str = "a secret for this test only";
const HEADER: &str = r#"{"alg":"HS256","typ":"JWT"}"#;
const RANGE: (&str, &str) = ("kv/range", r#"{"key":"YQ=="}"#);

/// Claims, in which REVISION is the auth revision, PAST an hour ago, and FUTURE in an hour.
const CLAIMS: &[(&str, Verdict)] = &[
    (r#""username":"root","revision":REVISION,"exp":FUTURE"#, Accepted),
    (r#""username":"root","revision":REVISION,"exp":FUTURE.25"#, Accepted),
    (r#""username":"root","revision":REVISION,"exp":4e9"#, Accepted),
    (r#""username":"root","revision":REVISION,"exp":0"#, Accepted),
    (r#""username":"root","revision":REVISION"#, Accepted),
    (r#""username":"root","revision":REVISION.5"#, Accepted),
    (r#""username":"root","revision":REVISION,"nbf":PAST.5"#, Accepted),
    (r#""username":"root","revision":REVISION,"iat":FUTURE,"aud":[1]"#, Accepted),
    (r#""username":"nobody","username":"root","revision":REVISION"#, Accepted),
    (r#""username":"root","username":"nobody","revision":REVISION"#, Refused),
    (r#""username":"root","revision":REVISION,"exp":PAST"#, Refused),
    (r#""username":"root","revision":REVISION,"exp":-1"#, Refused),
    (r#""username":"root","revision":REVISION,"exp":0.5"#, Refused),
    (r#""username":"root","revision":REVISION,"exp":1e30"#, Refused),
    (r#""username":"root","revision":REVISION,"exp":null"#, Refused),
    (r#""username":"root","revision":REVISION,"exp":"FUTURE""#, Refused),
    (r#""username":"root","revision":REVISION,"nbf":FUTURE"#, Refused),
    (r#""username":"root","revision":REVISION,"nbf":"PAST""#, Refused),
    (r#""username":"root","revision":"REVISION""#, Refused),
    (r#""username":"root","revision":0"#, Refused),
    (r#""username":"root","revision":-1"#, Refused),
    (r#""username":"root""#, Refused),
    (r#""Username":"root","revision":REVISION"#, Refused),
    (r#""username":"","revision":REVISION"#, Refused),
];

/// Calls, and the verdicts on a token of `ann` with an older and with a future auth revision. Lease
/// 7 has the key `a`.
const CALLS: &[(&str, &str, [Verdict; 2])] = &[
    (RANGE.0, RANGE.1, [Refused, Refused]),
    ("kv/range", r#"{"key":"YQ==","serializable":true}"#, [Refused, Refused]),
    ("kv/txn", r#"{"success":[{"request_range":{"key":"YQ=="}}]}"#, [Refused, Refused]),
    ("kv/put", r#"{"key":"YQ==","lease":7}"#, [Refused, OnlyEtcd]),
    ("watch", r#"{"create_request":{"key":"YQ=="}}"#, [Refused, OnlyEtcd]),
    ("lease/timetolive", r#"{"ID":7,"keys":true}"#, [Refused, OnlyEtcd]),
    ("lease/keepalive", r#"{"ID":7}"#, [Refused, OnlyEtcd]),
    ("lease/leases", "{}", [Refused, OnlyEtcd]),
    ("lease/grant", r#"{"TTL":600}"#, [OnlyEtcd, OnlyEtcd]),
    ("cluster/member/list", "{}", [OnlyEtcd, OnlyEtcd]),
    ("maintenance/status", "{}", [OnlyEtcd, OnlyEtcd]),
    ("auth/user/get", r#"{"name":"ann"}"#, [OnlyEtcd, OnlyEtcd]),
    ("lease/revoke", r#"{"ID":7}"#, [Refused, OnlyEtcd]),
];

fn sign(header: &str, claims: &str, secret: &str) -> String {
    let text = format!("{}.{}", BASE64.encode(header), BASE64.encode(format!("{{{claims}}}")));
    let signature =
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()), text.as_bytes());
    format!("{text}.{}", BASE64.encode(signature))
}

/// Creates the users `root` and `ann`, and enables authentication.
pub(super) async fn set_up(member: &Member) {
    for (path, body) in [
        ("auth/user/add", r#"{"name":"root","password":"pw"}"#),
        ("auth/user/grant", r#"{"user":"root","role":"root"}"#),
        ("auth/role/add", r#"{"name":"team"}"#),
        ("auth/role/grant", r#"{"name":"team","perm":{"permType":"READWRITE","key":"YQ=="}}"#),
        ("auth/user/add", r#"{"name":"ann","password":"pw"}"#),
        ("auth/user/grant", r#"{"user":"ann","role":"team"}"#),
        ("lease/grant", r#"{"ID":7,"TTL":600}"#),
        ("kv/put", r#"{"key":"YQ==","lease":7}"#),
        ("auth/enable", "{}"),
    ] {
        member.post(path, body, "").await.expect(path);
    }
}

pub(super) async fn log_in(member: &Member) -> String {
    let answer = member.post("auth/authenticate", r#"{"name":"root","password":"pw"}"#, "").await;
    answer.expect("log in")["token"].as_str().expect("a token").to_owned()
}

pub(super) async fn try_all(member: &Member, results: &mut Results) {
    let root = log_in(member).await;
    let status = member.post("auth/status", "{}", &root).await.expect("the status");
    let revision = status["authRevision"].as_str().expect("a revision");
    let revision: u64 = revision.parse().expect("a number");
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_secs();
    let mut check = async |name: &str, token: &str, (path, body): (&str, &str), verdict| {
        let answer = member.post(path, body, token).await;
        results.add(&format!("{path} with the token {name}"), verdict, answer.map(drop));
    };
    for (claims, verdict) in CLAIMS {
        let text = claims.replace("REVISION", &revision.to_string());
        let text = text.replace("PAST", &(now - 3600).to_string());
        let text = text.replace("FUTURE", &(now + 3600).to_string());
        check(claims, &sign(HEADER, &text, SECRET), RANGE, *verdict).await;
    }
    let claims = |user: &str, revision| format!(r#""username":"{user}","revision":{revision}"#);
    let valid = claims("root", revision);
    for (name, token, verdict) in [
        ("with another header", sign(r#"{ "kid":1, "alg":"HS256" }"#, &valid, SECRET), Accepted),
        ("after Bearer", format!("Bearer {root}"), Accepted),
        ("of another key", sign(HEADER, &valid, "another secret"), Refused),
        ("of another method", sign(r#"{"alg":"HS512"}"#, &valid, SECRET), Refused),
        ("of the method none", sign(r#"{"alg":"none"}"#, &valid, SECRET), Refused),
        ("without a signature", root[..=root.rfind('.').expect("a dot")].to_owned(), Refused),
        ("with padding", format!("{root}="), Refused),
    ] {
        check(name, &token, RANGE, verdict).await;
    }
    for (path, body, verdicts) in CALLS {
        for (at, verdict) in [revision - 1, revision + 1].into_iter().zip(verdicts) {
            let (name, token) = (claims("ann", at), sign(HEADER, &claims("ann", at), SECRET));
            check(&format!("{name} at {revision}"), &token, (path, body), *verdict).await;
        }
    }
    // One login is enough for several changes of users and roles, until it changes its password.
    for (path, body, verdict) in [
        ("auth/role/add", r#"{"name":"first"}"#, Accepted),
        ("auth/role/add", r#"{"name":"second"}"#, Accepted),
        ("auth/user/list", "{}", Accepted),
        (RANGE.0, RANGE.1, Refused),
        ("auth/user/changepw", r#"{"name":"root","password":"pw"}"#, Accepted),
        ("auth/role/add", r#"{"name":"third"}"#, OnlyEtcd),
    ] {
        check("of a script", &root, (path, body), verdict).await;
    }
}
