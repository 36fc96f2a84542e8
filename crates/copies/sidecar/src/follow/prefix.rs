//! Records which prefix a replica follows. A data directory lacks the history of all other keys, so
//! its prefix may later become longer, but not shorter.

use api::Result;
use api::follow::OutOfBand;

use super::local;
use super::source::Source;
use crate::member::Member;

pub(super) async fn record(source: &Source, member: &Member) -> Result<()> {
    let prefix = Some(fingerprint(&source.settings.prefix));
    if member.state().prefix == prefix {
        return Ok(());
    }
    let state = OutOfBand { prefix, ..<_>::default() };
    local::propose_out_of_band(member, state, <_>::default()).await.map(drop)
}

/// Waits until the recorded prefix does not include this member's. Returns the reason to stop.
pub(super) async fn until_conflict(source: &Source, member: &Member) -> String {
    let own = &source.settings.prefix;
    let is_within = |recorded: u64| {
        own.get(..(recorded >> 32) as usize).is_some_and(|start| fingerprint(start) == recorded)
    };
    member.until(|state| state.prefix.is_some_and(|recorded| !is_within(recorded))).await;
    "this data was loaded with another --follow-prefix, and lacks keys of the given one: use \
     the earlier prefix, or start with an empty data directory"
        .into()
}

/// The length of a prefix in the upper half, and its FNV-1a hash in the lower.
fn fingerprint(prefix: &[u8]) -> u64 {
    let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    (prefix.len() as u64) << 32 | u64::from(prefix.iter().fold(0x811c_9dc5, mix))
}
