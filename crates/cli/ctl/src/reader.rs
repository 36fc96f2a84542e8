//! The connection over which whole ranges and their history are read.

use api::kv::{RangeRequest, RangeResponse};
use api::watch::{WatchCreateRequest, WatchResponse};
use api::{Code, Error};
use backup::{Catalog, Import, Scan};
use units::progress::Amount;

use crate::long_work::Progress;
use crate::shell::{Client, Failure};
use crate::watches::Watches;
use crate::{Host, methods};

/// How long the watch of the history may be silent.
const SILENCE: std::time::Duration = std::time::Duration::from_secs(60);

pub(crate) struct Reader<'c, H: Host> {
    pub(crate) client: &'c Client<'c, H>,
    pub(crate) progress: Option<Progress<'c, H>>,
    watches: Option<Watches<'c, H>>,
}

impl<'c, H: Host> Reader<'c, H> {
    pub(crate) fn new(client: &'c Client<'c, H>, progress: Option<Progress<'c, H>>) -> Self {
        Self { client, progress, watches: None }
    }
}

impl<H: Host> usage::Ranges for Reader<'_, H> {
    async fn range(&mut self, range: RangeRequest) -> api::Result<RangeResponse> {
        self.client.call::<methods::Range>(range).await
    }

    fn show(&mut self, amount: Amount) {
        if let Some(progress) = &mut self.progress {
            progress.show(amount);
        }
    }
}

impl<H: Host> usage::Cluster for Reader<'_, H> {
    fn watch(&mut self, create: WatchCreateRequest) {
        self.watches.insert(Watches::new(self.client)).start(create);
    }

    async fn next(&mut self) -> api::Result<WatchResponse> {
        let watches = self.watches.as_mut().ok_or(Error::Canceled)?;
        let silent = || Error::Other(Code::Unavailable, self.client.why_unanswered());
        self.client.with_timeout(SILENCE, watches.next()).await.ok_or_else(silent)
    }
}

/// Lists the keys of a backup, and checks its hash.
pub(crate) fn catalog(host: &impl Host, path: &str, activity: &str) -> Result<Catalog, Failure> {
    let backup = Import::open(host.open(path).map_err(Failure::error)?)?;
    let (size, mut progress) = (backup.file_size(), Progress::new(host, activity));
    Ok(Scan::new(backup)?.run(|done| progress.show(Amount::Bytes(done, size)))?)
}
