mod members;

use api::Message;
use api::kv::PutRequest;
use api::session::Request;
use prost::encoding::encode_varint;

use super::*;
use crate::Command;
use crate::frames::SECTOR;

const CHECKSUM: u64 = 4;

/// Writes log files as etcd does.
#[derive(Default)]
struct Writer {
    file: Vec<u8>,
    checksum: u32,
}

impl Writer {
    fn begin() -> Self {
        Self::default().next_file()
    }

    fn next_file(self) -> Self {
        let mut next = Self { file: Vec::new(), checksum: self.checksum };
        next.record(CHECKSUM, &[]);
        next.record(METADATA, &message(&[(1, &5), (2, &7)]));
        next
    }

    fn record(&mut self, kind: u64, data: &[u8]) {
        self.checksum = crc32c::crc32c_append(self.checksum, data);
        let record = message(&[(1, &kind), (2, &u64::from(self.checksum)), (3, &data)]);
        let padding = record.len().next_multiple_of(8) - record.len();
        let mark = if padding > 0 { 0x80 | padding as u64 } else { 0 };
        self.file.extend((record.len() as u64 | mark << 56).to_le_bytes());
        self.file.extend(&record);
        self.file.resize(self.file.len() + padding, 0);
    }

    fn entry(&mut self, (index, term): (u64, u64), data: &[u8]) {
        self.record(ENTRY, &message(&[(1, &0), (2, &term), (3, &index), (4, &data)]));
    }

    fn put(&mut self, at: (u64, u64), value: &str) {
        self.entry(at, &put(value));
    }

    fn commit(&mut self, term: u64, commit: u64) {
        self.record(STATE, &message(&[(1, &term), (3, &commit)]));
    }
}

trait Field {
    fn write(&self, number: u64, message: &mut Vec<u8>);
}

impl Field for u64 {
    fn write(&self, number: u64, message: &mut Vec<u8>) {
        encode_varint(number << 3, message);
        encode_varint(*self, message);
    }
}

impl Field for &[u8] {
    fn write(&self, number: u64, message: &mut Vec<u8>) {
        encode_varint(number << 3 | 2, message);
        encode_varint(self.len() as u64, message);
        message.extend(*self);
    }
}

fn message(fields: &[(u64, &dyn Field)]) -> Vec<u8> {
    let mut message = Vec::new();
    fields.iter().for_each(|(number, value)| value.write(*number, &mut message));
    message
}

fn put_request(value: &str) -> PutRequest {
    PutRequest { key: "k".into(), value: value.to_owned().into(), ..PutRequest::default() }
}

fn put(value: &str) -> Vec<u8> {
    let header = message(&[(1, &9), (2, &b"u".as_slice()), (3, &4)]);
    let put = put_request(value).encode_to_vec();
    message(&[(100, &header.as_slice()), (4, &put.as_slice())])
}

fn read(files: &[&Writer]) -> Result<Log, Invalid> {
    let mut log = Log::default();
    for (index, file) in files.iter().enumerate() {
        log.read(&index.to_string(), file.file.clone().into(), index + 1 == files.len())?;
    }
    Ok(log)
}

/// The index, term and value of each put after `index`.
fn puts(log: &Log, index: u64) -> Vec<(u64, u64, String)> {
    let entries = log.entries_after(index).expect("decode the entries").into_iter();
    let put = |entry: Entry| {
        let Change::Command(Command { request: Request::Put(put), .. }) = entry.change else {
            panic!("not a put: {:?}", entry.change)
        };
        let value = String::from_utf8(put.value.into()).expect("text");
        (entry.at.index, entry.at.term, value)
    };
    entries.map(put).collect()
}

#[test]
fn entries_continue_from_file_to_file() {
    let mut first = Writer::begin();
    first.put((1, 1), "a");
    first.put((2, 1), "longer");
    first.commit(1, 1);
    let ended = Writer { file: first.file.clone(), checksum: first.checksum };
    let mut second = first.next_file();
    second.put((3, 2), "b");
    second.commit(2, 3);
    second.file.resize(4096, 0);

    let log = read(&[&ended, &second]).expect("read the log");
    assert_eq!((log.member, log.cluster, log.term, log.commit), (5, 7, 2, 3));
    assert_eq!(puts(&log, 1), [(2, 1, "longer".into()), (3, 2, "b".into())]);
    assert_eq!((log.term_of(2), log.term_of(4)), (Some(1), None));
    let entries = log.entries_after(2).expect("decode the entries");
    let Change::Command(command) = &entries[0].change else { panic!("{entries:?}") };
    assert_eq!((command.user.as_str(), command.auth_revision), ("u", 4));

    // The second file can be read without the first.
    let log = read(&[&second]).expect("read the log");
    assert_eq!(puts(&log, 2), [(3, 2, "b".into())]);
    assert_eq!(log.entries_after(1), Err(Invalid::Missing { from: 2, to: 2 }));
}

#[test]
fn a_later_leader_replaces_entries() {
    let mut file = Writer::begin();
    for index in 1..=4 {
        file.put((index, 1), "old");
    }
    file.put((3, 2), "new");
    let log = read(&[&file]).expect("read the log");
    assert_eq!(puts(&log, 1), [(2, 1, "old".into()), (3, 2, "new".into())]);
}

#[test]
fn the_log_continues_after_a_leaders_snapshot() {
    let mut file = Writer::begin();
    file.put((1, 1), "old");
    file.record(SNAPSHOT, &message(&[(1, &50), (2, &3)]));
    file.record(SNAPSHOT, &message(&[(1, &90), (2, &3)]));
    file.put((51, 3), "new");
    file.commit(3, 51);
    let log = read(&[&file]).expect("read the log");
    assert_eq!(log.snapshot(), Position { index: 50, term: 3 }, "uncommitted 90 must be ignored");
    assert_eq!(log.term_of(50), Some(3));
    assert_eq!(puts(&log, 50), [(51, 3, "new".into())]);
}

#[test]
fn a_partly_written_record_ends_the_log() {
    let mut file = Writer::begin();
    file.put((1, 1), "a");
    let start = file.file.len();
    file.put((2, 1), &"b".repeat(2000));
    let end = file.file.len();
    for written in [start + 3, start + 8, start + 600, end - 1] {
        let mut torn = Writer { file: file.file[..written].to_vec(), checksum: 0 };
        let log = read(&[&torn]).expect("ignore the torn record");
        assert_eq!(puts(&log, 0), [(1, 1, "a".into())], "{written}");
        assert!(read(&[&torn, &file]).is_err(), "{written}: only the last file may be torn");
        // Append zeros, as in the files that etcd preallocates.
        torn.file.resize(end + 4096, 0);
        if written < end - SECTOR {
            let log = read(&[&torn]).expect("ignore the torn record");
            assert_eq!(puts(&log, 0), [(1, 1, "a".into())], "{written}");
        }
    }
}

#[test]
fn a_flipped_bit_is_detected() {
    let mut file = Writer::begin();
    let at = file.file.len();
    file.put((1, 1), "abc");
    file.put((2, 1), "abc");
    file.file[at + 40] ^= 1;
    let damaged = read(&[&file]).err();
    assert_eq!(damaged, Some(Invalid::Damaged { file: "0".into(), at }));
}

#[test]
fn entries_without_effect_have_no_command() {
    let version = message(&[(1, &9), (1300, &b"\x0a\x033.5".as_slice())]);
    // An operation of the v2 API, alone and inside a message of etcd 3.
    let v2 = message(&[(1, &9), (2, &b"PUT".as_slice()), (3, &b"/0/version".as_slice())]);
    let wrapped = message(&[(2, &v2.as_slice())]);
    let later = message(&[(1, &9), (77, &b"".as_slice())]);
    let mut file = Writer::begin();
    for (index, data) in [&[][..], &version, &v2, &wrapped].into_iter().enumerate() {
        file.entry((index as u64 + 1, 1), data);
    }
    let entries =
        read(&[&file]).expect("read the log").entries_after(0).expect("decode the entries");
    assert!(entries.iter().all(|entry| entry.change == Change::Nothing), "{entries:?}");
    file.entry((5, 1), &later);
    assert_eq!(read(&[&file]).expect("read the log").entries_after(0), Err(Invalid::Unknown(5)));
}

#[test]
fn changes_of_members_keep_etcds_data() {
    let add = message(&[(1, &9), (2, &3), (3, &77), (4, &b"{}".as_slice())]);
    let mut file = Writer::begin();
    file.record(ENTRY, &message(&[(1, &1), (2, &1), (3, &1), (4, &add.as_slice())]));
    let entries =
        read(&[&file]).expect("read the log").entries_after(0).expect("decode the entries");
    let change = Change::Member { kind: 3, id: 77, member: "{}".into() };
    assert_eq!(entries[0].change, change);
}

#[test]
fn keys_of_the_v2_api_are_found() {
    let mut writer = Writer::begin();
    let requests = [
        ("PUT", "/0/members/5/attributes"),
        ("PUT", "/1/service/a"),
        ("PUT", "/1/services"),
        ("POST", "/1/queue"),
        ("QGET", "/1/read"),
        ("DELETE", "/1/service"),
    ];
    for (index, (method, path)) in (1..).zip(requests) {
        let request = message(&[(2, &method.as_bytes()), (3, &path.as_bytes())]);
        // etcd 3.4 logs such a request as it is, and later versions inside of their own message.
        let wrapped = message(&[(2, &&*request)]);
        writer.entry((index, 1), if index % 2 == 0 { &request } else { &wrapped });
    }
    let mut log = Log::default();
    log.read("0.wal", writer.file.into(), true).expect("a valid log");
    let keys = Vec::from_iter(log.v2_keys(&Snapshot::default()));
    assert_eq!(keys, ["/queue/00000000000000000004", "/services"]);
}
