//! Groups and ranks the keys below a prefix.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;

use backup::Catalog;
use k8s::KeyPath;
use serde::{Deserialize, Serialize};

use crate::key_usage::{KeyUsage, Use};

/// The byte that divides keys into prefixes.
const SEPARATOR: u8 = b'/';

/// A key with its space.
type Key<'a> = (&'a [u8], Use);

/// A row of a report: a key, or a group of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The key, the prefix, or the name of a kind or a namespace.
    pub name: Vec<u8>,
    /// The longest prefix that all its keys have.
    pub prefix: Vec<u8>,
    /// Whether this is a single key.
    pub is_key: bool,
    /// The space of its keys.
    pub space: Use,
    /// The largest parts of a prefix in [`Report::prefixes`].
    pub parts: Vec<Self>,
}

/// The use of space below a prefix. Each list has its largest entries, in descending order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The revision that was measured.
    pub revision: i64,
    /// The compact revision, or 0; `None` if the old versions could not be read, and count as 0.
    pub compact_revision: Option<i64>,
    /// The sum of all keys.
    pub total: Use,
    /// The prefixes and keys at the first level at which the keys differ, by all their bytes.
    pub prefixes: Vec<Entry>,
    /// The keys, by the bytes of their newest version.
    pub largest_keys: Vec<Entry>,
    /// The keys, by their rewrites.
    pub rewritten_keys: Vec<Entry>,
    /// The prefixes, by the rewrites of the keys directly below them.
    pub rewritten_prefixes: Vec<Entry>,
    /// The kinds of Kubernetes' objects, by all their bytes.
    pub kinds: Vec<Entry>,
    /// The namespaces of Kubernetes' objects, by all their bytes.
    pub namespaces: Vec<Entry>,
}

impl Report {
    /// The report on a cluster, with at most `top` entries in each list.
    #[must_use]
    pub fn of_usage(key_usage: &KeyUsage, prefix: &[u8], top: usize) -> Self {
        let keys = key_usage.keys.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        let keys = keys.take_while(|(key, _)| key.starts_with(prefix));
        let keys: Vec<Key<'_>> = keys.map(|(key, space)| (&**key, *space)).collect();
        Self::of(&keys, top, key_usage.revision, key_usage.compact_revision)
    }

    /// The report on a backup, with at most `top` entries in each list.
    #[must_use]
    pub fn of_backup(catalog: &Catalog, prefix: &[u8], top: usize) -> Self {
        let mut keys = Vec::with_capacity(catalog.with_prefix(prefix).count());
        for (key, versions) in catalog.with_prefix(prefix) {
            let mut space = Use::default();
            for change in versions {
                space.record(change.version, key.len() as u64 + u64::from(change.value_bytes));
            }
            keys.push((key, space));
        }
        Self::of(&keys, top, catalog.revision, Some(catalog.compact_revision))
    }

    /// `keys` are sorted.
    fn of(keys: &[Key<'_>], top: usize, revision: i64, compact_revision: Option<i64>) -> Self {
        let (bytes, rewrites) = (|space: &Use| space.bytes(), |space: &Use| space.rewrites);
        let single = || keys.chunks(1).map(|key| Group::of(key, key[0].0));
        let mut prefixes = Vec::new();
        for (group, keys) in largest(split(keys), top, |(group, _)| group.space.bytes()) {
            let parts = split(keys).map(|(part, _)| part).filter(|_| keys.len() > 1);
            prefixes.push(Entry { parts: ranked(parts, top, bytes), ..group.into() });
        }
        let rewritten = keys.iter().filter(|(_, space)| space.rewrites > 0);
        let parents = gather(rewritten, |key| Some(parent(key)).filter(|name| !name.is_empty()));
        let kinds = gather(keys.iter(), |key| Some(KeyPath::of(key)?.prefix.as_bytes()));
        let namespaces = gather(keys.iter(), |key| Some(KeyPath::of(key)?.namespace?.as_bytes()));
        let name_kind = |kind: Entry| {
            let name =
                KeyPath::of(&kind.name).map_or_else(Vec::new, |key_path| key_path.kind().into());
            Entry { name, prefix: kind.name.clone(), ..kind }
        };
        Self {
            revision,
            compact_revision,
            total: Group::of(keys, &[]).space,
            prefixes,
            largest_keys: ranked(single(), top, |space| space.live_bytes),
            rewritten_keys: ranked(single(), top, rewrites),
            rewritten_prefixes: ranked(parents, top, rewrites),
            kinds: ranked(kinds, top, bytes).into_iter().map(name_kind).collect(),
            namespaces: ranked(namespaces, top, bytes),
        }
    }
}

/// An [`Entry`] that borrows from the keys.
struct Group<'a> {
    name: &'a [u8],
    prefix: &'a [u8],
    is_key: bool,
    space: Use,
}

impl<'a> Group<'a> {
    /// The sum of keys that all begin with `name`.
    fn of(keys: &[Key<'a>], name: &'a [u8]) -> Self {
        let mut space = Use::default();
        keys.iter().for_each(|key| space += key.1);
        Self { name, prefix: name, is_key: matches!(keys, [(key, _)] if *key == name), space }
    }
}

impl From<Group<'_>> for Entry {
    fn from(Group { name, prefix, is_key, space }: Group<'_>) -> Self {
        Self { name: name.into(), prefix: prefix.into(), is_key, space, parts: Vec::new() }
    }
}

fn common<'a>(a: &'a [u8], b: &[u8]) -> &'a [u8] {
    &a[..a.iter().zip(b).take_while(|(a, b)| a == b).count()]
}

/// The beginning of a key up to its last separator.
fn parent(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == SEPARATOR).map_or(0, |index| index + 1)]
}

/// The deepest prefix that sorted keys share.
fn shared<'a>(keys: &[Key<'a>]) -> &'a [u8] {
    keys.first().zip(keys.last()).map_or(&[], |(first, last)| parent(common(first.0, last.0)))
}

/// Divides sorted keys at the first level at which they differ.
fn split<'k, 'a>(keys: &'k [Key<'a>]) -> impl Iterator<Item = (Group<'a>, &'k [Key<'a>])> {
    let base = shared(keys).len();
    let name = move |key: &'a [u8]| {
        let end = key[base..].iter().position(|byte| *byte == SEPARATOR);
        &key[..end.map_or(key.len(), |end| base + end + 1)]
    };
    keys.chunk_by(move |a, b| name(a.0) == name(b.0)).map(|keys| match keys {
        [(key, _)] => (Group::of(keys, key), keys),
        _ => (Group::of(keys, shared(keys)), keys),
    })
}

/// Sums up keys by a name. Keys without one are left out.
fn gather<'k, 'a: 'k>(
    keys: impl Iterator<Item = &'k Key<'a>>,
    name_of: fn(&'a [u8]) -> Option<&'a [u8]>,
) -> impl Iterator<Item = Group<'a>> {
    let mut groups = BTreeMap::new();
    for &(key, space) in keys {
        let Some(name) = name_of(key) else { continue };
        let new = || Group { name, prefix: parent(key), is_key: false, space: Use::default() };
        let group = groups.entry(name).or_insert_with(new);
        group.prefix = parent(common(group.prefix, key));
        group.space += space;
    }
    groups.into_values()
}

fn ranked<'a>(
    groups: impl Iterator<Item = Group<'a>>,
    top: usize,
    rank: impl Fn(&Use) -> u64,
) -> Vec<Entry> {
    largest(groups, top, |group| rank(&group.space)).map(Entry::from).collect()
}

/// The `top` items with the highest rank above 0. Of equal ones, the first come first.
fn largest<T>(
    items: impl Iterator<Item = T>,
    top: usize,
    rank: impl Fn(&T) -> u64,
) -> impl Iterator<Item = T> {
    let mut kept = BTreeMap::new();
    for (index, item) in items.enumerate().filter(|(_, item)| rank(item) > 0) {
        kept.insert((Reverse(rank(&item)), index), item);
        if kept.len() > top {
            kept.pop_last();
        }
    }
    kept.into_values()
}

#[cfg(test)]
mod tests {
    use api::kv::KeyValue;

    use super::*;

    /// Each put is a key and the length of its value.
    fn report(puts: &[(&str, usize)], prefix: &str, top: usize) -> Report {
        let mut key_usage = KeyUsage::default();
        for (key, length) in puts {
            let (key, value) = (key.as_bytes().to_vec().into(), vec![0; *length].into());
            key_usage.record(&KeyValue { key, value, version: 1, ..<_>::default() });
        }
        Report::of_usage(&key_usage, prefix.as_bytes(), top)
    }

    fn names(entries: &[Entry]) -> Vec<&str> {
        entries.iter().map(|entry| str::from_utf8(&entry.name).unwrap()).collect()
    }

    #[test]
    fn keys_are_divided_where_they_first_differ() {
        let puts = [("/a/b/c/1", 50), ("/a/b/c/2", 70), ("/a/b", 0), ("/a/x/y", 900), ("z", 1)];
        let below = report(&puts, "/a", 9);
        assert_eq!(names(&below.prefixes), ["/a/x/y", "/a/b/c/", "/a/b"]);
        assert_eq!(names(&below.prefixes[1].parts), ["/a/b/c/2", "/a/b/c/1"]);
        assert!(below.prefixes[0].is_key && below.prefixes[0].parts.is_empty());
        assert_eq!((below.total.keys, below.prefixes[1].space.live_bytes), (4, 136));
        let all = report(&puts, "", 1);
        assert_eq!((names(&all.prefixes), all.total.keys), (vec!["/a/"], 5));
        assert_eq!(report(&puts, "none", 9), Report::default());
    }

    #[test]
    fn old_versions_count_for_prefixes_but_not_for_the_largest_keys() {
        let puts = [("a/1", 90), ("a/1", 90), ("a/1", 1), ("a/2", 1), ("a/2", 1), ("b/1", 99)];
        let report = report(&puts, "", 9);
        assert_eq!(names(&report.prefixes), ["a/", "b/1"]);
        assert_eq!(names(&report.largest_keys), ["b/1", "a/1", "a/2"]);
        assert_eq!(names(&report.rewritten_keys), ["a/1", "a/2"]);
        assert_eq!(names(&report.rewritten_prefixes), ["a/"]);
        assert_eq!(report.rewritten_prefixes[0].space.rewrites, 3);
    }

    #[test]
    fn objects_of_kubernetes_are_summed_by_kind_and_namespace() {
        let puts = [
            ("/registry/pods/web/a", 100),
            ("/registry/pods/db/a", 100),
            ("/registry/secrets/web/a", 50),
            ("/registry/minions/n", 900),
        ];
        let report = report(&puts, "", 9);
        assert_eq!(names(&report.kinds), ["nodes", "pods", "secrets"]);
        assert_eq!(report.kinds[1].prefix, b"/registry/pods/");
        assert_eq!(names(&report.namespaces), ["web", "db"]);
        assert_eq!(report.namespaces[0].prefix, b"/registry/");
    }
}
