//! `cargo xtask test --long NAME`: tests that take too long for each change. Their results are
//! recorded with a hash of the code that they cover, so that only stale ones need to run again.

mod list;
mod results;
mod round;

use std::time::Instant;

use anyhow::{Result, ensure};

use self::list::{LONG_TESTS, LongTest};
use self::results::{Row, is_fresh, read, record};
pub(super) use self::round::FAULT_CALLS;
use self::round::Round;
use super::{Need, checkpoint, prepare, reconcile};
use crate::compile::Kind;
use crate::digest::Digest;
use crate::packaging::bindgen::remove_dir;
use crate::{root, run};

const RESULTS: &str = "tests/long-runs.tsv";

/// The minutes that `stale` gives to each test with several rounds.
const STALE_MINUTES: u64 = 5;

/// The assumed length of a test that has not passed yet.
const UNKNOWN_MINUTES: u64 = 20;

/// Runs the tests that `name` selects, also after a failure. Returns whether all have passed.
pub(super) fn run(name: &str, minutes: u64) -> Result<bool> {
    let is_named = |long: &&LongTest| ["release", long.name, long.product()].contains(&name);
    let is_stale = name == "stale";
    let tests = if is_stale { stale()? } else { LONG_TESTS.iter().filter(is_named).collect() };
    ensure!(is_stale || !tests.is_empty(), "there is no long test {name}; --list names them");
    let covered = tests.iter().flat_map(|long| long.covers);
    let mut status = run::command("git");
    let changed =
        run::output(status.args(["status", "--porcelain", "--", "Cargo.lock"]).args(covered))?;
    ensure!(changed.is_empty(), "results are recorded by commit, so commit these:\n{changed}");
    let (start, earlier, mut rows) = (Instant::now(), read(&root::path(RESULTS))?, Vec::new());
    for long in tests {
        let left = minutes.saturating_sub(start.elapsed().as_secs() / 60);
        let last = earlier.iter().rfind(|row| row.name == long.name && row.has_passed());
        let last = last.map_or(UNKNOWN_MINUTES, |row| row.seconds / 60);
        let least = if matches!(long.round, Round::Once(..)) { last } else { 0 };
        // The stalest test runs even if it does not fit, or it would never get its turn.
        if !is_stale || least < left || rows.is_empty() {
            rows.push(run_one(long, if is_stale { left.min(STALE_MINUTES) } else { minutes })?);
        }
    }
    for Row { name, result, .. } in &rows {
        println!("{name:20} {result}");
    }
    print_stale();
    Ok(rows.iter().all(Row::has_passed))
}

/// Runs rounds for this many minutes, and records them.
fn run_one(long: &LongTest, minutes: u64) -> Result<Row> {
    let (&LongTest { name, unit, about, .. }, file) = (long, root::path(RESULTS));
    run::step("Testing", &format!("{name}: {about} (logs are in target/test-logs)"));
    let commit = object_id("HEAD")?[..12].into();
    let mut row =
        Row { name: name.into(), commit, code: code(long)?, unit: unit.into(), ..Row::default() };
    let (prepared, start) = (prepare(long.round.needs(), Kind::Release), Instant::now());
    loop {
        row.result = "skipped".into();
        if prepared.missing.is_empty() {
            let is_resumed = checkpoint::dir(name).exists();
            let (counts, result) = long.round.run(name, &prepared, minutes);
            let result = reconcile(counts, result).1;
            let result = result.inspect_err(|error| println!("\nFAILED {name}: {error:#}"));
            row.count += counts.passed;
            row.result = if result.is_ok() { "passed" } else { "failed" }.into();
            row.result
                .extend((counts.skipped > 0).then(|| format!(", {} skipped", counts.skipped)));
            row.result.extend(is_resumed.then_some(", resumed"));
            if row.has_passed() {
                remove_dir(&checkpoint::dir(name))?;
            }
        }
        row.seconds = start.elapsed().as_secs();
        // The file is written after every round, so that an interrupted run still counts.
        let is_seeded = !matches!(long.round, Round::Once(..));
        record(&file, &row, is_seeded)?;
        println!("{name}: {}; {} {unit} in {} s", row.result, row.count, row.seconds);
        if !row.has_passed() || !is_seeded || row.seconds >= minutes * 60 {
            return Ok(row);
        }
    }
}

/// The tests that have not passed on their present code. Those that never ran come first, and then
/// the others in the order of their last runs, which is that of the file.
fn stale() -> Result<Vec<&'static LongTest>> {
    let (rows, mut stale) = (read(&root::path(RESULTS))?, Vec::new());
    for long in LONG_TESTS {
        stale.extend((!is_fresh(&rows, long.name, &code(long)?)).then_some(long));
    }
    stale.sort_by_key(|long| rows.iter().rposition(|row| row.name == long.name));
    Ok(stale)
}

pub(super) fn print_stale() {
    match stale().map(|tests| Vec::from_iter(tests.iter().map(|long| long.name)).join(", ")) {
        Ok(names) if names.is_empty() => println!("\nno long test is stale"),
        Ok(names) => println!("\nstale, for `cargo xtask test --long stale`: {names}"),
        Err(error) => println!("\ncannot tell which long tests are stale: {error:#}"),
    }
}

pub(super) fn print_list() {
    println!("\nfor --long, by name or product; `release` runs all, `stale` those that are due:");
    for long in LONG_TESTS {
        println!("{:20} {:8} {}", long.name, long.product(), long.about);
    }
}

/// The hash of the committed files that a test covers, and of the versions of libraries.
fn code(long: &LongTest) -> Result<String> {
    let mut code = Digest::default();
    let lock = std::fs::read_to_string(root::path("Cargo.lock"))?;
    code.add(
        "",
        String::from_iter(lock.lines().filter(|it| it.starts_with("checksum"))).as_bytes(),
    );
    for path in
        long.covers.iter().chain(long.round.needs().contains(&Need::Node).then_some(&"tests/lib"))
    {
        code.add(path, object_id(&format!("HEAD:{path}"))?.as_bytes());
    }
    Ok(code.hex())
}

fn object_id(name: &str) -> Result<String> {
    Ok(run::output(run::command("git").args(["rev-parse", name]))?.trim().into())
}
