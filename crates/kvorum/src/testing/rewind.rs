//! The faults `save` and `rewind`: the whole cluster goes back to an earlier state.

use std::collections::BTreeMap;

use anyhow::Result;

use super::members::Members;

/// The state of one member.
pub(super) struct Saved {
    files: BTreeMap<String, Vec<u8>>,
    is_removed: bool,
}

impl Members {
    /// Copies the files of all members. They are frozen meanwhile, so that no copy has a message
    /// which its sender's copy has not sent.
    pub(super) async fn save(&mut self) -> Result<()> {
        let awake: Vec<usize> = self.awake().collect();
        for &index in &awake {
            self.all[index].freeze().await?;
        }
        let all = self.all.iter();
        self.saved =
            all.map(|one| Saved { files: one.files(), is_removed: one.is_removed }).collect();
        awake.into_iter().try_for_each(|index| self.all[index].thaw())
    }

    pub(super) async fn rewind(&mut self) -> Result<()> {
        for (member, Saved { files, is_removed }) in self.all.iter_mut().zip(&self.saved) {
            member.crash().await;
            member.replace_files(files.clone());
            (member.is_removed, member.was_listed) = (*is_removed, false);
        }
        self.faults.traffic().note_rewind();
        let listed: Vec<_> = (0..self.all.len()).filter(|&at| !self.all[at].is_removed).collect();
        self.start_members(&listed).await
    }
}
