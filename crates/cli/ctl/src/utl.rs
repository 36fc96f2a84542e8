//! The commands of etcdutl, which work on files and need no cluster.

use std::collections::BTreeSet;

use api::Error;
use backup::{Import, Invalid, Tally};
use units::progress::Amount;

use crate::go;
use crate::host::{DataDir as _, File as _, Host, RestoredMember};
use crate::long_work::Progress;
use crate::print::{Format, table};
use crate::shell::{Failure, Shell, error_text, text};

/// The highest revision that `--bump-revision` may produce. Half of `i64` remains for later writes.
const BUMPED_REVISION_MAX: i64 = 1 << 62;

/// Adds the value of `--bump-revision` to a revision.
///
/// # Errors
///
/// Fails with a message for the user if the sum leaves too few revisions for later writes.
pub fn bump_revision(revision: i64, bump: i64) -> Result<i64, String> {
    let max_bump = BUMPED_REVISION_MAX.saturating_sub(revision).max(0);
    if bump > max_bump {
        return Err(format!(
            "--bump-revision is too large: the maximum for this data is {max_bump}"
        ));
    }
    Ok(revision + bump)
}

impl From<Invalid> for Failure {
    fn from(why: Invalid) -> Self {
        Self::error(why.to_string())
    }
}

/// The path that is the only argument.
fn path<H: Host>(shell: &Shell<'_, H>, usage: &str) -> Result<String, Failure> {
    let [path] = &*shell.input.args else { return Err(Failure::args(usage)) };
    Ok(text(path))
}

/// Opens the backup that is the only argument.
fn open<H: Host>(shell: &Shell<'_, H>, usage: &str) -> Result<Import, Failure> {
    Ok(Import::open(shell.host.open(&path(shell, usage)?).map_err(Failure::error)?)?)
}

/// A property of a backup file, such as its hash or size.
struct Property {
    /// The property's name in the formats `table`, `json` and `fields`.
    names: [&'static str; 3],
    value: String,
}

impl Property {
    fn new(names: [&'static str; 3], value: impl ToString) -> Self {
        Self { names, value: value.to_string() }
    }
}

/// Prints properties in the format of `--write-out`.
fn show<H: Host>(
    shell: &Shell<'_, H>,
    properties: &[Property],
    display: impl Fn(&Property) -> String,
) -> Result<(), Failure> {
    let format = Format::from_name(shell.input.text("write-out"), false)
        .ok_or_else(|| Failure::feature("unsupported output format"))?;
    let row = || properties.iter().map(&display).collect::<Vec<_>>();
    let out = match format {
        Format::Simple { .. } => row().join(", ") + "\n",
        Format::Table => table(
            &properties.iter().map(|property| property.names[0]).collect::<Vec<_>>(),
            &[row()],
        ),
        Format::Fields { .. } => {
            let line =
                |Property { names, value }: &Property| format!("\"{}\" : {value}\n", names[2]);
            properties.iter().map(line).collect()
        }
        Format::Json { .. } => {
            let field = |Property { names, value }: &Property| match value.parse::<i64>() {
                Ok(_) => format!("\"{}\":{value}", names[1]),
                Err(_) => format!("\"{}\":{}", names[1], go::quoted(value.as_bytes())),
            };
            format!("{{{}}}\n", properties.iter().map(field).collect::<Vec<_>>().join(","))
        }
        Format::Protobuf => {
            return Err(Failure::feature("protobuf not supported as output format"));
        }
    };
    shell.host.print(out.as_bytes());
    Ok(())
}

pub(crate) fn status<H: Host>(shell: &Shell<'_, H>) -> Result<(), Failure> {
    let backup = open(shell, "snapshot status requires exactly one argument")?;
    let mut progress = Progress::new(shell.host, "reading");
    let status = backup.status(|done| progress.show(Amount::Bytes(done, backup.file_size())))?;
    drop(progress);
    let properties = [
        Property::new(["hash", "hash", "Hash"], status.hash),
        Property::new(["revision", "revision", "Revision"], status.revision),
        Property::new(["total keys", "totalKey", "Keys"], status.keys),
        Property::new(["total size", "totalSize", "Size"], status.size),
        Property::new(["version", "version", "Version"], &status.version),
    ];
    show(shell, &properties, |property| match property.names[2] {
        "Hash" => format!("{:x}", status.hash),
        "Size" => units::progress::size(status.size),
        _ => property.value.clone(),
    })
}

pub(crate) fn hash_kv<H: Host>(shell: &Shell<'_, H>) -> Result<(), Failure> {
    let usage = format!("accepts 1 arg(s), received {}", shell.input.args.len());
    let hash = open(shell, &usage)?.hash_kv(shell.input.number("rev"))?;
    let hash = hash.ok_or_else(|| {
        Failure::error("the backup has no such revision: it is compacted, or was not written yet")
    })?;
    let properties = [
        Property::new(["hash", "hash", "Hash"], hash.hash),
        Property::new(["hash revision", "hashRevision", "Hash revision"], hash.revision),
        Property::new(
            ["compact revision", "compactRevision", "Compact revision"],
            hash.compact_revision,
        ),
    ];
    show(shell, &properties, |property| property.value.clone())
}

pub(crate) fn restore<H: Host>(shell: &Shell<'_, H>) -> Result<(), Failure> {
    let (input, host) = (&shell.input, shell.host);
    let path = path(shell, "snapshot restore requires exactly one argument")?;
    let file = host.open(&path).map_err(Failure::error)?;
    let bump = input.number("bump-revision");
    if (bump > 0) != input.is_on("mark-compacted") {
        return Err(Failure::args("--mark-compacted required if --revision-bump > 0"));
    }
    let member = restored_member(shell)?;
    let dir = match input.text("data-dir") {
        "" => format!("{}.etcd", member.name),
        dir => dir.to_owned(),
    };
    let (backup, verify) = (Import::open(file)?, !input.is_on("skip-hash-check"));
    if verify && !backup.has_hash() {
        let hint = if backup.is_cut_off() { ": the file is cut off" } else { "" };
        return Err(Failure::error(format!(
            "snapshot missing hash but --skip-hash-check=false{hint}"
        )));
    }
    bump_revision(0, bump).map_err(Failure::args)?;

    let mut data_dir = host.create_data_dir(&dir, &backup, &member).map_err(Failure::error)?;
    let (mut parts, mut tally) = (backup.parts(verify), Tally::default());
    let mut progress = Progress::new(host, "restoring");
    while let Some(rows) = parts.next() {
        let rows = rows?;
        rows.iter().try_for_each(|row| tally.add(row))?;
        data_dir.add(rows).map_err(Failure::error)?;
        let (done, total) = parts.progress();
        progress.show(Amount::Bytes(done, total));
    }
    let mut metadata = backup.metadata()?;
    let revision = tally.revision.max(metadata.compact_revision);
    let revision = bump_revision(revision, bump).map_err(Failure::args)?;
    if bump > 0 {
        metadata.compact_revision = revision;
    }
    data_dir.finish(metadata).map_err(Failure::error)?;
    drop(progress);
    let (keys, revision) = (tally.keys(), revision.max(1));
    let is_plain = dir.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    let dir = if is_plain { dir.clone() } else { format!("'{}'", dir.replace('\'', r"'\''")) };
    let summary = format!("restored {keys} keys of {path} at revision {revision}");
    host.print_summary(
        format!("{summary}: {}\n", host.step_after_restore(&dir, &member)).as_bytes(),
    );
    Ok(())
}

/// Writes a backup with a checksum from a database without one.
pub(crate) fn salvage<H: Host>(shell: &Shell<'_, H>) -> Result<(), Failure> {
    let ([from, to], host) = match &*shell.input.args {
        [from, to] => ([text(from), text(to)], shell.host),
        _ => return Err(Failure::args("snapshot salvage requires a database and a file name")),
    };
    if host.open(&to).is_ok() {
        return Err(Failure::error(format!("{to} exists: give the backup another name")));
    }
    let database = Import::open(host.open(&from).map_err(Failure::error)?)?;
    let (metadata, mut tally) = (database.metadata()?, Tally::default());
    for rows in database.parts(true) {
        rows?.iter().try_for_each(|row| tally.add(row))?;
    }
    let rows = || {
        database.parts(false).flat_map(|rows| match rows {
            Ok(rows) => rows.into_iter().map(Ok).collect(),
            Err(why) => vec![Err(Error::Invalid(why.to_string()))],
        })
    };
    let mut file = host.create(&to).map_err(Failure::error)?;
    let (mut progress, mut written) = (Progress::new(host, "saving"), 0);
    let saved = backup::write(&metadata, rows, |bytes| {
        written += bytes.len() as u64;
        progress.show(Amount::Bytes(written, database.file_size().max(written)));
        file.append(bytes).map_err(Error::Invalid)
    });
    saved.map_err(|error| Failure::error(error_text(&error)))?;
    file.finish().map_err(Failure::error)?;
    drop(progress);
    let (keys, revision) = (tally.keys(), tally.revision.max(metadata.compact_revision).max(1));
    let summary = format!(
        "saved {keys} keys to {to}. It has the writes up to revision {revision}, and lacks any \
         later ones\n"
    );
    host.print(summary.as_bytes());
    Ok(())
}

/// The member that the flags name. The initial cluster must contain it.
fn restored_member<H: Host>(shell: &Shell<'_, H>) -> Result<RestoredMember, Failure> {
    let (input, name) = (&shell.input, shell.input.text("name"));
    let cluster = input.list("initial-cluster");
    let urls: Vec<&str> = cluster
        .iter()
        .filter_map(|member| member.split_once('='))
        .filter_map(|(member, url)| (member == name).then_some(url))
        .collect();
    if urls.is_empty() {
        let name = go::quoted(name.as_bytes());
        let message =
            format!("couldn't find local name {name} in the initial cluster configuration");
        return Err(Failure::error(message));
    }
    let advertised = input.list("initial-advertise-peer-urls");
    match urls.iter().find(|url| !advertised.iter().any(|advertised| advertised == *url)) {
        None => {
            let names = cluster.iter().filter_map(|member| Some(member.split_once('=')?.0));
            Ok(RestoredMember {
                name: name.to_owned(),
                peer_urls: urls.join(","),
                initial_cluster: cluster.join(","),
                count: names.collect::<BTreeSet<_>>().len(),
            })
        }
        Some(url) => Err(Failure::error(format!(
            "--initial-cluster has {name}={url} but missing from \
             --initial-advertise-peer-urls={}",
            advertised.join(",")
        ))),
    }
}

pub(crate) fn defrag<H: Host>(shell: &Shell<'_, H>) -> Result<(), Failure> {
    let dir = shell.input.text("data-dir");
    if dir.is_empty() {
        return Err(Failure::error("required flag(s) \"data-dir\" not set"));
    }
    Err(Failure::error(format!(
        "{dir}: only a running member can be defragmented: start it, and use `etcdctl defrag`"
    )))
}

/// The answer to `etcdutl migrate`.
pub(crate) fn refuse_migration() -> Failure {
    Failure::error(
        "a data directory needs no migration: a newer Kvorum opens it as it is. To go to an older \
         version or to etcd, restore a backup there",
    )
}
