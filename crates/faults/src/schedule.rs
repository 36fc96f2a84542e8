//! When the faults of chaos come, and where in the traffic they have come.
//!
//! The calls of clients pass a gate. A fault that is due waits for the next call, and the gate
//! holds that call back until the fault has struck. So the fault has an exact [`InjectionPoint`],
//! at which a replay closes the gate again.
//!
//! ```text
//!  admit ─► false          take_due        struck          finish
//!    ├──────── the gate is closed ───────────┼── an election ──┼── the next pause
//! ```

use std::collections::{BTreeMap, VecDeque};

use crate::generator::Generator;
use crate::injection_point::{Counter, Fingerprint, InjectionPoint, Sent};
use crate::{Fault, FaultSequence, Hits, Time};

/// The longest time for which the gate stays closed under a seed, and in a replay. The former is
/// short, because the wait counts against the timeouts of clients.
const SEEDED_HOLD_MS: Time = 500;
const REPLAY_HOLD_MS: Time = 10_000;
/// A replay waits for the call of a fault for this multiple of the recorded pause, and this time.
const CALL_TIMEOUT_FACTOR: Time = 10;
const CALL_TIMEOUT_MS: Time = 10_000;
/// The next steps of a replay whose calls are looked for.
const LOOKAHEAD: usize = 256;
/// The words of the second step of a `compact` that holds events first. They are no fault.
const COMPACTION: &str = "compaction";

/// A fault of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scheduled {
    /// The time since the first call of a client.
    pub at: Time,
    /// The words of the fault.
    pub words: String,
    /// Where in the traffic it has come.
    pub point: InjectionPoint,
}

/// A fault that the host has to cause now.
#[derive(Debug, PartialEq, Eq)]
pub struct Due {
    /// The words of the fault.
    pub words: String,
    /// The member that has to lead first, if it can.
    pub leader: Option<String>,
    /// The member that the word `follower` means, if it follows.
    pub follower: Option<String>,
}

/// Why a fault of a replay has not hit its recorded call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deviation {
    /// The fault has come, but its call has not, or not in the recorded order.
    CallMissing,
    /// The gate has let the call pass before the fault had struck.
    TooSlow,
    /// The cluster has ended while the fault was under way.
    Unfinished,
    /// The record has the call at which `compact` began, but none for the compaction.
    CompactionByClock,
    /// Another key was taken for a new draw of the recorded one, which has then come, too.
    OtherKey,
    /// The recorded leader or follower could not get its part.
    OtherMember,
}

/// The faults that come by themselves in one cluster.
#[derive(Default)]
pub struct Schedule {
    /// `None` in a replay.
    generator: Option<Generator>,
    /// The steps of a replay, or the one that the generator has made due.
    pending: VecDeque<Pending>,
    taken: Vec<Scheduled>,
    /// By the index of a step of a replay.
    deviations: BTreeMap<usize, Deviation>,
    /// The steps that have come during a silence, each with the call that has yet to meet it.
    awaited: VecDeque<(usize, Fingerprint)>,
    /// The steps whose recorded calls were recognized only by the positions of their keys.
    guessed: Vec<(usize, Fingerprint)>,
    /// The recorded turn of the step that was taken last.
    turn: Option<usize>,
    /// Whether the step that was taken last has yet to strike.
    is_striking: bool,
    /// Whether that step was due at a call, and not at a time.
    has_call: bool,
    pub(crate) hits: Hits,
    counter: Counter,
    began: Option<Time>,
    last_call: Option<(Time, Fingerprint)>,
    /// The time at which the last fault ended, and its recorded time.
    last_fault: (Time, Time),
    closed_until: Time,
}

struct Pending {
    /// The index of the fault among those of the run.
    index: usize,
    step: Scheduled,
    /// The member at which the call after the fault waits, once that has arrived.
    reached_at: Option<String>,
    /// Known once the call before the fault has passed: the fault's time, and the call's member.
    due: Option<(Time, String)>,
}

impl Schedule {
    /// Takes the faults from a sequence. If `is_early`, each comes after its pause or after a
    /// number of calls, whichever is first. That number doubles from fault to fault.
    #[must_use]
    pub fn seeded(faults: FaultSequence, is_early: bool) -> Self {
        Self { generator: Some(Generator::new(faults, is_early)), ..Self::default() }
    }

    /// Repeats the steps of an earlier run.
    #[must_use]
    pub fn recorded(steps: Vec<Scheduled>) -> Self {
        let mut pending = VecDeque::new();
        for (index, Scheduled { at, words, mut point }) in steps.into_iter().enumerate() {
            let compaction = match (Fault::parse(words.as_bytes()), point.then.take()) {
                (Ok(Fault::Compact(held)), Some(then)) if !held.is_zero() && then.has_call() => {
                    let at = at.saturating_add(held.as_millis() as Time);
                    Some(Pending::new(index, at, COMPACTION.into(), *then))
                }
                _ => None,
            };
            pending.push_back(Pending::new(index, at, words, point));
            pending.extend(compaction);
        }
        Self { pending, ..Self::default() }
    }

    /// Whether a client's request may go on to its member. If not, the host asks again after each
    /// change of the schedule, and at [`closed_until`](Self::closed_until).
    pub fn admit(&mut self, now: Time, member: &str, sent: Sent) -> bool {
        if self.began.is_none() {
            self.began = Some(now);
            self.finish(now);
        }
        let Some(call) = self.counter.fingerprint(member, sent) else {
            self.hits.record_traffic();
            return true;
        };
        self.awaited.retain(|(_, awaited)| !self.counter.is_same(awaited, &call));
        if now < self.closed_until || self.generate(now, Some(&call)) || self.reach(now, &call) {
            self.hits.record_held_call();
            return false;
        }
        if self.closed_until != 0 {
            self.record_overrun();
        }
        self.hits.record_traffic();
        for Pending { index, step, due, .. } in self.pending.iter_mut().take(LOOKAHEAD) {
            let after = step.point.after.as_ref().filter(|_| due.is_none());
            let after = after.filter(|(_, after)| self.counter.is_same(after, &call));
            let guess = after.filter(|(_, after)| !after.has_same_key(&call));
            self.guessed.extend(guess.map(|(_, after)| (*index, after.clone())));
            *due = due.take().or(after.map(|(wait, _)| (now + wait, member.into())));
        }
        for step in self.taken.iter_mut().rev() {
            if !step.point.record_next_call(&call) {
                break;
            }
        }
        if let Some(generator) = &mut self.generator {
            generator.record_call(sent);
        }
        self.counter.count(&call);
        self.last_call = Some((now, call));
        true
    }

    /// The time at which the gate opens, even if the fault has not struck.
    #[must_use]
    pub fn closed_until(&self) -> Time {
        self.closed_until
    }

    /// The time for the next [`take_due`](Self::take_due). [`admit`](Self::admit) can change it.
    #[must_use]
    pub fn wake_at(&self) -> Option<Time> {
        let began = self.began?;
        let Some(Pending { step: first, .. }) = self.pending.front() else {
            return self.generator.as_ref()?.wake_at();
        };
        let (ended, recorded) = self.last_fault;
        let latest = match &first.point {
            InjectionPoint { after: Some(_), .. } if self.pending[0].due.is_some() => Time::MAX,
            point if point.has_call() => {
                ended + first.at.saturating_sub(recorded) * CALL_TIMEOUT_FACTOR + CALL_TIMEOUT_MS
            }
            _ => began + first.at,
        };
        // The steps keep their order, so the call of a later one makes the first one due.
        let next = self.pending.iter().take(LOOKAHEAD);
        let dues = next.filter_map(|next| match next.reached_at {
            Some(_) => Some(0),
            None => Some(next.due.as_ref()?.0),
        });
        dues.chain([latest]).min()
    }

    /// The fault that is due, if one is. The host calls [`finish`](Self::finish) after it.
    pub fn take_due(&mut self, now: Time) -> Option<Due> {
        self.wake_at().filter(|due| *due <= now)?;
        self.generate(now, None);
        let Pending { index, step: Scheduled { at, words, point }, reached_at, due } =
            self.pending.pop_front()?;
        match &point.before {
            _ if reached_at.is_some() => {}
            Some(call) if due.is_some() => self.await_call(index, call.clone()),
            _ if point.has_call() && due.is_none() => self.deviate(index, Deviation::CallMissing),
            _ => {}
        }
        (self.is_striking, self.has_call, self.last_fault.1) = (true, point.has_call(), at);
        self.turn = point.turn;
        let own = match (&self.generator, &reached_at) {
            (Some(_), Some(_)) => {
                InjectionPoint { before: point.before.clone(), ..InjectionPoint::default() }
            }
            _ => {
                let after = self.last_call.clone().map(|(at, call)| (now.saturating_sub(at), call));
                InjectionPoint { after, ..InjectionPoint::default() }
            }
        };
        if words == COMPACTION {
            self.taken.last_mut()?.point.then = Some(own.into());
        } else {
            self.hits.begin_chaos(reached_at.is_some());
            self.taken.push(Scheduled { at: now - self.began?, words: words.clone(), point: own });
        }
        if point.has_call() || self.generator.is_some() {
            self.close(now);
        }
        // If the call has gone to another member this time, the two members swap their parts.
        let waiting = point.before.map(|call| call.member).zip(reached_at);
        let passed = point.after.zip(due).map(|((_, call), (_, member))| (call.member, member));
        let members = waiting.or(passed);
        let swap = |name: String| match &members {
            Some((recorded, now)) if name == *recorded => now.clone(),
            Some((recorded, now)) if name == *now => recorded.clone(),
            _ => name,
        };
        Some(Due { words, leader: point.leader.map(swap), follower: point.follower.map(swap) })
    }

    /// Records the members that the words of the fault under way mean.
    pub fn record_roles(&mut self, leader: Option<String>, follower: Option<String>) {
        if let Some(Scheduled { point, .. }) = self.taken.last_mut() {
            (point.leader, point.follower) = (leader, follower);
        }
    }

    /// Records that the fault under way means another member than in its record.
    pub(crate) fn record_other_member(&mut self) {
        self.deviate(self.taken.len().saturating_sub(1), Deviation::OtherMember);
    }

    /// The number that chooses the lease or the client of the fault under way: the recorded one, or
    /// else `next`. So a line that is deleted from a record does not change the turns of the
    /// others.
    pub(crate) fn turn(&mut self, next: usize) -> usize {
        match self.taken.last_mut().filter(|_| self.hits.is_chaos) {
            Some(step) => *step.point.turn.insert(self.turn.unwrap_or(next)),
            None => next,
        }
    }

    /// Whether calls have to meet a fault while it is under way, as in an election. The host then
    /// calls [`struck`](Self::struck) once the fault waits for the members.
    #[must_use]
    pub fn is_met_under_way(fault: &Fault) -> bool {
        match fault {
            Fault::Crash(_) | Fault::Restart(_) | Fault::Freeze(_) | Fault::LoseMajority => true,
            fault => matches!(fault, Fault::Isolate(_) | Fault::Split(_) | Fault::Slow(..)),
        }
    }

    /// Opens the gate, unless a call waits for a further fault.
    pub fn struck(&mut self) {
        self.is_striking = false;
        self.open();
    }

    /// Begins the time for which a `compact` of chaos holds events. Its compaction is the next step
    /// to be due, so that it has an injection point of its own.
    pub(crate) fn hold_events(&mut self, now: Time, held: Time) {
        self.last_fault.0 = now;
        if let Some(generator) = &mut self.generator {
            generator.plan(now, held, COMPACTION.into(), None);
        } else if self.pending.front().is_none_or(|next| next.step.words != COMPACTION) {
            let (index, at) = (self.taken.len() - 1, now + held - self.began.unwrap_or(now));
            self.pending.push_front(Pending::new(
                index,
                at,
                COMPACTION.into(),
                InjectionPoint::default(),
            ));
            if self.has_call {
                self.deviate(index, Deviation::CompactionByClock);
            }
        }
        self.open();
    }

    /// Records that the fault under way has taken effect. The gate stays as it is.
    pub(crate) fn record_effect(&mut self) {
        self.is_striking = false;
        self.hits.record_effect();
    }

    /// Begins the pause before the next fault.
    pub fn finish(&mut self, now: Time) {
        // A `compact` that has failed leaves its second step behind.
        self.pending.pop_front_if(|next| next.step.words == COMPACTION);
        self.struck();
        self.hits.end_chaos();
        self.last_fault.0 = now;
        if let Some(generator) = &mut self.generator {
            generator.draw(now);
        }
    }

    /// Lets no more faults come.
    pub fn end(&mut self) {
        (self.generator, self.closed_until) = (None, 0);
        self.pending.clear();
    }

    /// The faults so far.
    #[must_use]
    pub fn taken(&self) -> &[Scheduled] {
        &self.taken
    }

    /// The faults of a replay that were taken but have not hit their calls, by their indexes.
    #[must_use]
    pub fn deviations(&self) -> BTreeMap<usize, Deviation> {
        let awaited = self.awaited.iter().map(|(index, _)| (*index, Deviation::CallMissing));
        let mut all = BTreeMap::from_iter(awaited);
        let is_wrong = |(index, recorded): &&(usize, Fingerprint)| {
            *index < self.taken.len() && self.counter.has_key_of(recorded)
        };
        all.extend(self.guessed.iter().filter(is_wrong).map(|(at, _)| (*at, Deviation::OtherKey)));
        all.extend(self.deviations.range(..self.taken.len()));
        all.extend(self.is_striking.then(|| (self.taken.len() - 1, Deviation::Unfinished)));
        all
    }

    /// What the faults so far have done.
    #[must_use]
    pub fn hits(&self) -> &Hits {
        &self.hits
    }

    /// Makes the generator's next fault pending if it is due, before this call or during a silence.
    fn generate(&mut self, now: Time, call: Option<&Fingerprint>) -> bool {
        let Some(words) = self.generator.as_mut().and_then(|it| it.take(now)) else { return false };
        let point = InjectionPoint { before: call.cloned(), ..InjectionPoint::default() };
        let reached_at = call.map(|call| call.member.clone());
        let step = Pending::new(self.taken.len(), 0, words, point);
        self.pending.push_back(Pending { reached_at, ..step });
        self.close(now);
        true
    }

    /// Closes the gate if a step of the replay has to come before this call.
    fn reach(&mut self, now: Time, call: &Fingerprint) -> bool {
        let mut is_reached = false;
        for Pending { index, step, reached_at, .. } in self.pending.iter_mut().take(LOOKAHEAD) {
            let before = step.point.before.as_ref().filter(|_| reached_at.is_none());
            if let Some(before) = before.filter(|before| self.counter.is_same(before, call)) {
                self.guessed.extend((!before.has_same_key(call)).then(|| (*index, before.clone())));
                (*reached_at, is_reached) = (Some(call.member.clone()), true);
                // This fault may end the call uncounted. Later ones then have met its retry.
                if step.point.after.is_none() {
                    break;
                }
            }
        }
        if is_reached {
            self.close(now);
        }
        is_reached
    }

    /// Records the steps that a call overtakes because the gate has been closed for too long.
    fn record_overrun(&mut self) {
        let reached = self.pending.iter().take(LOOKAHEAD).filter(|next| next.reached_at.is_some());
        let mut late = Vec::from_iter(reached.map(|next| next.index));
        late.extend(self.is_striking.then(|| self.taken.len() - 1));
        late.into_iter().for_each(|index| self.deviate(index, Deviation::TooSlow));
    }

    fn await_call(&mut self, index: usize, call: Fingerprint) {
        if self.awaited.len() == LOOKAHEAD
            && let Some((oldest, _)) = self.awaited.pop_front()
        {
            self.deviate(oldest, Deviation::CallMissing);
        }
        self.awaited.push_back((index, call));
    }

    fn deviate(&mut self, index: usize, deviation: Deviation) {
        self.deviations.entry(index).or_insert(deviation);
    }

    fn open(&mut self) {
        if self.pending.iter().take(LOOKAHEAD).all(|next| next.reached_at.is_none()) {
            self.closed_until = 0;
        }
    }

    fn close(&mut self, now: Time) {
        let hold = if self.generator.is_some() { SEEDED_HOLD_MS } else { REPLAY_HOLD_MS };
        self.closed_until = now + hold;
    }
}

impl Pending {
    fn new(index: usize, at: Time, words: String, point: InjectionPoint) -> Self {
        Self { index, step: Scheduled { at, words, point }, reached_at: None, due: None }
    }
}

#[cfg(test)]
mod tests {
    use api::kv::PutRequest;
    use api::session::Request;

    use super::*;
    use crate::generator::CALL_WAIT_MS;

    fn seeded(faults: &[(Time, &str)], is_early: bool) -> Schedule {
        let faults = Vec::from_iter(faults.iter().map(|&(pause, words)| (pause, words.to_owned())));
        Schedule::seeded(Box::new(faults.into_iter().cycle()), is_early)
    }

    fn put(key: &str, lease: i64) -> Request {
        PutRequest { key: key.to_owned().into(), lease, ..<_>::default() }.into()
    }

    /// Puts k0, k1 and so on with this pause. Returns each fault with the number of the next put.
    fn run(schedule: &mut Schedule, puts: u64, pause: Time) -> Vec<(u64, String)> {
        let mut faults = Vec::new();
        for number in 0..puts {
            let (now, request) = (number * pause, put(&format!("k{number}"), 0));
            loop {
                while let Some(at) = schedule.wake_at().filter(|at| *at <= now) {
                    let at = if at == 0 { now } else { at };
                    faults.extend(schedule.take_due(at).map(|due| (number, due.words)));
                    match faults.last() {
                        Some((_, words)) if words == "compact 300ms" => {
                            schedule.hold_events(at, 300);
                        }
                        _ => schedule.finish(at),
                    }
                }
                if schedule.admit(now, "m1", Sent::Call(&request)) {
                    break;
                }
            }
        }
        faults
    }

    fn step(at: Time, point: &str) -> Scheduled {
        Scheduled {
            at,
            words: "heal".into(),
            point: InjectionPoint::parse(point).expect("an injection point"),
        }
    }

    #[test]
    fn a_replay_hits_the_same_calls_at_any_speed() {
        let sequence = [(130, "no-space"), (150, "compact 300ms"), (250, "recover")];
        for recorded_pause in [7, 900] {
            let mut first = seeded(&sequence, false);
            let faults = run(&mut first, 200, recorded_pause);
            assert!(faults.iter().any(|(_, words)| words == COMPACTION), "{faults:?}");
            for pause in [0, recorded_pause / 7, recorded_pause, recorded_pause * 9] {
                let mut again = Schedule::recorded(first.taken().to_vec());
                let mut replayed = run(&mut again, 200, pause);
                // A record that has ended during a hold has no call for the compaction.
                let mut deviations = again.deviations();
                if faults.last().is_some_and(|(_, words)| words == "compact 300ms") {
                    assert!(deviations.remove(&(first.taken().len() - 1)).is_some());
                    replayed.pop_if(|(_, words)| words == COMPACTION);
                }
                assert_eq!(replayed, faults, "{recorded_pause}, {pause}");
                assert_eq!(deviations, BTreeMap::new());
            }
        }
    }

    #[test]
    fn waiting_for_calls_does_not_make_faults_rarer() {
        let count = |puts, pause| run(&mut seeded(&[(200, "heal")], false), puts, pause).len();
        assert_eq!([count(10_000, 1), count(2, 10_000)], [49, 50]);
    }

    #[test]
    fn an_expiry_waits_for_no_call() {
        for (words, due) in [("expire-lease any", 200), ("no-space", 200 + CALL_WAIT_MS)] {
            let mut schedule = seeded(&[(200, words)], false);
            assert!(schedule.admit(0, "m1", Sent::Call(&put("k", 7))));
            assert_eq!(schedule.wake_at(), Some(due));
        }
    }

    #[test]
    fn a_step_without_an_injection_point_goes_by_its_time_and_holds_no_call() {
        let mut schedule = Schedule::recorded(vec![step(50, "")]);
        assert_eq!(schedule.wake_at(), None);
        assert!(schedule.admit(1000, "m1", Sent::Call(&put("k", 0))));
        assert!(schedule.take_due(1049).is_none() && schedule.take_due(1050).is_some());
        assert!(schedule.admit(1050, "m1", Sent::Call(&put("k", 0))));
    }

    #[test]
    fn a_step_whose_call_never_comes_deviates() {
        let (absent, present) =
            ("before call 9 of Txn at m1", r#"before call 1 of Put "k3" (key 4) at m1"#);
        let mut schedule =
            Schedule::recorded(vec![step(1, absent), step(2, present), step(7, absent)]);
        assert_eq!(run(&mut schedule, 5, 1), [(3, "heal".into()), (3, "heal".into())]);
        assert_eq!(schedule.wake_at(), Some(3 + 5 * CALL_TIMEOUT_FACTOR + CALL_TIMEOUT_MS));
        assert_eq!(Vec::from_iter(schedule.deviations()), [(0, Deviation::CallMissing)]);
    }

    #[test]
    fn a_step_deviates_once_the_key_comes_that_it_took_for_a_random_one() {
        let point = r#"before call 1 of Put "orders" (key 1) at m1"#;
        let mut schedule = Schedule::recorded(vec![step(1, point)]);
        assert_eq!(run(&mut schedule, 2, 1).len(), 1);
        assert!(schedule.deviations().is_empty());
        assert!(schedule.admit(9, "m1", Sent::Call(&put("orders", 0))));
        assert_eq!(Vec::from_iter(schedule.deviations()), [(0, Deviation::OtherKey)]);
    }

    #[test]
    fn a_step_keeps_its_recorded_turn() {
        for (point, turn) in [("turn 4", 4), ("", 1)] {
            let mut schedule = Schedule::recorded(vec![step(0, point)]);
            assert!(schedule.admit(0, "m1", Sent::Call(&put("k", 0))));
            schedule.take_due(0).expect("a fault");
            assert_eq!((schedule.turn(1), schedule.taken()[0].point.turn), (turn, Some(turn)));
        }
    }

    #[test]
    fn a_step_in_a_silence_deviates_until_the_call_after_it_comes() {
        let point = r#"1ms after call 1 of Put "k0" (key 1) at m1; before call 1 of Put at m1"#;
        let mut schedule = Schedule::recorded(vec![step(1, point)]);
        assert_eq!(run(&mut schedule, 2, 5).len(), 1);
        assert_eq!(Vec::from_iter(schedule.deviations()), [(0, Deviation::CallMissing)]);
        assert!(schedule.admit(9, "m1", Sent::Call(&put("", 0))));
        assert!(schedule.deviations().is_empty());
    }

    #[test]
    fn a_step_that_its_call_overtakes_deviates() {
        let mut schedule = Schedule::recorded(vec![step(0, "before call 1 of Put at m1")]);
        assert!(!schedule.admit(0, "m1", Sent::Call(&put("", 0))));
        schedule.take_due(0).expect("a fault");
        assert_eq!(Vec::from_iter(schedule.deviations()), [(0, Deviation::Unfinished)]);
        assert!(schedule.admit(REPLAY_HOLD_MS, "m1", Sent::Call(&put("", 0))));
        schedule.finish(REPLAY_HOLD_MS);
        assert_eq!(Vec::from_iter(schedule.deviations()), [(0, Deviation::TooSlow)]);
    }

    #[test]
    fn a_compaction_without_an_injection_point_goes_by_its_time() {
        let at_call = r#"before call 1 of Put "k0" (key 1) at m1"#;
        for (point, deviation) in [("", None), (at_call, Some(&Deviation::CompactionByClock))] {
            let compact = Scheduled { words: "compact 300ms".into(), ..step(1, point) };
            let mut schedule = Schedule::recorded(vec![compact]);
            assert_eq!(run(&mut schedule, 9, 120).pop(), Some((3, COMPACTION.into())));
            assert_eq!(schedule.deviations().get(&0), deviation);
        }
    }

    #[test]
    fn members_swap_their_parts_if_the_call_goes_to_another_one() {
        for when in ["before", "5ms after"] {
            let point = format!("{when} call 1 of Put at m1; leader m1; follower m2");
            let mut schedule = Schedule::recorded(vec![step(0, &point)]);
            assert_eq!(schedule.admit(0, "m2", Sent::Call(&put("", 0))), when != "before");
            let Due { leader, follower, .. } = schedule.take_due(5).expect("a fault");
            assert_eq!((leader.as_deref(), follower.as_deref()), (Some("m2"), Some("m1")));
        }
    }

    #[test]
    fn the_gate_opens_when_a_fault_has_struck_or_takes_too_long() {
        let request = put("k", 0);
        let mut schedule = seeded(&[(300, "heal")], true);
        assert!(!schedule.admit(0, "m1", Sent::Call(&request)));
        schedule.take_due(0).expect("a fault");
        assert!(!schedule.admit(SEEDED_HOLD_MS - 1, "m2", Sent::Call(&request)));
        assert!(schedule.admit(SEEDED_HOLD_MS, "m2", Sent::Call(&request)));
        schedule.struck();
        assert_eq!(schedule.closed_until(), 0);
    }

    #[test]
    fn early_faults_come_among_the_first_calls_and_then_ever_more_rarely() {
        let numbers = |is_early| {
            let faults = run(&mut seeded(&[(302, "heal")], is_early), 100, 0);
            Vec::from_iter(faults.into_iter().map(|(number, _)| number))
        };
        assert_eq!((numbers(true), numbers(false)), (vec![2, 5, 10, 19, 48], vec![]));
    }

    #[test]
    fn an_early_expiry_waits_for_a_key_with_a_lease() {
        let mut schedule = seeded(&[(300, "compact 1s"), (300, "expire-lease any")], true);
        assert_eq!(run(&mut schedule, 10, 0), []);
        assert!(schedule.admit(0, "m1", Sent::Call(&put("k", 7))));
        assert!(!schedule.admit(0, "m1", Sent::Call(&put("k", 0))));
        assert_eq!(schedule.take_due(0).expect("a fault").words, "expire-lease any");
    }
}
