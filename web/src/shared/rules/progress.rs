//! The progress of a long action.

/// The state of a long action, such as an export, an import or a compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    /// The action was not started.
    #[default]
    Idle,
    /// The action is running. The text describes its progress.
    Busy(String),
    /// The action has succeeded. The text describes the result.
    Done(String),
    /// The action has failed, for this reason.
    Failed(String),
    /// An answer was lost, so the action may have taken effect. The text says what is known.
    Unknown(String),
}

impl Progress {
    /// Whether the action is running.
    pub fn is_busy(&self) -> bool {
        matches!(self, Self::Busy(_))
    }

    /// Whether it is unknown if the action has taken effect.
    pub fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown(_))
    }

    /// The text to show, unless it has failed.
    pub fn text(&self) -> Option<String> {
        match self {
            Self::Busy(text) | Self::Done(text) | Self::Unknown(text) => Some(text.clone()),
            Self::Idle | Self::Failed(_) => None,
        }
    }

    /// The reason of a failure.
    pub fn failed(&self) -> Option<String> {
        if let Self::Failed(why) = self { Some(why.clone()) } else { None }
    }
}
