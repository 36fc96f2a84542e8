//! Slot 8: whether this member's NOSPACE alarm is for its disk. The replicated alarm has no cause.
//!
//! The note is written before the alarm is proposed, so it also covers an entry that a snapshot
//! skips. From then on it follows the entries for that alarm: any other one that raises it, such as
//! an operator's, makes the cause unknown.

use api::maintenance::AlarmAction;
use prost::Message;
use wal::Record;

use crate::local::slot;

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct AlarmNote {
    #[prost(bool, tag = "1")]
    pub(crate) is_for_disk: bool,
    /// The last entry that the note has taken into account. A start applies entries again.
    #[prost(uint64, tag = "2")]
    pub(crate) index: u64,
    /// The counter of the last boot that has kept the note. Release 0.4.0 ignores the slot, so
    /// after one of its boots the alarm may have any cause.
    #[prost(uint64, tag = "3")]
    pub(crate) boot: u64,
}

impl AlarmNote {
    /// Takes the note over into a new boot. Returns the record, if it is still needed.
    pub(crate) fn renew(&mut self, boot: u64) -> Option<Record> {
        let is_current = std::mem::replace(&mut self.boot, boot) + 1 == boot;
        self.is_for_disk &= is_current;
        self.is_for_disk.then(|| self.record())
    }

    /// Notes that the alarm is about to be proposed for the disk.
    pub(crate) fn begin(&mut self, applied: u64) -> Option<Record> {
        self.set(true, applied.max(self.index))
    }

    /// Follows an entry that raises or disarms this member's alarm.
    pub(crate) fn apply(&mut self, index: u64, change: Change) -> Option<Record> {
        let is_for_disk = match change.action {
            _ if index <= self.index => return None,
            AlarmAction::Get => return None,
            AlarmAction::Activate => change.is_for_disk && (self.is_for_disk || !change.was_raised),
            AlarmAction::Deactivate => false,
        };
        self.set(is_for_disk, index)
    }

    fn set(&mut self, is_for_disk: bool, index: u64) -> Option<Record> {
        let was_for_disk = std::mem::replace(&mut self.is_for_disk, is_for_disk);
        self.index = index;
        (was_for_disk != is_for_disk).then(|| self.record())
    }

    fn record(&self) -> Record {
        slot::record(slot::ALARM, self.encode_to_vec())
    }
}

/// An entry for this member's alarm.
#[derive(Clone, Copy)]
pub(crate) struct Change {
    pub(crate) action: AlarmAction,
    /// Whether this member has proposed it for its disk.
    pub(crate) is_for_disk: bool,
    pub(crate) was_raised: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_boot_of_an_earlier_release_makes_the_cause_unknown() {
        let mut note = AlarmNote { is_for_disk: true, index: 0, boot: 1 };
        assert!(note.renew(2).is_some() && note.is_for_disk);
        assert!(note.renew(4).is_none() && !note.is_for_disk);
    }
}
