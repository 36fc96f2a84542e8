//! The storage of an archive in an S3 bucket.

use anyhow::{Context, Result, anyhow, ensure};
use api::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::aws::AmazonS3;
use object_store::client::{HttpError, HttpErrorKind};
use object_store::path::Path as Key;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, RetryConfig};
use sidecar::archive::{LIST_PAGE, Storage, Transient};

use super::aws;

pub(super) struct Bucket {
    store: AmazonS3,
    /// The common prefix of all object keys.
    prefix: Key,
}

impl Bucket {
    /// Opens `BUCKET/PREFIX`. The other settings come from AWS's variables and files.
    pub(super) fn open(name: &str) -> Result<Self> {
        let (bucket, prefix) = name.split_once('/').unwrap_or((name, ""));
        ensure!(!bucket.is_empty(), "an archive is s3://BUCKET/PREFIX, and the bucket is missing");
        ensure!(
            !(bucket.contains('@') || bucket.contains(':') && prefix.contains('@')),
            "URLs appear in logs: put the credentials into AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY"
        );
        let prefix = Key::parse(parts(prefix).join("/")).ok();
        let prefix =
            prefix.context("a prefix cannot have control characters, or . or .. as a part")?;
        // The sidecar repeats requests.
        let retry = RetryConfig { max_retries: 0, ..<_>::default() };
        let store = aws::builder()?.with_bucket_name(bucket).with_retry(retry).build()?;
        Ok(Self { store, prefix })
    }

    /// The key of an object. `Key::from` would percent-encode the prefix.
    fn key(&self, name: &str) -> Result<Key> {
        Ok(Key::parse(format!("{}/{name}", self.prefix))?)
    }
}

/// The URL under which earlier versions stored the archive `url`, if that differs: they
/// percent-encoded the prefix.
pub(super) fn encoded_url(url: &str) -> Option<String> {
    let (bucket, prefix) = url.strip_prefix("s3://")?.split_once('/')?;
    let prefix = parts(prefix).join("/");
    let encoded = Key::from(&*prefix);
    (encoded.as_ref() != prefix).then(|| format!("s3://{bucket}/{encoded}"))
}

/// The parts of a prefix. Several slashes count as one, as on the other hosts.
fn parts(prefix: &str) -> Vec<&str> {
    prefix.split('/').filter(|part| !part.is_empty()).collect()
}

#[async_trait::async_trait]
impl Storage for Bucket {
    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        match self.store.put_opts(&self.key(name)?, bytes.into(), PutMode::Create.into()).await {
            Ok(_) => Ok(true),
            // A refused condition has another `Error` as its source. A 409 has not, and means that
            // nothing was stored because of a concurrent request.
            Err(Error::AlreadyExists { source, .. }) if source.is::<Error>() => Ok(false),
            Err(error) => Err(explain(error)),
        }
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<()> {
        self.store.put(&self.key(name)?, bytes.into()).await.map(drop).map_err(explain)
    }

    async fn read(&self, name: &str) -> Result<Bytes> {
        let object = self.store.get(&self.key(name)?).await.map_err(explain)?;
        object.bytes().await.map_err(explain)
    }

    async fn remove(&self, name: &str) -> Result<()> {
        match self.store.delete(&self.key(name)?).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(explain(error)),
        }
    }

    async fn list(&self, subdir: &str, after: &str) -> Result<Vec<String>> {
        let list_prefix = self.key(subdir)?;
        let listed = match after {
            "" => self.store.list(Some(&list_prefix)),
            _ => self.store.list_with_offset(Some(&list_prefix), &self.key(after)?),
        };
        // Do not strip the prefix: the parser of listings may have trimmed its spaces.
        let names = listed.take(LIST_PAGE).map_ok(|object| {
            let key = object.location.as_ref();
            key[key.rfind(subdir).unwrap_or(0)..].to_owned()
        });
        names.try_collect().await.map_err(explain)
    }

    async fn directories(&self) -> Result<Vec<String>> {
        let list_prefix = Some(&self.prefix).filter(|prefix| !prefix.as_ref().is_empty());
        let listed = self.store.list_with_delimiter(list_prefix).await.map_err(explain)?;
        let names = listed.common_prefixes.iter().filter_map(|path| path.filename());
        Ok(names.map(str::to_owned).collect())
    }
}

/// Reduces an error to its innermost cause, because the outer ones only name types and requests,
/// and marks it if it is [`Transient`].
fn explain(error: Error) -> anyhow::Error {
    let (mut cause, mut is_lost): (&(dyn std::error::Error + 'static), _) = (&error, false);
    while let Some(inner) = cause.source() {
        cause = inner;
        let http = cause.downcast_ref::<HttpError>();
        is_lost |= http.is_some_and(|http| http.kind() != HttpErrorKind::Unknown);
    }
    let text = cause.to_string();
    let xml_element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once("</")?.0)
    };
    // `object_store` has no public type with the status.
    let status = text.split_once("status code: ").and_then(|(_, rest)| rest.get(..3)?.parse().ok());
    let is_transient = is_lost
        || matches!(status, Some(408 | 409 | 429 | 500 | 502..=599))
        || xml_element("Code") == Some("RequestTimeout");
    let text = match (xml_element("Code"), xml_element("Message")) {
        // Omit the rest of the response, which may echo credentials.
        (Some(code), Some(message)) => format!("{code}: {message}"),
        _ => text.clone(),
    };
    if is_transient { Transient(text).into() } else { anyhow!(text) }
}
