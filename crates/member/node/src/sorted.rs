//! Inserts into the sorted lists of the replicated state.

/// Inserts an item at `index`, and asserts that this keeps the list strictly ascending. A list that
/// was decoded from a file or a snapshot may be in any order, and is then not checked.
pub(crate) fn insert<T>(list: &mut Vec<T>, index: usize, item: T, precedes: fn(&T, &T) -> bool) {
    let was_sorted = cfg!(debug_assertions) && list.is_sorted_by(precedes);
    list.insert(index, item);
    debug_assert!(!was_sorted || list.is_sorted_by(precedes));
}
