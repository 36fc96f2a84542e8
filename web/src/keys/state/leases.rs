//! The leases of the cluster, with their remaining TTLs.

use std::collections::BTreeMap;

use api::kv::KeyValue;
use api::lease::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use api::session::{Request, Response};
use api::{Bytes, Error};
use leptos::prelude::*;

use crate::browser::time;
use crate::keys::state::editor::POLL_MS;
use crate::keys::state::report::Report;
use crate::page::rules::outcome::Outcome;
use crate::page::state::connection::{Connection, TIMEOUTS, unexpected_response};

const SHOWN_MAX: usize = 50;
/// The most leases that are read at once.
const READS_MAX: usize = 100;

pub(crate) type Lease = LeaseTimeToLiveResponse;

/// The list of leases. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Leases {
    connection: Connection,
    report: Report,
    pub(crate) shown: RwSignal<Vec<Lease>>,
    /// What the list lacks, or why it cannot be read.
    pub(crate) note: RwSignal<Result<String, String>>,
}

impl Leases {
    /// Reads the leases regularly, as long as they are shown.
    pub(crate) fn start_polling(connection: Connection, report: Report) -> Self {
        let (shown, note) = (RwSignal::default(), RwSignal::new(Ok("Reading…".into())));
        connection.spawn(async move {
            while !note.is_disposed() {
                note.try_set(match read_all(connection).await {
                    Ok((leases, count)) => {
                        shown.try_set(leases);
                        Ok(match count {
                            0 => "There are no leases.".into(),
                            1..=SHOWN_MAX => String::new(),
                            _ => format!("The first {SHOWN_MAX} of {count} leases."),
                        })
                    }
                    Err(error) => {
                        if connection.login.is_refusal(&error) {
                            shown.try_set(Vec::new());
                        }
                        Err(format!("The leases cannot be read: {}", error.text()))
                    }
                });
                time::sleep(POLL_MS).await;
            }
        });
        Self { connection, report, shown, note }
    }

    pub(crate) fn grant(self, ttl: i64) {
        self.send("Grant a lease".into(), LeaseGrantRequest::new(0, ttl).into(), None);
    }

    /// Revokes a lease, which deletes its keys, unless those differ from the `shown`.
    pub(crate) fn revoke(self, id: i64, shown: Vec<Bytes>) {
        let description = format!("Revoke the lease {id:x}");
        self.send(description, LeaseRevokeRequest { id }.into(), Some((id, shown)));
    }

    /// Sends a request. `guard` is a lease, and the keys that it must have.
    fn send(self, description: String, request: Request, guard: Option<(i64, Vec<Bytes>)>) {
        self.report.run(
            description.clone(),
            Box::pin(async move {
                if let Some((id, keys)) = guard {
                    match read(self.connection, id, true).await {
                        Ok(now) if now.keys == keys => {}
                        Ok(_) => {
                            let why = format!(
                                "{description}: not done, because it has other keys by now."
                            );
                            return Some(Outcome::Failed(why));
                        }
                        Err(error) => {
                            return Some(Outcome::Failed(format!(
                                "{description}: {}",
                                error.text()
                            )));
                        }
                    }
                }
                Some(match self.connection.request(&request).await.result {
                    Ok(Response::LeaseGrant(lease)) => {
                        Outcome::Done(format!("Granted the lease {:x}.", lease.id))
                    }
                    Ok(_) => Outcome::Done(format!("{description}: done.")),
                    Err(error) => Outcome::of_write(&description, &error),
                })
            }),
        );
    }
}

/// Reads the first leases, and counts all.
async fn read_all(connection: Connection) -> Result<(Vec<Lease>, usize), Error> {
    let Response::LeaseLeases(list) =
        connection.request(&LeaseLeasesRequest {}.into()).await.result?
    else {
        return Err(unexpected_response());
    };
    let mut leases = Vec::new();
    for lease in list.leases.iter().take(SHOWN_MAX) {
        leases.extend(Some(read(connection, lease.id, true).await?).filter(|lease| lease.ttl >= 0));
    }
    Ok((leases, list.leases.len()))
}

/// Reads the remaining TTL of each lease of these keys, which is negative once it has ended.
pub(crate) async fn times_to_live(
    connection: Connection,
    pairs: &[KeyValue],
) -> Result<BTreeMap<i64, i64>, Error> {
    let (mut ttls, mut reads) = (BTreeMap::new(), Vec::new());
    for (index, &KeyValue { lease: id, .. }) in pairs.iter().enumerate() {
        if id != 0 && !ttls.contains_key(&id) && reads.iter().all(|(other, _)| *other != id) {
            let request = LeaseTimeToLiveRequest { id, keys: false }.into();
            reads.push((id, connection.begin_request(&request, TIMEOUTS)));
        }
        if reads.len() < READS_MAX && index + 1 < pairs.len() {
            continue;
        }
        for (id, read) in std::mem::take(&mut reads) {
            let Response::LeaseTimeToLive(lease) = read.await.result? else {
                return Err(unexpected_response());
            };
            ttls.insert(id, lease.ttl);
        }
    }
    Ok(ttls)
}

/// Reads the remaining TTL of a lease, which is negative once it has ended.
pub(crate) async fn read(connection: Connection, id: i64, keys: bool) -> Result<Lease, Error> {
    match connection.request(&LeaseTimeToLiveRequest { id, keys }.into()).await.result? {
        Response::LeaseTimeToLive(lease) => Ok(lease),
        _ => Err(unexpected_response()),
    }
}
