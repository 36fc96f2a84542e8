//! Determines whether enough members run.

use crate::cluster::rules::card::{Card, Location, State};

/// The number of voters, and of those that run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    voters: usize,
    running: usize,
    /// The number of voters that are starting.
    starting: usize,
}

impl Quorum {
    /// Counts the voters by the states on their cards. `observers` names the non-voting members.
    pub fn of(cards: &[(String, Card)], observers: &[String]) -> Self {
        let voters = || cards.iter().filter(|(name, _)| !observers.contains(name));
        Self {
            voters: voters().count(),
            running: voters().filter(|(_, card)| card.state.runs()).count(),
            starting: voters().filter(|(_, card)| card.state == State::Waiting).count(),
        }
    }

    /// Whether writes are possible now or soon.
    pub fn holds(self) -> bool {
        self.running + self.starting > self.voters / 2
    }
}

/// Whether members that run elsewhere would have no majority without the voters of this page.
pub fn others_depend(cards: &[(String, Card)], observers: &[String]) -> bool {
    let running = || cards.iter().filter(|(_, card)| card.state.runs());
    let is_here = |card: &Card| card.location == Location::Here;
    let own = running().filter(|(name, card)| is_here(card) && !observers.contains(name)).count();
    let all = Quorum::of(cards, observers);
    own > 0 && all.running - own <= all.voters / 2 && running().any(|(_, card)| !is_here(card))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::rules::card::{Facts, card};
    use crate::page::rules::plan::Binding;
    use api::identity::ClusterId;
    use api::report::MemberReport;

    fn cards(running: usize, away: usize) -> Vec<(String, Card)> {
        let binding = Binding::Bound(ClusterId(7));
        let gone = Facts { binding, belongs_here: true, ..Facts::default() };
        let report = Some(MemberReport::default());
        let runs = Facts { is_connected: true, report, ..gone.clone() };
        let all = std::iter::repeat_n(runs, running).chain(std::iter::repeat_n(gone, away));
        all.enumerate().map(|(index, facts)| (index.to_string(), card(&facts))).collect()
    }

    #[test]
    fn others_depend_on_a_page_whose_votes_they_need() {
        let depend = |all, here, observer: &str| {
            let mut cards = cards(all, 0);
            cards.iter_mut().take(here).for_each(|(_, card)| card.location = Location::Here);
            others_depend(&cards, &[observer.into()])
        };
        assert!(depend(4, 3, "3") && depend(3, 2, ""));
        assert!(!depend(3, 3, "") && !depend(3, 1, "") && !depend(4, 1, "0"));
    }

    #[test]
    fn learners_do_not_count() {
        let cards = cards(4, 3);
        let observers = ["0", "1", "2", "6"].map(String::from);
        let quorum = Quorum::of(&cards, &observers);
        assert!(!quorum.holds(), "one running voter of three must not be a majority");
    }
}
