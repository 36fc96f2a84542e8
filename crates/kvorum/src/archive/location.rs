//! Where an archive is: a directory, or a bucket that speaks S3.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::Bytes;
use futures_util::TryStreamExt as _;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path as Key;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, RetryConfig};
use sidecar::archive::Storage;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::http::Connector;

/// How long a request to a bucket is repeated. The caller tries again later, too.
const RETRY: Duration = Duration::from_secs(10);
const RETRIES: usize = 3;
/// The longest time for a whole answer.
const ANSWER_MAX: Duration = Duration::from_secs(5 * 60);
/// What the names of files begin with that are not written whole yet.
const TEMPORARY: &str = ".new-";

/// The storage of an archive.
#[derive(Clone, Debug)]
pub(super) enum Location {
    Directory(PathBuf),
    Bucket {
        store: AmazonS3,
        /// What the names of all objects begin with.
        prefix: Key,
    },
}

impl Location {
    /// Opens `s3://BUCKET/PREFIX`, `file:///DIR` or a directory. For a bucket, the variables
    /// `AWS_…` have the other settings.
    pub(super) fn open(url: &str) -> Result<Self> {
        let Some((scheme, rest)) = url.split_once("://") else {
            return Ok(Self::Directory(url.into()));
        };
        match scheme {
            "file" => Ok(Self::Directory(rest.into())),
            "s3" => Self::bucket(rest).with_context(|| format!("the archive {url}")),
            _ => bail!("an archive is s3://BUCKET/PREFIX or a directory, and not {scheme}://"),
        }
    }

    fn bucket(name: &str) -> Result<Self> {
        if name.contains('@') {
            bail!(
                "a URL is shown in logs: put the credentials into AWS_ACCESS_KEY_ID and \
                 AWS_SECRET_ACCESS_KEY"
            );
        }
        let (bucket, prefix) = name.split_once('/').unwrap_or((name, ""));
        let builder = AmazonS3Builder::from_env();
        if !has_credentials(&builder) {
            bail!(
                "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or, on \
                 a machine of AWS that has a role, AWS_METADATA_ENDPOINT=http://169.254.169.254"
            );
        }
        let endpoints = [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint];
        let is_plain = |key| builder.get_config_value(key)?.starts_with("http://").then_some(());
        let allows_http = endpoints.iter().any(|key| is_plain(key).is_some());
        let retry = RetryConfig { max_retries: RETRIES, retry_timeout: RETRY, ..<_>::default() };
        let store = builder
            .with_bucket_name(bucket)
            .with_allow_http(allows_http)
            .with_http_connector(Connector)
            .with_retry(retry)
            .build()?;
        Ok(Self::Bucket { store, prefix: Key::parse(prefix.trim_matches('/'))? })
    }
}

#[async_trait::async_trait]
impl Storage for Location {
    async fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                spawn_blocking(move || create(&path, &bytes)).await?
            }
            Self::Bucket { store, prefix } => {
                match store.put_opts(&key(prefix, name), bytes.into(), PutMode::Create.into()).await
                {
                    Ok(_) => Ok(true),
                    Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(false),
                    Err(error) => Err(explained(error)),
                }
            }
        }
    }

    async fn read(&self, name: &str) -> Result<Bytes> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                let cannot = format!("cannot read {}", path.display());
                let read = spawn_blocking(move || fs::read(path)).await?;
                Ok(read.context(cannot)?.into())
            }
            Self::Bucket { store, prefix } => {
                in_time(async { store.get(&key(prefix, name)).await?.bytes().await }).await
            }
        }
    }

    async fn remove(&self, name: &str) -> Result<()> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                let cannot = format!("cannot remove {}", path.display());
                match spawn_blocking(move || remove(&path)).await? {
                    Err(error) if error.kind() != ErrorKind::NotFound => Err(error).context(cannot),
                    _ => Ok(()),
                }
            }
            Self::Bucket { store, prefix } => match store.delete(&key(prefix, name)).await {
                Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(explained(error)),
            },
        }
    }

    async fn list(&self, inside: &str, behind: &str) -> Result<Vec<String>> {
        match self {
            Self::Directory(dir) => {
                let (dir, inside) = (dir.clone(), inside.to_owned());
                let cannot = format!("cannot read {}", dir.display());
                let mut found = Vec::new();
                let walk = move || walk(&dir, &inside, &mut found).map(|()| found);
                let mut found = spawn_blocking(walk).await?.context(cannot)?;
                found.retain(|name| **name > *behind);
                Ok(found)
            }
            Self::Bucket { store, prefix } => {
                let within = key(prefix, inside);
                let listed = match behind {
                    "" => store.list(Some(&within)),
                    _ => store.list_with_offset(Some(&within), &key(prefix, behind)),
                };
                let strip = format!("{prefix}/");
                let named = listed.map_ok(|object| {
                    let name = object.location.to_string();
                    name.strip_prefix(&strip).unwrap_or(&name).to_owned()
                });
                in_time(named.try_collect()).await
            }
        }
    }

    async fn directories(&self) -> Result<Vec<String>> {
        match self {
            Self::Directory(dir) => {
                let entries = match fs::read_dir(dir) {
                    Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
                    entries => entries.with_context(|| format!("cannot read {}", dir.display()))?,
                };
                let dirs = entries.flatten().filter(|entry| entry.path().is_dir());
                Ok(dirs.filter_map(|entry| entry.file_name().into_string().ok()).collect())
            }
            Self::Bucket { store, prefix } => {
                let within = Some(prefix).filter(|prefix| !prefix.as_ref().is_empty());
                let listed = in_time(store.list_with_delimiter(within)).await?;
                let names = listed.common_prefixes.iter().filter_map(|path| path.filename());
                Ok(names.map(str::to_owned).collect())
            }
        }
    }
}

/// Whether something says where the credentials for a bucket come from. If nothing does,
/// `object_store` would ask an address that only machines of AWS have.
fn has_credentials(builder: &AmazonS3Builder) -> bool {
    use AmazonS3ConfigKey as Setting;
    let all = |keys: &[Setting]| keys.iter().all(|key| builder.get_config_value(key).is_some());
    [
        &[Setting::AccessKeyId][..],
        &[Setting::SecretAccessKey],
        &[Setting::WebIdentityTokenFile, Setting::RoleArn],
        &[Setting::ContainerCredentialsRelativeUri],
        &[Setting::ContainerCredentialsFullUri, Setting::ContainerAuthorizationTokenFile],
        &[Setting::MetadataEndpoint],
    ]
    .into_iter()
    .any(all)
}

fn key(prefix: &Key, name: &str) -> Key {
    // All names consist of letters, digits, `-` and `/`.
    match prefix.as_ref() {
        "" => Key::from(name),
        prefix => Key::from(format!("{prefix}/{name}")),
    }
}

/// Waits for an answer, whose connection may die in the middle without a word.
async fn in_time<T>(answer: impl Future<Output = Result<T, Error>>) -> Result<T> {
    let answer = timeout(ANSWER_MAX, answer).await;
    answer.context("the bucket has stopped in the middle of an answer")?.map_err(explained)
}

/// The innermost cause of an error, which says what happened; the others name types and requests.
fn explained(error: Error) -> anyhow::Error {
    let mut cause: &dyn std::error::Error = &error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    let text = cause.to_string();
    let part = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once("</")?.0)
    };
    match (part("Code"), part("Message")) {
        // The rest of what a bucket answers may repeat credentials.
        (Some(code), Some(message)) => anyhow::anyhow!("{code}: {message}"),
        _ => anyhow::anyhow!("{text}"),
    }
}

/// Writes a file that is whole as soon as it has its name, and survives a crash.
fn create(path: &Path, bytes: &[u8]) -> Result<bool> {
    let cannot = || format!("cannot write {}", path.display());
    let (dir, name) = (path.parent().expect("a cluster"), path.file_name().expect("a name"));
    fs::create_dir_all(dir).with_context(cannot)?;
    let random = getrandom::u64().ok().context("the system gives no randomness")?;
    let temporary = dir.join(format!("{TEMPORARY}{random:x}"));
    let write = || {
        // It holds all data, so only its owner may read it.
        let mut owned = File::options();
        let mut file = owned.write(true).create_new(true).mode(0o600).open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        // Unlike renaming, this replaces no other file.
        let linked = fs::hard_link(&temporary, dir.join(name));
        File::open(dir)?.sync_all()?;
        linked
    };
    let written = write();
    // A file that is left over is not listed as an object.
    let _ = fs::remove_file(&temporary);
    match written {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error).with_context(cannot),
    }
}

/// Removes a file, and its directory if that is empty then.
fn remove(path: &Path) -> std::io::Result<()> {
    fs::remove_file(path)?;
    if let Some(dir) = path.parent() {
        let _ = fs::remove_dir(dir);
    }
    Ok(())
}

fn walk(dir: &Path, inside: &str, found: &mut Vec<String>) -> std::io::Result<()> {
    let entries = match fs::read_dir(dir.join(inside)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        let name = format!("{inside}/{name}");
        match entry.file_type()?.is_dir() {
            true => walk(dir, &name, found)?,
            // A browser that is killed while it writes an object leaves an empty file.
            false if entry.metadata().is_ok_and(|file| file.len() == 0) => {}
            false => found.push(name),
        }
    }
    Ok(())
}
