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
//! sets the time for each target, and `KVORUM_FUZZ_SEED` repeats a run. With `KVORUM_FUZZ_KEEP`,
//! each run uses a new seed, and saves inputs with new outcomes to `tests/corpus`. Inputs that
//! failed are always saved, and tried first in later runs.

mod decoders;
mod harness;
mod logs;
mod members;
mod protobuf;

use harness::fuzz;

#[test]
fn frame() {
    fuzz("frame", decoders::frames(), decoders::frame);
}

#[test]
fn command() {
    fuzz("command", decoders::commands(), decoders::command);
}

#[test]
fn snapshot() {
    fuzz("snapshot", decoders::snapshots(), decoders::snapshot);
}

#[test]
fn wal() {
    fuzz("wal", logs::seeds(), logs::run);
}

#[test]
fn node_follower() {
    fuzz("node_follower", members::seeds(), |input| members::run(members::Role::Follower, input));
}

#[test]
fn node_candidate() {
    fuzz("node_candidate", members::seeds(), |input| members::run(members::Role::Candidate, input));
}

#[test]
fn node_leader() {
    fuzz("node_leader", members::seeds(), |input| members::run(members::Role::Leader, input));
}

#[test]
fn node_learner() {
    fuzz("node_learner", members::seeds(), |input| members::run(members::Role::Learner, input));
}
