//! The leases of the cluster, with their remaining TTLs.

use api::Bytes;
use api::lease::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use api::session::{Request, Response};
use leptos::prelude::*;

use crate::browser::time;
use crate::page::state::connection::Connection;

const POLL_INTERVAL_MS: u32 = 1000;

const SHOWN_MAX: usize = 50;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    pub(crate) id: i64,
    /// The remaining TTL, in seconds.
    pub(crate) left: i64,
    pub(crate) granted: i64,
    pub(crate) keys: Vec<Bytes>,
}

/// The list of leases. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Leases {
    connection: Connection,
    pub(crate) all: RwSignal<Vec<Lease>>,
    /// How many leases the cluster has, shown or not.
    pub(crate) count: RwSignal<usize>,
    pub(crate) error: RwSignal<Option<String>>,
}

impl Leases {
    /// Reads the leases regularly, as long as they are shown.
    pub(crate) fn start_polling(connection: Connection) -> Self {
        let leases = Self {
            connection,
            all: RwSignal::default(),
            count: RwSignal::default(),
            error: RwSignal::default(),
        };
        connection.spawn(async move { while leases.poll().await.is_some() {} });
        leases
    }

    /// Reads the leases, then sleeps for the interval. Returns `None` once the list is unmounted.
    async fn poll(self) -> Option<()> {
        let list =
            self.connection.request(&Request::LeaseLeases(LeaseLeasesRequest {})).await.result;
        let mut all = Vec::new();
        if let Ok(Response::LeaseLeases(list)) = list {
            self.count.try_set(list.leases.len());
            for lease in list.leases.into_iter().take(SHOWN_MAX) {
                let request = LeaseTimeToLiveRequest { id: lease.id, keys: true };
                let answer =
                    self.connection.request(&Request::LeaseTimeToLive(request)).await.result;
                if let Ok(Response::LeaseTimeToLive(answer)) = answer
                    && answer.ttl >= 0
                {
                    let (left, granted, keys) = (answer.ttl, answer.granted_ttl, answer.keys);
                    all.push(Lease { id: lease.id, left, granted, keys });
                }
            }
            // Stop if the list is unmounted: `try_set` then hands the value back.
            if self.all.try_set(all).is_some() {
                return None;
            }
        }
        time::sleep(POLL_INTERVAL_MS).await;
        self.all.try_with_untracked(|_| ())
    }

    pub(crate) fn grant(self, ttl: i64) {
        self.send(LeaseGrantRequest::new(0, ttl).into());
    }

    /// Revokes a lease, which deletes its keys, unless those differ from the `shown`.
    pub(crate) fn revoke(self, id: i64, shown: Vec<Bytes>) {
        self.connection.spawn(async move {
            let request = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true });
            let why = match self.connection.request(&request).await.result {
                Ok(Response::LeaseTimeToLive(now)) if now.keys != shown => {
                    "Not revoked: the lease has other keys by now.".into()
                }
                Ok(_) => return self.send(LeaseRevokeRequest { id }.into()),
                Err(error) => error.text().to_string(),
            };
            self.error.try_set(Some(why));
        });
    }

    fn send(self, request: Request) {
        self.connection.spawn(async move {
            let result = self.connection.request(&request).await.result;
            let why = result.err().map(|error| error.text().to_string());
            self.error.try_set(why);
        });
    }
}
