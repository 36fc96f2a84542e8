//! The objects that a command line names: by type, name and namespace.

use api::Bytes;
use api::kv::KeyValue;
use k8s::{KeyPath, Resource};

use super::Verb;
use super::registry::Registry;
use crate::Host;
use crate::grammar::Input;
use crate::shell::{Failure, text};

/// The built-in resources of each category.
const CATEGORIES: [(&str, &str); 2] = [
    (
        "all",
        "pods rc services ds.apps deploy.apps rs.apps sts.apps hpa.autoscaling cronjobs.batch \
         jobs.batch",
    ),
    (
        "api-extensions",
        "mutatingadmissionpolicies mutatingadmissionpolicybindings mutatingwebhookconfigurations \
         validatingadmissionpolicies validatingadmissionpolicybindings \
         validatingwebhookconfigurations crd apiservices",
    ),
];
const DEFINITIONS: &str = "apiextensions.k8s.io/customresourcedefinitions/";

pub(super) struct Scope {
    /// Empty for objects of all types.
    pub(super) targets: Vec<Target>,
    /// `None` for all namespaces.
    pub(super) namespace: Option<String>,
}

#[derive(PartialEq)]
pub(super) struct Target {
    pub(super) resource: Resource,
    pub(super) name: Option<String>,
}

impl Scope {
    pub(super) async fn parse<H: Host>(
        registry: &mut Registry<'_, H>,
        input: &Input,
        verb: Verb,
    ) -> Result<Self, Failure> {
        let words: Vec<String> = input.args.iter().map(text).collect();
        let wanted = types_and_names(&words).map_err(Failure::error)?;
        let has_names = wanted.iter().any(|(_, name)| name.is_some());
        let namespace = match input.text("namespace") {
            _ if input.is_on("all-namespaces") => None,
            "" => (!wanted.is_empty()).then(|| "default".to_owned()),
            name => Some(name.to_owned()),
        };
        let problem = match verb {
            _ if namespace.as_ref().is_some_and(|name| name.contains('/')) => {
                "a namespace has no slash in its name"
            }
            Verb::Get if wanted.is_empty() => "name the type of the objects, as in `get pods -A`",
            Verb::Get if has_names && namespace.is_none() => {
                "a resource cannot be retrieved by name across all namespaces"
            }
            Verb::Get if has_names && !input.text("selector").is_empty() => {
                "name cannot be provided when a selector is specified"
            }
            Verb::Recover if !has_names => {
                "name what to recover, as in `recover secret NAME -n NAMESPACE` or `recover \
                 namespace NAME`"
            }
            Verb::Changed if !input.is_set("since") => "name a revision with --since",
            _ => "",
        };
        if !problem.is_empty() {
            return Err(Failure::error(problem));
        }
        let (mut known, mut targets) = (Resource::built_in(), Vec::new());
        let lacks =
            |known: &[Resource]| wanted.iter().any(|(word, _)| resource(known, word).is_none());
        if lacks(&known) {
            known.extend(custom_resources(registry).await?);
        }
        if lacks(&known) && verb != Verb::Get {
            known.extend(deleted_resources(registry).await?);
        }
        for (word, name) in wanted {
            let mut resources = category(&known, word);
            if resources.is_empty() {
                let unknown = || Failure::error(format!("there is no resource type {word:?}"));
                let shortened = || known.iter().find(|known| known.has_shortened_name(word));
                let named = only_resource(&known, word)?;
                resources.push(named.or_else(shortened).ok_or_else(unknown)?);
                refuse_if_ambiguous(registry, verb, word, resources[0]).await?;
            }
            for resource in resources {
                let target = Target { resource: resource.clone(), name: name.map(Into::into) };
                if !targets.contains(&target) {
                    targets.push(target);
                }
            }
        }
        Ok(Self { targets, namespace })
    }

    /// Whether an object is among those that are named.
    pub(super) fn has(&self, root: &str, key_path: &KeyPath<'_>) -> bool {
        let path = key_path.prefix[root.len()..].trim_end_matches('/');
        let is_in_namespace =
            self.namespace.is_none() || self.namespace.as_deref() == key_path.namespace;
        if self.targets.is_empty() {
            let is_itself =
                path == "namespaces" && self.namespace.as_deref() == Some(key_path.name);
            return !key_path.is_noise() && (is_in_namespace || is_itself);
        }
        let is_named = |Target { resource, name }: &Target| {
            resource.path == path && name.as_ref().is_none_or(|name| name == key_path.name)
        };
        (is_in_namespace || key_path.namespace.is_none()) && self.targets.iter().any(is_named)
    }

    /// A prefix that the keys of all objects of a target have.
    pub(super) fn prefix(&self, root: &str, Target { resource, .. }: &Target) -> String {
        match self.namespace.as_ref().filter(|_| resource.is_namespaced == Some(true)) {
            Some(namespace) => format!("{root}{}/{namespace}/", resource.path),
            None => format!("{root}{}/", resource.path),
        }
    }

    /// The key of a target with a name; two keys if it is unknown whether it has a namespace.
    pub(super) fn keys(&self, root: &str, target: &Target) -> Vec<Bytes> {
        let (prefix, name) =
            (self.prefix(root, target), target.name.as_deref().unwrap_or_default());
        let namespace = self.namespace.as_ref().filter(|_| target.resource.is_namespaced.is_none());
        let other = namespace.map(|namespace| format!("{prefix}{namespace}/{name}"));
        [format!("{prefix}{name}")].into_iter().chain(other).map(Into::into).collect()
    }

    /// The namespace that restricts the targets, if one does.
    pub(super) fn restriction(&self) -> Option<&str> {
        let is_global = |target: &Target| target.resource.is_namespaced == Some(false);
        self.namespace
            .as_deref()
            .filter(|_| self.targets.is_empty() || !self.targets.iter().all(is_global))
    }

    pub(super) fn not_found(&self, Target { resource, name }: &Target) -> String {
        let namespace = self.namespace.as_ref().filter(|_| resource.is_namespaced != Some(false));
        let suffix =
            namespace.map(|name| format!(" in the namespace {name:?}")).unwrap_or_default();
        format!(
            "{} {:?} not found{suffix}",
            resource.full_name(),
            name.as_deref().unwrap_or_default()
        )
    }
}

fn resource<'a>(known: &'a [Resource], word: &str) -> Option<&'a Resource> {
    known.iter().find(|resource| resource.has_name(word))
}

/// Like [`resource`], but fails if two custom types have the same claim to the word.
fn only_resource<'a>(known: &'a [Resource], word: &str) -> Result<Option<&'a Resource>, Failure> {
    let mut named: Vec<_> = known.iter().filter(|resource| resource.has_name(word)).collect();
    if named.first().is_none_or(|first| !first.path.contains('.')) {
        return Ok(named.first().copied());
    }
    if named.iter().any(|resource| resource.has_long_name(word)) {
        named.retain(|resource| resource.has_long_name(word));
    }
    match named.iter().find(|other| other.full_name() != named[0].full_name()) {
        Some(other) => Err(two_meanings(word, named[0], other)),
        None => Ok(Some(named[0])),
    }
}

fn two_meanings(word: &str, one: &Resource, other: &Resource) -> Failure {
    let (one, other) = (one.full_name(), other.full_name());
    Failure::error(format!("{word:?} has two meanings: write {one}, or {other}"))
}

/// The resources in the category with this name: the built-in ones, and then the custom ones.
fn category<'a>(known: &'a [Resource], word: &str) -> Vec<&'a Resource> {
    let names = CATEGORIES.iter().filter(|(name, _)| *name == word);
    let built_in =
        names.flat_map(|(_, names)| names.split(' ')).filter_map(|it| resource(known, it));
    let custom = known.iter().filter(|known| known.categories.iter().any(|name| name == word));
    built_in.chain(custom).collect()
}

/// A built-in type without objects may be one that this release of Kubernetes lacks. Its kubectl
/// would then take the word for a custom type, such as Kueue's `workloads`.
async fn refuse_if_ambiguous<H: Host>(
    registry: &mut Registry<'_, H>,
    verb: Verb,
    word: &str,
    taken: &Resource,
) -> Result<(), Failure> {
    let is_built_in = !taken.group.is_empty() && !taken.path.contains('.');
    if !is_built_in || word.contains('.') || registry.has_objects(&taken.path).await? {
        return Ok(());
    }
    let mut others = custom_resources(registry).await?;
    if verb != Verb::Get {
        others.extend(deleted_resources(registry).await?);
    }
    others.retain(|other| other.path.contains('.'));
    resource(&others, word).map_or(Ok(()), |other| Err(two_meanings(word, other, taken)))
}

/// Reads `TYPE[,TYPE…] [NAME…]` or `TYPE/NAME…`.
fn types_and_names(words: &[String]) -> Result<Vec<(&str, Option<&str>)>, &'static str> {
    let Some((first, names)) = words.split_first() else { return Ok(Vec::new()) };
    let mut pairs: Vec<_> = if first.contains('/') {
        let pair =
            |word| str::split_once(word, '/').map_or((word, Some("")), |(a, b)| (a, Some(b)));
        words.iter().map(String::as_str).map(pair).collect()
    } else {
        let types = first.split(',');
        let names =
            || names.iter().map(|name| Some(&**name)).chain(names.is_empty().then_some(None));
        types.flat_map(|word| names().map(move |name| (word, name))).collect()
    };
    pairs.dedup();
    let is_wrong = |name: &str| name.is_empty() || name.contains('/');
    match pairs.iter().any(|(_, name)| name.is_some_and(is_wrong)) {
        true => Err("write TYPE NAME…, or TYPE/NAME…"),
        false => Ok(pairs),
    }
}

/// The key of a definition has the resource's name, even if its value is encrypted.
fn defined(objects: &k8s::Reader, definition: &KeyValue) -> Resource {
    let name = definition.key.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    match objects.read(&definition.key, &definition.value, 0) {
        Ok(object) => Resource::defined_by(&object),
        Err(_) => Resource::named(&String::from_utf8_lossy(name)),
    }
}

async fn custom_resources<H: Host>(registry: &mut Registry<'_, H>) -> api::Result<Vec<Resource>> {
    let (prefix, revision) = (format!("{}{DEFINITIONS}", registry.root), registry.revision);
    let (mut found, objects) = (Vec::new(), registry.objects.clone());
    registry.each(&prefix, revision, false, |pair| found.push(defined(&objects, pair))).await?;
    // An API server of another release or vendor has resources without a definition.
    let prefixes = registry.prefixes(revision).await?;
    let key_paths =
        prefixes.iter().filter_map(|prefix| KeyPath::below(&registry.root, prefix.as_bytes()));
    found.extend(key_paths.map(|key_path| Resource::named(&key_path.kind())));
    Ok(found)
}

/// The resources whose definition or last object has been deleted.
async fn deleted_resources<H: Host>(registry: &mut Registry<'_, H>) -> api::Result<Vec<Resource>> {
    let root = registry.root.clone();
    let (prefix, history) = (format!("{root}{DEFINITIONS}"), registry.history().await?);
    let mut found = Vec::new();
    for (key, at) in history.deletions().filter(|(key, _)| key.starts_with(prefix.as_bytes())) {
        let last = registry.get(key, at - 1).await?;
        found.extend(last.map(|last| defined(&registry.objects, &last)));
    }
    let mut kinds: Vec<_> = history
        .deletions()
        .filter_map(|(key, _)| Some(KeyPath::below(&root, key)?.kind()))
        .collect();
    kinds.dedup();
    found.extend(kinds.iter().map(|kind| Resource::named(kind)));
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_means_one_custom_type() {
        let custom = |name: &str, kind: &str| {
            let names = serde_json::json!({ "kind": kind, "shortNames": ["apps", "both"] });
            let definition = serde_json::json!({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": { "name": name }, "spec": { "names": names },
            });
            let object = k8s::Object::read(definition.to_string().as_bytes(), 1);
            Resource::defined_by(&object.expect("JSON"))
        };
        let known = [custom("applications.a.io", "Application"), custom("apps.b.io", "App")];
        let meaning = |word| only_resource(&known, word).map(|it| it.map(Resource::full_name)).ok();
        assert_eq!(meaning("apps"), Some(Some("apps.b.io".into())));
        assert_eq!(meaning("both.a.io"), Some(Some("applications.a.io".into())));
        assert_eq!(meaning("both"), None);
    }
}
