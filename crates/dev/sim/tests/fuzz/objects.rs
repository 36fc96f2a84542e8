//! Fuzzing of the values that Kubernetes stores: they are decoded, printed, and encoded again.

use k8s::Object;

const OBJECTS: [&str; 4] = [
    r#"{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a","labels":{"on":"yes"},
    "creationTimestamp":"2026-12-26T23:07:40Z","managedFields":[{"fieldsV1":{"f:spec":{}}}]},
    "spec":{"containers":[{"name":"b","livenessProbe":{"tcpSocket":{"port":"http"}},
    "resources":{"limits":{"cpu":"1"}}}],"securityContext":{"supplementalGroups":[1,2]}}}"#,
    r#"{"apiVersion":"v1","kind":"Secret","metadata":{"name":"a"},"data":{"b":"/wA="}}"#,
    r#"{"apiVersion":"v1","kind":"Service","metadata":{"name":"a"},
    "spec":{"clusterIP":"10.0.0.1","ports":[{"nodePort":30000,"port":80,"targetPort":8}]}}"#,
    r#"{"apiVersion":"coordination.k8s.io/v1","kind":"Lease","metadata":{},
    "spec":{"renewTime":"2026-12-26T23:07:40.000001Z"}}"#,
];
const DEFINITION: &str = r#"{"apiVersion":"apiextensions.k8s.io/v1beta1",
    "kind":"CustomResourceDefinition","metadata":{"name":"a.b.c"},"spec":{"version":"v1",
    "versions":[{"name":"v1"}],"validation":{"openAPIV3Schema":{"maximum":1.5e300}}}}"#;

/// Objects in JSON and in protobuf, and an encrypted one.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let encode = |json: &str| {
        k8s::encode(&Object::read(json.as_bytes(), 0).expect("an object").json).expect("valid")
    };
    let texts = OBJECTS.into_iter().chain([DEFINITION, "k8s:enc:aescbc:v1:key:x"]);
    texts.map(Vec::from).chain(OBJECTS.map(encode)).collect()
}

pub(crate) fn run(input: &[u8]) -> String {
    let object = match Object::read(input, 1) {
        Ok(object) => object,
        Err(why) => return why.to_string().chars().take(24).collect(),
    };
    let _ = k8s::json(&object.json, 0);
    if let Ok(value) = k8s::encode(&object.json) {
        let again = Object::read(&value, 1).expect("what is encoded can be read");
        assert_eq!(again.unknown_fields, 0);
    }
    let yaml = k8s::yaml(&object.json) + &object.into_manifest().yaml();
    format!("lines: {}", "x".repeat(yaml.lines().count().min(100)))
}
