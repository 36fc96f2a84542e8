//! What the lines in [`StatusResponse::errors`] say. etcd's protocol has no other place for the
//! alarms, or for the state of a replica or an archive.
//!
//! Each subject has a type, whose `Display` writes its line, and one method of [`StatusResponse`]
//! that reads the line back. 0.6.0 writes and reads the same lines, so their fixed words stay.

use std::fmt::{self, Display, Formatter};

use crate::maintenance::{AlarmMember, AlarmType, StatusResponse};

/// Stands between the parts of a line.
const SEPARATOR: &str = "; ";

const FOLLOWS: &str = "follows ";
const UNFED_LEADER: &str = "is fed by nobody";
const UNFED_FOLLOWER: &str = "cannot tell whether it is current";
const WITHOUT_FOLLOW: &str = ", because this member runs without --follow";
const ONLY_PREFIX: &str = "it has only the keys that begin with ";
const ARCHIVED_UNTIL: &str = "archived until ";
const ARCHIVED_NOTHING: &str = "archived nothing yet";

/// Begins the note that a replica's users could not be brought up to date.
pub const USERS_OUTDATED: &str = "its users and roles may be older than the followed cluster's";

/// Begins the result of a comparison of the members' data.
pub const COMPARED: &str = "the data at revision ";

/// An alarm in a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlarmStatus {
    /// The id under which it was raised; `None` in the status that needs no login.
    pub member_id: Option<u64>,
    /// The kind of the alarm.
    pub alarm: AlarmType,
}

/// The state of a member whose cluster is a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaStatus {
    /// The member runs with `--follow`, and so feeds the replica while it leads.
    Following {
        /// The addresses of the followed cluster.
        urls: String,
        /// The lag, and whatever else the operator should know.
        notes: Vec<ReplicaNote>,
    },
    /// The member runs without `--follow`, and so cannot feed the replica.
    WithoutFollow {
        /// The id of the followed cluster.
        cluster: u64,
        /// Whether the member is the leader.
        leads: bool,
    },
}

/// A part of the status of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaNote {
    /// The replica has only the keys with this prefix, which is quoted.
    OnlyPrefix(String),
    /// The users could not be brought up to date, for this reason.
    UsersOutdated(String),
    /// A note that is only shown.
    Other(String),
}

/// The state of a member's archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveStatus {
    /// The time before which all is archived, as in RFC 3339; `None` if nothing is yet.
    pub until: Option<String>,
    /// The error with which archiving keeps failing.
    pub failure: Option<String>,
}

impl StatusResponse {
    /// The alarms that name a member.
    #[must_use]
    pub fn alarms(&self) -> Vec<AlarmMember> {
        let named = |line: &String| {
            let AlarmStatus { member_id, alarm } = AlarmStatus::parse(line)?;
            Some(AlarmMember { member_id: member_id?, alarm: alarm.into() })
        };
        self.errors.iter().filter_map(named).collect()
    }

    /// Whether this alarm is raised, by any member.
    #[must_use]
    pub fn has_alarm(&self, alarm: AlarmType) -> bool {
        self.errors.iter().any(|line| AlarmStatus::parse(line).is_some_and(|it| it.alarm == alarm))
    }

    /// The member's state as a part of a replica. It has none before following has begun, nor after
    /// a cutover.
    #[must_use]
    pub fn replica(&self) -> Option<ReplicaStatus> {
        self.errors.iter().find_map(|line| ReplicaStatus::parse(line))
    }

    /// The state of the member's archive, if it has one.
    #[must_use]
    pub fn archive(&self) -> Option<ArchiveStatus> {
        self.errors.iter().find_map(|line| ArchiveStatus::parse(line))
    }

    /// What the member says about data in which the members differ, from the revision on.
    #[must_use]
    pub fn dispute(&self) -> Option<&str> {
        self.errors.iter().find_map(|line| line.strip_prefix("kvorum: ")?.strip_prefix(COMPARED))
    }
}

impl AlarmStatus {
    /// Go's protobuf varies the spaces in etcd's line.
    fn parse(line: &str) -> Option<Self> {
        let (member, name) = line.split_once("alarm:")?;
        let mut known = [AlarmType::NoSpace, AlarmType::Corrupt].into_iter();
        let alarm = known.find(|alarm| alarm.name() == name.trim_ascii())?;
        let member_id = match member.trim_ascii() {
            "" => None,
            member => Some(member.strip_prefix("memberID:")?.trim_ascii().parse().ok()?),
        };
        Some(Self { member_id, alarm })
    }
}

impl Display for AlarmStatus {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if let Some(id) = self.member_id {
            write!(f, "memberID:{id} ")?;
        }
        write!(f, "alarm:{} ", self.alarm.name())
    }
}

impl ReplicaStatus {
    fn parse(line: &str) -> Option<Self> {
        let line = line.strip_prefix(FOLLOWS)?;
        // A cutover must never take a replica for a cluster of its own, whatever the rest says.
        let (source, state) = line.split_once(": ").unwrap_or((line, ""));

        let cluster = source.strip_prefix("cluster ");
        if let Some(cluster) = cluster.and_then(|id| u64::from_str_radix(id, 16).ok())
            && let Some((state, _)) = state.split_once(WITHOUT_FOLLOW)
        {
            return Some(Self::WithoutFollow { cluster, leads: state == UNFED_LEADER });
        }
        let notes = state.split(SEPARATOR).map(ReplicaNote::parse).collect();
        Some(Self::Following { urls: source.into(), notes })
    }
}

impl Display for ReplicaStatus {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Following { urls, notes } => {
                write!(f, "{FOLLOWS}{urls}: ")?;
                for (place, note) in notes.iter().enumerate() {
                    write!(f, "{}{note}", if place == 0 { "" } else { SEPARATOR })?;
                }
                Ok(())
            }
            Self::WithoutFollow { cluster, leads } => {
                let state = if *leads { UNFED_LEADER } else { UNFED_FOLLOWER };
                write!(
                    f,
                    "{FOLLOWS}cluster {cluster:x}: {state}{WITHOUT_FOLLOW}. It refuses writes and \
                     linearizable reads. Start it with --follow, also to make it a cluster of its \
                     own by `kvorum ctl follow finish`"
                )
            }
        }
    }
}

impl ReplicaNote {
    fn parse(note: &str) -> Self {
        if let Some(prefix) = note.strip_prefix(ONLY_PREFIX) {
            return Self::OnlyPrefix(prefix.into());
        }
        match note.strip_prefix(USERS_OUTDATED).and_then(|rest| rest.strip_prefix(": ")) {
            Some(reason) => Self::UsersOutdated(reason.into()),
            None => Self::Other(note.into()),
        }
    }
}

impl Display for ReplicaNote {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::OnlyPrefix(prefix) => write!(f, "{ONLY_PREFIX}{prefix}"),
            Self::UsersOutdated(reason) => write!(f, "{USERS_OUTDATED}: {reason}"),
            Self::Other(note) => f.write_str(note),
        }
    }
}

impl ArchiveStatus {
    fn parse(line: &str) -> Option<Self> {
        let (state, failure) = match line.split_once(SEPARATOR) {
            Some((state, failure)) => (state, Some(failure.into())),
            None => (line, None),
        };
        let until = match state {
            ARCHIVED_NOTHING => None,
            state => Some(state.strip_prefix(ARCHIVED_UNTIL)?.into()),
        };
        Some(Self { until, failure })
    }
}

impl Display for ArchiveStatus {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.until {
            Some(time) => write!(f, "{ARCHIVED_UNTIL}{time}")?,
            None => f.write_str(ARCHIVED_NOTHING)?,
        }
        match &self.failure {
            Some(failure) => write!(f, "{SEPARATOR}{failure}"),
            None => Ok(()),
        }
    }
}

/// The literal lines in these tests are those of 0.6.0.
#[cfg(test)]
mod tests {
    use super::*;

    /// A status with this line, behind one that says nothing about any subject here.
    fn with(line: &str) -> StatusResponse {
        let errors = vec!["etcdserver: no leader".into(), line.into()];
        StatusResponse { errors, ..<_>::default() }
    }

    #[test]
    fn an_alarm_is_read_as_it_was_written() {
        let alarm = AlarmType::NoSpace;
        for (member_id, line) in [
            (Some(u64::MAX), "memberID:18446744073709551615 alarm:NOSPACE "),
            (None, "alarm:NOSPACE "),
        ] {
            assert_eq!(AlarmStatus { member_id, alarm }.to_string(), line);
            assert!(with(line).has_alarm(alarm) && !with(line).has_alarm(AlarmType::Corrupt));
            let named = member_id.map(|member_id| AlarmMember { member_id, alarm: alarm.into() });
            assert_eq!(with(line).alarms(), Vec::from_iter(named));
        }
    }

    #[test]
    fn an_alarm_may_have_other_spaces_but_no_other_words() {
        let corrupt = AlarmMember { member_id: 2, alarm: AlarmType::Corrupt.into() };
        assert_eq!(with("memberID:2  alarm:CORRUPT").alarms(), [corrupt]);
        for line in ["memberID:3 alarm:OTHER ", "follows a: it says memberID:2 alarm:CORRUPT "] {
            assert!(with(line).alarms().is_empty() && !with(line).has_alarm(AlarmType::Corrupt));
        }
    }

    #[test]
    fn the_state_of_a_replica_is_read_as_it_was_written() {
        let notes = vec![
            ReplicaNote::Other("is 0 revisions behind".into()),
            ReplicaNote::OnlyPrefix("\"/a\"".into()),
            ReplicaNote::UsersOutdated("they have changed there".into()),
        ];
        let following = "follows http://a:2379: is 0 revisions behind; it has only the keys that \
                         begin with \"/a\"; its users and roles may be older than the followed \
                         cluster's: they have changed there";
        let without = |state| {
            format!(
                "follows cluster 1f: {state}, because this member runs without --follow. It \
                 refuses writes and linearizable reads. Start it with --follow, also to make it a \
                 cluster of its own by `kvorum ctl follow finish`"
            )
        };
        let unfed = |leads| ReplicaStatus::WithoutFollow { cluster: 0x1f, leads };
        for (state, line) in [
            (ReplicaStatus::Following { urls: "http://a:2379".into(), notes }, following.into()),
            (unfed(true), without("is fed by nobody")),
            (unfed(false), without("cannot tell whether it is current")),
        ] {
            assert_eq!(state.to_string(), line);
            assert_eq!(with(&line).replica(), Some(state));
        }
        assert_eq!(with("archived nothing yet").replica(), None);
    }

    #[test]
    fn a_member_follows_even_if_it_quotes_one_that_does_not() {
        let line = "follows http://a:2379: does not know how far behind it is: it follows cluster \
                    1f, because this member runs without --follow";
        assert!(matches!(with(line).replica(), Some(ReplicaStatus::Following { .. })));
    }

    #[test]
    fn the_state_of_an_archive_is_read_as_it_was_written() {
        let time = Some("2026-01-02T03:04:05Z");
        for (until, failure, line) in [
            (None, None, "archived nothing yet"),
            (None, Some("denied"), "archived nothing yet; denied"),
            (time, None, "archived until 2026-01-02T03:04:05Z"),
            (time, Some("a; b"), "archived until 2026-01-02T03:04:05Z; a; b"),
        ] {
            let state =
                ArchiveStatus { until: until.map(Into::into), failure: failure.map(Into::into) };
            assert_eq!(state.to_string(), line);
            assert_eq!(with(line).archive(), Some(state));
        }
        assert_eq!(with("follows a: b; c").archive(), None);
    }

    #[test]
    fn a_dispute_is_told_from_other_problems() {
        let line = "kvorum: the data at revision 5 differs from that of b";
        assert_eq!(with(line).dispute(), Some("5 differs from that of b"));
        assert_eq!(with("kvorum: this member's disk is full").dispute(), None);
    }
}
