//! Faults that come by themselves, from the first request of a client on.
//!
//! A seed shuffles a deck with all kinds of faults, again and again, so that each kind comes within
//! about twenty seconds. A fault that lasts stays for the next few cards, until `recover`.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use faults::{Due, Fault, Order, Run, Schedule, Time};
use ring::digest::{SHA256, digest};
use tokio::sync::watch;
use tokio::time::timeout;

use super::members::Members;
use super::plan::Plan;
use crate::server::faults::Faults;

/// The milliseconds before a fault, and those before `recover` or `rewind`.
const PAUSE_MS: Range<u64> = 100..500;
const LAST_MS: Range<u64> = 200..1200;
/// The delay of slow links, and the time for which watches fall behind, in milliseconds.
const DELAY_MS: Range<u64> = 10..200;
const BEHIND_MS: Range<u64> = 200..700;
/// The leases that expire in a row, and the milliseconds before each but the last. After other
/// faults, the first in the queue of a lock have mostly given up, so their loss tests nothing.
const EXPIRIES: usize = 4;
const EXPIRY_MS: Range<u64> = 100..300;
/// The most faults that follow one that lasts.
const OVERLAP: u64 = 3;

/// Each kind, with its cards in a deck, and the fewest members that it needs. The kinds that are
/// over at once, and find most bugs, have several cards.
const KINDS: [(&str, usize, usize); 15] = [
    ("crash", 1, 1),
    ("restart", 1, 1),
    ("freeze", 1, 1),
    ("isolate", 1, 2),
    ("split", 1, 4),
    ("slow", 1, 2),
    ("lose-majority", 1, 1),
    ("expire-lease", 3, 1),
    ("compact", 2, 1),
    ("end-tokens", 1, 1),
    ("drop-connections", 1, 1),
    ("no-space", 1, 1),
    ("lose-answer", 2, 1),
    ("cut-client", 1, 1),
    (ON_REQUEST, 1, 1),
];
/// The kind that `all` does not include, because no client of etcd has to outlast it.
const ON_REQUEST: &str = "rewind";
/// The set `routine`: what also happens in a healthy cluster, and fails no call by itself.
const ROUTINE: [&str; 3] = ["expire-lease", "compact", "end-tokens"];

/// The kinds of faults that may come.
#[derive(Clone, Debug)]
pub(crate) struct Kinds(Vec<&'static str>);

/// Causes the faults of a cluster's schedule.
pub(super) struct Chaos {
    faults: Arc<Faults>,
    changes: watch::Receiver<()>,
}

/// Makes the words of faults from a seed, each with the pause before it.
struct Dealer {
    seed: Vec<u8>,
    draws: u64,
    members: usize,
    all: Vec<&'static str>,
    deck: Vec<&'static str>,
    episode: VecDeque<(Duration, String)>,
}

impl Kinds {
    /// The kinds that are chosen and not excluded. None chosen is `all`.
    pub(crate) fn new(chosen: &[String], excluded: &[String], members: usize) -> Result<Self> {
        let names = KINDS.map(|(name, ..)| name);
        let has_kind = |name: &str, kind: &str| match name {
            "all" => kind != ON_REQUEST,
            "routine" => ROUTINE.contains(&kind),
            _ => name == kind,
        };
        let is_known = |name: &&String| names.iter().any(|kind| has_kind(name, kind));
        if let Some(name) = chosen.iter().chain(excluded).find(|name| !is_known(name)) {
            let names = names.join(", ");
            bail!("{name:?} is no fault of chaos; these are: all, {names}, and the set routine");
        }
        let has = |list: &[String], kind: &str| list.iter().any(|name| has_kind(name, kind));
        let is_chosen = |kind: &str| has(chosen, kind) || (chosen.is_empty() && kind != ON_REQUEST);
        let kinds = names.into_iter().filter(|kind| is_chosen(kind) && !has(excluded, kind));
        let kinds = Self(kinds.collect());
        ensure!(!kinds.cards(members).is_empty(), "no fault is left for --members {members}");
        Ok(kinds)
    }

    fn cards(&self, members: usize) -> Vec<&'static str> {
        let kinds =
            KINDS.iter().filter(|(name, _, least)| self.0.contains(name) && members >= *least);
        kinds.flat_map(|&(name, cards, _)| std::iter::repeat_n(name, cards)).collect()
    }
}

impl Chaos {
    pub(super) fn new(plan: Option<&Plan>, members: usize, faults: &Arc<Faults>) -> Self {
        faults.rules.lock().schedule = match plan {
            Some(Plan::Seeded { seed, name, kinds, is_early }) => {
                let steps = Dealer::new(*seed, name, kinds, members);
                let steps = steps.map(|(pause, words)| (pause.as_millis() as Time, words));
                Schedule::seeded(Box::new(steps), *is_early)
            }
            Some(Plan::Recorded(steps)) => Schedule::recorded(steps.clone()),
            None => Schedule::default(),
        };
        Self { faults: faults.clone(), changes: faults.schedule.subscribe() }
    }

    /// Waits until a fault is due. Dropping the future loses none.
    pub(super) async fn next(&mut self) -> Due {
        loop {
            let wait = {
                let (schedule, now) = (&mut self.faults.rules.lock().schedule, self.faults.now());
                if let Some(due) = schedule.take_due(now) {
                    return due;
                }
                schedule.wake_at().map(|at| Duration::from_millis(at.saturating_sub(now)))
            };
            // Both a change and the end of the wait call for another look.
            let _ = timeout(wait.unwrap_or(Duration::MAX), self.changes.changed()).await;
        }
    }

    pub(super) async fn cause(&self, due: Due, members: &mut Members) {
        let words = members.run(Run::prepare(&self.faults.rules, due)).await;
        let fault = words.ok().and_then(|words| Fault::parse(words.concat().as_bytes()).ok());
        let fault = fault.expect("a plan has only valid faults");
        if fault == Fault::EndChaos {
            self.end();
        }
        let is_met_under_way = Schedule::is_met_under_way(&fault);
        let observe = |order: &Order| {
            let waits = matches!(order, Order::Pause { .. } | Order::Sleep(_) | Order::Call { .. });
            if is_met_under_way && waits {
                self.change(Schedule::struck);
            } else if waits {
                // The rules open the gate themselves while `compact` holds events.
                self.faults.schedule.send_replace(());
            }
        };
        // An earlier fault may prevent this one. The timeline has the error.
        let _ = members.run_observed(Run::fault(&self.faults.rules, fault), observe).await;
        self.change(|schedule| schedule.finish(self.faults.now()));
    }

    pub(super) fn end(&self) {
        self.change(Schedule::end);
    }

    fn change(&self, change: impl FnOnce(&mut Schedule)) {
        change(&mut self.faults.rules.lock().schedule);
        self.faults.schedule.send_replace(());
    }
}

impl Dealer {
    fn new(seed: u64, name: &str, kinds: &Kinds, members: usize) -> Self {
        let seed = [&seed.to_le_bytes(), name.as_bytes()].concat();
        let (all, deck, episode) = (kinds.cards(members), Vec::new(), VecDeque::new());
        Self { seed, draws: 0, members, all, deck, episode }
    }

    fn below(&mut self, end: u64) -> u64 {
        self.draws += 1;
        let hash = digest(&SHA256, &[&self.draws.to_le_bytes(), &*self.seed].concat());
        u64::from_le_bytes(*hash.as_ref().first_chunk().expect("a hash has 32 bytes")) % end
    }

    fn time(&mut self, ms: Range<u64>) -> Duration {
        Duration::from_millis(ms.start + self.below(ms.end - ms.start))
    }

    fn add(&mut self, pause_ms: Range<u64>, words: impl Into<String>) {
        let pause = self.time(pause_ms);
        self.episode.push_back((pause, words.into()));
    }

    /// Deals faults up to the next `recover`, or one fault that needs none.
    fn deal_episode(&mut self) {
        // The faults that may still overlap, and the members that may still fail.
        let (mut left, mut spare) = (None, (self.members - 1) / 2);
        while left != Some(0) {
            if self.deck.is_empty() {
                self.deck.clone_from(&self.all);
            }
            let index = self.below(self.deck.len() as u64);
            let kind = self.deck.swap_remove(index as usize);
            self.deal(kind);
            let failed = match kind {
                "crash" | "freeze" | "isolate" => 1,
                "split" => 2,
                "lose-majority" => self.members,
                _ => 0,
            };
            let lasts = failed > 0 || ["slow", "no-space", "cut-client"].contains(&kind);
            left = match (left, spare.checked_sub(failed)) {
                // Without a majority no further fault is possible.
                (_, None) => Some(0),
                (Some(left), _) => Some(left - 1),
                (None, _) if lasts => Some(self.below(OVERLAP + 1)),
                (None, _) => return,
            };
            spare = spare.saturating_sub(failed);
        }
        self.add(LAST_MS, "recover");
    }

    fn deal(&mut self, kind: &str) {
        let member = if self.members > 1 && self.below(3) == 0 { "follower" } else { "leader" };
        let words = match kind {
            "crash" | "restart" | "freeze" | "isolate" => format!("{kind} {member}"),
            "split" => format!("split {member} follower"),
            "slow" => format!("slow {:?}", self.time(DELAY_MS)),
            "compact" => format!("compact {:?}", self.time(BEHIND_MS)),
            "expire-lease" => {
                (1..EXPIRIES).for_each(|_| self.add(EXPIRY_MS, "expire-lease holder"));
                format!("{kind} {}", ["any", "holder"][self.below(2) as usize])
            }
            "lose-answer" => "lose-next-answer".into(),
            ON_REQUEST => "save".into(),
            _ => kind.into(),
        };
        self.add(PAUSE_MS, words);
        if kind == ON_REQUEST {
            self.add(LAST_MS, ON_REQUEST);
        }
    }
}

impl Iterator for Dealer {
    type Item = (Duration, String);

    fn next(&mut self) -> Option<Self::Item> {
        if self.episode.is_empty() && !self.all.is_empty() {
            self.deal_episode();
        }
        self.episode.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn names(seed: u64, chosen: &str, excluded: &str, members: usize) -> Result<Vec<String>> {
        let list = |text: &str| Vec::from_iter(text.split_whitespace().map(String::from));
        let kinds = Kinds::new(&list(chosen), &list(excluded), members)?;
        let steps = Dealer::new(seed, "", &kinds, members).take(50);
        steps.map(|(_, words)| Ok(Fault::parse(words.as_bytes())?.name().to_owned())).collect()
    }

    #[test]
    fn a_seed_determines_the_faults_and_all_kinds_come_soon() {
        let all = |seed, members| names(seed, "", "", members).unwrap();
        assert_eq!(all(7, 3), all(7, 3));
        assert_ne!(all(7, 3), all(8, 3));
        for seed in 0..20 {
            let kinds = [1, 3, 5].map(|members| BTreeSet::from_iter(all(seed, members)).len());
            assert_eq!(kinds, [12, 14, 15], "with `recover`, and without `rewind`");
        }
        let overlaps = |pair: &[String]| pair[0] == "crash" && pair[1] != "recover";
        assert!((0..20).any(|seed| all(seed, 3).windows(2).any(overlaps)));
    }

    #[test]
    fn kinds_are_chosen_and_excluded() {
        let kinds = |chosen, excluded| names(1, chosen, excluded, 3).map(BTreeSet::from_iter);
        let rewinds = kinds("compact rewind crash", "crash").unwrap();
        assert_eq!(Vec::from_iter(rewinds), ["compact", "rewind", "save"]);
        assert_eq!(kinds("routine", "").unwrap(), BTreeSet::from(ROUTINE.map(String::from)));
        assert!(!kinds("", "routine").unwrap().contains("compact"));
        assert!(!kinds("", "crash").unwrap().contains("crash"));
        assert!(kinds("all rewind", "").unwrap().contains("rewind"));
        assert!(kinds("crush", "").unwrap_err().to_string().contains("these are: all, crash"));
        assert!(kinds("split", "").unwrap_err().to_string().contains("no fault is left"));
    }
}
