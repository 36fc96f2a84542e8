//! Identity: a member whose data directory is intact is never refused by its peers, and never
//! halts. A member whose directory was wiped or rolled back is refused once its peers are connected
//! to it, which is checked at the end of a run.

use api::report::{MemberReport, Role};

use super::{Check, ensure};

const NAME: &str = "identity";

/// Checks that a member with an intact directory is not refused and has not halted.
pub fn check(machine: &str, report: Option<&MemberReport>) -> Check {
    let role = report.map(|report| &report.role);
    ensure(!matches!(role, Some(Role::Refused(_) | Role::Halted(_))), NAME, || {
        format!("{machine} does not serve although its directory is intact: {role:?}")
    })
}

/// Checks that a member on a wiped or rolled back directory is refused. Its peers must be connected
/// to it.
pub fn check_impostor(machine: &str, damage: &str, report: Option<&MemberReport>) -> Check {
    let role = report.map(|report| &report.role);
    ensure(matches!(role, Some(Role::Refused(_))), NAME, || {
        format!("{machine} runs on a directory that was {damage} and is not refused: {role:?}")
    })
}
