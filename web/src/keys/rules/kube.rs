//! Recognises the objects that Kubernetes stores in etcd. The crate `k8s` reads them, in a module
//! that is loaded on first use.

use api::wire::{Value, take_field};

/// The beginnings of a built-in kind in protobuf, and of an encrypted value.
const PROTOBUF: &[u8] = b"k8s\0";
const ENCRYPTED: &[u8] = b"k8s:enc:";
/// The prefixes below which Kubernetes and OpenShift store custom objects in JSON.
const ROOTS: [&[u8]; 2] = [b"/registry/", b"/kubernetes.io/"];

/// Whether a value begins as an object in protobuf does.
pub fn is_protobuf(value: &[u8]) -> bool {
    value.starts_with(PROTOBUF)
}

/// Whether a value may be an object.
pub fn may_be_object(key: &[u8], value: &[u8]) -> bool {
    let is_custom = value.starts_with(b"{") && ROOTS.iter().any(|root| key.starts_with(root));
    is_custom || is_protobuf(value) || value.starts_with(ENCRYPTED)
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
    fn other_values_are_left_alone() {
        for value in [&b"value"[..], b"k8s\0", b"k8s\0\x0a\xff", b"k8s\0\x0a\x02\x0a\x00"] {
            assert_eq!(summary(value), None);
        }
        assert!(may_be_object(b"/registry/a", b"{}") && !may_be_object(b"/app/a", b"{}"));
    }
}
