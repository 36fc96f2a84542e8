//! The deadline of an invitation. An invitation ends with its lease, but each new leader gives a
//! lease its whole TTL again. So the id of that lease has the deadline, which all members then know
//! without a field that earlier releases would drop:
//!
//! ```text
//!  bit 62 … 47   46 … 13                   12 … 7   6 … 0
//!      MARK      seconds since 1970, UTC   member   serial number
//! ```
//!
//! The member that receives the grant sets the deadline by its clock. The leader admits nobody
//! after it by its own, and proposes the removal of the invitation. Applying reads no clock.

use api::cluster::Invitation;
use api::limits;

const MARK: u64 = 0x96ed;
const MARK_SHIFT: u32 = 47;
const DEADLINE_SHIFT: u32 = 13;
const LAST_DEADLINE: u64 = (1 << (MARK_SHIFT - DEADLINE_SHIFT)) - 1;
/// The number of leases with one deadline that one member can grant.
pub(crate) const SERIALS: u64 = 1 << 7;

const _: () = assert!(limits::MEMBERS as u64 * SERIALS <= 1 << DEADLINE_SHIFT);

/// The id of a lease that ends `ttl` seconds after `date_ms`. `member` is the position of the
/// granting member in the list, so that no two members choose the same id.
pub(crate) fn lease_id(date_ms: u64, ttl: i64, member: usize, serial: u64) -> i64 {
    let deadline = date_ms.div_ceil(1000).saturating_add(u64::try_from(ttl).unwrap_or(0));
    let number = member as u64 * SERIALS + serial % SERIALS;
    ((MARK << MARK_SHIFT) | (deadline.min(LAST_DEADLINE) << DEADLINE_SHIFT) | number).cast_signed()
}

/// Whether an invitation has a deadline that has passed. A host without a date knows of none.
pub(crate) fn is_overdue(invitation: &Invitation, date_ms: Option<u64>) -> bool {
    let id = invitation.lease.cast_unsigned();
    let deadline_ms = ((id >> DEADLINE_SHIFT) & LAST_DEADLINE) * 1000;
    id >> MARK_SHIFT == MARK && date_ms.is_some_and(|date_ms| deadline_ms <= date_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_overdue_at(lease: i64, date_ms: u64) -> bool {
        is_overdue(&Invitation { lease, ..Invitation::default() }, Some(date_ms))
    }

    #[test]
    fn an_invitation_ends_at_the_first_whole_second_after_its_ttl() {
        let lease = lease_id(5001, 8, limits::MEMBERS - 1, u64::MAX);
        assert!(!is_overdue_at(lease, 13_999) && is_overdue_at(lease, 14_000));
        let longest = lease_id(5001, i64::MAX, 0, 0);
        assert!(longest > 0 && !is_overdue_at(longest, LAST_DEADLINE * 1000 - 1));
        assert!(!is_overdue_at(0, u64::MAX) && !is_overdue_at(7, u64::MAX));
    }

    #[test]
    fn the_ids_that_release_0_5_has_made_on_cloudflare_have_a_deadline() {
        let lease = (0x96ed << 47) | (1_800_000_000 << 13) | 0x1fff;
        assert!(
            !is_overdue_at(lease, 1_799_999_999_999) && is_overdue_at(lease, 1_800_000_000_000)
        );
    }
}
