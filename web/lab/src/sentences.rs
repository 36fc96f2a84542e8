//! The sentences that describe events. `[word]` marks a term that the page's glossary explains.

use api::Error;
use api::session::Response;
use kvorum_web::cluster::rules::scene::Log;

use crate::script::{Action, LinkCondition, MemberId, Operation, Rule};

/// Describes an action of the user. `logs` are the logs of the affected members.
pub(crate) fn act(action: &Action, logs: &[&Log]) -> String {
    match action {
        Action::Crash(numbers) => crash(numbers, logs),
        Action::Start(numbers) => start(numbers, logs),
        Action::Freeze(m) => format!("You freeze member {m}: it is suspended while time passes."),
        Action::Thaw(m) => format!("Member {m} resumes."),
        Action::Link(a, b, condition) => link(*a, *b, *condition),
        Action::Isolate(m) => format!("You cut member {m} off from all others."),
        Action::Part(side) => format!("You cut {} off from all others.", members(side)),
        Action::Heal => "You restore all links.".into(),
        Action::Clock(m, 100) => format!("The clock of member {m} is correct again."),
        Action::Clock(m, percent) => {
            format!("The clock of member {m} runs at {percent} % from now on.")
        }
        Action::Disk(m, ms) => format!("The disk of member {m} takes {ms} ms to sync from now on."),
        Action::Request(m, operation) => request(*m, operation),
        Action::Break(rule) => broken_rule(*rule).into(),
    }
}

fn crash(numbers: &[MemberId], logs: &[&Log]) -> String {
    let (subject, disks) =
        (members(numbers), if numbers.len() == 1 { "its disk" } else { "their disks" });
    let lost: u64 = logs.iter().map(|log| log.last - log.synced).sum();
    let lost = match lost {
        0 => format!("All of the [log] was [synced] to {disks}."),
        1 => format!("An [entry] that was not [synced] to {disks} yet is lost."),
        lost => format!("{lost} entries that were not [synced] to {disks} yet are lost."),
    };
    format!("The power of {subject} fails. {lost}")
}

fn start(numbers: &[MemberId], logs: &[&Log]) -> String {
    let last: Vec<String> = logs.iter().map(|log| log.last.to_string()).collect();
    match (numbers, last.as_slice()) {
        ([m], [last]) => format!("Member {m} starts with the {last} entries on its disk."),
        _ => format!(
            "The {} start with {} entries on their disks.",
            members(numbers),
            last.join(", ")
        ),
    }
}

fn request(member: MemberId, operation: &Operation) -> String {
    match operation {
        Operation::Put(key, value) => {
            format!("A client asks member {member} to put {key} = {value}.")
        }
        Operation::Delete(key) => format!("A client asks member {member} to delete {key}."),
        Operation::Get(key, false) => format!("A client asks member {member} for {key}."),
        Operation::Get(key, true) => {
            format!("A client asks member {member} for {key}, [serializable]: from its own store.")
        }
    }
}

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
                without_suffix(&kv.key),
                without_suffix(&kv.value),
                range.header.revision
            ),
            None => format!("no such key, as of [revision] {}", range.header.revision),
        },
        Ok(_) => "done".into(),
        Err(error) => return format!("Member {member} answers with an error: {error}."),
    };
    format!("Member {member} answers: {answer}.")
}

fn link(a: MemberId, b: MemberId, condition: LinkCondition) -> String {
    match condition {
        LinkCondition::Good => format!("The link between {a} and {b} works again."),
        LinkCondition::Slow => format!("The link between {a} and {b} becomes slow."),
        LinkCondition::Lossy => format!("The link between {a} and {b} loses every third message."),
        LinkCondition::Cut => format!("You cut the link between {a} and {b}."),
    }
}

fn broken_rule(rule: Option<Rule>) -> &'static str {
    match rule {
        None => "All members follow the rules again.",
        Some(Rule::Sync) => {
            "A rule is broken from now on: members count an entry as [synced] before it is."
        }
        Some(Rule::Vote) => {
            "A rule is broken from now on: a member that restarts forgets its [vote]."
        }
        Some(Rule::Entry) => {
            "A rule is broken from now on: a member that restarts forgets its last log [entry]."
        }
        Some(Rule::Disk) => {
            "A rule is broken from now on: disks report data as [synced] when it is not."
        }
    }
}

/// Describes that an entry is committed. `holders` are the members that have it on disk.
pub(crate) fn committed(index: u64, holders: &[MemberId], count: usize) -> String {
    if holders.len() > count / 2 {
        let verb = if holders.len() == 1 { "has it on its disk" } else { "have it on their disks" };
        return format!(
            "Entry {index} is [committed]: {} {verb}, a [quorum]. It cannot be lost any more.",
            members(holders)
        );
    }
    let location = match holders {
        [] => "it is on no disk yet".into(),
        some => format!("it is on the disk of {} only", members(some)),
    };
    format!("Entry {index} counts as [committed], but {location}.")
}

pub(crate) fn broken(property: &str, details: &str) -> String {
    let promise = match property {
        "election_safety" => "A term has at most one leader",
        "log_matching" => "Two logs that agree on an entry agree on all earlier entries",
        "leader_completeness" => "A leader has every committed entry",
        "state_machine_safety" => "A committed entry never changes, on any member",
        "revisions_only_grow" => "A store never goes back to an older revision",
        "equal_hash_at_equal_revision" => "At the same revision all stores are equal",
        "strict_serializability" => "Every answer reflects all earlier writes",
        _ => "A member with an intact disk keeps serving",
    };
    format!("**A promise is broken.** {promise}: but {details}.")
}

pub(crate) fn members(numbers: &[MemberId]) -> String {
    match numbers {
        [one] => format!("member {one}"),
        [first @ .., last] => {
            let first: Vec<String> = first.iter().map(MemberId::to_string).collect();
            format!("members {} and {last}", first.join(", "))
        }
        [] => "nobody".into(),
    }
}

/// A key or a value as text, without the suffix that the Lab appends to make each write unique: a
/// NUL byte and the request id.
pub(crate) fn without_suffix(bytes: &[u8]) -> String {
    let visible = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(visible).into_owned()
}
