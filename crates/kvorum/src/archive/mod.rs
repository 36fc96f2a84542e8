//! `--archive` and `kvorum ctl archive`: their flags, and the storage in a bucket or a directory.
//! The crate `sidecar` writes and reads the archive.

pub(crate) mod command;
mod http;
mod location;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use archive::{Key, RestorePoint, Retention};
use clap::ArgAction;
use sidecar::archive::{Archive, Settings, parse_keep};
use sidecar::parse_duration;

use self::location::Location;

/// A file in a data directory that was made from an archive. It names the cluster there.
const ORIGIN: &str = "member/archive";

/// The flags of a server for its archive.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ArchiveArgs {
    /// Where to archive all changes: s3://BUCKET/PREFIX, with the credentials in AWS_ACCESS_KEY_ID
    /// and AWS_SECRET_ACCESS_KEY, or a directory
    #[arg(long, env = "KVORUM_ARCHIVE", value_name = "URL")]
    archive: Option<String>,
    /// How often changes are archived
    #[arg(long, env = "KVORUM_ARCHIVE_INTERVAL", value_name = "DURATION", default_value = "5s",
        value_parser = parse_duration)]
    archive_interval: Duration,
    /// What to keep of the archive, such as 48h,14d,8w: every moment of 48 hours, and then a state
    /// for each of 14 days and 8 weeks [default: everything]
    #[arg(long, env = "KVORUM_ARCHIVE_KEEP", value_name = "RULES", value_parser = parse_keep)]
    archive_keep: Option<Retention>,
    /// Begin with the newest moment of the archive if this member has no data yet
    #[arg(long, env = "KVORUM_ARCHIVE_RESTORE", value_name = "BOOL", default_value_t = false,
        num_args = 0..=1, require_equals = true, default_missing_value = "true",
        action = ArgAction::Set)]
    archive_restore: bool,
    #[command(flatten)]
    key: KeyArgs,
}

/// The flag for the key of an archive.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct KeyArgs {
    /// A file with the key that encrypts the archive, such as `openssl rand -hex 32` makes
    #[arg(long, env = "KVORUM_ARCHIVE_KEY_FILE", value_name = "FILE")]
    archive_key_file: Option<PathBuf>,
}

impl KeyArgs {
    /// Opens the archive at this URL with the key.
    fn open(&self, url: &str) -> Result<Archive> {
        let read = |path: &PathBuf| {
            let cannot = || format!("the key in {}", path.display());
            Key::new(&fs::read(path).with_context(cannot)?).with_context(cannot)
        };
        let key = self.archive_key_file.as_ref().map(read).transpose()?;
        let storage = Arc::new(Location::open(url)?);
        Ok(Archive { url: url.to_owned(), storage, key, memory_bytes: u64::MAX })
    }
}

impl ArchiveArgs {
    /// Opens the archive, if there is to be one. A member that forms a new cluster may begin with
    /// the newest moment in it; `is_alone` says whether it is the only one.
    pub(crate) async fn open(
        &self,
        dir: &Path,
        forms: Option<IsAlone>,
    ) -> Result<Option<Settings>> {
        let Some(url) = &self.archive else { return Ok(None) };
        let archive = self.key.open(url).context("--archive")?;
        let at = self.archive_restore.then_some(RestorePoint::Newest);
        if let Some(is_alone) = forms
            && let Some(cluster) = archive.to_restore(at, is_alone).await?
        {
            command::restore_newest(&archive, &cluster, dir).await?;
        }
        let origin = fs::read_to_string(dir.join(ORIGIN)).ok();
        Ok(Some(Settings {
            archive,
            interval: self.archive_interval,
            keep: self.archive_keep,
            origin,
        }))
    }
}

/// Whether a cluster has only one initial member.
type IsAlone = bool;
