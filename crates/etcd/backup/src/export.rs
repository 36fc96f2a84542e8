//! Streams a backup file from a member's history.

use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, NEW_BACKUP, StoredAuth};
use api::{ETCD_CLUSTER_VERSION, Error, Message, Result};

use crate::hash::FileHash;
use crate::pages::{PAGE, Pages, Tree};
use crate::{
    ALARM, AUTH, AUTH_ENABLED, AUTH_REVISION, KEY, LEASE, MEMBERS, META, ROLES,
    SCHEDULED_COMPACTION, USERS,
};

/// A backup in progress. The file's first page contains the id of its last page. That id is derived
/// from the size of the history, and unused pages make up the difference. A member of an earlier
/// release tells no size, so its history is read in two passes, of which the first counts the
/// pages.
///
/// ```text
///  while let Some(request) = export.next() {
///      let part = call(request)?;
///      send(export.take(part)?);
///  }
/// ```
pub struct Export {
    next: Option<HistoryPartRequest>,
    /// The member's id of the backup; 0 if it has given none.
    id: u64,
    revision: i64,
    leases: Vec<GrantedLease>,
    auth: StoredAuth,
    /// The id of the last page, which is the root; `None` during the first pass.
    root_page: Option<u64>,
    file: File,
    /// The contents of the root page, once all rows and buckets are written.
    root: Option<Tree>,
    hash: FileHash,
}

struct File {
    pages: Pages,
    keys: Tree,
}

impl Default for Export {
    fn default() -> Self {
        Self::new()
    }
}

impl Export {
    /// Begins a backup of the newest revision.
    #[must_use]
    pub fn new() -> Self {
        Self {
            next: Some(HistoryPartRequest { backup: NEW_BACKUP, ..<_>::default() }),
            id: 0,
            revision: 0,
            leases: Vec::new(),
            auth: StoredAuth::default(),
            root_page: None,
            file: File::new(0, Tree::default()),
            root: None,
            hash: FileHash::default(),
        }
    }

    /// The next request to a member; `None` once the backup is complete.
    #[must_use]
    pub fn next(&self) -> Option<HistoryPartRequest> {
        self.next
    }

    /// A request for no rows. It tells the member that the backup goes on, or with `ends` that it
    /// is abandoned. `None` if the member keeps nothing for it.
    #[must_use]
    pub fn notice(&self, ends: bool) -> Option<HistoryPartRequest> {
        let next = self.next.filter(|_| self.id != 0)?;
        Some(HistoryPartRequest { main: i64::MAX, is_last_pass: ends, ..next })
    }

    /// The length of the file; `None` during the first pass.
    #[must_use]
    pub fn length(&self) -> Option<u64> {
        self.root_page.map(|root_page| (root_page + 1) * PAGE as u64 + HASH_BYTES)
    }

    /// Adds the member's response, and returns the next bytes of the file.
    ///
    /// # Errors
    /// Fails if the history is larger than its size, or has grown since the first pass.
    pub fn take(&mut self, part: HistoryPartResponse) -> Result<Vec<u8>> {
        if self.revision == 0 {
            (self.id, self.revision) = (part.backup, part.header.revision);
            self.leases = part.leases;
            self.auth = part.auth.unwrap_or_default();
            if let Some(size) = part.size {
                // A file without rows has all other buckets, and one leaf for the rows.
                let mut empty = File::new(0, Tree::default());
                empty.write_buckets(1, &self.leases, &self.auth);
                self.begin_file(empty.pages.next - 1 + Tree::max_wide_pages(size), Tree::wide());
            }
        }
        if self.root.is_some() {
            return Ok(self.pad());
        }
        for row in &part.rows {
            self.file.keys.add(&mut self.file.pages, &row.key, &row.value);
        }
        // The member forgets the backup after the last part of a second pass.
        let has_ended = self.next.is_some_and(|request| request.is_last_pass);
        self.next = part.next;
        if part.next.is_none() {
            let root = self.file.write_buckets(part.compact_revision, &self.leases, &self.auth);
            if self.root_page.is_none() {
                self.begin_file(self.file.pages.next, Tree::default());
                self.next = Some(HistoryPartRequest { is_last_pass: true, ..self.request() });
                return Ok(Vec::new());
            }
            self.root = Some(root);
        }
        if self.root_page.is_some_and(|root_page| self.file.pages.next > root_page) {
            let reason = "the member's history changed below the backup's revision";
            return Err(Error::Damaged(reason.into()));
        }
        if self.root.is_some() {
            if has_ended || self.id == 0 {
                return Ok(self.finish());
            }
            self.request_padding();
        }
        Ok(self.drain_output())
    }

    fn begin_file(&mut self, root_page: u64, keys: Tree) {
        (self.root_page, self.file) = (Some(root_page), File::new(root_page, keys));
    }

    fn request(&self) -> HistoryPartRequest {
        HistoryPartRequest { revision: self.revision, backup: self.id, ..<_>::default() }
    }

    /// The unused pages that have to be written before the root.
    fn missing_pages(&self) -> u64 {
        self.root_page.unwrap_or_default().saturating_sub(self.file.pages.next)
    }

    /// Unused pages are written in parts, too, each after a request for no rows. The last of these
    /// requests ends the backup in the member.
    fn request_padding(&mut self) {
        let is_last_pass = self.missing_pages() <= PADDING_PAGES;
        self.next = Some(HistoryPartRequest { main: i64::MAX, is_last_pass, ..self.request() });
    }

    fn pad(&mut self) -> Vec<u8> {
        if self.missing_pages() <= PADDING_PAGES {
            return self.finish();
        }
        self.file.pages.skip_to(self.file.pages.next + PADDING_PAGES);
        self.request_padding();
        self.drain_output()
    }

    /// Returns the last bytes of the file, which end with the root page and the hash.
    fn finish(&mut self) -> Vec<u8> {
        self.next = None;
        self.file.pages.skip_to(self.root_page.unwrap_or_default());
        self.root.take().unwrap_or_default().finish(&mut self.file.pages);
        let mut bytes = std::mem::take(&mut self.file.pages.out);
        self.hash.update(&bytes);
        bytes.extend(std::mem::take(&mut self.hash).finish());
        bytes
    }

    fn drain_output(&mut self) -> Vec<u8> {
        let out = &mut self.file.pages.out;
        if self.root_page.is_none() {
            out.clear();
            return Vec::new();
        }
        self.hash.update(out);
        // The next part has about the same size.
        let is_last = self.root.is_some();
        let next = Vec::with_capacity(if is_last { 0 } else { out.len() + out.len() / 8 });
        std::mem::replace(out, next)
    }
}

/// The length of the SHA-256 at the end of the file.
pub(crate) const HASH_BYTES: u64 = 32;

/// The most unused pages in one part of the file.
const PADDING_PAGES: u64 = 256;

/// The usual bytes of a lease in the file, and of the buckets after the leases.
const LEASE_BYTES: usize = 50;
const REST_BYTES: usize = 64 * 1024;

impl File {
    /// With the root page 0, the file only finds out its size.
    fn new(root_page: u64, keys: Tree) -> Self {
        let mut pages = Pages { only_counts: root_page == 0, ..Pages::default() };
        pages.write_meta(root_page);
        pages.write_meta(root_page);
        Self { pages, keys }
    }

    /// Writes the rest of the rows and all other buckets. Returns the contents of the root page.
    fn write_buckets(
        &mut self,
        compact_revision: i64,
        leases: &[GrantedLease],
        stored: &StoredAuth,
    ) -> Tree {
        let pages = &mut self.pages;
        let keys = std::mem::take(&mut self.keys).finish(pages);
        if !pages.only_counts {
            // A buffer that doubles would take up to three times the memory.
            pages.out.reserve_exact(leases.len() * LEASE_BYTES + REST_BYTES);
        }
        let lease = write_bucket(pages, leases, |lease| lease.id.to_be_bytes());
        let mut meta = Tree::default();
        // Write 0: etcd replaces this value and the term when it restores a backup.
        meta.add(pages, b"consistent_index", &[0; 8]);
        if compact_revision > 0 {
            // Mark the compaction as scheduled but not finished, so that etcd repeats it at
            // startup: the backup may still contain compacted rows.
            let revision = [&compact_revision.to_be_bytes()[..], b"_", &[0; 8]].concat();
            meta.add(pages, SCHEDULED_COMPACTION.as_bytes(), &revision);
        }
        meta.add(pages, b"storageVersion", ETCD_CLUSTER_VERSION.as_bytes());
        meta.add(pages, b"term", &[0; 8]);
        let meta = meta.finish(pages);
        // Leave out `clusterVersion`: etcd 3.6 panics on a newer version, and the restored cluster
        // sets its own.
        let cluster = Tree::default().finish(pages);
        let mut auth = Tree::default();
        auth.add(pages, AUTH_ENABLED, &[u8::from(stored.enabled)]);
        auth.add(pages, AUTH_REVISION, &stored.revision.max(1).to_be_bytes());
        let auth = auth.finish(pages);
        let users = write_bucket(pages, &stored.users, |user| user.name.as_bytes());
        let roles = write_bucket(pages, &stored.roles, |role| role.name.as_bytes());
        let [alarm, members, removed] = [(); 3].map(|()| Tree::default().finish(pages));

        let mut root = Tree::default();
        for (name, bucket) in [
            (ALARM, alarm),
            (AUTH, auth),
            (ROLES, roles),
            (USERS, users),
            ("cluster", cluster),
            (KEY, keys),
            (LEASE, lease),
            (MEMBERS, members),
            ("members_removed", removed),
            (META, meta),
        ] {
            root.add_bucket(pages, name, bucket);
        }
        root
    }
}

/// Writes a bucket of messages, and returns the id of its root. bbolt sorts by the bytes of the
/// keys, so a negative lease id comes after all positive ones.
fn write_bucket<'a, M: Message, K: AsRef<[u8]>>(
    pages: &mut Pages,
    messages: &'a [M],
    key: impl Fn(&'a M) -> K,
) -> u64 {
    let mut sorted: Vec<&M> = messages.iter().collect();
    sorted.sort_unstable_by(|a, b| key(a).as_ref().cmp(key(b).as_ref()));
    let mut tree = Tree::default();
    for message in sorted {
        tree.add(pages, key(message).as_ref(), &message.encode_to_vec());
    }
    tree.finish(pages)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::Bytes;
    use api::auth::{Role, User};
    use api::history::{HistoryRow, HistorySize};

    use super::*;
    use crate::import::Item;
    use crate::{Import, Metadata};

    const ROWS: i64 = 3000;
    const SIZE: HistorySize = HistorySize { rows: ROWS as u64, bytes: ROWS as u64 * 1017 };

    fn row(main: i64) -> HistoryRow {
        let key = [&main.to_be_bytes()[..], b"_", &[0; 8]].concat().into();
        HistoryRow { key, value: vec![main as u8; 1000].into() }
    }

    /// Backs up a member that tells this size. Returns the parts of the file, and the rows read.
    fn export(backup: u64, size: Option<HistorySize>) -> Result<(Vec<Vec<u8>>, usize)> {
        let mut export = Export::new();
        let mut parts = vec![];
        let mut read = 0;
        let mut has_ended = false;
        while let Some(request) = export.next() {
            assert!(!has_ended, "the member has forgotten the backup");
            let end = request.main.saturating_add(500).min(ROWS);
            let rows: Vec<_> = (request.main..end).map(row).collect();
            let next = (end < ROWS).then_some(HistoryPartRequest { main: end, ..request });
            (read, has_ended) = (read + rows.len(), request.is_last_pass && next.is_none());
            let mut part = HistoryPartResponse { rows, next, backup, size, ..<_>::default() };
            part.header.revision = ROWS;
            parts.push(export.take(part)?);
        }
        assert!(has_ended);
        let file = Bytes::from(parts.concat());
        assert_eq!(Some(file.len() as u64), export.length());
        let rows = Import::open(Arc::new(file)).unwrap().parts(true).flat_map(|rows| rows.unwrap());
        assert!(rows.eq((0..ROWS).map(row)));
        Ok((parts, read))
    }

    #[test]
    fn a_history_of_known_size_is_read_once_and_any_other_twice() {
        assert_eq!(export(7, Some(SIZE)).unwrap().1, ROWS as usize);
        for backup in [0, 7] {
            assert_eq!(export(backup, None).unwrap().1, 2 * ROWS as usize);
        }
    }

    #[test]
    fn unused_pages_come_in_parts() {
        let (parts, _) = export(7, Some(HistorySize { bytes: 3 * SIZE.bytes, ..SIZE })).unwrap();
        assert!(parts.iter().all(|part| part.len() < (PADDING_PAGES as usize + 2) * PAGE));
    }

    #[test]
    fn a_history_beyond_its_size_fails_the_backup() {
        let failed = export(7, Some(HistorySize { bytes: SIZE.bytes * 9 / 10, ..SIZE }));
        assert!(matches!(failed, Err(Error::Damaged(_))));
    }

    #[test]
    fn the_keys_of_all_buckets_are_in_the_order_of_their_bytes() {
        let leases = [i64::MIN, -5, 7, i64::MAX].map(|id| GrantedLease::new(id, 60)).into();
        let names = ["é", "b", "B", "a"];
        let users = names.map(|name| User { name: name.into(), ..<_>::default() }).into();
        let roles = names.map(|name| Role { name: name.into(), ..<_>::default() }).into();
        let auth = StoredAuth { users, roles, ..<_>::default() };
        let mut file = Vec::new();
        let append = |bytes: &[u8]| {
            file.extend_from_slice(bytes);
            Ok(())
        };
        let metadata = Metadata { compact_revision: 3, leases, auth };
        crate::write(&metadata, std::iter::empty, append).unwrap();
        let import = Import::open(Arc::new(Bytes::from(file))).unwrap();
        for name in import.names() {
            let keys = import.bucket(name).map(|item| match item.unwrap() {
                Item::Pair(key, _) | Item::Bucket(key, _) => key,
            });
            assert!(keys.is_sorted_by(|a, b| a < b), "{name:?}");
        }
        let ids: Vec<_> = import.metadata().unwrap().leases.iter().map(|lease| lease.id).collect();
        assert_eq!(ids, [7, i64::MAX, i64::MIN, -5]);
    }
}
