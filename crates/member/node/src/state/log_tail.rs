//! Describes the last entries of the log, for the page that draws them.

use api::identity::RaftId;
use api::kv::RequestOp;
use api::report::EntryReport;
use api::session::Request;
use raft::eraftpb::{Entry, EntryType};

use crate::consensus::log::RaftLog;
use crate::state::command::{Command, LogEntry};

/// The number of entries in a report.
const REPORTED_ENTRIES: u64 = 8;

/// The number of bytes of a key that a description shows.
const KEY_BYTES: usize = 40;

/// The entries up to the index `last`. Their commands name keys only with `names_keys`. A write
/// that one of `guests` has proposed then begins with its name, as in `Ada: put key1`.
pub(crate) fn describe(
    log: &RaftLog,
    last: u64,
    names_keys: bool,
    guests: &[(RaftId, &str)],
) -> Vec<EntryReport> {
    let indexes = (last + 1).saturating_sub(REPORTED_ENTRIES)..=last;
    let report = |entry: &Entry| EntryReport {
        index: entry.index,
        term: entry.term,
        command: describe_entry(entry, names_keys, guests),
    };
    indexes.filter_map(|index| log.entry(index)).map(report).collect()
}

fn describe_entry(entry: &Entry, names_keys: bool, guests: &[(RaftId, &str)]) -> String {
    if entry.entry_type() != EntryType::EntryNormal {
        return "members".into();
    }
    let Command { id, request, .. } = match LogEntry::parse(entry) {
        Ok(LogEntry::Command(command)) => command,
        Ok(LogEntry::TermStart) => return "new leader".into(),
        Ok(LogEntry::Level { .. }) | Err(_) => return "setup".into(),
    };
    match operation(&request) {
        (name, Some(key)) if names_keys => {
            let guest = guests.iter().find(|(raft, _)| *raft == id.raft);
            let sender = guest.map(|(_, guest)| format!("{guest}: ")).unwrap_or_default();
            format!("{sender}{name} {}", String::from_utf8_lossy(&key[..key.len().min(KEY_BYTES)]))
        }
        (name, _) => name.into(),
    }
}

/// A request's name, and the key that it writes first.
fn operation(request: &Request) -> (&'static str, Option<&[u8]>) {
    match request {
        Request::Put(put) => ("put", Some(&put.key)),
        Request::DeleteRange(delete) => ("del", Some(&delete.key)),
        Request::Txn(txn) => ("txn", txn.success.iter().find_map(written_key)),
        Request::Compact(_) => ("compact", None),
        Request::Alarm(_) => ("alarm", None),
        Request::LeaseGrant(_) => ("lease grant", None),
        Request::LeaseRevoke(_) => ("lease revoke", None),
        Request::LeaseKeepAlive(_) => ("lease renewal", None),
        Request::Follow(_) => ("follow", None),
        request if request.changes_members() => ("members", None),
        Request::AuthEnable(_)
        | Request::AuthDisable(_)
        | Request::Authenticate(_)
        | Request::UserAdd(_)
        | Request::UserDelete(_)
        | Request::UserChangePassword(_)
        | Request::UserGrantRole(_)
        | Request::UserRevokeRole(_)
        | Request::RoleAdd(_)
        | Request::RoleDelete(_)
        | Request::RoleGrantPermission(_)
        | Request::RoleRevokePermission(_) => ("auth", None),
        _ => ("change", None),
    }
}

fn written_key(operation: &RequestOp) -> Option<&[u8]> {
    match operation {
        RequestOp::Put(put) => Some(&put.key),
        RequestOp::DeleteRange(delete) => Some(&delete.key),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use api::auth::AuthUserAddRequest;
    use api::kv::PutRequest;

    use super::*;

    #[test]
    fn a_description_has_no_value_and_a_key_only_if_that_is_public() {
        let entry = |request: Request| {
            let data = Command::new(request).encode().into();
            Entry { data, ..Entry::default() }
        };
        let put = PutRequest { key: "key1".into(), value: "secret".into(), ..<_>::default() };
        let user = AuthUserAddRequest { name: "ada".into(), ..<_>::default() };
        assert_eq!(describe_entry(&entry(put.clone().into()), true, &[]), "put key1");
        assert_eq!(describe_entry(&entry(put.into()), false, &[]), "put");
        assert_eq!(describe_entry(&entry(user.into()), true, &[]), "auth");
        assert_eq!(describe_entry(&Entry::default(), true, &[]), "new leader");
    }
}
