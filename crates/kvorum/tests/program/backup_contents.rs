//! Backups with unusual contents: on their way from etcd and back, and to other members.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::auth::{Permission, ROOT, Role, UserAddOptions};
use api::history::{GrantedLease, HistoryRow, StoredAuth};
use api::kv::KeyValue;
use api::{Bytes, Message as _};
use backup::{Import, Metadata};
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::auth_client::AuthClient;
use etcd_grpc::etcdserverpb::lease_client::LeaseClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use sim::random::Random;
use tonic::Request;

use crate::common::WAIT;
use crate::common::etcd::find_binary;
use crate::common::server::{self, Server};
use crate::common::wait::{check_deadline, until_ok};
use crate::follow::{replica, wait_until_loaded};
use crate::from_etcd::{run_by_etcd, run_line};

const OURS: &str = env!("CARGO_BIN_EXE_kvorum");
const NAMES: [&str; 7] = ["a", "B", "a b", "ab", "é", "\u{ffff}", "\u{10000}"];
const LEASES: [i64; 8] = [i64::MIN, -256, -5, -1, 1, 255, 256, i64::MAX];

/// `KVORUM_BACKUP_SEEDS=100` tries more seeds.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn random_contents_move_from_etcd_to_a_server_and_back() {
    let etcdutl = find_binary("ETCDUTL", "etcdutl");
    let seeds = std::env::var("KVORUM_BACKUP_SEEDS").map_or(3, |n| n.parse().expect("a number"));
    for seed in 0..seeds {
        eprintln!("seed {seed}");
        let new = || server::members(&["default"]).remove(0).with(&["--heartbeat-interval=10"]);
        let new = || new().with(&["--election-timeout=100"]);
        let mut random = Random::new(seed);
        let mut source = run_by_etcd(new());
        source.start_and_wait().await;
        Client::of(&source).await.change(&mut random).await;
        for (program, mut target) in [(Path::new(OURS), new()), (&etcdutl, run_by_etcd(new()))] {
            let file = Client::of(&source).await.save().await;
            restore(program, &file, &target);
            target.start();
            let (one, other) = (Client::of(&source).await, Client::of(&target).await);
            assert_eq!(one.answers().await, other.answers().await, "seed {seed}");
            assert!(contents(file) == contents(other.save().await), "seed {seed}: files differ");
            // In the end this shows that etcd can also change each bucket that we have written.
            other.change(&mut random).await;
            source = target;
        }
    }
}

/// The leaves of a server's backup have overflow pages, which etcd has to split and to merge.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn etcd_changes_and_compacts_a_backup_with_many_leaves() {
    let new = || server::members(&["default"]).remove(0);
    let (mut ours, mut etcd) = (new(), run_by_etcd(new()));
    ours.start_and_wait().await;
    let write = async |server: &Server, keys: Vec<usize>| {
        for keys in keys.chunks(100) {
            let put = |key: &usize| server::put(&format!("k{key}"), &"v".repeat(key * 7 % 3000));
            let success = keys.iter().map(put).map(pb::RequestOp::Put).collect();
            server.kv().txn(pb::TxnRequest { success, ..<_>::default() }).await.expect("put");
        }
    };
    write(&ours, (0..6000).collect()).await;
    restore(&find_binary("ETCDUTL", "etcdutl"), &Client::of(&ours).await.save().await, &etcd);
    etcd.start();
    let (one, other) = (Client::of(&ours).await, Client::of(&etcd).await);
    assert_eq!(one.answers().await, other.answers().await);
    for server in [&ours, &etcd] {
        write(server, (0..6000).filter(|key| key % 3 == 0 || *key < 2000).collect()).await;
        let put = server.kv().put(server::put("last", "")).await.expect("put").into_inner();
        let compaction = pb::CompactionRequest { revision: put.header.revision, physical: true };
        server.kv().compact(compaction).await.expect("compact");
    }
    assert_eq!(one.answers().await, other.answers().await);
    assert!(contents(one.save().await).0 == contents(other.save().await).0);
}

/// Each value, and the roles together, are larger than a frame.
#[tokio::test(flavor = "multi_thread")]
async fn what_no_frame_holds_reaches_a_new_member_and_a_replica() {
    let large = Bytes::from((0..=250).collect::<Vec<u8>>().repeat(70_000));
    assert!(large.len() > api::limits::FRAME_BYTES);
    let leases = LEASES.map(|id| GrantedLease::new(id, 9000)).into();
    let rows = || [Bytes::new(), large.clone(), "last".into()].into_iter().zip(2..).map(row);
    let file = backup_of(&Metadata { leases, ..<_>::default() }, rows);
    let mut first = server::members(&["default"]).remove(0);
    restore(Path::new(OURS), &file, &first);
    first.start_and_wait().await;
    let mut follower = replica(&first, &[]);
    follower.start_and_wait().await;
    wait_until_loaded(&follower).await;
    let expected = contents(Client::of(&first).await.save().await);
    assert!(expected.0 == rows().collect::<Vec<_>>());
    for server in [follower, add_member(&first).await] {
        assert!(contents(Client::of(&server).await.save().await) == expected);
    }

    let permission = Permission { key: large.clone(), ..<_>::default() };
    let roles = vec![Role { name: "large".into(), key_permission: vec![permission] }];
    let auth = StoredAuth { revision: 3, roles, ..<_>::default() };
    let file = backup_of(&Metadata { auth, ..<_>::default() }, || rows().take(1));
    let mut first = server::members(&["default"]).remove(0);
    restore(Path::new(OURS), &file, &first);
    first.start_and_wait().await;
    let second = add_member(&first).await;
    assert!(contents(Client::of(&second).await.save().await) == contents(file));
}

/// The row that creates a key with this value at this revision.
pub(crate) fn row((value, revision): (Bytes, i64)) -> HistoryRow {
    let (key, create_revision, mod_revision) = (format!("k{revision}").into(), revision, revision);
    let pair = KeyValue { key, value, create_revision, mod_revision, version: 1, lease: 0 };
    let key = [&revision.to_be_bytes()[..], b"_", &[0; 8]].concat().into();
    HistoryRow { key, value: pair.encode_to_vec().into() }
}

pub(crate) fn backup_of<R: Iterator<Item = HistoryRow>>(
    metadata: &Metadata,
    rows: impl Fn() -> R,
) -> Bytes {
    let mut file = Vec::new();
    let append = |bytes: &[u8]| {
        file.extend_from_slice(bytes);
        Ok(())
    };
    backup::write(metadata, || rows().map(Ok), append).expect("write a backup");
    file.into()
}

fn restore(program: &Path, file: &[u8], server: &Server) {
    restore_to(program, file, server, &server.data());
}

/// Restores a backup for a server, whose data directory this process reaches as `data`.
pub(crate) fn restore_to(program: &Path, file: &[u8], server: &Server, data: &Path) {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = dir.path().join("backup");
    fs::write(&path, file).expect("write the file");
    let (path, data) = (path.to_string_lossy(), data.to_string_lossy());
    let args = ["snapshot", "restore", &path, "--data-dir", &data];
    let cluster = ["--initial-cluster", server.cluster()];
    let peer = ["--initial-advertise-peer-urls", &server.peer_url()];
    let restored = crate::backup::utl(program, &[&args[..], &cluster, &peer].concat());
    assert!(restored.status.success(), "{restored:?}");
}

/// Adds a member, and waits until it has the data.
async fn add_member(first: &Server) -> Server {
    let mut second = server::joiner("second", &[first]);
    let add = format!("member add second --peer-urls {}", second.peer_url());
    run_line(Path::new(OURS), &first.address(), &add);
    second.start_and_wait().await;
    wait_until_loaded(&second).await;
    second
}

/// The contents of a backup: rows, compact revision, leases and users.
fn contents(file: Bytes) -> (Vec<HistoryRow>, i64, Vec<GrantedLease>, StoredAuth) {
    let import = Import::open(Arc::new(file)).expect("a backup");
    let rows = import.parts(true).flat_map(|rows| rows.expect("intact rows")).collect();
    let Metadata { compact_revision, leases, auth } = import.metadata().expect("intact pages");
    (rows, compact_revision, leases, auth)
}

/// A client that is logged in as root if that is needed.
struct Client<'a> {
    server: &'a Server,
    token: Option<String>,
}

impl<'a> Client<'a> {
    /// Waits until the server has a leader. Its status cannot tell, as that may need a login.
    async fn of(server: &'a Server) -> Self {
        let token = until_ok(async || {
            let (name, password) = (ROOT.into(), "secret".into());
            let login = pb::AuthenticateRequest { name, password, ..<_>::default() };
            match AuthClient::new(server.channel()).authenticate(login).await {
                Ok(answer) => Ok(Some(answer.into_inner().token)),
                Err(error) if error.message().contains("not enabled") => Ok(None),
                Err(error) => Err(format!("{error}: {}", server.printed())),
            }
        })
        .await;
        if token.is_none() {
            server.ready().await;
        }
        Self { server, token }
    }

    fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.parse().expect("a token is ASCII"));
        }
        request
    }

    async fn save(&self) -> Bytes {
        let mut maintenance = MaintenanceClient::new(self.server.channel());
        let stream = maintenance.snapshot(self.request(pb::SnapshotRequest {})).await;
        let (mut stream, mut file) = (stream.expect("start the snapshot").into_inner(), Vec::new());
        while let Some(part) = stream.message().await.expect("receive") {
            file.extend_from_slice(&part.blob);
        }
        file.into()
    }

    /// What the server says about its keys, history and leases. etcd looks each user and role up in
    /// its tree, which fails if that is not sorted.
    async fn answers(&self) -> Vec<String> {
        let channel = self.server.channel();
        let (mut auth, mut leases) =
            (AuthClient::new(channel.clone()), LeaseClient::new(channel.clone()));
        let hash = self.request(pb::HashKvRequest::default());
        let hash = MaintenanceClient::new(channel).hash_kv(hash).await.expect("hash").into_inner();
        let mut answers = vec![format!("{:?}", (hash.hash, hash.header.revision))];
        let all = pb::RangeRequest { range_end: "\0".into(), ..server::get("\0") };
        let mut kv = self.server.kv().max_decoding_message_size(usize::MAX);
        for pair in kv.range(self.request(all)).await.expect("range").into_inner().kvs {
            let digest = ring::digest::digest(&ring::digest::SHA256, &pair.value);
            answers.push(format!("{:?} {digest:?}", KeyValue { value: Bytes::new(), ..pair }));
        }
        let list = leases.lease_leases(self.request(pb::LeaseLeasesRequest {})).await;
        for lease in list.expect("list the leases").into_inner().leases {
            let request = self.request(pb::LeaseTimeToLiveRequest { id: lease.id, keys: true });
            let mut lease = leases.lease_time_to_live(request).await.expect("TTL").into_inner();
            lease.keys.sort();
            answers.push(format!("{:?}", (lease.id, lease.granted_ttl, lease.keys)));
        }
        for name in NAMES {
            let user = auth.user_get(self.request(pb::AuthUserGetRequest { name: name.into() }));
            let roles = user.await.ok().map(|user| user.into_inner().roles);
            let role = auth.role_get(self.request(pb::AuthRoleGetRequest { role: name.into() }));
            let permissions = role.await.ok().map(|role| role.into_inner().perm);
            answers.push(format!("{name} {roles:?} {permissions:?}"));
        }
        answers.push(format!("needs a login: {}", self.token.is_some()));
        answers.sort();
        answers
    }

    /// Makes random changes. Many are refused, such as a put with a lease that does not exist.
    async fn change(&self, random: &mut Random) {
        let (mut kv, mut leases) = (self.server.kv(), LeaseClient::new(self.server.channel()));
        let (started, mut ids, mut revision) = (Instant::now(), LEASES.to_vec(), 1);
        for _ in 0..random.between(50, 250) {
            let (id, key) = (pick(random, &ids), random_key(random));
            match random.between(0, 20) {
                0..4 => {
                    let id = if random.in_1000(500) { id } else { random.next_u64().cast_signed() };
                    let ttl = pick(random, &[600, 9000, api::limits::LEASE_SECONDS]);
                    ids.push(id);
                    drop(
                        leases.lease_grant(self.request(pb::LeaseGrantRequest::new(id, ttl))).await,
                    );
                }
                4 => drop(leases.lease_revoke(self.request(pb::LeaseRevokeRequest { id })).await),
                5..7 => {
                    let range_end =
                        if random.in_1000(300) { random_key(random) } else { "".into() };
                    let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
                    let deleted = kv.delete_range(self.request(delete)).await.expect("delete");
                    revision = deleted.into_inner().header.revision;
                }
                7 if random.in_1000(300) => {
                    let revision = (revision - pick(random, &[0, 0, 1, 20])).max(1);
                    let compact = pb::CompactionRequest { revision, physical: true };
                    drop(kv.compact(self.request(compact)).await);
                }
                _ => {
                    let lease = if random.in_1000(300) { id } else { 0 };
                    let put = |_| {
                        let most = pick(random, &[1, 1, 100, 100, 4200, 4200, 4200, 70_000]);
                        let value = vec![id as u8; random.between(0, most) as usize].into();
                        pb::PutRequest { key: random_key(random), value, lease, ..<_>::default() }
                    };
                    let success = (0..=key.len()).map(put).map(Into::into).collect();
                    drop(kv.txn(self.request(pb::TxnRequest { success, ..<_>::default() })).await);
                }
            }
            check_deadline(started, WAIT, format!("the changes hang: {}", self.server.printed()));
        }
        self.change_users(random).await;
        // A backup of etcd has only what its backend has committed, which it does every 100 ms.
        tokio::time::sleep(Duration::from_millis(150)).await;
        kv.range(Client::of(self.server).await.request(server::get("a"))).await.expect("it serves");
    }

    async fn change_users(&self, random: &mut Random) {
        let mut auth = AuthClient::new(self.server.channel());
        for _ in 0..random.between(0, 60) {
            let (name, role) = (pick(random, &NAMES).to_owned(), pick(random, &NAMES).to_owned());
            match random.between(0, 10) {
                0..2 => {
                    let no_password = random.in_1000(300);
                    let options = random.in_1000(700).then_some(UserAddOptions { no_password });
                    let password = if no_password { "" } else { "pw" }.into();
                    let add = pb::AuthUserAddRequest { name, password, options, ..<_>::default() };
                    drop(auth.user_add(self.request(add)).await);
                }
                2..4 => drop(auth.role_add(self.request(pb::AuthRoleAddRequest { name })).await),
                4..6 => {
                    let grant = pb::AuthUserGrantRoleRequest { user: name, role };
                    drop(auth.user_grant_role(self.request(grant)).await);
                }
                6..8 => {
                    let (perm_type, key) = (pick(random, &[0, 1, 2]), random_key(random));
                    let range_end = pick(random, &["", "\0", "z"]).into();
                    let perm = Some(Permission { perm_type, key, range_end });
                    let grant = pb::AuthRoleGrantPermissionRequest { name, perm };
                    drop(auth.role_grant_permission(self.request(grant)).await);
                }
                8 => drop(auth.user_delete(self.request(pb::AuthUserDeleteRequest { name })).await),
                _ => drop(auth.role_delete(self.request(pb::AuthRoleDeleteRequest { role })).await),
            }
        }
        if self.token.is_none() && random.in_1000(400) {
            for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
                run_line(Path::new(OURS), &self.server.address(), line);
            }
        }
    }
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.between(0, choices.len() as u64) as usize]
}

fn random_key(random: &mut Random) -> Bytes {
    (0..random.between(1, 4)).map(|_| pick(random, &[0, b'/', b'a', b't', 0x80, 0xff])).collect()
}
