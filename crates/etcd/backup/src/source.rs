//! Random access to a backup, without holding all of it in memory.

use std::collections::VecDeque;
use std::sync::Arc;

use api::Bytes;

use crate::import::{Invalid, Result};

/// The size of a read that continues no earlier one, and of the longest read ahead.
const FIRST_BLOCK_BYTES: usize = 16 * 1024;
pub(crate) const BLOCK_BYTES: usize = 1024 * 1024;
/// The number of blocks that are kept. A tree's leaves and branches may lie in several runs.
const CACHED_BLOCKS: usize = 8;
/// The number of kept blocks that may have the longest size. One long run would fill all with them.
const CACHED_LONG_BLOCKS: usize = 2;

/// A file with a backup.
pub trait Source: Send + Sync {
    /// The length of the file.
    fn size(&self) -> u64;

    /// Reads exactly `count` bytes. They lie within [`size`](Self::size).
    ///
    /// # Errors
    /// Fails with the system's description of an I/O error.
    fn read(&self, offset: u64, count: usize) -> std::result::Result<Bytes, String>;
}

impl Source for Bytes {
    fn size(&self) -> u64 {
        self.len() as u64
    }

    fn read(&self, offset: u64, count: usize) -> std::result::Result<Bytes, String> {
        Ok(self.slice(offset as usize..offset as usize + count))
    }
}

/// Reads pages. The longer a run of pages is read in sequence, the further it reads ahead, because
/// each read of a file in a browser takes about a millisecond.
pub(crate) struct ReadAhead {
    source: Arc<dyn Source>,
    /// Recently read blocks and their offsets, newest first.
    blocks: VecDeque<(u64, Bytes)>,
}

impl ReadAhead {
    pub(crate) fn new(source: Arc<dyn Source>) -> Self {
        Self { source, blocks: VecDeque::new() }
    }

    pub(crate) fn size(&self) -> u64 {
        self.source.size()
    }

    /// Reads `count` bytes; `None` if the file ends before them. The result shares the memory of a
    /// whole block.
    pub(crate) fn read(&mut self, offset: u64, count: usize) -> Result<Option<Bytes>> {
        let rest = self.source.size().saturating_sub(offset);
        if rest < count as u64 {
            return Ok(None);
        }
        let mut length = FIRST_BLOCK_BYTES;
        for (start, block) in &self.blocks {
            let Some(inside) = offset.checked_sub(*start) else { continue };
            if inside + count as u64 <= block.len() as u64 {
                return Ok(Some(block.slice(inside as usize..inside as usize + count)));
            }
            if inside <= (block.len() + FIRST_BLOCK_BYTES) as u64 {
                length = length.max(2 * block.len()).min(BLOCK_BYTES);
            }
        }
        let length = rest.min(length.max(count) as u64) as usize;
        let block = self.source.read(offset, length).map_err(Invalid::Unreadable)?;
        if length <= BLOCK_BYTES {
            self.blocks.truncate(CACHED_BLOCKS - 1);
            self.blocks.push_front((offset, block.clone()));
            let mut long_blocks = 0;
            self.blocks.retain(|(_, block)| {
                long_blocks += usize::from(block.len() == BLOCK_BYTES);
                block.len() < BLOCK_BYTES || long_blocks <= CACHED_LONG_BLOCKS
            });
        }
        Ok(Some(block.slice(..count)))
    }
}
