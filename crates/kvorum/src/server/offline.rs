//! Reads the data directory of a stopped member, of Kvorum or of etcd.
//!
//! The newest changes are only in the log, and applying them writes files. So this starts a node on
//! a temporary copy, as a single-member cluster without sockets.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::Error;
use api::report::MemberReport;
use clap::Parser;
use ctl::ReadRange;
use storage::std_fs::StdDirectory;
use tokio::time::timeout;

use super::flags::ServerArgs;
use super::member_dir::{CLAIM, MEMBER};
use super::{disk, member_dir, open_directory, start_member};
use crate::calls::task::CallOptions;
use crate::metrics::Metrics;

/// How long the member may take to apply its log.
const START_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    server: ServerArgs,
}

/// Returns a function that reads ranges from the directory. Dropping it removes the copy.
pub(crate) async fn open<'a>(dir: &Path) -> Result<ReadRange<'a>> {
    ensure!(
        !disk::is_empty(dir) || member_dir::has_import(dir),
        "it is not a data directory of a member"
    );
    let copy = tempfile::tempdir().context("cannot create a temporary directory")?;
    let data = copy.path().join("data");
    // Beside a member's own files, `member` has nothing that they lack.
    let has_own = member_dir::is_claimed(dir) && !member_dir::has_import(dir);
    let is_needed = |name: &str| {
        name == "lock" || disk::is_data_file(name) || !has_own && [MEMBER, CLAIM].contains(&name)
    };
    copy_files(dir, &data, &is_needed)?;
    member_dir::prepare(&data)?;
    let flags = ["kvorum", "--force-new-cluster", "--v2-deprecation=gone", "--data-dir"];
    let flags = flags.map(Path::new);
    let flags = Flags::try_parse_from(flags.into_iter().chain([&*data]))?;
    let mut settings = flags.server.settings()?;
    let opened = open_directory(&mut settings, |dir| StdDirectory::open(dir).map(Arc::new))?;
    settings.adopt(node::owner(&opened.recovered)?)?;
    let (node, _) = start_member(&settings, opened, <_>::default(), Metrics::new(false), None)?;
    let has_applied = |report: &Option<MemberReport>| {
        report
            .as_ref()
            .is_some_and(|report| report.leader.is_some() && report.applied == report.last)
    };
    let started =
        timeout(START_TIMEOUT, async { node.report().wait_for(has_applied).await.is_ok() });
    ensure!(
        started.await == Ok(true),
        "its log cannot be applied; `kvorum server` reports the reason"
    );
    Ok(Box::new(move |range| {
        let (node, _temp_dir) = (node.clone(), &copy);
        Box::pin(async move {
            let answer = node.task.call(range.into(), CallOptions::internal()).await?;
            answer.try_into().map_err(|_| Error::Stopped)
        })
    }))
}

fn copy_files(from: &Path, to: &Path, is_needed: &dyn Fn(&str) -> bool) -> Result<()> {
    fs::DirBuilder::new().mode(crate::directories::PRIVATE).create(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if !is_needed(&entry.file_name().to_string_lossy()) {
            continue;
        }
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_files(&from, &to, &|_| true)?;
        } else if from.is_file() {
            let is_locked =
                matches!(File::open(&from)?.try_lock_shared(), Err(TryLockError::WouldBlock));
            ensure!(!is_locked, "a server is running on it: stop the server, or use its endpoint");
            io::copy(&mut File::open(&from)?, &mut File::create(&to)?).with_context(|| {
                format!("cannot copy it to {}; set TMPDIR to use another directory", to.display())
            })?;
        }
    }
    Ok(())
}
