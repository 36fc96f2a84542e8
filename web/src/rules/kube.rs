//! Formats the objects that Kubernetes stores in etcd. Kubernetes writes protobuf after the prefix
//! `k8s`. The page has no schemas, so it names only the fields that objects have in common, and
//! shows the others by their numbers.

use prost::encoding::decode_varint;

/// The prefix of each value.
const MAGIC: &[u8] = b"k8s\0";

/// The deepest nesting of messages that is read.
const DEPTH_MAX: usize = 24;

/// The names of an object's fields. The fields after the metadata depend on its kind.
const OBJECT: &[(u64, &str)] = &[(1, "metadata"), (2, "spec"), (3, "status")];
const DATA: &[(u64, &str)] = &[(1, "metadata"), (2, "data")];
const METADATA: &[(u64, &str)] = &[
    (1, "name"),
    (2, "generateName"),
    (3, "namespace"),
    (5, "uid"),
    (6, "resourceVersion"),
    (7, "generation"),
    (8, "creationTimestamp"),
    (9, "deletionTimestamp"),
    (11, "labels"),
    (12, "annotations"),
    (13, "ownerReferences"),
    (14, "finalizers"),
    (17, "managedFields"),
];

/// A field of a message.
enum Field<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Formats an object; `None` if the value is not one.
pub fn readable(value: &[u8]) -> Option<String> {
    let (version, kind, object) = unwrap(value)?;
    let mut text = format!("apiVersion: {version}\nkind: {kind}\n");
    let names = if matches!(kind, "ConfigMap" | "Secret") { DATA } else { OBJECT };
    write_fields(&mut text, &decode_message(object)?, names, 0);
    Some(text)
}

/// The kind and the API version of an object, for its row in the list.
pub fn summary(value: &[u8]) -> Option<String> {
    unwrap(value).map(|(version, kind, _)| format!("{kind:.60} ({version:.60})"))
}

/// The API version, the kind and the encoded fields of an object.
fn unwrap(value: &[u8]) -> Option<(&str, &str, &[u8])> {
    let envelope = decode_message(value.strip_prefix(MAGIC)?)?;
    let part = |wanted: u64| {
        envelope.iter().find_map(|(number, field)| match field {
            Field::Bytes(bytes) if *number == wanted => Some(*bytes),
            _ => None,
        })
    };
    let mut fields = decode_message(part(1)?)?.into_iter().filter_map(|(_, field)| match field {
        Field::Bytes(word) => std::str::from_utf8(word).ok(),
        Field::Number(_) => None,
    });
    Some((fields.next()?, fields.next()?, part(2)?))
}

/// Decodes the fields of a message; `None` if the bytes are invalid.
fn decode_message(mut bytes: &[u8]) -> Option<Vec<(u64, Field<'_>)>> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        let tag = decode_varint(&mut bytes).ok()?;
        let field = match tag & 7 {
            0 => Field::Number(decode_varint(&mut bytes).ok()?),
            1 => Field::Number(u64::from_le_bytes(take(&mut bytes, 8)?.try_into().ok()?)),
            2 => {
                let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                Field::Bytes(take(&mut bytes, length)?)
            }
            5 => Field::Number(u32::from_le_bytes(take(&mut bytes, 4)?.try_into().ok()?).into()),
            _ => return None,
        };
        fields.push((tag >> 3, field));
    }
    fields.iter().all(|(number, _)| *number > 0).then_some(fields)
}

fn take<'a>(bytes: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(taken)
}

fn as_text(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    text.chars().all(|c| !c.is_control() || c == '\n' || c == '\t').then_some(text)
}

fn write_fields(
    out: &mut String,
    fields: &[(u64, Field<'_>)],
    names: &[(u64, &str)],
    depth: usize,
) {
    for (number, field) in fields {
        let name = names.iter().find(|(known, _)| known == number);
        let name = name.map_or_else(|| format!("field {number}"), |(_, name)| (*name).into());
        let inner = if name == "metadata" { METADATA } else { &[] };
        write_field(out, &name, field, inner, depth);
    }
}

fn line(out: &mut String, text: &str) {
    out.push_str(text);
    out.push('\n');
}

fn write_field(
    out: &mut String,
    name: &str,
    field: &Field<'_>,
    inner: &[(u64, &str)],
    depth: usize,
) {
    let indent = "  ".repeat(depth);
    let bytes = match field {
        Field::Number(number) => return line(out, &format!("{indent}{name}: {number}")),
        Field::Bytes(bytes) => *bytes,
    };
    if let Some(text) = as_text(bytes) {
        let text = text.trim_end().replace('\n', &format!("\n{indent}  "));
        return line(out, &format!("{indent}{name}: {text}"));
    }
    let fields = if depth < DEPTH_MAX { decode_message(bytes) } else { None };
    match fields.as_deref() {
        // The entry of a map, or another message with a name and a value.
        Some([(1, Field::Bytes(key)), (2, value)])
            if as_text(key).is_some_and(|k| !k.is_empty()) =>
        {
            line(out, &format!("{indent}{name}:"));
            write_field(out, as_text(key).unwrap_or_default(), value, &[], depth + 1);
        }
        Some(fields) => {
            line(out, &format!("{indent}{name}:"));
            write_fields(out, fields, inner, depth + 1);
        }
        None => line(out, &format!("{indent}{name}: {} bytes", bytes.len())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
        [&[number << 3 | 2, u8::try_from(bytes.len()).unwrap()], bytes].concat()
    }

    #[test]
    fn an_object_is_identified_by_its_names() {
        let label = [field(1, b"app"), field(2, b"web")].concat();
        let metadata = [field(1, b"settings"), field(3, b"default"), field(11, &label)].concat();
        let data = [field(1, b"colour"), field(2, b"red\nblue\n")].concat();
        let object = [field(1, &metadata), field(2, &data), vec![4 << 3, 1]].concat();
        let kind = [field(1, b"v1"), field(2, b"ConfigMap")].concat();
        let value = [MAGIC, &field(1, &kind), &field(2, &object), &field(3, b"")].concat();
        let text = "\
apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  namespace: default
  labels:
    app: web
data:
  colour: red
    blue
field 4: 1
";
        assert_eq!(readable(&value).as_deref(), Some(text));
    }

    #[test]
    fn other_values_are_left_alone() {
        for value in [&b"value"[..], b"k8s\0", b"k8s\0\x0a\xff", b"k8s\0\x0a\x02\x0a\x00"] {
            assert_eq!(readable(value), None);
        }
    }
}
