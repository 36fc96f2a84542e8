//! What a test is told at the end of its cluster.

use crate::State;

impl State {
    /// The timeline, the faults that never fired, and the suspicions, each below its title. The
    /// text is empty if there are none.
    #[must_use]
    pub fn report(&self) -> String {
        let unfired = self.unfired().into_iter().map(|words| words + "\n").collect();
        let parts = [
            ("faults, and the errors that clients were given", self.timeline.to_string()),
            ("faults that were armed, and never fired", unfired),
            ("suspicions", self.traffic.to_string()),
        ];
        let parts = parts.into_iter().filter(|(_, lines)| !lines.is_empty());
        parts.flat_map(|(title, lines)| [title.into(), ":\n".into(), lines]).collect()
    }

    /// The words of the faults that have waited for a call in vain: until `recover`, or until now.
    #[must_use]
    pub fn unfired(&self) -> Vec<String> {
        self.calls.unfired()
    }
}
