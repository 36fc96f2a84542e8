//! `--archive` and `kvorum ctl archive`: their flags, and the storage in a bucket or a directory.
//! The crate `sidecar` writes and reads the archive.

mod aws;
mod bucket;
pub(crate) mod command;
mod directory;
mod http;
mod inspect;
mod proxy;
mod restore;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use archive::{Key, RestorePoint, Retention};
use clap::ArgAction;
use sidecar::archive::{Archive, PROBE, Settings, Storage, parse_keep};
use tracing::warn;
use units::duration::parse_duration;

use self::bucket::{Bucket, encoded_url};
use self::directory::{Directory, with_hint};

/// The flags of a server for its archive.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ArchiveArgs {
    /// Where to archive all changes: a directory, or s3://BUCKET/PREFIX. S3 credentials come from
    /// AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from AWS_PROFILE
    #[arg(long, env = "KVORUM_ARCHIVE", value_name = "URL")]
    archive: Option<String>,
    /// How often changes are archived
    #[arg(long, env = "KVORUM_ARCHIVE_INTERVAL", value_name = "DURATION", default_value = "5s",
        value_parser = parse_duration)]
    archive_interval: Duration,
    /// The retention of the archive, such as 48h,14d,8w: every revision for 48 hours, then one
    /// state a day for 14 days and one a week for 8 weeks [default: everything]
    #[arg(long, env = "KVORUM_ARCHIVE_KEEP", value_name = "RULES", value_parser = parse_keep)]
    archive_keep: Option<Retention>,
    /// Restore the latest archived revision if this member has no data yet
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
    /// A file with the key that encrypts the archive; create one with `openssl rand -hex 32`
    #[arg(long, env = "KVORUM_ARCHIVE_KEY_FILE", value_name = "FILE")]
    archive_key_file: Option<PathBuf>,
}

impl KeyArgs {
    /// Opens `s3://BUCKET/PREFIX`, `file:///DIR` or a directory.
    fn open(&self, url: &str) -> Result<Archive> {
        let read = |path: &PathBuf| {
            let context = || format!("the key in {}", path.display());
            let secret = crate::files::read_setting(path)
                .map_err(|error| with_hint(error, "LoadCredential="));
            Key::new(&secret.with_context(context)?).with_context(context)
        };
        let key = self.archive_key_file.as_ref().map(read).transpose()?;
        let storage: Arc<dyn Storage> = match url.split_once("://").unwrap_or(("file", url)) {
            ("file", "") => bail!(
                "the archive's location is empty, as a variable is that was not set: give it a \
                 value, or leave it out to have no archive"
            ),
            ("file", dir) => Arc::new(Directory(dir.into())),
            ("s3", name) => Arc::new(Bucket::open(name)?),
            (scheme, _) => {
                bail!("an archive is s3://BUCKET/PREFIX or a directory, not {scheme}://")
            }
        };
        Ok(Archive { url: url.to_owned(), storage, key, memory_bytes: u64::MAX })
    }

    /// The archive to read: the given one or, if that is empty, the one that an earlier version has
    /// written under the percent-encoded prefix.
    async fn find(&self, archive: Archive) -> Result<Archive> {
        let Some(url) = encoded_url(&archive.url) else { return Ok(archive) };
        let earlier = self.open(&url)?;
        // Only later versions write the probe: with it, the other prefix is another archive's own.
        if !earlier.clusters().await.is_ok_and(|clusters| !clusters.is_empty())
            || earlier.storage.read(PROBE).await.is_ok()
        {
            return Ok(archive);
        }
        if archive.clusters().await?.is_empty() {
            warn!("reading {url}, where an earlier version has stored this archive");
            return Ok(earlier);
        }
        warn!("the moments that an earlier version has archived are in {url}");
        Ok(archive)
    }
}

impl ArchiveArgs {
    /// Whether an archive is configured.
    pub(crate) fn is_set(&self) -> bool {
        self.archive.is_some()
    }

    /// Opens the archive, if one is configured, and restores from it if the flags ask for that.
    /// `is_alone` is `None` unless this member has no data and may form a new cluster; it is true
    /// if the member is the only initial one. `waits_since_ms` is the time since which it has
    /// waited for the others. `clear` makes room in `dir` for a restore.
    pub(crate) async fn open(
        &self,
        dir: &Path,
        is_alone: Option<bool>,
        waits_since_ms: Option<u64>,
        clear: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<Option<Settings>> {
        let Some(url) = &self.archive else { return Ok(None) };
        let archive = self.key.open(url).context("--archive")?;
        match is_alone {
            Some(_) if self.archive_restore => {
                let source = self.key.find(archive.clone()).await?;
                let cluster = source.to_restore(RestorePoint::Newest, waits_since_ms).await?;
                if let Some(cluster) = cluster {
                    clear(dir)?;
                    restore::restore_newest(&source, &cluster, dir).await?;
                }
            }
            Some(true) => self.key.find(archive.clone()).await?.check_unused().await?,
            // One of several members may be about to join the others. Its sidecar checks.
            Some(false) | None => {}
        }
        let origin = crate::restored::origin(dir);
        Ok(Some(Settings {
            archive,
            interval: self.archive_interval,
            keep: self.archive_keep,
            origin,
        }))
    }
}
