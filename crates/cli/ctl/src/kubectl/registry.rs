//! The keys of Kubernetes in a cluster or a backup, at one revision, and their history.

use std::collections::BTreeMap;
use std::rc::Rc;

use api::kv::{KeyValue, RangeRequest, RangeResponse};
use api::watch::{Event, EventType, FilterType, WatchCreateRequest, WatchRequest};
use api::{Bytes, Error, prefix_end, prefix_range};
use backup::Catalog;
use k8s::{KeyPath, Object};
use units::progress::Amount;
use usage::Ranges;

use crate::host::{Cluster as _, Host, Stream as _};
use crate::long_work::Progress;
use crate::methods;
use crate::reader::Reader;
use crate::shell::Failure;

pub(super) enum Origin<'c, H: Host> {
    Cluster(Reader<'c, H>),
    Backup(Catalog),
}

pub(super) struct Registry<'c, H: Host> {
    origin: Origin<'c, H>,
    /// The prefix of all keys, with a slash at its end.
    pub(super) root: String,
    /// The revision at which objects are read.
    pub(super) revision: i64,
    /// The newest revision of the cluster or the backup.
    pub(super) newest: i64,
    pub(super) objects: Rc<k8s::Reader>,
    history: Option<Rc<History>>,
}

/// What is left of the time before [`Registry::revision`].
pub(super) struct History {
    /// Deletions up to this revision are unknown. It is 0 if there was no compaction.
    pub(super) compact_revision: i64,
    /// The revisions at which each key was deleted, the oldest first.
    deletions: BTreeMap<Bytes, Vec<i64>>,
}

impl History {
    /// Each key that was deleted, with the revision of its last deletion.
    pub(super) fn deletions(&self) -> impl Iterator<Item = (&Bytes, i64)> {
        self.deletions.iter().filter_map(|(key, all)| Some((key, *all.last()?)))
    }

    /// The revision of a key's last deletion up to `revision`.
    pub(super) fn deletion(&self, key: &Bytes, revision: i64) -> Option<i64> {
        self.deletions.get(key)?.iter().copied().rfind(|at| *at <= revision)
    }
}

impl<H: Host> Ranges for Origin<'_, H> {
    async fn range(&mut self, range: RangeRequest) -> api::Result<RangeResponse> {
        match self {
            Self::Cluster(reader) => reader.range(range).await,
            Self::Backup(catalog) => catalog.range(&range),
        }
    }

    fn show(&mut self, _: Amount) {}
}

impl<'c, H: Host> Registry<'c, H> {
    /// `revision` is 0 for the newest. Fails if there is no sign of Kubernetes, so that a wrong
    /// prefix or cluster is not taken for an empty list.
    pub(super) async fn open(
        mut origin: Origin<'c, H>,
        objects: Rc<k8s::Reader>,
        prefix: &str,
        revision: i64,
    ) -> Result<Self, Failure> {
        // The API server puts a slash before its prefix.
        let root = format!("/{}/", prefix.trim_matches('/')).replace("//", "/");
        let first = origin.range(first_key(root.clone().into(), &root, revision)).await?;
        let newest = first.header.revision;
        let revision = if revision > 0 { revision } else { newest };
        let mut registry = Self { origin, root, revision, newest, objects, history: None };
        if first.kvs.is_empty() && registry.history().await?.deletions.is_empty() {
            return Err(Failure::error(format!(
                "there is no key below {} at revision {revision}. Is this the etcd of Kubernetes? \
                 --etcd-prefix names another prefix, such as OpenShift's /kubernetes.io",
                registry.root
            )));
        }
        if registry.root == "/" && registry.has_objects("registry/namespaces").await? {
            return Err(Failure::error("the objects are below /registry: leave out --etcd-prefix"));
        }
        Ok(registry)
    }

    /// The object in a pair, if it can be read.
    pub(super) fn object(&self, pair: &KeyValue) -> Option<Object> {
        self.objects.read(&pair.key, &pair.value, 0).ok()
    }

    pub(super) async fn get(
        &mut self,
        key: &Bytes,
        revision: i64,
    ) -> api::Result<Option<KeyValue>> {
        let range = RangeRequest { key: key.clone(), revision, ..<_>::default() };
        Ok(self.origin.range(range).await?.kvs.pop())
    }

    /// Whether any key belongs to the resource with this path.
    pub(super) async fn has_objects(&mut self, path: &str) -> api::Result<bool> {
        let prefix = format!("{}{path}/", self.root);
        let first = first_key(prefix.clone().into(), &prefix, self.revision);
        Ok(!self.origin.range(first).await?.kvs.is_empty())
    }

    /// The first of these keys that exists.
    pub(super) async fn find(&mut self, keys: &[Bytes]) -> api::Result<Option<KeyValue>> {
        for key in keys {
            if let Some(pair) = self.get(key, self.revision).await? {
                return Ok(Some(pair));
            }
        }
        Ok(None)
    }

    /// Visits the keys with a prefix, page by page.
    pub(super) async fn each(
        &mut self,
        prefix: &str,
        revision: i64,
        keys_only: bool,
        visit: impl FnMut(&KeyValue),
    ) -> api::Result<()> {
        let (key, range_end) = prefix_range(&prefix.to_owned().into());
        let range = RangeRequest { key, range_end, revision, keys_only, ..<_>::default() };
        usage::read_range(&mut self.origin, range, visit).await.map(drop)
    }

    /// The prefixes of the resources that have objects, with one request for each.
    pub(super) async fn prefixes(&mut self, revision: i64) -> api::Result<Vec<String>> {
        let (mut found, mut from) = (Vec::new(), Bytes::from(self.root.clone()));
        while let Some(pair) =
            self.origin.range(first_key(from, &self.root, revision)).await?.kvs.pop()
        {
            let prefix =
                KeyPath::below(&self.root, &pair.key).map(|key_path| key_path.prefix.to_owned());
            from = match &prefix {
                Some(prefix) => prefix_end(prefix.as_bytes()),
                None => api::paging::key_after(&pair.key),
            };
            found.extend(prefix);
        }
        Ok(found)
    }

    /// Reads the history when it is first needed.
    pub(super) async fn history(&mut self) -> api::Result<Rc<History>> {
        let history = match self.history.take() {
            Some(history) => history,
            None => self.read_history().await?.into(),
        };
        Ok(self.history.insert(history).clone())
    }

    async fn read_history(&mut self) -> api::Result<History> {
        let (revision, root) = (self.revision, Bytes::from(self.root.clone()));
        let compact_revision = usage::compact_revision(&mut self.origin, revision).await?;
        let (key, range_end) = prefix_range(&root);
        let mut deletions = BTreeMap::<_, Vec<_>>::new();
        let mut record = |key: &[u8], at: i64| {
            if at <= revision && key.starts_with(&root) {
                deletions.entry(Bytes::copy_from_slice(key)).or_default().push(at);
            }
        };
        let start_revision = compact_revision + 1;
        match &mut self.origin {
            Origin::Backup(catalog) => {
                let all = catalog.deletions(&key, &range_end, start_revision);
                all.into_iter().for_each(|(at, key)| record(key, at));
            }
            Origin::Cluster(Reader { client, .. }) if client.host.connects_to_backup() => {
                let filters = vec![FilterType::NoPut.into()];
                let watch = WatchCreateRequest {
                    key,
                    range_end,
                    start_revision,
                    filters,
                    fragment: true,
                    ..<_>::default()
                };
                let mut stream =
                    client.cluster().open::<methods::Watch>(WatchRequest::Create(watch));
                let events = stream.next().await.ok_or(Error::Canceled)??.events;
                events.iter().for_each(|Event { kv, .. }| record(&kv.key, kv.mod_revision));
            }
            Origin::Cluster(reader) => {
                reader.progress = Some(Progress::new(reader.client.host, "reading the history"));
                let visit = |event: &Event| {
                    if event.kind() == EventType::Delete {
                        record(&event.kv.key, event.kv.mod_revision);
                    }
                };
                let read = usage::replay(reader, compact_revision.max(1), revision, visit).await;
                reader.progress = None;
                read?;
            }
        }
        Ok(History { compact_revision, deletions })
    }
}

/// The request for the first key from `key` on that is below `root`.
fn first_key(key: Bytes, root: &str, revision: i64) -> RangeRequest {
    let range_end = prefix_end(root.as_bytes());
    RangeRequest { key, range_end, revision, limit: 1, keys_only: true, ..<_>::default() }
}
