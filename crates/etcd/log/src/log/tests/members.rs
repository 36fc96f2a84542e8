//! Tests of the members that snapshot files and logs give.

use serde_json::json;

use super::*;
use crate::UrlUpdate;

const VOTER: u64 = 0;
const REMOVE: u64 = 1;
const UPDATE: u64 = 2;
const LEARNER: u64 = 3;

impl Writer {
    fn change(&mut self, index: u64, kind: u64, id: u64, context: &serde_json::Value) {
        let context = context.to_string();
        let change = message(&[(2, &kind), (3, &id), (4, &context.as_bytes())]);
        self.record(ENTRY, &message(&[(1, &1), (2, &1), (3, &index), (4, &change.as_slice())]));
    }

    fn change_with_url(&mut self, index: u64, kind: u64, id: u64, url: &str) {
        self.change(index, kind, id, &json!({ "id": id, "peerURLs": [url] }));
    }

    /// Publishes a name as etcd 3.4 and 3.5 do.
    fn publish_v2(&mut self, index: u64, path: &str, name: &str) {
        let value = json!({ "name": name, "clientURLs": ["c"] }).to_string();
        let fields: &[(u64, &dyn Field)] =
            &[(1, &9), (2, &b"PUT".as_slice()), (3, &path.as_bytes()), (4, &value.as_bytes())];
        self.entry((index, 1), &message(fields));
    }

    fn publish(&mut self, index: u64, id: u64, name: &str) {
        let attributes = message(&[(1, &name.as_bytes())]);
        let set = message(&[(1, &id), (2, &attributes.as_slice())]);
        self.entry((index, 1), &message(&[(1301, &set.as_slice())]));
    }

    fn members(&self, snapshot: Snapshot, database: &Database) -> Result<Members, Invalid> {
        read(&[self]).expect("read the log").members(snapshot, database)
    }

    /// Each member as `ID NAME URL`, with `?` after a learner.
    fn listed(&self, snapshot: Snapshot, database: &Database) -> Vec<String> {
        let members = self.members(snapshot, database).expect("establish the members").current;
        let line = |(id, member): (u64, crate::Member)| {
            let mark = if member.is_learner { "?" } else { "" };
            format!("{id:x} {} {}{mark}", member.name, member.peer_urls.join(","))
        };
        members.into_iter().map(line).collect()
    }
}

/// A snapshot file at entry 50 with the voter `a` and the learner `b`. Its v2 store also has the
/// member `f`, which raft does not know, and the removed member `e`.
fn snapshot_file() -> Vec<u8> {
    let key = |value: serde_json::Value| json!({ "Value": value.to_string(), "Children": null });
    let member = |name: &str| {
        let raft = key(json!({ "peerURLs": [format!("u{name}")] }));
        let name = key(json!({ "name": name }));
        json!({ "Children": { "attributes": name, "raftAttributes": raft } })
    };
    let members = json!({ "Children": { "a": member("A"), "b": member("B"), "f": member("F") } });
    let removed = json!({ "Children": { "e": key(json!("")) } });
    let cluster = json!({ "Children": { "members": members, "removed_members": removed } });
    let store = json!({ "Root": { "Children": { "0": cluster } } }).to_string();
    let conf_state = message(&[(1, &0xa), (2, &[0xb].as_slice())]);
    let metadata = message(&[(1, &conf_state.as_slice()), (2, &50), (3, &1)]);
    let snapshot = message(&[(1, &store.as_bytes()), (2, &metadata.as_slice())]);
    message(&[(1, &u64::from(crc32c::crc32c(&snapshot))), (2, &snapshot.as_slice())])
}

fn snapshot() -> Snapshot {
    Snapshot::read(&snapshot_file().into()).expect("read the snapshot")
}

fn applied(applied: u64) -> Database {
    Database { applied, ..Database::default() }
}

#[test]
fn a_snapshot_has_the_members_of_raft() {
    assert_eq!(Writer::begin().listed(snapshot(), &applied(50)), ["a A uA", "b B uB?"]);
    let file = snapshot_file();
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 1;
        assert_eq!(Snapshot::read(&damaged.into()), None, "byte {at}");
    }
}

#[test]
fn a_snapshot_counts_once_the_log_names_and_commits_it() {
    let mut file = Writer::begin();
    let has_snapshot = |file: &Writer| read(&[file]).expect("a log").has_snapshot(snapshot().at);
    file.commit(1, 50);
    assert!(!has_snapshot(&file));
    file.record(SNAPSHOT, &message(&[(1, &50), (2, &1)]));
    assert!(has_snapshot(&file));
    file.commit(1, 49);
    assert!(!has_snapshot(&file));
}

#[test]
fn uncommitted_changes_count_unless_they_are_replaced() {
    let mut file = Writer::begin();
    file.change(51, VOTER, 0xb, &json!({ "id": 0xb, "peerURLs": null, "isPromote": true }));
    file.change_with_url(52, VOTER, 0xc, "uC");
    file.publish_v2(53, "/0/members/c/attributes", "C");
    file.publish_v2(54, "/1/0/members/c/attributes", "a key of a client");
    file.publish(55, 0xb, "renamed");
    file.change(56, REMOVE, 0xa, &json!(null));
    assert_eq!(file.listed(snapshot(), &applied(50)), ["b renamed uB", "c C uC"]);
    file.put((53, 2), "x");
    assert_eq!(file.listed(snapshot(), &applied(50)), ["a A uA", "b B uB", "c  uC"]);
}

#[test]
fn changes_that_etcd_rejects_do_not_count() {
    let mut file = Writer::begin();
    file.change_with_url(51, VOTER, 0xc, "uA");
    file.change_with_url(52, VOTER, 0xe, "removed");
    file.change_with_url(53, VOTER, 0xb, "exists");
    file.change_with_url(54, UPDATE, 0xa, "uB");
    file.change_with_url(55, UPDATE, 0xd, "unknown");
    file.change(56, VOTER, 0xd, &json!({ "isPromote": true }));
    file.change(57, REMOVE, 0xd, &json!(null));
    file.publish(58, 0xe, "removed");
    assert_eq!(file.members(snapshot(), &applied(50)), Ok(snapshot().members));
}

#[test]
fn a_second_learner_counts_if_etcd_has_accepted_it() {
    let mut file = Writer::begin();
    file.change_with_url(51, LEARNER, 0xc, "uC");
    assert_eq!(file.listed(snapshot(), &applied(51)).len(), 2);
    let database = Database { applied: 51, member_ids: [0xc].into() };
    assert_eq!(file.listed(snapshot(), &database)[2], "c  uC?");
    file.publish(52, 0xc, "C");
    assert_eq!(file.listed(snapshot(), &applied(50))[2], "c C uC?");
}

#[test]
fn peer_urls_are_those_that_the_database_has_applied() {
    let mut file = Writer::begin();
    for (index, url) in [(51, "first"), (52, "second"), (53, "third")] {
        file.change_with_url(index, UPDATE, 0xa, url);
    }
    assert_eq!(file.listed(snapshot(), &applied(51))[0], "a A first");
    let pending = file.members(snapshot(), &applied(51)).expect("the members").pending_updates;
    let update = |url: &str| UrlUpdate { id: 0xa, peer_urls: vec![url.into()] };
    assert_eq!(pending, [(52, update("second")), (53, update("third"))].into());
}

#[test]
fn members_are_not_guessed_across_missing_entries() {
    let mut file = Writer::begin();
    file.change_with_url(1, VOTER, 0xa, "uA");
    file.put((2, 1), "replaced by the snapshot");
    assert_eq!(file.listed(Snapshot::default(), &applied(1)), ["a  uA"]);
    file.record(SNAPSHOT, &message(&[(1, &2), (2, &3)]));
    file.commit(3, 2);
    let without_file = |file: &Writer| file.members(Snapshot::default(), &applied(2));
    assert_eq!(without_file(&file), Err(Invalid::Missing { from: 2, to: 2 }));
    file.put((3, 3), "x");
    assert_eq!(without_file(&file), Err(Invalid::Missing { from: 1, to: 2 }));
}
