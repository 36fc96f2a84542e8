//! `kvorum ctl archive`: its arguments, and the restore of a point in time.

use std::ffi::OsString;
use std::fmt;
use std::fs::{self, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use api::{Code, Error};
use archive::{Moment, Rebuilt, RestorePoint};
use backup::Metadata;
use clap::{Parser, Subcommand};
use ctl::File as _;
use sidecar::archive::{Archive, format_time, parse_moment};
use tracing::{Event, Level};
use tracing_subscriber::Registry;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields as _};

use super::{KeyArgs, inspect};
use crate::files;

/// A restore writes to this directory, and renames it to `member` once it is complete.
const STAGING_DIR: &str = "member.new";

/// List, verify and restore what `kvorum server --archive` has written
#[derive(Debug, Parser)]
#[command(name = "archive", bin_name = "kvorum ctl archive")]
struct ArchiveCli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the time ranges that can be restored, and the holes between them
    List {
        #[command(flatten)]
        from: Source,
        /// Trust the names of the objects instead of reading them: lost objects go unnoticed
        #[arg(long)]
        quick: bool,
    },
    /// Read all objects, and name those that are missing or damaged
    Verify(Source),
    /// Restore a point in time to a data directory, or to a backup for etcd
    Restore(RestoreArgs),
}

#[derive(Debug, clap::Args)]
struct Source {
    /// The archive, as in `kvorum server --archive`
    url: String,
    /// The cluster, if the archive has several
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
    #[command(flatten)]
    key: KeyArgs,
}

#[derive(Debug, clap::Args)]
struct RestoreArgs {
    #[command(flatten)]
    from: Source,
    /// The backup file to write, for `etcdutl snapshot restore` or Kvorum
    #[arg(required_unless_present = "data_dir", conflicts_with = "data_dir")]
    file: Option<PathBuf>,
    /// The data directory to create, for `kvorum server --data-dir`
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// A revision, a time in UTC such as "2026-12-31 23:59:00", a time with an offset such as
    /// 2026-12-31T23:59:00+01:00, or how long ago, such as 10m [default: the latest revision]
    #[arg(long, value_name = "MOMENT", value_parser = parse_moment)]
    at: Option<RestorePoint>,
    /// Increase the revision by this number, so that clients never see it decrease
    #[arg(long, value_name = "N", default_value_t = 0, requires = "mark_compacted",
        value_parser = clap::value_parser!(i64).range(0..))]
    bump_revision: i64,
    /// Mark all history as compacted, so that watchers start over
    #[arg(long, requires = "bump_revision")]
    mark_compacted: bool,
}

/// Runs the command with the arguments that follow `archive`.
pub(crate) async fn run(argv: Vec<OsString>) -> ExitCode {
    let cli = crate::flags::parse::<ArchiveCli>(std::iter::once("archive".into()).chain(argv));
    let log = tracing_subscriber::fmt().with_max_level(Level::WARN).with_writer(std::io::stderr);
    log.event_format(Warning).init();
    match dispatch(cli.command).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {}", ctl::hide_secrets(&format!("{error:#}")));
            ExitCode::FAILURE
        }
    }
}

async fn dispatch(command: Command) -> Result<()> {
    match command {
        Command::List { from, quick } => {
            inspect::list(&from.open().await?, from.cluster.as_deref(), quick).await
        }
        Command::Verify(from) => {
            inspect::verify(&from.open().await?, from.cluster.as_deref()).await
        }
        Command::Restore(args) => restore(&args).await,
    }
}

impl Source {
    async fn open(&self) -> Result<Archive> {
        self.key.find(self.key.open(&self.url)?).await
    }
}

/// Formats a log event as the other commands print a warning.
struct Warning;

impl FormatEvent<Registry, DefaultFields> for Warning {
    fn format_event(
        &self,
        context: &FmtContext<'_, Registry, DefaultFields>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        write!(writer, "Warning: ")?;
        context.field_format().format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

/// Restores the requested point in time.
async fn restore(args: &RestoreArgs) -> Result<()> {
    let real = |path: &Option<PathBuf>| fs::canonicalize(path.as_ref()?).ok();
    if real(&args.file).is_some_and(|file| Some(file) == real(&args.from.key.archive_key_file)) {
        bail!("the backup would overwrite the key of the archive: give it another file name");
    }
    let archive = args.from.open().await?;
    let cluster = archive.choose(args.from.cluster.as_deref()).await?;
    let point = args.at.unwrap_or(RestorePoint::Newest);
    let rebuilt = archive.rebuild(&cluster, point).await?;
    let Moment { time_ms, revision } = rebuilt.moment;
    let bumped = ctl::bump_revision(revision, args.bump_revision).map_err(anyhow::Error::msg)?;
    let marked_revision = args.mark_compacted.then_some(bumped);
    let hint = match (&args.data_dir, &args.file) {
        (Some(dir), _) => {
            write_directory(dir, &cluster, rebuilt, marked_revision)?;
            format!("`kvorum server --data-dir {}` serves it", dir.display())
        }
        (None, Some(file)) => {
            write_backup(file, rebuilt, marked_revision, true)?;
            format!("{} is a backup of it", file.display())
        }
        (None, None) => bail!("specify a file or --data-dir"),
    };
    let bump_note =
        if args.mark_compacted { format!(", which is now {bumped}") } else { String::new() };
    println!("restored revision {revision}{bump_note}, of {}: {hint}", format_time(time_ms));
    Ok(())
}

/// Creates a data directory from which a member starts a new cluster.
fn write_directory(
    dir: &Path,
    cluster: &str,
    rebuilt: Rebuilt,
    marked_revision: Option<i64>,
) -> Result<()> {
    let create_dir =
        |dir: &Path| files::create_dir(&dir.to_string_lossy()).map_err(|why| anyhow!("{why}"));
    let staging = dir.join(STAGING_DIR);
    match fs::remove_dir_all(&staging) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    create_dir(dir)?;
    fs::set_permissions(dir, Permissions::from_mode(0o700))?;
    let snap_dir = staging.join("snap");
    create_dir(&snap_dir)?;
    fs::write(staging.join("archive"), cluster)?;
    write_backup(&snap_dir.join("db"), rebuilt, marked_revision, false)?;
    fs::rename(staging, dir.join("member"))?;
    Ok(fs::File::open(dir)?.sync_all()?)
}

fn write_backup(
    path: &Path,
    rebuilt: Rebuilt,
    marked_revision: Option<i64>,
    has_hash: bool,
) -> Result<()> {
    let Rebuilt { compact_revision, rows, unversioned, .. } = rebuilt;
    let metadata = Metadata {
        compact_revision: marked_revision.unwrap_or(compact_revision),
        leases: unversioned.leases,
        auth: unversioned.auth,
    };
    let internal_error = |why: String| Error::Other(Code::Internal, why);
    let path = path.to_string_lossy();
    let write = || {
        let mut file = files::create(&path).map_err(internal_error)?;
        let rows = || rows.iter().cloned().map(Ok);
        backup::write(&metadata, rows, has_hash, |bytes| {
            file.append(bytes).map_err(internal_error)
        })?;
        file.finish().map_err(internal_error)
    };
    write().map_err(|error: Error| anyhow!("{}", error.text()))
}

/// Creates a data directory from the latest archived revision of a cluster.
pub(super) async fn restore_newest(archive: &Archive, cluster: &str, dir: &Path) -> Result<()> {
    let rebuilt = archive.rebuild(cluster, RestorePoint::Newest).await?;
    let (revision, time) = (rebuilt.moment.revision, format_time(rebuilt.moment.time_ms));
    write_directory(dir, cluster, rebuilt, None)?;
    tracing::warn!("restored revision {revision} of cluster {cluster}, from {time}");
    Ok(())
}
