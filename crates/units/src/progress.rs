//! Describes the progress of long work, with the time that is left. The caller provides the time,
//! and shows the text.
//!
//! ```text
//!  restoring: 312 MB of 940 MB (33%), 12 s left
//! ```

use std::time::Duration;

/// Where progress is shown. This decides how often, and with which control characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// A terminal, in which each line replaces the previous one.
    Terminal,
    /// A file or a pipe, which gets a line every few seconds.
    Pipe,
    /// A log, which gets a message every few seconds.
    Log,
    /// A text in a page.
    Page,
}

impl Output {
    /// The output for a standard error stream.
    #[must_use]
    pub fn stderr(is_terminal: bool) -> Self {
        if is_terminal { Self::Terminal } else { Self::Pipe }
    }

    fn interval(self) -> Duration {
        match self {
            Self::Terminal | Self::Page => Duration::from_millis(250),
            Self::Pipe | Self::Log => Duration::from_secs(5),
        }
    }
}

/// How much of the work is done, and how much there is in all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amount {
    /// Bytes.
    Bytes(u64, u64),
    /// Objects of an archive.
    Objects(u64, u64),
    /// Keys of a cluster.
    Keys(u64, u64),
    /// Revisions of a cluster.
    Revisions(u64, u64),
    /// The work does not report its progress.
    Unknown,
}

/// The progress of one piece of work. Work that ends within the output's interval shows nothing.
#[derive(Debug)]
pub struct Meter {
    activity: String,
    output: Output,
    started: Duration,
    shown: Option<Duration>,
}

impl Meter {
    /// Begins to measure. `activity` is the first words of each line, such as `restoring`.
    pub fn new(activity: impl Into<String>, output: Output, now: Duration) -> Self {
        Self { activity: activity.into(), output, started: now, shown: None }
    }

    /// Returns the text to show, unless it is too early for another.
    pub fn update(&mut self, now: Duration, amount: Amount) -> Option<String> {
        if now.abs_diff(self.shown.unwrap_or(self.started)) < self.output.interval() {
            return None;
        }
        self.shown = Some(now);
        let line = self.line(now, amount);
        Some(match self.output {
            Output::Terminal => format!("\r{line}\x1b[K"),
            Output::Pipe => line + "\n",
            Output::Log | Output::Page => line,
        })
    }

    /// The text that removes the last line from a terminal; empty if there is none to remove.
    #[must_use]
    pub fn eraser(&self) -> &'static str {
        if self.output == Output::Terminal && self.shown.is_some() { "\r\x1b[K" } else { "" }
    }

    /// Describes the progress. The time that is left assumes the average rate so far.
    #[must_use]
    pub fn line(&self, now: Duration, amount: Amount) -> String {
        let (activity, elapsed) = (&self.activity, now.saturating_sub(self.started));
        let (done, total, amount) = match amount {
            Amount::Unknown => return format!("{activity}: {} so far", time(elapsed.as_secs())),
            Amount::Bytes(done, total) => {
                (done, total, format!("{} of {}", size(done.min(total)), size(total)))
            }
            Amount::Keys(done, total) => (done, total, format!("{done} of {total} keys")),
            Amount::Revisions(done, total) => (done, total, format!("{done} of {total} revisions")),
            Amount::Objects(done, total) => {
                (done, total, format!("{} of {total} objects", done.min(total)))
            }
        };
        let (done, total) = (u128::from(done.min(total)), u128::from(total));
        let percent = (100 * done).checked_div(total).unwrap_or(100);
        match (elapsed.as_millis() * (total - done)).checked_div(done) {
            Some(ms) => {
                let left = time(u64::try_from(ms.div_ceil(1000)).unwrap_or(u64::MAX));
                format!("{activity}: {amount} ({percent}%), {left} left")
            }
            None => format!("{activity}: {amount} ({percent}%)"),
        }
    }
}

/// Formats a number of bytes in decimal units, as etcdctl does.
#[must_use]
pub fn size(bytes: u64) -> String {
    if bytes < 1000 {
        return format!("{bytes} B");
    }
    let power = (bytes as f64).log(1000.0).floor();
    let unit = ["B", "kB", "MB", "GB", "TB", "PB", "EB"][power as usize];
    let value = (bytes as f64 / 1000f64.powf(power) * 10.0 + 0.5).floor() / 10.0;
    if value < 10.0 { format!("{value:.1} {unit}") } else { format!("{value:.0} {unit}") }
}

fn time(seconds: u64) -> String {
    match seconds {
        ..100 => format!("{seconds} s"),
        100..6000 => format!("{} min", (seconds + 30) / 60),
        _ => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn sizes_are_rounded_as_by_etcdctl() {
        let sizes = [9, 999, 20_480, 1_000_000, 2_147_483_648].map(size);
        assert_eq!(sizes, ["9 B", "999 B", "20 kB", "1.0 MB", "2.1 GB"]);
    }

    #[test]
    fn a_line_has_the_amount_and_the_time_that_is_left() {
        let meter = Meter::new("saving", Output::Log, SECOND);
        for (seconds, amount, line) in [
            (6, Amount::Bytes(312_000_000, 940_000_000), "312 MB of 940 MB (33%), 13 s left"),
            (60, Amount::Bytes(1 << 30, 8 << 30), "1.1 GB of 8.6 GB (12%), 7 min left"),
            (10, Amount::Objects(1, 1000), "1 of 1000 objects (0%), 2 h 46 min left"),
            (10, Amount::Bytes(0, 2000), "0 B of 2.0 kB (0%)"),
            (10, Amount::Bytes(9, 7), "7 B of 7 B (100%), 0 s left"),
            (10, Amount::Bytes(0, 0), "0 B of 0 B (100%)"),
            (10, Amount::Unknown, "10 s so far"),
        ] {
            assert_eq!(meter.line((seconds + 1) * SECOND, amount), format!("saving: {line}"));
        }
    }

    #[test]
    fn short_work_shows_nothing_and_long_work_a_line_in_each_interval() {
        let mut pipe = Meter::new("saving", Output::Pipe, Duration::ZERO);
        let lines = (0..12).filter_map(|now| pipe.update(now * SECOND, Amount::Unknown));
        assert_eq!(lines.collect::<String>(), "saving: 5 s so far\nsaving: 10 s so far\n");
        assert_eq!(pipe.eraser(), "");

        let mut terminal = Meter::new("saving", Output::Terminal, Duration::ZERO);
        assert_eq!((terminal.update(SECOND / 10, Amount::Unknown), terminal.eraser()), (None, ""));
        assert_eq!(terminal.update(SECOND, Amount::Unknown).unwrap(), "\rsaving: 1 s so far\x1b[K");
        assert_eq!(terminal.eraser(), "\r\x1b[K");
    }
}
