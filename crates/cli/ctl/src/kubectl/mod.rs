//! kubectl without an API server: reads Kubernetes' objects from etcd or a backup, and never
//! writes.
//!
//! ```text
//!  a cluster ─┐              ┌─► get ──────► listing
//!  a backup  ─┴─► Registry ──┼─► history ──► listing
//!                  ▲         └─► recover
//!                Scope
//! ```

mod history;
mod listing;
mod recover;
mod registry;
mod scope;
pub(crate) mod table;

use std::rc::Rc;

use api::Bytes;
use k8s::KeyPath;

use self::listing::{Listing, Report};
use self::registry::{Origin, Registry};
use self::scope::Scope;
use crate::Host;
use crate::grammar::find;
use crate::reader::{self, Reader};
use crate::shell::{Failure, Shell, text};

/// The commands of kubectl.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Get,
    Deleted,
    Changed,
    Recover,
}

/// The commands of the real kubectl that tutorials use.
const OF_API_SERVER: &str = "\
    annotate api-resources apply auth cluster-info config cordon cp create delete describe drain \
    edit exec explain expose label logs patch port-forward replace rollout run scale set taint \
    top uncordon wait";

/// Why a command of the real kubectl is not run. `delete` must not pass for `deleted`.
pub(crate) fn refusal(words: &[Bytes]) -> Option<String> {
    let is_own =
        |words: &[Bytes]| find(&table::KUBECTL, words).is_ok_and(|(path, _)| path.len() == 1);
    let command =
        (1..=words.len()).find(|end| !is_own(&words[..*end])).map(|end| text(&words[end - 1]))?;
    OF_API_SERVER.split(' ').any(|name| name == command).then(|| {
        format!(
            "{command} needs an API server. This kubectl only reads etcd, with get, deleted, \
             changed and recover"
        )
    })
}

pub(crate) async fn run<H: Host>(shell: Shell<'_, H>, verb: Verb) -> Result<(), Failure> {
    let (host, input) = (shell.host, shell.input.clone());
    let objects = object_reader(host, input.text("encryption-provider-config"))?;
    let listing = Listing::new(Report::new(host, objects.clone()), &input)?;
    if input.is_on("watch") {
        return Err(Failure::error("--watch needs an API server; `changed --since` lists changes"));
    } else if input.number("rev") < 0 || input.number("since") < 0 {
        return Err(Failure::error("a revision cannot be negative"));
    } else if input.is_set("file") && input.is_set("endpoints") {
        return Err(Failure::error(
            "name a backup by --file or a cluster by --endpoints, not both",
        ));
    }
    let client;
    let origin = if input.is_set("file") {
        Origin::Backup(reader::catalog(host, input.text("file"), "reading")?)
    } else {
        client = shell.connect().await?;
        Origin::Cluster(Reader::new(&client, None))
    };
    let mut registry =
        Registry::open(origin, objects, input.text("etcd-prefix"), input.number("rev")).await?;
    let scope = Scope::parse(&mut registry, &input, verb).await?;
    if registry.root == "/kubernetes.io/" && verb != Verb::Get {
        listing.report.print_line(
            "Warning: OpenShift's own objects, such as Routes, are not included: they are below \
             --etcd-prefix /openshift.io",
        );
    }
    match verb {
        Verb::Get => get(registry, &scope, listing).await,
        Verb::Deleted | Verb::Changed => {
            let since = input.is_set("since").then(|| input.number("since"));
            history::list(registry, &scope, verb, since, listing).await
        }
        Verb::Recover => recover::print(registry, &scope, listing.report).await,
    }
}

/// The reader with the keys in the `EncryptionConfiguration` at `path`, which may be empty.
fn object_reader(host: &impl Host, path: &str) -> Result<Rc<k8s::Reader>, Failure> {
    /// More than a configuration may have, so that the reader reports a larger file.
    const READ_BYTES: u64 = 2 * 1024 * 1024;
    if path.is_empty() {
        return Ok(host.kubernetes_reader());
    }
    let file = host.open(path).map_err(Failure::error)?;
    let bytes = file.read(0, file.size().min(READ_BYTES) as usize);
    let reader = bytes.and_then(|bytes| k8s::Reader::with_keys(&bytes));
    reader.map(Rc::new).map_err(|why| Failure::error(format!("cannot use {path}: {why}")))
}

async fn get<H: Host>(
    mut registry: Registry<'_, H>,
    scope: &Scope,
    mut listing: Listing<'_, H>,
) -> Result<(), Failure> {
    let (root, revision) = (registry.root.clone(), registry.revision);
    listing.begin(scope, true);
    for target in &scope.targets {
        if target.name.is_some() {
            match registry.find(&scope.keys(&root, target)).await? {
                Some(pair) => listing.add(&root, &target.resource, &pair),
                None => listing.report.fail(&scope.not_found(target)),
            }
            continue;
        }
        let add = |pair: &api::kv::KeyValue| {
            if KeyPath::below(&root, &pair.key).is_some_and(|key_path| scope.has(&root, &key_path))
            {
                listing.add(&root, &target.resource, pair);
            }
        };
        registry.each(&scope.prefix(&root, target), revision, false, add).await?;
    }
    listing.finish(scope)
}
