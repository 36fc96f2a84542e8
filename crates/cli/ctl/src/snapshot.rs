//! `snapshot save`: streams a member's backup to a file.

use std::time::Duration;

use api::maintenance::SnapshotRequest;
use units::progress::Amount;

use crate::host::{Cluster, File, Host, Stream};
use crate::long_work::Progress;
use crate::shell::{Client, Failure, Shell, error_text, text};
use crate::{follow, methods};

/// How often the wait for the first bytes is shown.
const WAIT_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn save<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let [path] = &*shell.input.args else {
        return Err(Failure::args("snapshot save expects one argument <filename>"));
    };
    let path = text(path);
    let client = shell.connect().await?;
    let work = receive(&client, &path);
    // A backup can take long, so apply `--command-timeout` only if the user has set it.
    let version = match client.input.is_set("command-timeout") {
        false => work.await?,
        true => match client.with_timeout(client.input.duration("command-timeout"), work).await {
            Some(version) => version?,
            None => return Err(Failure::interrupted("context deadline exceeded")),
        },
    };
    client.host.print(format!("Snapshot saved at {path}\n").as_bytes());
    if !version.is_empty() {
        client.host.print(format!("Server version {version}\n").as_bytes());
    }
    follow::warn_of_partial_backup(&client).await;
    Ok(())
}

/// Writes the backup to a file. Returns the version of the server.
async fn receive<H: Host>(client: &Client<'_, H>, path: &str) -> Result<String, Failure> {
    let mut stream = client.cluster().open::<methods::Snapshot>(SnapshotRequest {});
    let (mut file, mut version, mut remaining) = (None, String::new(), u64::MAX);
    // A busy member may send nothing for a while.
    let mut progress = Progress::new(client.host, "waiting for the member's backup");
    let mut next = loop {
        match client.with_timeout(WAIT_INTERVAL, stream.next()).await {
            Some(first) => break first,
            None => progress.show(Amount::Unknown),
        }
    };
    drop(progress);
    let (mut progress, mut saved) = (Progress::new(client.host, "saving"), 0);
    while let Some(part) = next {
        let part = part.map_err(|error| Failure::interrupted(error_text(&error)))?;
        // Create the file only when the first chunk arrives, so that a refused call creates none.
        let file = match &mut file {
            Some(file) => file,
            none => none.insert(client.host.create(path).map_err(Failure::interrupted)?),
        };
        file.append(&part.blob).map_err(Failure::interrupted)?;
        saved += part.blob.len() as u64;
        (version, remaining) = (part.version, part.remaining_bytes);
        progress.show(Amount::Bytes(saved, saved.saturating_add(remaining)));
        next = stream.next().await;
    }
    match file {
        Some(file) if remaining == 0 => {
            file.finish().map_err(Failure::interrupted)?;
            Ok(version)
        }
        _ => Err(Failure::interrupted("the member ended the backup before it was complete")),
    }
}
