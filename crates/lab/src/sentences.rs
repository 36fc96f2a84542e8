//! The sentences that describe events. `[word]` marks a term that the page explains.

use api::Error;
use api::session::Response;
use kvorum_web::rules::scene::Log;

use crate::script::{Act, Ask, LinkCondition, Number, Rule};

/// Describes an action of the user. `logs` are the logs of the affected members.
pub(crate) fn act(act: &Act, logs: &[&Log]) -> String {
    match act {
        Act::Crash(all) => crash(all, logs),
        Act::Start(all) => start(all, logs),
        Act::Freeze(m) => format!("You freeze member {m}: it does nothing, and will not know it."),
        Act::Thaw(m) => format!("Member {m} goes on."),
        Act::Link(a, b, way) => link(*a, *b, *way),
        Act::Part(side) => format!("You cut {} off from all others.", members(side)),
        Act::Heal => "You mend all links.".into(),
        Act::Clock(m, 100) => format!("The clock of member {m} is right again."),
        Act::Clock(m, percent) => {
            format!("The clock of member {m} runs at {percent} % from now on.")
        }
        Act::Disk(m, ms) => format!("The disk of member {m} takes {ms} ms to sync from now on."),
        Act::Ask(m, ask) => question(*m, ask),
        Act::Break(rule) => broken_rule(*rule).into(),
    }
}

fn crash(all: &[Number], logs: &[&Log]) -> String {
    let (of, their) = (members(all), if all.len() == 1 { "its disk" } else { "their disks" });
    let lost: u64 = logs.iter().map(|log| log.last - log.synced).sum();
    let lost = match lost {
        0 => format!("All of the [log] was [synced] to {their}."),
        1 => format!("An [entry] that was not [synced] to {their} yet is lost."),
        lost => format!("What was not [synced] to {their} yet is lost: {lost} entries."),
    };
    format!("The power of {of} fails. {lost}")
}

fn start(all: &[Number], logs: &[&Log]) -> String {
    let last: Vec<String> = logs.iter().map(|log| log.last.to_string()).collect();
    match (all, last.as_slice()) {
        ([m], [last]) => format!("Member {m} starts with what its disk holds, {last} entries."),
        _ => format!(
            "The {} start with what their disks hold, {} entries.",
            members(all),
            last.join(", ")
        ),
    }
}

fn question(member: Number, ask: &Ask) -> String {
    match ask {
        Ask::Put(key, value) => format!("A client asks member {member} to put {key} = {value}."),
        Ask::Delete(key) => format!("A client asks member {member} to delete {key}."),
        Ask::Get(key, false) => format!("A client asks member {member} for {key}."),
        Ask::Get(key, true) => format!(
            "A client asks member {member} for {key}, [serializable]: as far as it knows by itself."
        ),
    }
}

/// Describes the answer to a client.
pub(crate) fn answer(member: &str, result: &Result<Response, Error>) -> String {
    let answer = match result {
        Ok(Response::Put(put)) => format!("done, in [revision] {}", put.header.revision),
        Ok(Response::DeleteRange(delete)) => match delete.deleted {
            0 => "there was no such key".into(),
            _ => format!("deleted, in [revision] {}", delete.header.revision),
        },
        Ok(Response::Range(range)) => match range.kvs.first() {
            Some(kv) => format!(
                "{} = {}, as of [revision] {}",
                plain(&kv.key),
                plain(&kv.value),
                range.header.revision
            ),
            None => format!("no such key, as of [revision] {}", range.header.revision),
        },
        Ok(_) => "done".into(),
        Err(error) => return format!("Member {member} answers with an error: {error}."),
    };
    format!("Member {member} answers: {answer}.")
}

fn link(a: Number, b: Number, way: LinkCondition) -> String {
    match way {
        LinkCondition::Good => format!("The link between {a} and {b} is well again."),
        LinkCondition::Slow => format!("The link between {a} and {b} becomes slow."),
        LinkCondition::Lossy => format!("The link between {a} and {b} loses every third message."),
        LinkCondition::Cut => format!("You cut the link between {a} and {b}."),
    }
}

fn broken_rule(rule: Option<Rule>) -> &'static str {
    match rule {
        None => "All members keep the rules again.",
        Some(Rule::Sync) => {
            "A rule is broken from now on: members count an entry as [synced] before it is."
        }
        Some(Rule::Vote) => {
            "A rule is broken from now on: who starts again forgets whom it gave its [vote]."
        }
        Some(Rule::Entry) => {
            "A rule is broken from now on: who starts again forgets the last [entry] of its log."
        }
        Some(Rule::Disk) => {
            "A rule is broken from now on: disks say that they have [synced], and have not."
        }
    }
}

/// Describes that an entry is committed. `holders` are the members that have it on disk.
pub(crate) fn committed(index: u64, holders: &[Number], count: usize) -> String {
    if holders.len() > count / 2 {
        let have = if holders.len() == 1 { "has it on its disk" } else { "have it on their disks" };
        return format!(
            "Entry {index} is [committed]: {} {have}, a [quorum]. It cannot be lost any more.",
            members(holders)
        );
    }
    let who = match holders {
        [] => "it is on no disk yet".into(),
        some => format!("it is on the disk of {} only", members(some)),
    };
    format!("Entry {index} counts as [committed], but {who}.")
}

/// Describes a violated invariant.
pub(crate) fn broken(property: &str, details: &str) -> String {
    let promise = match property {
        "election_safety" => "A term has one leader at most",
        "log_matching" => "Two logs that agree on an entry agree on all before it",
        "leader_completeness" => "Whoever leads holds all that was ever committed",
        "state_machine_safety" => "What is committed stays as it is, on all members",
        "revisions_only_grow" => "A store never goes back to an older revision",
        "equal_hash_at_equal_revision" => "At the same revision all stores hold the same",
        "strict_serializability" => "Every answer is true at the moment when it is given",
        _ => "A member on its own disk may serve",
    };
    format!("**A promise is broken.** {promise}: but {details}.")
}

pub(crate) fn members(numbers: &[Number]) -> String {
    match numbers {
        [one] => format!("member {one}"),
        [first @ .., last] => {
            let first: Vec<String> = first.iter().map(Number::to_string).collect();
            format!("members {} and {last}", first.join(", "))
        }
        [] => "nobody".into(),
    }
}

/// A key or a value without the suffix that the Lab adds after a byte 0.
pub(crate) fn plain(bytes: &[u8]) -> String {
    let seen = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(seen).into_owned()
}
