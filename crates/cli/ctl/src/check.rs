//! `check perf`: tests for a minute whether a cluster can handle a number of puts per second.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use api::kv::*;
use api::maintenance::DefragmentRequest;
use api::{Bytes, prefix_end};
use futures_util::future::join_all;

use crate::go;
use crate::host::Host;
use crate::methods;
use crate::shell::{Client, Failure, Shell, error_text};

const TEST_DURATION: Duration = Duration::from_secs(60);
const KEY_BYTES: usize = 256;
const VALUE_BYTES: usize = 1024;
/// The test fails if any put takes longer than this.
const MAX_LATENCY_SECS: f64 = 0.5;
/// The test fails if the standard deviation of the latencies exceeds this.
const MAX_STDDEV_SECS: f64 = 0.1;

/// The results of all clients.
#[derive(Default)]
struct Results {
    /// The sequence number of the next put.
    puts: Cell<u32>,
    /// The latency of each successful put, in seconds.
    latencies: RefCell<Vec<f64>>,
    errors: RefCell<BTreeMap<String, u32>>,
}

pub(crate) async fn perf<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let load = shell.input.text("load").to_owned();
    let (target_rate, clients) = match load.as_str() {
        "s" | "small" => (150, 50),
        "m" | "medium" => (1000, 200),
        "l" | "large" => (8000, 500),
        "xl" | "xLarge" => (15000, 1000),
        _ => return Err(Failure::feature(format!("unknown load option {load}"))),
    };
    let client = shell.connect().await?;
    let (prefix, range_end) = unused_prefix(&client).await?;
    client.host.print_error(
        format!("{target_rate} puts a second for {} s\n", TEST_DURATION.as_secs()).as_bytes(),
    );
    let (results, started) = (Results::default(), client.host.now());
    join_all((0..clients).map(|_| puts(&client, &prefix, f64::from(target_rate), &results))).await;
    let elapsed = (client.host.now() - started).as_secs_f64();
    clean_up(&client, prefix, range_end).await?;
    report(&client, &results, elapsed, f64::from(target_rate))
}

/// Returns the key range of `--prefix`. Fails if it has keys, because the test would delete them.
pub(crate) async fn unused_prefix<H: Host>(
    client: &Client<'_, H>,
) -> Result<(Bytes, Bytes), Failure> {
    let prefix: Bytes = client.input.text("prefix").to_owned().into();
    let range_end = prefix_end(&prefix);
    let read = RangeRequest {
        key: prefix.clone(),
        range_end: range_end.clone(),
        limit: 1,
        ..RangeRequest::default()
    };
    match client.call::<methods::Range>(read).await?.kvs.is_empty() {
        true => Ok((prefix, range_end)),
        false => Err(Failure::input(format!(
            "prefix {} has keys. Delete with 'etcdctl del --prefix {}' first",
            go::quoted(&prefix),
            client.input.text("prefix")
        ))),
    }
}

/// Runs one client. The clients share a counter that paces their puts to `target_rate` per second.
async fn puts<H: Host>(
    client: &Client<'_, H>,
    prefix: &Bytes,
    target_rate: f64,
    results: &Results,
) {
    let started = client.host.now();
    loop {
        let number = results.puts.replace(results.puts.get() + 1);
        let due = Duration::from_secs_f64(f64::from(number) / target_rate);
        if due >= TEST_DURATION {
            return;
        }
        let delay = (started + due).saturating_sub(client.host.now());
        if !delay.is_zero() {
            client.host.sleep(delay).await;
        }
        let key = format!("{number:0KEY_BYTES$}");
        let put = PutRequest {
            key: [&**prefix, key.as_bytes()].concat().into(),
            value: vec![0; VALUE_BYTES].into(),
            ..PutRequest::default()
        };
        let sent_at = client.host.now();
        match client.call_untimed::<methods::Put>(put).await {
            Ok(_) => {
                let elapsed = (client.host.now() - sent_at).as_secs_f64();
                results.latencies.borrow_mut().push(elapsed);
            }
            Err(error) => *results.errors.borrow_mut().entry(error_text(&error)).or_default() += 1,
        }
    }
}

/// Deletes the test's keys, then applies `--auto-compact` and `--auto-defrag`.
pub(crate) async fn clean_up<H: Host>(
    client: &Client<'_, H>,
    key: Bytes,
    range_end: Bytes,
) -> Result<(), Failure> {
    let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
    let revision = client.call_untimed::<methods::DeleteRange>(delete).await?.header.revision;
    if client.input.is_on("auto-compact") {
        let request = CompactionRequest { revision, physical: true };
        client.call_untimed::<methods::Compact>(request).await?;
        client.host.print(format!("Compacted with revision {revision}\n").as_bytes());
    }
    if client.input.is_on("auto-defrag") {
        for endpoint in client.endpoints() {
            let member = client.connect_to(endpoint)?;
            client.call_untimed_at::<methods::Defragment>(&member, DefragmentRequest {}).await?;
            let name = go::quoted(endpoint.as_bytes());
            client.host.print(format!("Defragmented {name}\n").as_bytes());
        }
    }
    Ok(())
}

fn report<H: Host>(
    client: &Client<'_, H>,
    results: &Results,
    elapsed: f64,
    target_rate: f64,
) -> Result<(), Failure> {
    let (latencies, errors) = (results.latencies.borrow(), results.errors.borrow());
    let count = latencies.len() as f64;
    let mean = latencies.iter().sum::<f64>() / count.max(1.0);
    let deviation =
        latencies.iter().map(|latency| (latency - mean).powi(2)).sum::<f64>() / count.max(1.0);
    let (rate, deviation) = (count / elapsed, deviation.sqrt());
    let slowest = latencies.iter().copied().fold(0.0, f64::max);
    let mut lines = Vec::new();
    if !errors.is_empty() {
        lines.push((false, "FAIL: too many errors".to_owned()));
    }
    for (error, count) in errors.iter() {
        lines.push((false, format!("FAIL: ERROR({error}) -> {count}")));
    }
    let throughput = rate as u64 + 1;
    lines.push(match rate / target_rate > 0.9 {
        true => (true, format!("PASS: Throughput is {throughput} writes/s")),
        false => (false, format!("FAIL: Throughput too low: {throughput} writes/s")),
    });
    lines.push(match slowest <= MAX_LATENCY_SECS {
        true => (true, format!("PASS: Slowest request took {slowest:.6}s")),
        false => (false, format!("Slowest request took too long: {slowest:.6}s")),
    });
    lines.push(match deviation <= MAX_STDDEV_SECS {
        true => (true, format!("PASS: Stddev is {deviation:.6}s")),
        false => (false, format!("Stddev too high: {deviation:.6}s")),
    });
    let passed = lines.iter().all(|(ok, _)| *ok);
    lines.push((passed, if passed { "PASS" } else { "FAIL" }.to_owned()));
    let text: String = lines.into_iter().map(|(_, line)| line + "\n").collect();
    client.host.print(text.as_bytes());
    if passed { Ok(()) } else { Err(Failure::silent(1)) }
}
