//! Guesses which connections belong to one client, for `cut-client` without a name. All come from
//! the same address, so only the times at which they were made tell clients apart.

use std::collections::BTreeMap;
use std::time::Duration;

/// A client of several members connects to all of them within this time.
const DIAL_SPREAD: Duration = Duration::from_millis(100);

/// The connections of the client that has made a chosen one: at each member, the nearest in time.
/// Each connection is given by its id, its member, and the time between it and the chosen one.
pub fn guess_client<Id: Copy + Ord, Member: Ord>(
    connections: impl Iterator<Item = (Id, Member, Duration)>,
) -> Vec<Id> {
    let mut nearest = BTreeMap::new();
    for (id, member, apart) in connections.filter(|(.., apart)| *apart <= DIAL_SPREAD) {
        let best = nearest.entry(member).or_insert((apart, id));
        *best = (apart, id).min(*best);
    }
    nearest.into_values().map(|(_, id)| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_has_the_nearest_connection_at_each_member() {
        let all = [(1, "m1", 5), (2, "m1", 0), (3, "m2", 100), (4, "m3", 101)];
        let all = all.map(|(id, member, ms)| (id, member, Duration::from_millis(ms)));
        assert_eq!(guess_client(all.into_iter()), [2, 3]);
    }
}
