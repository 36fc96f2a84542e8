//! Checks and raises the cluster's level (its feature version), which [`crate::level`] explains.

use api::identity::ClusterId;
use api::session::Request;
use api::{Error, Message, Result};

use super::Node;
use crate::admission::Admit;
use crate::level::{LEVEL, Level, LevelChange, level_of};
use crate::membership::Rules;

impl Node {
    /// Rejects a request that some member's build may not support.
    pub(super) fn check_level(&self, request: &Request) -> Result<()> {
        let agreed = self.state.level.agreed;
        match agreed >= LEVEL || level_of(request) <= agreed {
            true => Ok(()),
            false => Err(Error::NotCapable),
        }
    }

    /// Raises the cluster's level to that of an entry or a snapshot, if it is higher.
    pub(super) fn apply_level(&mut self, level: u32) -> Result<(), String> {
        if level > self.state.level.agreed {
            let level = Level::new(level, self.config.level).map_err(|error| error.to_string())?;
            self.state.level = level;
        }
        Ok(())
    }

    /// If this member leads, proposes the highest level that every member's build supports.
    pub(super) fn raise_level(&mut self) {
        let Level { agreed, proposed } = self.state.level;
        let Some(raft) = self.raft.as_mut().filter(|_| agreed < self.config.level) else { return };
        // Ignore disconnected guests (invited, temporary members), so that they cannot block an
        // upgrade. A guest that returns with too old a build refuses to start.
        let rules = Rules::new(self.identity.formed().map_or(ClusterId(0), |(id, _)| id), LEVEL);
        let members = &self.state.members;
        let is_required = |id| members.get(id).is_none_or(|member| !rules.is_guest(member));
        let level = self.peers.level(is_required).min(self.config.level);
        let proposal = (raft.term(), level);
        if level <= agreed || proposal == proposed {
            return;
        }
        let command = LevelChange { level }.encode_to_vec();
        if raft.admits(command.len(), false) == Admit::Now && raft.propose(command, false) {
            self.state.level.proposed = proposal;
        }
    }
}
