//! Records the members' states and messages, so that an election can be replayed slowly.
//!
//! An election takes some milliseconds. So a replay does not simply slow down time: it is a list of
//! steps, each with the messages of one event and a sentence. Members report their roles later than
//! they send messages, so the roles within a replay follow from the messages.

use std::collections::VecDeque;

use crate::cluster::rules::flight::RecordedMessage;
use crate::cluster::rules::name;
use crate::cluster::rules::scene::{Kind, Member, Message, Role, Tab};

/// The length of the recording, in milliseconds.
const RETENTION_MS: f64 = 15_000.0;
/// The maximum number of recorded events, which bounds memory in a busy cluster.
const EVENTS_MAX: usize = 4000;
/// How far a replay goes back from the winner's last request for votes, in milliseconds.
const ELECTION_MS: f64 = 3000.0;
/// The shortest silence after which a member's timer runs out, in milliseconds.
const TIMEOUT_MS: f64 = 900.0;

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
        let mut wins = events.iter().rev().filter_map(|(at, event)| match event {
            Event::Changed(change) if change.0.role != Role::Leader => {
                (change.1.role == Role::Leader).then_some((*at, &change.1))
            }
            _ => None,
        });
        let (winner, previous_win) = (wins.next()?.1, wins.next().map_or(0.0, |(at, _)| at));
        let present = |name: &str| self.members.iter().find(|member| member.name == name);
        present(&winner.name).filter(|member| member.runs() && member.role == Role::Leader)?;
        let sent = Vec::from_iter(events.iter().filter_map(|(_, event)| match event {
            Event::Sent(message) => Some(message),
            Event::Changed(_) => None,
        }));
        let last = sent.iter().rfind(|m| m.kind == Kind::Vote && m.from == winner.name)?.at;
        let earliest = previous_win.max(last - ELECTION_MS).min(last);
        let first = sent.iter().position(|m| m.kind == Kind::Vote && m.at >= earliest)?;
        let mut members = self.members.clone();
        for (_, event) in events.iter().rev().take_while(|(at, _)| *at >= sent[first].at) {
            if let Event::Changed(change) = event
                && let Some(member) = members.iter_mut().find(|m| m.name == change.0.name)
            {
                *member = change.0.clone();
            }
        }
        let is_other_leader = |m: &&Member| m.role == Role::Leader && m.name != winner.name;
        let deposed = events.iter().rev().find_map(|(_, event)| match event {
            Event::Changed(change) if is_other_leader(&&change.0) => Some(&change.0.name),
            _ => None,
        });
        let former = members.iter().find(is_other_leader).map(|member| &member.name).or(deposed);
        let former_leader = former.and_then(|name| present(name)).cloned();
        let mut steps = Vec::new();
        // A leader that has sent nothing during the election was gone before the page knew it.
        if let Some(lost) = former_leader.as_ref().filter(|former| !former.runs())
            && sent[first..].iter().all(|message| message.from != lost.name)
            && let Some(member) = members.iter_mut().find(|member| member.name == lost.name)
        {
            *member = lost.clone();
            let caption = loss(lost);
            steps.push(Step { caption, members: members.clone(), messages: Vec::new() });
        }
        let events = broadcasts(&sent[first..], winner);
        steps.extend(narrate(members, &sent[..first], &events, winner, &self.members));
        let caption =
            format!("The election is over, and member {} takes writes.", label(&winner.name));
        steps.push(Step { caption, members: self.members.clone(), messages: Vec::new() });
        Some(Election { steps, former_leader })
    }
}

fn loss(leader: &Member) -> String {
    let name = label(&leader.name);
    match leader.tab {
        Some(Tab::Closed) => format!("The tab of the leader, member {name}, has closed."),
        _ => format!("The leader, member {name}, has stopped."),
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

/// One event of a replay.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// What happens, in one sentence.
    pub caption: String,
    /// The members at that moment.
    pub members: Vec<Member>,
    /// The messages that are sent.
    pub messages: Vec<Message>,
}

/// Groups the messages of an election into events: a member sends one request to all its peers. Of
/// the entries, only the winner's first one counts.
fn broadcasts<'a>(sent: &[&'a RecordedMessage], winner: &Member) -> Vec<Vec<&'a RecordedMessage>> {
    let mut events: Vec<Vec<&RecordedMessage>> = Vec::new();
    for &message in sent {
        let has_entry = events.iter().any(|event| event[0].kind == Kind::Append);
        let alike =
            events.iter_mut().rfind(|e| e[0].kind == message.kind && e[0].from == message.from);
        match (message.kind, alike) {
            (Kind::Vote | Kind::Append, Some(event))
                if event.iter().all(|m| m.to != message.to) =>
            {
                event.push(message);
            }
            (Kind::Vote | Kind::VoteGranted | Kind::VoteRefused, _) if !has_entry => {
                events.push(vec![message]);
            }
            (Kind::Append, None) if message.from == winner.name => events.push(vec![message]),
            (Kind::AppendAnswer, None) if has_entry && message.to == winner.name => {
                events.push(vec![message]);
            }
            _ => {}
        }
    }
    events
}

/// Makes a step of each event. `earlier` has the messages before the election, and `after`
/// the members when it is over.
fn narrate(
    mut members: Vec<Member>,
    earlier: &[&RecordedMessage],
    events: &[Vec<&RecordedMessage>],
    winner: &Member,
    after: &[Member],
) -> Vec<Step> {
    let decisive = events.iter().rposition(|e| e[0].kind == Kind::Vote && e[0].from == winner.name);
    let (mut steps, mut ids, term) = (Vec::new(), (0..u64::MAX).rev(), winner.term);
    for (index, event) in events.iter().enumerate() {
        let RecordedMessage { from, to, kind, at } = event[0];
        let Some(sender) = members.iter_mut().find(|member| member.name == *from) else { continue };
        let has_asked =
            events[..index].iter().any(|e| e[0].kind == Kind::Vote && e[0].from == *from);
        let deed = match kind {
            Kind::Vote if Some(index) == decisive => {
                (sender.role, sender.term) = (Role::Candidate, term);
                format!("begins term {term}, and asks for votes")
            }
            Kind::Vote if has_asked => "asks again".into(),
            Kind::Vote => {
                sender.role = Role::Candidate;
                // A member answers all that it hears from a leader.
                let is_answer = |kind| matches!(kind, Kind::HeartbeatAnswer | Kind::AppendAnswer);
                let heard = earlier.iter().rfind(|m| m.from == *from && is_answer(m.kind));
                match heard.map(|answer| at - answer.at).filter(|ms| *ms >= TIMEOUT_MS) {
                    Some(ms) => format!(
                        "heard no leader for {:.1} s, and asks if it could win",
                        ms / 1000.0
                    ),
                    None => "has no leader, and asks if it could win".into(),
                }
            }
            Kind::VoteGranted => format!("says yes to member {}", label(to)),
            Kind::VoteRefused => format!("says no to member {}", label(to)),
            Kind::Append => {
                sender.role = Role::Leader;
                "has a majority of the votes: it leads, and sends its first entry".into()
            }
            _ => "answers the new leader".into(),
        };
        if Some(index) > decisive
            && *to == winner.name
            && matches!(kind, Kind::VoteGranted | Kind::AppendAnswer)
        {
            (sender.role, sender.term) = (Role::Follower, term);
        }
        if *kind == Kind::Append {
            // Only a leader that has not heard of the new term goes on leading beside the winner.
            for member in members.iter_mut().filter(|member| member.role == Role::Leader) {
                let has_yielded = |it: &&Member| it.name == member.name && it.role != Role::Leader;
                if let Some(later) = after.iter().find(has_yielded) {
                    *member = Member { log: member.log.clone(), ..later.clone() };
                }
            }
        }
        let message = |(sent, id): (&&RecordedMessage, u64)| Message {
            id,
            from: from.clone(),
            to: sent.to.clone(),
            kind: *kind,
            progress: 0.0,
        };
        let messages = event.iter().zip(&mut ids).map(message).collect();
        steps.push(Step {
            caption: format!("Member {} {deed}.", label(from)),
            members: members.clone(),
            messages,
        });
    }
    steps
}

fn label(member: &str) -> String {
    name::label(member, &[])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::rules::scene::ProcessState;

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
        let told = steps.iter().map(|s| (&*s.caption, s.messages.len(), s.members[1].term));
        assert_eq!(
            Vec::from_iter(told)[..5],
            [
                ("Member 1 heard no leader for 1.2 s, and asks if it could win.", 2, 3),
                ("Member 2 says yes to member 1.", 1, 3),
                ("Member 1 begins term 4, and asks for votes.", 2, 3),
                ("Member 2 says yes to member 1.", 1, 4),
                (
                    "Member 1 has a majority of the votes: it leads, and sends its first entry.",
                    1,
                    4
                ),
            ]
        );
        assert_eq!(steps[5].members, after);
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
        recorder.record_members(6000.0, &members);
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
    fn a_leader_that_is_cut_off_goes_on_leading_its_old_term() {
        let election = recorded(3, &member("1", Role::Leader, 3), 5000.0, 5003.0).election();
        assert!(election.unwrap().steps.iter().all(|step| step.members[0].role == Role::Leader));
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
