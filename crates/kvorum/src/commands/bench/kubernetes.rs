//! The load that a Kubernetes API server puts on its etcd: it lists objects in pages, updates them
//! by transactions, and watches all of them.

use anyhow::{Result, ensure};
use clap::Args;
use etcd_grpc::etcdserverpb as pb;
use pb::kv_client::KvClient;
use pb::watch_client::WatchClient;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use crate::grpc_client::connection::Connection;

const PREFIX: &str = "/registry/pods/";
/// The exclusive end of the prefix's key range.
const RANGE_END: &str = "/registry/pods0";
/// Objects in a page, as in Kubernetes.
const PAGE_SIZE: i64 = 500;
/// Objects that one transaction creates while the store is filled.
const CREATE_BATCH: u64 = 100;

/// Flags of `kvorum bench kubernetes`.
#[derive(Clone, Debug, Args)]
pub(crate) struct KubernetesArgs {
    /// Number of objects; missing ones are created first
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    objects: u64,
    /// Bytes in each object
    #[arg(long, default_value_t = 1000)]
    val_size: usize,
    /// One in this many requests lists all objects; the rest update one object each
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..))]
    lists_every: u64,
}

/// One client of the API server, with its watch.
pub(super) struct Client {
    args: KubernetesArgs,
    kv: KvClient<Connection>,
    /// The task that reads the events.
    watch: JoinHandle<()>,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.watch.abort();
    }
}

impl Client {
    /// Creates a client. Client 0 first creates the missing objects.
    pub(super) async fn new(
        args: &KubernetesArgs,
        kv: KvClient<Connection>,
        connection: Connection,
        number: usize,
    ) -> Result<Self> {
        let mut client = Self { args: args.clone(), kv, watch: tokio::spawn(async {}) };
        if number == 0 {
            client.fill().await?;
        }
        client.watch = watch(connection).await?;
        Ok(client)
    }

    async fn fill(&mut self) -> Result<()> {
        let count = pb::RangeRequest { count_only: true, ..all_objects() };
        let existing = self.kv.range(count).await?.into_inner().count;
        if u64::try_from(existing)? >= self.args.objects {
            return Ok(());
        }
        for first in (0..self.args.objects).step_by(CREATE_BATCH as usize) {
            let last = (first + CREATE_BATCH).min(self.args.objects);
            let success = (first..last).map(|object| pb::RequestOp::Put(self.put(object, 0)));
            let txn = pb::TxnRequest { success: success.collect(), ..Default::default() };
            self.kv.txn(txn).await?;
        }
        Ok(())
    }

    fn put(&self, object: u64, version: u64) -> pb::PutRequest {
        let mut value = format!("{version:020}").into_bytes();
        value.resize(self.args.val_size, b'x');
        let key = format!("{PREFIX}namespace-{}/pod-{object}", object % 100).into();
        pb::PutRequest { key, value: value.into(), ..Default::default() }
    }

    pub(super) fn kind(&self, number: u64) -> &'static str {
        if number.is_multiple_of(self.args.lists_every) { "list" } else { "update" }
    }

    /// Sends request `number`, and waits for its answer.
    pub(super) async fn send(&mut self, number: u64) -> Result<(), Status> {
        match self.kind(number) {
            "list" => self.list().await,
            _ => self.update(number).await,
        }
    }

    /// Lists all objects in pages, at the revision of the first page.
    async fn list(&mut self) -> Result<(), Status> {
        let mut next = Some(pb::RangeRequest { limit: PAGE_SIZE, ..all_objects() });
        while let Some(page) = next {
            let answer = self.kv.range(page.clone()).await?.into_inner();
            next = api::paging::next_page(page, &answer);
        }
        Ok(())
    }

    /// Updates an object with a compare-and-swap on its revision.
    async fn update(&mut self, number: u64) -> Result<(), Status> {
        // Hash the number, so that successive updates go to objects that are far apart.
        let object = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(31) % self.args.objects;
        let put = self.put(object, number);
        let get = pb::RangeRequest { key: put.key.clone(), ..Default::default() };
        let read = self.kv.range(get).await?.into_inner();
        let revision = read.kvs.first().map_or(0, |kv| kv.mod_revision);
        self.kv.txn(update_txn(put, revision)).await?;
        Ok(())
    }
}

/// The API server's update: it puts the key if that still has this revision, and else gets it.
pub(super) fn update_txn(put: pb::PutRequest, revision: i64) -> pb::TxnRequest {
    let get = pb::RangeRequest { key: put.key.clone(), ..Default::default() };
    let unchanged = pb::Compare::new(
        put.key.clone(),
        pb::CompareResult::Equal,
        pb::TargetUnion::ModRevision(revision),
    );
    let (success, failure) = (vec![pb::RequestOp::Put(put)], vec![pb::RequestOp::Range(get)]);
    pb::TxnRequest { compare: vec![unchanged], success, failure }
}

/// The API server's watch of a resource, whose events have the previous values.
pub(super) fn watch_request(prefix: &api::Bytes) -> pb::WatchRequest {
    let (key, range_end) = api::prefix_range(prefix);
    let create = pb::WatchCreateRequest { key, range_end, prev_kv: true, ..Default::default() };
    pb::WatchRequest::Create(create)
}

fn all_objects() -> pb::RangeRequest {
    pb::RangeRequest { key: PREFIX.into(), range_end: RANGE_END.into(), ..Default::default() }
}

/// Watches all objects, and drains the events in a background task.
async fn watch(connection: Connection) -> Result<JoinHandle<()>> {
    let (sender, requests) = mpsc::unbounded_channel();
    sender.send(watch_request(&PREFIX.into()))?;
    let mut client = WatchClient::new(connection).max_decoding_message_size(usize::MAX);
    let mut events = client.watch(UnboundedReceiverStream::new(requests)).await?.into_inner();
    let created = events.message().await?;
    ensure!(created.is_some_and(|r| r.created && !r.canceled), "cannot create the watch");
    Ok(tokio::spawn(async move {
        // Keep the sender alive, because the server ends the stream once it is dropped.
        let _sender = sender;
        while let Ok(Some(_)) = events.message().await {}
    }))
}
