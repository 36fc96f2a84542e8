//! Shows the progress of long work on standard error, or in the log.

use std::io::{IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use units::progress::{Amount, Meter, Output};

use crate::log::USER_LOG;

/// The progress of one piece of work. Dropping it removes its line from a terminal.
pub(crate) struct Progress {
    meter: Meter,
    output: Output,
    started: Instant,
}

/// The output that standard error is.
pub(crate) fn stderr() -> Output {
    Output::stderr(std::io::stderr().is_terminal())
}

impl Progress {
    pub(crate) fn new(activity: &str, output: Output) -> Self {
        Self {
            meter: Meter::new(activity, output, Duration::ZERO),
            output,
            started: Instant::now(),
        }
    }

    pub(crate) fn on_stderr(activity: &str) -> Self {
        Self::new(activity, stderr())
    }

    pub(crate) fn show(&mut self, amount: Amount) {
        match self.meter.update(self.started.elapsed(), amount) {
            Some(line) if self.output == Output::Log => tracing::info!(target: USER_LOG, "{line}"),
            Some(text) => print(&text),
            None => {}
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        print(self.meter.eraser());
    }
}

fn print(text: &str) {
    // A failure to write to stderr cannot be reported anywhere.
    let _ = std::io::stderr().write_all(text.as_bytes());
}
