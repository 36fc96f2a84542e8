//! The list of long tests.

use super::round::{self, Round};
use crate::test::steps::{IN_BROWSERS, MIXED, Need, PACKAGED, check, step_tests};
use crate::test::{etcd_benchmark, wasm_pack};
use crate::test::{etcd_suite, etcd_versions, kubernetes, library, robustness, soak, upgrade};
use crate::{next_build, verify};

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
    pub(super) round: Round,
}

/// The products, with the names of their long tests. All other tests belong to `core`.
const PRODUCTS: [(&str, &str); 7] = [
    ("server", "fixtures library native-kill next-build upgrade"),
    ("page", "browser browser-kill firefox lessons wasm-pack webkit"),
    ("package", "examples fuzz-node_authority node package"),
    ("stores", "edge fuzz-socket"),
    ("mixed", "mixed"),
    ("etcd", "clients etcd-suite etcd-versions fault-calls renewals robustness soak"),
    ("etcd", "etcd-benchmark kubectl kubernetes kubernetes-load"),
];

impl LongTest {
    pub(super) fn product(&self) -> &'static str {
        let has_test = |names: &str| names.split(' ').any(|name| name == self.name);
        PRODUCTS.iter().find(|(_, names)| has_test(names)).map_or("core", |(product, _)| product)
    }
}

const ETCD: &[Need] = &[Need::Etcd];

pub(crate) const LONG_TESTS: &[LongTest] = &[
    LongTest {
        name: "mvcc-model",
        about: "random histories of the store against its model",
        unit: "cases",
        covers: &["crates/member/api", "crates/member/mvcc"],
        round: Round::Many(&[], |_| {
            round::cases("--test=model -- as_the_model one_at_once watch:: each_step_of", 1000)
        }),
    },
    LongTest {
        name: "wal-crash",
        about: "random crashes of the log: synced batches survive, torn ones are dropped",
        unit: "cases",
        covers: &["crates/member/wal", "crates/member/storage"],
        round: Round::Many(&[], |_| {
            round::cases("--test=suite -- keeps_what_was_synced invents_nothing", 5000)
        }),
    },
    LongTest {
        name: "vopr",
        about: "runs of whole clusters in the simulator, each from its seed",
        unit: "runs",
        covers: SIMULATED,
        round: Round::Simulator(&[]),
    },
    LongTest {
        name: "operator",
        about: "simulated clusters whose operator copies, restores, forces and replaces",
        unit: "runs",
        covers: SIMULATED,
        round: Round::Simulator(&["operator"]),
    },
    LongTest {
        name: "slow-lines",
        about: "simulated members that catch up behind a slow link",
        unit: "runs",
        covers: SIMULATED,
        round: Round::Simulator(&["slow-lines"]),
    },
    LongTest {
        name: "upkeep",
        about: "simulated stores that fill their disk or quota, and are freed",
        unit: "runs",
        covers: SIMULATED,
        round: Round::Simulator(&["upkeep"]),
    },
    LongTest {
        name: "class",
        about: "simulated guests that join at once, rest and return",
        unit: "runs",
        covers: SIMULATED,
        round: Round::Simulator(&["class"]),
    },
    LongTest {
        name: "guest-writes",
        about: "simulated guests that write on bad lines",
        unit: "runs",
        covers: SIMULATED,
        round: Round::Simulator(&["guest-writes"]),
    },
    LongTest {
        name: "upgrade",
        about: "clusters of the last release are upgraded one member at a time",
        unit: "tests",
        covers: &["crates", "tests/directories", "tests/server/upgrade", "worker"],
        round: Round::Once(PACKAGED, upgrade::run),
    },
    LongTest {
        name: "mutants",
        about: "deliberate bugs in members, which the simulator must detect",
        unit: "broken builds",
        covers: SIMULATED,
        round: Round::Once(&[], |_| round::mutants()),
    },
    LongTest {
        name: "next-build",
        about: "members of this version and of a simulated future one in one cluster",
        unit: "tests",
        covers: &["crates", "tests/server/next-build"],
        round: Round::Once(&[], |_| round::cargo("next-build", next_build::tests())),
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
        round: Round::Many(&[], |_| round::cases("--test=kill killed_at_random", 10)),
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
        round: Round::Many(&[], |_| round::cases("--test=seeded a_replica_that_serves", 100)),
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
        round: Round::Many(&[], |_| round::cases("--test=seeded every_moment", 10)),
    },
    LongTest {
        name: "browser",
        about: "the browser tests: frozen and hidden tabs, the largest answers, a class of thirty",
        unit: "tests",
        covers: &["crates", "tests/page", "web", "worker"],
        round: Round::Once(
            &[Need::Chromium, Need::Node, Need::Etcd, Need::Site, Need::Package],
            |it| step_tests("browser", true, it),
        ),
    },
    LongTest {
        name: "lessons",
        about: "all lessons, with detours, and all tasks are finished in Chromium",
        unit: "tests",
        covers: &["crates", "tests/page", "web", "worker"],
        round: Round::Once(IN_BROWSERS, |it| step_tests("lessons", true, it)),
    },
    LongTest {
        name: "firefox",
        about: "the tests of `browser`, in Firefox",
        unit: "tests",
        covers: &["crates", "tests/page", "web", "worker"],
        round: Round::Once(
            &[Need::Firefox, Need::Node, Need::Etcd, Need::Site, Need::Package],
            |it| step_tests("firefox", true, it),
        ),
    },
    LongTest {
        name: "webkit",
        about: "a visitor's first steps, in WebKit",
        unit: "tests",
        covers: &["crates", "tests/page/webkit", "web", "worker"],
        round: Round::Once(&[Need::WebKit, Need::Node, Need::Etcd, Need::Site], |it| {
            step_tests("webkit", true, it)
        }),
    },
    LongTest {
        name: "node",
        about: "members in Node under load: no call into the module works for long",
        unit: "tests",
        covers: &["crates", "tests/package/node", "worker"],
        round: Round::Once(&[Need::Node, Need::Etcd, Need::Site], |it| {
            step_tests("node", true, it)
        }),
    },
    LongTest {
        name: "package",
        about: "the npm package in Jest, Next.js, esbuild, older versions of Vite, each Node",
        unit: "tests",
        covers: &[
            "crates/dev/tools/src/packaging",
            "crates/etcd/callers",
            "crates/member/api",
            "crates/faults",
            "crates/member/mvcc",
            "crates/member/node",
            "tests/package",
            "worker",
        ],
        round: Round::Once(PACKAGED, |it| step_tests("package", true, it)),
    },
    LongTest {
        name: "fixtures",
        about: "chaos against four bugs of clients in Go, over ten seeds",
        unit: "tests",
        covers: &["crates/kvorum", "tests/server/client-bugs", "tests/server/fixtures"],
        round: Round::Once(&[Need::Node, Need::Etcd, Need::Fixtures], |it| {
            step_tests("fixtures", true, it)
        }),
    },
    LongTest {
        name: "edge",
        about: "stores with wrangler, Cloudflare's plugin for Vitest, and TypeScript",
        unit: "tests",
        covers: &["crates", "examples/board", "examples/peers", "tests/stores", "worker"],
        round: Round::Once(PACKAGED, |it| step_tests("edge", true, it)),
    },
    LongTest {
        name: "examples",
        about: "the examples for wrangler and Trunk, each by the commands of its README",
        unit: "tests",
        covers: &["crates", "examples", "tests/examples", "worker"],
        round: Round::Once(
            &[Need::Chromium, Need::Node, Need::Trunk, Need::Site, Need::Package],
            |it| step_tests("examples", true, it),
        ),
    },
    LongTest {
        name: "browser-kill",
        about: "browsers that are killed under load: no acknowledged put is lost",
        unit: "rounds",
        covers: BROWSER_MEMBER,
        round: Round::Many(IN_BROWSERS, round::browser_kill),
    },
    LongTest {
        name: "etcd-suite",
        about: "etcd's own end-to-end tests, with Kvorum in etcd's place",
        unit: "tests",
        covers: &["crates", "tests/etcd/suite"],
        round: Round::Once(ETCD, etcd_suite::all),
    },
    LongTest {
        name: "etcd-benchmark",
        about: "etcd's own benchmark tool against Kvorum and etcd, which prints a table",
        unit: "tests",
        covers: &["crates", "tests/etcd/benchmark"],
        round: Round::Once(ETCD, |it| check(|| etcd_benchmark::compare(it))),
    },
    LongTest {
        name: "etcd-versions",
        about: "clusters of etcd 3.4, 3.5, 3.6 and 3.7 are followed, taken over and moved",
        unit: "tests",
        covers: &["crates", "tests/etcd/versions"],
        round: Round::Once(ETCD, etcd_versions::all),
    },
    LongTest {
        name: "fault-calls",
        about: "each call of the API during faults, at etcd and at a test cluster",
        unit: "tests",
        covers: &["crates/faults", "crates/kvorum", "crates/member", "tests/fault-calls.txt"],
        round: Round::Once(ETCD, round::fault_calls),
    },
    LongTest {
        name: "clients",
        about: "clients in Go, Python and Node, by address, list, Unix socket and TLS",
        unit: "tests",
        covers: &["crates", "tests/etcd/clients", "worker"],
        round: Round::Once(&[Need::Node, Need::Etcd, Need::Site, Need::Package], round::clients),
    },
    LongTest {
        name: "robustness",
        about: "etcd's robustness tests, with every kind of failure",
        unit: "histories",
        covers: &["crates", "tests/etcd/robustness"],
        round: Round::Many(ETCD, robustness::round),
    },
    LongTest {
        name: "mixed",
        about: "etcd's checker on clusters of a tab, an object, Node and a server",
        unit: "histories",
        covers: &["crates", "tests/mixed", "tests/etcd/robustness", "web", "worker"],
        round: Round::Many(MIXED, round::histories),
    },
    LongTest {
        name: "library",
        about: "the example `embedded`, with this repository as its git dependency",
        unit: "projects",
        covers: &["crates", "docs/library.md", "examples/embedded"],
        round: Round::Once(&[], |_| check(library::check)),
    },
    LongTest {
        name: "soak",
        about: "half an hour of leases, locks and watches through restarts and pauses, beside etcd",
        unit: "tests",
        covers: &["crates", "tests/etcd/soak"],
        round: Round::Once(ETCD, |it| soak::run(it, "TestSoak")),
    },
    LongTest {
        name: "renewals",
        about: "20,000 leases on one stream, with members 10 ms apart, beside etcd",
        unit: "tests",
        covers: &["crates", "tests/etcd/soak"],
        round: Round::Once(ETCD, |it| soak::run(it, "TestRenewals")),
    },
    LongTest {
        name: "kubernetes",
        about: "the real Kubernetes API server and the tests of its storage, on Kvorum",
        unit: "tests",
        covers: &["crates", "tests/etcd/kubernetes", "web", "worker"],
        round: Round::Once(IN_BROWSERS, kubernetes::all),
    },
    LongTest {
        name: "kubernetes-load",
        about: "maintenance of 2 GiB under the load of the real Kubernetes API server, beside etcd",
        unit: "tests",
        covers: &["crates"],
        round: Round::Once(&[Need::Etcd, Need::Kubernetes], |it| check(|| kubernetes::load(it))),
    },
    LongTest {
        name: "kubectl",
        about: "objects of all kinds are read from a backup, and applied to the real Kubernetes",
        unit: "tests",
        covers: &["web/kubernetes", "crates/cli/ctl", "crates/cli/k8s", "tests/etcd/kubectl"],
        round: Round::Once(
            &[Need::Chromium, Need::Node, Need::Etcd, Need::Kubernetes, Need::Site],
            round::kubectl,
        ),
    },
    LongTest {
        name: "wasm-pack",
        about: "`wasm-pack test` in Chromium and Firefox",
        unit: "tests",
        covers: &[".cargo", "crates/dev/sim", "crates/member", "web", "worker"],
        round: Round::Once(&[Need::Chromium, Need::Firefox, Need::WasmPack], wasm_pack::run),
    },
    LongTest {
        name: "rustdoc",
        about: "the documentation of all crates builds without a warning",
        unit: "builds",
        covers: &["crates", "web", "worker"],
        round: Round::Once(&[], |_| check(verify::rustdoc)),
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
        round: Round::Many(PACKAGED, round::fuzz_socket),
        ..fuzz("fuzz-socket", "fuzzing: the messages of a store's socket", SOCKETS)
    },
    LongTest {
        round: Round::FuzzProgram,
        ..fuzz("fuzz-certificate", "fuzzing: chains of certificates", CERTIFICATES)
    },
    LongTest { round: Round::FuzzProgram, ..fuzz("fuzz-token", "fuzzing: signed tokens", TOKENS) },
    LongTest {
        round: Round::FuzzProgram,
        ..fuzz("fuzz-server_name", "fuzzing: the rewriter of TLS hellos", CERTIFICATES)
    },
    LongTest {
        round: Round::FuzzProgram,
        ..fuzz("fuzz-authority", "fuzzing: the rewriter of HTTP/2 in the program", AUTHORITY)
    },
    LongTest {
        round: Round::Many(&[Need::Node], round::fuzz_node_authority),
        ..fuzz("fuzz-node_authority", "fuzzing: the rewriter of HTTP/2 in Node", NODE_AUTHORITY)
    },
];

/// A fuzz target. Its name is `fuzz-` and the name of its test function.
const fn fuzz(
    name: &'static str,
    about: &'static str,
    covers: &'static [&'static str],
) -> LongTest {
    LongTest { name, about, unit: "inputs", covers, round: Round::Fuzz }
}

// The sources that each fuzz target covers, including the target itself.
const FUZZER: &str = "crates/dev/sim/tests/fuzz";
const CERTIFICATES: &[&str] = &["crates/kvorum/src/transport/tls", FUZZER];
const TOKENS: &[&str] =
    &["crates/kvorum/src/server/jwt", "crates/kvorum/src/server/jwt.rs", FUZZER];
const AUTHORITY: &[&str] = &["crates/kvorum/src/transport/authority", FUZZER];
const NODE_AUTHORITY: &[&str] = &["worker/package/node", "tests/package/authority-fuzz.test.mjs"];
const SOCKETS: &[&str] = &["crates/etcd", "crates/member", "tests/stores", "worker"];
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
    "crates/member/profiles",
    "crates/member/relay",
    "crates/dev/sim",
    "crates/member/storage",
    "crates/member/wal",
];

#[cfg(test)]
mod tests {
    use super::{LONG_TESTS, Round};

    #[test]
    fn every_fuzz_target_has_a_test() {
        let tests = include_str!("../../../../sim/tests/fuzz/main.rs");
        for long in LONG_TESTS.iter().filter(|long| matches!(long.round, Round::Fuzz)) {
            let name = long.name.trim_start_matches("fuzz-");
            assert!(tests.contains(&format!("fn {name}()")), "{name}");
        }
    }
}
