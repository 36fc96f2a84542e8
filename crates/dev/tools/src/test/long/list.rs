//! The list of long tests.

use crate::test::steps::{IN_BROWSERS, MIXED, Need, STEPS};

/// A test that only `cargo xtask test --long` runs.
pub(crate) struct LongTest {
    /// The test's name, for `--long`.
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// What the test counts, such as `cases` or `runs`.
    pub(super) unit: &'static str,
    /// The directories and files that the test covers. A change to any of these invalidates all
    /// earlier runs.
    pub(super) covers: &'static [&'static str],
    /// The work of a round, which takes a few minutes.
    pub(super) round: RoundKind,
}

impl LongTest {
    /// Whether a second round would only repeat the first.
    pub(super) fn has_one_round(&self) -> bool {
        use RoundKind::{
            Clients, EtcdSuite, EtcdVersions, FaultCalls, Kubectl, Kubernetes, KubernetesLoad,
            Library, Mutants, NextBuild, Soak, Step, Upgrade,
        };
        matches!(
            self.round,
            Clients
                | EtcdSuite
                | EtcdVersions
                | FaultCalls
                | Kubectl
                | Kubernetes
                | KubernetesLoad
                | Library
                | Mutants
                | NextBuild
                | Soak(_)
                | Step(_)
                | Upgrade
        )
    }

    /// The count that a run reaches even if its minutes are over.
    pub(super) fn minimum(&self) -> u64 {
        if matches!(self.round, RoundKind::MixedHistories(_)) { 50 } else { 1 }
    }

    /// The programs that the test requires.
    pub(super) fn needs(&self) -> &'static [Need] {
        match self.round {
            RoundKind::InBrowsers { .. } | RoundKind::Kubernetes => IN_BROWSERS,
            RoundKind::Step("firefox") => &[Need::Firefox, Need::Node, Need::Etcd, Need::Site],
            RoundKind::Step("webkit") => &[Need::WebKit, Need::Node, Need::Etcd, Need::Site],
            RoundKind::Step(name) => {
                STEPS.iter().find(|step| step.name == name).map_or(&[], |step| step.needs)
            }
            RoundKind::EtcdSuite
            | RoundKind::EtcdVersions
            | RoundKind::FaultCalls
            | RoundKind::KubernetesLoad
            | RoundKind::Robustness
            | RoundKind::Soak(_) => &[Need::Etcd],
            RoundKind::MixedHistories(_) => MIXED,
            RoundKind::Kubectl => &[Need::Chromium, Need::Node, Need::Etcd, Need::Site],
            RoundKind::Clients => &[Need::Node, Need::Etcd, Need::Site, Need::Package],
            _ => &[],
        }
    }
}

pub(super) enum RoundKind {
    /// Property tests with new random cases.
    Proptest {
        package: &'static str,
        /// The integration test that contains the tests.
        tests: &'static str,
        /// Name filters for `cargo test`; empty to run all tests.
        names: &'static [&'static str],
        /// The number of cases of each test.
        cases: u64,
    },
    /// A test that reads a number of rounds and a seed from environment variables.
    Seeded {
        package: &'static str,
        /// The integration test that contains the test.
        tests: &'static str,
        /// A part of the name of the test.
        name: &'static str,
        /// The number of rounds in one run of the test.
        rounds: u64,
    },
    /// A target of the fuzzer, for this many seconds. The fuzzer saves inputs with new outcomes.
    Fuzz(u64),
    /// Like [`Self::Fuzz`], for a target among the unit tests of the program.
    FuzzProgram(u64),
    /// This number of runs of the simulator, each with the next seed.
    Vopr(u64),
    /// Like [`Self::Vopr`], with an operator.
    Operator(u64),
    /// A cluster of the last release is upgraded. There is only one round.
    Upgrade,
    /// All mutants: deliberate bugs that the simulator must detect. There is only one round.
    Mutants,
    /// A cluster in which some members run a simulated future version. There is only one round.
    NextBuild,
    /// etcd's own tests. There is only one round.
    EtcdSuite,
    /// Clusters of each supported version of etcd as the source. There is only one round.
    EtcdVersions,
    /// Each call during faults, at etcd and at a test cluster. There is only one round.
    FaultCalls,
    /// Real clients in Go, Python and Node. There is only one round.
    Clients,
    /// New histories of etcd's robustness tests.
    Robustness,
    /// This number of histories of a cluster with members of every kind, each with a new seed.
    MixedHistories(u64),
    /// The project of docs/library.md. There is only one round.
    Library,
    /// The Go test in `tests/etcd/soak` with this name. There is only one round.
    Soak(&'static str),
    /// `kvorum kubectl` beside a release of Kubernetes. There is only one round.
    Kubectl,
    /// The Kubernetes API server and the tests of its storage. There is only one round.
    Kubernetes,
    /// The benchmark through the Kubernetes API server. There is only one round.
    KubernetesLoad,
    /// A browser test that repeats `rounds` times, which it reads from `KVORUM_ROUNDS`.
    InBrowsers { test: &'static str, rounds: u64 },
    /// All JavaScript tests of this step or browser, also the slow ones. There is only one round.
    Step(&'static str),
}

pub(crate) const LONG_TESTS: &[LongTest] = &[
    LongTest {
        name: "mvcc-model",
        about: "random histories of the store against its model",
        unit: "cases",
        covers: &["crates/member/api", "crates/member/mvcc"],
        round: RoundKind::Proptest { package: "mvcc", tests: "model", names: &[], cases: 20_000 },
    },
    LongTest {
        name: "wal-crash",
        about: "random crashes of the log: synced batches survive, torn ones are dropped",
        unit: "cases",
        covers: &["crates/member/wal", "crates/member/storage"],
        round: RoundKind::Proptest {
            package: "storage",
            tests: "suite",
            names: &["a_crash", "a_failing_disk", "a_lying_disk"],
            cases: 20_000,
        },
    },
    LongTest {
        name: "vopr",
        about: "runs of whole clusters in the simulator, each from its seed",
        unit: "runs",
        covers: SIMULATED,
        round: RoundKind::Vopr(2000),
    },
    LongTest {
        name: "operator",
        about: "simulated clusters whose operator copies, restores, forces and replaces",
        unit: "runs",
        covers: SIMULATED,
        round: RoundKind::Operator(500),
    },
    LongTest {
        name: "upgrade",
        about: "a cluster of the last release is upgraded one member at a time",
        unit: "tests",
        covers: &["crates", "tests/directories"],
        round: RoundKind::Upgrade,
    },
    LongTest {
        name: "mutants",
        about: "deliberate bugs in members, which the simulator must detect",
        unit: "broken builds",
        covers: SIMULATED,
        round: RoundKind::Mutants,
    },
    LongTest {
        name: "next-build",
        about: "members of this version and of a simulated future one in one cluster",
        unit: "tests",
        covers: &["crates", "tests/server/next-build"],
        round: RoundKind::NextBuild,
    },
    LongTest {
        name: "native-kill",
        about: "members killed under load on disks that lose what was not synced",
        unit: "rounds",
        covers: &[
            "crates/member/api",
            "crates/kvorum",
            "crates/member/mvcc",
            "crates/member/node",
            "crates/member/storage",
            "crates/member/wal",
        ],
        round: RoundKind::Seeded {
            package: "kvorum",
            tests: "kill",
            name: "killed_at_random",
            rounds: 50,
        },
    },
    LongTest {
        name: "replicas",
        about: "replicas of a source that lags, compacts, is restored, or is old",
        unit: "runs",
        covers: &[
            "crates/member/api",
            "crates/etcd/backup",
            "crates/member/mvcc",
            "crates/member/node",
            "crates/copies/sidecar",
        ],
        round: RoundKind::Seeded {
            package: "sidecar",
            tests: "seeded",
            name: "a_replica_that_serves",
            rounds: 2000,
        },
    },
    LongTest {
        name: "archives",
        about: "archives in a bucket that fails, with leaders that freeze",
        unit: "runs",
        covers: &[
            "crates/member/api",
            "crates/copies/archive",
            "crates/member/mvcc",
            "crates/member/node",
            "crates/copies/sidecar",
        ],
        round: RoundKind::Seeded {
            package: "sidecar",
            tests: "seeded",
            name: "every_moment",
            rounds: 200,
        },
    },
    LongTest {
        name: "browser",
        about: "all browser tests: frozen and hidden tabs, the largest answers, all lessons",
        unit: "tests",
        covers: &["crates", "tests/page", "web", "worker"],
        round: RoundKind::Step("browser"),
    },
    LongTest {
        name: "firefox",
        about: "all browser tests in Firefox",
        unit: "tests",
        covers: &["crates", "tests/page", "web", "worker"],
        round: RoundKind::Step("firefox"),
    },
    LongTest {
        name: "webkit",
        about: "a visitor's first steps, in WebKit",
        unit: "tests",
        covers: &["crates", "tests/page/webkit", "web", "worker"],
        round: RoundKind::Step("webkit"),
    },
    LongTest {
        name: "node",
        about: "members in Node under load: no call into the module works for long",
        unit: "tests",
        covers: &["crates", "tests/package/node", "worker"],
        round: RoundKind::Step("node"),
    },
    LongTest {
        name: "package",
        about: "the npm package in Jest, Next.js, esbuild, older versions of Vite, each Node",
        unit: "tests",
        covers: &[
            "crates/etcd/callers",
            "crates/member/api",
            "crates/member/faults",
            "crates/member/mvcc",
            "crates/member/node",
            "tests/package",
            "worker",
        ],
        round: RoundKind::Step("package"),
    },
    LongTest {
        name: "fixtures",
        about: "chaos against four bugs of clients in Go, over ten seeds",
        unit: "tests",
        covers: &["crates/kvorum", "tests/server/client-bugs", "tests/server/fixtures"],
        round: RoundKind::Step("fixtures"),
    },
    LongTest {
        name: "edge",
        about: "stores with wrangler, Cloudflare's plugin for Vitest, and TypeScript",
        unit: "tests",
        covers: &["crates", "tests/stores", "worker"],
        round: RoundKind::Step("edge"),
    },
    LongTest {
        name: "browser-kill",
        about: "browsers that are killed under load: no acknowledged put is lost",
        unit: "rounds",
        covers: BROWSER_MEMBER,
        round: RoundKind::InBrowsers { test: "tests/page/killed.test.mjs", rounds: 10 },
    },
    LongTest {
        name: "etcd-suite",
        about: "etcd's own end-to-end tests, with Kvorum in etcd's place",
        unit: "tests",
        covers: &["crates", "tests/etcd/suite"],
        round: RoundKind::EtcdSuite,
    },
    LongTest {
        name: "etcd-versions",
        about: "clusters of etcd 3.4, 3.5, 3.6 and 3.7 are followed, taken over and moved",
        unit: "tests",
        covers: &["crates", "tests/etcd/versions"],
        round: RoundKind::EtcdVersions,
    },
    LongTest {
        name: "fault-calls",
        about: "each call of the API during faults, at etcd and at a test cluster",
        unit: "tests",
        covers: &["crates/kvorum", "crates/member", "tests/fault-calls.txt"],
        round: RoundKind::FaultCalls,
    },
    LongTest {
        name: "clients",
        about: "clients in Go, Python and Node, by address, list, Unix socket and TLS",
        unit: "tests",
        covers: &["crates", "tests/etcd/clients", "worker"],
        round: RoundKind::Clients,
    },
    LongTest {
        name: "robustness",
        about: "etcd's robustness tests, with every kind of failure",
        unit: "histories",
        covers: &["crates", "tests/etcd/robustness"],
        round: RoundKind::Robustness,
    },
    LongTest {
        name: "mixed",
        about: "etcd's checker on 50 or more clusters of a tab, an object, Node and a server",
        unit: "histories",
        covers: &["crates", "tests/mixed", "tests/etcd/robustness", "web", "worker"],
        round: RoundKind::MixedHistories(10),
    },
    LongTest {
        name: "library",
        about: "an empty project with this repository as its git dependency",
        unit: "projects",
        covers: &["crates", "docs/library.md"],
        round: RoundKind::Library,
    },
    LongTest {
        name: "soak",
        about: "half an hour of leases, locks and watches through restarts and pauses, beside etcd",
        unit: "tests",
        covers: &["crates", "tests/etcd/soak"],
        round: RoundKind::Soak("TestSoak"),
    },
    LongTest {
        name: "renewals",
        about: "20,000 leases on one stream, with members 10 ms apart, beside etcd",
        unit: "tests",
        covers: &["crates", "tests/etcd/soak"],
        round: RoundKind::Soak("TestRenewals"),
    },
    LongTest {
        name: "kubernetes",
        about: "the real Kubernetes API server and the tests of its storage, on Kvorum",
        unit: "tests",
        covers: &["crates", "tests/etcd/kubernetes", "web", "worker"],
        round: RoundKind::Kubernetes,
    },
    LongTest {
        name: "kubernetes-load",
        about: "maintenance of 2 GiB under the load of the real Kubernetes API server, beside etcd",
        unit: "tests",
        covers: &["crates"],
        round: RoundKind::KubernetesLoad,
    },
    LongTest {
        name: "kubectl",
        about: "objects of all kinds are read from a backup, and applied to the real Kubernetes",
        unit: "tests",
        covers: &["web/kubernetes", "crates/cli/ctl", "crates/cli/k8s", "tests/etcd/kubectl"],
        round: RoundKind::Kubectl,
    },
    fuzz("fuzz-frame", "fuzzing: frames of peers and clients, and their contents", FRAMES),
    fuzz("fuzz-command", "fuzzing: the commands in log entries", COMMANDS),
    fuzz("fuzz-snapshot", "fuzzing: pieces of snapshots and their summaries", SNAPSHOTS),
    fuzz("fuzz-wal", "fuzzing: damaged log files", LOGS),
    fuzz("fuzz-node_follower", "fuzzing: a follower that receives invalid messages", MEMBERS),
    fuzz("fuzz-node_candidate", "fuzzing: a candidate that receives invalid messages", MEMBERS),
    fuzz("fuzz-node_leader", "fuzzing: a leader that receives invalid messages", MEMBERS),
    fuzz("fuzz-node_learner", "fuzzing: a learner that receives invalid messages", MEMBERS),
    fuzz("fuzz-backup", "fuzzing: backups and etcd's database", &["crates/etcd/backup", FUZZER]),
    fuzz("fuzz-etcd_log", "fuzzing: the files of etcd's log", &["crates/etcd/log", FUZZER]),
    fuzz(
        "fuzz-archive",
        "fuzzing: names and objects of an archive",
        &["crates/copies/archive", FUZZER],
    ),
    fuzz("fuzz-gateway", "fuzzing: requests in JSON", &["crates/etcd/gateway", FUZZER]),
    fuzz("fuzz-k8s", "fuzzing: the objects of Kubernetes", &["crates/cli/k8s", FUZZER]),
    LongTest {
        round: RoundKind::FuzzProgram(60),
        ..fuzz("fuzz-certificate", "fuzzing: chains of certificates", CERTIFICATES)
    },
    LongTest {
        round: RoundKind::FuzzProgram(60),
        ..fuzz("fuzz-token", "fuzzing: signed tokens", TOKENS)
    },
];

/// A fuzz target. Its name is `fuzz-` and the name of its test function.
const fn fuzz(
    name: &'static str,
    about: &'static str,
    covers: &'static [&'static str],
) -> LongTest {
    LongTest { name, about, unit: "inputs", covers, round: RoundKind::Fuzz(60) }
}

// The sources that each fuzz target covers, including the target itself.
const FUZZER: &str = "crates/dev/sim/tests/fuzz";
const CERTIFICATES: &[&str] = &["crates/kvorum/src/transport/tls", FUZZER];
const TOKENS: &[&str] =
    &["crates/kvorum/src/server/jwt", "crates/kvorum/src/server/jwt.rs", FUZZER];
const FRAMES: &[&str] = &["crates/member/api", "crates/dev/sim/tests/fuzz"];
const COMMANDS: &[&str] = &[
    "crates/member/api",
    "crates/member/node/src/consensus/command.rs",
    "crates/member/node/src/testing/mod.rs",
    "crates/dev/sim/tests/fuzz",
];
const SNAPSHOTS: &[&str] = &[
    "crates/member/api",
    "crates/member/mvcc",
    "crates/member/storage",
    "crates/dev/sim/tests/fuzz",
];
const LOGS: &[&str] = &[
    "crates/member/api",
    "crates/member/storage/src/directory.rs",
    "crates/member/storage/src/file.rs",
    "crates/member/storage/src/log.rs",
    "crates/member/storage/src/memory.rs",
    "crates/member/wal",
    "crates/dev/sim/tests/fuzz",
];
const MEMBERS: &[&str] = &[
    "crates/member/api",
    "crates/member/mvcc",
    "crates/member/node",
    "crates/member/storage",
    "crates/member/wal",
    "crates/dev/sim/tests/fuzz",
];

/// The sources of a member in a tab.
const BROWSER_MEMBER: &[&str] = &[
    "crates/member/api",
    "crates/member/mvcc",
    "crates/member/node",
    "crates/member/storage",
    "crates/member/wal",
    "worker",
];

/// The sources of the simulator, and of all crates that run in it.
const SIMULATED: &[&str] = &[
    "crates/member/api",
    "crates/member/mvcc",
    "crates/member/node",
    "crates/member/relay",
    "crates/dev/sim",
    "crates/member/storage",
    "crates/member/wal",
];

#[cfg(test)]
mod tests {
    use super::{LONG_TESTS, RoundKind};

    #[test]
    fn every_fuzz_target_has_a_test() {
        let tests = include_str!("../../../../sim/tests/fuzz/main.rs");
        for long in LONG_TESTS.iter().filter(|long| matches!(long.round, RoundKind::Fuzz(_))) {
            let name = long.name.trim_start_matches("fuzz-");
            assert!(tests.contains(&format!("fn {name}()")), "{name}");
        }
    }
}
