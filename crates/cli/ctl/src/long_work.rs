//! Shows the progress of a long command on standard error.

use units::progress::{Amount, Meter};

use crate::host::Host;

/// The progress of one piece of work. Dropping it removes its line from a terminal.
pub(crate) struct Progress<'h, H: Host> {
    host: &'h H,
    meter: Meter,
}

impl<'h, H: Host> Progress<'h, H> {
    pub(crate) fn new(host: &'h H, activity: &str) -> Self {
        Self { host, meter: Meter::new(activity, host.error_output(), host.now()) }
    }

    pub(crate) fn show(&mut self, amount: Amount) {
        if let Some(text) = self.meter.update(self.host.now(), amount) {
            self.host.print_error(text.as_bytes());
        }
    }
}

impl<H: Host> Drop for Progress<'_, H> {
    fn drop(&mut self) {
        let eraser = self.meter.eraser();
        if !eraser.is_empty() {
            self.host.print_error(eraser.as_bytes());
        }
    }
}
