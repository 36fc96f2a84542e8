//! The faults, and their words in HTTP requests and in `kvorum ctl fault`.

use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use api::Bytes;

/// Each fault with its arguments, and what it does.
pub(crate) const FAULTS: [(&str, &str); 16] = [
    ("crash MEMBER", "End a member at once; it keeps what it has synced"),
    ("restart MEMBER", "Start a member again; crash it first if it runs"),
    ("freeze MEMBER", "Pause a member; its connections stay open"),
    ("thaw MEMBER", "Let a frozen member go on"),
    ("isolate MEMBER", "Cut a member's links to the others; clients still reach it"),
    ("split MEMBER...", "Cut the links between these members and the rest"),
    ("slow DURATION [MEMBER]", "Delay the messages on all links, or on those of a member"),
    ("heal", "Undo isolate, split and slow"),
    ("lose-majority", "Crash the leader, and others until there is no majority"),
    ("recover", "Start, thaw, heal and disarm everything, and wait for a leader"),
    ("expire-lease ID", "End a lease, and delete its keys"),
    ("compact", "Compact all history, so that open watches hear that it is compacted"),
    ("end-tokens", "End all tokens, so that users have to log in again"),
    ("drop-connections [MEMBER]", "Close the connections of clients"),
    ("no-space", "Raise the alarm NOSPACE"),
    ("lose-answer KEY", "Apply the next write of a key, and answer that it has timed out"),
];

/// A fault. A member is given by its name, or as `leader` or `follower`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Crash(String),
    Restart(String),
    Freeze(String),
    Thaw(String),
    Isolate(String),
    Split(Vec<String>),
    Slow(Duration, Option<String>),
    Heal,
    LoseMajority,
    Recover,
    ExpireLease(Lease),
    Compact,
    EndTokens,
    DropConnections(Option<String>),
    NoSpace,
    /// For this key, or for any key.
    LoseAnswer(Option<Bytes>),
    /// No fault: only returns the name of a member.
    Find(String),
}

/// The choice of a lease among those that exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Lease {
    /// The one that has one of these ids. etcdctl prints an id in hexadecimal, and JSON in decimal,
    /// so some texts have two readings.
    Id { text: String, readings: Vec<i64> },
    /// Any one, chosen by this random number.
    Any(u64),
}

impl Fault {
    /// Parses words that are separated by spaces. A key is the whole rest, and may have any bytes.
    pub(super) fn parse(line: &[u8]) -> Result<Self> {
        let line = line.strip_suffix(b"\n").map_or(line, |l| l.strip_suffix(b"\r").unwrap_or(l));
        if let Some(key) = line.strip_prefix(b"lose-answer ").filter(|key| !key.is_empty()) {
            return Ok(Self::LoseAnswer(Some(Bytes::copy_from_slice(key))));
        }
        let line = String::from_utf8_lossy(line);
        let words: Vec<&str> = line.split_whitespace().collect();
        let duration = |text| go_duration::parse_duration(text).map_err(|error| anyhow!("{error}"));
        Ok(match words[..] {
            ["crash", member] => Self::Crash(member.into()),
            ["restart", member] => Self::Restart(member.into()),
            ["freeze", member] => Self::Freeze(member.into()),
            ["thaw", member] => Self::Thaw(member.into()),
            ["isolate", member] => Self::Isolate(member.into()),
            ["split", _, ..] => Self::Split(words[1..].iter().map(|&word| word.into()).collect()),
            ["slow", delay] => Self::Slow(duration(delay)?, None),
            ["slow", delay, member] => Self::Slow(duration(delay)?, Some(member.into())),
            ["heal"] => Self::Heal,
            ["lose-majority"] => Self::LoseMajority,
            ["recover"] => Self::Recover,
            ["expire-lease", id] => Self::ExpireLease(Lease::parse(id)?),
            ["compact"] => Self::Compact,
            ["end-tokens"] => Self::EndTokens,
            ["drop-connections"] => Self::DropConnections(None),
            ["drop-connections", member] => Self::DropConnections(Some(member.into())),
            ["no-space"] => Self::NoSpace,
            _ => return Err(misuse(words.first().copied().unwrap_or_default())),
        })
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Crash(_) => "crash",
            Self::Restart(_) => "restart",
            Self::Freeze(_) => "freeze",
            Self::Thaw(_) => "thaw",
            Self::Isolate(_) => "isolate",
            Self::Split(_) => "split",
            Self::Slow(..) => "slow",
            Self::Heal => "heal",
            Self::LoseMajority => "lose-majority",
            Self::Recover => "recover",
            Self::ExpireLease(_) => "expire-lease",
            Self::Compact => "compact",
            Self::EndTokens => "end-tokens",
            Self::DropConnections(_) => "drop-connections",
            Self::NoSpace => "no-space",
            Self::LoseAnswer(_) => "lose-answer",
            Self::Find(_) => "find",
        }
    }

    /// The members that the fault names.
    pub(super) fn members(&self) -> &[String] {
        match self {
            Self::Crash(member)
            | Self::Restart(member)
            | Self::Freeze(member)
            | Self::Thaw(member)
            | Self::Isolate(member)
            | Self::Find(member) => std::slice::from_ref(member),
            Self::Split(members) => members,
            Self::Slow(_, member) | Self::DropConnections(member) => member.as_slice(),
            _ => &[],
        }
    }
}

impl Lease {
    pub(super) fn of(id: i64) -> Self {
        Self::Id { text: format!("{id:#x}"), readings: vec![id] }
    }

    fn parse(text: &str) -> Result<Self> {
        let digits = text.strip_prefix("0x").unwrap_or(text);
        let hexadecimal = i64::from_str_radix(digits, 16).ok();
        // Only etcdctl pads an id with zeros.
        let decimal = text.parse().ok().filter(|_| !text.starts_with('0'));
        let readings: Vec<i64> = hexadecimal.into_iter().chain(decimal).collect();
        ensure!(!readings.is_empty(), "{text:?} is not a lease's id in decimal or hexadecimal");
        Ok(Self::Id { text: text.into(), readings })
    }

    /// Chooses among the ids of all leases.
    pub(super) fn choose(&self, mut leases: Vec<i64>) -> Result<Option<i64>> {
        match self {
            Self::Any(number) => {
                Ok(number.checked_rem(leases.len() as u64).map(|index| leases[index as usize]))
            }
            Self::Id { text, readings } => {
                leases.retain(|id| readings.contains(id));
                match leases[..] {
                    [id] => Ok(Some(id)),
                    [one, other] => bail!(
                        "{text} is the id of one lease in decimal, and of another in hexadecimal; \
                         write {one:#x} or {other:#x}"
                    ),
                    _ => bail!("there is no lease {text}; it may have expired already"),
                }
            }
        }
    }
}

fn misuse(name: &str) -> anyhow::Error {
    let forms = FAULTS.map(|(form, _)| form);
    match forms.iter().find(|form| form.split(' ').next() == Some(name)) {
        Some(form) => anyhow!("wrong arguments for {name}; write `{form}`"),
        None => anyhow!("{name:?} is not a fault; these are: {}", forms.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_form_is_parsed() {
        for (form, _) in FAULTS {
            let line = form.replace("DURATION", "1s").replace(" ID", " 7");
            let fault = Fault::parse(line.as_bytes()).expect(form);
            assert_eq!(form.split(' ').next(), Some(fault.name()));
        }
        let key = Some(Bytes::from_static(b" a b\xff"));
        assert_eq!(Fault::parse(b"lose-answer  a b\xff\r\n").unwrap(), Fault::LoseAnswer(key));
    }

    #[test]
    fn a_lease_is_found_in_either_notation() {
        let choose = |text, leases: &[i64]| {
            let chosen = Lease::parse(text).and_then(|lease| lease.choose(leases.to_vec()));
            chosen.map(Option::unwrap).map_err(|error| error.to_string())
        };
        assert_eq!((choose("10", &[10, 7]), choose("10", &[16, 7])), (Ok(10), Ok(16)));
        assert!(choose("10", &[10, 16]).unwrap_err().ends_with("write 0xa or 0x10"));
        assert_eq!((choose("0x10", &[10, 16]), choose("0010", &[10, 16])), (Ok(16), Ok(16)));
        assert!(choose("11", &[10]).unwrap_err().starts_with("there is no lease 11"));
        assert!(choose("ten", &[10]).unwrap_err().contains("not a lease's id"));
    }
}
