//! A branch: a copy of a cluster's keys at one revision, in which a user tries changes.

use api::history::{GrantedLease, HistoryPartResponse, HistoryRow};
use api::kv::KeyValue;
use api::session::Request;
use api::{Error, Message as _};

use crate::keys::rules::link;

/// The maximum size of a new branch's keys and values. The tab holds several copies in memory.
pub const BYTES_MAX: usize = 200 * 1000 * 1000;

/// The origin of a branch, and the changes that were sent back to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The name of the branch, which is also that of its directory in this browser.
    pub name: String,
    /// The id of the copied cluster.
    pub cluster: u64,
    /// The copied revision.
    pub revision: i64,
    /// The prefix of the copied keys.
    pub folder: String,
    /// The history of applying the branch's changes to the cluster, as pairs of (branch revision,
    /// resulting cluster revision).
    pub sent: Vec<(i64, i64)>,
    /// The writes by which the branch has taken a key from the cluster, as pairs of (branch
    /// revision, the key's `mod_revision` in the cluster).
    pub taken: Vec<(i64, i64)>,
}

impl Record {
    /// Encodes the record as a line, for the browser's local storage.
    pub fn line(&self) -> String {
        let Self { name, cluster, revision, folder, sent, taken } = self;
        let line = format!("{name} {cluster} {revision} {}", link::escaped(folder.as_bytes()));
        let line = sent.iter().fold(line, |line, pair| format!("{line} {} {}", pair.0, pair.1));
        taken.iter().fold(line, |line, pair| format!("{line} t{} {}", pair.0, pair.1)) + "\n"
    }

    /// Parses a [`line`](Self::line).
    pub fn read(line: &str) -> Option<Self> {
        let mut fields = line.split(' ');
        let mut record = Self {
            name: fields.next()?.into(),
            cluster: fields.next()?.parse().ok()?,
            revision: fields.next()?.parse().ok()?,
            folder: link::unescaped_text(fields.next()?)?,
            ..Self::default()
        };
        while let Some(in_branch) = fields.next() {
            let pairs =
                if in_branch.starts_with('t') { &mut record.taken } else { &mut record.sent };
            let in_branch = in_branch.trim_start_matches('t');
            pairs.push((in_branch.parse().ok()?, fields.next()?.parse().ok()?));
        }
        Some(record)
    }

    /// Describes the copied keys and their revision.
    pub fn describe(&self) -> String {
        let keys = if self.folder.is_empty() { "all keys" } else { &self.folder };
        format!("{keys} at revision {}", self.revision)
    }
}

/// The relative URL of a new branch.
pub fn address(folder: &str, at: &str) -> String {
    let [folder, at] = [folder, at.trim()].map(|text| link::escaped(text.as_bytes()));
    format!("?branch&folder={folder}&at={at}")
}

/// The backup from which a branch starts: these pairs with their revisions, and no older history.
pub fn backup(pairs: Vec<KeyValue>, revision: i64, leases: Vec<GrantedLease>) -> Vec<u8> {
    let mut order: Vec<(i64, usize)> =
        pairs.iter().map(|pair| pair.mod_revision).zip(0..).collect();
    order.sort_unstable();
    let changes = order.chunk_by(|a, b| a.0 == b.0).flat_map(|group| group.iter().zip(0_u64..));
    let rows = changes.map(|(&(main, index), sub)| HistoryRow {
        // etcd's database keys a change by its revision: `<main>_<sub>`.
        key: [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat().into(),
        value: pairs[index].encode_to_vec().into(),
    });
    let rows = rows.collect();
    drop(pairs);
    HistoryPartResponse { rows, compact_revision: revision, leases, ..<_>::default() }
        .encode_to_vec()
}

/// The error for a request that branches do not support.
pub fn refusal(request: &Request) -> Option<Error> {
    let why = match request {
        Request::Compact(_) => "needs its history to show what has changed",
        Request::AuthEnable(_) => "has no logins",
        _ if request.changes_members() => "has only one member",
        _ => return None,
    };
    Some(Error::Invalid(format!("kvorum: a branch {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_format() {
        let (name, folder, sent) = ("b".into(), "a b\n/é".into(), vec![(8, 20), (9, 31)]);
        let record =
            Record { name, cluster: u64::MAX, revision: 7, folder, sent, taken: Vec::new() };
        let line = "b 18446744073709551615 7 a%20b%0A/%C3%A9 8 20 9 31";
        assert_eq!(record.line(), format!("{line}\n"));
        assert_eq!(Record::read(line), Some(record));
        assert_eq!(Record::read("b 1 7 ").unwrap().describe(), "all keys at revision 7");
        assert_eq!(Record::read("b 1"), None);
    }
}
