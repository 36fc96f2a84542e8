//! Creates the database of a new member before its first answer. Otherwise the flush of a stop
//! would create it, while a script may be removing the directory.

use std::time::{Duration, Instant};

use api::session::ServerMessage;
use node::{Control, Input, Node};

/// The longest time for which a slow disk holds answers back.
const HOLD_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) enum FirstFlush {
    /// It begins with the first applied entry.
    Due,
    /// It began at this time, and these messages for sessions wait for it.
    Running(Instant, Vec<(u64, ServerMessage)>),
    Done,
}

impl FirstFlush {
    /// Begins the flush once that is possible. Returns the held messages once it is over.
    pub(super) fn advance(
        &mut self,
        now: u64,
        node: &mut Node,
        has_left: bool,
    ) -> Vec<(u64, ServerMessage)> {
        let mut released = Vec::new();
        match self {
            Self::Due if node.has_database() => *self = Self::Done,
            Self::Due if node.counts().applied > 0 => {
                node.handle(now, Input::Control(Control::Flush));
                *self = Self::Running(Instant::now(), Vec::new());
            }
            Self::Running(began, held)
                if has_left || node.has_database() || began.elapsed() > HOLD_TIMEOUT =>
            {
                released.append(held);
                *self = Self::Done;
            }
            _ => {}
        }
        released
    }
}
