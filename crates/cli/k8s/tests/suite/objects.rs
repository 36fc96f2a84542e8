//! Stored values as objects, in YAML and as manifests. The long test `kubectl` compares all kinds
//! with what Kubernetes itself prints.

use k8s::{KeyProblem, Object, Resource, Unreadable};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

fn field(number: u32, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::bytes::encode(number, &bytes.as_ref().to_vec(), &mut encoded);
    encoded
}

fn stored(version: &str, kind: &str, object: &[u8]) -> Vec<u8> {
    let names = [field(1, version), field(2, kind)].concat();
    [b"k8s\0".to_vec(), field(1, names), field(2, object)].concat()
}

fn pod() -> Vec<u8> {
    // 2026-12-26T23:07:40Z
    let created = field(8, [8, 0xbc, 0x91, 0xc1, 0xd9, 0x06]);
    let metadata = [
        field(1, "web"),
        field(2, ""),
        created,
        field(11, [field(1, "on"), field(2, "yes")].concat()),
    ];
    let memory = field(1, [field(1, "memory"), field(2, field(1, "64Mi"))].concat());
    let probe = field(1, field(3, field(1, [&[8, 1][..], &field(3, "http")].concat())));
    let container = [field(1, "nginx"), field(8, memory), field(10, probe), field(99, "new")];
    // The pointer `terminationGracePeriodSeconds` is shown although it is 0, and `hostNetwork` is
    // not.
    let spec = [field(2, container.concat()), vec![4 << 3, 0, 11 << 3, 0]];
    stored("v1", "Pod", &[field(1, metadata.concat()), field(2, spec.concat())].concat())
}

fn object(json: &Value) -> Object {
    Object::read(json.to_string().as_bytes(), 7).unwrap()
}

#[test]
fn protobuf_is_printed_as_by_kubectl_and_unknown_fields_are_counted() {
    let pod = Object::read(&pod(), 7).unwrap();
    let yaml = r#"apiVersion: v1
kind: Pod
metadata:
  creationTimestamp: "2026-12-26T23:07:40Z"
  labels:
    "on": "yes"
  name: web
  resourceVersion: "7"
spec:
  containers:
  - field 99: new
    livenessProbe:
      tcpSocket:
        port: http
    name: nginx
    resources:
      limits:
        memory: 64Mi
  terminationGracePeriodSeconds: 0
"#;
    assert_eq!((&*k8s::yaml(&pod.json), pod.unknown_fields), (yaml, 1));
    let manifest = pod.into_manifest().yaml();
    assert!(manifest.starts_with("# Warning: 1 field is not in") && !manifest.contains("field 99"));
}

#[test]
fn an_unknown_kind_has_its_metadata() {
    let route = stored(
        "route.openshift.io/v1",
        "Route",
        &[field(1, field(1, "a")), field(2, field(1, "b"))].concat(),
    );
    let route = Object::read(&route, 0).unwrap();
    assert_eq!((route.text("/metadata/name"), route.text("/field 2/field 1")), ("a", "b"));
    let manifest = route.into_manifest();
    assert!(manifest.failure.is_some() && manifest.yaml().contains("field 1: b"));
}

#[test]
fn a_removed_field_counts_only_if_it_has_a_value() {
    // Up to Kubernetes 1.24, the field 15 of all metadata was `clusterName`.
    let unknown = |name| {
        let value = stored("v1", "ConfigMap", &field(1, [field(1, "a"), field(15, name)].concat()));
        Object::read(&value, 0).unwrap().unknown_fields
    };
    assert_eq!([unknown(""), unknown("east")], [0, 1]);
    let policy = stored("networking.k8s.io/v1", "NetworkPolicy", &field(3, ""));
    assert_eq!(Object::read(&policy, 0).unwrap().unknown_fields, 0);
}

#[test]
fn other_values_say_what_they_are() {
    let why = |value: &[u8]| Object::read(value, 1).unwrap_err();
    let (provider, key) = ("kms v2".into(), "vault".into());
    let encrypted = Unreadable::Encrypted { provider, key, problem: KeyProblem::InKms };
    assert_eq!(why(b"k8s:enc:kms:v2:vault:\xff:"), encrypted);
    assert_eq!([why(b"[1]"), why(br#"{"kind":"a"}"#)], [Unreadable::Foreign, Unreadable::Foreign]);
    assert_eq!(why(&pod()[..40]), Unreadable::Damaged);
    assert_eq!(
        why(&stored("v1", "Pod", &field(2, field(2, "").repeat(600_000)))),
        Unreadable::TooLarge
    );
}

#[test]
fn a_definition_is_converted_to_v1() {
    let definition = object(&json!({
        "apiVersion": "apiextensions.k8s.io/v1beta1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "cats.x.io" },
        "spec": {
            "version": "v1", "versions": [{ "name": "v1" }], "scope": "Cluster",
            "names": { "kind": "Cat", "shortNames": ["c"] }, "validation": 1,
            "additionalPrinterColumns": [{ "JSONPath": ".a" }],
            "conversion": {
                "webhookClientConfig": { "url": "u" }, "conversionReviewVersions": ["v1"],
            },
        },
    }));
    let columns = json!([{ "jsonPath": ".a" }]);
    let version = json!({ "name": "v1", "schema": 1, "additionalPrinterColumns": columns });
    assert_eq!(definition.json["spec"]["versions"], json!([version]));
    assert_eq!(definition.text("/spec/conversion/webhook/clientConfig/url"), "u");
    let resource = Resource::defined_by(&definition);
    assert!(resource.has_name("c") && resource.has_name("Cat.x.io"));
    assert_eq!((resource.is_namespaced, &*resource.path), (Some(false), "x.io/cats"));
}

#[test]
fn a_beta_becomes_the_stable_version_that_its_client_has_used() {
    for version in ["resource.k8s.io/v1", "resource.k8s.io/v1beta2"] {
        let metadata = field(1, field(17, field(3, version)));
        let class = Object::read(&stored("resource.k8s.io/v1beta2", "DeviceClass", &metadata), 1);
        assert_eq!(class.unwrap().text("/apiVersion"), version);
    }
}

#[test]
fn a_manifest_has_what_was_chosen_and_not_what_was_allocated() {
    let first = r#"k:{"port":1,"protocol":"TCP"}"#;
    let chosen = json!({ "f:spec": { "f:ports": { first: { "f:nodePort": {} } } } });
    let port = |port| json!({ "port": port, "protocol": "TCP", "nodePort": 30_000 + port });
    let service = object(&json!({
        "apiVersion": "v1", "kind": "Service", "status": {},
        "metadata": {
            "name": "a", "uid": "1", "ownerReferences": [{}], "deletionTimestamp": "t",
            "finalizers": ["foregroundDeletion"], "managedFields": [{ "fieldsV1": chosen }],
        },
        "spec": { "clusterIP": "::1", "clusterIPs": ["::1"], "ports": [port(1), port(2)] },
    }));
    let spec = json!({ "ports": [port(1), { "port": 2, "protocol": "TCP" }] });
    let expected =
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "a" }, "spec": spec });
    assert_eq!(service.into_manifest().json, expected);
}

#[test]
fn a_namespace_leaves_out_what_comes_back_by_itself() {
    let is_left_out = |kind: &str, name: &str, controller: bool| {
        let metadata = json!({ "name": name, "ownerReferences": [{ "controller": controller }] });
        let object = object(&json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata }));
        object.why_left_out(&["selecting".into()].into()).is_some()
    };
    assert!(is_left_out("Pod", "a", true) && !is_left_out("Pod", "a", false));
    assert!(
        is_left_out("Event", "a", false) && is_left_out("ConfigMap", "kube-root-ca.crt", false)
    );
    assert!(!is_left_out("Secret", "a", true) && !is_left_out("Endpoints", "a", false));
    assert!(is_left_out("Endpoints", "selecting", false));
    assert!(!is_left_out("ServiceAccount", "a", true));
    let claim_of = |kind: &str| {
        let metadata = json!({ "ownerReferences": [{ "controller": true, "kind": kind }] });
        object(
            &json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata }),
        )
    };
    let reasons = ["Pod", "StatefulSet"].map(|kind| claim_of(kind).why_left_out(&[].into()));
    assert_eq!(reasons.map(|why| why.is_some()), [true, false]);
}

#[test]
fn a_manifest_warns_of_what_may_surprise() {
    for (kind, part, warning) in [
        ("Pod", json!({ "phase": "Succeeded" }), "will run again"),
        ("Service", json!({ "clusterIP": "10.0.0.9" }), "out: clusterIP \"10.0.0.9\""),
        ("PersistentVolumeClaim", json!({ "volumeName": "v" }), "kubectl patch pv v"),
        ("Secret", json!({ "deletionTimestamp": "t" }), "its deletion had begun"),
    ] {
        let json = json!({
            "apiVersion": "v1", "kind": kind, "metadata": part, "spec": part, "status": part,
        });
        assert!(object(&json).into_manifest().yaml().contains(warning), "{kind}");
    }
}

#[test]
fn a_manifest_tells_what_the_lost_status_has_held_back() {
    let manifest = |version: &str, kind: &str, part: &Value| {
        let mut json = json!({"apiVersion": version, "kind": kind, "metadata": {}});
        (json["spec"], json["status"]) = (part.clone(), part.clone());
        json["type"] = "kubernetes.io/service-account-token".into();
        object(&json).into_manifest().yaml()
    };
    for (version, kind, part, warning) in [
        ("v1", "Secret", json!({}), "the former token is valid again"),
        ("apps/v1", "Deployment", json!({"paused": true}), "rollout resume"),
        ("apps/v1", "StatefulSet", json!({"updateRevision": "b"}), "from the new template"),
        ("batch/v1", "Job", json!({"succeeded": 1}), "a part of it was done"),
        ("apps/v1", "Deployment", json!({"replicas": 3, "updatedReplicas": 1}), "new template"),
        ("apps/v1", "DaemonSet", json!({"desiredNumberScheduled": 9}), "new template"),
        ("argoproj.io/v1alpha1", "Workflow", json!({"phase": "Succeeded"}), "run it again"),
        ("tekton.dev/v1", "TaskRun", json!({"conditions": [{"type": "Succeeded"}]}), "again"),
    ] {
        assert!(manifest(version, kind, &part).contains(warning), "{kind}");
    }
    let complete = json!({"replicas": 3, "updatedReplicas": 3});
    assert!(!manifest("apps/v1", "Deployment", &complete).contains("rollout"));
    for (part, has_request) in [
        (json!({"signerName": "a.b/c"}), true),
        (json!({"signerName": "kubernetes.io/kube-apiserver-client-kubelet"}), false),
        (json!({"conditions": [{"type": "Denied"}]}), false),
    ] {
        let mut part = part;
        part["request"] = "a".into();
        let yaml = manifest("certificates.k8s.io/v1", "CertificateSigningRequest", &part);
        assert_eq!(yaml.contains("request: a"), has_request, "{yaml}");
    }
    let selector = json!({"matchExpressions": [{"key": "own"}, {"key": "merged"}]});
    let terms = json!({"terms": [{"labelSelector": selector, "matchLabelKeys": ["merged"]}]});
    let pod = manifest("v1", "Pod", &terms);
    assert!(pod.contains("key: own") && !pod.contains("key: merged"), "{pod}");
}

#[test]
fn a_pods_columns_are_kubectls() {
    let cells = |status: Value| {
        let spec = json!({"containers": [{}, {}], "initContainers": [{}]});
        let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {}});
        (pod["spec"], pod["status"]) = (spec, status);
        let columns = &k8s::columns(&Resource::named("pods"))[..3];
        Vec::from_iter(columns.iter().map(|(_, cell)| cell(&object(&pod)))).join(" ")
    };
    let waiting = |why: &str| json!([{"restartCount": 57, "state": {"waiting": {"reason": why}}}]);
    let init = |why| cells(json!({"initContainerStatuses": waiting(why)}));
    assert_eq!(init("CrashLoopBackOff"), "0/2 Init:CrashLoopBackOff 57");
    assert_eq!(init("PodInitializing"), "0/2 Init:0/1 57");
    let both = json!([{"state": {"terminated": {"reason": "Completed"}}}, {"ready": true}]);
    assert_eq!(cells(json!({"containerStatuses": both})), "1/2 NotReady 0");
}

fn any_json() -> impl Strategy<Value = Value> {
    let text = r#"([ a:#'"\\\n\t\-?.0-9é😀\u{85}\u{2028}]{0,6}|[ab ']{70,140}|null|0x1f|1e3)"#;
    let leaf = prop_oneof![text.prop_map(Value::from), any::<i64>().prop_map(Value::from)];
    leaf.prop_recursive(3, 30, 4, move |inner| {
        let map = proptest::collection::vec((text, inner.clone()), 0..4);
        prop_oneof![
            proptest::collection::vec(inner, 0..4).prop_map(Value::from),
            map.prop_map(|fields| Value::Object(fields.into_iter().collect())),
        ]
    })
}

/// Messages with the field numbers that kinds have, so that the decoder gets far.
fn any_message() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 0..4).prop_recursive(6, 60, 5, |inner| {
        let one = prop_oneof![
            3 => (1..20_u32, inner).prop_map(|(number, bytes)| field(number, bytes)),
            1 => (1..16_u8, 0..128_u8).prop_map(|(number, value)| vec![number << 3, value]),
        ];
        proptest::collection::vec(one, 0..5).prop_map(|fields| fields.concat())
    })
}

fn use_fully(value: &[u8]) {
    let Ok(object) = Object::read(value, 1) else { return };
    let all = Resource::built_in();
    all.iter().flat_map(k8s::columns).for_each(|(_, cell)| drop(cell(&object)));
    drop((
        k8s::json(&object.json, 0),
        Resource::defined_by(&object),
        object.why_left_out(&<_>::default()),
    ));
    serde_yaml_ng::from_str::<Value>(&object.into_manifest().yaml()).unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 500, rng_seed: RngSeed::Fixed(1), ..<_>::default()
    })]

    #[test]
    fn other_parsers_read_what_is_printed(value in any_json()) {
        let value = json!({ "a": value });
        prop_assert_eq!(&serde_yaml_ng::from_str::<Value>(&k8s::yaml(&value)).unwrap(), &value);
        prop_assert_eq!(&serde_json::from_str::<Value>(&k8s::json(&value, 2)).unwrap(), &value);
    }

    #[test]
    fn no_value_makes_the_decoder_panic(
        kind in prop::sample::select(&["Pod", "Service", "Secret", "Node", "Other"][..]),
        message in any_message(),
        (at, byte) in any::<(prop::sample::Index, u8)>(),
        json in any_json(),
    ) {
        use_fully(&stored("v1", kind, &message));
        let mut changed = pod();
        *at.get_mut(&mut changed) = byte;
        use_fully(&changed);
        let spec = json!({ "versions": [json], "conversion": json, "validation": json });
        let beta = "apiextensions.k8s.io/v1beta1";
        for (version, spec) in [("v1", &json), (beta, &json), (beta, &spec)] {
            let object = json!({
                "apiVersion": version, "kind": kind, "metadata": {}, "spec": spec, "status": json,
            });
            use_fully(object.to_string().as_bytes());
        }
    }
}

#[test]
fn an_object_is_encoded_as_by_go() {
    let metadata = json!({"name": "a", "creationTimestamp": "2026-12-26T23:07:40Z"});
    let map =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"b": "c"}});
    let empty: Vec<u8> = (2..=6).flat_map(|number| field(number, "")).collect();
    let created = field(8, [8, 0xbc, 0x91, 0xc1, 0xd9, 0x06, 2 << 3, 0]);
    let metadata = [field(1, "a"), empty, vec![7 << 3, 0], created].concat();
    let message = [field(1, metadata), field(2, [field(1, "b"), field(2, "c")].concat())];
    let value = [stored("v1", "ConfigMap", &message.concat()), field(3, ""), field(4, "")].concat();
    assert_eq!(k8s::encode(&map), Ok(value));
}

#[test]
fn an_encoded_object_reads_the_same_or_is_refused() {
    let pod = |container: Value| {
        let spec = json!({"containers": [container], "terminationGracePeriodSeconds": 0});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": spec, "status": {}})
    };
    let probe = json!({"tcpSocket": {"port": "http"}, "periodSeconds": -1});
    let limits = json!({"limits": {"memory": "64Mi"}});
    let whole = pod(json!({"name": "a", "livenessProbe": probe, "resources": limits, "tty": true}));
    assert_eq!(Object::read(&k8s::encode(&whole).unwrap(), 0).unwrap().json, whole);
    for (container, error) in [
        (json!({"imag": "a"}), r#"unknown field "spec.containers[0].imag""#),
        (json!({"args": [1]}), r#""spec.containers[0].args[0]" must be a string"#),
        (json!({"resources": {"limits": {"cpu": "1MB"}}}), r#"limits.cpu" must be a quantity"#),
        (json!("a"), r#""spec.containers[0]" must be a map"#),
    ] {
        let text = k8s::encode(&pod(container)).unwrap_err().to_string();
        assert!(text.ends_with(error), "{text}");
    }
}

/// Features of serde_json give these keys a meaning, and any crate of a build can enable them. With
/// `raw_value`, nested values escape the limit on depth, and overflow the stack.
#[test]
fn the_private_keys_of_serde_json_are_ordinary_keys() {
    for key in ["$serde_json::private::RawValue", "$serde_json::private::Number"] {
        for spec in [json!({key: "[1]"}), json!({key: "1"}), json!({key: 1, "b": 2})] {
            let widget = json!({"apiVersion": "a/v1", "kind": "W", "metadata": {}, "spec": spec});
            for text in [widget.to_string(), widget.to_string().replace('$', r"\u0024")] {
                let read = Object::read(text.as_bytes(), 0).map(|object| object.json);
                assert_eq!(read, Ok(widget.clone()), "{text}");
            }
        }
    }
}
