//! The settings of the cluster, and the configuration of its nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use api::identity::Incarnation;
use api::limits::VOTERS;
use faults::{Failover, User, member_name};
use node::{Config, Entropy, Hosting, Logins, StorageLimits, Timing, Urls};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

const MEMBERS: usize = 3;
const FAILOVER_TIMEOUT_MAX_MS: u128 = 60_000;
/// etcd's bounds for an election timeout: in milliseconds, and in heartbeats.
const ELECTION_MAX_MS: u64 = 50_000;
const ELECTION_MIN_HEARTBEATS: u64 = 5;
/// bcrypt's least cost. The passwords of a test are no secrets, and logins should not slow it down.
const BCRYPT_COST: u32 = 4;

pub(crate) struct Settings {
    pub(crate) members: usize,
    /// The TCP port of the first member, if it is fixed.
    pub(crate) port: Option<u16>,
    pub(crate) timing: Timing,
    pub(crate) failover: Failover,
    pub(crate) users: Vec<User>,
    pub(crate) random: Random,
}

/// The JSON of a start. It is that of the route `KVORUM_CLUSTERS`, whose TLS is the host's matter.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Wanted {
    members: Option<usize>,
    port: Option<u16>,
    flags: BTreeMap<String, String>,
    users: Vec<User>,
    quick_failover: bool,
    failover_timeout: Option<String>,
}

/// Random bytes: the hashes of the host's seed with a counter.
#[derive(Clone)]
pub(crate) struct Random(Arc<([u8; 32], AtomicU64)>);

impl Settings {
    /// Parses a seed, and the JSON after it.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let (seed, json) = bytes.split_first_chunk().ok_or("a start needs a seed of 32 bytes")?;
        let wanted: Wanted =
            serde_json::from_slice(json).map_err(|error| format!("wrong settings: {error}"))?;
        let members = wanted.members.unwrap_or(MEMBERS);
        if !(1..=VOTERS).contains(&members) {
            return Err(format!("a cluster has 1 to {VOTERS} members, not {members}"));
        }
        let port = wanted.port.filter(|port| *port != 0);
        if let Some(port) = port.filter(|port| port.checked_add(members as u16 - 1).is_none()) {
            return Err(format!("there are no {members} ports from {port} on; choose a lower one"));
        }
        let (timing, failover) = (wanted.timing()?, wanted.failover()?);
        let random = Random(Arc::new((*seed, AtomicU64::new(0))));
        Ok(Self { members, port, timing, failover, users: wanted.users, random })
    }

    /// The configuration for a new boot of a member. `urls` are those for clients.
    pub(crate) fn config(&self, member: usize, urls: &[String]) -> Config {
        let urls_of = |(member, url): (usize, &String)| {
            // The members have no sockets between them, so these URLs lead nowhere.
            let peer = vec![format!("http://{}.invalid:2380", member_name(member))];
            (member_name(member), Urls { peer, client: vec![url.clone()] })
        };
        let random = self.random.clone();
        Config {
            cluster: "default".into(),
            token: node::DEFAULT_TOKEN.into(),
            cluster_key: None,
            name: member_name(member),
            shown_name: String::new(),
            initial: (0..self.members).map(member_name).collect(),
            learners: Vec::new(),
            membership: <_>::default(),
            incarnation: Incarnation(random.number()),
            nonce: random.number() as u64,
            seed: random.number() as u64,
            level: node::LEVEL,
            build: String::new(),
            urls: urls.iter().enumerate().map(urls_of).collect(),
            logins: Logins { bcrypt_cost: BCRYPT_COST, ..Logins::new(random.number()) },
            timing: self.timing,
            limits: StorageLimits::WORKER,
            hosting: Hosting { voids_earlier_logins: true, ..Hosting::default() },
            entropy: Entropy::new(move || random.bytes()),
        }
    }
}

impl Wanted {
    fn timing(&self) -> Result<Timing, String> {
        let mut timing = Timing::default();
        for (flag, value) in &self.flags {
            let flag = flag.trim_start_matches('-');
            let field = match flag {
                "election-timeout" => &mut timing.election_ms,
                "heartbeat-interval" => &mut timing.heartbeat_ms,
                _ => {
                    return Err(format!(
                        "the flag --{flag} needs the real server: run the tests with `kvorum test \
                         -- COMMAND`. Members in WebAssembly have only --election-timeout and \
                         --heartbeat-interval"
                    ));
                }
            };
            let ms = value.parse().ok().filter(|ms| (1..=ELECTION_MAX_MS).contains(ms));
            *field = ms.ok_or_else(|| {
                format!("--{flag} takes 1 to {ELECTION_MAX_MS} milliseconds, not {value:?}")
            })?;
        }
        if timing.election_ms < ELECTION_MIN_HEARTBEATS * timing.heartbeat_ms {
            return Err(format!(
                "--election-timeout must be at least {ELECTION_MIN_HEARTBEATS} times \
                 --heartbeat-interval, which is {} ms",
                timing.heartbeat_ms
            ));
        }
        Ok(timing)
    }

    fn failover(&self) -> Result<Failover, String> {
        match (&self.failover_timeout, self.quick_failover) {
            (None, false) => Ok(Failover::LikeEtcd),
            (None, true) => Ok(Failover::Quick),
            (Some(_), true) => Err("give quick_failover or failover_timeout, not both".into()),
            (Some(text), false) => match units::duration::parse_duration(text) {
                Ok(time) if time.as_millis() <= FAILOVER_TIMEOUT_MAX_MS => {
                    Ok(Failover::TimeoutMs(time.as_millis() as u64))
                }
                Ok(_) => Err("the timeout of a failover is 60s at most".into()),
                Err(why) => Err(format!("failover_timeout: {why}")),
            },
        }
    }
}

impl Random {
    pub(crate) fn number(&self) -> u128 {
        u128::from_le_bytes(self.bytes().as_chunks().0[0])
    }

    fn bytes(&self) -> [u8; 32] {
        let (seed, count) = &*self.0;
        let count = count.fetch_add(1, Ordering::Relaxed);
        Sha256::new().chain_update(seed).chain_update(count.to_le_bytes()).finalize().into()
    }
}
