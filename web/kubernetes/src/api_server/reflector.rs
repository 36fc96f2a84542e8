//! Keeps the cache up to date: lists once, watches from the next revision on, and lists again only
//! if etcd has compacted that revision, or if an object appears that the model must not change.

use api::kv::RangeRequest;
use api::watch::{WatchCreateRequest, WatchProgressRequest, WatchRequest};

use super::{ApiServer, FOREIGN, RETRY_MS, State, Status, cache};
use crate::kind::ROOT;
use crate::runtime::unless;

/// The most keys below [`ROOT`] with which the model starts.
const KEYS_MAX: i64 = 2000;
const TOO_MANY: &str = "this cluster has over 2,000 keys below /registry/, which are too many for \
    the model. Wipe the cluster under Data, or delete those keys";
/// How often a list is tried again that has failed, or has found foreign data.
const RELIST_MS: u64 = 2000;
/// After this long without a response, a watch is asked for its progress, and then replaced.
const SILENCE_MS: u64 = 5000;

impl ApiServer {
    /// Runs for ever.
    pub(crate) async fn fill_cache(&self) {
        loop {
            let start = self.starts.get();
            let restarted = self.runtime.until(|| self.starts.get() != start);
            unless(restarted, self.list_and_watch()).await;
        }
    }

    async fn list_and_watch(&self) {
        if let Err(why) = self.list_all().await {
            self.state.replace(State::Failed(why));
            return self.runtime.sleep(RELIST_MS).await;
        }
        self.state.replace(State::Ready);
        self.lists.update(|lists| lists + 1);
        while self.watch().await {
            self.runtime.sleep(RETRY_MS).await;
        }
        self.state.replace(State::Relisting);
        self.runtime.sleep(RETRY_MS).await;
    }

    async fn list_all(&self) -> Result<(), Status> {
        let (key, range_end) = (ROOT.into(), api::prefix_end(ROOT.as_bytes()));
        let all = RangeRequest { key, range_end, ..RangeRequest::default() };
        if self.range(RangeRequest { count_only: true, ..all.clone() }).await?.count > KEYS_MAX {
            return Err(Status::Foreign(TOO_MANY));
        }
        let list = self.range(all).await?;
        if list.kvs.iter().any(cache::is_foreign) {
            return Err(Status::Foreign(FOREIGN));
        }
        self.cache.borrow_mut().replace(&list);
        Ok(())
    }

    /// Follows a watch until it ends. Returns whether another one can go on where it has ended.
    async fn watch(&self) -> bool {
        let stream = self.runtime.open_stream();
        stream.send(WatchRequest::Create(WatchCreateRequest {
            key: ROOT.into(),
            range_end: api::prefix_end(ROOT.as_bytes()),
            start_revision: self.cache.borrow().revision + 1,
            ..WatchCreateRequest::default()
        }));
        let mut is_silent = false;
        loop {
            let next = self.runtime.wait_for(|| {
                if self.wants_progress.take() {
                    stream.send(WatchRequest::Progress(WatchProgressRequest {}));
                }
                stream.take()
            });
            let response = match self.runtime.within(SILENCE_MS, next).await {
                Some(Ok(response)) => response,
                None if !std::mem::replace(&mut is_silent, true) => {
                    self.wants_progress.set(true);
                    continue;
                }
                _ => return true,
            };
            is_silent = false;
            if response.canceled {
                return false;
            }
            let cache = &mut *self.cache.borrow_mut();
            response.events.iter().for_each(|event| cache.apply(event));
            if response.events.is_empty() && !response.created {
                cache.revision = cache.revision.max(response.header.revision);
            }
        }
    }
}
