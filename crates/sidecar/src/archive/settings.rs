//! The settings for archiving, and parsers for their flags.

use std::time::{Duration, UNIX_EPOCH};

use archive::{RestorePoint, Retention};

use super::objects::Archive;
use crate::duration::parse_duration;
use crate::runtime::now_ms;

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

/// Parses a restore point: a revision, a time in UTC, or an age such as `10m`.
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
    let time = humantime::parse_rfc3339_weak(text).ok();
    let unix_time = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let unix_time = unix_time.and_then(|unix_time| u64::try_from(unix_time.as_millis()).ok());
    unix_time.map(RestorePoint::Time).ok_or_else(|| {
        "a point in time is a revision, a time in UTC such as \"2026-12-31 23:59:00\", or how \
         long ago, such as 10m"
            .into()
    })
}

/// Formats a time in UTC.
pub fn format_time(time_ms: u64) -> impl std::fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(time_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_revision_a_time_or_an_age() {
        assert_eq!(parse_moment("12"), Ok(RestorePoint::Revision(12)));
        assert_eq!(parse_moment("1970-01-01 00:01:00"), Ok(RestorePoint::Time(60_000)));
        assert_eq!(parse_moment("1970-01-01T00:01:00.5Z"), Ok(RestorePoint::Time(60_500)));
        let Ok(RestorePoint::Time(ago)) = parse_moment("10m") else { panic!("no time") };
        assert!(now_ms().abs_diff(ago).abs_diff(600_000) < 10_000);
        for invalid in ["0", "yesterday", ""] {
            assert!(parse_moment(invalid).is_err(), "{invalid:?}");
        }
    }
}
