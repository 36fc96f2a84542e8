//! The storage of an archive: a local directory or an S3 bucket.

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

/// How long a failed request to a bucket is retried. The caller also retries, later.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRIES: usize = 3;
/// The timeout for a complete response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// The name prefix of files that are still being written.
const TEMP_PREFIX: &str = ".new-";

#[derive(Clone, Debug)]
pub(super) enum Location {
    Directory(PathBuf),
    Bucket {
        store: AmazonS3,
        /// The common prefix of all object keys.
        prefix: Key,
    },
}

impl Location {
    /// Opens `s3://BUCKET/PREFIX`, `file:///DIR` or a directory. The other settings of a bucket
    /// come from the `AWS_…` variables.
    pub(super) fn open(url: &str) -> Result<Self> {
        let Some((scheme, rest)) = url.split_once("://") else {
            return Ok(Self::Directory(url.into()));
        };
        match scheme {
            "file" => Ok(Self::Directory(rest.into())),
            "s3" => Self::bucket(rest).with_context(|| format!("the archive {url}")),
            _ => bail!("an archive is s3://BUCKET/PREFIX or a directory, not {scheme}://"),
        }
    }

    fn bucket(name: &str) -> Result<Self> {
        if name.contains('@') {
            bail!(
                "URLs appear in logs: put the credentials into AWS_ACCESS_KEY_ID and \
                 AWS_SECRET_ACCESS_KEY"
            );
        }
        let (bucket, prefix) = name.split_once('/').unwrap_or((name, ""));
        let builder = AmazonS3Builder::from_env();
        if !has_credentials(&builder) {
            bail!(
                "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or, \
                 on an AWS instance with a role, AWS_METADATA_ENDPOINT=http://169.254.169.254"
            );
        }
        let endpoints = [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint];
        let is_plain = |key| builder.get_config_value(key)?.starts_with("http://").then_some(());
        let allows_http = endpoints.iter().any(|key| is_plain(key).is_some());
        let retry =
            RetryConfig { max_retries: RETRIES, retry_timeout: RETRY_TIMEOUT, ..<_>::default() };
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
                    Err(error) => Err(root_cause(error)),
                }
            }
        }
    }

    async fn read(&self, name: &str) -> Result<Bytes> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                let context = format!("cannot read {}", path.display());
                let read = spawn_blocking(move || fs::read(path)).await?;
                Ok(read.context(context)?.into())
            }
            Self::Bucket { store, prefix } => {
                with_timeout(async { store.get(&key(prefix, name)).await?.bytes().await }).await
            }
        }
    }

    async fn remove(&self, name: &str) -> Result<()> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(name);
                let context = format!("cannot remove {}", path.display());
                match spawn_blocking(move || remove(&path)).await? {
                    Err(error) if error.kind() != ErrorKind::NotFound => {
                        Err(error).context(context)
                    }
                    _ => Ok(()),
                }
            }
            Self::Bucket { store, prefix } => match store.delete(&key(prefix, name)).await {
                Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(root_cause(error)),
            },
        }
    }

    async fn list(&self, subdir: &str, start_after: &str) -> Result<Vec<String>> {
        match self {
            Self::Directory(dir) => {
                let (dir, subdir) = (dir.clone(), subdir.to_owned());
                let context = format!("cannot read {}", dir.display());
                let mut names = Vec::new();
                let walk = move || walk(&dir, &subdir, &mut names).map(|()| names);
                let mut names = spawn_blocking(walk).await?.context(context)?;
                names.retain(|name| **name > *start_after);
                Ok(names)
            }
            Self::Bucket { store, prefix } => {
                let list_prefix = key(prefix, subdir);
                let listed = match start_after {
                    "" => store.list(Some(&list_prefix)),
                    _ => store.list_with_offset(Some(&list_prefix), &key(prefix, start_after)),
                };
                let root = format!("{prefix}/");
                let names = listed.map_ok(|object| {
                    let name = object.location.to_string();
                    name.strip_prefix(&root).unwrap_or(&name).to_owned()
                });
                with_timeout(names.try_collect()).await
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
                let list_prefix = Some(prefix).filter(|prefix| !prefix.as_ref().is_empty());
                let listed = with_timeout(store.list_with_delimiter(list_prefix)).await?;
                let names = listed.common_prefixes.iter().filter_map(|path| path.filename());
                Ok(names.map(str::to_owned).collect())
            }
        }
    }
}

/// Whether a source of credentials is configured. Without one, `object_store` would query the
/// instance metadata service, which exists only on AWS.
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
    // Names need no escaping: they consist of letters, digits, `-` and `/`.
    match prefix.as_ref() {
        "" => Key::from(name),
        prefix => Key::from(format!("{prefix}/{name}")),
    }
}

/// Applies [`RESPONSE_TIMEOUT`], because a connection may die silently in mid-response.
async fn with_timeout<T>(response: impl Future<Output = Result<T, Error>>) -> Result<T> {
    let response = timeout(RESPONSE_TIMEOUT, response).await;
    response.context("the bucket's response timed out")?.map_err(root_cause)
}

/// The innermost cause of an error. The outer errors only name types and requests.
fn root_cause(error: Error) -> anyhow::Error {
    let mut cause: &dyn std::error::Error = &error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    let text = cause.to_string();
    let xml_element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once("</")?.0)
    };
    match (xml_element("Code"), xml_element("Message")) {
        // Omit the rest of the response, which may echo credentials.
        (Some(code), Some(message)) => anyhow::anyhow!("{code}: {message}"),
        _ => anyhow::anyhow!("{text}"),
    }
}

/// Creates a file atomically and durably. Returns false if it exists already.
fn create(path: &Path, bytes: &[u8]) -> Result<bool> {
    let context = || format!("cannot write {}", path.display());
    let (dir, name) = (path.parent().expect("a parent"), path.file_name().expect("a file name"));
    fs::create_dir_all(dir).with_context(context)?;
    let random = getrandom::u64().ok().context("cannot get random bytes from the system")?;
    let temporary = dir.join(format!("{TEMP_PREFIX}{random:x}"));
    let write = || {
        // The file holds the cluster's data, so only its owner may read it.
        let mut options = File::options();
        let mut file = options.write(true).create_new(true).mode(0o600).open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        // Unlike a rename, a hard link never replaces an existing file.
        let linked = fs::hard_link(&temporary, dir.join(name));
        File::open(dir)?.sync_all()?;
        linked
    };
    let written = write();
    // A leftover temporary file is harmless: it is not listed as an object.
    let _ = fs::remove_file(&temporary);
    match written {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error).with_context(context),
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

fn walk(dir: &Path, subdir: &str, names: &mut Vec<String>) -> std::io::Result<()> {
    let entries = match fs::read_dir(dir.join(subdir)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        let name = format!("{subdir}/{name}");
        match entry.file_type()?.is_dir() {
            true => walk(dir, &name, names)?,
            // Skip empty files. The page can archive to a directory too, and leaves one if the
            // browser is killed during a write.
            false if entry.metadata().is_ok_and(|file| file.len() == 0) => {}
            false => names.push(name),
        }
    }
    Ok(())
}
