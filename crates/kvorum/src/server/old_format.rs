//! Converts the data directories of early versions.

use std::collections::BTreeMap;

use anyhow::Result;
use node::StorageLimits;
use storage::{Directory, LogOptions, Opened};

use crate::log::USER_LOG;
use crate::transport::url::ListenUrl;

/// The peer URLs of the initial members, by name.
pub(crate) type PeerUrls = BTreeMap<String, Vec<ListenUrl>>;

/// Opens a directory, and converts it first if it has an older format. That format stores no peer
/// URLs, so they are taken from `urls`.
pub(super) fn open<D>(
    directory: &D,
    (log_id, cache_bytes): (u64, usize),
    urls: &PeerUrls,
    open: impl Fn(D) -> Result<Opened<D>>,
) -> Result<Opened<D>>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    let error = match open(directory.clone()) {
        Err(error) => error,
        opened => return opened,
    };
    let log = LogOptions::new(log_id, StorageLimits::NATIVE.log_reserve_bytes());
    let urls = |name: &str| {
        urls.get(name).into_iter().flatten().map(ToString::to_string).collect::<Vec<_>>()
    };
    match migrate::migrate(directory, log, cache_bytes, urls)? {
        true => {
            tracing::info!(
                target: USER_LOG,
                "the data directory was written by an early version, and is converted; that \
                 version cannot read it any more"
            );
            open(directory.clone())
        }
        false => Err(error),
    }
}
