//! Sends the requests of an API server straight to the database.

use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use api::Bytes;
use async_trait::async_trait;
use etcd_grpc::etcdserverpb as pb;
use futures_util::StreamExt as _;
use pb::kv_client::KvClient;
use pb::watch_client::WatchClient;
use tokio::task::JoinSet;
use tonic::transport::Channel;

use crate::commands::bench::control_plane::load::{Event, Events, Update, WRITERS, Writer, shares};
use crate::commands::bench::control_plane::objects::{Object, Templates};
use crate::commands::bench::control_plane::{Access, Filled, VERSIONS};
use crate::commands::bench::kubernetes::{update_txn, watch_request};
use crate::commands::bench::server::Server;

/// The bytes of all versions of all values, at scale 1.
const HISTORY_BYTES: f64 = 800e6;
/// The writes that are measured without maintenance, at scale 1.
const STEADY_WRITES: f64 = 40_000.0;
/// A transaction of the fill has at most this many puts, and this many bytes unless it has one.
const FILL_PUTS: usize = 16;
const FILL_BYTES: u64 = 256 * 1024;

/// Like an API server, this has one connection for all writes of a resource, and one for watches.
#[derive(Clone)]
pub(super) struct Direct {
    templates: Arc<Templates>,
    scale: f64,
    kv: KvClient<Channel>,
    watches: Channel,
}

impl Direct {
    pub(super) fn new(templates: Arc<Templates>, scale: f64, server: &Server) -> Result<Self> {
        Ok(Self { templates, scale, kv: server.kv()?, watches: server.channel()? })
    }

    fn put(&self, object: &Object) -> pb::PutRequest {
        let value = self.templates.of(object.number).value(object);
        pb::PutRequest { key: object.key.clone(), value, ..<_>::default() }
    }

    /// Writes all versions of some objects, several in a transaction to save time.
    async fn fill_share(mut self, mut objects: Vec<Object>) -> Result<Vec<Object>> {
        for _ in 0..VERSIONS {
            for batch in objects.chunks_mut(FILL_PUTS) {
                let puts = if self.templates.bytes(batch) > FILL_BYTES { 1 } else { FILL_PUTS };
                for batch in batch.chunks_mut(puts) {
                    let success = batch.iter().map(|it| pb::RequestOp::Put(self.put(it))).collect();
                    let answer = self.kv.txn(pb::TxnRequest { success, ..<_>::default() }).await?;
                    for object in batch {
                        object.acknowledge(answer.get_ref().header.revision);
                    }
                }
            }
        }
        Ok(objects)
    }
}

#[async_trait]
impl Access for Direct {
    async fn fill(&mut self) -> Result<Filled> {
        let bytes = (HISTORY_BYTES * self.scale) as u64 / VERSIONS;
        let (mut fillers, mut updated) = (JoinSet::new(), Vec::new());
        for share in shares(self.templates.objects(bytes, WRITERS)) {
            fillers.spawn(self.clone().fill_share(share));
        }
        while let Some(share) = fillers.join_next().await {
            updated.extend(share??);
        }
        updated.sort_unstable_by_key(|object| object.number);
        let history_bytes = self.templates.bytes(&updated) * VERSIONS;
        Ok(Filled { updated, resting: Vec::new(), history_bytes })
    }

    async fn reconnect(&mut self, server: &Server) -> Result<()> {
        (self.kv, self.watches) = (server.kv()?, server.channel()?);
        Ok(())
    }

    fn prefixes(&self) -> Vec<Bytes> {
        self.templates.prefixes()
    }

    fn steady_writes(&self) -> u64 {
        (STEADY_WRITES * self.scale).ceil() as u64
    }

    fn writer(&self) -> Box<dyn Writer> {
        Box::new(self.clone())
    }

    async fn watch(&self) -> Result<Events> {
        let requests: Vec<_> = self.prefixes().iter().map(watch_request).collect();
        let watches = requests.len();
        // The requests must not end, because the server would then end the responses.
        let requests = futures_util::stream::iter(requests).chain(futures_util::stream::pending());
        let mut client =
            WatchClient::new(self.watches.clone()).max_decoding_message_size(usize::MAX);
        let mut responses = client.watch(requests).await?.into_inner();
        for _ in 0..watches {
            let created = responses.message().await?;
            ensure!(created.is_some_and(|it| it.created && !it.canceled), "cannot create a watch");
        }
        Ok(responses.map(|response| events_of(&response?)).boxed())
    }
}

fn events_of(response: &pb::WatchResponse) -> Result<Vec<Event>> {
    ensure!(!response.canceled, "the server has canceled it: {}", response.cancel_reason);
    let event = |event: &pb::Event| {
        let revision = event.kv.mod_revision;
        let has_previous = event.prev_kv.as_ref().is_some_and(|previous| {
            previous.key == event.kv.key && previous.version + 1 == event.kv.version
        });
        ensure!(has_previous, "the event of revision {revision} lacks the previous version");
        Ok(Event { watch_id: response.watch_id, revision })
    };
    response.events.iter().map(event).collect()
}

#[async_trait]
impl Writer for Direct {
    async fn update(&mut self, object: &Object) -> Result<Update> {
        let txn = update_txn(self.put(object), object.revision);
        let answer = self.kv.txn(txn).await?.into_inner();
        if answer.succeeded {
            return Ok(Update::Written(answer.header.revision));
        }
        let pb::ResponseOp::Range(found) = answer.responses.first().context("no response")? else {
            bail!("the response to a get is of another kind");
        };
        Ok(Update::Conflict(found.kvs.first().map_or(0, |pair| pair.mod_revision)))
    }
}
