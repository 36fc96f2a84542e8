//! A few short contracts of the real program, which `cargo test` runs.
//!
//! They must pass on a busy machine as on an idle one. So no timer decides anything here: the
//! members have long timeouts, and none of them has to replace a leader. Other tests of the program
//! belong in `program`.

#[path = "../common/mod.rs"]
mod common;

mod clients;
mod cluster;
mod guards;
mod killed;

use std::process::Command;

use common::ctl::KVORUM;

#[test]
fn the_program_prints_its_version_and_its_commands() {
    let printed = |flag| {
        let output = Command::new(KVORUM).arg(flag).output().expect("run the program");
        assert!(output.status.success(), "{flag}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let (version, help) = (printed("--version"), printed("--help"));
    assert!(version.contains(env!("CARGO_PKG_VERSION")), "{version}");
    assert!(help.contains("server") && help.contains("ctl"), "{help}");
}
