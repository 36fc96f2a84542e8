//! Builds the project for Cloudflare Durable Objects in `target/edge`, ready to be deployed.

use std::fs;
use std::path::PathBuf;

use crate::compile::{self, Kind};
use crate::{root, run};
use anyhow::{Context, Result};

use super::bundle::{Form, bundle};
use super::site::{Files, collect};
use super::{bindgen, generated, link};

/// The directory of the cluster's Worker. Its imports determine the other scripts of the project.
const CLUSTER: &str = "worker/package/cloudflare/cluster/";
const MAIN: &str = "index.js";

/// The directory of the files that only workerd needs.
const PROJECT: &str = "worker/cloudflare";
const CONFIG: &str = "local.capnp";
/// The Worker that serves the page under workerd.
const SITE_WORKER: &str = "site.js";

/// Writes all files for the deployment to `target/edge`, without subdirectories.
pub(crate) fn build(kind: Kind, form: Form) -> Result<PathBuf> {
    let modules = generated::modules(compile::OBJECT_MODULES, kind)?;
    generated::save(&modules)?;
    let sources = generated::package_with(&generated::with_fast_node(modules, kind)?)?;
    let mut files = link::link(&sources, |path| path.starts_with(CLUSTER), link::file_name)?;
    if form == Form::Bundled {
        bundle("worker", &mut files)?;
    }
    let (project, dir) = (root::path(PROJECT), root::target().join(kind.dir(&form.dir("edge"))));
    let config = fs::read_to_string(project.join(CONFIG)).context(CONFIG)?;
    files.insert(CONFIG.into(), config.replace("{{modules}}", &module_list(&files)).into());
    files.insert(SITE_WORKER.into(), fs::read(project.join(SITE_WORKER)).context(SITE_WORKER)?);
    // An unchanged project stays, because another test may be using it.
    let mut existing = Files::new();
    if collect(&dir, "", &mut existing).is_err() || existing != files {
        bindgen::remove_dir(&dir)?;
        fs::create_dir_all(&dir)?;
        for (name, bytes) in &files {
            fs::write(dir.join(name), bytes).with_context(|| format!("cannot write {name}"))?;
        }
    }
    run::step("Built", &root::relative(&dir));
    Ok(dir)
}

/// The modules besides the main one, in the form of workerd's configuration.
fn module_list(files: &Files) -> String {
    let entries = files.keys().filter(|name| *name != MAIN).filter_map(|name| {
        let kind = match name.rsplit('.').next()? {
            "js" => "esModule",
            "wasm" => "wasm",
            _ => return None,
        };
        Some(format!("(name = \"{name}\", {kind} = embed \"{name}\"),"))
    });
    entries.collect::<Vec<_>>().join("\n    ")
}
