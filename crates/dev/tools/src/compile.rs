//! Compiles the wasm modules and the native programs.
//!
//! Cargo compiles a library again for each set of features, and the set depends on the packages
//! that a command names. So all commands for one target name the same packages, with the features
//! of the tests, and select only what they link. That is why each module is a `[[bin]]`: cargo can
//! select those by name. `packaging::hooks` checks that no code for tests is linked.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, bail};

use crate::{root, run};

/// The wasm target that a page runs.
pub(crate) const WASM: &str = "wasm32-unknown-unknown";

/// The name of the module with the node.
pub(crate) const NODE: &str = "kvorum_worker";

/// A crate that becomes a wasm module.
pub(crate) struct Module {
    pub(crate) package: &'static str,
    /// The name of the module's files.
    pub(crate) name: &'static str,
    /// The directory in the site, with a slash at the end. If it is empty, the module is loaded
    /// with the page; otherwise on demand.
    pub(crate) dir: &'static str,
}

pub(crate) const NODE_MODULE: Module = Module { package: "kvorum-worker", name: NODE, dir: "" };

/// The relay for the tabs of a page that has no hub.
const TABS: Module = Module { package: "kvorum-tabs", name: "kvorum_tabs", dir: "tabs/" };

/// The module that converts directories of early versions.
pub(crate) const CONVERT: Module =
    Module { package: "kvorum-convert", name: "kvorum_convert", dir: "convert/" };

/// The *sidecar*: the module that runs beside a node to follow another cluster, or to write
/// continuous backups.
pub(crate) const SIDECAR: Module =
    Module { package: "kvorum-sidecar-js", name: "kvorum_sidecar", dir: "sidecar/" };

/// The Lab, which has the simulator.
pub(crate) const LAB: Module = Module { package: "kvorum-lab", name: "kvorum_lab", dir: "lab/" };

/// The rules of faults, which only `kvorum/testing` of the npm package loads.
pub(crate) const FAULTS: Module =
    Module { package: "kvorum-faults-js", name: "kvorum_faults", dir: "" };

/// The modules of a Durable Object: the node, its sidecar, and the relay for pages.
pub(crate) const OBJECT_MODULES: &[Module] = &[NODE_MODULE, SIDECAR, TABS];

/// A whole test cluster, for hosts without JavaScript.
pub(crate) const CLUSTER: Module =
    Module { package: "kvorum-cluster", name: "kvorum_cluster", dir: "" };

const PAGE: Module = Module { package: "kvorum-web", name: "kvorum_web", dir: "" };

/// The modules with which the page can run a cluster.
pub(crate) const FIRST_MODULES: &[Module] = &[PAGE, NODE_MODULE, TABS];

/// Every module of the site.
pub(crate) const MODULES: &[Module] = &[
    PAGE,
    NODE_MODULE,
    Module { package: "kvorum-terminal", name: "kvorum_terminal", dir: "terminal/" },
    Module { package: "kvorum-admin", name: "kvorum_console", dir: "console/" },
    Module { package: "kvorum-kubernetes", name: "kvorum_control_plane", dir: "control-plane/" },
    TABS,
    CONVERT,
    SIDECAR,
    LAB,
];

/// Compiled modules, each with its file.
pub(crate) type Modules = Vec<(&'static Module, PathBuf)>;

/// What a build is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Releases: modules that are optimised for size, and the best compression.
    Release,
    /// `up` and the tests: the same modules, with quick compression.
    Local,
    /// The node's module in releases outside of the page, which is larger and faster.
    Fast,
    /// Editing the page: cargo's development profile, which is incremental, and names of functions.
    Debug,
}

impl Kind {
    /// The directory for a product. Tests have their own, so that their build is never shipped.
    pub(crate) fn dir(self, product: &str) -> String {
        format!("{}{product}", if self == Self::Local { "tested/" } else { "" })
    }

    pub(crate) fn profile(self) -> &'static str {
        match self {
            Self::Release | Self::Local => "wasm",
            Self::Fast => "wasm-fast",
            Self::Debug => "dev",
        }
    }
}

pub(crate) fn modules(modules: &'static [Module], kind: Kind) -> Result<Modules> {
    let names = Vec::from_iter(modules.iter().map(|module| module.name));
    let mut cargo = for_wasm("build", kind)?;
    // The modules have no examples. The option brings the features of the tests.
    cargo.args((kind != Kind::Fast).then_some("--examples"));
    cargo.args(names.iter().flat_map(|name| ["--bin", name]));
    run::timed("Building", &names.join(", "), || run::run(&mut cargo))?;
    let dir = root::target().join(WASM).join(kind.profile().replace("dev", "debug"));
    Ok(modules.iter().map(|module| (module, dir.join(format!("{}.wasm", module.name)))).collect())
}

/// A cargo command on the packages of the modules.
pub(crate) fn for_wasm(subcommand: &str, kind: Kind) -> Result<Command> {
    add_target(WASM)?;
    let mut cargo = run::cargo();
    cargo.args([subcommand, "--profile", kind.profile(), "--target", WASM]);
    let all = MODULES.iter().chain([&FAULTS, &CLUSTER]);
    let named = all.filter(|module| kind != Kind::Fast || module.name == NODE);
    cargo.args(named.flat_map(|module| ["--package", module.package]));
    Ok(cargo)
}

/// Compiles a native program as `cargo test` does: `NAME`, or `examples/NAME`. Returns its path.
pub(crate) fn program(path: &str) -> Result<PathBuf> {
    let target = path.strip_prefix("examples/").map_or(["--bin", path], |it| ["--example", it]);
    let build = || run::run(run::cargo().args(["build", "--example=features"]).args(target));
    run::timed("Building", path, build)?;
    Ok(root::target().join("debug").join(path))
}

/// Adds a target to the pinned toolchain if it is missing.
pub(crate) fn add_target(target: &str) -> Result<()> {
    let sysroot = run::output(run::command("rustc").args(["--print", "sysroot"]))?;
    if PathBuf::from(sysroot.trim()).join("lib/rustlib").join(target).exists() {
        return Ok(());
    }
    let Some(rustup) = run::find(&["rustup"]) else {
        bail!(
            "this Rust has no target {target}, and there is no rustup to add it; with \
             Debian's Rust it is a package: apt-get install libstd-rust-dev-wasm32"
        );
    };
    run::step("Adding", &format!("the target {target}"));
    run::run(run::command(rustup).args(["target", "add", target]))
}
