//! Parses the durations in command-line flags.

use std::time::Duration;

/// Parses a duration in Go's syntax, as in etcd's flags: `10m`, `1h30m`, `1.5s`, `100ms`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let invalid = || format!("{text:?} is not a duration such as 10m, 1.5s or 100ms");
    let (mut total, mut rest) = (Duration::ZERO, text);
    while rest != "0" {
        let unit_at = rest.find(|c: char| !c.is_ascii_digit() && c != '.').ok_or_else(invalid)?;
        let (number, tail) = rest.split_at(unit_at);
        let end = tail.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(end);
        let seconds = match unit {
            "h" => 3600.0,
            "m" => 60.0,
            "s" => 1.0,
            "ms" => 0.001,
            "us" | "µs" | "μs" => 0.000_001,
            "ns" => 0.000_000_001,
            _ => return Err(invalid()),
        };
        let number: f64 = number.parse().map_err(|_| invalid())?;
        let part = Duration::try_from_secs_f64(number * seconds).map_err(|_| invalid())?;
        total = total.saturating_add(part);
        if tail.is_empty() {
            break;
        }
        rest = tail;
    }
    Ok(total)
}
