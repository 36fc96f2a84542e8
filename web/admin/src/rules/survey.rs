//! What the members have answered at one moment, and what follows from that. Whatever no member has
//! said is unknown.

use api::ask::AskMemberResponse;
use api::cluster::Member;
use api::maintenance::{AlarmType, StatusResponse};
use kvorum_web::shared::rules::text;

/// The reason for a member that has a link, and does not answer.
const SILENT: &str = "No answer: it has just stopped, or is paused or overloaded.";

/// Why there is no answer of a member.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum NoAnswer {
    /// The member has a link, and has not answered in time.
    Silent,
    /// The member could not be asked, for this reason.
    Failed(String),
}

/// A member, with its own answer or the reason why there is none.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    pub(crate) member: Member,
    pub(crate) answer: Result<(StatusResponse, AskMemberResponse), NoAnswer>,
}

impl Row {
    pub(crate) fn status(&self) -> Option<&StatusResponse> {
        self.answer.as_ref().ok().map(|(status, _)| status)
    }

    /// Why the member does not answer, or what it says about data that differs.
    pub(crate) fn problem(&self) -> Option<String> {
        match &self.answer {
            Ok((status, _)) => status.dispute().map(|rest| format!("The data at revision {rest}.")),
            Err(NoAnswer::Silent) => Some(SILENT.into()),
            Err(NoAnswer::Failed(why)) => Some(why.clone()),
        }
    }

    fn is_silent(&self) -> bool {
        matches!(self.answer, Err(NoAnswer::Silent))
    }

    /// The name; the id of a member that was added, and has never started.
    pub(crate) fn name(&self) -> String {
        let Member { name, id, .. } = &self.member;
        if name.is_empty() { format!("{id:x}") } else { name.clone() }
    }
}

/// The state of all members.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Survey {
    pub(crate) rows: Vec<Row>,
}

/// What a member is in its cluster, by its own answer and the newest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    FormerLeader,
    Leaderless,
    Follower,
    Guest,
    Learner,
    Left,
    Unknown,
}

impl Role {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::FormerLeader => "former leader",
            Self::Leaderless => "has no leader",
            Self::Follower => "follower",
            Self::Guest => "guest",
            Self::Learner => "learner",
            Self::Left => "left",
            Self::Unknown => "unknown",
        }
    }
}

impl Survey {
    fn answers(&self) -> impl Iterator<Item = &(StatusResponse, AskMemberResponse)> {
        self.rows.iter().filter_map(|row| row.answer.as_ref().ok())
    }

    /// The answer of the member that has applied the most.
    fn newest(&self) -> Option<&(StatusResponse, AskMemberResponse)> {
        self.answers().max_by_key(|(status, _)| status.raft_applied_index)
    }

    /// The member that says that it leads, unless another one knows a later term.
    pub(crate) fn leader(&self) -> Option<&StatusResponse> {
        let term = self.answers().map(|(status, _)| status.raft_term).max()?;
        let leads = |status: &&StatusResponse| {
            status.leader == status.header.member_id && status.raft_term == term
        };
        self.answers().map(|(status, _)| status).find(leads)
    }

    pub(crate) fn revision(&self) -> Option<i64> {
        self.newest().map(|(status, _)| status.header.revision)
    }

    pub(crate) fn votes(&self, row: &Row) -> bool {
        self.newest().is_some_and(|(_, asked)| asked.voters.contains(&row.member.id))
    }

    pub(crate) fn role(&self, row: &Row) -> Role {
        let Some(status) = row.status() else {
            let has_left = row.member.is_guest && self.newest().is_some() && !self.votes(row);
            return if has_left && !row.is_silent() { Role::Left } else { Role::Unknown };
        };
        match status.leader {
            _ if self.leader() == Some(status) => Role::Leader,
            leader if leader == row.member.id => Role::FormerLeader,
            0 => Role::Leaderless,
            _ if self.votes(row) => Role::Follower,
            _ if row.member.is_guest => Role::Guest,
            _ => Role::Learner,
        }
    }

    /// The entries that the leader has committed, and the member has not applied.
    pub(crate) fn lag(&self, row: &Row) -> Option<u64> {
        Some(self.leader()?.raft_index.saturating_sub(row.status()?.raft_applied_index))
    }

    /// The alarms of a member. They are in the log, so any member knows them.
    pub(crate) fn alarms(&self, row: &Row) -> Option<Vec<AlarmType>> {
        let raised = self.newest()?.0.alarms().into_iter();
        Some(raised.filter(|raised| raised.member_id == row.member.id).map(|r| r.alarm()).collect())
    }

    /// The number of voters, and of those that answer.
    pub(crate) fn voters(&self) -> (usize, usize) {
        let voters = || self.rows.iter().filter(|row| self.votes(row));
        (voters().count(), voters().filter(|row| row.answer.is_ok()).count())
    }

    /// `whole`, `degraded` or `unavailable`; `None` before the first survey. Guests do not count.
    pub(crate) fn condition(&self) -> Option<&'static str> {
        let (all, up) = self.voters();
        let is_troubled = |row: &Row| {
            let is_missing = row.problem().is_some() && !row.member.is_guest;
            is_missing || self.alarms(row).is_some_and(|alarms| !alarms.is_empty())
        };
        match self.leader() {
            _ if self.rows.is_empty() => None,
            Some(_) if up == all && !self.rows.iter().any(is_troubled) => Some("whole"),
            Some(_) if up > all / 2 => Some("degraded"),
            _ => Some("unavailable"),
        }
    }

    pub(crate) fn summary(&self) -> String {
        match self.voters() {
            (0, _) => "No member answers.".into(),
            (all, up) if self.leader().is_none() && up > all / 2 => {
                format!("{up} of {all} voters answer, but none of them leads.")
            }
            (all, up) if self.rows.iter().any(|row| self.votes(row) && row.is_silent()) => {
                majority(all, up) + " Voters without an answer are not counted, but may still vote."
            }
            (all, up) => text::sentence(&majority(all, up)),
        }
    }

    /// Whether the cluster would have no voter without this member.
    pub(crate) fn is_only_voter(&self, row: &Row) -> bool {
        self.votes(row) && self.voters().0 == 1
    }

    /// Whether the voters that answer are still a majority without this member.
    fn can_spare(&self, row: &Row) -> bool {
        let (all, up) = self.voters();
        !self.votes(row) || up - usize::from(row.answer.is_ok()) > (all - 1) / 2
    }

    pub(crate) fn after_removal(&self, row: &Row) -> String {
        let (all, up) = self.voters();
        match self.votes(row) {
            true if !self.can_spare(row) => {
                "Then the voters that answer would be no majority, so the leader refuses it unless \
                 more of them return."
                    .into()
            }
            true => format!("Then {}", majority(all - 1, up - usize::from(row.answer.is_ok()))),
            false => "It has no vote, so the majority stays as it is.".into(),
        }
    }

    /// The majority once there is one more voter, which answers.
    pub(crate) fn with_another_voter(&self) -> String {
        let (all, up) = self.voters();
        format!("Then {}", majority(all + 1, up + 1))
    }
}

/// What it means that `up` of `all` voters answer.
fn majority(all: usize, up: usize) -> String {
    if (all, up) == (1, 1) {
        return "the only voter answers. If it fails, nothing can be written.".into();
    }
    let needed = all / 2 + 1;
    let spare = match up.checked_sub(needed) {
        None => "Nothing can be written until more are back.".into(),
        Some(0) => "If one of them fails, nothing can be written.".into(),
        Some(spare) => format!("Any {spare} of them may fail."),
    };
    format!("{up} of {all} voters answer, and a write needs {needed}. {spare}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three voters and a learner. An answer is a term, a leader and an applied index.
    fn survey(answers: [Option<(u64, u64, u64)>; 4]) -> Survey {
        let row = |(id, answer): (u64, Option<_>)| {
            let answer = answer.map(|(raft_term, leader, raft_applied_index)| {
                let mut status = StatusResponse { raft_term, leader, ..<_>::default() };
                (status.header.member_id, status.raft_index) = (id, raft_applied_index);
                status.raft_applied_index = raft_applied_index;
                (status, AskMemberResponse { voters: vec![1, 2, 3], ..<_>::default() })
            });
            Row {
                member: Member { id, ..<_>::default() },
                answer: answer.ok_or(NoAnswer::Failed(String::new())),
            }
        };
        Survey { rows: (1..).zip(answers).map(row).collect() }
    }

    fn roles(survey: &Survey) -> Vec<(&str, Option<u64>)> {
        survey.rows.iter().map(|row| (survey.role(row).label(), survey.lag(row))).collect()
    }

    #[test]
    fn a_member_without_an_answer_is_unknown_and_does_not_count() {
        let survey = survey([Some((2, 1, 9)), Some((2, 1, 7)), None, Some((2, 1, 9))]);
        let known = [("leader", Some(0)), ("follower", Some(2))];
        assert_eq!(roles(&survey), [known, [("unknown", None), ("learner", Some(0))]].concat());
        assert!(survey.summary().starts_with("2 of 3 voters answer, and a write needs 2. If one"));
        let spared: Vec<bool> = survey.rows.iter().map(|row| survey.can_spare(row)).collect();
        assert_eq!(spared, [false, false, true, true]);
        let after = |index: usize| survey.after_removal(&survey.rows[index]);
        assert!(after(1).contains("would be no majority, so the leader refuses it"));
        assert!(after(2).starts_with("Then 2 of 2") && after(3).contains("no vote"));
        assert!(survey.with_another_voter().starts_with("Then 3 of 4 voters answer, and a write"));
    }

    #[test]
    fn a_missing_voter_degrades_the_cluster_and_a_guest_that_has_left_does_not() {
        let up = Some((2, 1, 9));
        let mut class = survey([up, up, up, None]);
        assert_eq!(class.condition(), Some("degraded"));
        class.rows[3].member.is_guest = true;
        assert_eq!((class.condition(), class.role(&class.rows[3])), (Some("whole"), Role::Left));
        assert_eq!(survey([up, up, None, up]).condition(), Some("degraded"));
        assert_eq!(survey([up, None, None, up]).condition(), Some("unavailable"));
    }

    #[test]
    fn a_leader_of_an_older_term_does_not_lead() {
        let survey = survey([Some((2, 1, 9)), Some((3, 0, 9)), None, None]);
        assert_eq!(roles(&survey)[..2], [("former leader", None), ("has no leader", None)]);
        assert_eq!(survey.summary(), "2 of 3 voters answer, but none of them leads.");
    }
}
