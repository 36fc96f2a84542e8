//! The golden scripts, embedded because a wasm test cannot read files.

macro_rules! scripts {
    ($($name:literal),* $(,)?) => {
        /// The name and the text of every golden script, with its expected output.
        pub(crate) const SCRIPTS: &[(&str, &str)] =
            &[$(($name, include_str!(concat!("../../scripts/", $name, ".txt")))),*];
    };
}

scripts![
    "base_layers",
    "base_purge",
    "compact_bounds",
    "compact_history",
    "compact_keeps",
    "delete_range",
    "hash",
    "leases",
    "put_options",
    "range_filters",
    "range_keys",
    "range_keys_only",
    "range_limit",
    "range_revision",
    "range_sort",
    "request_size",
    "revisions_basic",
    "revisions_lives",
    "revisions_sub",
    "revisions_unchanged",
    "txn_apply",
    "txn_compare",
    "txn_duplicates",
    "txn_limits",
    "txn_nested",
    "txn_refused",
    "watch_compacted",
    "watch_fragment",
    "watch_held",
    "watch_history",
    "watch_ids",
    "watch_live",
    "watch_options",
    "watch_progress",
    "watch_refused",
    "watch_slices",
    "watch_turns",
];
