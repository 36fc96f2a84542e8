//! A sketch of the page, with just what lessons can see of it: members, keys, the terminal's files
//! and the model of Kubernetes. Everything happens at once. The page's own [`Observations`] get the
//! requests and their answers.

use std::collections::BTreeMap;

use api::Error;
use api::kv::{
    CompactionRequest, Compare, CompareResult, DeleteRangeRequest, DeleteRangeResponse, KeyValue,
    PutRequest, RangeRequest, RangeResponse, TargetUnion, TxnRequest, TxnResponse,
};
use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use api::session::Response;
use api::watch::{Event, EventType, WatchCreateRequest};
use kvorum_web::cluster::rules::live;
use kvorum_web::cluster::rules::scene::{Fault, FaultKind, Member, ProcessState, Role, Scene};
use kvorum_web::learn::rules::lesson::Facts;
use kvorum_web::learn::rules::observations::{JobId, Observations};
use kvorum_web::learn::rules::request_kind;

use crate::World;

const DEPLOYMENTS: &str = "/registry/deployments/default/";

#[derive(Clone, Default)]
struct Store {
    /// The value of a Deployment is its number of pods.
    keys: BTreeMap<String, KeyValue>,
    /// The keys at each revision with a change.
    history: BTreeMap<i64, BTreeMap<String, KeyValue>>,
    revision: i64,
    compacted: i64,
}

#[derive(Default)]
pub(crate) struct Page {
    scene: Scene,
    store: Store,
    /// What the API server still has of the time before a restore.
    stale_cache: Option<Store>,
    /// Backups and restored directories.
    files: BTreeMap<String, Store>,
    last_restored: String,
    listed: Vec<String>,
    counts: Facts,
    observations: Observations,
    followed: Vec<String>,
    /// The member to which requests go.
    server: String,
    /// The running commands, the oldest first, each with the name of its lock if it has one.
    jobs: Vec<(JobId, Option<String>)>,
    last_job: JobId,
}

impl World for Page {
    const SEEDS: u64 = 25;
    const ACTIONS: &[&str] = &[
        "crash leader",
        "crash follower",
        "freeze follower",
        "cut leader",
        "slow follower",
        "restart",
        "mend",
        "remove",
        "add",
        "wipe",
        "rm",
        "compact",
        "start etcd",
        "restart API server",
        "stop first",
        "stop all",
    ];
    const MOVES: &[&str] = &[
        "try",
        "crash follower",
        "crash leader",
        "freeze leader",
        "cut follower",
        "cut leader",
        "crash leader; crash follower",
        "freeze follower; freeze follower",
        "slow follower",
        "mend",
        "restart one",
        "restart",
        "replay",
        "expire",
        "remove",
        "add",
        "promote",
        "start etcd",
        "try; start etcd",
        "try; try",
        "try; crash server",
        "try; try; stop first",
        "txn counter 2 counter",
        "restart; try",
        "restart API server; try",
    ];

    fn act(&mut self, action: &str) -> bool {
        let has_worked = self.operate(action) || self.run(action).is_some();
        self.settle();
        has_worked
    }

    fn heal(&mut self, resets_files: bool) {
        let member = |name: &str| Member { name: name.into(), ..Member::default() };
        self.scene = Scene { members: ["1", "2", "3"].map(member).into(), ..Scene::default() };
        self.files.retain(|path, _| !resets_files || !path.starts_with("/var/lib"));
        self.relist();
        self.settle();
    }

    fn follow(&mut self, keys: &[String]) {
        self.followed = keys.into();
        self.observations.follow(keys);
    }

    fn arrange(&mut self, cluster: &str) {
        let actions: &[&str] = match cluster {
            "" => &[],
            "leader down" => &["crash leader"],
            "follower down" => &["crash follower"],
            "no majority" => &["crash follower", "crash leader"],
            "follower cut off" => &["cut follower"],
            "slow link" => &["slow follower"],
            _ => panic!("`{cluster}` is not a fault"),
        };
        actions.iter().for_each(|action| assert!(self.act(action)));
    }

    fn facts(&self) -> Facts {
        let mut facts = live::facts(&self.scene);
        facts.extend(&self.counts);
        self.observations.add_to(&mut facts);
        facts.set("serving member", &self.server);
        let learners = self.scene.members.iter().filter(|one| one.role == Role::Learner).count();
        if self.has_majority() {
            facts.set("learners", learners);
            facts.set("voters", self.scene.members.len() - learners);
        }
        facts.set("controller manager", if self.has_majority() { "leads" } else { "lost" });
        facts.set("cache", if self.stale_cache.is_some() { "stale" } else { "right" });
        for (name, pair) in self.deployments() {
            facts.set(format!("pods of {name}"), String::from_utf8_lossy(&pair.value));
            facts.set(format!("names of {name}"), pair.mod_revision);
            facts.set(format!("pod of {name}"), name);
            facts.set(format!("address of {name}"), name);
        }
        self.listed.iter().for_each(|name| facts.set(format!("listed {name}"), "yes"));
        facts
    }
}

impl Page {
    fn has_majority(&self) -> bool {
        live::facts(&self.scene).get("majority") == "yes"
    }

    /// The Deployments that the API server knows.
    fn deployments(&self) -> impl Iterator<Item = (&str, &KeyValue)> {
        let keys = self.stale_cache.as_ref().unwrap_or(&self.store).keys.iter();
        keys.filter_map(|(key, pair)| Some((key.strip_prefix(DEPLOYMENTS)?, pair)))
    }

    fn relist(&mut self) {
        self.stale_cache = None;
        self.counts.count("API server lists");
    }

    /// Elects a leader if there can be one, and lets the members that reach it catch up.
    fn settle(&mut self) {
        let (scene, has_majority) = (self.scene.clone(), self.has_majority());
        let is_up = |one: &Member| one.process_state == ProcessState::Up;
        let is_linked = |a: &Member, b: &Member| {
            a.name != b.name && is_up(b) && scene.fault(&a.name, &b.name) != Some(FaultKind::Cut)
        };
        let works = |one: &&Member| {
            has_majority && is_up(one) && scene.members.iter().any(|other| is_linked(one, other))
        };
        let voters = || scene.members.iter().filter(works).filter(|one| one.role != Role::Learner);
        let leader = voters().find(|one| one.role == Role::Leader).or(voters().next());
        if !voters().any(|one| one.name == self.server) {
            self.server = voters().next_back().map(|one| one.name.clone()).unwrap_or_default();
        }
        for member in self.scene.members.iter_mut() {
            if member.role != Role::Learner {
                let leads = leader.is_some_and(|leader| leader.name == member.name);
                member.role = if leads { Role::Leader } else { Role::Follower };
            }
            if works(&&*member) {
                member.revision = self.store.revision;
            }
        }
    }

    /// Presses buttons of the page. False if there is no such action, or nothing to apply it to.
    fn operate(&mut self, action: &str) -> bool {
        let (verb, whom) = action.split_once(' ').unwrap_or((action, ""));
        let has_majority = self.has_majority();
        let Scene { members, faults, .. } = &mut self.scene;
        let role = if whom == "leader" { Role::Leader } else { Role::Follower };
        let is_up = |one: &Member| one.process_state == ProcessState::Up;
        let is_meant = |one: &Member| match whom {
            "server" => one.name == self.server,
            _ => one.role == role && is_up(one),
        };
        let chosen = members.iter().position(is_meant);
        let stopped = members.iter_mut().filter(|one| !is_up(one));
        match (verb, chosen) {
            ("restart", _) if whom == "API server" => {
                self.counts.count("API server restarts");
                self.relist();
            }
            ("restart", _) => {
                let count = if whom == "one" { 1 } else { usize::MAX };
                stopped.take(count).for_each(|one| one.process_state = ProcessState::Up);
            }
            ("crash", Some(index)) => members[index].process_state = ProcessState::Down,
            ("freeze", Some(index)) => members[index].process_state = ProcessState::Frozen,
            ("move", Some(index)) => {
                members[index].role = Role::Follower;
                members[(index + 1) % 3].role = Role::Leader;
            }
            ("slow", _) if whom == "followers" => {
                faults.push(Fault { between: ("2".into(), "3".into()), kind: FaultKind::Slow });
            }
            ("cut" | "slow", Some(index)) => {
                let (kind, count) =
                    if verb == "cut" { (FaultKind::Cut, usize::MAX) } else { (FaultKind::Slow, 1) };
                let own = &members[index].name;
                let others = members.iter().filter(|other| other.name != *own).take(count);
                let link = |other: &Member| (own.clone(), other.name.clone());
                faults.extend(others.map(|other| Fault { between: link(other), kind }));
            }
            ("mend", _) => faults.clear(),
            ("remove", Some(index)) if whom == "leader" => drop(members.remove(index)),
            ("remove", _) if has_majority => members.retain(is_up),
            ("add", _) if has_majority => {
                let name = format!("new {}", members.len());
                // Nothing starts a member that etcdctl has added.
                let (role, process_state) = match whom {
                    "voter" => (Role::Follower, ProcessState::Down),
                    _ => (Role::Learner, ProcessState::Up),
                };
                members.push(Member { name, role, process_state, ..Member::default() });
            }
            ("promote", _) if has_majority => {
                let learners = members.iter_mut().filter(|one| one.role == Role::Learner);
                learners.for_each(|one| one.role = Role::Follower);
            }
            ("replay", _) => self.counts.count("replays"),
            ("expire" | "wipe", _) => {
                for (key, pair) in self.store.keys.clone() {
                    if verb == "wipe" || pair.lease != 0 {
                        self.delete(&key, true);
                    }
                }
            }
            ("stop", _) => self.stop(whom),
            ("compact", _) => self.store.compacted = self.store.revision,
            ("rm", _) => self.files.clear(),
            ("start", _) => return self.start_etcd().is_some(),
            _ => return false,
        }
        true
    }

    fn start_etcd(&mut self) -> Option<()> {
        let restored = self.files.get(&std::mem::take(&mut self.last_restored))?.clone();
        let old = std::mem::replace(&mut self.store, restored);
        let cache = self.stale_cache.take().unwrap_or(old);
        let lists = self.counts.get("API server lists").to_owned();
        self.heal(false);
        if self.store.compacted <= cache.revision {
            self.counts.set("API server lists", lists);
            self.stale_cache = Some(cache);
        }
        self.counts.count("cluster restores");
        self.observations.set_cluster(self.counts.get("cluster restores"));
        for key in &self.followed {
            self.observations.set_key(key, self.store.keys.get(key).cloned());
        }
        Some(())
    }

    fn start_job(&mut self, lock: Option<&str>) -> JobId {
        self.last_job += 1;
        self.jobs.push((self.last_job, lock.map(Into::into)));
        self.last_job
    }

    /// Stops the `first` command, the `last`, or `all`.
    fn stop(&mut self, which: &str) {
        let count = self.jobs.len();
        let range = match which {
            "first" => 0..count.min(1),
            "last" => count.saturating_sub(1)..count,
            _ => 0..count,
        };
        self.jobs.drain(range).for_each(|(job, _)| self.observations.end(job));
        self.pass_locks();
    }

    /// Lets the oldest client of each lock read its key, as `etcdctl lock` does once it has it.
    fn pass_locks(&mut self) {
        for (job, lock) in &self.jobs {
            let is_first = self.jobs.iter().all(|(other, its)| other >= job || its != lock);
            if let Some(name) = lock.as_ref().filter(|_| is_first) {
                let read = RangeRequest { key: format!("{name}/{job:x}").into(), ..<_>::default() };
                self.observations.sent(*job, &read.into());
            }
        }
    }

    /// Reads a key at a revision, which is 0 for the newest, or from one member's own copy.
    fn get(&mut self, key: &str, revision: i64, member: Option<&str>) -> &'static str {
        let own = self.scene.members.iter().find(|one| Some(&*one.name) == member);
        let newest = own.map_or(self.store.revision, |one| one.revision);
        let keys = self.store.history.range(..=if revision > 0 { revision } else { newest });
        let kvs = keys.last().and_then(|(_, keys)| keys.get(key)).cloned().into_iter().collect();
        let result = match revision {
            1.. if revision < self.store.compacted => Err(Error::Compacted),
            _ if revision > newest => Err(Error::FutureRev),
            _ => Ok(Response::Range(RangeResponse { kvs, ..<_>::default() })),
        };
        let (key, serializable) = (key.to_owned().into(), member.is_some());
        let request = RangeRequest { key, revision, serializable, ..<_>::default() }.into();
        self.observations.answered(&request, &result);
        request_kind::counter(request_kind::name(&request), &result)
    }

    /// Puts 3 into a key, if another has a value. `nothing` and `-` stand for no key and no value.
    fn transaction(&mut self, compared: &str, value: &str, key: &str) -> &'static str {
        let operand = TargetUnion::Value(value.to_owned().into());
        let compare = Compare::new(compared.to_owned(), CompareResult::Equal, operand);
        let compare = Vec::from_iter((compared != "nothing").then_some(compare));
        let success = vec![PutRequest { key: key.to_owned().into(), ..<_>::default() }.into()];
        let succeeded = self.store.keys.get(compared).map_or(value == "-", |it| it.value == value);
        let request = TxnRequest { compare, success, failure: Vec::new() }.into();
        let result = Ok(Response::Txn(TxnResponse { succeeded, ..<_>::default() }));
        if succeeded {
            self.put(key, "3", false);
        }
        self.observations.answered(&request, &result);
        request_kind::counter("transactions", &result)
    }

    /// Runs a line of the terminal. `None` if it fails.
    fn run(&mut self, line: &str) -> Option<()> {
        let flag = |name: &str| line.split_once(name)?.1[1..].split(' ').next();
        let is_word = |word: &&str| {
            !word.starts_with('-') && !word.contains('=') && !["sudo", "etcdctl"].contains(word)
        };
        let words = Vec::from_iter(line.split(' ').filter(is_word));
        let fact = match *words {
            ["watch", key] => {
                let has_prefix = line.ends_with("--prefix");
                let range_end =
                    if has_prefix { api::prefix_end(key.as_bytes()) } else { "".into() };
                let watch =
                    WatchCreateRequest { key: key.to_owned().into(), range_end, ..<_>::default() };
                let job = self.start_job(None);
                self.observations.watch(job, &watch);
                return Some(());
            }
            ["grep" | "kvorum", ..] | ["kubectl", "version"] => return Some(()),
            ["curl", name] => self.deployments().find(|one| one.0 == name).map(|_| "curls")?,
            ["etcdutl", "snapshot", "restore", file, directory, ..] => {
                let mut store = self.files.get(file)?.clone();
                if self.files.contains_key(directory) {
                    return None;
                } else if let Some(bump) = flag("--bump-revision") {
                    store.revision += bump.parse::<i64>().unwrap();
                    store.compacted = store.revision;
                    self.counts.count("bumped restores");
                }
                self.files.insert(directory.into(), store);
                self.last_restored = directory.into();
                "restores"
            }
            ["get", key] if line.ends_with("--consistency=s") => {
                let member = flag("member:/").map_or(self.server.clone(), Into::into);
                self.get(key, 0, Some(&member))
            }
            ["put", ..] if line.ends_with("--lease=0") => "failed writes",
            _ if self.has_majority() => return self.request(&words, flag),
            ["kubectl", "get", "/readyz"] => "failed health checks",
            ["endpoint", "health"] => "failed health checks of etcd",
            ["kubectl", ..] => "kubectl timeouts",
            ["put" | "del" | "txn", ..] => "failed writes",
            ["get", _] => "failed gets",
            _ => return None,
        };
        self.counts.count(fact);
        Some(())
    }

    /// Runs a command that needs a majority, and has one.
    fn request<'a>(
        &mut self,
        words: &[&str],
        flag: impl Fn(&str) -> Option<&'a str>,
    ) -> Option<()> {
        let key = |name: &str| format!("{DEPLOYMENTS}{name}");
        let value = |key: &str| self.store.keys.get(key).map(|pair| pair.value.to_vec());
        let fact = match *words {
            ["put", key, value] => self.put(key, value, flag("--lease").is_some()),
            ["del", pod] if let Some(name) = pod.strip_prefix("/registry/pods/default/") => {
                self.put(&key(name), str::from_utf8(&value(&key(name))?).unwrap(), false);
                self.deleted(1)
            }
            ["del", "door/"] => {
                self.stop("all");
                "deletes"
            }
            ["del", key] => {
                let count = i64::from(value(key).is_some());
                self.delete(key, false);
                self.deleted(count)
            }
            ["txn"] => self.transaction("counter", "2", "counter"),
            ["txn", compared, key] => self.transaction(compared, "-", key),
            ["txn", compared, value, key] => self.transaction(compared, value, key),
            ["lease", "grant", _] => {
                let answer = Response::LeaseGrant(LeaseGrantResponse { id: 1, ..<_>::default() });
                self.observations.answered(&LeaseGrantRequest::new(0, 20).into(), &Ok(answer));
                "leases"
            }
            ["lock", name] => {
                let job = self.start_job(Some(name));
                let (key, lease) = (format!("{name}/{job:x}").into(), job.into());
                self.observations.sent(job, &PutRequest { key, lease, ..<_>::default() }.into());
                self.pass_locks();
                "leases"
            }
            ["compaction", revision] => {
                let revision = revision.parse().ok().filter(|r| *r > self.store.compacted)?;
                self.store.compacted = revision;
                let request = CompactionRequest { revision, physical: false }.into();
                self.observations.answered(&request, &Ok(Response::Compact(<_>::default())));
                "compactions"
            }
            ["get", key] => self.get(key, flag("--rev").unwrap_or("0").parse().ok()?, None),
            ["endpoint", _] | ["kubectl", "get", "/readyz"] => "gets",
            ["snapshot", "save", file] => {
                self.files.insert(file.into(), self.store.clone());
                flag("--cert").iter().for_each(|_| self.counts.count("backups with certificates"));
                "backups"
            }
            ["kubectl", verb @ ("create" | "scale"), _, name] => {
                (value(&key(name)).is_some() == (verb == "scale")).then_some(())?;
                self.put(&key(name), flag("--replicas").unwrap_or("1"), false)
            }
            ["kubectl", "delete", _, name] => self.delete(&key(name), false),
            ["kubectl", "get", "deployment", name, ..] => {
                self.counts.count(&format!("gets of deployment {name}"));
                "gets of deployments"
            }
            ["kubectl", "get", "deployments"] => {
                self.listed = self.deployments().map(|(name, _)| name.into()).collect();
                "lists of deployments"
            }
            ["kubectl", "get", "pods"] => "lists of pods",
            ["kubectl", "get", "leases"] => "lists of leases",
            ["kubectl", "get", "leases", "kube-system"] => "lists with leases",
            ["curl", ..] | ["crash" | "freeze" | "cut" | "slow" | "start", ..] => return None,
            _ => panic!("the sketch of the page lacks the command {words:?}"),
        };
        self.counts.count(fact);
        Some(())
    }

    fn put(&mut self, key: &str, value: &str, has_lease: bool) -> &'static str {
        self.store.revision += 1;
        let revision = self.store.revision;
        let key_bytes = key.to_owned().into();
        let new = KeyValue { key: key_bytes, create_revision: revision, ..KeyValue::default() };
        let pair = self.store.keys.entry(key.into()).or_insert(new);
        (pair.value, pair.lease) = (value.to_owned().into(), has_lease.into());
        (pair.mod_revision, pair.version) = (revision, pair.version + 1);
        let event = Event { kv: pair.clone(), ..Event::default() };
        self.changed(key, event);
        "puts"
    }

    /// Deletes a key, alone or with its lease.
    fn delete(&mut self, key: &str, with_lease: bool) -> &'static str {
        if let Some(pair) = self.store.keys.remove(key) {
            self.store.revision += 1;
            let kv =
                KeyValue { key: pair.key, mod_revision: self.store.revision, ..<_>::default() };
            let event = Event { kind: EventType::Delete.into(), kv, ..Event::default() };
            if let Some(lease) = self.changed(key, event) {
                self.observations.set_end(key, lease, with_lease);
            }
        }
        "deletes"
    }

    /// Answers the learner's deletion of this many keys.
    fn deleted(&mut self, deleted: i64) -> &'static str {
        let answer = Response::DeleteRange(DeleteRangeResponse { deleted, ..<_>::default() });
        self.observations.answered(&DeleteRangeRequest::default().into(), &Ok(answer));
        "deletes"
    }

    /// Passes a change to the history, to the learner's watches, and to the lesson's own.
    fn changed(&mut self, key: &str, event: Event) -> Option<i64> {
        self.store.history.insert(self.store.revision, self.store.keys.clone());
        if self.facts().get(&format!("watched {key}")) == "yes" {
            self.observations.reported(std::slice::from_ref(&event));
        }
        self.observations.change_key(key, event)
    }
}
