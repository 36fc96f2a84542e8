//! When the faults of a seed are due: after their pauses, or early, after a number of calls.

use api::kv::{RequestOp, TxnRequest};
use api::session::Request;
use api::watch::WatchRequest;

use crate::{Sent, Time};

/// The time for which a fault that is due waits for a call. The next pause is that much shorter.
pub(crate) const CALL_WAIT_MS: Time = 100;
/// The first early fault comes before one of this many calls.
const EARLY_CALLS: u64 = 3;
/// The faults that an early schedule may skip at once, because they would hit nothing.
const SKIPPED_FAULTS: usize = 32;

/// The words of faults, each with the pause before it.
pub type FaultSequence = Box<dyn Iterator<Item = (Time, String)> + Send>;

pub(crate) struct Generator {
    faults: FaultSequence,
    /// `None` while a fault is under way.
    upcoming: Option<Upcoming>,
    /// The time for which the last fault has waited for a call.
    waited: Time,
    /// For early faults: the fewest calls before the next one.
    fewest_calls: Option<u64>,
    targets: Targets,
}

struct Upcoming {
    words: String,
    due: Time,
    /// For an early fault: the calls that may still pass before it.
    calls_left: Option<u64>,
}

/// What the clients have used so far.
#[derive(Default)]
struct Targets {
    has_lease: bool,
    has_watch: bool,
    has_login: bool,
}

impl Generator {
    pub(crate) fn new(faults: FaultSequence, is_early: bool) -> Self {
        let (fewest_calls, targets) = (is_early.then_some(0), Targets::default());
        Self { faults, upcoming: None, waited: 0, fewest_calls, targets }
    }

    /// An expiry by the clock waits for no call: it has to hit a holder in the middle of its work.
    pub(crate) fn wake_at(&self) -> Option<Time> {
        let Upcoming { words, due, calls_left } = self.upcoming.as_ref()?;
        let waits = calls_left.is_some() || !words.starts_with("expire-lease");
        Some(if waits { *due + CALL_WAIT_MS } else { *due })
    }

    pub(crate) fn draw(&mut self, now: Time) {
        let Some((pause, words)) = self.faults.next() else { return };
        // The pause is the source of chance, so that a seed gives early faults the same order.
        let calls_left = self.fewest_calls.map(|fewest| fewest + pause % (fewest + EARLY_CALLS));
        self.fewest_calls = self.fewest_calls.map(|fewest| (2 * fewest + 1).min(u32::MAX.into()));
        self.plan(now, pause, words, calls_left);
    }

    pub(crate) fn plan(&mut self, now: Time, pause: Time, words: String, calls_left: Option<u64>) {
        let due = now + pause.saturating_sub(self.waited.min(CALL_WAIT_MS));
        self.upcoming = Some(Upcoming { words, due, calls_left });
    }

    /// The words of the upcoming fault, if it is due.
    pub(crate) fn take(&mut self, now: Time) -> Option<String> {
        let upcoming = self.upcoming.as_mut();
        let upcoming = upcoming.filter(|next| next.due <= now || next.calls_left == Some(0))?;
        let mut others = self.faults.by_ref().take(SKIPPED_FAULTS);
        while self.fewest_calls.is_some() && !self.targets.has_one_for(&upcoming.words) {
            let Some((_, words)) = others.next() else {
                upcoming.due = now;
                return None;
            };
            upcoming.words = words;
        }
        self.waited = now.saturating_sub(upcoming.due);
        self.upcoming.take().map(|upcoming| upcoming.words)
    }

    pub(crate) fn record_call(&mut self, sent: Sent) {
        if let Some(Upcoming { calls_left: Some(left), .. }) = &mut self.upcoming {
            *left = left.saturating_sub(1);
        }
        let targets = &mut self.targets;
        match sent {
            Sent::Watch(WatchRequest::Create(_)) => targets.has_watch = true,
            Sent::Call(Request::Authenticate(_)) => targets.has_login = true,
            Sent::Call(Request::Put(put)) => targets.has_lease |= put.lease != 0,
            Sent::Call(Request::Txn(txn)) => targets.has_lease |= uses_lease(txn),
            _ => {}
        }
    }
}

impl Targets {
    fn has_one_for(&self, words: &str) -> bool {
        match words.split(' ').next() {
            Some("expire-lease") => self.has_lease,
            Some("compact") => self.has_watch,
            Some("end-tokens") => self.has_login,
            _ => true,
        }
    }
}

fn uses_lease(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|operation| match operation {
        RequestOp::Put(put) => put.lease != 0,
        RequestOp::Txn(txn) => uses_lease(txn),
        _ => false,
    })
}
