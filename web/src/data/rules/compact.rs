//! Describes the result of a compaction.

use api::{Code, Error};

use crate::page::rules::outcome;

/// Whether the outcome of a compaction is unknown. Repeating the request resolves that.
pub fn is_unknown(result: Result<(), &Error>) -> bool {
    result.is_err_and(|error| error.code() == Code::Unavailable)
}

/// The result, as text.
pub fn text(revision: i64, result: Result<(), &Error>) -> Result<String, String> {
    match result {
        Ok(()) => Ok(format!("Compacted at revision {revision}: older revisions are dropped.")),
        // Count this as a success: an earlier attempt that timed out may have compacted.
        Err(Error::Compacted) => Ok(format!(
            "Compacted at revision {revision} already; older versions are being dropped."
        )),
        Err(error) => Err(outcome::of_failed_write("Compact", error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compaction_reports_its_revision() {
        let done = "Compacted at revision 8: older revisions are dropped.";
        assert_eq!(text(8, Ok(())), Ok(done.into()));
    }

    #[test]
    fn a_compaction_that_timed_out_is_repeated_and_found_done() {
        assert!(is_unknown(Err(&Error::Timeout)) && !is_unknown(Err(&Error::Compacted)));
        assert!(!is_unknown(Ok(())));
        assert!(text(8, Err(&Error::Compacted)).is_ok_and(|text| text.contains("already")));
    }

    #[test]
    fn a_failure_is_reported_with_etcds_error() {
        let why = "Compact: etcdserver: request timed out. It may have been done anyway.";
        assert_eq!(text(8, Err(&Error::Timeout)), Err(why.into()));
    }
}
