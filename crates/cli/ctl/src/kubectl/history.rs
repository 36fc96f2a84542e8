//! `deleted` and `changed`: what has happened to objects, in the order of the revisions.

use std::collections::BTreeMap;

use api::Bytes;
use api::kv::KeyValue;
use k8s::{KeyPath, Resource};

use super::Verb;
use super::listing::Listing;
use super::registry::Registry;
use super::scope::Scope;
use crate::Host;
use crate::shell::Failure;

/// The newest change of an object.
struct Change {
    revision: i64,
    what: &'static str,
    /// The revision at which the object that is shown for it can be read.
    shown_at: i64,
}

pub(super) async fn list<H: Host>(
    mut registry: Registry<'_, H>,
    scope: &Scope,
    verb: Verb,
    since: Option<i64>,
    mut listing: Listing<'_, H>,
) -> Result<(), Failure> {
    let (root, revision) = (registry.root.clone(), registry.revision);
    if since.is_some_and(|since| since > revision) {
        return Err(Failure::error(format!("--since is later than the revision {revision}")));
    }
    let (since, compacted) = (since.unwrap_or(0), registry.history().await?.compact_revision);
    if since < compacted {
        listing.report.print_line(&format!(
            "Warning: deletions up to revision {compacted} are unknown, because the history is \
             compacted. An older backup may have them"
        ));
    }
    let mut changes = Vec::from_iter(changes(&mut registry, scope, verb, since).await?);
    changes.sort_by_key(|(_, change)| change.revision);
    let named = scope.targets.iter().map(|target| target.resource.clone());
    let known: Vec<Resource> = named.chain(Resource::built_in()).collect();
    listing.begin(scope, false);
    for (key, Change { revision, what, shown_at }) in changes {
        let Some(key_path) = KeyPath::below(&root, &key) else { continue };
        let path = key_path.prefix[root.len()..].trim_end_matches('/');
        let name = match known.iter().find(|resource| resource.path == path) {
            Some(resource) => resource.object_name(key_path.name),
            None => Resource::named(&key_path.kind()).object_name(key_path.name),
        };
        let pair = if listing.needs_values() { registry.get(&key, shown_at).await? } else { None };
        let pair = pair.unwrap_or(KeyValue { key: key.clone(), ..<_>::default() });
        listing.add_change(name, &key_path, &pair, (revision, what));
    }
    listing.finish(scope)
}

async fn changes<H: Host>(
    registry: &mut Registry<'_, H>,
    scope: &Scope,
    verb: Verb,
    since: i64,
) -> api::Result<BTreeMap<Bytes, Change>> {
    let (root, now) = (registry.root.clone(), registry.revision);
    let is_named =
        |key: &[u8]| KeyPath::below(&root, key).is_some_and(|key_path| scope.has(&root, &key_path));
    let history = registry.history().await?;
    let deleted = |(key, revision): (&Bytes, i64)| {
        (key.clone(), Change { revision, what: "deleted", shown_at: revision - 1 })
    };
    let mut changes: BTreeMap<_, _> =
        history.deletions().filter(|(key, at)| *at > since && is_named(key)).map(deleted).collect();
    let mut prefixes: Vec<_> =
        scope.targets.iter().map(|target| scope.prefix(&root, target)).collect();
    prefixes.extend(prefixes.is_empty().then(|| root.clone()));
    prefixes.sort();
    prefixes.dedup();
    for prefix in prefixes {
        let record = |pair: &KeyValue| {
            let what = match changes.get_mut(&pair.key) {
                Some(deletion) if verb == Verb::Deleted => return deletion.what = "recreated",
                Some(_) => "recreated",
                None if verb == Verb::Deleted || pair.mod_revision <= since => return,
                None if !is_named(&pair.key) => return,
                None if pair.create_revision > since => "created",
                None => "modified",
            };
            let change = Change { revision: pair.mod_revision, what, shown_at: now };
            changes.insert(Bytes::copy_from_slice(&pair.key), change);
        };
        registry.each(&prefix, now, true, record).await?;
    }
    Ok(changes)
}
