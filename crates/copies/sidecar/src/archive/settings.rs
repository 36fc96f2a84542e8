//! The settings for archiving, and parsers for their flags.

use std::time::{Duration, UNIX_EPOCH};

use archive::{RestorePoint, Retention};
use units::duration::parse_duration;

use super::objects::Archive;
use crate::runtime::now_ms;

/// The end of the year 9999, after which a time cannot be formatted.
const LAST_TIME_MS: u64 = 253_402_300_799_999;

/// Where a member archives, and how.
#[derive(Clone)]
pub struct Settings {
    /// The archive.
    pub archive: Archive,
    /// How often changes are written.
    pub interval: Duration,
    /// The retention policy; `None` keeps everything.
    pub keep: Option<Retention>,
    /// The id of the archived cluster that this cluster was restored from. If `None`, the id is
    /// taken from the cluster token.
    pub origin: Option<String>,
}

/// Parses a retention policy such as `48h,14d,8w`.
pub fn parse_keep(text: &str) -> Result<Retention, String> {
    const HOUR_MS: u64 = 60 * 60 * 1000;
    let mut keep = Retention { all_ms: 0, days_ms: 0, weeks_ms: 0 };
    for rule in text.split(',').map(str::trim) {
        let (number, limit_ms, hours) = match rule.chars().last() {
            Some('h') => (rule.trim_end_matches('h'), &mut keep.all_ms, 1),
            Some('d') => (rule.trim_end_matches('d'), &mut keep.days_ms, 24),
            Some('w') => (rule.trim_end_matches('w'), &mut keep.weeks_ms, 24 * 7),
            _ => {
                return Err(format!(
                    "{rule:?} is not a number of hours, days or weeks, such as 48h"
                ));
            }
        };
        let number: u32 = number.parse().map_err(|error| format!("{rule:?}: {error}"))?;
        *limit_ms = u64::from(number) * hours * HOUR_MS;
    }
    match keep.all_ms {
        0 => Err("it must specify for how many hours every revision is kept, such as 48h".into()),
        _ => Ok(keep),
    }
}

/// Parses a restore point: a revision, a time in UTC or with an offset, or an age such as `10m`.
pub fn parse_moment(text: &str) -> Result<RestorePoint, String> {
    if let Ok(revision) = text.parse::<i64>() {
        return match revision {
            1.. => Ok(RestorePoint::Revision(revision)),
            _ => Err("revisions begin with 1".into()),
        };
    }
    if let Ok(ago) = parse_duration(text) {
        let ago = u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
        return Ok(RestorePoint::Time(now_ms().saturating_sub(ago)));
    }
    parse_time(text).map(RestorePoint::Time).ok_or_else(|| {
        "a point in time is a revision, a time in UTC such as \"2026-12-31 23:59:00\", a time with \
         an offset such as 2026-12-31T23:59:00+01:00, or how long ago, such as 10m"
            .into()
    })
}

/// Parses a time to milliseconds since 1970. Its offset may be `+01:00`, `+0100` or `+01`.
fn parse_time(text: &str) -> Option<u64> {
    let (time, offset_ms) = match text.rfind(['+', '-']).filter(|&at| at > "2026-12-31".len()) {
        None => (text, 0),
        Some(at) => {
            let (time, offset) = text.split_at(at);
            let (hours, rest) = offset[1..].split_at_checked(2)?;
            let minutes =
                if rest.is_empty() { "00" } else { rest.strip_prefix(':').unwrap_or(rest) };
            let number = |digits: &str, limit| {
                digits.parse::<i64>().ok().filter(|&number| digits.len() == 2 && number < limit)
            };
            let ms = (number(hours, 24)? * 60 + number(minutes, 60)?) * 60_000;
            let time = Some(time.trim_end()).filter(|time| !time.ends_with('Z'))?;
            (time, if offset.starts_with('-') { -ms } else { ms })
        }
    };
    // `date -Ins` puts a comma before the fraction.
    let time = humantime::parse_rfc3339_weak(&time.replace(',', ".")).ok()?;
    let time_ms = u64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()?;
    time_ms.checked_add_signed(-offset_ms).filter(|&time_ms| time_ms <= LAST_TIME_MS)
}

/// Formats a time in UTC.
pub fn format_time(time_ms: u64) -> impl std::fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(time_ms.min(LAST_TIME_MS)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_revision_a_time_or_an_age() {
        assert_eq!(parse_moment("12"), Ok(RestorePoint::Revision(12)));
        assert_eq!(parse_moment("1970-01-01 00:01:00"), Ok(RestorePoint::Time(60_000)));
        assert_eq!(parse_moment("1970-01-01T00:01:00.5Z"), Ok(RestorePoint::Time(60_500)));
        let before_ms = now_ms();
        let Ok(RestorePoint::Time(ago)) = parse_moment("10m") else { panic!("no time") };
        assert!((before_ms..=now_ms()).contains(&(ago + 600_000)));
        for time in ["T02:31:00+02:30", " 02:31:00 +0230", "T02:01:00,0+02", "T00:00:00-00:01"] {
            let parsed = parse_moment(&format!("1970-01-01{time}"));
            assert_eq!(parsed, Ok(RestorePoint::Time(60_000)), "{time}");
        }
        for offset in ["+", "+1", "+24:00", "+01:60", "+01:", "+01:0", "Z+01:00", "+é"] {
            assert!(parse_moment(&format!("2000-01-01T00:00:00{offset}")).is_err(), "{offset}");
        }
        for invalid in ["0", "yesterday", ""] {
            assert!(parse_moment(invalid).is_err(), "{invalid:?}");
        }
    }
}
