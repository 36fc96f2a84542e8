//! The results of benchmarks, as text and as JSON.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tonic::Status;

use crate::commands::bench::process::Usage;

/// Bars of the histogram.
const BARS: usize = 10;
/// Characters in the longest bar.
const BAR_WIDTH: usize = 40;

/// The results of one cluster.
pub(crate) struct Outcome {
    pub(crate) name: String,
    /// The latency of each successful request; sorted after each round of requests.
    latencies: Vec<Duration>,
    /// Latencies by kind of request, if there are several kinds.
    latencies_by_kind: BTreeMap<&'static str, Vec<Duration>>,
    pub(crate) errors: BTreeMap<String, u64>,
    seconds: f64,
    cpu: Option<Duration>,
    memory: Option<u64>,
    syncs: f64,
}

impl Outcome {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            latencies: Vec::new(),
            latencies_by_kind: BTreeMap::new(),
            errors: BTreeMap::new(),
            seconds: 0.0,
            cpu: None,
            memory: None,
            syncs: 0.0,
        }
    }

    pub(crate) fn record_request(
        &mut self,
        kind: Option<&'static str>,
        answer: Result<Duration, Status>,
    ) {
        match answer {
            Ok(latency) => {
                self.latencies.push(latency);
                if let Some(kind) = kind {
                    self.latencies_by_kind.entry(kind).or_default().push(latency);
                }
            }
            Err(error) => *self.errors.entry(error.message().to_owned()).or_default() += 1,
        }
    }

    pub(crate) fn record_round(&mut self, time: Duration, before: Usage, after: Usage) {
        self.seconds += time.as_secs_f64();
        if let (Some(before), Some(after)) = (before.cpu, after.cpu) {
            self.cpu = Some(self.cpu.unwrap_or_default() + after.saturating_sub(before));
        }
        self.memory = after.memory;
        self.syncs += after.syncs.unwrap_or_default() - before.syncs.unwrap_or_default();
        self.latencies.sort_unstable();
        self.latencies_by_kind.values_mut().for_each(|latencies| latencies.sort_unstable());
    }

    pub(super) fn quantile_ms(&self, quantile: f64) -> f64 {
        quantile_ms(&self.latencies, quantile)
    }

    /// Successful requests a second.
    pub(super) fn rate(&self) -> f64 {
        self.latencies.len() as f64 / self.seconds.max(f64::MIN_POSITIVE)
    }

    /// The server's CPU time for a request, in microseconds.
    pub(super) fn cpu_us(&self) -> Option<f64> {
        self.cpu.map(|cpu| cpu.as_secs_f64() * 1e6 / self.latencies.len().max(1) as f64)
    }

    /// The rows of the report. Figures that could not be measured are left out.
    fn figures(&self) -> Vec<(String, f64)> {
        let count = self.latencies.len() as f64;
        let sum: Duration = self.latencies.iter().sum();
        let mut figures = vec![
            ("requests a second", self.rate()),
            ("mean ms", sum.as_secs_f64() * 1000.0 / count.max(1.0)),
            ("p50 ms", self.quantile_ms(0.5)),
            ("p90 ms", self.quantile_ms(0.9)),
            ("p99 ms", self.quantile_ms(0.99)),
            ("p99.9 ms", self.quantile_ms(0.999)),
            ("slowest ms", self.quantile_ms(1.0)),
        ];
        figures.extend(self.cpu_us().map(|cpu| ("CPU us a request", cpu)));
        figures.extend(self.memory.map(|bytes| ("memory MiB", bytes as f64 / 1_048_576.0)));
        figures.extend((self.syncs > 0.0).then(|| ("requests a sync", count / self.syncs)));
        let mut figures: Vec<(String, f64)> =
            figures.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        for (kind, latencies) in &self.latencies_by_kind {
            figures.push((format!("{kind} p50 ms"), quantile_ms(latencies, 0.5)));
            figures.push((format!("{kind} p99 ms"), quantile_ms(latencies, 0.99)));
        }
        figures
    }

    /// The upper bound of each bar in milliseconds, and the number of requests in it.
    fn histogram(&self) -> Vec<(f64, usize)> {
        // Bounds grow by a constant factor, so that a few slow requests do not squeeze all others
        // into one bar.
        let (first, last) = (self.quantile_ms(0.0).max(0.001), self.quantile_ms(1.0).max(0.001));
        let step = (last / first).powf(1.0 / BARS as f64);
        let mut from = 0;
        let bars = (1..=BARS).map(|bar| {
            let to = if bar == BARS { last } else { first * step.powi(bar as i32) };
            let up_to = match bar == BARS {
                true => self.latencies.len(),
                false => self.latencies.partition_point(|time| time.as_secs_f64() * 1000.0 <= to),
            };
            (to, up_to - std::mem::replace(&mut from, up_to))
        });
        bars.collect()
    }
}

/// A quantile of sorted latencies, in milliseconds.
pub(super) fn quantile_ms(latencies: &[Duration], quantile: f64) -> f64 {
    let index = (latencies.len() as f64 * quantile) as usize;
    let latency = latencies.get(index.min(latencies.len().saturating_sub(1)));
    latency.copied().unwrap_or_default().as_secs_f64() * 1000.0
}

/// The results as a table, with the ratio of the second cluster to the first.
pub(crate) fn text(outcomes: &[Outcome]) -> String {
    let widths: Vec<usize> = outcomes.iter().map(|outcome| outcome.name.len().max(10)).collect();
    let mut out = format!("{:18}", "");
    for (outcome, width) in outcomes.iter().zip(&widths) {
        out += &format!("  {:>width$}", outcome.name);
    }
    out += if outcomes.len() == 2 { "  second / first\n" } else { "\n" };
    let figures: Vec<_> = outcomes.iter().map(Outcome::figures).collect();
    for (name, value) in &figures[0] {
        out += &format!("{name:18}  {value:>width$.2}", width = widths[0]);
        let other = figures.get(1).and_then(|other| other.iter().find(|(other, _)| other == name));
        if let Some((_, other)) = other {
            out += &format!("  {other:>width$.2}  {:>14.2}", other / value, width = widths[1]);
        }
        out.push('\n');
    }
    for outcome in outcomes {
        out += &format!("\n{}, latency histogram:\n", outcome.name);
        let bars = outcome.histogram();
        let max_count = bars.iter().map(|(_, count)| *count).max().unwrap_or_default().max(1);
        for (to, count) in bars {
            let bar = "#".repeat(count * BAR_WIDTH / max_count);
            out += &format!("  up to {to:>9.3} ms  {count:>9}  {bar}\n");
        }
        for (error, count) in &outcome.errors {
            out += &format!("  {count} failed: {error}\n");
        }
    }
    out
}

/// The results as JSON, with an object for each cluster.
pub(crate) fn json(outcomes: &[Outcome]) -> Value {
    let to_json = |outcome: &Outcome| {
        let name = |name: &str| name.replace([' ', '.'], "_").to_lowercase();
        let figures =
            outcome.figures().into_iter().map(|(label, value)| (name(&label), json!(value)));
        let mut object: serde_json::Map<String, Value> = figures.collect();
        let histogram = outcome.histogram().into_iter();
        let histogram = histogram.map(|(to, count)| json!({"up_to_ms": to, "requests": count}));
        object.insert("endpoints".into(), json!(outcome.name));
        object.insert("requests".into(), json!(outcome.latencies.len()));
        object.insert("errors".into(), json!(outcome.errors));
        object.insert("histogram".into(), histogram.collect());
        Value::Object(object)
    };
    outcomes.iter().map(to_json).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(name: &str, factor: u64) -> Outcome {
        let mut outcome = Outcome::new(name);
        for n in 1..=1000 {
            let kind = if n <= 500 { "get" } else { "list" };
            outcome.record_request(Some(kind), Ok(Duration::from_micros(n * factor)));
        }
        outcome.record_request(None, Err(Status::unavailable("no")));
        outcome.record_round(Duration::from_secs(2), Usage::default(), Usage::default());
        outcome
    }

    #[test]
    fn figures_match_the_measured_times() {
        let outcomes = [outcome("one", 10), outcome("other", 20)];
        let figures: BTreeMap<_, _> = outcomes[0].figures().into_iter().collect();
        assert_eq!(figures["requests a second"], 500.0);
        assert!((figures["list p50 ms"] - 7.51).abs() < 1e-9);
        assert!((figures["p50 ms"] - 5.01).abs() < 1e-9 && figures["slowest ms"] == 10.0);
        let all: usize = outcomes[0].histogram().iter().map(|(_, count)| count).sum();
        assert_eq!(all, 1000);
        let text = text(&outcomes);
        let row = text.lines().find(|line| line.starts_with("slowest")).expect("a row");
        assert!(row.ends_with("2.00") && text.contains("1 failed: no"), "{text}");
        assert_eq!(json(&outcomes)[1]["p99_9_ms"], 20.0);
    }
}
