//! Tells the recorded messages of an election as steps, each with one sentence.
//!
//! An election has two rounds. In the trial (raft's pre-vote) a member asks whether it would win,
//! and only then it begins a term and asks for votes. Frames do not say to which round they belong,
//! so that follows from their order. Members report their roles later than they send messages, so
//! the roles within a replay follow from the messages too.

use crate::cluster::rules::flight::RecordedMessage;
use crate::cluster::rules::name;
use crate::cluster::rules::scene::{Kind, Member, Message, ProcessState, Role, Tab};

/// The silences after which a member's timer runs out, in milliseconds. After a longer one the
/// member was suspended, or the recording has a gap.
const SILENCE_MS: std::ops::Range<f64> = 900.0..2500.0;

/// One event of a replay.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// What happens, in one sentence. A word that it introduces is between `**`.
    pub caption: String,
    /// The members at that moment.
    pub members: Vec<Member>,
    /// The messages that are sent.
    pub messages: Vec<Message>,
    /// The round of the election to which the messages belong.
    pub round: Round,
}

/// A round of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Round {
    /// The pre-vote, which changes no term.
    Trial,
    /// The vote in a new term.
    Real,
}

impl Round {
    /// What a message of this round says, in few enough words to be drawn.
    pub fn words(self, kind: Kind) -> &'static str {
        match (self, kind) {
            (Self::Trial, Kind::Vote) => "Would you?",
            (Self::Trial, Kind::VoteGranted) => "I would",
            (Self::Trial, _) => "I would not",
            (Self::Real, Kind::Vote) => "Vote for me",
            (Self::Real, Kind::VoteGranted) => "Yes",
            (Self::Real, Kind::VoteRefused) => "No",
            (Self::Real, Kind::Append) => "I lead",
            (Self::Real, _) => "I follow",
        }
    }
}

/// The recording of one election.
pub(super) struct Recording<'a> {
    /// The messages before the election, and those from its first request to its end.
    pub(super) earlier: &'a [&'a RecordedMessage],
    pub(super) sent: &'a [&'a RecordedMessage],
    pub(super) winner: &'a Member,
    /// The member that led before, as it is after the election.
    pub(super) former_leader: Option<&'a Member>,
}

/// The messages that a member sends to its peers at once.
type Broadcast<'a> = Vec<&'a RecordedMessage>;

impl Recording<'_> {
    /// The steps from the members `before` the election to those `after` it.
    pub(super) fn steps(&self, before: Vec<Member>, after: Vec<Member>) -> Vec<Step> {
        let (mut members, mut steps) = (before, Vec::new());
        // A leader that has sent nothing during the election was gone before the page knew it.
        if let Some(lost) = self.former_leader.filter(|former| !former.runs())
            && self.sent.iter().all(|message| message.from != lost.name)
            && let Some(member) = members.iter_mut().find(|member| member.name == lost.name)
        {
            *member = lost.clone();
            let (caption, members) = (loss(lost), members.clone());
            steps.push(Step { caption, members, messages: Vec::new(), round: Round::Trial });
        }
        let events = self.broadcasts();
        let voters = members.iter().filter(|member| member.votes()).count();
        let mut ids = (0..u64::MAX).rev();
        for (event, round) in events.iter().zip(self.rounds(&events, voters)) {
            self.apply(event[0], round, &mut members);
            let message = |(sent, id): (&&RecordedMessage, u64)| Message {
                id,
                from: sent.from.clone(),
                to: sent.to.clone(),
                kind: sent.kind,
                progress: 0.0,
            };
            let messages = event.iter().zip(&mut ids).map(message).collect();
            let caption = self.caption(event[0], round);
            steps.push(Step { caption, members: members.clone(), messages, round });
        }
        let caption = format!(
            "The election is over, and member {} leads term {}.",
            label(&self.winner.name),
            self.winner.term
        );
        steps.push(Step { caption, members: after, messages: Vec::new(), round: Round::Real });
        steps
    }

    /// Groups the messages into events. Of the entries, only the winner's first one counts.
    fn broadcasts(&self) -> Vec<Broadcast<'_>> {
        let (mut events, winner) = (Vec::<Broadcast<'_>>::new(), &self.winner.name);
        for &message in self.sent {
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
                (Kind::Append, None) if message.from == *winner => events.push(vec![message]),
                (Kind::AppendAnswer, None) if has_entry && message.to == *winner => {
                    events.push(vec![message]);
                }
                _ => {}
            }
        }
        events
    }

    /// The round of each event. A request is real if it wins, or follows a trial with a majority.
    /// A member answers a trial before the real request, even if that has already been sent.
    fn rounds(&self, events: &[Broadcast<'_>], voters: usize) -> Vec<Round> {
        let mut rounds = Vec::new();
        for (index, event) in events.iter().enumerate() {
            let message = event[0];
            let candidate = if message.kind == Kind::Vote { &message.from } else { &message.to };
            let asks = |e: &Broadcast<'_>| e[0].kind == Kind::Vote && e[0].from == *candidate;
            let trial = (0..index).rfind(|at| asks(&events[*at]) && rounds[*at] == Round::Trial);
            let since_trial = || events[trial.unwrap_or(0)..index].iter().map(|event| event[0]);
            let answers = || since_trial().filter(|m| m.kind != Kind::Vote && m.to == *candidate);
            let has_begun_term = (trial.unwrap_or(0)..index)
                .any(|at| asks(&events[at]) && rounds[at] == Round::Real);
            let is_real = match message.kind {
                Kind::Vote => {
                    let grants = answers().filter(|m| m.kind == Kind::VoteGranted).count();
                    self.is_decisive(message) || !has_begun_term && 2 * (grants + 1) > voters
                }
                Kind::VoteGranted | Kind::VoteRefused => {
                    has_begun_term && (trial.is_none() || answers().any(|m| m.from == message.from))
                }
                _ => true,
            };
            rounds.push(if is_real { Round::Real } else { Round::Trial });
        }
        rounds
    }

    /// The winner's last request for the vote of a member.
    fn last_request_to(&self, voter: &str) -> Option<&RecordedMessage> {
        let asks = |m: &&&RecordedMessage| {
            m.kind == Kind::Vote && m.from == self.winner.name && m.to == voter
        };
        self.sent.iter().rfind(asks).copied()
    }

    fn is_decisive(&self, request: &RecordedMessage) -> bool {
        self.last_request_to(&request.to).is_some_and(|last| std::ptr::eq(last, request))
    }

    /// Changes the members as far as a message proves it.
    fn apply(&self, message: &RecordedMessage, round: Round, members: &mut [Member]) {
        let has_yielded = |member: &&mut Member| {
            self.former_leader.is_some_and(|it| it.name == member.name && it.role != Role::Leader)
        };
        // Only a leader that has not heard of the new term goes on leading beside the winner.
        if message.kind == Kind::Append
            && let Some(former) = members.iter_mut().find(has_yielded)
        {
            former.role = Role::Follower;
        }
        let Some(sender) = members.iter_mut().find(|it| it.name == message.from) else { return };
        if !sender.runs() {
            sender.process_state = ProcessState::Up;
        }
        let is_asked = self.last_request_to(&message.from).is_some_and(|it| it.at <= message.at);
        let is_vote_for_winner = round == Round::Real && message.to == self.winner.name && is_asked;
        let term = self.winner.term;
        (sender.role, sender.term) = match message.kind {
            Kind::Vote if self.is_decisive(message) => (Role::Candidate, term),
            Kind::Vote => (Role::Candidate, sender.term),
            Kind::VoteGranted if is_vote_for_winner => (Role::Follower, term),
            Kind::Append => (Role::Leader, term),
            Kind::AppendAnswer => (Role::Follower, term),
            _ => return,
        };
    }

    fn caption(&self, message: &RecordedMessage, round: Round) -> String {
        let (from, to) = (label(&message.from), label(&message.to));
        match (message.kind, round) {
            (Kind::Vote, Round::Trial) => {
                let reason = self.silence_ms(message).map_or("has no leader".into(), |ms| {
                    format!("heard no leader for {:.1} seconds", ms / 1000.0)
                });
                format!("Member {from} {reason}, and asks as a **trial**: would you vote for me?")
            }
            (Kind::Vote, Round::Real) if self.is_decisive(message) => format!(
                "Now for real: member {from} asks for votes to lead **term** {}, the next period \
                 of office.",
                self.winner.term
            ),
            (Kind::Vote, Round::Real) => format!("Now for real: member {from} asks for votes."),
            (Kind::VoteGranted, Round::Trial) => {
                format!("Member {from} would vote for member {to}, but has not voted yet.")
            }
            (Kind::VoteGranted, Round::Real) => {
                format!("Member {from} gives its only vote of this term to member {to}.")
            }
            (Kind::VoteRefused, Round::Trial) => {
                format!("Member {from} would not vote for member {to}.")
            }
            (Kind::VoteRefused, Round::Real) => {
                format!("Member {from} refuses member {to} its vote.")
            }
            (Kind::Append, _) => format!(
                "Member {from} has a majority of the votes, with its own, so it is the new leader."
            ),
            _ => format!("Member {from} follows the new leader."),
        }
    }

    /// The time before a request in which its sender has answered no leader, if that is known. A
    /// member answers all that it hears from a leader.
    fn silence_ms(&self, request: &RecordedMessage) -> Option<f64> {
        let is_answer = |kind| matches!(kind, Kind::HeartbeatAnswer | Kind::AppendAnswer);
        let heard = self.earlier.iter().rfind(|m| m.from == request.from && is_answer(m.kind))?;
        Some(request.at - heard.at).filter(|ms| SILENCE_MS.contains(ms))
    }
}

fn loss(leader: &Member) -> String {
    let name = label(&leader.name);
    match leader.tab {
        Some(Tab::Closed) => format!("The tab of the leader, member {name}, has closed."),
        _ => format!("The leader, member {name}, has stopped."),
    }
}

fn label(member: &str) -> String {
    name::label(member, &[])
}
