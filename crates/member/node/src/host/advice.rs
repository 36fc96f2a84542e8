//! What a member that cannot serve advises its operator to do. One member cannot know whether the
//! others are lost or only out of reach, so each advice states when it is safe.

use std::fmt;

use api::report::{LinkState, MemberReport, Role};

/// The way out for a member that cannot serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// The member reaches no majority. If no member has a leader, and the missing voters will not
    /// return, one member goes on alone.
    ForceNewCluster {
        /// The voters that are missing, in words.
        situation: String,
    },
    /// The member is refused. If the others have a leader, it is replaced by an empty one.
    Replace,
}

impl Advice {
    /// The advice for a member that has had this status for some time.
    #[must_use]
    pub fn of(report: &MemberReport) -> Option<Self> {
        match report.role {
            Role::Refused(_) if report.cluster.is_some() => Some(Self::Replace),
            Role::Follower | Role::Candidate if report.leader.is_none() => {
                missing_voters(report).map(|situation| Self::ForceNewCluster { situation })
            }
            _ => None,
        }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ForceNewCluster { situation } => write!(
                f,
                "no majority: {situation}. Serializable reads still work. Writes resume when \
                 enough of these members are back; a new member cannot stand in for them, because \
                 it gets its vote from a leader. Only if no member has a leader, and the missing \
                 ones are lost for good or were put back from older copies: stop all members, \
                 start the one with the highest raft index once with --force-new-cluster, and add \
                 the others again with empty directories"
            ),
            Self::Replace => f.write_str(
                "this member stays refused. If it has no newer directory, and the other members \
                 have a leader, replace it: `etcdctl member remove`, `etcdctl member add`, and a \
                 start with an empty directory. If they have no leader, keep this directory, and \
                 read their logs",
            ),
        }
    }
}

/// Describes the voters that are not connected; `None` if a majority is.
fn missing_voters(report: &MemberReport) -> Option<String> {
    let voters: Vec<_> =
        report.peers.iter().filter(|peer| !report.observers.contains(&peer.name)).collect();
    let own_vote = usize::from(!report.observers.contains(&report.name));
    let up = own_vote + voters.iter().filter(|peer| peer.link == LinkState::Up).count();
    let count = own_vote + voters.len();
    let majority = count / 2 + 1;
    if up >= majority {
        return None;
    }
    let mut text =
        format!("{up} of {count} voting members are connected, and {majority} are needed");
    for (link, words) in [
        (LinkState::Down, "disconnected"),
        (LinkState::Greeting, "connected, but with data that this cluster does not recognize"),
    ] {
        let names = voters.iter().filter(|peer| peer.link == link).map(|peer| peer.name.as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        if !names.is_empty() {
            text = format!("{text}; {words}: {names}");
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use api::identity::ClusterId;
    use api::report::PeerReport;

    use super::*;

    #[test]
    fn missing_members_are_reported() {
        let peer = |name: &str, link| PeerReport { name: name.into(), link };
        let text = |report: &MemberReport| Advice::of(report).map(|advice| advice.to_string());
        let mut report = MemberReport::default();
        assert_eq!(text(&report), None, "a single member is a majority");
        report.peers = vec![peer("b", LinkState::Down)];
        let advice = text(&report).expect("one of two is no majority");
        assert!(advice.contains("1 of 2") && advice.contains("disconnected: b. "), "{advice}");
        assert!(advice.contains("--force-new-cluster"), "{advice}");
        report.observers = vec!["b".into()];
        assert_eq!(text(&report), None, "an observer does not count towards the majority");
        report.observers.clear();
        report.peers.push(peer("c", LinkState::Up));
        assert_eq!(text(&report), None, "two of three are a majority");
        report.peers[1].link = LinkState::Greeting;
        let advice = text(&report).expect("one of three is no majority");
        assert!(advice.contains("1 of 3") && advice.contains("not recognize: c."), "{advice}");
        (report.role, report.cluster) = (Role::Refused("a copy".into()), Some(ClusterId(1)));
        assert_eq!(Advice::of(&report), Some(Advice::Replace));
    }
}
