//! The encoding of rows (stored changes). It is etcd's, so that sizes and hashes match etcd's.
//!
//! ```text
//!  row key    8 bytes main, big endian │ '_' │ 8 bytes sub, big endian │ 't' if a deletion
//!  row value  mvccpb.KeyValue; for a deletion only its key
//! ```

use api::kv::KeyValue;
use api::{Bytes, Message};

use crate::base::Damage;
use crate::key_version::{KeyVersion, Revision, is_tombstone};

/// Bytes of a row's key, without the 't' of a deletion.
const ROW_KEY_BYTES: usize = 17;

/// The encoded size of a row, key and value together.
pub(crate) fn row_bytes(row: &KeyValue) -> u64 {
    let value = match is_tombstone(row) {
        true => tombstone(row).encoded_len(),
        false => row.encoded_len(),
    };
    (ROW_KEY_BYTES + usize::from(is_tombstone(row)) + value) as u64
}

/// Like [`row_bytes`], for a row whose value is already encoded in `len` bytes.
pub(crate) fn stored_bytes(len: usize, version: KeyVersion) -> u64 {
    (ROW_KEY_BYTES + usize::from(!version.is_live()) + len) as u64
}

/// Appends a row's key.
pub(crate) fn row_key(version: KeyVersion, out: &mut Vec<u8>) {
    out.extend(version.at.main.to_be_bytes());
    out.push(b'_');
    out.extend(i64::from(version.at.sub).to_be_bytes());
    if !version.is_live() {
        out.push(b't');
    }
}

/// Appends a row's value.
pub(crate) fn append_row_value(row: &KeyValue, out: &mut Vec<u8>) {
    match is_tombstone(row) {
        true => tombstone(row).encode_raw(out),
        false => row.encode_raw(out),
    }
}

/// A row's value.
pub(crate) fn row_value(row: &KeyValue) -> Bytes {
    match is_tombstone(row) {
        true => tombstone(row).encode_to_vec().into(),
        false => row.encode_to_vec().into(),
    }
}

/// The stored form of a deletion: only its key.
fn tombstone(row: &KeyValue) -> KeyValue {
    KeyValue { key: row.key.clone(), ..KeyValue::default() }
}

/// Decodes a row's value. Key and value share the memory of `bytes`.
pub(crate) fn read_row(at: Revision, bytes: Bytes) -> Result<KeyValue, Damage> {
    let damaged = |reason: &str| {
        let Revision { main, sub } = at;
        Damage(format!("the change at revision {main}.{sub} cannot be read: {reason}"))
    };
    let mut row = KeyValue::decode(bytes).map_err(|error| damaged(&error.to_string()))?;
    if is_tombstone(&row) && row.mod_revision == 0 {
        row.mod_revision = at.main;
    }
    match row.key.is_empty() || row.mod_revision != at.main {
        true => Err(damaged("its key is empty, or it has another revision")),
        false => Ok(row),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(at: Revision, row: &KeyValue) -> Vec<u8> {
        let mut bytes = Vec::new();
        row_key(KeyVersion::of(at, row), &mut bytes);
        append_row_value(row, &mut bytes);
        bytes
    }

    fn pair(value: Vec<u8>) -> KeyValue {
        KeyValue {
            key: b"bc".as_slice().into(),
            create_revision: 2,
            mod_revision: 300,
            version: 5,
            value: value.into(),
            lease: -1,
        }
    }

    #[test]
    fn rows_round_trip_and_have_the_computed_size() {
        let at = Revision { main: 300, sub: 7 };
        let deleted =
            KeyValue { key: b"bc".as_slice().into(), mod_revision: 300, ..KeyValue::default() };
        let lengths = [0, 1, 127, 128, 70_000];
        for row in lengths.map(|len| pair(vec![1; len])).into_iter().chain([deleted]) {
            let mut value = Vec::new();
            append_row_value(&row, &mut value);
            assert_eq!(encoded(at, &row).len() as u64, row_bytes(&row));
            assert_eq!(stored_bytes(value.len(), KeyVersion::of(at, &row)), row_bytes(&row));
            assert_eq!(read_row(at, value.clone().into()), Ok(row.clone()));
            // A truncated row must not decode to the original.
            value.pop();
            assert_ne!(read_row(at, value.into()).ok(), Some(row));
        }
        assert!(read_row(at, Bytes::from_static(b"\x0a\x01")).is_err());
        assert!(read_row(at, Bytes::from_static(b"\xff\xff")).is_err());
        assert!(read_row(Revision::first(3), encoded(at, &pair(vec![])).into()).is_err());
    }

    /// The encoding equals etcd's for the same rows, byte by byte.
    #[test]
    fn rows_have_etcds_encoding() {
        let put = KeyValue { key: b"a".as_slice().into(), ..pair(b"v".to_vec()) };
        let key = b"\0\0\0\0\0\0\x01\x2c_\0\0\0\0\0\0\0\x01";
        let value = b"\x0a\x01a\x10\x02\x18\xac\x02\x20\x05\x2a\x01v";
        let lease = b"\x30\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01";
        let at = Revision { main: 300, sub: 1 };
        assert_eq!(encoded(at, &put), [&key[..], value, lease].concat());

        let delete = KeyValue { mod_revision: 2, key: b"a".as_slice().into(), ..<_>::default() };
        let bytes = encoded(Revision::first(2), &delete);
        assert_eq!(bytes, b"\0\0\0\0\0\0\0\x02_\0\0\0\0\0\0\0\0t\x0a\x01a");
    }
}
