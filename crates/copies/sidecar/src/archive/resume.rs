//! What a new leader finds out before it continues an archive: where the archive ends, and whether
//! it has this cluster's history.

use std::time::Duration;

use anyhow::{Error, Result, anyhow, ensure};
use archive::{Catalog, ChangesName, Invalid, Name, Part, RestorePoint, StateName};
use futures_util::StreamExt as _;

use super::compare::{Verdict, compare_all, compare_part};
use super::history::confirmed_status;
use super::objects::Archive;
use super::settings::Settings;
use super::verify::is_damage;
use super::writer::{Superseded, Writer};
use crate::member::Member;
use crate::runtime::sleep;

/// The time that a writer is given for the end marker of a full state, after its second fence.
const END_MARKER_WAIT: Duration = Duration::from_secs(5);

/// What a member has found out about the archive so far, so that it need not read all of it again.
#[derive(Default)]
pub(super) struct Known {
    /// The archive has this member's history up to this revision.
    own_until: i64,
    /// A full state and a revision after it, by which the archive has another history.
    other: Option<(StateName, i64)>,
}

impl Known {
    /// For a member that has archived up to this revision, or has compared up to it.
    pub(super) fn own_until(revision: i64) -> Self {
        Self { own_until: revision, other: None }
    }
}

/// The end of an archive that is not known to have another history.
pub(super) struct End {
    /// The name that follows the last object with changes; `None` if the series begins anew at the
    /// last full state.
    pub(super) next: Option<ChangesName>,
    /// Whether the last full state and all changes after it were read.
    pub(super) is_verified: bool,
    /// The damage that has prevented a comparison. Changes must then follow a new full state.
    pub(super) damage: Option<Error>,
}

/// Fails if the archive belongs to other clusters, from none of which this one was restored, or if
/// this cluster would write in the clear what that one has encrypted.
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
    if others.contains(&origin) {
        check_key(&settings.archive, &[origin]).await?;
    }
    Ok(())
}

/// Fails if this member has no key, and the newest full state of these clusters is encrypted.
pub(super) async fn check_key(archive: &Archive, clusters: &[String]) -> Result<()> {
    if archive.key.is_some() {
        return Ok(());
    }
    let mut states = Vec::new();
    for cluster in clusters {
        states.extend(archive.states(cluster).await?.states.pop().map(|last| (cluster, last)));
    }
    let newest = states.into_iter().max_by_key(|(_, (_, marker))| marker.time_ms);
    if let Some((cluster, (state, marker))) = newest
        && let Err(error) = archive.read(cluster, Name::End(state, marker)).await
    {
        ensure!(
            !matches!(error.downcast_ref(), Some(Invalid::KeyMissing)),
            "{} is encrypted, and this member has no key, so it archives nothing. Give it the key \
             (--archive-key-file, or STORE_ARCHIVE_KEY for a store on Cloudflare), or choose \
             another directory or prefix as the archive",
            archive.url
        );
        if !is_damage(&error) {
            return Err(error);
        }
    }
    Ok(())
}

/// Finds the end of the archive. Fails if the archive has another history than this member, as
/// after the cluster was started from a copy, or from a member that lacked the latest changes.
pub(super) async fn find_end(
    writer: &Writer,
    member: &Member,
    catalog: &Catalog,
    known: &mut Known,
) -> Result<End> {
    let (next, last) = last_object(writer, catalog).await?;
    if last.as_ref().is_some_and(|last| last.fence != 0) {
        // The writer of the fence may be about to complete a full state of another history.
        sleep(END_MARKER_WAIT).await;
        let later = writer.archive.catalog(&writer.cluster, RestorePoint::Newest).await?;
        ensure!(later.states.last() == catalog.states.last(), Superseded);
    }
    let state = catalog.states.last().map(|(state, _)| *state);
    let revision = next.map_or(0, |next| next.after).max(state.map_or(0, |state| state.revision));
    let differs = || {
        anyhow!(
            "{} differs from this cluster's history up to revision {revision}: the cluster \
             continued from older data. Set --archive to another directory or prefix",
            writer.archive.url
        )
    };
    if known.other.is_some_and(|(other, until)| Some(other) == state && until <= revision)
        || confirmed_status(member).await?.header.revision < revision
    {
        return Err(differs());
    }
    let mut last_from = revision;
    if let Some(last) = last {
        last_from = compare_part(member, &last).await?.ok_or_else(differs)?;
    }
    let mut end = End { next, is_verified: false, damage: None };
    // Without a full state nothing can be restored, so nothing can be mixed.
    let Some(state) = state else { return Ok(end) };
    let own_until = known.own_until;
    if (1..=revision).contains(&own_until)
        && (last_from.max(state.revision) <= own_until
            || own_until == revision
            || is_equal_after(writer, member, catalog, state, (own_until, revision)).await?)
    {
        return Ok(end);
    }
    match compare_all(writer, member).await? {
        Verdict::Equal { is_whole } => end.is_verified = is_whole,
        Verdict::Unreadable(error) => end.damage = Some(error),
        Verdict::Different => {
            known.other = Some((state, revision));
            return Err(differs());
        }
    }
    Ok(end)
}

/// Reads the object that the next one is to follow. Also returns the name for [`End::next`].
async fn last_object(
    Writer { archive, cluster, .. }: &Writer,
    catalog: &Catalog,
) -> Result<(Option<ChangesName>, Option<Part>)> {
    if let Some(&last) = catalog.changes.last() {
        let part = archive.read(cluster, Name::Changes(last)).await.map_err(with_remedy)?;
        let next = last.following(&part);
        // A state that is ahead of the changes does not replace them: it has no earlier moments.
        let mut states = catalog.states.iter();
        if !states.any(|(state, marker)| marker.after_gap && state.revision > next.after) {
            return Ok((Some(next), Some(part)));
        }
    }
    match catalog.states.last().and_then(|(state, _)| catalog.pieces_of(*state).last()) {
        Some(piece) => Ok((None, Some(archive.read(cluster, piece).await?))),
        None => Ok((None, None)),
    }
}

/// Says what to do about a damaged last object. The leader does not pass over it, because a wrong
/// key looks the same, and the object may hold another history.
fn with_remedy(error: Error) -> Error {
    match error.downcast_ref() {
        Some(Invalid::Damaged | Invalid::Foreign) => anyhow!(
            "{error:#}. If `kvorum ctl archive verify` reports only this object as damaged, move \
             it out of the archive. Otherwise check this member's archive key"
        ),
        _ => error,
    }
}

/// Whether the objects that reach beyond the revision `from` show that all changes up to `end` are
/// the member's. They do not if they differ, are damaged, or are compacted.
async fn is_equal_after(
    writer: &Writer,
    member: &Member,
    catalog: &Catalog,
    state: StateName,
    (mut from, end): (i64, i64),
) -> Result<bool> {
    let mut names: Vec<Name> = catalog.pieces_of(state).filter(|_| state.revision > from).collect();
    let begun = names.partition_point(|name| matches!(name, Name::Piece(_, at) if *at <= from));
    names.drain(..begun.saturating_sub(1));
    // The last object that begins at a revision has all changes of the others there.
    let changes = catalog.changes_after(from.max(state.revision));
    let changes = changes.chunk_by(|one, other| one.after == other.after).filter_map(<[_]>::last);
    names.extend(changes.copied().map(Name::Changes));
    let mut parts = writer.archive.read_all(&writer.cluster, names);
    while let Some((_, part)) = parts.next().await {
        let Ok(part) = part else { return Ok(false) };
        match compare_part(member, &part).await? {
            Some(after) if after.min(part.revision) <= from => from = from.max(part.revision),
            _ => return Ok(false),
        }
    }
    Ok(from >= end)
}
