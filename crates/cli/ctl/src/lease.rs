//! `lease`: grant, revoke, timetolive, list and keep-alive.

use std::time::Duration;

use api::Bytes;
use api::lease::*;

use crate::go;
use crate::host::Host;
use crate::methods;
use crate::shell::{ATTEMPT_TIMEOUT, Client, Failure, Shell, error_text, text};

const RENEWAL_TIMEOUT_MIN: Duration = Duration::from_secs(1);

pub(crate) async fn grant<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let [ttl] = &*shell.input.args else {
        return Err(Failure::args("lease grant command needs TTL argument"));
    };
    let ttl =
        go::integer(&text(ttl), 10).map_err(|why| Failure::args(format!("bad TTL ({why})")))?;
    let client = shell.connect().await?;
    let answer = client.call::<methods::LeaseGrant>(LeaseGrantRequest::new(0, ttl)).await;
    let answer = answer.map_err(|error| {
        Failure::error(format!("failed to grant lease ({})", error_text(&error)))
    })?;
    client.show(&answer, || {
        format!("lease {:016x} granted with TTL({}s)\n", answer.id, answer.ttl).into()
    })
}

pub(crate) async fn revoke<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let id = parse_lease_id(&shell.input.args, "lease revoke command needs 1 argument")?;
    let client = shell.connect().await?;
    let answer = client.call::<methods::LeaseRevoke>(LeaseRevokeRequest { id }).await;
    let answer = answer.map_err(|error| {
        Failure::error(format!("failed to revoke lease ({})", error_text(&error)))
    })?;
    client.show(&answer, || format!("lease {id:016x} revoked\n").into())
}

pub(crate) async fn time_to_live<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let usage = "lease timetolive command needs lease ID as argument";
    let id = parse_lease_id(&shell.input.args, usage)?;
    let client = shell.connect().await?;
    let keys = client.input.is_on("keys");
    let answer = client.call::<methods::LeaseTimeToLive>(LeaseTimeToLiveRequest { id, keys }).await;
    let answer = answer.map_err(|error| Failure::connection(error_text(&error)))?;
    client.show(&answer, || {
        let LeaseTimeToLiveResponse { id, ttl, granted_ttl, .. } = answer;
        if granted_ttl == 0 && ttl == -1 {
            return format!("lease {id:016x} already expired\n").into();
        }
        let mut out =
            format!("lease {id:016x} granted with TTL({granted_ttl}s), remaining({ttl}s)")
                .into_bytes();
        if keys {
            let keys = answer.keys.join(&b' ');
            out.extend([&b", attached keys(["[..], &keys, b"])"].concat());
        }
        out.push(b'\n');
        out
    })
}

pub(crate) async fn list<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let client = shell.connect().await?;
    let answer = client.call::<methods::LeaseLeases>(LeaseLeasesRequest {}).await;
    let answer = answer.map_err(|error| Failure::connection(error_text(&error)))?;
    client.show(&answer, || {
        let ids = answer.leases.iter().map(|lease| format!("{:016x}\n", lease.id));
        let found = format!("found {} leases\n", answer.leases.len());
        std::iter::once(found).chain(ids).collect::<String>().into()
    })
}

pub(crate) async fn keep_alive<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let id =
        parse_lease_id(&shell.input.args, "lease keep-alive command needs lease ID as argument")?;
    let client = shell.connect().await?;
    let once = client.input.is_on("once");
    let mut ttl = i64::MAX;
    loop {
        let answer = renew(&client, id, ttl).await;
        let (answer, _) = answer.map_err(|error| Failure::connection(error_text(&error)))?;
        ttl = answer.ttl;
        if answer.ttl <= 0 {
            if once {
                return Err(Failure::connection(error_text(&api::Error::LeaseNotFound)));
            }
            if client.format.is_simple() {
                client.host.print(format!("lease {id:016x} expired or revoked.\n").as_bytes());
            }
            return Ok(());
        }
        client.show(&answer, || {
            format!("lease {id:016x} keepalived with TTL({})\n", answer.ttl).into()
        })?;
        if once {
            return Ok(());
        }
        client.host.sleep(renewal_interval(answer.ttl)).await;
    }
}

/// How often to renew a lease whose TTL is `ttl` seconds.
pub(crate) fn renewal_interval(ttl: i64) -> Duration {
    Duration::from_secs(ttl.max(1).unsigned_abs()) / 3
}

/// Renews a lease whose TTL is `ttl` seconds, at whichever member answers. Also returns when the
/// answered request was sent: the lease lasts at least its TTL from then.
pub(crate) async fn renew<H: Host>(
    client: &Client<'_, H>,
    id: i64,
    ttl: i64,
) -> api::Result<(LeaseKeepAliveResponse, Duration)> {
    // A member that hangs is given up in time to reach another one.
    let timeout = renewal_interval(ttl).clamp(RENEWAL_TIMEOUT_MIN, ATTEMPT_TIMEOUT);
    let attempt = async || {
        let (sent, request) = (client.host.now(), LeaseKeepAliveRequest { id });
        Ok((client.call_untimed::<methods::LeaseKeepAlive>(request).await?, sent))
    };
    client.repeat(timeout, attempt).await
}

fn parse_lease_id(args: &[Bytes], usage: &str) -> Result<i64, Failure> {
    let [id] = args else { return Err(Failure::args(usage)) };
    go::integer(&text(id), 16)
        .map_err(|why| Failure::args(format!("bad lease ID arg ({why}), expecting ID in Hex")))
}
