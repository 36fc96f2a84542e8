//! Runs long actions, and shows their progress.

use std::future::Future;
use std::pin::Pin;

use leptos::prelude::*;

use crate::shared::rules::progress::Progress;

/// Runs an action, unless `progress` is busy or gone. `progress` shows `initial_text`, then
/// the result.
pub(crate) async fn run(
    progress: RwSignal<Progress>,
    initial_text: &str,
    action: Pin<Box<dyn Future<Output = Result<String, String>>>>,
) {
    if progress.try_with_untracked(Progress::is_busy) != Some(false) {
        return;
    }
    progress.set(Progress::Busy(initial_text.into()));
    progress.try_set(match action.await {
        Ok(text) => Progress::Done(text),
        Err(why) => Progress::Failed(why),
    });
}
