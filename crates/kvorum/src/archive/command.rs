//! `kvorum ctl archive`: its arguments, and the restore of a point in time.

use std::ffi::OsString;
use std::fmt;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, bail};
use archive::{Moment, RestorePoint};
use clap::{Parser, Subcommand};
use sidecar::archive::{Archive, Users, format_time, parse_moment};
use tracing::{Event, Level};
use tracing_subscriber::Registry;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields as _};

use super::restore::Destination;
use super::{KeyArgs, inspect};
use crate::long_work;
use crate::transport::initial_cluster::parse_members;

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
    /// The name of the member that the data directory is for
    #[arg(long, requires = "initial_cluster")]
    name: Option<String>,
    /// All members of the new cluster, as for `kvorum server`
    #[arg(long, value_name = "MEMBERS", requires = "name", conflicts_with = "file")]
    initial_cluster: Option<String>,
    /// A revision, a time in UTC such as "2026-12-31 23:59:00", a time with an offset such as
    /// 2026-12-31T23:59:00+01:00, or how long ago, such as 10m [default: the latest revision]
    #[arg(long, value_name = "MOMENT", value_parser = parse_moment)]
    at: Option<RestorePoint>,
    /// Whose users, passwords and roles to restore: `newest`, or `moment` for those of that point
    /// in time, even if they were deleted or changed later. Authentication stays on with both
    #[arg(long, value_name = "WHOSE", default_value = "newest")]
    users: Users,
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
    let members = args.name.as_deref().zip(args.initial_cluster.as_deref());
    if let Some((name, all)) = members
        && !parse_members(all)?.contains_key(name)
    {
        bail!("couldn't find local name {name:?} in the initial cluster configuration");
    }
    let archive = args.from.open().await?;
    let cluster = archive.choose(args.from.cluster.as_deref()).await?;
    let point = args.at.unwrap_or(RestorePoint::Newest);
    ctl::bump_revision(0, args.bump_revision).map_err(anyhow::Error::msg)?;
    let (mut destination, hint) = match (&args.data_dir, &args.file) {
        (Some(dir), _) => (
            Destination::directory(dir, &cluster, members, long_work::stderr())?,
            match members {
                Some((name, _)) => format!("{} is the data directory of {name}", dir.display()),
                None => format!("`kvorum server --data-dir {}` serves it", dir.display()),
            },
        ),
        (None, Some(file)) => {
            (Destination::backup(file)?, format!("{} is a backup of it", file.display()))
        }
        (None, None) => bail!("specify a file or --data-dir"),
    };
    let rebuilt = archive.rebuild(&cluster, point, args.users, &mut destination).await?;
    let Moment { time_ms, revision } = rebuilt.moment;
    let bumped = ctl::bump_revision(revision, args.bump_revision).map_err(anyhow::Error::msg)?;
    destination.finish(rebuilt, args.mark_compacted.then_some(bumped))?;
    let bump_note =
        if args.mark_compacted { format!(", which is now {bumped}") } else { String::new() };
    println!("restored revision {revision}{bump_note}, of {}: {hint}", format_time(time_ms));
    Ok(())
}
