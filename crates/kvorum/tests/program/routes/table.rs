//! Who may use which route. `docs/security.md` says the same in words.

/// What a call needs while authentication is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Anyone,
    Login,
    /// The permission for the keys under `team/`.
    Keys,
    Root,
    Nobody,
}

/// A call by its method's name, a request in JSON, and the error that an admitted caller gets, if
/// any. The requests leave users, roles and members as they are.
pub(super) type Row = (&'static str, Level, &'static str, &'static str);

use Level::{Anyone, Keys, Login, Nobody, Root};

/// The key `team/a`.
const KEY: &str = r#"{"key":"dGVhbS9h"}"#;
/// The election or lock `team/e`, with the lease that the test has granted.
const NAME: &str = r#"{"name":"dGVhbS9l","lease":7}"#;
const LEADER: &str = r#"{"leader":{"name":"dGVhbS9l","key":"dGVhbS9lLzc=","rev":1,"lease":7}}"#;
const NO_USER: &str = "user name not found";
const NO_ROLE: &str = "role name not found";
const NO_MEMBER: &str = "member not found";

pub(super) const CALLS: &[Row] = &[
    ("Put", Keys, KEY, ""),
    ("Range", Keys, KEY, ""),
    ("RangeStream", Keys, KEY, ""),
    ("RangePart", Keys, KEY, ""),
    ("DeleteRange", Keys, KEY, ""),
    ("Txn", Keys, r#"{"failure":[{"request_txn":{"compare":[{"key":"dGVhbS9h"}]}}]}"#, ""),
    ("Compact", Root, r#"{"revision":1000000}"#, "future revision"),
    ("Watch", Keys, r#"{"create_request":{"key":"dGVhbS9h"}}"#, ""),
    ("Lock", Keys, r#"{"name":"dGVhbS9s","lease":7}"#, ""),
    ("Unlock", Keys, KEY, ""),
    ("Campaign", Keys, NAME, ""),
    ("Leader", Keys, NAME, ""),
    ("Observe", Keys, NAME, ""),
    ("Proclaim", Keys, LEADER, "not leader"),
    ("Resign", Keys, LEADER, ""),
    ("LeaseGrant", Login, r#"{"ID":7,"TTL":3600}"#, "lease already exists"),
    ("LeaseRevoke", Login, r#"{"ID":9}"#, "lease not found"),
    ("LeaseKeepAlive", Keys, r#"{"ID":7}"#, ""),
    ("LeaseTimeToLive", Keys, r#"{"ID":7,"keys":true}"#, ""),
    ("LeaseLeases", Keys, "{}", ""),
    ("MemberList", Login, "{}", ""),
    ("MemberAdd", Root, r#"{"peerURLs":["none"]}"#, "URLs are invalid"),
    ("MemberRemove", Root, r#"{"ID":1}"#, NO_MEMBER),
    ("MemberUpdate", Root, r#"{"ID":1,"peerURLs":["http://127.0.0.1:1"]}"#, NO_MEMBER),
    ("MemberPromote", Root, r#"{"ID":1}"#, NO_MEMBER),
    ("Status", Login, "{}", ""),
    ("Alarm", Root, r#"{"action":"DEACTIVATE","alarm":"NOSPACE"}"#, ""),
    ("Defragment", Root, "{}", ""),
    ("Hash", Root, "{}", ""),
    ("HashKV", Root, "{}", ""),
    ("Snapshot", Root, "{}", ""),
    ("HistoryPart", Root, "", ""),
    ("ArchiveRange", Root, "", "archive"),
    ("AskMember", Root, "", "do not pass this request on"),
    ("MoveLeader", Root, r#"{"targetID":1}"#, "bad leader transferee"),
    ("Downgrade", Root, r#"{"action":"CANCEL"}"#, ""),
    ("Finish", Root, "", "follow"),
    ("Verify", Root, "", "follow"),
    ("Follow", Nobody, "", ""),
    ("Authenticate", Anyone, r#"{"name":"ann","password":"pw"}"#, ""),
    ("AuthStatus", Anyone, "{}", ""),
    ("AuthEnable", Root, "{}", ""),
    ("AuthDisable", Root, "{}", ""),
    ("UserAdd", Root, r#"{"name":"ann","password":"x"}"#, "user name already exists"),
    ("UserGet", Root, r#"{"name":"x"}"#, NO_USER),
    ("UserList", Root, "{}", ""),
    ("UserDelete", Root, r#"{"name":"x"}"#, NO_USER),
    ("UserChangePassword", Root, r#"{"name":"x","password":"x"}"#, NO_USER),
    ("UserGrantRole", Root, r#"{"user":"x","role":"root"}"#, NO_USER),
    ("UserRevokeRole", Root, r#"{"name":"x","role":"root"}"#, NO_USER),
    ("RoleAdd", Root, r#"{"name":"team"}"#, "role name already exists"),
    ("RoleGet", Root, r#"{"role":"x"}"#, NO_ROLE),
    ("RoleList", Root, "{}", ""),
    ("RoleDelete", Root, r#"{"role":"x"}"#, NO_ROLE),
    ("RoleGrantPermission", Root, r#"{"name":"x","perm":{"key":"YQ=="}}"#, NO_ROLE),
    ("RoleRevokePermission", Root, r#"{"role":"x","key":"YQ=="}"#, NO_ROLE),
];

/// The calls that `grpc-proxy` forwards for nobody.
pub(super) const NOT_PROXIED: [&str; 4] = ["RangeStream", "Snapshot", "Finish", "Verify"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Port {
    Client,
    Metrics,
    Peer,
    Proxy,
    Hub,
    PublicHub,
}

use Port::{Client, Hub, Metrics, Peer, Proxy, PublicHub};

const PROBES: &[Port] = &[Client, Metrics, Proxy, Hub];
const API: &[Port] = &[Client, Proxy, Hub];

/// The routes of HTTP: the pattern as the source has it, a path, the status of a GET, and the ports
/// that serve it. None needs a login. Those of WebSockets answer 400, and the gateway's 501.
pub(super) const PATHS: &[(&str, &str, u16, &[Port])] = &[
    ("/health", "/health", 200, PROBES),
    ("/livez", "/livez", 200, PROBES),
    ("/livez/{check}", "/livez/serializable_read", 200, PROBES),
    ("/readyz", "/readyz?exclude=data_corruption&exclude=non_learner", 200, PROBES),
    ("/readyz/{check}", "/readyz/linearizable_read", 200, PROBES),
    ("/debug/vars", "/debug/vars", 200, PROBES),
    ("/proxy/health", "/proxy/health", 200, &[Proxy]),
    ("/version", "/version", 200, &[Client, Metrics, Peer, Proxy, Hub]),
    ("/metrics", "/metrics", 200, &[Client, Metrics]),
    ("/members", "/members", 200, &[Peer]),
    ("/build.json", "/build.json", 200, &[Hub, PublicHub]),
    ("/relay", "/relay", 400, &[Client, Peer, Hub, PublicHub]),
    ("RELAY_PATH", "/relay", 400, &[Client, Peer, Hub, PublicHub]),
    ("PEER_PATH", "/peer", 400, &[Peer]),
    // Only a test cluster has faults, on a port of their own.
    ("FAULTS_PATH", "/faults", 405, &[]),
    // Only `kvorum test` makes clusters, on a port of their own and below a secret path.
    ("&path", "/clusters-0", 405, &[]),
    (r#"&format!("{path}/{{id}}")"#, "/clusters-0/1", 405, &[]),
    ("/v3/{*call}", "/v3/kv/range", 501, &[Client, Proxy, Hub, PublicHub]),
    ("/v3beta/{*call}", "/v3beta/kv/range", 501, &[Client, Proxy, Hub, PublicHub]),
    ("/grpc.health.v1.Health/{rpc}", "/grpc.health.v1.Health/Check", 400, API),
];

/// The relays that admit members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relay {
    ClientPort,
    PeerPort,
    Hub,
    PublicHub,
}

/// Who registers at `/relay` as a member without being one. None of them is accepted by a member,
/// reads a frame or gets a client's request, at any relay.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stranger {
    /// Gives a member's name and ids, and encrypts nothing.
    HasNoKey,
    /// Has a key of its own, and gives a member's name and ids, or new ones.
    HasAnotherKey,
    /// Has the key of a removed guest, and gives that one's name, a member's, or a new one.
    WasRemoved,
    /// Repeats all frames of a member, and gives its public key and its nonces.
    HasSeenAllTraffic,
}

pub(super) const STRANGERS: [Stranger; 4] = [
    Stranger::HasNoKey,
    Stranger::HasAnotherKey,
    Stranger::WasRemoved,
    Stranger::HasSeenAllTraffic,
];
