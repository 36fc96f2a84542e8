//! Reads a backup of Kvorum or etcd. The file is a bbolt database: a B+tree of pages for each
//! *bucket* (a named table).

mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::history::{GrantedLease, HistoryPartResponse, HistoryRow, StoredAuth};
use api::maintenance::AlarmMember;
use api::{Bytes, Message};
use thiserror::Error;

pub(crate) use self::tree::Branches;
use crate::pages::{
    BRANCH, BUCKET, ELEMENT, HEADER, LEAF, META_BYTES, Meta, newest_meta, u16_at, u32_at, u64_at,
};
use crate::source::{ReadAhead, Source};
use crate::{
    ALARM, AUTH, AUTH_ENABLED, AUTH_REVISION, KEY, LEASE, MEMBERS, META, REMOVED_MEMBERS, ROLES,
    SCHEDULED_COMPACTION, USERS,
};

/// Why a file cannot be read as a backup.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Invalid {
    /// The file is not a backup.
    #[error("this is not a backup of etcd; `etcdctl snapshot save FILE` writes one")]
    Foreign,
    /// The file is compressed or packed with this program.
    #[error("this is not a backup of etcd, but a file of {0}: unpack it first")]
    Packed(&'static str),
    /// The file is the database of a member of Kvorum.
    #[error(
        "this is the database of a member of Kvorum: `kvorum ctl snapshot salvage DATABASE FILE` \
         makes a backup of it"
    )]
    Store,
    /// A page is damaged.
    #[error("the backup is damaged: page {0} cannot be read")]
    Page(u64),
    /// A page has more bytes than a restore reads at once.
    #[error(
        "page {0} of the backup has more than {max} MiB of keys and values, which is the limit: \
         delete the largest values, compact, and save the backup again",
        max = MAX_PAGE_BYTES >> 20
    )]
    LargePage(u64),
    /// Two pages share bytes.
    #[error("the backup is damaged: two of its pages overlap")]
    Overlap,
    /// The file ends before its last page.
    #[error("the backup is damaged: the file is cut off")]
    CutOff,
    /// The file was changed after it was written.
    #[error("the backup is damaged: its SHA-256 checksum does not match")]
    Changed,
    /// The change at this revision is damaged.
    #[error("the backup is damaged: the change at revision {0} cannot be read")]
    Row(i64),
    /// The system has failed to read the file.
    #[error("the backup cannot be read: {0}")]
    Unreadable(String),
}

pub(crate) type Result<T> = std::result::Result<T, Invalid>;

/// The maximum depth of a tree. Valid files stay far below it; it stops cycles in damaged files.
const MAX_DEPTH: usize = 32;
/// The maximum number of buckets. etcd has about a dozen.
const MAX_BUCKETS: usize = 256;
/// The maximum size of a page with its overflow pages. A leaf holds up to four large values.
const MAX_PAGE_BYTES: u64 = 256 * 1024 * 1024;

/// The first bytes of the formats in which backups are often kept.
const PACKED: [(&[u8], &str); 5] = [
    (b"\x1f\x8b", "gzip"),
    (b"\x28\xb5\x2f\xfd", "zstd"),
    (b"\xfd7zXZ", "xz"),
    (b"BZh", "bzip2"),
    (b"PK\x03\x04", "zip"),
];

/// The bytes by which a store file of Kvorum is known, and their offsets in the two copies of its
/// header.
const STORE_MAGIC: (&[u8], [u64; 2]) = (b"KVRMSTO\n", [4096, 12_288]);

/// The data of a database other than its rows.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The compact revision, or 0.
    pub compact_revision: i64,
    /// All leases.
    pub leases: Vec<GrantedLease>,
    /// Users and roles.
    pub auth: StoredAuth,
}

impl Metadata {
    /// A part of the history that has this data, and no rows.
    #[must_use]
    pub fn into_part(self) -> HistoryPartResponse {
        let Self { compact_revision, leases, auth } = self;
        HistoryPartResponse { compact_revision, leases, auth: Some(auth), ..<_>::default() }
    }
}

/// An opened backup.
pub struct Import {
    pub(crate) source: Arc<dyn Source>,
    page_size: usize,
    pages: u64,
    buckets: BTreeMap<Bytes, Bucket>,
}

#[derive(Clone)]
pub(crate) enum Bucket {
    Root(u64),
    /// The page of a small bucket, which is stored inside its parent's page.
    Inline(Bytes),
}

impl Import {
    /// Opens a backup, or a database from a data directory, which has no hash at its end.
    ///
    /// # Errors
    /// Fails if the file is not an etcd database.
    pub fn open(source: Arc<dyn Source>) -> Result<Self> {
        let read = |offset| ReadAhead::new(source.clone()).read(offset, META_BYTES);
        // Tell a file that cannot be read from one that is not a backup.
        let first = read(0)?.unwrap_or_default();
        let packed = PACKED.iter().find(|(magic, _)| first.starts_with(magic));
        let (magic, offsets) = STORE_MAGIC;
        let has_magic = |at| read(at).ok().flatten().is_some_and(|bytes| bytes.starts_with(magic));
        let foreign = || match packed {
            Some((_, program)) => Invalid::Packed(program),
            None if offsets.into_iter().any(has_magic) => Invalid::Store,
            None => Invalid::Foreign,
        };
        let meta = newest_meta(|offset| read(offset).ok()?);
        let Meta { page_size, root, pages, .. } = meta.ok_or_else(foreign)?;
        let mut import = Self { source, page_size, pages, buckets: BTreeMap::new() };
        for item in import.pairs(Some(&Bucket::Root(root))) {
            match item.map_err(|error| if import.is_cut_off() { Invalid::CutOff } else { error })? {
                Item::Bucket(name, bucket) if import.buckets.len() < MAX_BUCKETS => {
                    import.buckets.insert(name, bucket)
                }
                Item::Bucket(..) | Item::Pair(..) => return Err(Invalid::Foreign),
            };
        }
        if import.buckets.contains_key(KEY.as_bytes()) { Ok(import) } else { Err(Invalid::Foreign) }
    }

    /// The length of the file.
    #[must_use]
    pub fn file_size(&self) -> u64 {
        self.source.size()
    }

    /// Whether the file ends before the last page of its database.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.source.size() < self.size()
    }

    /// The compact revision, leases, users and roles.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn metadata(&self) -> Result<Metadata> {
        let (compact_revision, leases) = (self.compact_revision()?, self.messages(LEASE)?);
        Ok(Metadata { compact_revision, leases, auth: self.auth()? })
    }

    pub(crate) fn stored_rows(&self) -> impl Iterator<Item = Result<HistoryRow>> {
        self.key_values(KEY).map(|pair| pair.map(|(key, value)| HistoryRow { key, value }))
    }

    /// All users and roles.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn auth(&self) -> Result<StoredAuth> {
        let revision =
            self.value(AUTH, AUTH_REVISION)?.and_then(|value| value.first_chunk().copied());
        Ok(StoredAuth {
            enabled: self.value(AUTH, AUTH_ENABLED)?.is_some_and(|value| *value == [1]),
            revision: revision.map_or(1, u64::from_be_bytes),
            users: self.messages(USERS)?,
            roles: self.messages(ROLES)?,
            is_from_replica: false,
        })
    }

    /// All alarms.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn alarms(&self) -> Result<Vec<AlarmMember>> {
        let alarm = |(key, _): (Bytes, Bytes)| AlarmMember::decode(key).or(Err(Invalid::Foreign));
        self.key_values(ALARM).map(|pair| alarm(pair?)).collect()
    }

    /// The ids of the current and the removed members of the backed-up cluster.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn member_ids(&self) -> Result<BTreeSet<u64>> {
        let id = |hex: &[u8]| u64::from_str_radix(str::from_utf8(hex).ok()?, 16).ok();
        let rows = self.key_values(MEMBERS).chain(self.key_values(REMOVED_MEMBERS));
        rows.map(|row| id(&row?.0).ok_or(Invalid::Foreign)).collect()
    }

    fn messages<M: Message + Default>(&self, bucket: &str) -> Result<Vec<M>> {
        self.key_values(bucket).map(|pair| M::decode(pair?.1).or(Err(Invalid::Foreign))).collect()
    }

    /// The keys and values of a bucket. A nested bucket is an error: etcd has none.
    fn key_values(&self, bucket: &str) -> impl Iterator<Item = Result<(Bytes, Bytes)>> + use<> {
        self.bucket(bucket.as_bytes()).map(|item| match item? {
            Item::Pair(key, value) => Ok((key, value)),
            Item::Bucket(..) => Err(Invalid::Foreign),
        })
    }

    /// Whether a member has served clients from this database. A freshly restored database has
    /// applied only one entry per member, so any higher applied index shows that it was used.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn has_served(&self) -> Result<bool> {
        let members = self.bucket(MEMBERS.as_bytes()).count() as u64;
        Ok(self.applied()?.0 > members)
    }

    /// Index and term of the last log entry whose changes are in the database. The term is 0 before
    /// etcd 3.5.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn applied(&self) -> Result<(u64, u64)> {
        let number = |name| {
            let value = self.value(META, name)?;
            let number = value.and_then(|value| value.first_chunk().copied());
            Ok(number.map_or(0, u64::from_be_bytes))
        };
        Ok((number(b"consistent_index")?, number(b"term")?))
    }

    /// The compact revision, or 0.
    pub(crate) fn compact_revision(&self) -> Result<i64> {
        let Some(value) = self.value(META, SCHEDULED_COMPACTION.as_bytes())? else { return Ok(0) };
        Ok(i64::from_be_bytes(*value.first_chunk().ok_or(Invalid::Foreign)?))
    }

    pub(crate) fn value(&self, bucket: &str, name: &[u8]) -> Result<Option<Bytes>> {
        for item in self.bucket(bucket.as_bytes()) {
            if let Item::Pair(key, value) = item?
                && *key == *name
            {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    /// The size of the database, without the hash at its end.
    pub(crate) fn size(&self) -> u64 {
        self.pages.saturating_mul(self.page_size as u64)
    }

    /// The names of all buckets, in the order of the file.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Bytes> {
        self.buckets.keys()
    }

    pub(crate) fn bucket(&self, name: &[u8]) -> Pairs {
        self.pairs(self.buckets.get(name))
    }

    fn pairs(&self, bucket: Option<&Bucket>) -> Pairs {
        let mut pairs = Pairs {
            file: ReadAhead::new(self.source.clone()),
            page_size: self.page_size,
            unread: self.source.size(),
            stack: Vec::new(),
            failed: None,
        };
        let root = match bucket {
            None => Ok(None),
            Some(Bucket::Root(id)) => pairs.page(*id).map(Some),
            Some(Bucket::Inline(page)) => PageCursor::new(0, page.clone()).map(Some),
        };
        match root {
            Ok(root) => pairs.stack.extend(root),
            Err(error) => pairs.failed = Some(error),
        }
        pairs
    }
}

pub(crate) enum Item {
    Pair(Bytes, Bytes),
    Bucket(Bytes, Bucket),
}

/// An iterator over the items of a bucket, in key order.
pub(crate) struct Pairs {
    file: ReadAhead,
    page_size: usize,
    /// The size of the file, less the pages that were entered. In a damaged file many branches may
    /// lead to one page, and this ends the walk.
    unread: u64,
    /// The path from the root page to the next item.
    stack: Vec<PageCursor>,
    failed: Option<Invalid>,
}

struct PageCursor {
    id: u64,
    page: Bytes,
    is_branch: bool,
    count: usize,
    next: usize,
    /// The size of the page, less the keys and values that were read. In a damaged page they may
    /// overlap, and would add up to much more than the file.
    unread: usize,
}

impl PageCursor {
    fn new(id: u64, page: Bytes) -> Result<Self> {
        let read = || Some((u16_at(&page, 8)?, u16_at(&page, 10)?));
        let (flags, count) = read().ok_or(Invalid::Page(id))?;
        let is_branch = match flags {
            BRANCH => true,
            LEAF => false,
            _ => return Err(Invalid::Page(id)),
        };
        Ok(Self { id, unread: page.len(), page, is_branch, count: usize::from(count), next: 0 })
    }

    /// Reads the next element: `Ok` with a child's page id in a branch, `Err` with an item in a
    /// leaf, or `None` if the page is damaged.
    fn step(&mut self) -> Option<std::result::Result<u64, Item>> {
        let offset = HEADER + ELEMENT * self.next;
        self.next += 1;
        if self.is_branch {
            return u64_at(&self.page, offset + 8).map(Ok);
        }
        let number = |i: usize| u32_at(&self.page, offset + 4 * i).map(|number| number as usize);
        let (flags, key, value) = (number(0)?, number(2)?, number(3)?);
        let begin = offset.checked_add(number(1)?)?;
        let middle = begin.checked_add(key)?;
        let end = middle.checked_add(value)?;
        if end > self.page.len() {
            return None;
        }
        self.unread = self.unread.checked_sub(end - begin)?;
        let (key, value) = (self.page.slice(begin..middle), self.page.slice(middle..end));
        if flags as u32 & BUCKET == 0 {
            return Some(Err(Item::Pair(key, value)));
        }
        let bucket = match u64_at(&value, 0)? {
            0 => Bucket::Inline(value.slice(16.min(value.len())..)),
            root => Bucket::Root(root),
        };
        Some(Err(Item::Bucket(key, bucket)))
    }
}

impl Pairs {
    pub(crate) fn unread(&self) -> u64 {
        self.unread
    }

    fn page(&mut self, id: u64) -> Result<PageCursor> {
        let damaged = || Invalid::Page(id);
        let offset = id.checked_mul(self.page_size as u64).ok_or_else(damaged)?;
        let first = self.file.read(offset, self.page_size)?.ok_or_else(damaged)?;
        let overflow = u32_at(&first, 12).ok_or_else(damaged)?;
        let length = self.page_size as u64 * (u64::from(overflow) + 1);
        self.unread = self.unread.checked_sub(length).ok_or_else(damaged)?;
        if length > MAX_PAGE_BYTES {
            return Err(Invalid::LargePage(id));
        }
        let page = match overflow {
            0 => first,
            _ => self.file.read(offset, length as usize)?.ok_or_else(damaged)?,
        };
        PageCursor::new(id, page)
    }

    fn advance(&mut self) -> Result<Option<Item>> {
        while let Some(cursor) = self.stack.last_mut() {
            if cursor.next == cursor.count {
                self.stack.pop();
                continue;
            }
            let id = cursor.id;
            match cursor.step().ok_or(Invalid::Page(id))? {
                Err(item) => return Ok(Some(item)),
                Ok(_) if self.stack.len() == MAX_DEPTH => return Err(Invalid::Page(id)),
                Ok(child) => {
                    let child = self.page(child)?;
                    self.stack.push(child);
                }
            }
        }
        Ok(None)
    }
}

impl Iterator for Pairs {
    type Item = Result<Item>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(error) = self.failed.take() {
            return Some(Err(error));
        }
        let item = self.advance().transpose();
        if matches!(item, Some(Err(_))) {
            self.stack.clear();
        }
        item
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::{PAGE, Pages, Tree};

    /// A database whose bucket `key` has these pages, from page 2 on, and `others` more buckets.
    /// Each page is given as its flags, and the two halves of the element that it has 200 times.
    fn database(tree: &[(u16, [u64; 2])], others: usize) -> Result<Import> {
        let with_root = |root| {
            let mut pages = Pages::default();
            pages.write_meta(root);
            pages.write_meta(root);
            for (flags, element) in tree {
                let element = element.map(u64::to_le_bytes).concat();
                let header = [&[0; 8][..], &flags.to_le_bytes(), &[200, 0, 0, 0, 0, 0]].concat();
                pages.out.extend([header, element.repeat(200)].concat());
                pages.next += 1;
                pages.out.resize(pages.next as usize * PAGE, 0);
            }
            let mut buckets = Tree::default();
            for name in (0..others).map(|number| format!("{number:03}")).chain([KEY.into()]) {
                buckets.add_bucket(&mut pages, &name, 2);
            }
            (buckets.finish(&mut pages), pages.out)
        };
        Import::open(Arc::new(Bytes::from(with_root(with_root(0).0).1)))
    }

    fn count_rows(tree: &[(u16, [u64; 2])]) -> Result<usize> {
        database(tree, 0)?.stored_rows().try_fold(0, |count, row| row.map(|_| count + 1))
    }

    #[test]
    fn a_file_yields_no_more_than_it_holds() {
        let empty_pairs = (LEAF, [0, 0]);
        assert_eq!(count_rows(&[empty_pairs]), Ok(200));
        let to_one_page = [(BRANCH, [0, 3]), (BRANCH, [0, 4]), empty_pairs];
        assert_eq!(count_rows(&to_one_page), Err(Invalid::Page(4)));
        let overlapping_values = (LEAF, [0, 800 << 32]);
        assert_eq!(count_rows(&[overlapping_values]), Err(Invalid::Page(2)));
    }

    /// A large file whose pages are leaves of this many bytes. They fail to be read as a whole.
    struct LargeLeaves(u64);

    impl Source for LargeLeaves {
        fn size(&self) -> u64 {
            2 * MAX_PAGE_BYTES
        }

        fn read(&self, _: u64, count: usize) -> std::result::Result<Bytes, String> {
            if count as u64 >= self.0 {
                return Err("accepted".into());
            }
            let (mut page, overflow) = (vec![0; count], self.0 as u32 / PAGE as u32 - 1);
            page[12..16].copy_from_slice(&overflow.to_le_bytes());
            Ok(page.into())
        }
    }

    #[test]
    fn the_size_of_a_page_is_limited() {
        let read = |bytes| {
            let (source, buckets) = (Arc::new(LargeLeaves(bytes)), BTreeMap::new());
            let import = Import { source, page_size: PAGE, pages: 0, buckets };
            import.pairs(Some(&Bucket::Root(0))).find_map(Result::err)
        };
        assert_eq!(read(MAX_PAGE_BYTES), Some(Invalid::Unreadable("accepted".into())));
        assert_eq!(read(MAX_PAGE_BYTES + PAGE as u64), Some(Invalid::LargePage(0)));
    }

    #[test]
    fn a_compressed_file_is_named() {
        let file = Bytes::from([&b"\x1f\x8b"[..], &[8; 100]].concat());
        assert_eq!(Import::open(Arc::new(file)).err(), Some(Invalid::Packed("gzip")));
    }

    #[test]
    fn the_number_of_buckets_is_limited() {
        let open = |others| database(&[(LEAF, [0, 0])], others).map(drop);
        assert_eq!((open(MAX_BUCKETS - 1), open(MAX_BUCKETS)), (Ok(()), Err(Invalid::Foreign)));
    }
}
