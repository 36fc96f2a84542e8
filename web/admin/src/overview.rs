//! Finds what matters first in a backup of Kubernetes. It reads no values but those of
//! namespaces, so it needs no `EncryptionConfiguration`.

use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;
use api::kv::RangeRequest;
use backup::Catalog;
use k8s::{KeyPath, Object};
use kvorum_web::data::rules::overview::{Column, Row};
use kvorum_web::keys::rules::link;
use kvorum_web::page::rules::section::keys_address;
use kvorum_web::shared::rules::text;
use usage::Report;

/// The most rows of deletions and of kinds, and the most namespaces.
const ROWS_MAX: usize = 8;
const NAMESPACES_MAX: usize = 500;

/// The columns of the overview; none if the backup has no namespace.
pub(crate) fn of(catalog: &mut Catalog) -> Vec<Column> {
    let (mut namespaces, mut counts) = (Vec::new(), BTreeMap::<_, u64>::new());
    let (mut gone, mut namespace_keys) = (BTreeSet::new(), Vec::new());
    for (key, versions) in catalog.with_prefix(b"/") {
        let Some(place) = KeyPath::of(key).filter(|place| !place.is_noise()) else { continue };
        if versions.last().is_none_or(|last| last.version == 0) {
            gone.insert(key);
        } else if let Some(namespace) = place.namespace {
            *counts.entry(namespace).or_default() += 1;
        } else if is_namespace(&place) {
            namespaces.push(place);
            namespace_keys.push(Bytes::copy_from_slice(key));
        }
    }
    if namespaces.is_empty() {
        return Vec::new();
    }
    let (mut listed, deletions) =
        (of_namespaces(&namespaces, &counts), of_deletions(catalog, gone));
    for (row, key) in listed.rows.iter_mut().zip(namespace_keys) {
        if is_terminating(catalog, key) {
            row.detail += ", being deleted";
        }
    }
    vec![listed, deletions, of_space(catalog)]
}

/// Whether the object with this key can be read, and is marked for deletion.
fn is_terminating(catalog: &mut Catalog, key: Bytes) -> bool {
    let found = catalog.range(&RangeRequest { key, ..<_>::default() });
    let object = found.ok().and_then(|found| Object::read(&found.kvs.first()?.value, 0).ok());
    object.is_some_and(|object| !object.text("/metadata/deletionTimestamp").is_empty())
}

fn is_namespace(place: &KeyPath<'_>) -> bool {
    place.prefix[place.root.len()..] == *"namespaces/"
}

fn objects(count: u64) -> String {
    format!("{} object{}", text::number(count), if count == 1 { "" } else { "s" })
}

fn of_namespaces(namespaces: &[KeyPath<'_>], counts: &BTreeMap<&str, u64>) -> Column {
    let row = |KeyPath { root, name, .. }: &KeyPath<'_>| Row {
        name: (*name).into(),
        address: keys_address(root.as_bytes(), format!("/{name}/").as_bytes()),
        detail: objects(counts.get(name).copied().unwrap_or(0)),
    };
    let note = match namespaces.len() {
        ..=NAMESPACES_MAX => String::new(),
        count => format!("These are the first {NAMESPACES_MAX} of {}.", text::number(count as u64)),
    };
    let rows = namespaces.iter().take(NAMESPACES_MAX).map(row).collect();
    Column { title: "Namespaces".into(), rows, note }
}

/// The last deletions of the keys that are `gone`. A deleted namespace stands for its objects, and
/// the last object of a kind in a namespace for the others.
fn of_deletions(catalog: &Catalog, mut gone: BTreeSet<&[u8]>) -> Column {
    let places = gone.iter().filter_map(|key| KeyPath::of(key));
    let namespaces: BTreeSet<_> = places.filter(is_namespace).map(|place| place.name).collect();
    let mut rows: Vec<(_, Row, u64)> = Vec::new();
    for (revision, key) in catalog.deletions(b"/", b"0", 0).into_iter().rev() {
        let Some(place) = KeyPath::of(key).filter(|_| gone.remove(key)) else { continue };
        let group = match place.namespace {
            Some(namespace) if namespaces.contains(namespace) => ("", Some(namespace)),
            None if is_namespace(&place) => ("", Some(place.name)),
            namespace => (place.prefix, namespace),
        };
        if let Some((.., others)) = rows.iter_mut().find(|row| row.0 == group) {
            *others += 1;
        } else if rows.len() < ROWS_MAX {
            let inside = place.namespace.map(|name| format!(" in {name}")).unwrap_or_default();
            let name = format!("{}/{}{inside}", place.kind(), place.name);
            let (address, detail) = (link::to(key, Some(revision - 1)), format!("at {revision}"));
            rows.push((group, Row { name, address, detail }, 0));
        }
    }
    let note = match catalog.compact_revision {
        0 if rows.is_empty() => "Nothing was deleted.".into(),
        0 => String::new(),
        revision => format!("Deletions up to revision {revision} are compacted away."),
    };
    let counted = |((kind, _), row, others): ((&str, _), Row, u64)| match others {
        0 => row,
        _ if kind.is_empty() => {
            Row { detail: format!("with {}, {}", objects(others), row.detail), ..row }
        }
        _ => Row { detail: format!("and {} more, {}", text::number(others), row.detail), ..row },
    };
    Column { title: "Deleted last".into(), rows: rows.into_iter().map(counted).collect(), note }
}

fn of_space(catalog: &Catalog) -> Column {
    let row = |kind: usage::Entry| Row {
        name: String::from_utf8_lossy(&kind.name).into(),
        address: keys_address(&kind.prefix, b""),
        detail: text::size(kind.space.bytes()),
    };
    let rows = Report::of_backup(catalog, b"/", ROWS_MAX).kinds.into_iter().map(row).collect();
    let note = "Sizes include old versions. Space has more.".into();
    Column { title: "What takes the space".into(), rows, note }
}
