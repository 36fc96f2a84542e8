//! Describes the state of the archive, and decides when to offer the user a manual backup instead.

use api::status_lines::ArchiveStatus;

/// The minimum interval between two offers of a backup.
const OFFER_INTERVAL_MS: f64 = 60.0 * 60.0 * 1000.0;

/// Whether archiving fails until the user allows the folder again. That error comes from the
/// browser or from `folder.js`, through the member's status, and so has only a text.
pub fn needs_permission(status: &ArchiveStatus) -> bool {
    status.failure.as_ref().is_some_and(|text| text.contains("permission"))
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
    fn the_error_of_a_folder_without_permission_is_recognised() {
        let text = "the browser needs your permission for it again";
        assert!(include_str!("../../../scripts/folder.js").contains(text));
        let failing = |text: &str| ArchiveStatus { until: None, failure: Some(text.into()) };
        assert!(needs_permission(&failing(text)) && !needs_permission(&failing("it is full")));
    }

    #[test]
    fn an_age_is_rounded_up() {
        assert_eq!(age(Some(121)), "Every change older than 3 minutes is archived.");
    }
}
