//! Answers reads of a moment in the archive, from which a page makes a branch.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::history::{ArchiveRangeRequest, ArchiveRangeResponse};
use api::kv::KeyValue;
use api::{Bytes, Code, Error, Message as _, Result, limits};
use archive::At;
use tokio::sync::Mutex;

use super::objects::Archive;
use super::settings::parse_moment;
use crate::member::Member;
use crate::runtime::sleep;

/// How long a moment stays in memory for the requests that read its next keys.
const CACHE_TIME: Duration = Duration::from_secs(60);

pub(crate) struct Reader {
    archive: Archive,
    member: Arc<Member>,
    /// The moment that was read last. The lock lets only one moment be rebuilt at a time.
    cache: Mutex<Weak<Keys>>,
}

/// The keys with a prefix at one revision.
struct Keys {
    revision: i64,
    prefix: Bytes,
    pairs: BTreeMap<Bytes, KeyValue>,
}

impl Reader {
    pub(super) fn new(archive: Archive, member: Arc<Member>) -> Self {
        Self { archive, member, cache: Mutex::default() }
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

    async fn keys(&self, at: At, prefix: Bytes) -> anyhow::Result<Arc<Keys>> {
        let mut cache = self.cache.lock().await;
        if let Some(keys) = cache.upgrade()
            && (At::Revision(keys.revision), &keys.prefix) == (at, &prefix)
        {
            return Ok(keys);
        }
        let cluster = format!("{:016x}", self.member.state().cluster);
        let rebuilt = self.archive.rebuild(&cluster, at).await?;
        let mut pairs = BTreeMap::new();
        for row in rebuilt.rows {
            // Decoding from a slice copies the pair, so that the rest of the history can be freed.
            let pair = KeyValue::decode(&*row.value)?;
            if pair.version == 0 {
                pairs.remove(&pair.key);
            } else if pair.key.starts_with(&prefix) {
                pairs.insert(pair.key.clone(), pair);
            }
        }
        let keys = Arc::new(Keys { revision: rebuilt.moment.revision, prefix, pairs });
        *cache = Arc::downgrade(&keys);
        let cached = keys.clone();
        self.member.spawn(async move {
            sleep(CACHE_TIME).await;
            drop(cached);
        });
        Ok(keys)
    }
}
