//! The interface to a bucket or a directory, which each host implements. A host sends each request
//! once: this module repeats those that may succeed later.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use anyhow::{Result, ensure};
use api::Bytes;
use async_trait::async_trait;

use crate::runtime::{elapsed_since, now_ms, sleep, timeout};

/// The number of names after which [`Storage::list`] may stop. S3's pages have this size.
pub const LIST_PAGE: usize = 1000;

/// How often a request is sent. The pauses double, and take three seconds in all.
const ATTEMPTS: u32 = 6;
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// A request is not sent a third time once it has taken this long.
const RETRY_TIME: Duration = Duration::from_secs(10);
/// The time after which an answer counts as lost. Hosts may give up earlier.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// A bucket or a directory. Names consist of letters, digits, `-` and `/`.
#[async_trait]
pub trait Storage: Send + Sync {
    /// Creates an object on the condition that it does not exist, and returns false if it does. A
    /// storage that has no such condition may fail, or replace the object.
    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool>;

    /// Writes an object without a condition.
    async fn write(&self, name: &str, bytes: Bytes) -> Result<()>;

    /// Reads an object.
    async fn read(&self, name: &str) -> Result<Bytes>;

    /// Removes an object, if it exists.
    async fn remove(&self, name: &str) -> Result<()>;

    /// The objects in a directory and its subdirectories whose names sort after `after`: all of
    /// them, or at least the first [`LIST_PAGE`].
    async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>>;

    /// Lists the top-level directories.
    async fn directories(&self) -> Result<Vec<String>>;
}

/// The error of a request that may succeed if it is repeated, and that may have had its effect:
/// a conflict, an overloaded or failing service, or a lost answer.
#[derive(Debug)]
pub struct Transient(pub String);

impl Display for Transient {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Transient {}

/// Sends a request, and repeats it for a few seconds while its error is [`Transient`].
pub(super) async fn retried<T, F>(request: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let (started_ms, mut attempt) = (now_ms(), 1);
    loop {
        let result = timeout(ANSWER_TIMEOUT, request()).await;
        let result = result.unwrap_or_else(|| Err(Transient("there is no answer".into()).into()));
        let may_repeat =
            attempt == 1 || attempt < ATTEMPTS && elapsed_since(started_ms) < RETRY_TIME;
        match result {
            Err(error) if may_repeat && error.is::<Transient>() => {}
            result => return result,
        }
        sleep(FIRST_PAUSE * (1 << (attempt - 1))).await;
        attempt += 1;
    }
}

/// Lists page by page, so that a failure repeats only one page.
pub(super) async fn list_all(
    storage: &dyn Storage,
    directory: &str,
    mut after: String,
) -> Result<Vec<String>> {
    let mut names = Vec::new();
    loop {
        let page = retried(|| storage.list(directory, &after)).await?;
        let last = page.iter().max().filter(|_| page.len() >= LIST_PAGE).cloned();
        names.extend(page.into_iter().filter(|name| *name > after));
        let Some(last) = last else { return Ok(names) };
        ensure!(last > after, "the service ignores start-after, so its listings have no end");
        after = last;
    }
}
