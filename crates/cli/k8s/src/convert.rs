//! Converts objects that are stored in a version which their API server does not serve.

use serde_json::{Value, json};

use crate::table;

/// The fields that `v1beta1` has once for all versions of a CRD, each with its name in `v1`.
const PER_VERSION: [(&str, &str); 4] = [
    ("validation", "schema"),
    ("subresources", "subresources"),
    ("additionalPrinterColumns", "additionalPrinterColumns"),
    ("selectableFields", "selectableFields"),
];

pub(crate) fn to_served_version(object: &mut Value) {
    match object["apiVersion"].as_str() {
        Some("apiregistration.k8s.io/v1beta1") => {
            object["apiVersion"] = "apiregistration.k8s.io/v1".into();
        }
        Some("apiextensions.k8s.io/v1beta1") if object["spec"]["versions"].is_array() => {
            object["apiVersion"] = "apiextensions.k8s.io/v1".into();
            definition(&mut object["spec"]);
        }
        _ => {
            if let Some(version) = stable_version(object) {
                object["apiVersion"] = version;
            }
        }
    }
}

/// A kind that has just become stable is still stored in beta, which is off by default. Its stable
/// version is known to be served if a client has used it, and needs no conversion if it has the
/// same fields.
fn stable_version(object: &Value) -> Option<Value> {
    let (stored, kind) = (object["apiVersion"].as_str()?, object["kind"].as_str()?);
    let stable = stored.split_once("beta")?.0;
    let mut managers = object["metadata"]["managedFields"].as_array()?.iter();
    let is_same = table::kind(stable, kind)? == table::kind(stored, kind)?;
    (is_same && managers.any(|manager| manager["apiVersion"] == stable)).then(|| stable.into())
}

fn definition(spec: &mut Value) {
    take(spec, "/version");
    if spec["preserveUnknownFields"] == false {
        take(spec, "/preserveUnknownFields");
    }
    for (old, new) in PER_VERSION {
        let Some(shared) = take(spec, &format!("/{old}")) else { continue };
        for version in each(spec, "/versions").filter(|version| version.is_object()) {
            version[new] = shared.clone();
        }
    }
    for version in each(spec, "/versions") {
        for column in each(version, "/additionalPrinterColumns") {
            if let Some(path) = take(column, "/JSONPath") {
                column["jsonPath"] = path;
            }
        }
    }
    let versions = take(spec, "/conversion/conversionReviewVersions");
    if let Some(client) = take(spec, "/conversion/webhookClientConfig") {
        spec["conversion"]["webhook"] =
            json!({ "clientConfig": client, "conversionReviewVersions": versions });
    }
}

/// Removes the field at a JSON pointer.
pub(crate) fn take(json: &mut Value, pointer: &str) -> Option<Value> {
    let (parent, name) = pointer.rsplit_once('/')?;
    json.pointer_mut(parent)?.as_object_mut()?.remove(&name.replace("~1", "/"))
}

/// The items of the list at a JSON pointer.
pub(crate) fn each<'a>(
    json: &'a mut Value,
    pointer: &str,
) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    json.pointer_mut(pointer).and_then(Value::as_array_mut).into_iter().flatten()
}
