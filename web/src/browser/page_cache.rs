//! Stops the removal of files after a stay in the back-forward cache.
//!
//! A cached page holds no locks, and resumes its work when it returns. Another page may have stored
//! new data by then, so that work must remove no more files.
//! <https://github.com/WebKit/WebKit/pull/47797>

use std::cell::RefCell;

use web_sys::{AbortController, AbortSignal};

thread_local! {
    static UNTIL_CACHED: RefCell<Option<AbortController>> = const { RefCell::new(None) };
}

/// A signal that aborts at the next [`interrupt`]. Work that will remove files takes it before its
/// first wait.
pub(crate) fn signal() -> AbortSignal {
    let new = || AbortController::new().expect("every browser has AbortController");
    UNTIL_CACHED.with_borrow_mut(|controller| controller.get_or_insert_with(new).signal())
}

/// Aborts the signals of all work that has begun. The page calls it when it is left, and again when
/// it returns, for work that began in between.
pub(crate) fn interrupt() {
    if let Some(controller) = UNTIL_CACHED.take() {
        controller.abort();
    }
}
