//! `kvorum ctl archive list` and `verify`: both read an archive through.

use std::fmt::Write as _;

use anyhow::{Result, bail, ensure};
use archive::{Catalog, Moment, Name, RestorePoint};
use sidecar::archive::{Archive, Report, format_time};
use tracing::warn;
use units::progress::Amount;

use crate::long_work::Progress;

type Range = (Moment, Moment);

/// Prints the ranges that can be restored, and the holes between them. With `is_quick` it trusts
/// the names of the objects.
pub(super) async fn list(archive: &Archive, cluster: Option<&str>, is_quick: bool) -> Result<()> {
    let mut tables = Vec::new();
    for cluster in clusters(archive, cluster).await? {
        let catalog = whole_catalog(archive, &cluster).await?;
        let (ranges, reaches_end) = match is_quick {
            true => (ranges_by_names(archive, &cluster, &catalog).await?, true),
            false => {
                let Report { survey, intact, faults } = read(archive, &cluster, &catalog).await?;
                match faults.first() {
                    // A wrong key is more likely than damage to every object.
                    Some(fault) if intact == 0 => bail!("{cluster}/{fault}"),
                    Some(fault) => warn!("{cluster}/{fault}; `archive verify` names all faults"),
                    None => {}
                }
                (survey.ranges, survey.reaches_end || faults.is_empty())
            }
        };
        let since = ranges.first().map(|(first, _)| first.time_ms);
        tables.push((since, rows(&cluster, &ranges, reaches_end)?));
    }
    tables.sort_unstable();
    println!("{:16}  {:20}  {:20}  REVISIONS", "CLUSTER", "FROM", "UNTIL");
    tables.iter().for_each(|(_, rows)| print!("{rows}"));
    if is_quick {
        warn!("the objects were not read, so holes may be hidden");
    }
    Ok(())
}

/// Prints each object that is missing or damaged, and fails if there is one.
pub(super) async fn verify(archive: &Archive, cluster: Option<&str>) -> Result<()> {
    let (mut fault_count, mut can_restore) = (0, false);
    for cluster in clusters(archive, cluster).await? {
        let catalog = whole_catalog(archive, &cluster).await?;
        eprintln!("reading {} objects of cluster {cluster}", catalog.objects().count());
        let Report { survey, intact, faults } = read(archive, &cluster, &catalog).await?;
        faults.iter().for_each(|fault| println!("{cluster}/{fault}"));
        print!("{}", rows(&cluster, &survey.ranges, survey.reaches_end)?);
        println!("{cluster}: {intact} objects are intact");
        fault_count += faults.len();
        can_restore |= !survey.ranges.is_empty();
    }
    ensure!(fault_count == 0, "{} is not whole; faults: {fault_count}", archive.url);
    ensure!(can_restore, "{} has nothing to restore: check the location", archive.url);
    Ok(())
}

async fn clusters(archive: &Archive, id: Option<&str>) -> Result<Vec<String>> {
    match id {
        Some(_) => Ok(vec![archive.choose(id).await?]),
        None => archive.clusters().await,
    }
}

/// A catalog omits the changes that its point does not need. For revision 0 it omits none.
async fn whole_catalog(archive: &Archive, cluster: &str) -> Result<Catalog> {
    archive.catalog(cluster, RestorePoint::Revision(0)).await
}

/// Reads all objects, and shows the progress on standard error.
async fn read(archive: &Archive, cluster: &str, catalog: &Catalog) -> Result<Report> {
    let (total, mut progress) = (catalog.objects().count() as u64, Progress::on_stderr("reading"));
    archive
        .verify(cluster, catalog, |done| progress.show(Amount::Objects(done as u64, total)))
        .await
}

/// A row for each range, and one for each hole.
fn rows(cluster: &str, ranges: &[Range], reaches_end: bool) -> Result<String> {
    let mut text = String::new();
    for (index, (first, last)) in ranges.iter().enumerate() {
        let (from, until) = (format_time(first.time_ms), format_time(last.time_ms));
        let (first, last) = (first.revision, last.revision);
        writeln!(text, "{cluster}  {from}  {until}  {first} to {last}")?;
        match ranges.get(index + 1) {
            Some((Moment { time_ms, revision }, _)) if *revision > last + 1 => {
                let next = format_time(*time_ms);
                writeln!(text, "{cluster}  {until}  {next}  hole between {last} and {revision}")?;
            }
            None if !reaches_end => {
                writeln!(text, "{cluster}  {until}  {:20}  hole after {last}", "-")?;
            }
            _ => {}
        }
    }
    if ranges.is_empty() && !reaches_end {
        writeln!(text, "{cluster}  {:20}  {:20}  hole: nothing can be restored", "-", "-")?;
    }
    Ok(text)
}

/// The ranges of an archive that has lost no object. It reads one object for each full state.
async fn ranges_by_names(
    archive: &Archive,
    cluster: &str,
    catalog: &Catalog,
) -> Result<Vec<Range>> {
    let mut ranges: Vec<Range> = Vec::new();
    for (index, &(state, marker)) in catalog.states.iter().enumerate() {
        let moment = Moment { time_ms: marker.time_ms, revision: state.revision };
        let next = catalog.states.get(index + 1);
        // The last object with changes between this state and the next, if any.
        let changes = catalog.changes.iter().rev().find(|changes| {
            changes.after >= state.revision
                && next.is_none_or(|(next, _)| changes.after < next.revision)
        });
        let end = match changes {
            Some(&changes) => {
                let part = archive.read(cluster, Name::Changes(changes)).await?;
                part.moments.last().copied().unwrap_or(moment)
            }
            None => moment,
        };
        match ranges.last_mut() {
            Some((_, last)) if !marker.after_gap && last.revision >= state.revision => *last = end,
            _ => ranges.push((moment, end)),
        }
    }
    Ok(ranges)
}
