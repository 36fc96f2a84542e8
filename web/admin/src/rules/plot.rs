//! The figures of the last minutes, as small plots.

use std::collections::VecDeque;

use super::survey::{Row, Survey};

/// The time that a plot shows.
const SPAN_MS: f64 = 5.0 * 60_000.0;
/// Samples that are further apart are not joined by a line.
const GAP_MS: f64 = 15_000.0;

/// The figures at one time. `None` is unknown.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sample {
    pub(crate) at_ms: f64,
    pub(crate) requests: Option<f64>,
    pub(crate) latency_ms: Option<f64>,
    pub(crate) revisions: Option<f64>,
}

impl Sample {
    /// The rates between two surveys, each with its time. Requests count only on the members that
    /// have answered both, and have not started anew in between.
    pub(crate) fn between(
        before: (&Survey, f64),
        now: (&Survey, f64),
        latency_ms: Option<f64>,
    ) -> Self {
        let seconds = (now.1 - before.1) / 1000.0;
        let count = |row: &Row| Some(row.answer.as_ref().ok()?.1.requests);
        let requests = now.0.rows.iter().filter_map(|row| {
            let earlier = before.0.rows.iter().find(|other| other.member.id == row.member.id)?;
            count(row)?.checked_sub(count(earlier)?)
        });
        let revisions = now.0.revision().zip(before.0.revision()).filter(|(now, then)| now >= then);
        Self {
            at_ms: now.1,
            requests: requests.reduce(|a, b| a + b).map(|count| count as f64 / seconds),
            latency_ms,
            revisions: revisions.map(|(now, then)| (now - then) as f64 / seconds),
        }
    }

    pub(crate) fn append_to(self, samples: &mut VecDeque<Self>) {
        samples.retain(|sample| sample.at_ms > self.at_ms - SPAN_MS);
        samples.push_back(self);
    }
}

/// The end of an axis that has room for a value: 1, 2 or 5 times a power of ten.
fn axis_end(value: f64) -> f64 {
    let powers = std::iter::successors(Some(1.0), |power| Some(power * 10.0)).take(20);
    let mut ends = powers.flat_map(|power| [power, 2.0 * power, 5.0 * power]);
    ends.find(|end| *end >= value).unwrap_or(value)
}

/// The path of a plot in a box of 300 by 60, and the end of its vertical axis.
pub(crate) fn path(samples: &VecDeque<Sample>, value: fn(&Sample) -> Option<f64>) -> (String, f64) {
    let highest = axis_end(samples.iter().filter_map(value).fold(0.0, f64::max));
    let (end, mut path, mut last) = (samples.back().map_or(0.0, |s| s.at_ms), String::new(), None);
    for sample in samples {
        if let Some(value) = value(sample) {
            let x = 300.0 * (1.0 - (end - sample.at_ms) / SPAN_MS);
            let y = 58.0 - 56.0 * value / highest;
            let is_joined = last.is_some_and(|last| sample.at_ms - last < GAP_MS);
            path += &format!("{}{x:.1} {y:.1}h0", if is_joined { 'L' } else { 'M' });
        }
        last = value(sample).map(|_| sample.at_ms);
    }
    (path, highest)
}

#[cfg(test)]
mod tests {
    use api::ask::AskMemberResponse;
    use api::cluster::Member;

    use super::*;
    use crate::rules::survey::NoAnswer;

    fn survey(requests: [Option<u64>; 3]) -> Survey {
        let row = |(id, requests): (u64, Option<u64>)| {
            let asked =
                |requests| (<_>::default(), AskMemberResponse { requests, ..<_>::default() });
            let answer = requests.map(asked).ok_or(NoAnswer::Failed(String::new()));
            Row { member: Member { id, ..<_>::default() }, answer }
        };
        Survey { rows: (1..).zip(requests).map(row).collect() }
    }

    #[test]
    fn members_that_restart_or_return_make_no_peak() {
        let (before, now) = (survey([Some(10), Some(500), None]), survey([30, 2, 900].map(Some)));
        assert_eq!(Sample::between((&before, 0.0), (&now, 2000.0), None).requests, Some(10.0));
        let silent = survey([None; 3]);
        assert_eq!(Sample::between((&now, 0.0), (&silent, 2000.0), None).requests, None);
    }

    #[test]
    fn an_axis_ends_at_a_round_number() {
        assert_eq!([0.0, 1.2, 37.0, 5000.0].map(axis_end), [1.0, 2.0, 50.0, 5000.0]);
    }

    #[test]
    fn unknown_values_leave_a_gap() {
        let sample =
            |(at_ms, requests)| Sample { at_ms, requests, latency_ms: None, revisions: None };
        let samples =
            [(0.0, Some(0.0)), (1e3, Some(2.0)), (2e3, None), (3e3, Some(1.0))].map(sample);
        let drawn = ("M297.0 58.0h0L298.0 2.0h0M300.0 30.0h0".into(), 2.0);
        assert_eq!(path(&samples.into(), |sample| sample.requests), drawn);
    }
}
