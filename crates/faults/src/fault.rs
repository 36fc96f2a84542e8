//! The faults, and their words in HTTP requests and in `kvorum ctl fault`.

use std::time::Duration;

use api::Bytes;

use crate::Error;
use crate::error::{Result, ensure};

/// Each fault with its arguments, and what it does.
pub const FAULTS: [(&str, &str); 24] = [
    ("crash MEMBER", "End a member at once; it keeps what it has synced"),
    ("restart MEMBER", "Start a member again; crash it first if it runs"),
    ("freeze MEMBER", "Pause a member; its connections stay open"),
    ("thaw MEMBER", "Let a frozen member go on"),
    ("isolate MEMBER", "Cut a member's links to the others; clients still reach it"),
    ("split MEMBER...", "Cut the links between these members and the rest"),
    ("slow DURATION [MEMBER]", "Delay the messages on all links, or on those of a member"),
    ("heal", "Undo isolate, split, slow and cut-client"),
    ("lose-majority", "Crash the leader, and others until there is no majority"),
    ("recover", "Start, thaw, heal and disarm everything, and wait for a leader"),
    ("expire-lease ID", "End a lease, and delete its keys; ID may be `any` or `holder`"),
    ("compact [DURATION]", "Hold the events of open watches, and then compact all history"),
    ("end-tokens", "End all tokens, so that users have to log in again"),
    ("drop-connections [MEMBER]", "Close the connections of clients"),
    ("no-space", "Raise the alarm NOSPACE"),
    ("lose-answer KEY", "Apply the next write of a key, and answer that it has timed out"),
    ("lose-next-answer", "The same for the next write of any key"),
    ("cut-client [NAME]", "Let nothing pass between one client and the members"),
    ("rewind", "Go back to the state at `save` or at the start, as after a restore"),
    ("save", "No fault: keep the present state for `rewind`"),
    ("client NAME", "No fault: print the endpoints for a client with this name"),
    ("leader", "No fault: print the name of the leader"),
    ("follower", "No fault: print the name of a follower"),
    ("end-chaos", "Let no more faults come by themselves, and recover"),
];

/// A fault. A member is given by its name, or as `leader` or `follower`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`FAULTS` describes each variant")]
pub enum Fault {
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
    /// With the time for which watches get no events before.
    Compact(Duration),
    EndTokens,
    DropConnections(Option<String>),
    NoSpace,
    /// For this key, or for any key.
    LoseAnswer(Option<Bytes>),
    /// Cuts off the client with this name, or any.
    CutClient(Option<String>),
    Save,
    Rewind,
    EndChaos,
    /// No fault: only returns the endpoints for a client with this name.
    Client(String),
    /// No fault: only returns the name of a member.
    Find(String),
}

/// The choice of a lease among those that exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lease {
    /// The one that has one of these ids. etcdctl prints an id in hexadecimal, and JSON in decimal,
    /// so some texts have two readings.
    Id {
        /// The id as it was written.
        text: String,
        /// The numbers that the text may mean.
        readings: Vec<i64>,
    },
    /// Any one, if there is one.
    Any,
    /// A lease that holds a lock, or else any.
    Holder,
}

impl Fault {
    /// Parses words that are separated by spaces. A key is the whole rest, and may have any bytes.
    ///
    /// # Errors
    /// Fails if the words are no fault.
    pub fn parse(line: &[u8]) -> Result<Self> {
        let line = line.strip_suffix(b"\n").map_or(line, |l| l.strip_suffix(b"\r").unwrap_or(l));
        if let Some(key) = line.strip_prefix(b"lose-answer ").filter(|key| !key.is_empty()) {
            return Ok(Self::LoseAnswer(Some(Bytes::copy_from_slice(key))));
        }
        let line = String::from_utf8_lossy(line);
        let words: Vec<&str> = line.split_whitespace().collect();
        let duration = |text| {
            units::duration::parse_duration(text).map_err(|error| Error::Invalid(error.to_string()))
        };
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
            ["compact"] => Self::Compact(Duration::ZERO),
            ["compact", held] => Self::Compact(duration(held)?),
            ["end-tokens"] => Self::EndTokens,
            ["drop-connections"] => Self::DropConnections(None),
            ["drop-connections", member] => Self::DropConnections(Some(member.into())),
            ["no-space"] => Self::NoSpace,
            ["lose-next-answer"] => Self::LoseAnswer(None),
            ["cut-client"] => Self::CutClient(None),
            ["cut-client", name] => Self::CutClient(Some(name.into())),
            ["save"] => Self::Save,
            ["rewind"] => Self::Rewind,
            ["end-chaos"] => Self::EndChaos,
            ["client", name] => Self::Client(name.into()),
            [role @ ("leader" | "follower")] => Self::Find(role.into()),
            _ => return Err(misuse(words.first().copied().unwrap_or_default())),
        })
    }

    /// The first word of the fault.
    #[must_use]
    pub fn name(&self) -> &str {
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
            Self::Compact(_) => "compact",
            Self::EndTokens => "end-tokens",
            Self::DropConnections(_) => "drop-connections",
            Self::NoSpace => "no-space",
            Self::LoseAnswer(Some(_)) => "lose-answer",
            Self::LoseAnswer(None) => "lose-next-answer",
            Self::CutClient(_) => "cut-client",
            Self::Save => "save",
            Self::Rewind => "rewind",
            Self::EndChaos => "end-chaos",
            Self::Client(_) => "client",
            Self::Find(role) => role,
        }
    }

    /// The members that the fault names.
    #[must_use]
    pub fn members(&self) -> &[String] {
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
    /// The lease with this id.
    #[must_use]
    pub fn of(id: i64) -> Self {
        Self::Id { text: format!("{id:#x}"), readings: vec![id] }
    }

    fn parse(text: &str) -> Result<Self> {
        match text {
            "any" => return Ok(Self::Any),
            "holder" => return Ok(Self::Holder),
            _ => {}
        }
        let digits = text.strip_prefix("0x").unwrap_or(text);
        let hexadecimal = i64::from_str_radix(digits, 16).ok();
        // Only etcdctl pads an id with zeros.
        let decimal = text.parse().ok().filter(|_| !text.starts_with('0'));
        let readings: Vec<i64> = hexadecimal.into_iter().chain(decimal).collect();
        let advice = format!("{text:?} is not a lease's id in decimal or hexadecimal");
        ensure(!readings.is_empty(), Error::Invalid(advice))?;
        Ok(Self::Id { text: text.into(), readings })
    }

    /// Chooses among the ids of all leases. Where any one will do, `turn` decides.
    pub(crate) fn choose(&self, mut leases: Vec<i64>, turn: usize) -> Result<Option<i64>> {
        match self {
            Self::Any | Self::Holder => Ok(turn.checked_rem(leases.len()).map(|at| leases[at])),
            Self::Id { text, readings } => {
                leases.retain(|id| readings.contains(id));
                match leases[..] {
                    [id] => Ok(Some(id)),
                    [one, other] => Err(Error::TwoLeases { text: text.clone(), one, other }),
                    _ => Err(Error::NoLease(text.clone())),
                }
            }
        }
    }
}

fn misuse(name: &str) -> Error {
    let forms = FAULTS.map(|(form, _)| form);
    Error::Invalid(match forms.iter().find(|form| form.split(' ').next() == Some(name)) {
        Some(form) => format!("wrong arguments for {name}; write `{form}`"),
        None => format!("{name:?} is not a fault; these are: {}", forms.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_listed_form_is_parsed() {
        for (form, _) in FAULTS {
            let line = form.replace(['[', ']'], "").replace("DURATION", "1s").replace(" ID", " 7");
            let fault = Fault::parse(line.as_bytes()).expect(form);
            assert_eq!(form.split(' ').next(), Some(fault.name()));
        }
        let key = Some(Bytes::from_static(b" a b\xff"));
        assert_eq!(Fault::parse(b"lose-answer  a b\xff\r\n").unwrap(), Fault::LoseAnswer(key));
    }

    #[test]
    fn a_lease_is_found_in_either_notation() {
        let choose = |text, leases: &[i64]| {
            let chosen = Lease::parse(text).and_then(|lease| lease.choose(leases.to_vec(), 0));
            chosen.map(Option::unwrap).map_err(|error| error.to_string())
        };
        assert_eq!((choose("10", &[10, 7]), choose("10", &[16, 7])), (Ok(10), Ok(16)));
        assert!(choose("10", &[10, 16]).unwrap_err().ends_with("write 0xa or 0x10"));
        assert_eq!((choose("0x10", &[10, 16]), choose("0010", &[10, 16])), (Ok(16), Ok(16)));
        assert!(choose("11", &[10]).unwrap_err().starts_with("there is no lease 11"));
        assert!(choose("ten", &[10]).unwrap_err().contains("not a lease's id"));
    }
}
