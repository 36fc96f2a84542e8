//! Keys as a tree of folders. The page draws only the few rows that are visible.
//!
//! ```text
//!  app/                 a folder: all keys that start with “app/”
//!    db/      12        closed: it counts its keys
//!    name     kvorum    a key
//! ```
//!
//! A folder's entries are stored in chunks, and each chunk counts its visible rows. So finding a
//! row by index, or adding or removing a key, does not visit all other entries.

use api::Bytes;

/// The maximum number of entries in a chunk.
const CHUNK_ENTRIES: usize = if cfg!(test) { 4 } else { 256 };

/// The metadata of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// The revision of the key's last change.
    pub mod_revision: i64,
    /// The key's version.
    pub version: i64,
}

/// A row of the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The key, or the prefix of all keys in the folder.
    pub key: Bytes,
    /// The position in `key` at which the row's own name begins, after its folders.
    pub name_offset: usize,
    /// The number of folders that contain the row.
    pub depth: usize,
    /// Whether the row is a key or a folder.
    pub kind: RowKind,
}

/// A key or a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowKind {
    /// A key.
    Key(Meta),
    /// A folder.
    Folder {
        /// Whether the folder is open.
        open: bool,
        /// The number of keys in the folder, including subfolders.
        keys: usize,
    },
}

/// All keys of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree {
    root: Folder,
    /// Whether new folders are open.
    open_by_default: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Folder {
    open: bool,
    keys: usize,
    /// The number of rows of the folder's entries when it is open.
    rows: usize,
    /// Invariant: no chunk is empty.
    chunks: Vec<Chunk>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Chunk {
    rows: usize,
    entries: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    /// The name. A folder's name ends with its slash.
    name: Box<[u8]>,
    node: Node,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Node {
    Key(Meta),
    Folder(Box<Folder>),
}

/// A change of one entry.
#[derive(Clone, Copy)]
enum Update {
    Put(Meta),
    Remove,
    Open(bool),
}

impl Tree {
    /// An empty tree.
    pub fn new(open_by_default: bool) -> Self {
        Self { open_by_default, ..Self::default() }
    }

    /// Adds a key, or updates its metadata.
    pub fn put(&mut self, key: &[u8], meta: Meta) {
        self.root.apply(key, Update::Put(meta), self.open_by_default);
    }

    /// Removes a key, and folders that are then empty.
    pub fn remove(&mut self, key: &[u8]) {
        self.root.apply(key, Update::Remove, self.open_by_default);
    }

    /// Opens or closes a folder.
    pub fn open(&mut self, folder: &[u8], open: bool) {
        self.root.apply(folder, Update::Open(open), self.open_by_default);
    }

    /// Opens folders from the root down while each is its parent's only entry, so that the list
    /// does not start as a single closed folder.
    pub fn unfold(&mut self) {
        let mut path = Vec::new();
        while let Some(name) = self.root.folder(&path).and_then(Folder::only_folder) {
            path.extend_from_slice(name);
            self.open(&path, true);
        }
    }

    /// The metadata of a key, if it exists.
    pub fn get(&self, key: &[u8]) -> Option<Meta> {
        let (mut folder, mut rest) = (&self.root, key);
        loop {
            let (name, remainder) = split(rest);
            match (&folder.entry(name)?.node, remainder) {
                (Node::Folder(inner), Some(remainder)) => (folder, rest) = (inner, remainder),
                (Node::Key(meta), None) => return Some(*meta),
                _ => return None,
            }
        }
    }

    /// The number of keys.
    pub fn keys(&self) -> usize {
        self.root.keys
    }

    /// The number of rows.
    pub fn rows(&self) -> usize {
        self.root.rows
    }

    /// Returns `count` rows, beginning with the one at `from`.
    pub fn window(&self, from: usize, count: usize) -> Vec<Row> {
        let mut window = Window { skip: from, count, path: Vec::new(), rows: Vec::new() };
        window.folder(&self.root, 0);
        window.rows
    }

    /// The position of a key's row, if it is visible.
    pub fn position(&self, key: &[u8]) -> Option<usize> {
        self.root.position(key, true)
    }

    /// The position of a folder's row, if it is visible.
    pub fn position_of_folder(&self, path: &[u8]) -> Option<usize> {
        self.root.position(path, false)
    }

    /// Calls `visit` for each key, in order.
    pub fn each(&self, mut visit: impl FnMut(&[u8], Meta)) {
        self.root.each(&mut Vec::new(), &mut visit);
    }
}

/// Splits a key into the name of an entry and, if that is a folder, the rest. The name of a folder
/// ends at the first slash that follows another character, so `/registry/pods/` is two folders and
/// not three.
fn split(key: &[u8]) -> (&[u8], Option<&[u8]>) {
    let start = key.iter().position(|byte| *byte != b'/').unwrap_or(key.len());
    match key[start..].iter().position(|byte| *byte == b'/') {
        Some(slash) => (&key[..=start + slash], Some(&key[start + slash + 1..])),
        None => (key, None),
    }
}

impl Entry {
    fn keys(&self) -> usize {
        if let Node::Folder(folder) = &self.node { folder.keys } else { 1 }
    }

    fn rows(&self) -> usize {
        match &self.node {
            Node::Folder(folder) if folder.open => 1 + folder.rows,
            _ => 1,
        }
    }
}

impl Folder {
    /// Finds a name: its chunk, and its position there. The error is the position at which it would
    /// be inserted.
    fn find(&self, name: &[u8]) -> Result<(usize, usize), (usize, usize)> {
        let before = self.chunks.partition_point(|chunk| *chunk.entries[0].name <= *name);
        let chunk = before.saturating_sub(1);
        let entries = self.chunks.get(chunk).map_or(&[][..], |chunk| &chunk.entries);
        let found = entries.binary_search_by(|entry| (*entry.name).cmp(name));
        found.map(|index| (chunk, index)).map_err(|index| (chunk, index))
    }

    fn entry(&self, name: &[u8]) -> Option<&Entry> {
        self.find(name).ok().map(|(chunk, index)| &self.chunks[chunk].entries[index])
    }

    /// The folder with this path. The empty path is this folder.
    fn folder(&self, path: &[u8]) -> Option<&Self> {
        let (name, Some(rest)) = split(path) else { return path.is_empty().then_some(self) };
        match &self.entry(name)?.node {
            Node::Folder(folder) => folder.folder(rest),
            Node::Key(_) => None,
        }
    }

    fn only_folder(&self) -> Option<&[u8]> {
        match &self.chunks[..] {
            [Chunk { entries, .. }] => match &entries[..] {
                [Entry { name, node: Node::Folder(_) }] => Some(name),
                _ => None,
            },
            _ => None,
        }
    }

    fn apply(&mut self, key: &[u8], update: Update, open_by_default: bool) {
        let (name, rest) = split(key);
        let (chunk, index) = match (self.find(name), update) {
            (Ok(position), _) => position,
            (Err(position), Update::Put(meta)) => {
                self.insert(position, name, rest.is_some(), meta, open_by_default)
            }
            (Err(_), _) => return,
        };
        let entry = &mut self.chunks[chunk].entries[index];
        let (keys, rows) = (entry.keys(), entry.rows());
        match (&mut entry.node, rest, update) {
            (Node::Folder(folder), Some([]), Update::Open(open)) => folder.open = open,
            (Node::Folder(folder), Some(rest), _) => folder.apply(rest, update, open_by_default),
            (Node::Key(known), None, Update::Put(meta)) => *known = meta,
            (Node::Key(_), None, Update::Remove) => return self.remove_at(chunk, index),
            _ => {}
        }
        let (keys_now, rows_now) = (entry.keys(), entry.rows());
        self.keys = self.keys + keys_now - keys;
        self.rows = self.rows + rows_now - rows;
        self.chunks[chunk].rows = self.chunks[chunk].rows + rows_now - rows;
        if keys_now == 0 {
            self.remove_at(chunk, index);
        }
    }

    /// Inserts an entry, and splits its chunk if that is full.
    fn insert(
        &mut self,
        (mut chunk, mut index): (usize, usize),
        name: &[u8],
        is_folder: bool,
        meta: Meta,
        open_by_default: bool,
    ) -> (usize, usize) {
        let node = match is_folder {
            true => Node::Folder(Box::new(Self { open: open_by_default, ..Self::default() })),
            false => Node::Key(meta),
        };
        let entry = Entry { name: name.into(), node };
        if self.chunks.is_empty() {
            self.chunks.push(Chunk::default());
        } else if self.chunks[chunk].entries.len() == CHUNK_ENTRIES {
            // When appending, start a new chunk instead of splitting in half. Keys usually arrive
            // in order, so this keeps chunks full.
            let half = if index == CHUNK_ENTRIES { CHUNK_ENTRIES } else { CHUNK_ENTRIES / 2 };
            let entries = self.chunks[chunk].entries.split_off(half);
            let rows = entries.iter().map(Entry::rows).sum();
            self.chunks[chunk].rows -= rows;
            self.chunks.insert(chunk + 1, Chunk { rows, entries });
            if index >= half {
                (chunk, index) = (chunk + 1, index - half);
            }
        }
        self.keys += entry.keys();
        self.rows += 1;
        self.chunks[chunk].rows += 1;
        self.chunks[chunk].entries.insert(index, entry);
        (chunk, index)
    }

    /// Removes an entry.
    fn remove_at(&mut self, chunk: usize, index: usize) {
        let entry = self.chunks[chunk].entries.remove(index);
        self.keys -= entry.keys();
        self.rows -= entry.rows();
        self.chunks[chunk].rows -= entry.rows();
        if self.chunks[chunk].entries.is_empty() {
            self.chunks.remove(chunk);
        }
    }

    fn position(&self, key: &[u8], is_key: bool) -> Option<usize> {
        let (name, rest) = split(key);
        let (chunk, index) = self.find(name).ok()?;
        let chunks: usize = self.chunks[..chunk].iter().map(|chunk| chunk.rows).sum();
        let entries = &self.chunks[chunk].entries;
        let before = chunks + entries[..index].iter().map(Entry::rows).sum::<usize>();
        match (&entries[index].node, rest) {
            (Node::Folder(_), Some([])) if !is_key => Some(before),
            (Node::Key(_), None) => Some(before),
            (Node::Folder(folder), Some(rest)) if folder.open => {
                folder.position(rest, is_key).map(|position| before + 1 + position)
            }
            _ => None,
        }
    }

    fn each(&self, path: &mut Vec<u8>, visit: &mut impl FnMut(&[u8], Meta)) {
        for entry in self.chunks.iter().flat_map(|chunk| &chunk.entries) {
            let length = path.len();
            path.extend_from_slice(&entry.name);
            match &entry.node {
                Node::Key(meta) => visit(path, *meta),
                Node::Folder(folder) => folder.each(path, visit),
            }
            path.truncate(length);
        }
    }
}

/// Collects the rows of a part of the tree.
struct Window {
    /// The number of rows that remain to be skipped.
    skip: usize,
    count: usize,
    path: Vec<u8>,
    rows: Vec<Row>,
}

impl Window {
    /// Skips `rows` rows if all of them are before the window. Returns whether it did.
    fn skip_rows(&mut self, rows: usize) -> bool {
        let all = self.skip >= rows;
        self.skip -= if all { rows } else { 0 };
        all
    }

    fn folder(&mut self, folder: &Folder, depth: usize) {
        for chunk in &folder.chunks {
            if self.rows.len() == self.count {
                return;
            }
            if !self.skip_rows(chunk.rows) {
                chunk.entries.iter().for_each(|entry| self.entry(entry, depth));
            }
        }
    }

    fn entry(&mut self, entry: &Entry, depth: usize) {
        if self.rows.len() == self.count || self.skip_rows(entry.rows()) {
            return;
        }
        let name_offset = self.path.len();
        self.path.extend_from_slice(&entry.name);
        if !self.skip_rows(1) {
            let kind = match &entry.node {
                Node::Key(meta) => RowKind::Key(*meta),
                Node::Folder(folder) => RowKind::Folder { open: folder.open, keys: folder.keys },
            };
            let key = Bytes::copy_from_slice(&self.path);
            self.rows.push(Row { key, name_offset, depth, kind });
        }
        if let Node::Folder(folder) = &entry.node
            && folder.open
        {
            self.folder(folder, depth + 1);
        }
        self.path.truncate(name_offset);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn meta(mod_revision: i64) -> Meta {
        Meta { mod_revision, version: 1 }
    }

    fn tree_of(keys: &[&str], open_by_default: bool) -> Tree {
        let mut tree = Tree::new(open_by_default);
        keys.iter().for_each(|key| tree.put(key.as_bytes(), meta(1)));
        tree
    }

    /// The names of all rows, indented, with the number of keys in folders.
    fn drawn(tree: &Tree) -> Vec<String> {
        let draw = |row: &Row| {
            let name = String::from_utf8_lossy(&row.key[row.name_offset..]).into_owned();
            let keys = match row.kind {
                RowKind::Folder { keys, .. } => format!(" {keys}"),
                RowKind::Key(_) => String::new(),
            };
            "  ".repeat(row.depth) + &name + &keys
        };
        tree.window(0, usize::MAX).iter().map(draw).collect()
    }

    #[test]
    fn folders_end_at_slashes() {
        let keys = ["/registry/pods/a", "/registry/pods/b", "app", "app!", "app/", "app/x", "//"];
        let mut tree = tree_of(&keys, true);
        let all = ["//", "/registry/ 2", "  pods/ 2", "    a", "    b", "app", "app!", "app/ 2"];
        assert_eq!(drawn(&tree), [&all[..], &["  ", "  x"]].concat());
        tree.open(b"/registry/", false);
        assert_eq!(drawn(&tree)[..3], ["//", "/registry/ 2", "app"]);
        assert_eq!((tree.position(b"app/"), tree.position(b"/registry/pods/a")), (Some(5), None));
        tree.remove(b"/registry/pods/a");
        tree.remove(b"/registry/pods/b");
        assert_eq!(drawn(&tree)[..2], ["//", "app"]);
    }

    #[test]
    fn a_folder_that_holds_everything_opens_by_itself() {
        let mut tree = tree_of(&["/registry/pods/a", "/registry/pods/b", "/registry/x/c"], false);
        tree.unfold();
        assert_eq!(drawn(&tree), ["/registry/ 3", "  pods/ 2", "  x/ 1"]);
        tree.open(b"/registry/x/", true);
        assert_eq!(drawn(&tree)[3], "    c");
    }

    #[test]
    fn any_window_shows_the_same_rows() {
        let (mut tree, mut keys, mut closed) = (Tree::new(true), BTreeMap::new(), BTreeSet::new());
        let mut seed = 7_u64;
        let mut random = |below: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) % below
        };
        for revision in 0..4000 {
            let folder = format!("{}/{}/", random(3), random(4));
            let key = format!("{folder}{}", random(30));
            match random(5) {
                0..3 => {
                    tree.put(key.as_bytes(), meta(revision));
                    keys.insert(key, revision);
                }
                3 => {
                    tree.remove(key.as_bytes());
                    keys.remove(&key);
                }
                _ => {
                    let open = random(2) == 0;
                    let exists = keys.keys().any(|key| key.starts_with(&folder));
                    tree.open(folder.as_bytes(), open);
                    let _ =
                        exists && if open { closed.remove(&folder) } else { closed.insert(folder) };
                }
            }
            // A folder that was removed is open when it is created again.
            closed.retain(|folder| keys.keys().any(|key| key.starts_with(folder)));
            if revision % 50 > 0 {
                continue;
            }
            let all = tree.window(0, usize::MAX);
            let shown = all.iter().filter_map(|row| match row.kind {
                RowKind::Key(meta) => Some((row.key.to_vec(), meta.mod_revision)),
                RowKind::Folder { .. } => None,
            });
            let hidden = |key: &str| closed.iter().any(|folder: &String| key.starts_with(folder));
            let expected = keys.iter().filter(|(key, _)| !hidden(key));
            let expected = expected.map(|(key, at)| (key.clone().into_bytes(), *at));
            assert_eq!(shown.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
            assert_eq!((tree.rows(), tree.keys()), (all.len(), keys.len()));
            let from = random(all.len() as u64 + 1) as usize;
            assert_eq!(tree.window(from, 9), all[from..all.len().min(from + 9)]);
            assert!(all.iter().enumerate().all(|(n, row)| {
                let is_key = matches!(row.kind, RowKind::Key(_));
                tree.root.position(&row.key, is_key) == Some(n)
            }));
        }
    }
}
