//! `kvorum ctl archive`: shows which moments an archive has, and restores one.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use api::{Code, Error};
use archive::{Catalog, Moment, Name, Rebuilt, RestorePoint};
use backup::Contents;
use clap::{Parser, Subcommand};
use ctl::File as _;
use sidecar::archive::{Archive, format_time, parse_moment};

use super::KeyArgs;
use crate::ctl::files;

/// A directory that becomes `member`, in which a server looks for the data that it begins with.
const UNFINISHED: &str = "member.new";

/// List and restore what `kvorum server --archive` has written
#[derive(Debug, Parser)]
#[command(name = "archive", bin_name = "kvorum ctl archive")]
struct Line {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show which moments can be restored
    List {
        /// The archive, as in `kvorum server --archive`
        url: String,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Make a data directory, or a backup for etcd, of any moment
    Restore(RestoreArgs),
}

#[derive(Debug, clap::Args)]
struct RestoreArgs {
    /// The archive, as in `kvorum server --archive`
    url: String,
    /// The backup to write, which `etcdutl snapshot restore` and Kvorum take
    #[arg(required_unless_present = "data_dir", conflicts_with = "data_dir")]
    file: Option<PathBuf>,
    /// The data directory to make, for `kvorum server --data-dir`
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// A revision, a time in UTC such as "2026-12-31 23:59:00", or how long ago, such as 10m
    /// [default: the newest moment]
    #[arg(long, value_name = "MOMENT", value_parser = parse_moment)]
    at: Option<RestorePoint>,
    /// Which cluster, if the archive has several
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
    /// Go on with a revision that is higher by this number, so that clients notice no step back
    #[arg(long, value_name = "N", default_value_t = 0, requires = "mark_compacted",
        value_parser = clap::value_parser!(i64).range(0..))]
    bump_revision: i64,
    /// Mark all history as compacted, so that watches begin anew
    #[arg(long, requires = "bump_revision")]
    mark_compacted: bool,
    #[command(flatten)]
    key: KeyArgs,
}

/// Runs a command line, which begins after `archive`.
pub(crate) async fn run(argv: Vec<OsString>) -> ExitCode {
    let line = Line::parse_from(std::iter::once("archive".into()).chain(argv));
    let done = match line.command {
        Command::List { url, key } => list(&url, &key).await,
        Command::Restore(args) => restore(&args).await,
    };
    match done {
        Ok(text) => {
            print!("{text}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("Error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn list(url: &str, key: &KeyArgs) -> Result<String> {
    let archive = key.open(url)?;
    let mut found = Vec::new();
    for cluster in archive.clusters().await? {
        // No state is before that: so all changes are listed.
        let catalog = archive.catalog(&cluster, RestorePoint::Revision(0)).await?;
        let spans = spans(&archive, &cluster, &catalog).await?;
        found.extend(spans.into_iter().map(|(first, last)| (first, last, cluster.clone())));
    }
    found.sort_unstable_by_key(|(first, ..)| first.time_ms);
    let mut text = format!("{:16}  {:20}  {:20}  REVISIONS\n", "CLUSTER", "FROM", "UNTIL");
    for (first, last, cluster) in found {
        let (from, until) = (format_time(first.time_ms), format_time(last.time_ms));
        writeln!(text, "{cluster}  {from}  {until}  {} to {}", first.revision, last.revision)?;
    }
    Ok(text)
}

/// The first and the last moment of each time from which every moment can be restored.
async fn spans(
    archive: &Archive,
    cluster: &str,
    catalog: &Catalog,
) -> Result<Vec<(Moment, Moment)>> {
    let mut spans: Vec<(Moment, Moment)> = Vec::new();
    for (at, &(state, ended)) in catalog.states.iter().enumerate() {
        let moment = Moment { time_ms: ended.time_ms, revision: state.revision };
        let next = catalog.states.get(at + 1);
        // The last changes before the next state, if there are any after this one.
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
        match spans.last_mut() {
            Some((_, last)) if !ended.after_gap && last.revision >= state.revision => *last = end,
            _ => spans.push((moment, end)),
        }
    }
    Ok(spans)
}

/// Restores a moment, and says which one it has become.
async fn restore(args: &RestoreArgs) -> Result<String> {
    let archive = args.key.open(&args.url)?;
    let cluster = archive.choose(args.cluster.as_deref()).await?;
    let at = args.at.unwrap_or(RestorePoint::Newest);
    let rebuilt = archive.rebuild(&cluster, at).await?;
    let Moment { time_ms, revision } = rebuilt.moment;
    let bumped = ctl::bump_revision(revision, args.bump_revision).map_err(anyhow::Error::msg)?;
    let compacted = args.mark_compacted.then_some(bumped);
    let begins = match (&args.data_dir, &args.file) {
        (Some(dir), _) => {
            write_directory(dir, &cluster, rebuilt, compacted)?;
            format!("`kvorum server --data-dir {}` begins with it", dir.display())
        }
        (None, Some(file)) => {
            write(file, rebuilt, compacted, true)?;
            format!("{} is a backup of it", file.display())
        }
        (None, None) => bail!("name a file or --data-dir"),
    };
    let now = if args.mark_compacted { format!(", which is now {bumped}") } else { String::new() };
    Ok(format!("restored revision {revision}{now}, of {}: {begins}\n", format_time(time_ms)))
}

/// Makes a data directory with which a member of a new cluster begins.
fn write_directory(
    dir: &Path,
    cluster: &str,
    rebuilt: Rebuilt,
    compacted: Option<i64>,
) -> Result<()> {
    let make =
        |dir: &Path| files::create_dir(&dir.to_string_lossy()).map_err(|why| anyhow!("{why}"));
    // Until all of it is there, no member begins with it.
    let unfinished = dir.join(UNFINISHED);
    match fs::remove_dir_all(&unfinished) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    make(dir)?;
    fs::set_permissions(dir, Permissions::from_mode(0o700))?;
    let inner = unfinished.join("snap");
    make(&inner)?;
    fs::write(unfinished.join("archive"), cluster)?;
    write(&inner.join("db"), rebuilt, compacted, false)?;
    fs::rename(unfinished, dir.join("member"))?;
    Ok(fs::File::open(dir)?.sync_all()?)
}

fn write(path: &Path, rebuilt: Rebuilt, compacted: Option<i64>, has_hash: bool) -> Result<()> {
    let Rebuilt { compact_revision, rows, unversioned, .. } = rebuilt;
    let contents = Contents {
        compact_revision: compacted.unwrap_or(compact_revision),
        leases: unversioned.leases,
        auth: unversioned.auth,
    };
    let failed = |why: String| Error::Other(Code::Internal, why);
    let path = path.to_string_lossy();
    let write = || {
        let mut file = files::create(&path).map_err(failed)?;
        let rows = || rows.iter().cloned().map(Ok);
        backup::write(&contents, rows, has_hash, |bytes| file.append(bytes).map_err(failed))?;
        file.finish().map_err(failed)
    };
    write().map_err(|error: Error| anyhow!("{}", error.text()))
}

/// Makes a data directory from the newest moment of a cluster.
pub(super) async fn restore_newest(archive: &Archive, cluster: &str, dir: &Path) -> Result<()> {
    let rebuilt = archive.rebuild(cluster, RestorePoint::Newest).await?;
    let (revision, time) = (rebuilt.moment.revision, format_time(rebuilt.moment.time_ms));
    write_directory(dir, cluster, rebuilt, None)?;
    tracing::warn!("this member begins with revision {revision} of cluster {cluster}, of {time}");
    Ok(())
}
