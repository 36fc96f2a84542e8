use api::cluster::MemberRemoveRequest;
use api::identity::RaftId;
use api::kv::{PutRequest, RangeRequest};
use api::lease::{LeaseKeepAliveRequest, LeaseRevokeRequest};
use api::maintenance::AlarmRequest;

use super::*;

const UNKNOWN: &str = "entry 9 has a command that is unknown to this version";

/// The names of the fields in a payload, what it means in a normal entry, and what it means in a
/// change of the configuration. Members of all versions must agree on each line.
const PRECEDENCE: &[(&str, &str, &str)] = &[
    ("", "TermStart", UNKNOWN),
    ("put", "Write", UNKNOWN),
    ("revoke", "Write", UNKNOWN),
    ("raise", "Write", UNKNOWN),
    ("login", "Login", UNKNOWN),
    ("remove", "MemberChange", "MemberChange"),
    ("keys", UNKNOWN, "Enrolment"),
    ("claim", UNKNOWN, "Claim"),
    ("status", UNKNOWN, "StatusChange"),
    ("level", "Level", UNKNOWN),
    // The request decides what a privilege means.
    ("put privileged", "Privileged", UNKNOWN),
    ("revoke privileged", "Expiry", UNKNOWN),
    ("raise privileged", "DiskAlarm", UNKNOWN),
    ("disarm privileged", "Privileged", UNKNOWN),
    // A renewal needs a time, and comes before all other fields.
    ("renew", UNKNOWN, UNKNOWN),
    ("renew time", "Renewal", UNKNOWN),
    ("renew time privileged keys claim status level", "Renewal", "Renewal"),
    ("renew claim", UNKNOWN, "Renewal"),
    // Then comes the privilege.
    ("revoke privileged keys claim status", "Expiry", "Expiry"),
    ("raise privileged keys claim status", "DiskAlarm", "DiskAlarm"),
    ("login privileged", "Privileged", UNKNOWN),
    ("remove privileged", "Privileged", "Privileged"),
    ("privileged keys claim status", UNKNOWN, "Privileged"),
    // Then come logins, changes of members, keys, claims and changes of status, and last a write.
    ("login keys claim status", "Login", "Login"),
    ("remove keys claim status", "MemberChange", "MemberChange"),
    ("put keys claim status", "Enrolment", "Enrolment"),
    ("put claim status", "Claim, StatusChange", "Claim, StatusChange"),
    ("revoke claim", "Claim", "Claim"),
    ("put status", "StatusChange", "StatusChange"),
    // A level counts only in a normal entry that has no write.
    ("put level", "Write", UNKNOWN),
    ("range level", "Level", UNKNOWN),
    ("renew level", "Level", UNKNOWN),
    ("claim level", "Level", "Claim"),
    ("origin", UNKNOWN, UNKNOWN),
    ("level bad-level", UNKNOWN, UNKNOWN),
    ("put bad-level", "Write", UNKNOWN),
    // An unknown operation is no request, and an unknown field is skipped.
    ("range", UNKNOWN, UNKNOWN),
    ("new-operation", UNKNOWN, UNKNOWN),
    ("new-operation privileged time", UNKNOWN, UNKNOWN),
    ("new-operation level", "Level", UNKNOWN),
    ("new-operation claim", UNKNOWN, "Claim"),
    ("put new-field", "Write", UNKNOWN),
];

#[test]
fn fields_that_are_set_together_have_a_fixed_precedence() {
    for (names, in_normal, in_change) in PRECEDENCE {
        assert_eq!(meaning(&normal(payload(names))), *in_normal, "{names}");
        assert_eq!(meaning(&conf_change(payload(names))), *in_change, "{names}, as a change");
    }
}

#[test]
fn an_entry_that_cannot_be_decoded_is_refused() {
    for names in ["cut", "put cut", "level cut", "claim cut", "level bad-claim"] {
        let refusal = meaning(&normal(payload(names)));
        assert!(refusal.starts_with("entry 9 cannot be read: "), "{names}: {refusal}");
        assert!(LogEntry::parse(&conf_change(payload(names))).is_err(), "{names}");
    }

    let mut entry = normal(payload("cut"));
    entry.set_entry_type(EntryType::EntryConfChange);
    assert!(LogEntry::parse(&entry).is_err());

    let mut entry = normal(payload("put"));
    entry.set_entry_type(EntryType::EntryConfChangeV2);
    assert_eq!(meaning(&entry), "entry 9 is of an unknown kind");
}

#[test]
fn each_kind_is_encoded_as_the_fields_that_it_was_decoded_from() {
    let commands = [
        "put time",
        "put privileged",
        "renew time",
        "renew time privileged",
        "revoke time privileged",
        "raise privileged",
        "login",
        "remove",
        "keys",
        "claim",
        "claim status",
        "status",
    ];
    for names in commands {
        let bytes = payload(names);
        let stored = CommandFields::decode(&*bytes).expect("the fields are valid").encode_to_vec();
        assert_eq!(Command::decode(&bytes).map(Command::encode), Ok(stored), "{names}");
    }

    let level = payload("level origin");
    assert_eq!(LogEntry::decode_level(&level).map(LogEntry::encode), Some(level));
}

fn meaning(entry: &Entry) -> String {
    let name = match LogEntry::parse(entry) {
        Err(refusal) => return refusal,
        Ok(LogEntry::TermStart) => "TermStart",
        Ok(LogEntry::Level { .. }) => "Level",
        Ok(LogEntry::Command(command)) => match command.kind {
            Kind::Write => "Write",
            Kind::Privileged => "Privileged",
            Kind::Renewal { .. } => "Renewal",
            Kind::Expiry { .. } => "Expiry",
            Kind::DiskAlarm { .. } => "DiskAlarm",
            Kind::Login(_) => "Login",
            Kind::MemberChange => "MemberChange",
            Kind::Enrolment(_) => "Enrolment",
            Kind::Claim(_, None) => "Claim",
            Kind::Claim(_, Some(_)) => "Claim, StatusChange",
            Kind::StatusChange(_) => "StatusChange",
        },
    };
    name.into()
}

fn normal(payload: Vec<u8>) -> Entry {
    Entry { index: 9, data: payload.into(), ..Entry::default() }
}

fn conf_change(payload: Vec<u8>) -> Entry {
    let change = ConfChange { context: payload.into(), ..ConfChange::default() };
    let mut entry = normal(change.encode_to_vec());
    entry.set_entry_type(EntryType::EntryConfChange);
    entry
}

/// The fields with these names, one after the other.
fn payload(names: &str) -> Vec<u8> {
    names.split_whitespace().flat_map(field).collect()
}

/// The bytes of one field. Its tag is spelled out, so that the test notices if a tag changes.
fn field(name: &str) -> Vec<u8> {
    let request = |request: Request| message(2, &request);
    let alarm = |action: AlarmAction| AlarmRequest { action: action.into(), ..<_>::default() };

    match name {
        "put" => request(PutRequest::default().into()),
        "range" => request(RangeRequest::default().into()),
        "renew" => request(LeaseKeepAliveRequest { id: 1 }.into()),
        "revoke" => request(LeaseRevokeRequest { id: 1 }.into()),
        "raise" => request(alarm(AlarmAction::Activate).into()),
        "disarm" => request(alarm(AlarmAction::Deactivate).into()),
        "login" => request(AuthenticateRequest::default().into()),
        "remove" => request(MemberRemoveRequest { id: 1 }.into()),
        // A request with the empty field 1000.
        "new-operation" => vec![2 << 3 | 2, 3, 0xc2, 0x3e, 0],
        "level" => vec![4 << 3, 8],
        "bad-level" => vec![4 << 3 | 2, 0],
        "claim" => message(5, &Claim::default()),
        "bad-claim" => vec![5 << 3, 1],
        "status" => message(6, &StatusChange::default()),
        "time" => vec![7 << 3, 1],
        "privileged" => vec![8 << 3, 1],
        "origin" => vec![9 << 3 | 1, 1, 0, 0, 0, 0, 0, 0, 0],
        "keys" => message(11, &MemberKey { id: RaftId(1), name: "a".into(), key: None }),
        // The field 1000 with the number 1.
        "new-field" => vec![0xc0, 0x3e, 1],
        // A tag without its value.
        "cut" => vec![7 << 3],
        _ => panic!("no field is called {name}"),
    }
}

fn message(tag: u32, message: &impl Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::message::encode(tag, message, &mut bytes);
    bytes
}
