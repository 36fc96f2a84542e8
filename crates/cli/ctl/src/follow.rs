//! Commands for a replica, which follows another cluster: `follow finish` and `follow verify`.

use std::pin::pin;
use std::time::Duration;

use api::follow::{FinishRequest, FinishResponse, VerifyRequest};
use api::maintenance::StatusRequest;
use api::status_lines::{ReplicaNote, ReplicaStatus};
use api::{Code, Error};

use crate::host::Host;
use crate::methods::{self, Method};
use crate::shell::{Client, Failure, Shell, error_text};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) async fn finish<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    if !shell.input.args.is_empty() {
        return Err(Failure::args("follow finish command accepts no arguments"));
    }
    let request = FinishRequest { force: shell.input.is_on("force") };
    let client = shell.connect().await?;
    let FinishResponse { header, cluster, is_unfenced, comparison } =
        call::<H, methods::FollowFinish>(&client, request).await?;
    let mut text =
        format!("This cluster accepts writes from now on, after revision {}.\n", header.revision);
    if !comparison.is_empty() {
        text += &format!("Comparison with cluster {cluster:x}: {comparison}.\n");
    }
    text += &match is_unfenced {
        true => format!(
            "It has the data of cluster {cluster:x} up to that revision: later writes there are \
             missing, and so may be recent changes of users.\nNothing fences cluster {cluster:x}: \
             if it runs again, it accepts writes, too. Make sure that it does not.\n"
        ),
        false => format!(
            "Cluster {cluster:x} now rejects writes: it has the alarm CORRUPT. Point its clients \
             here, then stop it.\n"
        ),
    };
    client.host.print(text.as_bytes());
    Ok(())
}

/// Exits as diff(1) does: with 0 if the data is equal, 1 if it differs, and 2 if it is not known.
pub(crate) async fn verify<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    if !shell.input.args.is_empty() {
        return Err(Failure::args("follow verify command accepts no arguments"));
    }
    let client = shell.connect().await?;
    let answer = call::<H, methods::FollowVerify>(&client, VerifyRequest {}).await;
    let answer = answer.map_err(|error| Failure::connection(error_text(&error)))?;
    client.host.print(format!("{}\n", crate::go::escaped(&answer.text)).as_bytes());
    match answer.is_equal {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::silent(1)),
        None => Err(Failure::silent(2)),
    }
}

/// Makes a call without a timeout, because it reads all data, and shows that it is still running.
async fn call<H: Host, M: Method>(
    client: &Client<'_, H>,
    request: M::Request,
) -> Result<M::Response, Error> {
    // Find a dead endpoint within `--command-timeout`. Any answer will do, even a refusal.
    match client.call::<methods::Status>(StatusRequest {}).await {
        Err(error) if error.code() == Code::DeadlineExceeded => return Err(error),
        _ => {}
    }
    let (mut answer, mut waited) = (pin!(client.call_untimed::<M>(request)), Duration::ZERO);
    loop {
        if let Some(answer) = client.with_timeout(PROGRESS_INTERVAL, &mut answer).await {
            return answer;
        }
        waited += PROGRESS_INTERVAL;
        let line =
            format!("still working with the followed cluster, after {} s\n", waited.as_secs());
        client.host.print_error(line.as_bytes());
    }
}

/// Says so if the backup that was just saved is from a replica that lacks keys or current users.
pub(crate) async fn warn_of_partial_backup<H: Host>(client: &Client<'_, H>) {
    let Ok(status) = client.call::<methods::Status>(StatusRequest {}).await else { return };
    let Some(ReplicaStatus::Following { notes, .. }) = status.replica() else { return };
    for note in notes.iter().filter(|note| !matches!(note, ReplicaNote::Other(_))) {
        let warning = format!("Warning: this backup is from a replica, and {note}\n");
        client.host.print_error(warning.as_bytes());
    }
}
