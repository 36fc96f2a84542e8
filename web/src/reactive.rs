//! A helper for Leptos's effects.

use leptos::prelude::*;

/// Makes the current effect run again when a memo changes. `Memo::track` is not enough, because a
/// memo that nobody reads is never computed, and so never changes.
pub fn follow<T: Send + Sync + 'static>(memo: Memo<T>) {
    memo.with(|_| ());
}
