//! Finds the kind and the namespace of an object of Kubernetes in its key:
//! `/registry/[GROUP/]RESOURCE/[NAMESPACE/]NAME`. Only the name of a group has a dot.

/// The prefixes below which Kubernetes and OpenShift store objects by default.
const ROOTS: [&str; 3] = ["/registry/", "/kubernetes.io/", "/openshift.io/"];

/// The place of an object.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Place<'a> {
    /// The beginning of the key, up to the end of the resource's name.
    pub(crate) prefix: &'a str,
    /// The API group, if the key has one.
    group: Option<&'a str>,
    resource: &'a str,
    pub(crate) namespace: Option<&'a str>,
}

impl<'a> Place<'a> {
    pub(crate) fn of(key: &'a [u8]) -> Option<Self> {
        let key = str::from_utf8(key).ok()?;
        let rest = ROOTS.iter().find_map(|root| key.strip_prefix(root))?;
        let (first, rest) = rest.split_once('/')?;
        // Two resources are stored under their names from before Kubernetes 1.0.
        let (group, resource, rest) = match (first, rest.split_once('/')) {
            ("minions", _) => (None, "nodes", rest),
            ("services", Some(("specs", rest))) => (None, "services", rest),
            ("services", Some(("endpoints", rest))) => (None, "endpoints", rest),
            (group, Some((resource, rest))) if group.contains('.') => (Some(group), resource, rest),
            _ => (None, first, rest),
        };
        let namespace = rest.split_once('/').map(|(namespace, _)| namespace);
        Some(Self { prefix: &key[..key.len() - rest.len()], group, resource, namespace })
    }

    /// The kind as kubectl names it, such as `pods` or `certificates.cert-manager.io`.
    pub(crate) fn kind(&self) -> String {
        self.group.map_or(self.resource.into(), |group| format!("{}.{group}", self.resource))
    }
}

#[cfg(test)]
mod tests {
    use super::Place;

    #[test]
    fn kinds_and_namespaces_are_found() {
        for (key, prefix, kind, namespace) in [
            ("/registry/pods/web/a.b", "/registry/pods/", "pods", Some("web")),
            ("/registry/minions/n1", "/registry/minions/", "nodes", None),
            ("/registry/services/specs/a/b", "/registry/services/specs/", "services", Some("a")),
            ("/registry/x.io/certs/a/b", "/registry/x.io/certs/", "certs.x.io", Some("a")),
            ("/kubernetes.io/x.io/issuers/b", "/kubernetes.io/x.io/issuers/", "issuers.x.io", None),
        ] {
            let place = Place::of(key.as_bytes()).unwrap();
            assert_eq!((place.prefix, &*place.kind(), place.namespace), (prefix, kind, namespace));
        }
        assert_eq!((Place::of(b"/registry/health"), Place::of(b"/app/pods/a/b")), (None, None));
    }
}
