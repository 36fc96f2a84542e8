//! Recovery of arbitrary bytes: it must not panic, use too much memory, or invent entries.

use bytes::Bytes;
use proptest::prelude::*;
use wal::{
    BATCH_BYTES, Batch, Record, RecoverError, SEGMENT_HEADER_BYTES, Tail, fuzz_recover, recover,
};

const LOG_ID: u64 = 5;

fn batches() -> impl Strategy<Value = Vec<(Vec<u8>, u8)>> {
    prop::collection::vec((prop::collection::vec(any::<u8>(), 0..40), 0..3_u8), 0..12)
}

/// A log of these payloads in one segment. If `synced` is set, each batch records that the previous
/// one was synced.
fn log_of(payloads: &[(Vec<u8>, u8)], synced: bool) -> Vec<u8> {
    segments_of(payloads, synced, usize::MAX).remove(0)
}

/// A log of these payloads, with `per_segment` batches in a segment.
fn segments_of(payloads: &[(Vec<u8>, u8)], synced: bool, per_segment: usize) -> Vec<Vec<u8>> {
    let (header, mut tail) = Tail::begin(LOG_ID);
    let mut files = vec![header.to_vec()];
    for (index, (payload, slot)) in (1..).zip(payloads) {
        if index > 1 && (index as usize - 1).is_multiple_of(per_segment) {
            let (header, next) = tail.next_segment();
            files.push(header.to_vec());
            tail = next;
        }
        let payload = Bytes::copy_from_slice(payload);
        let records = vec![
            Record::Set { slot: *slot, value: payload.clone() },
            Record::Append { index, payload },
        ];
        let batch = Batch { number: tail.next(), records };
        let last_synced = if synced { tail.next() - 1 } else { 0 };
        let file = files.last_mut().expect("the log has a segment");
        tail = tail.encode(&batch, last_synced, file).expect("the batch fits");
    }
    files
}

/// Runs a recovery. Returns whether it succeeded, the largest single read, and the total size of
/// reads.
fn recover_and_measure(bytes: &[u8], length: u64) -> (bool, usize, usize) {
    let mut largest_read = 0;
    let mut total_read = 0;
    let outcome = recover(&[length], |_, at, into| {
        largest_read = largest_read.max(into.len());
        total_read += into.len();
        assert!(at + into.len() as u64 <= length, "read past the end");
        for (at, byte) in (at..).zip(into) {
            *byte = bytes.get(at as usize).copied().unwrap_or(0);
        }
        Ok::<(), ()>(())
    });
    assert_ne!(outcome, Err(RecoverError::Read(())));
    (outcome.is_ok(), largest_read, total_read)
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(4000)
    })]

    #[test]
    fn any_bytes(bytes in prop::collection::vec(any::<u8>(), 0..400), has_header: bool) {
        let mut file = if has_header { Tail::begin(LOG_ID).0.to_vec() } else { Vec::new() };
        file.extend(bytes);
        fuzz_recover(&[&file]);
    }

    #[test]
    fn a_log_with_random_bytes_in_it(
        payloads in batches(),
        synced: bool,
        corruptions in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        moved in any::<(prop::sample::Index, prop::sample::Index, prop::sample::Index)>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut file = log_of(&payloads, synced);
        for (corruption, byte) in corruptions {
            let at = corruption.index(file.len());
            file[at] = byte;
        }
        fuzz_recover(&[&file]);
        // Copies a part of the log to another position.
        let (from, to, count) = moved;
        let from = from.index(file.len()) / 8 * 8;
        let to = to.index(file.len()) / 8 * 8;
        let count = count.index(file.len() - from.max(to) + 1);
        file.copy_within(from..from + count, to);
        fuzz_recover(&[&file]);
        file.truncate(cut.index(file.len() + 1));
        fuzz_recover(&[&file]);
    }

    /// Recovery does not invent entries if segments are damaged, lost or in the wrong order.
    #[test]
    fn segments_in_any_state(
        payloads in batches(),
        per_segment in 1..4_usize,
        corruption in any::<(prop::sample::Index, prop::sample::Index, u8)>(),
        lost in prop::option::of(any::<prop::sample::Index>()),
        swapped in any::<(prop::sample::Index, prop::sample::Index)>(),
        swap: bool,
    ) {
        let mut files = segments_of(&payloads, true, per_segment);
        let intact: Vec<&[u8]> = files.iter().map(Vec::as_slice).collect();
        let (recovered, _) = wal::recover_segments(&intact).unwrap();
        let entries = recovered.entries;
        prop_assert_eq!(entries.len(), payloads.len());

        let count = files.len();
        let (file, at, byte) = corruption;
        let file = &mut files[file.index(count)];
        let at = at.index(file.len());
        file[at] = byte;
        if let Some(lost) = lost {
            files.remove(lost.index(count));
        }
        if swap && !files.is_empty() {
            let a = swapped.0.index(files.len());
            let b = swapped.1.index(files.len());
            files.swap(a, b);
        }
        let files: Vec<&[u8]> = files.iter().map(Vec::as_slice).collect();
        fuzz_recover(&files);
        if let Ok((found, _)) = wal::recover_segments(&files) {
            // The recovered entries must be consecutive entries of the original log.
            let first = found.entries.first().map_or(0, |(index, _)| *index as usize - 1);
            prop_assert_eq!(&found.entries[..], &entries[first..first + found.entries.len()]);
        }
    }

    #[test]
    fn written_records_are_decoded(payloads in batches(), synced: bool, zeros in 0..200_usize) {
        let mut file = log_of(&payloads, synced);
        let end = file.len();
        file.resize(end + zeros, 0);
        let (recovered, _) = wal::recover_bytes(&file).unwrap();
        prop_assert_eq!(recovered.end, end as u64);
        prop_assert_eq!(recovered.torn, None);
        let entries: Vec<_> =
            recovered.entries.iter().map(|(_, payload)| payload.to_vec()).collect();
        let written: Vec<_> = payloads.into_iter().map(|(payload, _)| payload).collect();
        prop_assert_eq!(entries, written);
    }
}

/// A client cannot forge a batch, even if it puts a whole log into a value, because it does not
/// know the log's id.
#[test]
fn a_log_inside_a_value_is_only_a_value() {
    let (header, mut inner_tail) = Tail::begin(LOG_ID + 1);
    let mut inner = header.to_vec();
    for number in 1..=9 {
        let batch = Batch { number, records: Vec::new() };
        inner_tail = inner_tail.encode(&batch, number - 1, &mut inner).unwrap();
    }
    let (header, tail) = Tail::begin(LOG_ID);
    let mut file = header.to_vec();
    // Pad the payload, so that the inner batches are aligned and the search examines them.
    let mut payload = vec![0; 3];
    payload.extend(inner);
    let record = Record::Append { index: 1, payload: Bytes::from(payload) };
    let batch = Batch { number: 1, records: vec![record] };
    tail.encode(&batch, 0, &mut file).unwrap();
    // Damage the outer batch's header, so that recovery searches its payload for later batches.
    file[SEGMENT_HEADER_BYTES] = 0;
    let (recovered, _) = wal::recover_bytes(&file).expect("the log must count as torn");
    assert_eq!((recovered.next, recovered.torn.is_some()), (1, true));
}

/// A large empty file is read in pieces.
#[test]
fn memory_is_bounded_by_the_piece() {
    let file = log_of(&[(vec![1; 30], 0)], true);
    let length = 64 * 1024 * 1024;
    let (recovered, largest_read, total_read) = recover_and_measure(&file, length);
    assert!(recovered);
    assert!(largest_read < 512 * 1024, "{largest_read} bytes at once");
    assert!(total_read < length as usize * 5 / 4, "{total_read} bytes for {length}");
}

/// Recovery never allocates more than the batch limit or the file's size, whatever length a batch's
/// header claims.
#[test]
fn memory_is_bounded_by_the_limit() {
    let payload = Bytes::from(vec![7; BATCH_BYTES / 2]);
    let batch = Batch { number: 1, records: vec![Record::Append { index: 1, payload }] };
    let (header, tail) = Tail::begin(LOG_ID);
    let mut file = header.to_vec();
    tail.encode(&batch, 0, &mut file).unwrap();
    let (_, largest_read, _) = recover_and_measure(&file, file.len() as u64);
    assert!(largest_read <= BATCH_BYTES);
    file.truncate(1000);
    let (recovered, largest_read, _) = recover_and_measure(&file, 1000);
    assert!(recovered);
    assert!(largest_read <= 1000);
}

#[test]
fn a_header_that_claims_four_gibibytes_is_refused() {
    let mut file = log_of(&[(vec![1; 30], 0)], true);
    let header = &mut file[SEGMENT_HEADER_BYTES..];
    header[4..8].copy_from_slice(&(u32::MAX - 7).to_le_bytes());
    let checksum = crc32c::crc32c(&[&LOG_ID.to_le_bytes(), &header[..36]].concat());
    header[36..40].copy_from_slice(&checksum.to_le_bytes());
    assert!(!recover_and_measure(&file, file.len() as u64).0);
}
