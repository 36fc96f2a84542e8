//! Restores a point of an archive to a data directory, or to a backup file.

use std::path::Path;

use anyhow::{Result, anyhow};
use api::history::{HistoryPartResponse, HistoryRow};
use api::{Code, Error, Message as _};
use archive::{Rebuilt, RestorePoint};
use backup::{Metadata, Source as _};
use ctl::File as _;
use sidecar::archive::{Archive, Sink, Users, format_time};
use sidecar::follow::Spool as _;
use units::progress::{Amount, Output};

use crate::files::{self, OpenFile};
use crate::long_work::Progress;
use crate::restored::Restoring;

/// Where a restore writes, and its progress.
pub(super) struct Destination<'a> {
    kind: Kind<'a>,
    progress: Progress,
}

enum Kind<'a> {
    Directory(Restoring),
    /// A backup needs its rows twice, so they are kept in a temporary file. `ends` has the offset
    /// at which each part ends.
    Backup {
        path: &'a Path,
        rows: OpenFile,
        ends: Vec<u64>,
    },
}

impl<'a> Destination<'a> {
    /// A data directory from which a member starts a new cluster. `members` has its name, and the
    /// initial cluster.
    pub(super) fn directory(
        dir: &Path,
        cluster: &str,
        members: Option<(&str, &str)>,
        output: Output,
    ) -> Result<Self> {
        let restoring = Restoring::create(dir)?;
        restoring.set_origin(cluster)?;
        if let Some((name, all)) = members {
            restoring.set_members(name, all)?;
        }
        Ok(Self { kind: Kind::Directory(restoring), progress: Progress::new("restoring", output) })
    }

    pub(super) fn backup(path: &'a Path) -> Result<Self> {
        let dir = path.parent().filter(|dir| dir.is_dir()).unwrap_or(Path::new("."));
        let rows = OpenFile::temporary(dir, 0).map_err(anyhow::Error::msg)?;
        let kind = Kind::Backup { path, rows, ends: Vec::new() };
        Ok(Self { kind, progress: Progress::on_stderr("restoring") })
    }

    /// Completes it. `marked_revision` replaces the compact revision.
    pub(super) fn finish(self, rebuilt: Rebuilt, marked_revision: Option<i64>) -> Result<()> {
        drop(self.progress);
        let Rebuilt { compact_revision, unversioned, .. } = rebuilt;
        let metadata = Metadata {
            compact_revision: marked_revision.unwrap_or(compact_revision),
            leases: unversioned.leases,
            auth: unversioned.auth,
        };
        match self.kind {
            Kind::Directory(restoring) => restoring.finish(metadata),
            Kind::Backup { path, rows, ends } => write_backup(path, &metadata, &rows, &ends)
                .map_err(|error| anyhow!("{}", error.text())),
        }
    }
}

impl Sink for Destination<'_> {
    fn restart(&mut self) -> Result<()> {
        match &mut self.kind {
            Kind::Directory(restoring) => restoring.restart(),
            Kind::Backup { rows, ends, .. } => {
                ends.clear();
                rows.clear().map_err(anyhow::Error::msg)
            }
        }
    }

    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()> {
        match &mut self.kind {
            Kind::Directory(restoring) => restoring.add(rows),
            Kind::Backup { rows: file, ends, .. } => {
                let part = HistoryPartResponse { rows, ..<_>::default() };
                file.append(&part.encode_to_vec()).map_err(anyhow::Error::msg)?;
                ends.push(file.size());
                Ok(())
            }
        }
    }

    fn progress(&mut self, amount: Amount) {
        self.progress.show(amount);
    }
}

fn write_backup(
    path: &Path,
    metadata: &Metadata,
    file: &OpenFile,
    ends: &[u64],
) -> api::Result<()> {
    let failed = |why: String| Error::Other(Code::Internal, why);
    let part = |(&start, &end): (&u64, &u64)| {
        let bytes = file.read(start, (end - start) as usize)?;
        HistoryPartResponse::decode(bytes).map_err(|error| error.to_string())
    };
    let rows = || {
        [0].iter().chain(ends).zip(ends).map(part).flat_map(|part| match part {
            Ok(part) => part.rows.into_iter().map(Ok).collect(),
            Err(why) => vec![Err(failed(why))],
        })
    };
    let mut backup = files::create(&path.to_string_lossy()).map_err(failed)?;
    let (mut progress, mut written) = (Progress::on_stderr("writing the backup"), 0);
    backup::write(metadata, rows, |bytes| {
        written += bytes.len() as u64;
        progress.show(Amount::Bytes(written, file.size()));
        backup.append(bytes).map_err(failed)
    })?;
    backup.finish().map_err(failed)
}

/// Creates a data directory from the latest archived revision of a cluster.
pub(super) async fn restore_newest(archive: &Archive, cluster: &str, dir: &Path) -> Result<()> {
    let mut destination = Destination::directory(dir, cluster, None, Output::Log)?;
    let rebuilt =
        archive.rebuild(cluster, RestorePoint::Newest, Users::Newest, &mut destination).await?;
    let (revision, time) = (rebuilt.moment.revision, format_time(rebuilt.moment.time_ms));
    destination.finish(rebuilt, None)?;
    tracing::warn!("restored revision {revision} of cluster {cluster}, from {time}");
    Ok(())
}
