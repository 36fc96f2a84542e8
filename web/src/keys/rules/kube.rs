//! Recognises the objects that Kubernetes stores in etcd. The crate `k8s` reads them, in a module
//! that is loaded on first use.

use api::wire::{Value, take_field};

/// The beginnings of a built-in kind in protobuf, and of an encrypted value.
const PROTOBUF: &[u8] = b"k8s\0";
const ENCRYPTED: &[u8] = b"k8s:enc:";
/// The tag with which CBOR describes itself.
const CBOR: &[u8] = b"\xd9\xd9\xf7";
/// The prefixes below which Kubernetes and OpenShift store objects by default.
const ROOTS: [&[u8]; 3] = [b"/registry/", b"/kubernetes.io/", b"/openshift.io/"];

/// Explains the harm that writing an object straight into etcd can do.
pub const RAW_WRITE: &str = "Writing an object’s key bypasses the API server: nothing is checked, \
    and the object keeps its old owners, addresses and status. If an owner is gone, the object is \
    deleted again. A namespace comes back without its objects.";

/// Says what becomes of objects that the page has not decoded, if they were being deleted.
pub const IF_TERMINATING: &str = "Kubernetes deletes an object again if it is marked for deletion.";

/// Explains the harm that editing the bytes of an object can do.
pub const RAW_EDIT: &str = "You are editing the stored bytes of a Kubernetes object. Nothing \
    checks them, and in protobuf a text of another length breaks the object.";

/// Whether a value begins as an object in protobuf does.
pub fn is_protobuf(value: &[u8]) -> bool {
    value.starts_with(PROTOBUF)
}

/// Whether a value may be an object.
pub fn may_be_object(key: &[u8], value: &[u8]) -> bool {
    let has = |part: &str| value.windows(part.len()).any(|bytes| bytes == part.as_bytes());
    // Below another prefix, a `uid` tells a stored object from an application's manifest.
    let is_placed =
        || ROOTS.iter().any(|root| key.starts_with(root)) || has("\"uid\":") || has("\n  uid: ");
    [PROTOBUF, ENCRYPTED, CBOR].iter().any(|start| value.starts_with(start))
        || has("apiVersion") && is_placed()
}

/// Whether a value is encrypted with a key that an `EncryptionConfiguration` contains.
pub fn has_local_key(value: &[u8]) -> bool {
    value.strip_prefix(ENCRYPTED).is_some_and(|header| !header.starts_with(b"kms:"))
}

/// Whether the YAML of an object says that its deletion has begun.
pub fn is_terminating(yaml: &str) -> bool {
    let metadata = yaml.lines().skip_while(|line| *line != "metadata:").skip(1);
    let mut fields = metadata.take_while(|line| line.is_empty() || line.starts_with(' '));
    fields.any(|line| line.starts_with("  deletionTimestamp: "))
}

/// The kind and the API version of an object, or how it is encrypted, for its row in the list.
pub fn summary(value: &[u8]) -> Option<String> {
    let text = |bytes| str::from_utf8(bytes).ok();
    if let Some(header) = value.strip_prefix(ENCRYPTED) {
        let mut words = header.split(|byte| *byte == b':');
        let (provider, key) = (text(words.next()?)?, text(words.nth(1)?)?);
        return Some(format!("encrypted ({provider:.60}, key {key:.60})"));
    }
    let mut names = field(&mut value.strip_prefix(PROTOBUF)?, 1)?;
    let (version, kind) = (text(field(&mut names, 1)?)?, text(field(&mut names, 2)?)?);
    Some(format!("{kind:.60} ({version:.60})"))
}

/// Takes the next field of a message, if it has this number and a length.
fn field<'a>(message: &mut &'a [u8], number: u64) -> Option<&'a [u8]> {
    match take_field(message)? {
        (found, Value::Bytes(bytes)) if found == number => Some(bytes),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_names_the_kind_or_the_encryption() {
        let pod = summary(b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x00");
        assert_eq!(pod.as_deref(), Some("Pod (v1)"));
        let secret = summary(b"k8s:enc:aescbc:v1:key1:\xff");
        assert_eq!(secret.as_deref(), Some("encrypted (aescbc, key key1)"));
    }

    #[test]
    fn only_the_metadata_says_that_a_deletion_has_begun() {
        assert!(is_terminating("kind: A\nmetadata:\n  deletionTimestamp: t\n"));
        let other = "  deletionTimestamp: t\n";
        assert!(!is_terminating(&format!("data:\n{other}metadata:\n  name: a\nspec:\n{other}")));
    }

    #[test]
    fn other_values_are_left_alone() {
        for value in [&b"value"[..], b"k8s\0", b"k8s\0\x0a\xff", b"k8s\0\x0a\x02\x0a\x00"] {
            assert_eq!(summary(value), None);
        }
        assert!(!may_be_object(b"/app/a", br#"{"apiVersion":"v1"}"#));
        assert!(!may_be_object(b"/registry/health", b"{}"));
    }

    #[test]
    fn objects_are_recognised_in_each_format_and_below_any_prefix() {
        assert!(may_be_object(b"/registry/a", b"addressType: IPv4\napiVersion: v1\n"));
        assert!(may_be_object(b"/c1/a", br#"{"apiVersion":"v1","metadata":{"uid":"u"}}"#));
        assert!(may_be_object(b"/c1/a", CBOR));
    }
}
