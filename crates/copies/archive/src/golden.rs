//! Pins the encoding of objects and their names, which later versions must still read.

use api::Bytes;
use api::history::{GrantedLease, HistoryRow, StoredAuth};

use crate::name::{ChangesName, EndMarker, Name, StateName};
use crate::object::{Key, NONCE_BYTES, open, seal};
use crate::part::{Moment, Part, Unversioned};

const PLAIN: &str = "4b56524d41524301\
                     9ed16d90\
                     080410051803220508e80710052a0a0a0301020312036b3d76\
                     320c0a0408091064120408011002";
const SEALED: &str = "4b56524d41524302\
                      070707070707070707070707070707070707070707070707\
                      0647a1bb2ed3cb5c401f1ce311d0dbb1193ad408f173b56a4e459ad\
                      aaa7ae46763eab454812e032423f2cb4b8c9efe4cfe1ab26890bce8";

fn part() -> Part {
    Part {
        after: 4,
        revision: 5,
        compact_revision: 3,
        moments: vec![Moment { time_ms: 1000, revision: 5 }],
        rows: vec![HistoryRow { key: vec![1, 2, 3].into(), value: "k=v".into() }],
        unversioned: Some(Unversioned {
            leases: vec![GrantedLease::new(9, 100)],
            auth: StoredAuth { enabled: true, revision: 2, ..StoredAuth::default() },
        }),
        fence: 0,
        unversioned_at: 0,
        previous: None,
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn object_encoding_is_stable() {
    let name = "000000000000000c/changes/0000000000000000004-000000";
    let plain = seal(name, &part(), None);
    assert_eq!(hex(&plain), PLAIN);
    let key = Key::new(&[b'k'; 32]).expect("a valid key");
    let sealed = seal(name, &part(), Some((&key, [7; NONCE_BYTES])));
    assert_eq!(hex(&sealed), SEALED);
    for bytes in [plain, sealed] {
        assert_eq!(open(name, &Bytes::from(bytes), Some(&key)), Ok(part()));
    }
}

#[test]
fn the_number_of_the_previous_object_is_stable() {
    let part = Part { previous: Some(0), ..Part::default() };
    assert_eq!(hex(&prost::Message::encode_to_vec(&part)), "4800");
}

#[test]
fn name_format_is_stable() {
    let state = StateName { revision: 12, random: 0xab };
    for (name, text) in [
        (Name::Changes(ChangesName { after: 12, number: 3 }), "changes/0000000000000000012-000003"),
        (Name::Piece(state, 4), "states/0000000000000000012-000000ab/0000000000000000004"),
        (
            Name::End(state, EndMarker { time_ms: 99, after_gap: false }),
            "states/0000000000000000012-000000ab/end-99",
        ),
        (
            Name::End(state, EndMarker { time_ms: 99, after_gap: true }),
            "states/0000000000000000012-000000ab/end-99-after-gap",
        ),
    ] {
        assert_eq!(name.to_string(), text);
        assert_eq!(Name::parse(text), Some(name));
    }
    for other in
        ["changes/12-3", "changes", "states/x/end-1", "states/0000000000000000012-ab/end-1"]
    {
        assert_eq!(Name::parse(other), None, "{other}");
    }
}
