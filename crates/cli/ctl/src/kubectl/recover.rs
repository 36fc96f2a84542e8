//! `recover`: prints what `kubectl apply` needs to bring back an object or a namespace.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use api::Error;
use api::kv::KeyValue;
use k8s::{KeyPath, Object};

use super::listing::Report;
use super::registry::{History, Registry};
use super::scope::{Scope, Target};
use crate::Host;
use crate::shell::Failure;

const SERVICES: &str = "services/specs/";
/// The most objects of one kind that are named as left out, and the most earlier deletions.
const NAMED: usize = 20;
/// What workloads need, and what is therefore applied before them.
const FIRST: [&str; 9] = [
    SERVICES,
    "networkpolicies/",
    "serviceaccounts/",
    "roles/",
    "rolebindings/",
    "secrets/",
    "configmaps/",
    "limitranges/",
    "persistentvolumeclaims/",
];
/// A new quota refuses all that it covers until its controller has counted.
const LAST: &str = "resourcequotas/";

/// The patch that keeps a volume when its claim is deleted.
const RETAIN: &str = r#"{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}"#;

/// An object before its deletion began.
struct Found {
    object: Object,
    pair: KeyValue,
    /// The newest revision at which it was so; `None` if that is compacted.
    revision: Option<i64>,
    /// Whether its deletion has begun, and has not ended.
    is_pending: bool,
}

struct Output<'h, H> {
    report: Report<'h, H>,
    /// `None` for a user who may not read it.
    history: Option<Rc<History>>,
    documents: usize,
}

pub(super) async fn print<H: Host>(
    mut registry: Registry<'_, H>,
    scope: &Scope,
    report: Report<'_, H>,
) -> Result<(), Failure> {
    let history = match registry.history().await {
        Err(Error::PermissionDenied) => {
            report.print_line(
                "Warning: without the permission to read all keys, deletions are unknown",
            );
            None
        }
        history => Some(history?),
    };
    let mut output = Output { report, history, documents: 0 };
    for target in &scope.targets {
        let Some(found) = find(&mut registry, scope, target, &mut output.report).await? else {
            continue;
        };
        if let Err(error) = output.recover(&mut registry, target, found).await {
            output
                .report
                .print_line("Warning: the output is incomplete. Save a backup, and use --file");
            return Err(error.into());
        }
    }
    output.report.finish()
}

/// Finds the newest version of an object that is not marked for deletion.
async fn find<H: Host>(
    registry: &mut Registry<'_, H>,
    scope: &Scope,
    target: &Target,
    report: &mut Report<'_, H>,
) -> api::Result<Option<Found>> {
    let (keys, mut revision) = (scope.keys(&registry.root, target), registry.revision);
    let mut pair = registry.find(&keys).await?;
    // A deletion that was under way at an earlier revision may have ended since.
    let mut is_pending = false;
    if let Some(pair) = &pair {
        let now = registry.get(&pair.key, registry.newest).await?;
        let same = now.filter(|now| now.create_revision == pair.create_revision);
        is_pending = same.is_some_and(|now| is_marked(registry, &now));
    }
    if pair.is_none() {
        let history = registry.history().await?;
        let Some((key, at)) =
            keys.iter().find_map(|key| Some((key, history.deletion(key, revision)?)))
        else {
            let since = history.compact_revision.max(1);
            report.fail(&format!(
                "{}, nor in the history from revision {since} on",
                scope.not_found(target)
            ));
            return Ok(None);
        };
        (pair, revision) = (registry.get(key, at - 1).await?, at - 1);
    }
    let Some(pair) = pair else { return Ok(None) };
    let (pair, until) = before_deletion(registry, pair, revision + 1).await?;
    Ok(report.read(&pair).map(|object| {
        let revision = (!object.is_terminating()).then_some(until - 1);
        Found { object, pair, revision, is_pending }
    }))
}

fn is_marked<H: Host>(registry: &Registry<'_, H>, pair: &KeyValue) -> bool {
    registry.object(pair).is_some_and(|object| object.is_terminating())
}

/// Goes back from a version that lasted until the revision `until`, to the last one that is not
/// marked for deletion, or else to the oldest that is left. Also returns until when that lasted.
async fn before_deletion<H: Host>(
    registry: &mut Registry<'_, H>,
    mut pair: KeyValue,
    mut until: i64,
) -> api::Result<(KeyValue, i64)> {
    while is_marked(registry, &pair) {
        match registry.get(&pair.key, pair.mod_revision - 1).await {
            Ok(Some(earlier)) => (until, pair) = (pair.mod_revision, earlier),
            Ok(None) | Err(Error::Compacted) => break,
            Err(error) => return Err(error),
        }
    }
    Ok((pair, until))
}

impl<H: Host> Output<'_, H> {
    async fn recover(
        &mut self,
        registry: &mut Registry<'_, H>,
        target: &Target,
        Found { object, pair, revision, is_pending }: Found,
    ) -> api::Result<()> {
        let name = target.name.as_deref().unwrap_or_default();
        let full_name = target.resource.object_name(name);
        self.report.print_line(&match revision {
            Some(revision) => format!("{full_name}, as it was at revision {revision}"),
            None => format!("{full_name}, as it was during its deletion"),
        });
        if is_pending {
            self.report.print_line(&format!("Warning: {full_name} {}", pending_text(&object)));
        }
        self.print(object, &pair);
        if target.resource.path != "namespaces" {
            return Ok(());
        }
        let compacted = self.history.as_ref().map(|history| history.compact_revision);
        let at = revision.or(compacted).unwrap_or(registry.revision).max(pair.mod_revision);
        let selecting = self.print_contents(registry, name, at).await?;
        self.warn_of_earlier(registry, name, at, selecting).await?;
        if revision.is_none() {
            self.report.fail(&format!(
                "the deletion of {full_name} began before the last compaction, so this is only \
                 what was left at revision {at}. An older backup has the rest"
            ));
        } else if compacted > Some(pair.create_revision) {
            self.report.print_line(&format!(
                "Warning: what was deleted from it up to revision {} is unknown, because the \
                 history is compacted. An older backup may have it",
                compacted.unwrap_or_default()
            ));
        }
        Ok(())
    }

    /// Prints the objects in a namespace. Returns the names of its Services with a selector.
    async fn print_contents(
        &mut self,
        registry: &mut Registry<'_, H>,
        namespace: &str,
        revision: i64,
    ) -> api::Result<BTreeSet<String>> {
        let (mut prefixes, start) = (registry.prefixes(revision).await?, registry.root.len());
        prefixes.sort_by_key(|prefix| {
            let path = &prefix[start..];
            (path == LAST, FIRST.iter().position(|first| *first == path).unwrap_or(FIRST.len()))
        });
        let (mut left_out, mut selecting) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        for prefix in prefixes {
            let visit = |pair: &KeyValue| {
                let Some(object) = self.report.read(pair) else {
                    let key_path = KeyPath::below(&prefix[..start], &pair.key);
                    let name =
                        key_path.map(|key_path| format!("{}/{}", key_path.kind(), key_path.name));
                    return left_out.entry("cannot be read").or_default().extend(name);
                };
                if &prefix[start..] == SERVICES && object.json["spec"]["selector"].is_object() {
                    selecting.insert(object.text("/metadata/name").into());
                }
                let why = object.why_left_out(&selecting);
                match why.or(object.is_terminating().then_some("being deleted")) {
                    Some(why) => left_out.entry(why).or_default().push(name_of(&object)),
                    None => self.print(object, pair),
                }
            };
            registry.each(&format!("{prefix}{namespace}/"), revision, false, visit).await?;
        }
        for (why, names) in left_out {
            let list = if why == "events" { names.len().to_string() } else { by_kind(&names) };
            self.report.print_line(&format!("Left out ({why}): {list}"));
        }
        Ok(selecting)
    }

    /// Names what was deleted before the namespace, as by `kubectl delete -f` or `helm uninstall`.
    async fn warn_of_earlier(
        &self,
        registry: &mut Registry<'_, H>,
        namespace: &str,
        revision: i64,
        mut selecting: BTreeSet<String>,
    ) -> api::Result<()> {
        let Some(history) = &self.history else { return Ok(()) };
        let (root, mut missing) = (registry.root.clone(), Vec::new());
        let is_inside = |key_path: KeyPath<'_>| {
            key_path.namespace == Some(namespace) && key_path.kind() != "events"
        };
        let keys: Vec<_> = history.deletions().map(|(key, _)| key).collect();
        // In this order, Services come before their Endpoints.
        for key in
            keys.into_iter().rev().filter(|key| KeyPath::below(&root, key).is_some_and(is_inside))
        {
            let Some(at) = history.deletion(key, revision) else { continue };
            let (now, last) =
                (registry.get(key, revision).await?, registry.get(key, at - 1).await?);
            let Some(last) = last.filter(|_| now.is_none()) else { continue };
            // A pod that is being deleted looks finished.
            let (last, at) = before_deletion(registry, last, at).await?;
            let name = match registry.object(&last) {
                Some(object) if object.why_left_out(&selecting).is_some() => continue,
                Some(object) => {
                    if object.text("/kind") == "Service"
                        && object.json["spec"]["selector"].is_object()
                    {
                        selecting.insert(object.text("/metadata/name").into());
                    }
                    name_of(&object)
                }
                None => String::from_utf8_lossy(key).into(),
            };
            missing.push((Reverse(at), format!("{name} (--rev {})", at - 1)));
        }
        missing.sort();
        if !missing.is_empty() {
            let mut names: Vec<_> = missing.into_iter().map(|(_, name)| name).collect();
            if names.len() > NAMED {
                let more = names.drain(NAMED..).count();
                names.push(format!("and {more} more, which `deleted -n {namespace}` lists"));
            }
            let names = names.join(", ");
            self.report.print_line(&format!("Warning: deleted earlier, and not included: {names}"));
        }
        Ok(())
    }

    fn print(&mut self, object: Object, pair: &KeyValue) {
        let name = name_of(&object);
        let earlier =
            self.history.as_ref().and_then(|all| all.deletion(&pair.key, pair.mod_revision));
        let manifest = object.into_manifest();
        let recreated = earlier.map(|at| {
            format!("it was made again after a deletion; --rev {} has the one before", at - 1)
        });
        for warning in recreated.iter().chain(&manifest.warnings) {
            self.report.print_line(&format!("Warning: {name}: {warning}"));
        }
        if let Some(why) = &manifest.failure {
            self.report.fail(&format!("{name} cannot be applied: {why}"));
        }
        let separator = if self.documents > 0 { "---\n" } else { "" };
        self.documents += 1;
        self.report.host.print(format!("{separator}{}", manifest.yaml()).as_bytes());
    }
}

fn pending_text(object: &Object) -> String {
    let text = "is still being deleted, and applying this does not stop that. Save it, and apply \
        it once the object is gone";
    match object.text("/spec/volumeName") {
        "" => text.into(),
        volume => format!(
            "{text}. Its data may go with it, so first: kubectl patch pv {volume} -p '{RETAIN}'"
        ),
    }
}

fn name_of(object: &Object) -> String {
    format!("{}/{}", object.text("/kind"), object.text("/metadata/name"))
}

/// Lists `KIND/NAME`s, but only counts a kind that has many, so that it hides no other.
fn by_kind(names: &[String]) -> String {
    let kind = |name: &str| name.split('/').next().unwrap_or_default().to_owned();
    let list = |group: &[String]| match group.len() {
        ..=NAMED => group.join(", "),
        count => format!("{count} of the kind {}", kind(&group[0])),
    };
    Vec::from_iter(names.chunk_by(|a, b| kind(a) == kind(b)).map(list)).join(", ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn many_pods_do_not_hide_another_kind() {
        let pods = (0..21).map(|number| format!("Pod/{number}"));
        let names = Vec::from_iter(pods.chain(["Thing/a".into()]));
        assert_eq!(super::by_kind(&names), "21 of the kind Pod, Thing/a");
    }
}
