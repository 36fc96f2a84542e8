//! The keys of objects: `/registry/[GROUP/]RESOURCE/[NAMESPACE/]NAME`. Only the name of a group has
//! a dot, and most built-in resources are stored without theirs.

use crate::object::Object;
use crate::table;

/// The prefixes below which Kubernetes and OpenShift store objects by default.
const ROOTS: [&str; 3] = ["/registry/", "/kubernetes.io/", "/openshift.io/"];

/// The resources that are stored under their names from before Kubernetes 1.0.
const OLD_NAMES: [(&str, &str); 5] = [
    ("nodes", "minions"),
    ("services", "services/specs"),
    ("endpoints", "services/endpoints"),
    ("replicationcontrollers", "controllers"),
    ("ingresses", "ingress"),
];

/// The built-in groups that keys name, because servers of their own have once served them.
const STORED_GROUPS: [&str; 2] = ["apiextensions.k8s.io", "apiregistration.k8s.io"];

/// The resources that are left out of a history unless they are named.
const NOISE: [&str; 5] = ["events", "leases", "masterleases", "peerserverleases", "ranges"];

/// The parts of an object's key.
#[derive(Debug, PartialEq, Eq)]
pub struct KeyPath<'a> {
    /// The API server's prefix of all keys, with a slash at its end.
    pub root: &'a str,
    /// The beginning of the key, up to the end of the resource's name.
    pub prefix: &'a str,
    /// The API group, if the key has one.
    group: Option<&'a str>,
    resource: &'a str,
    /// The object's namespace, if it has one.
    pub namespace: Option<&'a str>,
    /// The object's name.
    pub name: &'a str,
}

/// A type of objects, with the names that kubectl takes for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// The name, such as `deployments`.
    pub plural: String,
    /// The API group, such as `apps`; empty for the core group.
    pub group: String,
    /// The kind in lower case; the plural if nothing tells it.
    singular: String,
    short_names: Vec<String>,
    /// The categories of a custom resource, such as `all`.
    pub categories: Vec<String>,
    /// Whether its objects are in namespaces; `None` if its definition cannot be read.
    pub is_namespaced: Option<bool>,
    /// The part of its keys between the root and the namespace or name, without slashes around.
    pub path: String,
}

impl<'a> KeyPath<'a> {
    /// Parses a key below one of the usual prefixes.
    #[must_use]
    pub fn of(key: &'a [u8]) -> Option<Self> {
        ROOTS.iter().find_map(|root| Self::below(root, key))
    }

    /// Parses a key below `root`, which ends with a slash.
    #[must_use]
    pub fn below(root: &str, key: &'a [u8]) -> Option<Self> {
        let key = str::from_utf8(key).ok()?;
        let path = key.strip_prefix(root)?;
        let (first, rest) = path.split_once('/')?;
        let renamed = |&(name, old): &(&'static str, &str)| {
            Some((None, name, path.strip_prefix(old)?.strip_prefix('/')?))
        };
        let (group, resource, rest) = match rest.split_once('/') {
            _ if let Some(found) = OLD_NAMES.iter().find_map(renamed) => found,
            Some((resource, rest)) if first.contains('.') => (Some(first), resource, rest),
            _ => (None, first, rest),
        };
        let (namespace, name) = rest.split_once('/').map_or((None, rest), |(a, b)| (Some(a), b));
        let (root, prefix) = (&key[..root.len()], &key[..key.len() - rest.len()]);
        Some(Self { root, prefix, group, resource, namespace, name })
    }

    /// Whether its objects change all the time, or are the API server's own.
    #[must_use]
    pub fn is_noise(&self) -> bool {
        self.group.is_none() && NOISE.contains(&self.resource)
    }

    /// The resource as kubectl takes it, such as `pods` or `certificates.cert-manager.io`.
    #[must_use]
    pub fn kind(&self) -> String {
        dotted(self.resource, self.group.unwrap_or_default())
    }
}

impl Resource {
    /// The built-in resources, those of the core group first.
    #[must_use]
    pub fn built_in() -> Vec<Self> {
        let parse = |words: Vec<&str>| {
            let (plural, group) = words[0].split_once('.').unwrap_or((words[0], ""));
            let path = match OLD_NAMES.iter().find(|(name, _)| *name == plural) {
                Some((_, old)) => (*old).into(),
                None if STORED_GROUPS.contains(&group) => format!("{group}/{plural}"),
                None => plural.into(),
            };
            Self {
                singular: words[1].to_lowercase(),
                short_names: words[3..].iter().map(|&name| name.into()).collect(),
                is_namespaced: Some(words[2] == "namespace"),
                path,
                ..Self::named(words[0])
            }
        };
        let mut all: Vec<Self> = table::lines("R").map(parse).collect();
        all.sort_by_key(|resource| !resource.group.is_empty());
        all
    }

    /// A resource of which only the name is known, as `PLURAL` or `PLURAL.GROUP`.
    #[must_use]
    pub fn named(name: &str) -> Self {
        let (plural, group) = name.split_once('.').unwrap_or((name, ""));
        Self {
            plural: plural.into(),
            group: group.into(),
            singular: plural.into(),
            short_names: Vec::new(),
            categories: Vec::new(),
            is_namespaced: None,
            path: if group.is_empty() { plural.into() } else { format!("{group}/{plural}") },
        }
    }

    /// The resource of a `CustomResourceDefinition`.
    #[must_use]
    pub fn defined_by(definition: &Object) -> Self {
        let short_names = definition.items("/spec/names/shortNames").iter();
        let names = short_names.filter_map(|name| name.as_str());
        Self {
            singular: definition.text("/spec/names/kind").to_lowercase(),
            short_names: names
                .chain([definition.text("/spec/names/singular")])
                .map(Into::into)
                .collect(),
            categories: (definition.items("/spec/names/categories").iter())
                .filter_map(|name| Some(name.as_str()?.into()))
                .collect(),
            is_namespaced: Some(definition.text("/spec/scope") == "Namespaced"),
            ..Self::named(definition.text("/metadata/name"))
        }
    }

    /// Whether kubectl takes this word for it: `NAME`, `NAME.GROUP` or `NAME.VERSION.GROUP`.
    #[must_use]
    pub fn has_name(&self, word: &str) -> bool {
        let word = word.to_lowercase();
        let (name, rest) = word.split_once('.').unwrap_or((&word, &self.group));
        let versioned = rest.strip_prefix('v').filter(|rest| rest.starts_with(char::is_numeric));
        let group = versioned.and_then(|rest| rest.split_once('.')).map(|(_, group)| group);
        let mut names = [&self.plural, &self.singular].into_iter().chain(&self.short_names);
        (rest == self.group || group == Some(&self.group)) && names.any(|own| own == name)
    }

    /// Whether a word is its plural or its kind. kubectl prefers these to any short name.
    #[must_use]
    pub fn has_long_name(&self, word: &str) -> bool {
        [&self.plural, &self.singular].iter().any(|own| own.eq_ignore_ascii_case(word))
    }

    /// Whether a word is one of its names with the beginning of its group, as `ingresses.net` is.
    #[must_use]
    pub fn has_shortened_name(&self, word: &str) -> bool {
        let word = word.to_lowercase();
        word.split_once('.').is_some_and(|(name, start)| {
            self.group.starts_with(start) && self.has_name(&dotted(name, &self.group))
        })
    }

    /// Its name in errors, such as `deployments.apps`.
    #[must_use]
    pub fn full_name(&self) -> String {
        dotted(&self.plural, &self.group)
    }

    /// The name of an object, as `-o name` prints it: `deployment.apps/web`.
    #[must_use]
    pub fn object_name(&self, name: &str) -> String {
        format!("{}/{name}", dotted(&self.singular, &self.group))
    }
}

fn dotted(name: &str, group: &str) -> String {
    if group.is_empty() { name.into() } else { format!("{name}.{group}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_and_namespaces_are_found() {
        for (key, prefix, kind, namespace) in [
            ("/registry/pods/web/a.b", "/registry/pods/", "pods", Some("web")),
            ("/registry/minions/n1", "/registry/minions/", "nodes", None),
            ("/registry/services/specs/a/b", "/registry/services/specs/", "services", Some("a")),
            ("/registry/ingressclasses/a", "/registry/ingressclasses/", "ingressclasses", None),
            ("/registry/x.io/certs/a/b", "/registry/x.io/certs/", "certs.x.io", Some("a")),
            ("/kubernetes.io/x.io/issuers/b", "/kubernetes.io/x.io/issuers/", "issuers.x.io", None),
        ] {
            let key_path = KeyPath::of(key.as_bytes()).unwrap();
            assert_eq!(
                (key_path.prefix, &*key_path.kind(), key_path.namespace),
                (prefix, kind, namespace)
            );
        }
        assert_eq!((KeyPath::of(b"/registry/health"), KeyPath::of(b"/app/pods/a/b")), (None, None));
    }

    #[test]
    fn resources_have_kubectls_names() {
        let all = Resource::built_in();
        let path = |word| all.iter().find(|one| one.has_name(word)).map(|one| &*one.path);
        for word in ["deploy", "Deployment", "deployments.apps", "deployments.v1.apps"] {
            assert_eq!(path(word), Some("deployments"));
        }
        assert_eq!([path("ing"), path("rc")], [Some("ingress"), Some("controllers")]);
        assert_eq!(path("crd"), Some("apiextensions.k8s.io/customresourcedefinitions"));
        assert_eq!([path("services.serving.knative.dev"), path("")], [None, None]);
    }
}
