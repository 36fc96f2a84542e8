//! The sentences that an import and its undo share.

use api::Bytes;
use kvorum_web::shared::rules::{bytes, text};

use super::quoted;
use super::requests::Stop;

/// The number of keys that a sentence names.
const NAMED_MAX: usize = 20;

/// A number of keys, and the first of them.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    pub(super) count: u64,
    first: Vec<Bytes>,
}

impl Names {
    pub(super) fn push(&mut self, key: Bytes) {
        self.count += 1;
        if self.first.len() < NAMED_MAX {
            self.first.push(key);
        }
    }

    /// Lists the keys, as in `a, b and 7 more`.
    pub(super) fn list(&self) -> String {
        let names: Vec<_> = self.first.iter().map(|key| bytes::with_signs(key)).collect();
        match self.count - names.len() as u64 {
            0 => names.join(", "),
            more => format!("{} and {} more", names.join(", "), text::number(more)),
        }
    }
}

/// The reason of a stop, as a sentence.
pub(super) fn reason(stop: &Stop) -> String {
    match stop {
        Stop::Canceled => "It was canceled.".into(),
        Stop::Failed(error) => format!("It stopped: {}.", error.text()),
        Stop::Refused(why) => why.clone(),
        Stop::Changed { key, .. } => {
            format!("{} has changed since the preview.", quoted(key))
        }
    }
}
