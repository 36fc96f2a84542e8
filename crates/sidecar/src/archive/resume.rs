//! What a new leader finds out before it continues an archive: where the archive ends, and whether
//! it has this cluster's history.

use anyhow::{Result, anyhow, ensure};
use api::history::{HistoryPartRequest, HistoryRow};
use archive::{Catalog, ChangesName, Name};
use mvcc::history::decode_row_key;

use super::history::{confirmed_status, read_history};
use super::settings::Settings;
use super::writer::Writer;
use crate::member::Member;

/// Fails if the archive belongs to other clusters, from none of which this one was restored.
pub(super) async fn check_owner(settings: &Settings, member: &Member, cluster: &str) -> Result<()> {
    let others = settings.archive.clusters().await?;
    let origin_in_token = || format!("{:016x}", member.state().restored_from);
    let origin = settings.origin.clone().unwrap_or_else(origin_in_token);
    ensure!(
        // Accept this cluster's own directory too: an interrupted first state leaves it.
        others.is_empty() || others.iter().any(|other| *other == origin || other == cluster),
        "{} holds the history of another cluster, {}. Set --archive to another directory or \
         prefix. To continue with that cluster's data instead, start all members with empty data \
         directories and --archive-restore",
        settings.archive.url,
        others.join(", ")
    );
    Ok(())
}

/// The name that follows the last object with changes; `None` if the series begins anew at the last
/// full state. Fails if the archive has another history than this member.
pub(super) async fn find_end(
    writer: &Writer,
    member: &Member,
    catalog: &Catalog,
) -> Result<Option<ChangesName>> {
    let Writer { archive, cluster, .. } = writer;
    let mut next = None;
    if let Some(&last) = catalog.changes.last() {
        next = Some(last.following(&archive.read(cluster, Name::Changes(last)).await?));
    }
    let state = catalog.states.last();
    let end = next.map_or(0, |next| next.after).max(state.map_or(0, |(state, _)| state.revision));
    // A state that is ahead of the changes does not replace them: it has no earlier moments.
    let next = next.filter(|next| {
        !catalog
            .states
            .iter()
            .any(|(state, marker)| marker.after_gap && state.revision > next.after)
    });
    let changes = catalog.changes.iter().rev().filter(|_| next.is_some());
    let mut names: Vec<Name> = changes.map(|&changes| Name::Changes(changes)).collect();
    names.extend(state.and_then(|(state, _)| catalog.pieces_of(*state).last()));
    ensure!(
        is_in_history(member, end, last_row(writer, names).await?).await?,
        "{} differs from this cluster's history up to revision {end}: the cluster continued from \
         older data. Set --archive to another directory or prefix",
        archive.url
    );
    Ok(next)
}

/// The last row of the first of these objects that has rows.
async fn last_row(writer: &Writer, names: Vec<Name>) -> Result<Option<HistoryRow>> {
    for name in names {
        if let Some(row) = writer.archive.read(&writer.cluster, name).await?.rows.pop() {
            return Ok(Some(row));
        }
    }
    Ok(None)
}

/// Whether this member's history reaches `revision`, and contains the row. It does not if the
/// cluster was re-created from a member that lacked the latest changes.
async fn is_in_history(member: &Member, revision: i64, row: Option<HistoryRow>) -> Result<bool> {
    if confirmed_status(member).await?.header.revision < revision {
        return Ok(false);
    }
    let Some(row) = row else { return Ok(true) };
    let at = decode_row_key(&row.key).map_err(|damage| anyhow!("{}", damage.0))?;
    let request = HistoryPartRequest { main: at.main, sub: at.sub, ..<_>::default() };
    let is_equal = read_history(member, request).await?.rows.first() == Some(&row);
    // Assume a match if the row may have been compacted, because it cannot be compared.
    Ok(is_equal || at.main <= member.state().purged)
}
