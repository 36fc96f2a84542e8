//! Describes the state of the archive, and decides when to offer the user a manual backup instead.

/// The minimum interval between two offers of a backup.
const OFFER_INTERVAL_MS: f64 = 60.0 * 60.0 * 1000.0;

/// Parses a status line of the form `archived until TIME; ERROR` into its time and its error.
pub fn read_status(line: &str) -> (Option<&str>, Option<&str>) {
    let (state, failure) =
        line.split_once("; ").map_or((line, None), |parts| (parts.0, Some(parts.1)));
    (state.strip_prefix("archived until "), failure)
}

/// A sentence that tells how far the archive lags behind.
pub fn age(seconds: Option<u64>) -> String {
    let age = match seconds {
        None => return "Nothing is archived yet.".into(),
        Some(seconds @ ..120) => format!("{} seconds", seconds.max(2)),
        Some(seconds @ ..7200) => format!("{} minutes", seconds.div_ceil(60)),
        Some(seconds) => format!("{} hours", seconds.div_ceil(3600)),
    };
    format!("Every change older than {age} is archived.")
}

/// Encodes the time and the revision of an offer, for local storage.
pub fn encode_offer(now_ms: f64, revision: i64) -> String {
    format!("{} {revision}", now_ms as i64)
}

/// Whether to offer a backup: the revision has changed since the last offer, and the interval has
/// passed. `last` is from [`encode_offer`], or empty if offers are off.
pub fn is_offer_due(last: &str, now_ms: f64, revision: i64) -> bool {
    last.split_once(' ').is_some_and(|(offered_ms, saved_revision)| {
        let offered_ms: i64 = offered_ms.parse().unwrap_or(0);
        saved_revision.parse() != Ok(revision) && now_ms - offered_ms as f64 >= OFFER_INTERVAL_MS
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_offered_after_an_hour_with_changes() {
        let last = encode_offer(5.0, 7);
        assert!(is_offer_due(&last, 5.0 + OFFER_INTERVAL_MS, 8));
        assert!(!is_offer_due(&last, 4.0 + OFFER_INTERVAL_MS, 8));
        assert!(!is_offer_due(&last, 5.0 + OFFER_INTERVAL_MS, 7));
        assert!(!is_offer_due("", 5.0 + OFFER_INTERVAL_MS, 8));
    }

    #[test]
    fn a_status_line_has_a_time_and_a_failure() {
        assert_eq!(read_status("archived until T; a; b"), (Some("T"), Some("a; b")));
        assert_eq!(read_status("archived nothing yet"), (None, None));
        assert_eq!(age(Some(121)), "Every change older than 3 minutes is archived.");
    }
}
