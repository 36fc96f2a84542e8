//! Reads a bucket in other orders than that of its keys: one key at a time, or leaf by leaf as they
//! lie in the file. These functions take a walk that has not begun.

use std::collections::BTreeMap;

use api::Bytes;

use super::{Invalid, Item, MAX_DEPTH, PageCursor, Pairs, Result};
use crate::pages::{ELEMENT, HEADER, u32_at, u64_at};

/// The branch pages that searches have read, by id.
pub(crate) type Branches = BTreeMap<u64, Bytes>;

impl PageCursor {
    /// The child of a branch below which a key belongs; `None` if the page is damaged.
    fn child_with(&self, key: &[u8]) -> Option<u64> {
        let mut child = None;
        for offset in (0..self.count).map(|index| HEADER + ELEMENT * index) {
            let begin = offset.checked_add(u32_at(&self.page, offset)? as usize)?;
            let end = begin.checked_add(u32_at(&self.page, offset + 4)? as usize)?;
            if child.is_some() && self.page.get(begin..end)? > key {
                break;
            }
            child = u64_at(&self.page, offset + 8);
        }
        child
    }
}

impl Pairs {
    /// Finds the value of a key below the page with which this walk begins. It can be called again.
    pub(crate) fn find(&mut self, key: &[u8], branches: &mut Branches) -> Result<Option<Bytes>> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let Some(root) = self.stack.first() else { return Ok(None) };
        let (mut cursor, unread) = (PageCursor::new(root.id, root.page.clone())?, self.unread);
        for _ in 0..MAX_DEPTH {
            let damaged = Invalid::Page(cursor.id);
            if !cursor.is_branch {
                while cursor.next < cursor.count {
                    match cursor.step().ok_or_else(|| damaged.clone())? {
                        Err(Item::Pair(found, value)) if found == key => return Ok(Some(value)),
                        _ => {}
                    }
                }
                return Ok(None);
            }
            let child = cursor.child_with(key).ok_or(damaged)?;
            cursor = match branches.get(&child) {
                Some(page) => PageCursor::new(child, page.clone())?,
                None => self.page(child)?,
            };
            self.unread = unread;
            if cursor.is_branch {
                // Copy the page, so that it does not keep its block in memory.
                branches.entry(child).or_insert_with(|| cursor.page.to_vec().into());
            }
        }
        Err(Invalid::Page(cursor.id))
    }

    /// The offsets of all leaves in the file, in ascending order. This reads only the branches. It
    /// returns none if the root is the only page.
    pub(crate) fn leaf_offsets(&mut self) -> Result<Vec<u64>> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let root = self.stack.first().filter(|root| root.is_branch);
        let Some(mut level) = root.map(|root| vec![root.id]) else { return Ok(Vec::new()) };
        let unread = std::mem::replace(&mut self.unread, self.file.size());
        for _ in 0..MAX_DEPTH {
            let mut children = Vec::new();
            for &id in &level {
                let mut cursor = self.page(id)?;
                // All leaves are at the same depth.
                if !cursor.is_branch && children.is_empty() {
                    self.unread = unread;
                    let offset = |id: &u64| id.saturating_mul(self.page_size as u64);
                    return Ok(level.iter().map(offset).collect());
                }
                while cursor.next < cursor.count.max(1) {
                    children.push(
                        cursor.step().and_then(std::result::Result::ok).ok_or(Invalid::Page(id))?,
                    );
                }
            }
            children.sort_unstable();
            level = children;
        }
        Err(Invalid::Page(level[0]))
    }

    /// Passes the pairs of the leaf at `offset` to `add`, and returns the leaf's end. `known` are
    /// bytes from there on; the file is read only if they are too few.
    pub(crate) fn read_leaf(
        &mut self,
        offset: u64,
        known: Bytes,
        mut add: impl FnMut(Bytes, Bytes) -> Result<()>,
    ) -> Result<u64> {
        let (id, unread) = (offset / self.page_size as u64, self.unread);
        let length = u32_at(&known, 12).map(|more| (u64::from(more) + 1) * self.page_size as u64);
        let mut cursor = match length.filter(|length| *length <= known.len() as u64) {
            Some(length) => PageCursor::new(id, known.slice(..length as usize))?,
            None => self.page(id)?,
        };
        self.unread = unread;
        while cursor.next < cursor.count {
            let Some(Err(Item::Pair(key, value))) = cursor.step() else {
                return Err(Invalid::Page(id));
            };
            add(key, value)?;
        }
        Ok(offset + cursor.page.len() as u64)
    }
}
