//! Reads slot 8, in which release 0.5.0 has recorded that the member's NOSPACE alarm is for its
//! disk. That release does not save the cause with the alarms.

use bytes::Bytes;
use litemap::LiteMap;
use prost::Message;

use crate::host::config::StartError;
use crate::identity::read;
use crate::slot;

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct AlarmSlot {
    #[prost(bool, tag = "1")]
    is_for_disk: bool,
    /// The counter of the last boot that has kept the slot up to date.
    #[prost(uint64, tag = "3")]
    boot: u64,
}

/// Whether the boot before the one with this counter has left an alarm for the disk. After a boot
/// that does not keep the slot, the alarm may have any cause.
pub(crate) fn is_for_disk(slots: &LiteMap<u8, Bytes>, boot: u64) -> Result<bool, StartError> {
    let slot_value: Option<AlarmSlot> = read(slots, slot::ALARM)?;
    Ok(slot_value.is_some_and(|slot_value| {
        slot_value.is_for_disk && boot.checked_sub(1) == Some(slot_value.boot)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slot_counts_only_in_the_next_boot() {
        let counts = |slot_value: &'static [u8], boot| {
            let slots = LiteMap::from_iter([(slot::ALARM, Bytes::from_static(slot_value))]);
            is_for_disk(&slots, boot).expect("a valid slot")
        };
        // Both values are of boot 3, and name the entry 2.
        assert!(counts(b"\x08\x01\x10\x02\x18\x03", 4));
        assert!(!counts(b"\x08\x01\x10\x02\x18\x03", 5));
        assert!(!counts(b"\x10\x02\x18\x03", 4));
    }
}
