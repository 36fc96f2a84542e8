//! Work with many watches or many waiters, for `kvorum bench compare`. Each gets a new server, and
//! checks that all events or locks have arrived.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use api::{Bytes, prefix_end};
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::v3lockpb::lock_client::LockClient;
use etcd_grpc::v3lockpb::{LockRequest, UnlockRequest};
use futures_util::StreamExt as _;
use pb::lease_client::LeaseClient;
use pb::watch_client::WatchClient;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Streaming;

use crate::commands::bench::server::{Server, WAIT_TIMEOUT};
use crate::commands::bench::table::thousands;

const KEYS_PER_WATCH: u64 = 10;
const VALUE_BYTES: usize = 256;
const PUTS_PER_TXN: u64 = 100;
const LOCK: &str = "lock";
/// A server counts as idle if it has used no CPU time for this long, or after so many tries.
const IDLE: Duration = Duration::from_millis(200);
const IDLE_TRIES: usize = 25;

#[derive(Clone, Copy, Debug)]
pub(super) enum Crowd {
    /// One call deletes the keys of this many watches, each of its own prefix.
    Deletion(u64),
    /// This many watches, each of its own prefix, begin before their keys were put.
    Resumption(u64),
    /// This many callers wait for one lock, and each unlocks as soon as it has it.
    Handovers(u64),
}

/// What a server has needed for the work.
pub(super) struct Cost {
    pub(super) time: Duration,
    pub(super) cpu: Duration,
}

impl Crowd {
    pub(super) fn name(self) -> String {
        let keys = |watches| thousands(watches * KEYS_PER_WATCH);
        match self {
            Self::Deletion(n) => format!("delete {} keys under {} watches", keys(n), thousands(n)),
            Self::Resumption(n) => {
                format!("{} watches resume {} changes back", thousands(n), keys(n))
            }
            Self::Handovers(n) => format!("a lock passes through {} waiters", thousands(n)),
        }
    }

    pub(super) async fn run(self, server: &Server) -> Result<Cost> {
        let work = async {
            match self {
                Self::Deletion(watches) => deletion(server, watches).await,
                Self::Resumption(watches) => resumption(server, watches).await,
                Self::Handovers(waiters) => handovers(server, waiters).await,
            }
        };
        timeout(WAIT_TIMEOUT, work).await.context("the server has not finished the work")?
    }
}

async fn deletion(server: &Server, watches: u64) -> Result<Cost> {
    fill(server, watches).await?;
    let mut responses = watch(server, watches, 0).await?;
    for _ in 0..watches {
        ensure!(next(&mut responses).await?.created, "an event came before the deletion");
    }
    measure(server, async {
        let (key, range_end) = ("service/".into(), "service0".into());
        let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
        server.kv()?.delete_range(delete).await?;
        receive_events(responses, watches).await
    })
    .await
}

async fn resumption(server: &Server, watches: u64) -> Result<Cost> {
    fill(server, watches).await?;
    measure(server, async { receive_events(watch(server, watches, 1).await?, watches).await }).await
}

async fn handovers(server: &Server, waiters: u64) -> Result<Cost> {
    let channel = server.channel()?;
    let (mut leases, mut locks) = (LeaseClient::new(channel.clone()), LockClient::new(channel));
    let mut request = async || {
        let lease = leases.lease_grant(pb::LeaseGrantRequest::new(0, 3600)).await?.into_inner().id;
        anyhow::Ok(LockRequest { name: LOCK.into(), lease })
    };
    let first = locks.lock(request().await?).await?.into_inner().key;
    let mut tasks = JoinSet::new();
    for _ in 0..waiters {
        let (mut locks, request) = (locks.clone(), request().await?);
        tasks.spawn(async move {
            let key = locks.lock(request).await?.into_inner().key;
            locks.unlock(UnlockRequest { key }).await
        });
    }
    let (key, range_end) = (LOCK.into(), prefix_end(LOCK.as_bytes()));
    let count = pb::RangeRequest { key, range_end, count_only: true, ..<_>::default() };
    while server.kv()?.range(count.clone()).await?.get_ref().count as u64 <= waiters {
        if let Some(result) = tasks.try_join_next() {
            anyhow::bail!("a call has not waited for the lock: {result:?}");
        }
        sleep(IDLE).await;
    }
    measure(server, async {
        locks.unlock(UnlockRequest { key: first }).await?;
        while let Some(result) = tasks.join_next().await {
            result??;
        }
        Ok(())
    })
    .await
}

/// Runs the work once the server has finished what came before.
async fn measure(server: &Server, work: impl Future<Output = Result<()>>) -> Result<Cost> {
    for _ in 0..IDLE_TRIES {
        let before = server.cpu();
        sleep(IDLE).await;
        if server.cpu() == before {
            break;
        }
    }
    server.reset_peak_memory();
    let (started, cpu) = (Instant::now(), server.cpu());
    work.await?;
    Ok(Cost { time: started.elapsed(), cpu: server.cpu().saturating_sub(cpu) })
}

fn prefix(watch: u64) -> String {
    format!("service/{watch:06}/")
}

/// Puts the keys of all watches, those of each one spread over the whole history.
async fn fill(server: &Server, watches: u64) -> Result<()> {
    let (mut kv, keys) = (server.kv()?, watches * KEYS_PER_WATCH);
    let value = Bytes::from(vec![b'x'; VALUE_BYTES]);
    for from in (0..keys).step_by(PUTS_PER_TXN as usize) {
        let put = |n| {
            let key = format!("{}{n}", prefix(n % watches)).into();
            pb::RequestOp::Put(pb::PutRequest { key, value: value.clone(), ..<_>::default() })
        };
        let success = (from..keys.min(from + PUTS_PER_TXN)).map(put).collect();
        kv.txn(pb::TxnRequest { success, ..<_>::default() }).await?;
    }
    Ok(())
}

/// Opens one stream with all watches.
async fn watch(
    server: &Server,
    watches: u64,
    start_revision: i64,
) -> Result<Streaming<pb::WatchResponse>> {
    let creates = tokio_stream::iter(0..watches).map(move |watch| {
        let key = Bytes::from(prefix(watch));
        let range_end = prefix_end(&key);
        let create = pb::WatchCreateRequest { key, range_end, start_revision, ..<_>::default() };
        pb::WatchRequest::Create(create)
    });
    let requests = creates.chain(tokio_stream::pending());
    Ok(WatchClient::new(server.channel()?).watch(requests).await?.into_inner())
}

async fn next(responses: &mut Streaming<pb::WatchResponse>) -> Result<pb::WatchResponse> {
    let response = responses.message().await?.context("the watch stream has ended")?;
    ensure!(!response.canceled, "a watch was canceled: {}", response.cancel_reason);
    Ok(response)
}

/// Waits until each watch has an event for each of its keys.
async fn receive_events(mut responses: Streaming<pb::WatchResponse>, watches: u64) -> Result<()> {
    let (mut counts, mut missing) = (vec![0; watches as usize], watches * KEYS_PER_WATCH);
    while missing > 0 {
        let pb::WatchResponse { watch_id, events, .. } = next(&mut responses).await?;
        let count = counts.get_mut(watch_id as usize).context("a response for an unknown watch")?;
        *count += events.len() as u64;
        ensure!(*count <= KEYS_PER_WATCH, "watch {watch_id} has got too many events");
        missing -= events.len() as u64;
    }
    Ok(())
}
