//! What the API server does to an object before it stores it: it adds its own fields and the
//! defaults, and checks the object.

use api::Bytes;
use serde_json::{Value, json};

use super::Status;
use crate::kind::{Kind, Name, Stored};
use crate::runtime::Runtime;

/// The namespaces that always exist.
pub(crate) const SYSTEM_NAMESPACES: [&str; 2] = ["default", "kube-system"];
/// The most replicas of a Deployment or a ReplicaSet.
const REPLICAS_MAX: i64 = 50;
/// The most bytes of a stored object.
const OBJECT_BYTES_MAX: usize = 64 * 1024;
/// The fields of the metadata that a client cannot set.
const OWN_METADATA: [&str; 7] = [
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "managedFields",
    "selfLink",
    "uid",
];

/// The fields of objects and of pods whose effect the model lacks, and that a user would miss.
const UNMODELLED: [&str; 3] = ["/immutable", "/metadata/finalizers", "/spec/paused"];
const UNMODELLED_OF_PODS: [&str; 4] =
    ["affinity", "initContainers", "nodeSelector", "schedulingGates"];

/// Completes and checks a new object, or the new version of `old`.
pub(super) fn admit(
    runtime: &Runtime,
    json: &mut Value,
    old: Option<&Stored>,
) -> Result<Name, Status> {
    // From here on each field has its type.
    encode(json)?;
    let prefix = json["metadata"]["generateName"].as_str().filter(|_| old.is_none());
    if let Some(prefix) = prefix.filter(|_| json["metadata"]["name"].is_null()) {
        let prefix: String = prefix.chars().take(58).collect();
        json["metadata"]["name"] = (prefix + &runtime.random_name(5)).into();
    }
    let name = Name::of(json).ok_or_else(|| Status::BadRequest("the kind is unknown".into()))?;
    add_defaults(&name, json);
    match old {
        None => begin(runtime, &name, json),
        Some(old) if old.number("/metadata/generation") > 0 => {
            // Encoding hides differences such as that between an empty and a missing field.
            let spec = |json: &Value| {
                let mut only = name.object();
                only["spec"] = json["spec"].clone();
                encode(&only)
            };
            let step = i64::from(spec(json)? != spec(old.json())?);
            let generation = old.number("/metadata/generation").saturating_add(step);
            json["metadata"]["generation"] = generation.into();
        }
        Some(_) => {}
    }
    match check(&name, json, old) {
        Ok(()) => Ok(name),
        Err(why) => Err(Status::Invalid(name, why)),
    }
}

/// The value for etcd. It has no `resourceVersion`: that is the revision of its key.
pub(super) fn encode(json: &Value) -> Result<Bytes, Status> {
    let mut json = json.clone();
    if let Some(metadata) = json["metadata"].as_object_mut() {
        metadata.remove("resourceVersion");
    }
    let kind = json["kind"].as_str().unwrap_or_default();
    let refuse = |why| format!("{kind} in version \"v1\" cannot be handled as a {kind}: {why}");
    match k8s::encode(&json) {
        Ok(value) if value.len() <= OBJECT_BYTES_MAX => Ok(value.into()),
        Ok(_) => Err(Status::BadRequest("an object of the model has 64 KiB at most".into())),
        Err(why) => Err(Status::BadRequest(refuse(why))),
    }
}

/// Gives a new object its identity and its first status.
fn begin(runtime: &Runtime, name: &Name, json: &mut Value) {
    let kind = name.kind;
    if let Some(metadata) = json["metadata"].as_object_mut() {
        let is_own = |field: &str| field == "namespace" && !kind.is_namespaced();
        metadata.retain(|field, _| !OWN_METADATA.contains(&&**field) && !is_own(field));
    }
    let hex = format!("{:016x}{:016x}", runtime.random(), runtime.random());
    let [a, b, c, d, e] = [0..8, 8..12, 13..16, 17..20, 20..32].map(|digits| &hex[digits]);
    json["metadata"]["uid"] = format!("{a}-{b}-4{c}-8{d}-{e}").into();
    json["metadata"]["creationTimestamp"] = runtime.timestamp().into();
    json["status"] = match kind {
        Kind::Pod => json!({"phase": "Pending", "qosClass": "BestEffort"}),
        Kind::Namespace => json!({"phase": "Active"}),
        Kind::Deployment | Kind::ReplicaSet => json!({}),
        Kind::Node => json["status"].take(),
        Kind::ConfigMap | Kind::Lease | Kind::Secret => {
            return drop(json.as_object_mut().map(|fields| fields.remove("status")));
        }
    };
    if matches!(kind, Kind::Deployment | Kind::Pod | Kind::ReplicaSet) {
        json["metadata"]["generation"] = 1.into();
    }
}

fn add_defaults(name: &Name, json: &mut Value) {
    let strategy = json!({"maxSurge": "25%", "maxUnavailable": "25%"});
    let mut defaults = match name.kind {
        Kind::Deployment => json!({"spec": {
            "progressDeadlineSeconds": 600,
            "replicas": 1,
            "revisionHistoryLimit": 10,
            "strategy": {"type": "RollingUpdate", "rollingUpdate": strategy},
        }}),
        Kind::ReplicaSet => json!({"spec": {"replicas": 1}}),
        Kind::Secret => json!({"type": "Opaque"}),
        Kind::Namespace => json!({
            "metadata": {"labels": {"kubernetes.io/metadata.name": name.name}},
            "spec": {"finalizers": ["kubernetes"]},
        }),
        _ => json!({}),
    };
    if json["spec"]["strategy"]["type"] == "Recreate" {
        defaults["spec"]["strategy"] = json!({});
    }
    fill(json, &defaults);
    let Some(spec) = pod_spec(name.kind).and_then(|pointer| json.pointer_mut(pointer)) else {
        return;
    };
    let defaults = json!({
        "dnsPolicy": "ClusterFirst",
        "restartPolicy": "Always",
        "schedulerName": "default-scheduler",
        "securityContext": {},
        "terminationGracePeriodSeconds": 30,
    });
    fill(spec, &defaults);
    for container in spec["containers"].as_array_mut().into_iter().flatten() {
        let image = container["image"].as_str().and_then(|image| image.rsplit('/').next());
        let is_fixed = image.is_some_and(|name| name.contains(':') && !name.ends_with(":latest"));
        let defaults = json!({
            "imagePullPolicy": if is_fixed { "IfNotPresent" } else { "Always" },
            "terminationMessagePath": "/dev/termination-log",
            "terminationMessagePolicy": "File",
        });
        fill(container, &defaults);
        let ports = container.get_mut("ports").and_then(Value::as_array_mut);
        ports.into_iter().flatten().for_each(|port| fill(port, &json!({"protocol": "TCP"})));
    }
}

/// Sets the fields that are missing.
fn fill(json: &mut Value, defaults: &Value) {
    match defaults {
        _ if json.is_null() => *json = defaults.clone(),
        Value::Object(fields) => fields.iter().for_each(|(name, own)| fill(&mut json[name], own)),
        _ => {}
    }
}

/// Where an object of this kind describes a pod.
fn pod_spec(kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Pod => Some("/spec"),
        Kind::Deployment | Kind::ReplicaSet => Some("/spec/template/spec"),
        _ => None,
    }
}

fn check(name: &Name, json: &Value, old: Option<&Stored>) -> Result<(), String> {
    check_name("metadata.name", &name.name, name.kind != Kind::Namespace)?;
    if name.kind.is_namespaced() {
        check_name("metadata.namespace", &name.namespace, false)?;
    }
    let of_pods = pod_spec(name.kind)
        .into_iter()
        .flat_map(|spec| UNMODELLED_OF_PODS.map(|field| format!("{spec}/{field}")));
    let is_set = |pointer: &String| {
        let unset = [json!(null), json!(false), json!([]), json!({})];
        json.pointer(pointer).is_some_and(|value| !unset.contains(value))
    };
    if let Some(pointer) = UNMODELLED.map(String::from).into_iter().chain(of_pods).find(is_set) {
        return Err(format!("{}: Forbidden: the model lacks this", pointer[1..].replace('/', ".")));
    }
    let Some(pointer) = pod_spec(name.kind) else { return Ok(()) };
    let path = pointer[1..].replace('/', ".") + ".containers";
    let containers = json.pointer(pointer).and_then(|spec| spec["containers"].as_array());
    let containers = containers.filter(|all| !all.is_empty());
    for (index, one) in containers.ok_or(format!("{path}: Required value"))?.iter().enumerate() {
        let text = |field| one[field].as_str().unwrap_or_default();
        check_name(&format!("{path}[{index}].name"), text("name"), false)?;
        if text("image").is_empty() {
            return Err(format!("{path}[{index}].image: Required value"));
        }
    }
    let count = |json: &Value| json["spec"]["containers"].as_array().map(Vec::len);
    match name.kind {
        Kind::Pod if old.is_some_and(|old| count(old.json()) != count(json)) => {
            Err(format!("{path}: Forbidden: pod updates may not add or remove containers"))
        }
        Kind::Pod => Ok(()),
        _ => check_replicas(&json["spec"], old),
    }
}

fn check_replicas(spec: &Value, old: Option<&Stored>) -> Result<(), String> {
    let (replicas, selector) = (spec["replicas"].as_i64().unwrap_or(0), &spec["selector"]);
    let wanted = selector["matchLabels"].as_object().filter(|labels| !labels.is_empty());
    let labels = &spec["template"]["metadata"]["labels"];
    let invalid = |field: &str, value: &Value, why: &str| {
        Err(format!("spec.{field}: Invalid value: {value}: {why}"))
    };
    if replicas < 0 {
        invalid("replicas", &spec["replicas"], "must be greater than or equal to 0")
    } else if replicas > REPLICAS_MAX {
        invalid("replicas", &spec["replicas"], &format!("the model has {REPLICAS_MAX} at most"))
    } else if wanted.is_none() {
        Err("spec.selector.matchLabels: Required value".into())
    } else if wanted.into_iter().flatten().any(|(label, value)| labels[label] != *value) {
        invalid("template.metadata.labels", labels, "`selector` does not match template `labels`")
    } else if old.is_some_and(|old| old.json()["spec"]["selector"] != *selector) {
        invalid("selector", selector, "field is immutable")
    } else {
        Ok(())
    }
}

/// Checks a label of DNS, or with `has_dots` a subdomain.
fn check_name(field: &str, name: &str, has_dots: bool) -> Result<(), String> {
    let is_letter = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let is_label = |part: &str| {
        part.starts_with(is_letter)
            && part.ends_with(is_letter)
            && part.chars().all(|letter| is_letter(letter) || letter == '-')
    };
    let (length, form, signs) =
        if has_dots { (253, "subdomain", ", '-' or '.'") } else { (63, "label", " or '-'") };
    let why = if name.is_empty() {
        return Err(format!("{field}: Required value"));
    } else if name.len() > length {
        format!("must be no more than {length} characters")
    } else if !name.split(|letter| has_dots && letter == '.').all(is_label) {
        format!(
            "a lowercase RFC 1123 {form} must consist of lower case alphanumeric \
             characters{signs}, and must start and end with an alphanumeric character"
        )
    } else {
        return Ok(());
    };
    Err(format!("{field}: Invalid value: {name:?}: {why}"))
}
