//! Helpers for the page: formats times and speeds, lists the rules that the user can break, and
//! finds the causes of an event.

use crate::recording::Event;

/// The speeds in virtual ms per real ms, slowest first.
pub const SPEEDS: [f64; 7] = [0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0];

/// The initial index into [`SPEEDS`]. At this speed, a message is in flight for 0.4 s.
pub const DEFAULT_SPEED: usize = 2;

/// The options of the menu "Rules": the name of each rule in a script, and its label.
pub const RULES: [(&str, &str); 5] = [
    ("nothing", "are kept"),
    ("sync", "broken: an entry counts before it is synced"),
    ("disk", "broken: disks report syncs that did not happen"),
    ("vote", "broken: a restart forgets the vote"),
    ("entry", "broken: a restart forgets the last entry"),
];

/// The indexes of the events that led to an event, the direct cause first.
pub fn causes(events: &[Event], effect: usize) -> Vec<usize> {
    let cause_of = |index: &usize| events.get(*index).and_then(|event| event.cause);
    // Follow only causes that are older than their effect, so that a cycle cannot occur.
    std::iter::successors(cause_of(&effect).filter(|cause| *cause < effect), |index| {
        cause_of(index).filter(|cause| cause < index)
    })
    .collect()
}

/// Formats a virtual time.
pub fn clock(ms: f64) -> String {
    let ms = ms.max(0.0) as u64;
    match ms / 60_000 {
        0 => format!("{}.{:03} s", ms / 1000, ms % 1000),
        minutes => format!("{minutes}:{:02}.{:03}", ms / 1000 % 60, ms % 1000),
    }
}

/// Describes one of [`SPEEDS`].
pub fn speed(factor: f64) -> String {
    match factor {
        1.0 => "real time".into(),
        _ => format!("{} times slower", (1.0 / factor).round()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recording::Kind;

    #[test]
    fn causes_are_traced_to_the_first() {
        let event = |cause| Event {
            at: 0,
            kind: Kind::Log,
            text: String::new(),
            cause,
            counters: Vec::new(),
        };
        let events = [event(None), event(Some(0)), event(Some(3)), event(Some(1))];
        assert_eq!(causes(&events, 3), [1, 0]);
        assert!(causes(&events, 0).is_empty() && causes(&events, 2).is_empty());
        assert!(causes(&events, 9).is_empty());
    }

    #[test]
    fn times_are_formatted() {
        assert_eq!((clock(1234.9), clock(61_005.0)), ("1.234 s".into(), "1:01.005".into()));
        assert_eq!((speed(0.05), speed(1.0)), ("20 times slower".into(), "real time".into()));
    }
}
