//! Answers reads of a moment in the archive, from which a page makes a branch.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use api::history::{ArchiveRangeRequest, ArchiveRangeResponse};
use api::kv::KeyValue;
use api::{Bytes, Code, Error, Message as _, Result, limits};
use archive::RestorePoint;
use tokio::sync::Mutex;

use super::objects::Archive;
use super::settings::parse_moment;
use crate::member::Member;
use crate::runtime::sleep;

/// How long a moment stays in memory for the requests that read its next keys.
const CACHE_TIME: Duration = Duration::from_secs(60);
/// The most moments that stay in memory.
const CACHED_MAX: usize = 2;
/// The most bytes of history for one moment. They are in the memory of a member that serves.
const HISTORY_BYTES: u64 = 512 * 1024 * 1024;

pub(crate) struct Reader {
    archive: Archive,
    member: Arc<Member>,
    /// The moments that were read last. The lock lets only one moment be rebuilt at a time.
    cache: Arc<Mutex<Vec<Arc<Keys>>>>,
}

/// The keys with a prefix at one revision.
struct Keys {
    revision: i64,
    prefix: Bytes,
    pairs: BTreeMap<Bytes, KeyValue>,
}

impl Reader {
    pub(super) fn new(mut archive: Archive, member: Arc<Member>) -> Self {
        archive.memory_bytes = archive.memory_bytes.min(HISTORY_BYTES);
        Self { archive, member, cache: Arc::default() }
    }

    pub(crate) async fn range(&self, range: ArchiveRangeRequest) -> Result<ArchiveRangeResponse> {
        let at = parse_moment(&range.at).map_err(Error::Invalid)?;
        let keys = self.keys(at, range.prefix).await;
        let keys =
            keys.map_err(|why| Error::Other(Code::FailedPrecondition, format!("{why:#}")))?;
        let (mut answer, mut bytes) = (ArchiveRangeResponse::default(), 0);
        answer.header.revision = keys.revision;
        for (_, pair) in keys.pairs.range((Excluded(range.after), Unbounded)) {
            answer.more = bytes >= limits::PIECE_BYTES;
            if answer.more {
                break;
            }
            bytes += pair.encoded_len();
            answer.kvs.push(pair.clone());
        }
        Ok(answer)
    }

    async fn keys(&self, at: RestorePoint, prefix: Bytes) -> anyhow::Result<Arc<Keys>> {
        let mut cache = self.cache.lock().await;
        let is_wanted = |keys: &&Arc<Keys>| {
            RestorePoint::Revision(keys.revision) == at && keys.prefix == prefix
        };
        if let Some(keys) = cache.iter().find(is_wanted) {
            return Ok(keys.clone());
        }
        cache.truncate(CACHED_MAX - 1);
        let cluster = format!("{:016x}", self.member.state().cluster);
        let rebuilt = self.archive.rebuild_prefix(&cluster, at, &prefix).await?;
        let mut pairs = BTreeMap::new();
        for row in rebuilt.rows {
            // Decoding from a slice copies the pair, so that the rest of the history can be freed.
            let pair = KeyValue::decode(&*row.value)?;
            if pair.version == 0 {
                pairs.remove(&pair.key);
            } else {
                pairs.insert(pair.key.clone(), pair);
            }
        }
        let keys = Arc::new(Keys { revision: rebuilt.moment.revision, prefix, pairs });
        cache.insert(0, keys.clone());
        let (cache, cached) = (self.cache.clone(), Arc::downgrade(&keys));
        self.member.spawn(async move {
            sleep(CACHE_TIME).await;
            cache.lock().await.retain(|keys| Arc::as_ptr(keys) != cached.as_ptr());
        });
        Ok(keys)
    }
}
