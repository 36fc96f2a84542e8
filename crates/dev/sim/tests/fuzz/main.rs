//! Fuzzing of all code that reads bytes from outside.
//!
//! ```text
//!  corpus ──► one or two inputs ──► mutate ──► run ──► outcome
//!    ▲                                                   │
//!    └──── new outcome: save the input ◄─────────────────┘
//! ```
//!
//! The fuzzer has no coverage instrumentation. Instead, an input joins the corpus if the text of
//! its outcome, without digits, is new. The corpus begins with valid inputs. `KVORUM_FUZZ_SECONDS`
//! replaces the count by a time, and `KVORUM_FUZZ_SEED` repeats a run. With `KVORUM_FUZZ_KEEP`,
//! each run uses a new seed, and saves inputs with new outcomes to `tests/corpus`. Inputs that
//! failed are always saved, and tried first in later runs.
//!
//! The targets for certificates and tokens are unit tests of the crate `kvorum`, which use the same
//! harness.

mod decoders;
mod files;
mod harness;
mod json;
mod logs;
mod members;
mod objects;
mod protobuf;

use harness::fuzz;

/// The default number of inputs for a target that only parses.
const INPUTS: u64 = 20_000;
/// The default number of inputs for a target that runs a cluster.
const CLUSTER_INPUTS: u64 = 100;

#[test]
fn frame() {
    fuzz("frame", INPUTS, decoders::frames(), decoders::frame);
}

#[test]
fn command() {
    fuzz("command", INPUTS, decoders::commands(), decoders::command);
}

#[test]
fn snapshot() {
    fuzz("snapshot", INPUTS, decoders::snapshots(), decoders::snapshot);
}

#[test]
fn wal() {
    fuzz("wal", INPUTS, logs::seeds(), logs::run);
}

#[test]
fn node_follower() {
    fuzz("node_follower", CLUSTER_INPUTS, members::seeds(), |input| {
        members::run(members::Role::Follower, input)
    });
}

#[test]
fn node_candidate() {
    fuzz("node_candidate", CLUSTER_INPUTS, members::seeds(), |input| {
        members::run(members::Role::Candidate, input)
    });
}

#[test]
fn node_leader() {
    fuzz("node_leader", CLUSTER_INPUTS, members::seeds(), |input| {
        members::run(members::Role::Leader, input)
    });
}

#[test]
fn node_learner() {
    fuzz("node_learner", CLUSTER_INPUTS, members::seeds(), |input| {
        members::run(members::Role::Learner, input)
    });
}

#[test]
fn backup() {
    fuzz("backup", INPUTS, files::backups(), files::backup);
}

#[test]
fn etcd_log() {
    fuzz("etcd_log", INPUTS, files::etcd_logs(), files::etcd_log);
}

#[test]
fn archive() {
    fuzz("archive", INPUTS, files::archives(), files::archive);
}

#[test]
fn gateway() {
    fuzz("gateway", INPUTS, json::seeds(), json::run);
}

#[test]
fn k8s() {
    fuzz("k8s", INPUTS / 10, objects::seeds(), objects::run);
}
