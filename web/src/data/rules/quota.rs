//! The storage space for this site in the browser, and whether the browser may delete the data.

use crate::shared::rules::{engine, text};

/// The warning for browsers in which stored data [`expires`].
pub const EXPIRY_WARNING: &str = "This browser removes the data of pages that you have not used \
    for seven days: save a backup before a longer break.";

/// What the browser reports about the data of this site.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageEstimate {
    /// The bytes in use, and the limit.
    pub bytes: Option<(u64, u64)>,
    /// Whether the browser deletes the data only at the user's request.
    pub persisted: Option<bool>,
    /// Whether the browser deletes the data of sites that were not used for a week.
    pub expires: bool,
}

/// Whether this browser deletes a site's data after seven days of browser use without a visit.
/// WebKit does, in Safari and in all browsers on iPhones and iPads.
pub fn expires(user_agent: &str) -> bool {
    engine::is_webkit(user_agent)
}

impl StorageEstimate {
    /// The text that the page shows.
    pub fn text(&self) -> String {
        let bytes = self.bytes.map(|(used, quota)| {
            let (used, left) = (text::size(used), text::size(quota.saturating_sub(used)));
            format!("Data in this browser: {used} used, {left} left by its own estimate.")
        });
        let persisted = self.persisted.map(|persisted| match persisted {
            true => "The browser has agreed to keep it until you remove it.",
            false => {
                "The browser was asked to keep it and has not agreed: it may remove it when \
                the disk gets full."
            }
        });
        let expires = self.expires.then_some(EXPIRY_WARNING);
        [bytes.as_deref(), persisted, expires].into_iter().flatten().collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_sizes_are_shown() {
        let bytes = Some((3 << 20, 10 << 30));
        let both = StorageEstimate { bytes, persisted: Some(true), expires: false }.text();
        assert_eq!(
            both,
            "Data in this browser: 3.1 MB used, 11 GB left by its own estimate. The browser \
             has agreed to keep it until you remove it."
        );
        let refused = StorageEstimate { persisted: Some(false), ..StorageEstimate::default() };
        assert!(refused.text().starts_with("The browser was"));
        let full = StorageEstimate { bytes: Some((7, 5)), ..StorageEstimate::default() };
        assert!(full.text().ends_with("0 B left by its own estimate."));
        assert_eq!(StorageEstimate::default().text(), "");
    }

    #[test]
    fn browsers_that_may_delete_data_are_marked() {
        let prefix = "Mozilla/5.0 (Macintosh; Intel Mac OS X 10_15_7) AppleWebKit/605.1.15 ";
        assert!(expires(&format!("{prefix}(KHTML, like Gecko) Version/26.1 Safari/605.1.15")));
        assert!(!expires(&format!("{prefix}(KHTML, like Gecko) Chrome/156.0 Safari/537.36")));
        assert!(!expires("Mozilla/5.0 (X11; Linux x86_64; rv:153.0) Gecko/20100101 Firefox/153.0"));
        let expiring = StorageEstimate { expires: true, ..StorageEstimate::default() };
        assert!(expiring.text().contains("save a backup"));
    }
}
