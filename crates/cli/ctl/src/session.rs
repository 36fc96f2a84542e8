//! The session of `lock` and `elect`: a lease that is renewed while the command runs, as in etcd's
//! package `concurrency`.

use std::cell::Cell;
use std::time::Duration;

use api::kv::RangeRequest;
use api::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use api::watch::{EventType, WatchCreateRequest};
use api::{Bytes, Error};
use futures_util::future::{pending, select};

use crate::host::Host;
use crate::lease::{renew, renewal_interval};
use crate::methods;
use crate::shell::{Client, Failure};
use crate::watches::Watches;

/// The pause after a renewal that was refused. The lease may still exist.
const REFUSAL_DELAY: Duration = Duration::from_millis(500);

/// A reason for the loss of a lock.
pub(crate) const KEY_DELETED: &str = "its key is deleted";

pub(crate) struct Session<'c, H: Host> {
    client: &'c Client<'c, H>,
    pub(crate) lease: i64,
    ttl: i64,
    /// The time until which the lease is known to last.
    expires_at: Cell<Duration>,
}

/// The output of the future that ends first. The other one is dropped. Both are boxed for the same
/// reason as in [`Client::with_timeout`].
pub(crate) fn first<T>(
    a: impl Future<Output = T>,
    b: impl Future<Output = T>,
) -> impl Future<Output = T> {
    let both = select(Box::pin(a), Box::pin(b));
    async { both.await.factor_first().0 }
}

impl<'c, H: Host> Session<'c, H> {
    pub(crate) async fn grant(client: &'c Client<'c, H>, ttl: i64) -> Result<Self, Failure> {
        // If the grant is repeated, the lease of an earlier attempt expires unused.
        let (sent, request) = (client.host.now(), LeaseGrantRequest::new(0, ttl));
        let granted = client.call_with_retries::<methods::LeaseGrant>(request).await?;
        let (lease, ttl) = (granted.id, granted.ttl);
        Ok(Self { client, lease, ttl, expires_at: Cell::new(sent + seconds(ttl)) })
    }

    /// Renews the lease until the cluster answers that it has ended.
    pub(crate) async fn keep_alive(&self) {
        let host = self.client.host;
        loop {
            let due = self.expires_at.get() - seconds(self.ttl) + renewal_interval(self.ttl);
            host.sleep(due.saturating_sub(host.now())).await;
            if !self.renew().await {
                return;
            }
        }
    }

    /// Renews the lease once. Returns whether it still exists.
    async fn renew(&self) -> bool {
        loop {
            match renew(self.client, self.lease, self.ttl).await {
                Ok((answer, _)) if answer.ttl <= 0 => return false,
                Ok((_, sent)) => {
                    self.expires_at.set(self.expires_at.get().max(sent + seconds(self.ttl)));
                    return true;
                }
                Err(_) => self.client.host.sleep(REFUSAL_DELAY).await,
            }
        }
    }

    /// Whether the lease still exists. It is renewed first if an outage has left little of it.
    pub(crate) async fn confirm(&self) -> bool {
        self.expires_at.get() > self.client.host.now() + renewal_interval(self.ttl)
            || self.renew().await
    }

    /// Waits until the key, which exists at this revision, is gone or may be. Returns why.
    pub(crate) async fn until_lost(&self, key: &Bytes, revision: i64) -> String {
        let host = self.client.host;
        let unconfirmed = async {
            while let Some(left) = self.expires_at.get().checked_sub(host.now()) {
                host.sleep(left).await;
            }
            format!("no member has renewed its lease for {} s", self.ttl)
        };
        let deleted = async {
            self.until_deleted(key, revision).await;
            KEY_DELETED.into()
        };
        first(unconfirmed, deleted).await
    }

    /// Waits until the key is deleted; for ever if the user may no longer read it.
    async fn until_deleted(&self, key: &Bytes, mut revision: i64) {
        loop {
            let (mut watches, start_revision) = (Watches::new(self.client), revision + 1);
            watches.start(WatchCreateRequest {
                key: key.clone(),
                start_revision,
                ..<_>::default()
            });
            let canceled = loop {
                let response = watches.next().await;
                if response.events.iter().any(|event| event.kind() == EventType::Delete) {
                    return;
                }
                if response.canceled {
                    break response;
                }
            };
            if canceled.compact_revision == 0 {
                return pending().await;
            }
            let read = RangeRequest { key: key.clone(), ..RangeRequest::default() };
            match self.client.call_with_retries::<methods::Range>(read).await {
                Ok(read) if read.kvs.iter().all(|kv| kv.create_revision > revision) => return,
                Ok(read) => revision = read.header.revision,
                Err(_) => return pending().await,
            }
        }
    }

    /// Reads whether the key, which existed at this revision, was deleted since, within
    /// `--command-timeout`. A watch reports a deletion only some time later.
    pub(crate) async fn was_deleted(&self, key: &Bytes, revision: i64) -> Result<bool, Failure> {
        let client = self.client;
        let read = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        let read = client.call_with_retries::<methods::Range>(read);
        let read = client.with_command_timeout(&client.cluster(), read).await?;
        Ok(read.kvs.iter().all(|kv| kv.create_revision > revision))
    }

    /// Revokes the lease, which deletes its key, within `--command-timeout`.
    pub(crate) async fn close(&self) -> Result<(), Failure> {
        let client = self.client;
        let revoke = LeaseRevokeRequest { id: self.lease };
        let revoke = client.call_with_retries::<methods::LeaseRevoke>(revoke);
        match client.with_command_timeout(&client.cluster(), revoke).await {
            Ok(_) | Err(Error::LeaseNotFound) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

fn seconds(ttl: i64) -> Duration {
    Duration::from_secs(ttl.unsigned_abs())
}
