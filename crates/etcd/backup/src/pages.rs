//! Writes the pages of a bbolt database, and reads its meta pages.
//!
//! ```text
//!  page      id u64 │ flags u16 │ count u16 │ overflow u32 │ elements │ keys and values
//!  leaf      flags u32 │ position u32 │ key bytes u32 │ value bytes u32      a pair, or a bucket
//!  branch    position u32 │ key bytes u32 │ page id u64                      a child
//!  meta      magic u32 │ version u32 │ page bytes u32 │ flags u32 │ root page u64 │ sequence u64
//!            │ freelist u64 │ pages u64 │ transaction u64 │ FNV-1a of all that u64
//! ```
//!
//! All numbers are little endian. A position is relative to the beginning of its element. A page
//! may continue in `overflow` further pages. Pages 0 and 1 are both meta pages; the page with the
//! higher transaction id is current.
//!
//! bbolt uses the page size of the operating system: 4 KiB on most processors, 16 or 64 KiB on some
//! ARM and POWER systems. This crate writes 4 KiB pages, which bbolt can read everywhere.

use std::ops::Range;

use api::history::HistorySize;

/// The size of pages in the files that are written here.
pub(crate) const PAGE: usize = 4096;
/// The page sizes that bbolt accepts.
const PAGE_SIZES: std::ops::RangeInclusive<usize> = 1 << 10..=1 << 25;
/// Bytes of a page's header, and of each of its elements.
pub(crate) const HEADER: usize = 16;
pub(crate) const ELEMENT: usize = 16;
/// The page flags, which give a page's type.
pub(crate) const BRANCH: u16 = 0x01;
pub(crate) const LEAF: u16 = 0x02;
const IS_META: u16 = 0x04;
/// The element flag for a bucket. The element's value is the bucket's root page id and bbolt's
/// sequence counter.
pub(crate) const BUCKET: u32 = 0x01;

const MAGIC: u32 = 0xed0c_daed;
const FORMAT: u32 = 2;
/// Marks a file without a freelist. bbolt then rebuilds the freelist before it writes.
const NO_FREELIST: u64 = u64::MAX;
/// The position of the checksum in a meta page, after the header.
const CHECKSUM: usize = 56;
/// The bytes of a meta page that are used.
pub(crate) const META_BYTES: usize = HEADER + CHECKSUM + 8;
/// The number of children of a full branch; the last one of a level may have one more. With
/// revision keys of 17 or 18 bytes, a branch then fits into one page.
const FANOUT: usize = 100;

/// The size from which a leaf of a [wide](Tree::wide) tree is complete.
const WIDE_LEAF_BYTES: usize = 16 * PAGE;

/// A page that is being filled.
#[derive(Default)]
struct Page {
    elements: Vec<Element>,
    data: Vec<u8>,
}

struct Element {
    flags: u32,
    /// The position of the key in `data`. The value follows it.
    key: Range<usize>,
    /// The page id of the child, in an element of a branch.
    child: u64,
}

impl Page {
    fn push(&mut self, flags: u32, key: &[u8], value: &[u8], child: u64) {
        let begin = self.data.len();
        self.data.extend(key);
        self.elements.push(Element { flags, key: begin..self.data.len(), child });
        self.data.extend(value);
    }

    fn bytes(&self) -> usize {
        HEADER + ELEMENT * self.elements.len() + self.data.len()
    }

    fn first_key(&self) -> Vec<u8> {
        self.elements.first().map_or_else(Vec::new, |first| self.data[first.key.clone()].to_vec())
    }
}

/// Writes consecutive pages to a buffer.
#[derive(Default)]
pub(crate) struct Pages {
    /// The id of the next page.
    pub(crate) next: u64,
    /// The bytes of pages that the caller has not taken yet.
    pub(crate) out: Vec<u8>,
    /// Whether the pages of trees are only counted, and not kept.
    pub(crate) only_counts: bool,
}

impl Pages {
    /// Writes a page, and returns its id.
    fn write(&mut self, flags: u16, page: &Page) -> u64 {
        let (id, pages) = (self.next, page.bytes().div_ceil(PAGE));
        let begin = self.out.len();
        self.header(flags, page.elements.len(), pages - 1);
        for (i, element) in page.elements.iter().enumerate() {
            let to_data = ELEMENT * (page.elements.len() - i);
            let position = (to_data + element.key.start) as u32;
            let key = element.key.len() as u32;
            if flags == BRANCH {
                self.out.extend(position.to_le_bytes());
                self.out.extend(key.to_le_bytes());
                self.out.extend(element.child.to_le_bytes());
            } else {
                let next = page.elements.get(i + 1).map_or(page.data.len(), |next| next.key.start);
                let value = (next - element.key.end) as u32;
                for number in [element.flags, position, key, value] {
                    self.out.extend(number.to_le_bytes());
                }
            }
        }
        self.out.extend(&page.data);
        self.out.resize(if self.only_counts { begin } else { begin + pages * PAGE }, 0);
        self.next += pages as u64;
        id
    }

    fn header(&mut self, flags: u16, count: usize, overflow: usize) {
        self.out.extend(self.next.to_le_bytes());
        self.out.extend(flags.to_le_bytes());
        self.out.extend((count as u16).to_le_bytes());
        self.out.extend((overflow as u32).to_le_bytes());
    }

    /// Pads the file with unused pages until the next page is `id`.
    pub(crate) fn skip_to(&mut self, id: u64) {
        let free = id.saturating_sub(self.next);
        self.out.resize(self.out.len() + free as usize * PAGE, 0);
        self.next += free;
    }

    /// Writes a meta page. `root` is the id of the root page, which must be the file's last page.
    pub(crate) fn write_meta(&mut self, root: u64) {
        let begin = self.out.len();
        self.header(IS_META, 0, 0);
        let transaction = self.next + 1;
        for number in [MAGIC, FORMAT, PAGE as u32, 0] {
            self.out.extend(number.to_le_bytes());
        }
        for number in [root, 0, NO_FREELIST, root + 1, transaction] {
            self.out.extend(number.to_le_bytes());
        }
        let checksum = fnv(&self.out[begin + HEADER..]);
        self.out.extend(checksum.to_le_bytes());
        self.out.resize(begin + PAGE, 0);
        self.next += 1;
    }
}

/// A bucket that is being written. Its pairs must be added in the order of their keys.
#[derive(Default)]
pub(crate) struct Tree {
    leaf: Page,
    /// The unfinished branch page at each level of the tree, lowest level first.
    branches: Vec<Page>,
    is_wide: bool,
}

impl Tree {
    /// A tree whose leaves have overflow pages, as bbolt writes them for large values. Only a
    /// leaf's last page has unused space, so the size of the tree is known in advance within a few
    /// percent.
    pub(crate) fn wide() -> Self {
        Self { is_wide: true, ..Self::default() }
    }

    /// The most pages of a wide tree with these rows.
    pub(crate) fn max_wide_pages(HistorySize { rows, bytes }: HistorySize) -> u64 {
        let bytes = bytes.saturating_add(rows.saturating_mul(ELEMENT as u64));
        let mut level = (bytes / (WIDE_LEAF_BYTES - HEADER) as u64 + 1).min(rows.max(1));
        let mut pages = bytes.saturating_add(level * HEADER as u64) / PAGE as u64 + level;
        while level > 1 {
            level = level.div_ceil(FANOUT as u64);
            pages += level;
        }
        pages
    }

    pub(crate) fn add(&mut self, pages: &mut Pages, key: &[u8], value: &[u8]) {
        self.push(pages, 0, key, value);
    }

    /// Adds a nested bucket, given the id of its root page.
    pub(crate) fn add_bucket(&mut self, pages: &mut Pages, name: &str, root: u64) {
        let value = [root.to_le_bytes(), [0; 8]].concat();
        self.push(pages, BUCKET, name.as_bytes(), &value);
    }

    fn push(&mut self, pages: &mut Pages, flags: u32, key: &[u8], value: &[u8]) {
        let is_full = match self.is_wide {
            true => self.leaf.bytes() >= WIDE_LEAF_BYTES,
            false => self.leaf.bytes() + ELEMENT + key.len() + value.len() > PAGE,
        };
        if is_full && !self.leaf.elements.is_empty() {
            let id = pages.write(LEAF, &self.leaf);
            self.add_child(pages, 0, &self.leaf.first_key(), id);
            // The next leaf uses the same memory.
            self.leaf.elements.clear();
            self.leaf.data.clear();
        }
        self.leaf.push(flags, key, value, 0);
    }

    fn add_child(&mut self, pages: &mut Pages, level: usize, key: &[u8], child: u64) {
        if level == self.branches.len() {
            self.branches.push(Page::default());
        }
        if self.branches[level].elements.len() > FANOUT {
            let mut branch = std::mem::take(&mut self.branches[level]);
            // The next branch begins with two children: bbolt panics when it deletes a key below a
            // branch that has only one.
            let last = branch.elements.pop().expect("the branch is full");
            self.branches[level].push(0, &branch.data.split_off(last.key.start), &[], last.child);
            let id = pages.write(BRANCH, &branch);
            self.add_child(pages, level + 1, &branch.first_key(), id);
        }
        self.branches[level].push(0, key, &[], child);
    }

    /// Writes the remaining pages, and returns the id of the root.
    pub(crate) fn finish(mut self, pages: &mut Pages) -> u64 {
        let mut key = self.leaf.first_key();
        let mut id = pages.write(LEAF, &self.leaf);
        let mut level = 0;
        while level < self.branches.len() {
            self.add_child(pages, level, &key, id);
            let branch = std::mem::take(&mut self.branches[level]);
            (key, id) = (branch.first_key(), pages.write(BRANCH, &branch));
            level += 1;
        }
        id
    }
}

pub(crate) struct Meta {
    pub(crate) page_size: usize,
    /// The id of the root page.
    pub(crate) root: u64,
    pub(crate) pages: u64,
    pub(crate) transaction: u64,
}

/// Reads the newer of a file's two meta pages. The offset of the second page is the page size,
/// which the first page contains. If the first page is damaged, each possible size is tried.
/// `read` returns [`META_BYTES`] at an offset, or `None` if there are none.
pub(crate) fn newest_meta(read: impl Fn(u64) -> Option<api::Bytes>) -> Option<Meta> {
    let at = |offset: usize| read_meta(&read(offset as u64)?);
    let second = |size: usize| at(size).filter(|meta| meta.page_size == size);
    let mut sizes = std::iter::successors(Some(*PAGE_SIZES.start()), |size| Some(size * 2))
        .take_while(|size| PAGE_SIZES.contains(size));
    match at(0) {
        Some(first) => match second(first.page_size) {
            Some(second) if second.transaction > first.transaction => Some(second),
            _ => Some(first),
        },
        None => sizes.find_map(second),
    }
}

/// Whether a file begins as a bbolt database does, such as a backup. It may still be damaged.
#[must_use]
pub fn has_bbolt_magic(file: &[u8]) -> bool {
    u32_at(file, HEADER) == Some(MAGIC)
}

/// The size of the database that begins with these bytes, according to its meta pages.
#[must_use]
pub fn database_size(head: &api::Bytes) -> Option<u64> {
    let page =
        |at: u64| head.get(at as usize..at as usize + META_BYTES).map(|it| head.slice_ref(it));
    newest_meta(page).map(|meta| meta.pages.saturating_mul(meta.page_size as u64))
}

/// Reads a meta page; `None` if it is damaged.
fn read_meta(page: &[u8]) -> Option<Meta> {
    let meta = page.get(HEADER..META_BYTES)?;
    let page_size = u32_at(meta, 8)? as usize;
    let valid = u32_at(meta, 0)? == MAGIC
        && u32_at(meta, 4)? == FORMAT
        && page_size.is_power_of_two()
        && PAGE_SIZES.contains(&page_size)
        && u64_at(meta, CHECKSUM)? == fnv(&meta[..CHECKSUM]);
    let (root, pages, transaction) = (u64_at(meta, 16)?, u64_at(meta, 40)?, u64_at(meta, 48)?);
    valid.then_some(Meta { page_size, root, pages, transaction })
}

pub(crate) fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

pub(crate) fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, &byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wide_tree_stays_within_its_bound_and_near_it() {
        let edge = WIDE_LEAF_BYTES - HEADER - ELEMENT - 18;
        let lengths = [0, 1, 1000, PAGE, edge - 1, edge, edge + 1, 70_000];
        for (length, rows) in lengths.into_iter().flat_map(|n| [0, 1, 2, 203].map(|rows| (n, rows)))
        {
            let (mut pages, mut tree) = (Pages::default(), Tree::wide());
            let (rows, value) = (if length < PAGE { rows * 40 } else { rows }, vec![0; length]);
            (0..rows).for_each(|_| tree.add(&mut pages, &[0; 18], &value));
            tree.finish(&mut pages);
            let most =
                Tree::max_wide_pages(HistorySize { rows, bytes: rows * (18 + length as u64) });
            let near = pages.next..=pages.next + pages.next / 15 + 2;
            assert!(near.contains(&most), "{rows} rows of {length}: {most} is not in {near:?}");
        }
    }

    #[test]
    fn each_branch_has_two_children_or_more() {
        for leaves in (FANOUT - 1..FANOUT + 4).chain(FANOUT * FANOUT..FANOUT * FANOUT + 3) {
            let (mut pages, mut tree) = (Pages::default(), Tree::default());
            for key in 0..leaves {
                tree.add(&mut pages, &key.to_be_bytes(), &[0; PAGE / 2]);
            }
            tree.finish(&mut pages);
            let branches = pages.out.chunks(PAGE).filter(|page| u16_at(page, 8) == Some(BRANCH));
            let children: Vec<_> = branches.map(|page| u16_at(page, 10).unwrap()).collect();
            assert!(children.iter().all(|count| *count >= 2), "{leaves}: {children:?}");
            let all: u64 = children.into_iter().map(u64::from).sum();
            assert_eq!(all, pages.next - 1, "each page but the root has a parent");
        }
    }
}
