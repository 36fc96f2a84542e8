//! Cuts a large piece of a snapshot into slices, and joins them again.
//!
//! ```text
//!  leader                                        follower
//!  ├──Slice{from 7.0, number 1, offset 0}─────────────►│
//!  │◄─Ask{from 7.0, offset 512K}───────────────────────┤
//!  ├──Slice{from 7.0, number 1, offset 512K}──── lost  │
//!  │◄─Ask{from 7.0, offset 512K, anew}─────────────────┤  keeps the slices that it has
//!  ├──Slice{from 7.0, number 1, offset 512K}──────────►│  the last: they make a `Piece`
//!  │◄─Ask{from 8.0, offset 0}──────────────────────────┤
//! ```
//!
//! The leader keeps the encoded piece until the follower has it, because the summary in it changes
//! with each flush. Slices of different numbers are never joined.

use api::limits::SLICED_PIECE_BYTES;
use mvcc::Revision;

/// The fields of [`PeerBody::Slice`](api::frame::PeerBody::Slice).
pub(crate) struct Slice<'a> {
    pub(crate) id: u64,
    pub(crate) from: Revision,
    pub(crate) number: u64,
    pub(crate) offset: u64,
    pub(crate) length: u64,
    pub(crate) bytes: &'a [u8],
}

/// A piece that a leader sends in slices.
pub(super) struct Sliced {
    pub(super) from: Revision,
    number: u64,
    piece: Vec<u8>,
    /// The offset of the next slice. Invariant: at most the length of `piece`.
    offset: usize,
}

impl Sliced {
    pub(super) fn new(from: Revision, number: u64, piece: Vec<u8>) -> Self {
        Self { from, number, piece, offset: 0 }
    }

    /// The next slice, of up to `bytes` bytes; `None` after the last one.
    pub(super) fn next(&mut self, id: u64, bytes: usize) -> Option<Slice<'_>> {
        let bytes = self.piece[self.offset..].chunks(bytes.max(1)).next()?;
        let offset = self.offset as u64;
        let length = self.piece.len() as u64;
        self.offset += bytes.len();
        debug_assert!(self.offset <= self.piece.len());
        Some(Slice { id, from: self.from, number: self.number, offset, length, bytes })
    }

    /// Goes back to an offset, if that is inside this piece. For its beginning the piece is read
    /// again: a follower that needs a newer last piece asks for the same revision.
    pub(super) fn rewind(&mut self, from: Revision, offset: u64) -> bool {
        let is_inside = from == self.from && (1..self.piece.len() as u64).contains(&offset);
        if is_inside {
            self.offset = offset as usize;
        }
        is_inside
    }
}

/// The beginning of a piece that a follower receives in slices.
#[derive(Default)]
pub(super) struct Joined {
    number: u64,
    piece: Vec<u8>,
}

impl Joined {
    pub(super) fn offset(&self) -> u64 {
        self.piece.len() as u64
    }

    /// Adds a slice if it is the next one, and returns whether it was. Fails if it is invalid.
    pub(super) fn add(&mut self, slice: &Slice<'_>) -> Result<bool, String> {
        let end = slice.offset.saturating_add(slice.bytes.len() as u64);
        if slice.bytes.is_empty() || end > slice.length || slice.length > SLICED_PIECE_BYTES as u64
        {
            return Err("a slice of a snapshot has an invalid length".into());
        }
        if slice.number > self.number {
            *self = Self { number: slice.number, piece: Vec::new() };
        }
        let is_next = (slice.number, slice.offset) == (self.number, self.offset());
        if is_next {
            self.piece.extend_from_slice(slice.bytes);
        }
        Ok(is_next)
    }

    /// Takes the piece, if it has this length.
    pub(super) fn take(&mut self, length: u64) -> Option<Vec<u8>> {
        (self.offset() == length).then(|| std::mem::take(&mut self.piece))
    }

    pub(super) fn clear(&mut self) {
        self.piece = Vec::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slice(number: u64, offset: u64, bytes: &[u8]) -> Slice<'_> {
        Slice { id: 1, from: Revision::first(2), number, offset, length: 4, bytes }
    }

    #[test]
    fn slices_of_different_reads_are_not_joined() {
        let mut joined = Joined::default();
        assert_eq!(joined.add(&slice(1, 0, b"ab")), Ok(true));
        assert_eq!(joined.add(&slice(1, 0, b"ab")), Ok(false), "a duplicate");
        assert_eq!((joined.add(&slice(2, 2, b"CD")), joined.offset()), (Ok(false), 0));
        assert_eq!((joined.add(&slice(2, 0, b"AB")), joined.take(4)), (Ok(true), None));
        assert_eq!(joined.add(&slice(1, 2, b"cd")), Ok(false), "a late one");
        assert_eq!(joined.add(&slice(2, 2, b"CD")), Ok(true));
        assert_eq!(joined.take(4), Some(b"ABCD".to_vec()));
    }

    #[test]
    fn the_length_of_a_piece_is_limited() {
        let add = |length| Joined::default().add(&Slice { length, ..slice(1, 0, b"ab") }).is_ok();
        let max = SLICED_PIECE_BYTES as u64;
        assert_eq!([1, 2, max, max + 1].map(add), [false, true, true, false]);
    }
}
