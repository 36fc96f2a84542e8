//! Records the members' states and messages, so that an election can be replayed slowly.
//!
//! An election takes some milliseconds. So a replay does not simply slow down time: it is a list of
//! steps, which `narration` makes of the messages.

use std::collections::VecDeque;

use crate::cluster::rules::flight::RecordedMessage;
use crate::cluster::rules::narration::{Recording, Step};
use crate::cluster::rules::scene::{Kind, Member, Role};

/// The length of the recording, in milliseconds.
const RETENTION_MS: f64 = 15_000.0;
/// The maximum number of recorded events, which bounds memory in a busy cluster.
const EVENTS_MAX: usize = 4000;
/// How far a replay goes back from the winner's last request for votes, in milliseconds.
const ELECTION_MS: f64 = 3000.0;
/// How far a replay goes on after the winner's first entry, in milliseconds.
const ANSWERS_MS: f64 = 1000.0;

#[derive(Clone, Debug, PartialEq)]
enum Event {
    /// A member has changed, from the first state to the second.
    Changed(Box<(Member, Member)>),
    Sent(RecordedMessage),
}

/// A change of the members that matters to a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// A member has become the leader.
    Elected,
    /// A member has stopped. The page may learn that of a leader only after its successor's win.
    Stopped,
}

/// The events of the last seconds.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    members: Vec<Member>,
    events: VecDeque<(f64, Event)>,
}

impl Recorder {
    /// Records the current members.
    pub fn record_members(&mut self, now: f64, members: &[Member]) -> Option<News> {
        let mut news = None;
        for new in members {
            let old = self.members.iter().find(|old| old.name == new.name);
            if let Some(old) = old.filter(|old| *old != new) {
                if new.role == Role::Leader && old.role != Role::Leader {
                    news = Some(News::Elected);
                } else if !new.runs() && (old.runs() || old.tab != new.tab) {
                    news = news.or(Some(News::Stopped));
                }
                let change = Event::Changed(Box::new((old.clone(), new.clone())));
                self.events.push_back((now, change));
            }
        }
        self.members = members.to_vec();
        self.trim(now);
        news
    }

    /// Records a message.
    pub fn record_message(&mut self, recorded: &RecordedMessage) {
        self.events.push_back((recorded.at, Event::Sent(recorded.clone())));
        self.trim(recorded.at);
    }

    fn trim(&mut self, now: f64) {
        let is_old = |(at, _): &(f64, Event)| *at < now - RETENTION_MS;
        while self.events.len() > EVENTS_MAX || self.events.front().is_some_and(is_old) {
            self.events.pop_front();
        }
    }

    /// The last election, from the loss of the old leader to the first entry of the new one.
    /// `None` if no votes were recorded, or if the winner no longer leads.
    pub fn election(&self) -> Option<Election> {
        // Events are recorded nearly in their order, so each is inserted near the end.
        let mut events: Vec<(f64, Event)> = Vec::new();
        for event in &self.events {
            events.insert(events.partition_point(|(at, _)| *at <= event.0), event.clone());
        }
        let changes = Vec::from_iter(events.iter().filter_map(|(at, event)| match event {
            Event::Changed(change) => Some((*at, &change.0, &change.1)),
            Event::Sent(_) => None,
        }));
        let sent = Vec::from_iter(events.iter().filter_map(|(_, event)| match event {
            Event::Sent(message) => Some(message),
            Event::Changed(_) => None,
        }));
        let leads = |member: &Member| member.role == Role::Leader;
        let mut wins = changes.iter().rev().filter(|(_, old, new)| !leads(old) && leads(new));
        let (&(won, _, winner), previous_win) = (wins.next()?, wins.next().map_or(0.0, |it| it.0));
        self.members.iter().find(|it| it.name == winner.name && it.runs() && leads(it))?;
        let is_winners = |m: &RecordedMessage, kind| m.kind == kind && m.from == winner.name;
        let last = sent.iter().rfind(|m| is_winners(m, Kind::Vote))?.at;
        let entry = sent.iter().find(|m| m.at >= last && is_winners(m, Kind::Append));
        let end = won.max(entry.map_or(last, |m| m.at) + ANSWERS_MS);
        let sent = &sent[..sent.partition_point(|m| m.at <= end)];
        // Trials from before the loss of the leader, as after a partition, belong to no election.
        let is_loss =
            |(at, old, new): &&Change<'_>| *at <= last && leads(old) && old.runs() && !new.runs();
        let loss = changes.iter().rfind(is_loss);
        let last_sign =
            loss.and_then(|it| sent.iter().rfind(|m| m.at <= it.0 && m.from == it.1.name));
        let led_until = last_sign.map_or(previous_win, |m| m.at.max(previous_win));
        let earliest = led_until.max(last - ELECTION_MS).min(last);
        let first = sent.iter().position(|m| m.kind == Kind::Vote && m.at >= earliest)?;
        let begin = sent[first].at;
        let (earlier, sent) = sent.split_at(first);
        let before = self.members_before(&changes, |at| at >= begin);
        let mut after = self.members_before(&changes, |at| at > end);
        let is_other_leader = |member: &&Member| leads(member) && member.name != winner.name;
        let deposed = || changes.iter().rev().map(|change| change.1).find(is_other_leader);
        let former = before.iter().find(is_other_leader).or_else(deposed).map(|it| &it.name);
        let former_leader = after.iter_mut().find(|it| Some(&it.name) == former).map(|former| {
            if sent.iter().all(|message| message.from != former.name) {
                add_late_news(former, &changes[changes.partition_point(|it| it.0 <= end)..]);
            }
            former.clone()
        });
        let recording = Recording { earlier, sent, winner, former_leader: former_leader.as_ref() };
        Some(Election { steps: recording.steps(before, after), former_leader })
    }

    /// The members without the changes whose time `is_later`.
    fn members_before(
        &self,
        changes: &[Change<'_>],
        is_later: impl Fn(f64) -> bool,
    ) -> Vec<Member> {
        let mut members = self.members.clone();
        for (_, old, _) in changes.iter().rev().take_while(|change| is_later(change.0)) {
            if let Some(member) = members.iter_mut().find(|member| member.name == old.name) {
                *member = (*old).clone();
            }
        }
        members
    }
}

/// The time of a member's change, and its state before and after.
type Change<'a> = (f64, &'a Member, &'a Member);

/// Adds what the page has learned only later of a leader that was silent during the election: that
/// it had stopped, or that its tab was closed.
fn add_late_news(former: &mut Member, later: &[Change<'_>]) {
    let name = former.name.clone();
    for (_, _, new) in later.iter().filter(|change| change.2.name == name) {
        match (former.runs(), new.runs()) {
            (true, true) if new.role == Role::Leader => {}
            (true, false) if former.role == Role::Leader => *former = (*new).clone(),
            (false, false) if former.process_state == new.process_state => former.tab = new.tab,
            _ => return,
        }
    }
}

/// An election that can be replayed.
#[derive(Clone, Debug, PartialEq)]
pub struct Election {
    /// Its events, in their order.
    pub steps: Vec<Step>,
    /// The member that led before, as it is after the election.
    pub former_leader: Option<Member>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::rules::narration::Round::{Real, Trial};
    use crate::cluster::rules::scene::{ProcessState, Tab};

    fn member(name: &str, role: Role, term: u64) -> Member {
        Member { name: name.into(), role, term, ..Member::default() }
    }

    fn sent(from: &str, to: &str, kind: Kind, at: f64) -> RecordedMessage {
        RecordedMessage { from: from.into(), to: to.into(), kind, at }
    }

    #[test]
    fn an_election_is_replayed_step_by_step() {
        let mut recorder = Recorder::default();
        let before = [member("1", Role::Follower, 3), member("2", Role::Follower, 3)];
        assert_eq!(recorder.record_members(0.0, &before), None);
        recorder.record_message(&sent("1", "3", Kind::HeartbeatAnswer, 3800.0));
        for at in [5000.0, 5000.5] {
            recorder.record_message(&sent("1", "2", Kind::Vote, at));
            recorder.record_message(&sent("1", "3", Kind::Vote, at));
            recorder.record_message(&sent("2", "1", Kind::VoteGranted, at + 0.2));
        }
        for at in [5000.9, 5002.0] {
            recorder.record_message(&sent("1", "2", Kind::Append, at));
        }
        let after = [member("1", Role::Leader, 4), member("2", Role::Follower, 3)];
        assert_eq!(recorder.record_members(5001.0, &after), Some(News::Elected));
        let steps = recorder.election().unwrap().steps;
        let beginnings = [
            ("Member 1 heard no leader for 1.2 seconds, and asks as a **trial**", Trial, 2, 3),
            ("Member 2 would vote for member 1", Trial, 1, 3),
            ("Now for real: member 1 asks for votes to lead **term** 4", Real, 2, 3),
            ("Member 2 gives its only vote of this term to member 1.", Real, 1, 4),
            ("Member 1 has a majority of the votes", Real, 1, 4),
            ("The election is over, and member 1 leads term 4.", Real, 0, 3),
        ];
        assert_eq!(steps.len(), beginnings.len());
        for (step, (caption, round, messages, term)) in steps.iter().zip(beginnings) {
            assert!(step.caption.starts_with(caption), "{step:?}");
            let told = (step.round, step.messages.len(), step.members[1].term);
            assert_eq!(told, (round, messages, term), "{step:?}");
        }
        assert_eq!(steps[5].members, after);
    }

    /// The steps with messages, when member 1 of `size` wins after these.
    fn told(size: usize, messages: &[(&str, &str, Kind, f64)]) -> Vec<Step> {
        let mut recorder = Recorder::default();
        let follower = |number: usize| member(&number.to_string(), Role::Follower, 3);
        let mut members = Vec::from_iter((1..=size).map(follower));
        recorder.record_members(0.0, &members);
        for &(from, to, kind, at) in messages {
            recorder.record_message(&sent(from, to, kind, at));
        }
        members[0] = member("1", Role::Leader, 5);
        recorder.record_members(messages[messages.len() - 1].3 + 1.0, &members);
        let mut steps = recorder.election().unwrap().steps;
        steps.retain(|step| !step.messages.is_empty());
        steps
    }

    #[test]
    fn a_gap_in_the_recording_is_not_told_as_a_silence() {
        let votes = [("1", "2", Kind::Vote, 9200.0), ("1", "2", Kind::Vote, 9201.0)];
        let steps = told(3, &[("1", "3", Kind::AppendAnswer, 1.0), votes[0], votes[1]]);
        assert!(steps[0].caption.starts_with("Member 1 has no leader,"), "{steps:?}");
    }

    #[test]
    fn rounds_are_told_apart_in_a_split_vote_and_with_a_late_answer() {
        use Kind::{Vote, VoteGranted, VoteRefused};
        let messages = [
            (("1", "2", Vote, 1.0), Trial),
            (("2", "1", VoteGranted, 2.0), Trial),
            (("1", "2", Vote, 3.0), Real),
            (("2", "1", VoteRefused, 4.0), Real),
            (("1", "2", Vote, 1501.0), Trial),
            (("2", "1", VoteGranted, 1502.0), Trial),
            (("1", "2", Vote, 1503.0), Real),
            (("3", "1", VoteGranted, 1504.0), Trial),
            (("3", "1", VoteGranted, 1505.0), Real),
        ];
        let rounds = told(3, &messages.map(|it| it.0)).into_iter().map(|step| step.round);
        assert_eq!(Vec::from_iter(rounds), messages.map(|it| it.1));
    }

    /// Member 1 leads until 5000, and member 2 wins at 5002. The page learns at `noticed` that
    /// member 1 has become `former`, and at `reported` of the win.
    fn recorded(size: usize, former: &Member, noticed: f64, reported: f64) -> Recorder {
        let names = Vec::from_iter((1..=size).map(|number| number.to_string()));
        let mut members = Vec::from_iter(names.iter().map(|name| member(name, Role::Follower, 3)));
        members[0] = Member { tab: Some(Tab::Other), ..member("1", Role::Leader, 3) };
        let mut recorder = Recorder::default();
        recorder.record_members(0.0, &members);
        for at in [5001.0, 5001.5] {
            for to in names.iter().filter(|name| *name != "2") {
                recorder.record_message(&sent("2", to, Kind::Vote, at));
            }
            for from in &names[2..] {
                recorder.record_message(&sent(from, "2", Kind::VoteGranted, at + 0.2));
            }
        }
        recorder.record_message(&sent("2", "3", Kind::Append, 5002.0));
        let mut changes =
            [(noticed, 0, former.clone()), (reported, 1, member("2", Role::Leader, 4))];
        changes.sort_by(|a, b| a.0.total_cmp(&b.0));
        for (at, index, changed) in changes {
            members[index] = changed;
            assert!(recorder.record_members(at, &members).is_some() || members[index].runs());
        }
        members[1].log.last += 1;
        recorder.record_members(noticed.max(6000.0), &members);
        recorder
    }

    #[test]
    fn a_replay_shows_only_what_happened_whenever_the_page_learns_of_it() {
        let stepped_down = member("1", Role::Follower, 4);
        let crashed = Member { process_state: ProcessState::Down, ..stepped_down.clone() };
        let closed = Member { tab: Some(Tab::Closed), ..crashed.clone() };
        let delays = || (0..12).map(|power| 0.25 * f64::from(1 << power));
        let times = delays().flat_map(|a| delays().map(move |b| (5000.0 + a, 5002.0 + b)));
        for (noticed, reported) in times {
            for size in [3, 4, 5] {
                for (former, beginning) in [
                    (&stepped_down, "Member 2 has no leader"),
                    (&crashed, "The leader, member 1, has stopped."),
                    (&closed, "The tab of the leader, member 1, has closed."),
                ] {
                    let election = recorded(size, former, noticed, reported).election().unwrap();
                    assert_eq!(election.former_leader.as_ref(), Some(former));
                    assert!(election.steps[0].caption.starts_with(beginning), "{election:?}");
                    for step in election.steps {
                        let leaders = step.members.iter().filter(|it| it.role == Role::Leader);
                        assert!(leaders.count() <= 1, "{noticed} {reported}: {step:?}");
                        assert_eq!(step.members[0].runs(), former.runs(), "{step:?}");
                        assert!(step.messages.iter().all(|message| message.from != "1"));
                    }
                }
            }
        }
    }

    #[test]
    fn a_trial_before_the_crash_of_the_leader_is_no_part_of_the_election() {
        let crashed = Member { process_state: ProcessState::Down, ..member("1", Role::Leader, 3) };
        let mut recorder = recorded(3, &crashed, 3700.0, 5003.0);
        let election = recorder.election();
        recorder.record_message(&sent("3", "1", Kind::Vote, 3500.0));
        recorder.record_message(&sent("1", "3", Kind::Append, 3600.0));
        assert!(election.is_some());
        assert_eq!(recorder.election(), election);
    }

    #[test]
    fn a_leader_that_is_cut_off_goes_on_leading_its_old_term() {
        let election = recorded(3, &member("1", Role::Leader, 3), 5000.0, 5003.0).election();
        assert!(election.unwrap().steps.iter().all(|step| step.members[0].role == Role::Leader));
    }

    #[test]
    fn nothing_that_happens_after_an_election_changes_its_replay() {
        let with = |process_state, member: &Member| Member { process_state, ..member.clone() };
        let (follower, leader) = (member("1", Role::Follower, 4), member("1", Role::Leader, 3));
        let [down, frozen] = [ProcessState::Down, ProcessState::Frozen];
        for former in [with(down, &follower), with(frozen, &leader), follower.clone()] {
            let mut recorder = recorded(5, &former, 5000.5, 5003.0);
            let election = recorder.election().unwrap();
            let mut members = recorder.members.clone();
            let later = [(0, down), (2, down), (0, ProcessState::Up), (0, frozen)];
            for (second, (index, state)) in (7..).zip(later) {
                let at = 1000.0 * f64::from(second);
                members[index] = Member { role: Role::Follower, ..with(state, &members[index]) };
                recorder.record_members(at, &members);
                recorder.record_message(&sent("1", "2", Kind::AppendAnswer, at));
                assert_eq!(recorder.election().as_ref(), Some(&election), "at {at}");
            }
        }
    }

    #[test]
    fn a_loss_counts_however_late_the_page_learns_of_it() {
        let crashed =
            Member { process_state: ProcessState::Down, ..member("1", Role::Follower, 3) };
        let election = recorded(3, &crashed, 9000.0, 5003.0).election().unwrap();
        assert_eq!(election.steps[0].caption, "The leader, member 1, has stopped.");
    }

    #[test]
    fn old_messages_are_removed() {
        let mut recorder = Recorder::default();
        for at in 0..2 * EVENTS_MAX {
            recorder.record_message(&sent("1", "2", Kind::Append, at as f64 / 10.0));
        }
        assert_eq!(recorder.events.len(), EVENTS_MAX);
        recorder.record_message(&sent("1", "2", Kind::Append, 1e6));
        assert_eq!(recorder.events.len(), 1);
        assert_eq!(recorder.election(), None);
    }
}
