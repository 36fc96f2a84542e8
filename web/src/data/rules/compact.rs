//! Describes the result of a compaction.

use api::{Error, ErrorKind};

use crate::shared::rules::progress::Progress;

/// Whether the outcome of a compaction is unknown. Repeating the request resolves that.
pub fn is_unknown(result: Result<(), &Error>) -> bool {
    // `HistoryNotFreed` says that it was applied, and a repetition would hide its advice.
    result.is_err_and(|error| {
        error.may_have_been_applied()
            && ErrorKind::of(error.text()) != Some(ErrorKind::HistoryNotFreed)
    })
}

/// The outcome of the last attempt.
pub fn outcome(revision: i64, result: Result<(), &Error>) -> Progress {
    let done = |text| Progress::Done(format!("Compacted at revision {revision}{text}"));
    match result {
        Ok(()) => done(": older revisions are dropped."),
        // Count this as a success: an earlier attempt that timed out may have compacted.
        Err(Error::Compacted) => done(" already; older versions are being dropped."),
        Err(error) if is_unknown(result) => {
            Progress::Unknown(format!("Compact: {}. It may have been done anyway.", error.text()))
        }
        Err(error) => Progress::Failed(format!("Compact: {}", error.text())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compaction_reports_its_revision() {
        let done = "Compacted at revision 8: older revisions are dropped.";
        assert_eq!(outcome(8, Ok(())), Progress::Done(done.into()));
    }

    #[test]
    fn a_compaction_that_timed_out_is_repeated_and_found_done() {
        assert!(is_unknown(Err(&Error::Timeout)) && !is_unknown(Err(&Error::Compacted)));
        assert!(!is_unknown(Ok(())));
        assert!(
            outcome(8, Err(&Error::Compacted)).text().is_some_and(|text| text.contains("already"))
        );
    }

    #[test]
    fn a_lost_answer_is_no_failure() {
        let why = "Compact: etcdserver: request timed out. It may have been done anyway.";
        assert_eq!(outcome(8, Err(&Error::Timeout)), Progress::Unknown(why.into()));
        assert!(outcome(8, Err(&Error::PermissionDenied)).failed().is_some());
    }
}
