//! `check datascale`: measures how much memory a member needs for a number of keys.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use api::Bytes;
use api::kv::PutRequest;
use futures_util::future::join_all;

use crate::check::{clean_up, unused_prefix};
use crate::host::Host;
use crate::methods;
use crate::shell::{Client, Failure, Shell, error_text};

const KEY_BYTES: usize = 512;
const VALUE_BYTES: usize = 512;
const MEMORY_METRIC: &str = "process_resident_memory_bytes";
const MIB: f64 = 1024.0 * 1024.0;

/// Progress that all clients share.
#[derive(Default)]
struct Progress {
    puts: Cell<u32>,
    errors: RefCell<BTreeMap<String, u32>>,
}

pub(crate) async fn datascale<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let load = shell.input.text("load").to_owned();
    let (count, clients) = match load.as_str() {
        "s" | "small" => (10_000, 50),
        "m" | "medium" => (100_000, 200),
        "l" | "large" => (1_000_000, 500),
        "xl" | "xLarge" => (3_000_000, 1000),
        _ => return Err(Failure::feature(format!("unknown load option {load}"))),
    };
    let client = shell.connect().await?;
    let (prefix, range_end) = unused_prefix(&client).await?;
    let before = memory(&client, "before").await?;
    let size = KEY_BYTES + VALUE_BYTES;
    let start = format!(
        "Start data scale check for work load [{count} key-value pairs, {size} bytes per \
         key-value, {clients} concurrent clients].\n"
    );
    client.host.print(start.as_bytes());
    let progress = Progress::default();
    join_all((0..clients).map(|_| puts(&client, &prefix, count, &progress))).await;
    let after = memory(&client, "after").await;
    clean_up(&client, prefix, range_end).await?;
    let used = (after? - before) / MIB;
    let errors = progress.errors.borrow();
    if errors.is_empty() {
        let line = format!("PASS: Approximate system memory used : {used:.2} MB.\n");
        client.host.print(line.as_bytes());
        return Ok(());
    }
    let lines = errors.iter().map(|(error, count)| format!("FAIL: ERROR({error}) -> {count}\n"));
    let lines = format!("FAIL: too many errors\n{}", lines.collect::<String>());
    client.host.print(lines.as_bytes());
    Err(Failure::silent(1))
}

/// Runs one client, until the clients together have put `count` keys.
async fn puts<H: Host>(client: &Client<'_, H>, prefix: &Bytes, count: u32, progress: &Progress) {
    loop {
        let number = progress.puts.get();
        if number == count {
            return;
        }
        progress.puts.set(number + 1);
        let key = format!("{number:0KEY_BYTES$}");
        let put = PutRequest {
            key: [&**prefix, key.as_bytes()].concat().into(),
            value: vec![0; VALUE_BYTES].into(),
            ..PutRequest::default()
        };
        if let Err(error) = client.call_untimed::<methods::Put>(put).await {
            *progress.errors.borrow_mut().entry(error_text(&error)).or_default() += 1;
        }
    }
}

/// The resident memory of the member at the first endpoint, in bytes.
async fn memory<H: Host>(client: &Client<'_, H>, when: &str) -> Result<f64, Failure> {
    let metrics = client.host.metrics(client.first_target()).await;
    if let Some(bytes) = metrics.as_ref().ok().and_then(|metrics| value(metrics, MEMORY_METRIC)) {
        return Ok(bytes);
    }
    if let Err(why) = metrics {
        client.host.print_error(format!("{why}\n").as_bytes());
    }
    let line = format!("FAIL: Could not read {MEMORY_METRIC} {when} the put operations.\n");
    client.host.print(line.as_bytes());
    Err(Failure::silent(1))
}

/// The value of a metric without labels, in the text format of Prometheus.
pub(crate) fn value(metrics: &str, name: &str) -> Option<f64> {
    let mut lines = metrics.lines().filter_map(|line| line.split_once(' '));
    let value = lines.find(|(metric, _)| *metric == name)?.1.parse().ok()?;
    (value > 0.0).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_is_found_by_its_full_name() {
        let metrics = "# TYPE process_resident_memory_bytes gauge\n\
                       process_resident_memory_bytes_max 9\n\
                       process_resident_memory_bytes 2.097152e+07\n";
        assert_eq!(value(metrics, MEMORY_METRIC), Some(20.0 * MIB));
        assert_eq!(value("process_resident_memory_bytes 0\n", MEMORY_METRIC), None);
    }
}
