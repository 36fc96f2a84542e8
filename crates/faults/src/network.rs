//! Cut and slow links between members.

use std::collections::{BTreeMap, BTreeSet};

/// The state of the links between all members. The default has no faults.
///
/// As with TCP on a network that loses packets, a host loses and reorders no frame of a link, nor
/// the news of its end. It holds them back until the link is healed.
#[derive(Default)]
pub struct Network {
    /// Each pair of members that cannot reach each other, in both orders.
    cuts: BTreeSet<(String, String)>,
    /// A leader that crashes. etcd's members do not notice that by its links, so these are cut.
    pub(crate) silent: Option<String>,
    /// The delay on the links of a member, and for `None` on all links.
    delays: BTreeMap<Option<String>, u64>,
}

impl Network {
    /// The milliseconds that a frame takes between two members; `None` if their link is cut.
    #[must_use]
    pub fn delay(&self, one: &str, other: &str) -> Option<u64> {
        let is_silent = self.silent.as_ref().is_some_and(|name| (name == one) != (name == other));
        let is_cut = is_silent || self.cuts.iter().any(|(from, to)| from == one && to == other);
        let applies = |member: &Option<String>| {
            member.as_ref().is_none_or(|member| member == one || member == other)
        };
        let delays = self.delays.iter().filter(|(member, _)| applies(member));
        (!is_cut).then(|| delays.map(|(_, delay)| *delay).max().unwrap_or_default())
    }

    pub(crate) fn cut(&mut self, one: &str, other: &str) {
        self.cuts.extend([(one.into(), other.into()), (other.into(), one.into())]);
    }

    pub(crate) fn slow(&mut self, member: Option<String>, delay_ms: u64) {
        self.delays.insert(member, delay_ms);
    }

    pub(crate) fn longest_delay(&self) -> u64 {
        self.delays.values().copied().max().unwrap_or_default()
    }
}
