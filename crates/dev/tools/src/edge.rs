//! `cargo xtask edge`: runs the cluster of Durable Objects in worker/cloudflare on this machine.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;
use rustix::process::Signal;

use crate::compile::Kind;
use crate::packaging::bundle::Form;
use crate::packaging::edge::build;
use crate::serve::{self, Readiness};
use crate::test::tools;
use crate::{root, run, up};

/// The directory of the project's own files.
const PROJECT: &str = "worker/cloudflare";
/// How to probe and stop workerd. It gets SIGKILL, because a graceful stop waits for all watches to
/// end. This loses no data.
const READINESS: Readiness =
    Readiness { path: "/version", text: "etcdserver", stop_signal: Signal::KILL };

/// Options of `cargo xtask edge`.
#[derive(Args)]
pub(crate) struct Options {
    /// The port on 127.0.0.1.
    #[arg(long, default_value_t = 8787, value_parser = clap::value_parser!(u16).range(1..))]
    port: u16,
    /// Only build the project for `wrangler deploy`.
    #[arg(long)]
    build: bool,
    /// Leave names and debug information in the wasm, and do not optimise it.
    #[arg(long)]
    debug_wasm: bool,
}

/// Builds the project, and serves it until the server exits.
pub(crate) fn edge(options: &Options) -> Result<()> {
    let kind = if options.debug_wasm { Kind::Debug } else { Kind::Release };
    if options.build {
        return build(kind, Form::Bundled).map(drop);
    }
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, options.port));
    up::listen(address)?;
    let workerd = workerd()?;
    let dir = build(kind, Form::Bundled)?;
    let objects = root::path(".kvorum").join(format!("edge-{}", options.port));
    fs::create_dir_all(&objects).with_context(|| format!("cannot make {}", objects.display()))?;
    let mut command = run::command(workerd);
    command.args(["serve", "--experimental"]).arg(dir.join("local.capnp"));
    command.arg(format!("--socket-addr=http={address}"));
    let site = root::target().join("site");
    fs::create_dir_all(&site)?;
    if !site.join("index.html").exists() {
        run::step("Skipping", "the page: build it with `cargo xtask build --page-only`");
    }
    command.arg(format!("--directory-path=files={}", site.display()));
    command.arg(format!("--directory-path=objects={}", objects.display())).process_group(0);
    let server =
        command.spawn().with_context(|| format!("cannot start `{}`", run::line(&command)))?;
    serve::serve(server, address, &READINESS)
}

/// Installs workerd, Cloudflare's runtime, from npm. Returns its path.
pub(crate) fn workerd() -> Result<PathBuf> {
    let packages = root::path(PROJECT);
    tools::packages(&packages, "workerd")?;
    tools::platform_program(&packages.join("node_modules/@cloudflare"), "bin/workerd")
}
