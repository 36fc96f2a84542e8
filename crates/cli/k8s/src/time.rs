//! Times as Kubernetes writes them: RFC 3339 in UTC.

use chrono::{DateTime, SecondsFormat};

/// The seconds of Go's zero time, and of the year 10000.
const SECONDS: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;

/// The text of a `Time`, such as `2026-12-26T23:07:40Z`; `None` outside of the years 1 to 9999.
#[must_use]
pub fn format(seconds: i64) -> Option<String> {
    written(seconds, 0, SecondsFormat::Secs)
}

/// The text of a `MicroTime`, which has six decimals.
#[must_use]
pub fn format_micro(seconds: i64, nanos: i64) -> Option<String> {
    written(seconds, nanos, SecondsFormat::Micros)
}

/// The seconds since 1970 and the nanoseconds of a text in one of the two forms.
#[must_use]
pub fn parse(text: &str) -> Option<(i64, i64)> {
    let time = DateTime::parse_from_rfc3339(text).ok()?;
    let (seconds, nanos) = (time.timestamp(), time.timestamp_subsec_nanos().into());
    // Writing it again refuses other zones, other numbers of decimals, and leap seconds.
    let again = if text.contains('.') { format_micro(seconds, nanos) } else { format(seconds) };
    (again? == text).then_some((seconds, nanos))
}

fn written(seconds: i64, nanos: i64, decimals: SecondsFormat) -> Option<String> {
    (SECONDS.contains(&seconds) && nanos < 1_000_000_000).then_some(())?;
    Some(DateTime::from_timestamp(seconds, nanos.try_into().ok()?)?.to_rfc3339_opts(decimals, true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_they_are_written() {
        for seconds in SECONDS.step_by(9_999_991) {
            assert_eq!(parse(&format(seconds).unwrap()), Some((seconds, 0)));
        }
        assert_eq!(parse("2026-12-26T23:07:40.000012Z"), Some((1_798_326_460, 12_000)));
        for text in ["2026-02-30T00:00:00Z", "2026-12-26T23:07:40.5Z", "2026-12-26", "Z"] {
            assert_eq!(parse(text), None, "{text}");
        }
        for time in ["23:59:60Z", "23:59:60.000000Z", "23:07:40+01:00"] {
            assert_eq!(parse(&format!("2016-12-31T{time}")), None, "{time}");
        }
    }
}
