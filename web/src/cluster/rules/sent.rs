//! The last request of the visitor or a guest, in the few words that the drawing has room for.

use api::Error;
use api::session::{Request, Response};

use crate::cluster::rules::name;
use crate::cluster::rules::scene::Scene;

/// The longest part of a key that is drawn.
const KEY_CHARS: usize = 14;

/// A request on its way, or answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent {
    /// Tells the request from the one before.
    pub number: u32,
    /// Who has sent it, such as `terminal`.
    pub sender: String,
    /// What it asks for, such as `put colour`.
    pub command: String,
    /// The member that has got it, if that is known.
    pub member: Option<String>,
    /// The [`outcome`], once there is one.
    pub outcome: Option<Result<String, &'static str>>,
}

impl Sent {
    /// Whether the request is a put.
    pub fn is_put(&self) -> bool {
        self.command.starts_with("put ")
    }

    /// The index of this request's entry, if the log has one after the index `after`. `guests` has
    /// the members of the sender's page.
    pub fn find_entry(&self, scene: &Scene, after: u64, guests: &[String]) -> Option<u64> {
        let entries = scene.members.iter().flat_map(|member| &member.log.entries);
        let own = entries.filter(|entry| {
            let (sender, command) = split_sender(&entry.command);
            let is_from_here = sender.is_none_or(|name| guests.iter().any(|guest| guest == name));
            // Both commands may have shortened the key.
            let start = self.command.split('…').next().unwrap_or_default();
            let is_same =
                command == self.command || start != self.command && command.starts_with(start);
            entry.index > after && is_from_here && is_same && !scene.is_superseded(entry)
        });
        own.map(|entry| entry.index).min()
    }
}

/// What a request asks for; `None` if it is not drawn.
pub fn command(request: &Request) -> Option<String> {
    let (verb, key) = match request {
        Request::Put(put) => ("put", &put.key),
        Request::Range(range) => ("get", &range.key),
        Request::DeleteRange(delete) => ("del", &delete.key),
        Request::Txn(_) => return Some("txn".into()),
        Request::Compact(_) => return Some("compaction".into()),
        Request::LeaseGrant(_) => return Some("lease grant".into()),
        _ => return None,
    };
    let key = String::from_utf8_lossy(&key[..key.len().min(1024)]);
    Some(format!("{verb} {}", name::shortened(&key, KEY_CHARS)))
}

/// Splits the command of a log entry into the guest that has proposed it, if any, and the rest.
pub fn split_sender(command: &str) -> (Option<&str>, &str) {
    let split = command.split_once(": ").filter(|(name, _)| !name.contains(' '));
    split.map_or((None, command), |(name, rest)| (Some(name), rest))
}

/// How a request has ended.
pub fn outcome(result: &Result<Response, Error>) -> Result<String, &'static str> {
    match result {
        Ok(Response::Txn(txn)) if !txn.succeeded => Err("condition false"),
        Ok(response) => Ok(format!("OK, revision {}", response.header().revision)),
        Err(error) if error.may_have_been_applied() => Err("not confirmed"),
        Err(_) => Err("failed"),
    }
}

#[cfg(test)]
mod tests {
    use api::kv::{PutRequest, TxnResponse};
    use api::maintenance::StatusRequest;

    use super::*;
    use crate::cluster::rules::scene::{Entry, Log, Member};

    #[test]
    fn a_request_is_named_by_its_key_and_never_by_its_value() {
        let put = |key: &'static str| {
            command(&PutRequest { key: key.into(), value: "hush".into(), ..<_>::default() }.into())
        };
        assert_eq!(put("colour").unwrap(), "put colour");
        assert_eq!(put("/registry/pods/default/a").unwrap(), "put /registry…lt/a");
        assert_eq!(command(&StatusRequest {}.into()), None);
    }

    #[test]
    fn a_put_finds_its_own_entry() {
        let commands = ["put a", "Bo-0002: put a", "put ab", "Ada-0001: put a"];
        let entry =
            |(index, command): (u64, &str)| Entry { index, term: 1, command: command.into() };
        let log =
            Log { last: 4, entries: (1..).zip(commands).map(entry).collect(), ..Log::default() };
        let scene =
            Scene { members: vec![Member { log, ..Member::default() }], ..Scene::default() };
        let sent = Sent {
            number: 0,
            sender: "you".into(),
            command: "put a".into(),
            member: None,
            outcome: None,
        };
        assert_eq!(sent.find_entry(&scene, 0, &[]), Some(1));
        assert_eq!(sent.find_entry(&scene, 1, &[]), None);
        assert_eq!(sent.find_entry(&scene, 1, &["Ada-0001".into()]), Some(4));
    }

    #[test]
    fn a_key_cannot_pass_for_a_sender() {
        assert_eq!(split_sender("Ada-0001: put a: b"), (Some("Ada-0001"), "put a: b"));
        assert_eq!(split_sender("put Ada: b"), (None, "put Ada: b"));
    }

    #[test]
    fn a_transaction_whose_condition_is_false_is_no_success() {
        let txn = |succeeded| Ok(Response::Txn(TxnResponse { succeeded, ..<_>::default() }));
        assert_eq!(outcome(&txn(true)).unwrap(), "OK, revision 0");
        assert_eq!(outcome(&txn(false)), Err("condition false"));
    }

    #[test]
    fn a_timeout_is_no_failure() {
        assert_eq!(outcome(&Err(Error::Timeout)), Err("not confirmed"));
        assert_eq!(outcome(&Err(Error::Canceled)), Err("not confirmed"));
        assert_eq!(outcome(&Err(Error::RequestTooLarge)), Err("failed"));
        assert_eq!(outcome(&Err(Error::NoLeader)), Err("failed"));
    }
}
