//! The entries of an archive beside its backup. Any of them may be a newer backup in a wrapper that
//! is unknown here, such as that of gpg or age. So each is refused or named, unless it is certain
//! to be none.

use std::io::{BufReader, Read};

use crate::gzip::Members;
use crate::{Format, HEAD_BYTES, MAGIC_BYTES, read_up_to};

/// The most entries that a warning names. Further ones are counted.
pub(crate) const NAMED_MAX: usize = 10;

/// The first bytes of xz, zstd, bzip2, lz4 and 7z.
const OTHER_FORMATS: [&[u8]; 5] =
    [b"\xfd7zXZ", b"\x28\xb5\x2f\xfd", b"BZh", b"\x04\x22\x4d\x18", b"7z\xbc\xaf"];

/// The first bytes of the file of attributes that macOS packs beside each file.
const APPLE_DOUBLE: &[u8] = b"\x00\x05\x16\x07";

/// The first bytes of the database of a member of Kvorum, and of its placeholder.
const MEMBER_FILES: [&[u8]; 2] = [b"redb\x1a\n", b"This member of Kvorum "];

/// The entries that were passed over.
#[derive(Default)]
pub(crate) struct Others {
    /// The lengths and names of the largest ones, which are the most likely to be backups.
    largest: Vec<(u64, String)>,
    count: usize,
}

impl Others {
    /// Records an entry that is no plain backup, and begins with `head`. Fails if it is packed, and
    /// is not known to have something else in it.
    pub(crate) fn add(
        &mut self,
        name: &str,
        length: u64,
        head: &[u8],
        rest: impl Read,
    ) -> Result<(), String> {
        // A database of etcd beside it is the one from before the take-over.
        if MEMBER_FILES.iter().any(|start| head.starts_with(start)) {
            return Err(
                "it has the files of a member of Kvorum in it: unpack it first. Then start \
                        a server on the directory, or run `kvorum ctl snapshot restore \
                        DIR/member/snap/db --skip-hash-check`"
                    .into(),
            );
        }
        if may_be_packed_backup(name, head, rest) {
            let file = if name.is_empty() { "a file".into() } else { format!("{name:?}") };
            return Err(format!(
                "{file} in it is packed too, and may be a backup: unpack it first"
            ));
        }
        if !is_harmless(head) {
            self.count += 1;
            let place = self.largest.partition_point(|(other, _)| *other >= length);
            self.largest.insert(place, (length, format!("{name:?}")));
            self.largest.truncate(NAMED_MAX);
        }
        Ok(())
    }

    /// Names the backup and the entries that were passed over, if there are any.
    pub(crate) fn warning(self, backup: &str) -> Option<String> {
        let names: Vec<_> = self.largest.into_iter().map(|(_, name)| name).collect();
        let more = match self.count - names.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        (self.count > 0).then(|| {
            format!(
                "only {backup:?} in this archive was opened, and not {}{more}. If a newer backup \
                 is among the other files, unpack it first",
                names.join(", ")
            )
        })
    }
}

/// Whether an entry is a file of attributes, or a short text, such as a checksum. Directories and
/// links are empty.
fn is_harmless(head: &[u8]) -> bool {
    head.starts_with(APPLE_DOUBLE) || head.len() < MAGIC_BYTES && str::from_utf8(head).is_ok()
}

fn may_be_packed_backup(name: &str, head: &[u8], rest: impl Read) -> bool {
    let Some(Format::Gzip) = Format::of(head) else {
        // Only gzip is looked into. For other formats, the name has to say that it is a log.
        let is_log = name.rsplit('/').next().is_some_and(|file| file.contains(".log."));
        return is_packed(head) && !is_log;
    };
    let mut plain = Members::new(BufReader::new(head.chain(rest.take(HEAD_BYTES as u64))));
    read_up_to(&mut plain, MAGIC_BYTES)
        .ok()
        .is_none_or(|inner| backup::has_bbolt_magic(&inner) || is_packed(&inner))
}

fn is_packed(head: &[u8]) -> bool {
    Format::of(head).is_some() || OTHER_FORMATS.iter().any(|start| head.starts_with(start))
}
