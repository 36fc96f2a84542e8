//! Limits the headers of each entry in a tar file. The crate `tar` keeps them whole in memory: a
//! long name or link, the records of pax, and the map of a sparse file.

use std::cell::Cell;
use std::io::{self, Read};

use crate::TAR_BLOCK_BYTES;

/// The most bytes of headers before the data of one entry.
pub(crate) const HEADER_BYTES: u64 = 1 << 20;

/// How far a tar file has been read.
#[derive(Default)]
pub(crate) struct TarPosition {
    read: Cell<u64>,
    /// Where the headers of the next entry begin.
    headers: Cell<u64>,
}

impl TarPosition {
    pub(crate) fn bytes_read(&self) -> u64 {
        self.read.get()
    }

    /// Allows the data of the entry whose headers were just read.
    pub(crate) fn allow_data(&self, bytes: u64) {
        self.headers.set((self.read.get() + bytes).next_multiple_of(TAR_BLOCK_BYTES));
    }
}

/// A tar file that fails once the headers of an entry exceed [`HEADER_BYTES`].
pub(crate) struct LimitedHeaders<'a, R> {
    pub(crate) file: R,
    pub(crate) position: &'a TarPosition,
}

impl<R: Read> Read for LimitedHeaders<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let TarPosition { read, headers } = self.position;
        let count = self.file.read(buffer)?;
        let before = read.replace(read.get() + count as u64);
        // Zeros after an entry are padding, which is not kept.
        if before == headers.get() && buffer[..count].iter().all(|byte| *byte == 0) {
            headers.set(read.get());
        }
        if read.get() > headers.get() + HEADER_BYTES {
            return Err(io::Error::other(format!(
                "the name and attributes of a file in it take more than {} MiB",
                HEADER_BYTES >> 20
            )));
        }
        Ok(count)
    }
}
