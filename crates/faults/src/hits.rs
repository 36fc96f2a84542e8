//! Whether the faults of chaos have reached the clients of a cluster.

use std::collections::BTreeSet;

use api::Error;

use crate::Fault;

/// What the faults of chaos have done. Those that a test causes itself do not count.
#[derive(Clone, Default)]
pub struct Hits {
    /// Whether the fault under way is one of chaos.
    pub(crate) is_chaos: bool,
    /// Whether a call waits at the gate for that fault.
    has_held_call: bool,
    /// That fault, until it has taken effect, and whether a client has met it so far.
    attempt: Option<(Evidence, bool)>,
    /// What would show that a client has met one of the faults that have taken effect.
    expected: BTreeSet<Evidence>,
    has_hit: bool,
    /// Whether a fault has come that a client can meet without a member's knowledge.
    has_unobservable: bool,
    /// Whether a fault has kept clients from reaching a member.
    has_outage: bool,
    /// Whether there has been traffic since an outage, which may have waited for its end.
    may_have_waited: bool,
    has_effect: bool,
    failures: Option<(usize, String)>,
}

/// Whether a fault of chaos has hit a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A client has met a fault.
    Hit,
    /// No member has seen that, but members cannot see it all, such as a refused connection.
    Unknown,
    /// No client has met a fault.
    Missed,
}

/// What shows that a client has met a fault.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    /// Traffic or an error from now on.
    LaterTraffic,
    /// Traffic or an error until `heal` or `recover`.
    TrafficUntilHealed,
    /// Traffic or an error until `recover`.
    TrafficUntilRecovered,
    /// Traffic or an error while the fault is under way.
    TrafficMeanwhile,
    CompactedError,
    TokenError,
    NoSpaceError,
    /// The loss of the very answer that chaos has armed.
    LostAnswer,
}

impl Hits {
    /// Whether a fault has hit, given whether the tests have failed.
    #[must_use]
    pub fn verdict(&self, has_failed: bool) -> Verdict {
        if self.has_hit || matches!(self.attempt, Some((_, true))) {
            return Verdict::Hit;
        }
        // The events that `compact` holds back can fail a test, even before the compaction.
        let is_holding = matches!(self.attempt, Some((Evidence::CompactedError, _)));
        match self.may_have_waited || (has_failed && (self.has_unobservable || is_holding)) {
            true => Verdict::Unknown,
            false => Verdict::Missed,
        }
    }

    /// Whether a harmful fault has taken effect.
    #[must_use]
    pub fn has_effect(&self) -> bool {
        self.has_effect
    }

    /// The number of faults that have failed or have found no lease, and the line of the first.
    #[must_use]
    pub fn failures(&self) -> Option<&(usize, String)> {
        self.failures.as_ref()
    }

    pub(crate) fn begin_chaos(&mut self, has_held_call: bool) {
        (self.is_chaos, self.has_held_call) = (true, has_held_call);
    }

    pub(crate) fn end_chaos(&mut self) {
        self.is_chaos = false;
        self.expected.remove(&Evidence::TrafficMeanwhile);
    }

    /// Records a fault that begins, be it one of chaos or of the test.
    pub(crate) fn record_fault(&mut self, fault: &Fault) {
        let ended: &[_] = match fault {
            Fault::Heal => &[Evidence::TrafficUntilHealed],
            Fault::Recover | Fault::EndChaos => &[
                Evidence::TrafficUntilHealed,
                Evidence::TrafficUntilRecovered,
                Evidence::NoSpaceError,
            ],
            _ => &[],
        };
        self.expected.retain(|evidence| !ended.contains(evidence));
        let Some(evidence) = Evidence::of(fault) else { return };
        if self.is_chaos {
            self.attempt = Some((evidence, self.has_held_call && evidence.is_traffic()));
        } else if !evidence.is_traffic() {
            // From now on, the test's own fault explains the error.
            self.expected.remove(&evidence);
        }
    }

    /// Records that the fault under way has taken effect.
    pub(crate) fn record_effect(&mut self) {
        let Some((evidence, is_met)) = self.attempt.take() else { return };
        self.expected.insert(evidence);
        self.has_effect = true;
        self.has_hit |= is_met;
        // Other faults can fail a test without any error: by an alarm, a revision or a closed port.
        self.has_unobservable |= evidence != Evidence::LostAnswer;
        self.has_outage |= evidence.is_outage();
    }

    /// Records that the fault under way has failed.
    pub(crate) fn record_failure(&mut self, line: &str) {
        if self.is_chaos {
            self.attempt = None;
            self.failures.get_or_insert_with(|| (0, line.into())).0 += 1;
        }
    }

    /// Records a call that waits at the gate.
    pub(crate) fn record_held_call(&mut self) {
        self.has_held_call = true;
        if let Some((evidence, is_met)) = &mut self.attempt {
            *is_met |= evidence.is_traffic();
        }
    }

    /// Records a request that reaches a member, or a deletion that a watch reports.
    pub(crate) fn record_traffic(&mut self) {
        self.may_have_waited |= self.has_outage;
        self.observe(Evidence::is_traffic);
    }

    /// Records an error that a client is given.
    pub(crate) fn record_error(&mut self, text: &str) {
        let is_given = |error: Error| text.contains(error.text());
        self.observe(|evidence| evidence.is_traffic() || evidence.error().is_some_and(is_given));
    }

    /// Records that an answer is lost because chaos has armed that.
    pub(crate) fn record_lost_answer(&mut self) {
        self.has_hit = true;
    }

    /// Records that a client has compacted the history itself.
    pub(crate) fn record_own_compaction(&mut self) {
        self.expected.remove(&Evidence::CompactedError);
    }

    fn observe(&mut self, is_shown: impl Fn(Evidence) -> bool) {
        self.has_hit |= self.expected.iter().any(|evidence| is_shown(*evidence));
        if let Some((evidence, is_met)) = &mut self.attempt {
            // While `compact` still holds events, its error has another cause.
            *is_met |= *evidence != Evidence::CompactedError && is_shown(*evidence);
        }
    }
}

impl Evidence {
    /// `None` if the fault does no harm.
    fn of(fault: &Fault) -> Option<Self> {
        Some(match fault {
            Fault::Save | Fault::Heal | Fault::Recover | Fault::EndChaos => return None,
            Fault::Thaw(_) | Fault::Find(_) | Fault::Client(_) => return None,
            Fault::ExpireLease(_) | Fault::Rewind => Self::LaterTraffic,
            Fault::Isolate(_) | Fault::Split(_) | Fault::Slow(..) => Self::TrafficUntilHealed,
            Fault::Crash(_) | Fault::Freeze(_) | Fault::LoseMajority | Fault::CutClient(_) => {
                Self::TrafficUntilRecovered
            }
            Fault::Restart(_) | Fault::DropConnections(_) => Self::TrafficMeanwhile,
            Fault::Compact(_) => Self::CompactedError,
            Fault::EndTokens => Self::TokenError,
            Fault::NoSpace => Self::NoSpaceError,
            Fault::LoseAnswer(_) => Self::LostAnswer,
        })
    }

    fn error(self) -> Option<Error> {
        match self {
            Self::CompactedError => Some(Error::Compacted),
            Self::TokenError => Some(Error::InvalidAuthToken),
            Self::NoSpaceError => Some(Error::NoSpace),
            _ => None,
        }
    }

    fn is_traffic(self) -> bool {
        self.is_outage() || matches!(self, Self::LaterTraffic | Self::TrafficUntilHealed)
    }

    /// Whether the fault keeps clients from reaching a member.
    fn is_outage(self) -> bool {
        matches!(self, Self::TrafficUntilRecovered | Self::TrafficMeanwhile)
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Hit, Missed, Unknown};
    use super::*;

    /// The verdicts for tests that pass and that fail. An event is a fault of chaos, one that
    /// `fails`, one of the test's `own`, a `call`, a `held` call, or an `error`.
    fn verdicts(events: &str) -> [Verdict; 2] {
        let mut hits = Hits::default();
        let fault = |words: &str| Fault::parse(words.as_bytes()).expect("a fault");
        for event in events.split(", ") {
            match event.split_once(' ').unwrap_or((event, "")) {
                ("call", _) => hits.record_traffic(),
                ("error", text) => hits.record_error(text),
                ("own", words) => hits.record_fault(&fault(words)),
                (kind, words) => {
                    let is_held = kind == "held" || kind == "fails";
                    hits.begin_chaos(is_held);
                    hits.record_fault(&fault(if is_held { words } else { event }));
                    if kind == "fails" {
                        hits.record_failure(event);
                    } else {
                        hits.record_effect();
                    }
                    hits.end_chaos();
                }
            }
        }
        [false, true].map(|has_failed| hits.verdict(has_failed))
    }

    #[test]
    fn a_fault_hits_only_if_it_takes_effect_and_a_client_meets_it() {
        for (events, expected) in [
            ("held save, held heal, held recover, call", [Missed, Missed]),
            ("own crash m1, call", [Missed, Missed]),
            ("fails cut-client, call", [Missed, Missed]),
            ("call, isolate m1, recover, call", [Missed, Unknown]),
            ("isolate m1, call", [Hit, Hit]),
            ("call, expire-lease any", [Missed, Unknown]),
            ("call, rewind", [Missed, Unknown]),
            ("no-space, call", [Missed, Unknown]),
            ("expire-lease any, recover, call", [Hit, Hit]),
            ("held restart m1", [Hit, Hit]),
            ("call, crash m1", [Missed, Unknown]),
            ("crash m1, call", [Hit, Hit]),
            ("crash m1, recover, call", [Unknown, Unknown]),
            ("held compact, call", [Missed, Unknown]),
            ("held lose-next-answer, error etcdserver: request timed out", [Missed, Missed]),
        ] {
            assert_eq!(verdicts(events), expected, "{events}");
        }
    }

    #[test]
    fn an_error_before_the_compaction_is_no_hit() {
        let mut hits = Hits::default();
        hits.begin_chaos(true);
        hits.record_fault(&Fault::parse(b"compact 300ms").expect("a fault"));
        hits.record_error(Error::Compacted.text());
        assert_eq!(hits.verdict(false), Missed);
    }

    #[test]
    fn an_error_counts_unless_the_test_has_caused_it_itself() {
        for (words, error) in [
            ("compact", Error::Compacted),
            ("end-tokens", Error::InvalidAuthToken),
            ("no-space", Error::NoSpace),
        ] {
            assert_eq!(verdicts(&format!("held {words}, call, error other"))[0], Missed);
            assert_eq!(verdicts(&format!("{words}, error {error}"))[0], Hit);
            assert_eq!(verdicts(&format!("{words}, own {words}, error {error}"))[0], Missed);
        }
    }
}
