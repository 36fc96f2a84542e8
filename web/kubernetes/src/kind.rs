//! The kinds that the model serves, and the keys of their objects.

use std::sync::LazyLock;

use k8s::{Object, Resource};
use serde_json::{Value, json};

/// The beginning of all keys.
pub(crate) const ROOT: &str = "/registry/";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    ConfigMap,
    Deployment,
    Lease,
    Namespace,
    Node,
    Pod,
    ReplicaSet,
    Secret,
}

/// Which object is meant. An object outside of namespaces has an empty one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) kind: Kind,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Kind {
    pub(crate) const ALL: [Self; 8] = [
        Self::ConfigMap,
        Self::Deployment,
        Self::Lease,
        Self::Namespace,
        Self::Node,
        Self::Pod,
        Self::ReplicaSet,
        Self::Secret,
    ];

    pub(crate) fn resource(self) -> &'static Resource {
        static RESOURCES: LazyLock<[Resource; 8]> = LazyLock::new(|| {
            let all = Resource::built_in();
            Kind::ALL.map(|kind| {
                let own = all.iter().find(|resource| resource.has_name(&format!("{kind:?}")));
                own.expect("the kind is built in").clone()
            })
        });
        &RESOURCES[self as usize]
    }

    /// The kind for one of kubectl's names, such as `deploy`.
    pub(crate) fn named(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.resource().has_name(word))
    }

    /// The kind that an object declares.
    pub(crate) fn of(json: &Value) -> Option<Self> {
        let is_own = |kind: &Self| {
            json["kind"] == format!("{kind:?}") && json["apiVersion"] == kind.api_version()
        };
        Self::ALL.into_iter().find(is_own)
    }

    pub(crate) fn api_version(self) -> String {
        format!("{}/v1", self.resource().group).trim_start_matches('/').into()
    }

    pub(crate) fn is_namespaced(self) -> bool {
        self.resource().is_namespaced == Some(true)
    }

    /// The beginning of the keys of all its objects.
    pub(crate) fn prefix(self) -> String {
        format!("{ROOT}{}/", self.resource().path)
    }

    pub(crate) fn name(self, namespace: &str, name: &str) -> Name {
        let namespace = if self.is_namespaced() { namespace } else { "" };
        Name { kind: self, namespace: namespace.into(), name: name.into() }
    }
}

impl Name {
    pub(crate) fn of(json: &Value) -> Option<Self> {
        let text = |field| json["metadata"][field].as_str().unwrap_or_default();
        Some(Kind::of(json)?.name(text("namespace"), text("name")))
    }

    pub(crate) fn key(&self) -> String {
        let slash = if self.kind.is_namespaced() { "/" } else { "" };
        format!("{}{}{slash}{}", self.kind.prefix(), self.namespace, self.name)
    }

    /// An object that has only this name.
    pub(crate) fn object(&self) -> Value {
        let mut metadata = json!({"name": self.name});
        if self.kind.is_namespaced() {
            metadata["namespace"] = self.namespace.as_str().into();
        }
        let (version, kind) = (self.kind.api_version(), format!("{:?}", self.kind));
        json!({"apiVersion": version, "kind": kind, "metadata": metadata})
    }
}

/// An object as etcd has it.
#[derive(Clone, Debug)]
pub(crate) struct Stored {
    pub(crate) name: Name,
    pub(crate) object: Object,
    /// The revision of its last change, which is its `resourceVersion`.
    pub(crate) revision: i64,
}

impl Stored {
    pub(crate) fn json(&self) -> &Value {
        &self.object.json
    }

    pub(crate) fn text(&self, pointer: &str) -> &str {
        self.object.text(pointer)
    }

    pub(crate) fn number(&self, pointer: &str) -> i64 {
        self.json().pointer(pointer).and_then(Value::as_i64).unwrap_or(0)
    }

    pub(crate) fn uid(&self) -> &str {
        self.text("/metadata/uid")
    }

    /// The uid of the object that has made it; empty if there is none.
    pub(crate) fn owner(&self) -> &str {
        self.text("/metadata/ownerReferences/0/uid")
    }
}
