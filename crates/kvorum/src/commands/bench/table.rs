//! The Markdown tables of `kvorum bench compare`.

/// The figures of Kvorum and etcd, in this order.
pub(super) type Pair = [f64; 2];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Unit {
    /// The only unit of which more is better.
    #[default]
    PerSecond,
    MedianMilliseconds,
    Milliseconds,
    Microseconds,
    Seconds,
    Mib,
    Count,
}

/// A line of the table. Figures that say nothing about its work are `None`.
#[derive(Debug, Default)]
pub(super) struct Line {
    pub(super) work: String,
    pub(super) unit: Unit,
    pub(super) result: Pair,
    pub(super) p99_ms: Option<Pair>,
    pub(super) cpu_us: Option<Pair>,
    pub(super) peak_mib: Option<Pair>,
}

pub(super) const HEAD: &str = "\
    | work | unit | Kvorum | etcd | ratio | p99 ms | CPU µs | peak MiB |\n\
    | --- | --- | ---: | ---: | ---: | ---: | ---: | ---: |";

/// A table with only the results of its lines. `title` heads the first column.
pub(super) fn short_table(title: &str, lines: impl Iterator<Item = Line>) -> String {
    let alignments = "| --- | --- | ---: | ---: | ---: |";
    let head = format!("| {title} | unit | Kvorum | etcd | ratio |\n{alignments}");
    lines.fold(head, |table, line| table + "\n" + &line.results())
}

impl Line {
    /// The line in Markdown, for the table with [`HEAD`].
    pub(super) fn markdown(&self) -> String {
        let both = |pair: Pair| pair.map(number).join(" / ");
        let more = [self.p99_ms, self.cpu_us, self.peak_mib].map(|pair| pair.map(both));
        format!("{} {} |", self.results(), more.map(Option::unwrap_or_default).join(" | "))
    }

    /// The cells up to the ratio. That is above 1 if Kvorum is better; a zero divisor gives none.
    fn results(&self) -> String {
        let [kvorum, etcd] = self.result;
        let (unit, ratio) = match self.unit {
            Unit::PerSecond => ("per second", kvorum / etcd),
            Unit::MedianMilliseconds => ("p50 ms", etcd / kvorum),
            Unit::Milliseconds => ("ms", etcd / kvorum),
            Unit::Microseconds => ("µs", etcd / kvorum),
            Unit::Seconds => ("s", etcd / kvorum),
            Unit::Mib => ("MiB", etcd / kvorum),
            Unit::Count => return format!("| {} | | {kvorum} | {etcd} | |", self.work),
        };
        let ratio = if ratio.is_finite() { format!("{ratio:.2}") } else { String::new() };
        format!("| {} | {unit} | {} | {} | {ratio} |", self.work, number(kvorum), number(etcd))
    }
}

/// A number with two decimals below 10, one below 100, and else none.
fn number(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{value:.1}"),
        _ => thousands(value.round() as u64),
    }
}

/// A number with commas between its groups of three digits.
pub(super) fn thousands(value: u64) -> String {
    match value {
        ..1000 => value.to_string(),
        _ => format!("{},{:03}", thousands(value / 1000), value % 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_above_one_means_that_kvorum_is_better() {
        let (work, result) = ("put".to_owned(), [20_040.0, 10_020.0]);
        let rate = Line { work, result, p99_ms: Some([1.5, 12.34]), ..Line::default() };
        let expected = "| put | per second | 20,040 | 10,020 | 2.00 | 1.50 / 12.3 |  |  |";
        assert_eq!(rate.markdown(), expected);
        let time = Line { unit: Unit::Seconds, ..rate };
        assert!(time.markdown().contains("| s | 20,040 | 10,020 | 0.50 |"));
    }
}
