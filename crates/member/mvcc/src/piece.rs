//! Splits a base (the part of the store on disk) into pieces: lists of rows, one per change. Pieces
//! make up backups, and the snapshots for peers that are too far behind.
//!
//! ```text
//!  piece    message { repeated Row rows = 1; }
//!  Row      message { Revision at = 1; bytes row = 2; }     `row` is encoded by `encode`
//!  summary  the message `Summary`
//! ```

use api::{Bytes, Message};

use crate::base::{Base, Damage, FRESH_REVISION, Summary};
use crate::base_writer::STEP_BYTES;
use crate::encode::read_row;
use crate::key_version::Revision;

type Result<T> = std::result::Result<T, Damage>;

#[derive(Clone, PartialEq, Message)]
struct Row {
    #[prost(message, required, tag = "1")]
    at: Revision,
    #[prost(bytes = "bytes", tag = "2")]
    row: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct RowList {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<Row>,
}

/// A part of a base.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The encoded rows.
    pub rows: Bytes,
    /// The revision at which the next piece begins; `None` after the last one.
    pub next: Option<Revision>,
}

/// Reads a piece of about `bytes` bytes, with at least one row if any is left.
pub fn read_piece(base: &dyn Base, from: Revision, bytes: usize) -> Result<Piece> {
    let mut rows = Vec::new();
    let mut size = 0;
    let mut next = None;
    for item in base.rows(from) {
        let (at, row) = item?;
        if !rows.is_empty() && size + row.len() > bytes {
            next = Some(at);
            break;
        }
        size += row.len();
        rows.push(Row { at, row });
    }
    Ok(Piece { rows: RowList { rows }.encode_to_vec().into(), next })
}

/// Rows in order.
pub type Rows = std::vec::IntoIter<(Revision, Bytes)>;

/// Reads up to `limit` rows from `from` on, or about a megabyte. Also returns where to continue.
pub fn read_rows(
    base: &dyn Base,
    from: Revision,
    limit: usize,
) -> Result<(Rows, Option<Revision>)> {
    let mut rows = Vec::new();
    let mut bytes = 0;
    for item in base.rows(from) {
        let (at, row) = item?;
        if rows.len() >= limit || bytes >= STEP_BYTES {
            return Ok((rows.into_iter(), Some(at)));
        }
        bytes += row.len();
        rows.push((at, row));
    }
    Ok((rows.into_iter(), None))
}

/// Decodes the rows of a piece, which share its bytes. Fails if a row is invalid or out of order,
/// so that a peer's bad data does not reach the file.
pub fn decode_piece(piece: &Bytes) -> Result<Rows> {
    let list = RowList::decode(piece.clone())
        .map_err(|error| Damage(format!("a piece of a snapshot cannot be read: {error}")))?;
    let mut rows: Vec<(Revision, Bytes)> = Vec::new();
    for Row { at, row } in list.rows {
        if rows.last().is_some_and(|(last, _)| *last >= at) {
            return Err(Damage("a piece of a snapshot is out of order".into()));
        }
        read_row(at, row.clone())?;
        rows.push((at, row));
    }
    Ok(rows.into_iter())
}

impl Summary {
    /// Encodes the summary.
    pub fn write(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    /// Decodes and validates a summary.
    pub fn read(bytes: &[u8]) -> Result<Self> {
        let damaged =
            |reason: String| Damage(format!("the summary of a store cannot be read: {reason}"));
        let summary = Self::decode(bytes).map_err(|error| damaged(error.to_string()))?;
        if summary.revision < FRESH_REVISION {
            return Err(damaged("it has no revision".into()));
        }
        match summary.leases.is_valid() {
            true => Ok(summary),
            false => Err(damaged("a lease has no TTL".into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::LeaseList;
    use crate::base::Purge;

    #[test]
    fn a_summary_round_trips() {
        for next in [None, Some(Revision { main: 7, sub: u32::MAX })] {
            let summary = Summary {
                revision: i64::MAX,
                compact_revision: -1,
                purge: Purge { target: -1, next },
                bytes: 300,
                applied_state: Bytes::from_static(b"state"),
                leases: LeaseList::new(&BTreeMap::from([(-1, 2), (i64::MAX, 9_000_000_000)])),
                counts: Bytes::from_static(b"counts"),
            };
            assert_eq!(Summary::read(&summary.write()), Ok(summary));
        }
        assert!(Summary::read(&[]).is_err());
        assert!(Summary::read(&[0xff]).is_err());
    }

    #[test]
    fn an_invalid_piece_is_refused() {
        let row = |main: i64, value: &'static [u8]| {
            let row = Row { at: Revision::first(main), row: Bytes::from_static(value) };
            RowList { rows: vec![row] }.encode_to_vec()
        };
        let three = row(3, b"\x0a\x01k\x18\x03");
        assert_eq!(decode_piece(&three.clone().into()).map(|rows| rows.len()), Ok(1));
        let two = row(2, b"\x0a\x01k\x18\x02");
        assert!(
            decode_piece(&[three.clone(), three.clone()].concat().into()).is_err(),
            "duplicate"
        );
        assert!(decode_piece(&[three.clone(), two].concat().into()).is_err(), "out of order");
        assert!(decode_piece(&three[..7].to_vec().into()).is_err(), "truncated");
        assert!(decode_piece(&row(3, b"ab").into()).is_err(), "not a row");
        assert!(decode_piece(&row(3, b"\x0a\x01k\x18\x04").into()).is_err(), "wrong revision");
    }
}
