//! Times as Kubernetes writes them: RFC 3339 in UTC. The calendar repeats after 400 years; the
//! arithmetic is Howard Hinnant's `civil_from_days` and `days_from_civil`.

/// The seconds of Go's zero time, and of the year 10000.
const SECONDS: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;

/// The text of a `Time`, such as `2026-12-26T23:07:40Z`; `None` outside of the years 1 to 9999.
#[must_use]
pub fn format(seconds: i64) -> Option<String> {
    Some(date(seconds)? + "Z")
}

/// The text of a `MicroTime`, which has six decimals.
#[must_use]
pub fn format_micro(seconds: i64, nanos: i64) -> Option<String> {
    Some(format!("{}.{:06}Z", date(seconds)?, nanos / 1000))
}

/// The seconds since 1970 and the nanoseconds of a text in one of the two forms.
#[must_use]
pub fn parse(text: &str) -> Option<(i64, i64)> {
    let number = |part: &str| part.parse::<u32>().map(i64::from).ok();
    let parts = text.strip_suffix('Z')?.split(['-', 'T', ':', '.']);
    let parts: Vec<i64> = parts.map(number).collect::<Option<_>>()?;
    let [year, month, day, hour, minute, second] = *parts.first_chunk()?;
    let year = year - i64::from(month <= 2);
    let (era, of_era) = (year.div_euclid(400), year.rem_euclid(400));
    let from_march = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let days = era * 146_097 + of_era * 365 + of_era / 4 - of_era / 100 + from_march - 719_468;
    let seconds = days * 86_400 + hour * 3600 + minute * 60 + second;
    let nanos = parts.get(6).map_or(0, |micros| micros * 1000);
    // Writing it again refuses all other forms, and days that do not exist.
    let written = if parts.len() == 6 { format(seconds) } else { format_micro(seconds, nanos) };
    (written? == text && nanos < 1_000_000_000).then_some((seconds, nanos))
}

fn date(seconds: i64) -> Option<String> {
    SECONDS.contains(&seconds).then_some(())?;
    let (days, time) = (seconds.div_euclid(86_400) + 719_468, seconds.rem_euclid(86_400));
    let (era, of_era) = (days / 146_097, days % 146_097);
    let year = (of_era - of_era / 1460 + of_era / 36_524 - of_era / 146_096) / 365;
    let from_march = of_era - (365 * year + year / 4 - year / 100);
    let month = (5 * from_march + 2) / 153;
    let day = from_march - (153 * month + 2) / 5 + 1;
    let (year, month) = (era * 400 + year + i64::from(month >= 10), (month + 2) % 12 + 1);
    let (hour, minute, second) = (time / 3600, time / 60 % 60, time % 60);
    Some(format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}"))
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
    }
}
