//! Reads and writes durations in Go's syntax, which etcd's flags and etcdctl use: `1h30m`, `1.5s`.

use std::time::Duration;

/// A text that is not a duration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a duration such as 10m, 1.5s or 100ms")]
pub struct Error {
    text: String,
    /// What is wrong with the text.
    pub reason: Reason,
}

/// The reasons that Go tells apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// A number has no unit.
    MissingUnit,
    /// A number has this unit, which Go does not know.
    UnknownUnit(String),
    /// Anything else.
    Invalid,
}

/// Parses a duration without a sign.
pub fn parse_duration(text: &str) -> Result<Duration, Error> {
    sum(text).map_err(|reason| Error { text: text.into(), reason })
}

/// Parses a duration that may have a sign. A negative one counts as 0, as in many of etcd's flags.
pub fn parse_period(text: &str) -> Result<Duration, Error> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let period = sum(unsigned).map_err(|reason| Error { text: text.into(), reason })?;
    Ok(if text.starts_with('-') { Duration::ZERO } else { period })
}

/// Formats a duration as Go does: `1.5s`, `2m0.5s`, `4.734255ms`.
#[must_use]
pub fn format_duration(time: Duration) -> String {
    let nanos = time.as_nanos();
    let decimal = |unit: u128, name: &str| {
        let text = format!("{}.{:09}", nanos / unit, nanos % unit * (1_000_000_000 / unit));
        format!("{}{name}", text.trim_end_matches('0').trim_end_matches('.'))
    };
    match nanos {
        0 => "0s".into(),
        1..1_000 => format!("{nanos}ns"),
        1_000..1_000_000 => decimal(1_000, "µs"),
        1_000_000..1_000_000_000 => decimal(1_000_000, "ms"),
        _ => {
            let (minutes, rest) = (time.as_secs() / 60, time.as_secs() % 60);
            let text = format!("{rest}.{:09}", time.subsec_nanos());
            let seconds = text.trim_end_matches('0').trim_end_matches('.');
            match (minutes / 60, minutes % 60) {
                (0, 0) => format!("{seconds}s"),
                (0, minutes) => format!("{minutes}m{seconds}s"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
            }
        }
    }
}

/// Units of time, in nanoseconds.
const UNITS: [(&str, f64); 8] = [
    ("ns", 1.0),
    ("us", 1e3),
    ("µs", 1e3),
    ("μs", 1e3),
    ("ms", 1e6),
    ("s", 1e9),
    ("m", 60e9),
    ("h", 3600e9),
];

/// Adds up numbers with units. The sum ends at 584 years, so that it can be added to any clock.
fn sum(mut rest: &str) -> Result<Duration, Reason> {
    let in_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut nanos: u64 = 0;
    // A last 0 needs no unit. Go allows that only if it is the whole text.
    while rest != "0" {
        let (number, tail) = rest.split_at(rest.find(|c| !in_number(c)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(in_number).unwrap_or(tail.len()));
        let number: f64 = number.parse().map_err(|_| Reason::Invalid)?;
        let scale = match UNITS.iter().find(|(name, _)| *name == unit) {
            Some((_, scale)) => scale,
            None if unit.is_empty() => return Err(Reason::MissingUnit),
            None => return Err(Reason::UnknownUnit(unit.into())),
        };
        nanos = nanos.saturating_add((number * scale).round() as u64);
        if tail.is_empty() {
            break;
        }
        rest = tail;
    }
    Ok(Duration::from_nanos(nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_again() {
        for text in ["0s", "5ns", "1.5µs", "4.734255ms", "4.35ms", "1.25s", "2m0s", "1h0m0.5s"] {
            assert_eq!(format_duration(parse_duration(text).unwrap()), text);
        }
    }

    #[test]
    fn a_duration_has_many_spellings() {
        for (text, micros) in [
            ("0", 0),
            ("1us", 1),
            ("1μs", 1),
            (".5ms", 500),
            ("1.s", 1_000_000),
            ("1s1m1s", 62_000_000),
            ("1m0", 60_000_000),
        ] {
            let expected = Ok(Duration::from_micros(micros));
            assert_eq!((parse_duration(text), parse_period(text)), (expected.clone(), expected));
        }
        let longest = Duration::from_nanos(u64::MAX);
        assert_eq!(parse_duration("99999999999999999999h1s"), Ok(longest));
    }

    #[test]
    fn only_a_period_may_have_a_sign() {
        for (text, seconds) in [("-0", 0), ("-1.5h", 0), ("+0", 0), ("+2s", 2)] {
            assert_eq!(parse_period(text), Ok(Duration::from_secs(seconds)));
            assert_eq!(parse_duration(text).unwrap_err().reason, Reason::Invalid);
        }
    }

    #[test]
    fn errors_have_a_reason() {
        let reason = |text| parse_period(text).unwrap_err().reason;
        for text in ["", "+", "-", "m", ".s", "1.2.3s", "--1s", "-+1s", "+-1s"] {
            assert_eq!(reason(text), Reason::Invalid, "{text}");
        }
        assert_eq!([reason("5"), reason("-1h5")], [Reason::MissingUnit, Reason::MissingUnit]);
        assert_eq!(reason("5 s"), Reason::UnknownUnit(" s".into()));
        let message = "\"-1d\" is not a duration such as 10m, 1.5s or 100ms";
        assert_eq!(parse_period("-1d").unwrap_err().to_string(), message);
    }
}
