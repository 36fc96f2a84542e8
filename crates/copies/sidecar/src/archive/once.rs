//! A single upload, for a cluster of one that sleeps and keeps nothing in memory between uploads.
//!
//! ```text
//!  find the end of the archive ──► upload the changes ──► a new full state, if one is due
//! ```

use std::sync::Arc;

use anyhow::{Context, Result};
use api::sidecar::Archived;

use super::resume::Known;
use super::series::{Predecessors, Series};
use super::settings::Settings;
use crate::member::Member;

/// Archives all changes so far, and returns the archived revision. The host gives each store a
/// prefix of its own, so other clusters in the archive are the store's predecessors.
pub(crate) async fn upload_once(
    settings: &Settings,
    member: &Arc<Member>,
    archived: i64,
) -> Result<i64> {
    member.until(|state| state.leads && state.cluster != 0).await;
    let cluster = format!("{:016x}", member.state().cluster);
    let mut known = Known::own_until(archived);
    let series = Series::resume(settings, member, cluster, Predecessors::Any, &mut known).await?;
    let revision = series.context("the member does not lead")?.complete().await?;
    member.host.send(Archived { revision, is_failing: false }.into());
    Ok(revision)
}
