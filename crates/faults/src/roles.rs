//! Makes the words `leader` and `follower` mean the same members in a replay as in its record.

use api::maintenance::MoveLeaderRequest;
use api::session::Response;

use crate::error::Result;
use crate::run::Cluster;
use crate::{Due, Fault, Faults, Run, member_name};

impl Run {
    /// Prepares a fault of the [`Schedule`](crate::Schedule), and records whom its words mean. The
    /// run ends with one text: the words of the fault to cause.
    #[must_use]
    pub fn prepare(faults: &Faults, due: Due) -> Self {
        Self::new(faults, async move |cluster| Ok(vec![cluster.assign_roles(due).await?]))
    }
}

impl Cluster {
    async fn assign_roles(&mut self, Due { words, leader, follower }: Due) -> Result<String> {
        let fault = Fault::parse(words.as_bytes())?;
        let names = |role: &str| fault.members().iter().any(|word| word == role);
        if !(names("leader") || names("follower") || fault == Fault::LoseMajority) {
            return Ok(words);
        }
        let recorded = [leader.clone().filter(|_| !names("follower")), follower.clone()];
        if let Some(wanted) = leader {
            // If this fails, the fault hits the present leader, which is reported below.
            let _ = self.let_lead(&wanted).await;
        }
        let leader = self.faults.leader(&self.views);
        let followers = self.majority().into_iter().filter(|index| Some(*index) != leader);
        let followers = Vec::from_iter(followers.filter(|_| names("follower")).map(member_name));
        let follower = follower.filter(|name| followers.iter().skip(1).any(|other| other == name));
        let words = match &follower {
            Some(name) => words.replacen("follower", name, 1),
            None => words,
        };
        let follower = follower.or(followers.into_iter().next());
        let (schedule, leader) = (&mut self.faults.lock().schedule, leader.map(member_name));
        if recorded.iter().zip([&leader, &follower]).any(|(old, new)| old.is_some() && old != new) {
            schedule.record_other_member();
        }
        schedule.record_roles(leader, follower);
        Ok(words)
    }

    async fn let_lead(&mut self, name: &str) -> Result<()> {
        let leader = self.leader().await?;
        let wanted = self.majority().into_iter().find(|index| member_name(*index) == name);
        let Some(wanted) = wanted.filter(|wanted| *wanted != leader) else { return Ok(()) };
        let target_id = self.faults.lock().participants.members[wanted].id;
        self.call::<Response>(leader, MoveLeaderRequest { target_id }).await?;
        self.settle().await
    }
}
