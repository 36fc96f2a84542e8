//! Faults that come by themselves. A seed determines their order and the pauses between them.

use std::ops::Range;
use std::time::Duration;

use ring::digest::{SHA256, digest};
use tokio::time::sleep;

use super::control::Control;
use super::fault::{Fault, Lease};

/// The milliseconds without a fault, and those for which a fault lasts after it has taken effect.
const CALM_MS: Range<u64> = 100..1000;
const FAULT_MS: Range<u64> = 100..1500;
/// The delay of slow links in milliseconds.
const DELAY_MS: Range<u64> = 10..200;

/// One fault, with the time before it and the time until the cluster recovers.
#[derive(Debug, PartialEq, Eq)]
struct Round {
    calm: Duration,
    fault: Fault,
    lasts: Duration,
}

/// Causes faults for ever.
pub(super) async fn run(control: &Control, seed: u64, members: usize) {
    for number in 0.. {
        let Round { calm, fault, lasts } = Round::new(seed, number, members);
        sleep(calm).await;
        let is_over = is_over_at_once(&fault);
        // A test may have caused a fault that prevents this one. The timeline has the error.
        if control.inject(fault).await.is_ok() && is_over {
            continue;
        }
        sleep(lasts).await;
        let _ = control.inject(Fault::Recover).await;
    }
}

impl Round {
    fn new(seed: u64, number: u64, members: usize) -> Self {
        let random = |purpose: u64| {
            let hash = digest(&SHA256, &[seed, number, purpose].map(u64::to_le_bytes).concat());
            u64::from_le_bytes(*hash.as_ref().first_chunk().expect("a hash has 32 bytes"))
        };
        let time = |purpose, ms: Range<u64>| {
            Duration::from_millis(ms.start + random(purpose) % (ms.end - ms.start))
        };
        let member = || match members > 1 && random(0) % 3 == 0 {
            true => "follower".to_owned(),
            false => "leader".to_owned(),
        };
        let mut faults = vec![
            Fault::Crash(member()),
            Fault::Restart(member()),
            Fault::Freeze(member()),
            Fault::LoseMajority,
            Fault::ExpireLease(Lease::Any(random(1))),
            Fault::Compact,
            Fault::EndTokens,
            Fault::DropConnections(None),
            Fault::NoSpace,
            Fault::LoseAnswer(None),
        ];
        if members > 1 {
            faults.extend([Fault::Isolate(member()), Fault::Slow(time(2, DELAY_MS), None)]);
        }
        if members > 3 {
            faults.push(Fault::Split(vec![member(), "follower".into()]));
        }
        let fault = faults.swap_remove((random(3) % faults.len() as u64) as usize);
        Self { calm: time(4, CALM_MS), fault, lasts: time(5, FAULT_MS) }
    }
}

/// Whether a fault leaves nothing to recover from.
fn is_over_at_once(fault: &Fault) -> bool {
    use Fault::{Compact, DropConnections, EndTokens, ExpireLease, Restart};
    matches!(fault, Restart(_) | ExpireLease(_) | Compact | EndTokens | DropConnections(_))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_seed_determines_the_rounds_and_all_faults_come() {
        let rounds = |seed, members| Vec::from_iter((0..200).map(|n| Round::new(seed, n, members)));
        assert_eq!(rounds(7, 3), rounds(7, 3));
        assert_ne!(rounds(7, 3), rounds(8, 3));
        let kinds =
            |members| BTreeSet::from_iter(rounds(7, members).iter().map(|r| r.fault.name()));
        assert_eq!([1, 3, 5].map(|members| kinds(members).len()), [10, 12, 13]);
    }
}
