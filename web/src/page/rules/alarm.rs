//! Tells the refusals that come from an alarm.

use api::Error;

/// Whether an alarm is the reason why a request was refused.
pub fn refused(error: &Error) -> bool {
    matches!(error, Error::NoSpace | Error::Corrupt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_refusals_come_from_an_alarm() {
        assert!(refused(&Error::NoSpace) && refused(&Error::Corrupt));
        assert!(!refused(&Error::TooManyRequests));
    }
}
