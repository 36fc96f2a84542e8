//! Packs a backup in each way, and in ways that must be refused.

use std::io::{Cursor, Write as _};

use backup::Metadata;
use flate2::write::GzEncoder;
use zip::write::SimpleFileOptions;

use super::*;
use crate::tar_headers::HEADER_BYTES;

impl Sink for Vec<u8> {
    fn begin(&mut self, _: u64) -> Result<(), String> {
        Ok(())
    }

    fn write(&mut self, bytes: &[u8], _: Amount) -> Result<(), String> {
        self.extend(bytes);
        Ok(())
    }
}

fn unpacked(file: &[u8]) -> Result<Vec<u8>, String> {
    let (file, mut sink) = (Bytes::copy_from_slice(file), Vec::new());
    assert!(is_packed(&file));
    unpack(&file, &mut sink).map(|_| sink)
}

fn warning(file: &[u8]) -> Option<String> {
    unpack(&Bytes::copy_from_slice(file), &mut Vec::new()).expect("unpack")
}

fn backup() -> Vec<u8> {
    let mut file = Vec::new();
    let append = |bytes: &[u8]| {
        file.extend_from_slice(bytes);
        Ok(())
    };
    backup::write(&Metadata::default(), std::iter::empty, append).expect("write a backup");
    file
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("compress");
    encoder.finish().expect("compress")
}

fn tar(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (name, bytes) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        builder.append_data(&mut header, name, *bytes).expect("append");
    }
    builder.into_inner().expect("finish")
}

fn zip(files: &[(&str, &[u8])], is_large: bool) -> Vec<u8> {
    let mut writer = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        writer.start_file(name, SimpleFileOptions::default().large_file(is_large)).expect("start");
        writer.write_all(bytes).expect("write");
    }
    writer.finish().expect("finish").into_inner()
}

#[test]
fn the_backup_is_found_among_other_files_in_each_format() {
    let backup = backup();
    let files = [("._snapshot.db", &b"resource fork"[..]), ("a/snapshot", &backup), ("z", b"")];
    let in_two_parts = [gzip(&backup[..5000]), gzip(&backup[5000..])].concat();
    let (plain, large) = (zip(&files, false), zip(&files, true));
    for file in [gzip(&backup), in_two_parts, tar(&files), gzip(&tar(&files)), plain, large] {
        assert!(unpacked(&file) == Ok(backup.clone()));
    }
    assert!(!is_packed(&Bytes::from(backup)) && !is_packed(&Bytes::new()));
}

#[test]
fn a_file_with_no_backup_or_with_two_is_refused() {
    let backup = backup();
    let two = [("a.db", &*backup), ("b.db", &backup)];
    for file in [tar(&two), zip(&two, false)] {
        assert!(
            unpacked(&file).is_err_and(|why| why.contains(r#"several backups, "a.db" and "b.db""#))
        );
    }
    for file in [gzip(b"text"), tar(&[("a", b"text")]), zip(&[("a", b"text")], false)] {
        assert!(unpacked(&file).is_err_and(|why| why.contains("has no backup")));
    }
}

#[test]
fn a_packed_file_inside_is_not_passed_over() {
    let backup = backup();
    for newer in [gzip(&backup), zip(&[("a", &backup)], false), b"\xfd7zXZ\0".into()] {
        let file = tar(&[("monday", &backup), ("tuesday", &newer)]);
        assert!(unpacked(&file).is_err_and(|why| why.contains(r#""tuesday" in it is packed"#)));
        assert!(unpacked(&gzip(&newer)).is_err_and(|why| why.contains("is packed too")));
    }
}

#[test]
fn a_file_in_an_unknown_wrapper_is_named_with_the_backup_that_was_opened() {
    let backup = backup();
    let mut v7_tar = tar(&[("a.db", &backup)]);
    v7_tar[257..265].fill(0);
    let gpg = [b"\x8c\x0d\x04\x09", &[0xa7; 300][..]].concat();
    let age = format!("-----BEGIN AGE ENCRYPTED FILE-----\n{}", "YWdl".repeat(200)).into_bytes();
    for newer in [gzip(&gpg), gpg, age, v7_tar] {
        let (old, new) = (("monday", &*backup), ("tuesday", &*newer));
        for file in [tar(&[old, new]), gzip(&tar(&[new, old])), zip(&[old, new], false)] {
            let warning = warning(&file).expect("a warning");
            assert!(warning.contains(r#""monday" in this archive was opened, and not "tuesday"."#));
        }
    }
}

#[test]
fn only_files_that_cannot_be_backups_are_not_named() {
    let (backup, text) = (backup(), [b'a'; MAGIC_BYTES]);
    let attributes = [b"\x00\x05\x16\x07", &[0xff; 4000][..]].concat();
    let files = [("d/", &[][..]), ("._a", &attributes), ("a", &backup), ("sum", &text[1..])];
    assert_eq!((warning(&tar(&files)), warning(&gzip(&backup))), (None, None));
    assert!(warning(&tar(&[("a", &backup), ("text", &text)])).is_some());
}

#[test]
fn the_largest_of_many_files_are_named() {
    let backup = backup();
    let mut files = vec![("small", &[0xff; 9][..]); others::NAMED_MAX];
    files.push(("a.db", &backup));
    assert!(warning(&tar(&files)).is_some_and(|text| !text.contains("more")));
    files.push(("large", &[0xff; 10]));
    let warning = warning(&tar(&files)).expect("a warning");
    assert!(warning.contains(r#"not "large", "small""#) && warning.contains("and 1 more."));
}

#[test]
fn a_compressed_log_is_passed_over_and_named() {
    let backup = backup();
    for (name, log) in [("syslog.2.gz", gzip(b"a line")), ("etcd.log.xz", b"\xfd7zXZ\0".into())] {
        let file = tar(&[(name, &log), ("a.db", &backup)]);
        assert!(unpacked(&file) == Ok(backup.clone()));
        assert!(warning(&file).is_some_and(|text| text.contains(name)));
    }
    for hidden in [gzip(&backup), gzip(&tar(&[("b.db", &backup)])), b"\x1f\x8bdamaged".into()] {
        let file = tar(&[("a.db", &backup), ("etcd.log.gz", &hidden)]);
        assert!(unpacked(&file).is_err_and(|why| why.contains("is packed too")));
    }
}

#[test]
fn zeros_after_gzip_are_skipped_and_hide_nothing() {
    let backup = backup();
    for file in [gzip(&backup), gzip(&tar(&[("a.db", &backup)]))] {
        for zeros in [1, CHUNK_BYTES + 1] {
            let padded = [file.clone(), vec![0; zeros]].concat();
            assert!(unpacked(&padded) == Ok(backup.clone()));
            assert!(unpacked(&padded.repeat(2)).is_err_and(|why| why.contains("several backups")));
            let followed = [&padded[..], b"something else"].concat();
            assert!(unpacked(&followed).is_err_and(|why| why.contains("damaged")));
        }
    }
}

#[test]
fn joined_zip_files_are_refused() {
    let backup = backup();
    let file = [zip(&[("tuesday.db", &backup)], false), zip(&[("old", &backup)], false)].concat();
    assert!(unpacked(&file).is_err_and(|why| why.contains("several archives")));
}

#[test]
fn a_backup_that_an_archive_does_not_list_is_not_passed_over() {
    let backup = backup();
    let (one, two) = ([("a.db", &*backup)], [("a.db", &*backup), ("b.db", &*backup)]);
    let refusal = |file: &[u8]| unpacked(file).err().unwrap_or_default();
    assert!(refusal(&[zip(&one, false), gzip(&backup)].concat()).contains("after the end"));
    assert_eq!(refusal(&[zip(&one, false), vec![0; 4096]].concat()), "");
    let mut same_names = zip(&two, false);
    while let Some(at) = same_names.windows(4).position(|name| name == b"b.db") {
        same_names[at] = b'a';
    }
    assert!(refusal(&same_names).contains("the same name"));
    assert!(refusal(&tar(&two)[..tar(&one).len() - 1024]).contains("cut off"));
}

#[test]
fn a_backup_that_is_appended_is_not_passed_over() {
    let backup = backup();
    let archive = tar(&[("a.db", &backup)]);
    for file in [gzip(&backup), gzip(&archive), archive] {
        assert!(unpacked(&file.repeat(2)).is_err_and(|why| why.contains("several backups")));
    }
}

#[test]
fn damage_is_never_passed_on() {
    let backup = backup();
    let files = [("a.db", &*backup)];
    for file in [gzip(&backup), gzip(&tar(&files)), zip(&files, false)] {
        for index in 4..file.len() {
            let mut changed = file.clone();
            changed[index] ^= 4;
            for damaged in [&changed, &file[..index]] {
                assert!(unpacked(damaged).ok().is_none_or(|bytes| bytes == backup), "{index}");
            }
        }
    }
    assert!(unpacked(&tar(&files)[..9000]).is_err_and(|why| why.contains("cut off")));
}

#[test]
fn a_file_that_unpacks_to_too_much_is_refused_early() {
    let mut header = tar::Header::new_gnu();
    header.set_size(MAX_BYTES);
    header.set_cksum();
    assert!(unpacked(&gzip(header.as_bytes())).is_err_and(|why| why.contains("more than 16 GiB")));
    // These are 1,000 MiB of zeros behind a small backup.
    let bomb = [gzip(&backup()), gzip(&vec![0; 10 << 20]).repeat(100)].concat();
    assert!(unpacked(&bomb).is_err_and(|why| why.contains("far more than its database")));
}

/// A file with a backup, before which are these bytes.
fn unpacked_after(start: &[u8]) -> Result<Vec<u8>, String> {
    unpacked(&[start, &tar(&[("a.db", &backup())])].concat())
}

#[test]
fn the_headers_of_an_entry_are_refused_before_they_take_memory() {
    use tar::EntryType::{GNULongLink, GNULongName, GNUSparse, XHeader};
    let header = |kind, bytes| {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(bytes);
        header.as_gnu_mut().expect("a header of GNU").set_is_extended(kind == GNUSparse);
        header.set_cksum();
        header.as_bytes().to_vec()
    };
    let is_refused = |start: &[u8]| unpacked_after(start).is_err_and(|why| why.contains("1 MiB"));
    let most = HEADER_BYTES - 2 * TAR_BLOCK_BYTES;
    for kind in [GNULongName, GNULongLink, XHeader] {
        let headers = |bytes: u64| [header(kind, bytes), vec![0; bytes as usize]].concat();
        assert!(unpacked_after(&headers(most)) == Ok(backup()));
        assert!(is_refused(&headers(most + TAR_BLOCK_BYTES)));
        // The rest of the announced gigabyte is never asked for.
        assert!(is_refused(&[header(kind, 1 << 30), vec![0; HEADER_BYTES as usize]].concat()));
    }
    let mut map = tar::GnuExtSparseHeader::new();
    map.set_is_extended(true);
    let blocks = (HEADER_BYTES / TAR_BLOCK_BYTES) as usize;
    assert!(is_refused(&[header(GNUSparse, 0), map.as_bytes().repeat(blocks)].concat()));
}

#[test]
fn data_and_padding_do_not_count_as_headers() {
    let bytes = 2 * HEADER_BYTES as usize;
    let start = [tar(&[("other", &vec![1; bytes + 1])]), vec![0; bytes]].concat();
    assert!(unpacked_after(&start) == Ok(backup()));
}

#[test]
fn the_files_of_a_member_are_refused_even_beside_a_database_of_etcd() {
    let (backup, store) = (backup(), &b"redb\x1a\n\xa9\r\n"[..]);
    let (old, new) = (("member.etcd-1/snap/db", &backup[..]), ("store-00000001", store));
    for file in [tar(&[old, new]), zip(&[new, old], false), gzip(store)] {
        assert!(unpacked(&file).is_err_and(|why| why.contains("a member of Kvorum")));
    }
}
