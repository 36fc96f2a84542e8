//! `lock` and `elect`: the client with the oldest key holds the lock or leads.
//!
//! ```text
//!  NAME/lease1   created at revision 5   has the lock
//!  NAME/lease2   created at revision 7   waits until lease1's key is deleted
//!  NAME/lease3   created at revision 8   waits until lease2's key is deleted
//! ```

use std::pin::pin;

use api::kv::*;
use api::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use api::watch::{EventType, WatchCreateRequest};
use api::{Bytes, prefix_end};
use futures_util::future::{Either, select};

use crate::host::Host;
use crate::lease::renew_until_expired;
use crate::methods;
use crate::shell::{Client, Failure, Shell, text};
use crate::watch::Watches;

const ELECTION_TTL_SECS: i64 = 60;

/// A key in the wait queue of a lock or an election, attached to a lease.
struct QueuedKey {
    key: Bytes,
    lease: i64,
    /// The revision at which the key was created.
    revision: i64,
}

pub(crate) async fn lock<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let [name, command @ ..] = &*shell.input.args.clone() else {
        let usage = "lock takes a lock name argument and an optional command to execute";
        return Err(Failure::args(usage));
    };
    let client = shell.connect().await?;
    let queued = enqueue(&client, name, Bytes::new(), client.input.number("ttl")).await?;
    let work = async {
        wait(&client, name, &queued).await?;
        if !command.is_empty() {
            return run(&client, &queued, command).await;
        }
        let response = read(&client, &queued.key).await?;
        if response.kvs.is_empty() {
            return Err(Failure::error("lock lost on init"));
        }
        client.show(&response, || client.format.pairs(&response.kvs))?;
        client.host.interrupted().await;
        Ok(())
    };
    with_lease(&client, &queued, work, "session expired").await
}

/// Runs a command while the lock is held.
async fn run<H: Host>(
    client: &Client<'_, H>,
    queued: &QueuedKey,
    command: &[Bytes],
) -> Result<(), Failure> {
    let variables =
        vec![("ETCD_LOCK_KEY", text(&queued.key)), ("ETCD_LOCK_REV", queued.revision.to_string())];
    match client.host.run(command, variables).await.map_err(Failure::error)? {
        0 => Ok(()),
        code => Err(Failure { code, message: Some(format!("exit status {code}")) }),
    }
}

pub(crate) async fn elect<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    let listen = shell.input.is_on("listen");
    let (name, proposal) = match &*shell.input.args.clone() {
        [name] if listen => return observe(&shell.connect().await?, name).await,
        [_] => return Err(Failure::args("no proposal argument but -l not set")),
        [_, _] if listen => return Err(Failure::args("proposal given but -l is set")),
        [name, proposal] => (name.clone(), proposal.clone()),
        _ => {
            return Err(Failure::args(
                "elect takes one election name argument and an optional proposal argument",
            ));
        }
    };
    let client = shell.connect().await?;
    let queued = enqueue(&client, &name, proposal, ELECTION_TTL_SECS).await?;
    let work = async {
        wait(&client, &name, &queued).await?;
        let response = read(&client, &queued.key).await?;
        client.show(&response, || client.format.pairs(&response.kvs))?;
        client.host.interrupted().await;
        Ok(())
    };
    with_lease(&client, &queued, work, "elect: session expired").await
}

/// Prints the leader's key and value whenever the leader changes or proclaims a new value.
async fn observe<H: Host>(client: &Client<'_, H>, name: &Bytes) -> Result<(), Failure> {
    let observing = async {
        let prefix = prefix(name);
        let mut printed_revision = 0;
        loop {
            let first = RangeRequest {
                sort_target: SortTarget::Create.into(),
                sort_order: SortOrder::Ascend.into(),
                limit: 1,
                ..prefix_request(&prefix)
            };
            let answer = client.call_untimed::<methods::Range>(first).await?;
            let mut watches = Watches::new(client);
            let Some(first) = answer.kvs.first() else {
                // There is no leader, so wait for the first candidate.
                let (key, range_end) = (prefix.clone(), prefix_end(&prefix));
                let start_revision = answer.header.revision + 1;
                let create =
                    WatchCreateRequest { key, range_end, start_revision, ..WATCH_DEFAULTS };
                watches.start(create);
                watches.next().await;
                continue;
            };
            if first.mod_revision > printed_revision {
                printed_revision = first.mod_revision;
                client.show(&answer, || client.format.pairs(&answer.kvs))?;
            }
            let (key, start_revision) = (first.key.clone(), answer.header.revision + 1);
            watches.start(WatchCreateRequest { key, start_revision, ..WATCH_DEFAULTS });
            // The next event means that the leader resigned or proclaimed a new value.
            if watches.next().await.canceled {
                return Err(Failure::error("elect: observer lost"));
            }
        }
    };
    match select(pin!(observing), pin!(client.host.interrupted())).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => Ok(()),
    }
}

const WATCH_DEFAULTS: WatchCreateRequest = WatchCreateRequest {
    key: Bytes::new(),
    range_end: Bytes::new(),
    start_revision: 0,
    progress_notify: false,
    filters: Vec::new(),
    prev_kv: false,
    watch_id: 0,
    fragment: false,
};

/// Grants a lease, and puts a key with that lease into the queue of the lock or election `name`.
async fn enqueue<H: Host>(
    client: &Client<'_, H>,
    name: &Bytes,
    value: Bytes,
    ttl: i64,
) -> Result<QueuedKey, Failure> {
    let lease =
        client.call_untimed::<methods::LeaseGrant>(LeaseGrantRequest { ttl, id: 0 }).await?.id;
    let key: Bytes = [&*prefix(name), format!("{lease:x}").as_bytes()].concat().into();
    let put = PutRequest { key: key.clone(), value, lease, ..PutRequest::default() };
    let answer = client.call_untimed::<methods::Put>(put).await?;
    Ok(QueuedKey { key, lease, revision: answer.header.revision })
}

fn prefix(name: &Bytes) -> Bytes {
    [&**name, b"/"].concat().into()
}

fn prefix_request(prefix: &Bytes) -> RangeRequest {
    RangeRequest { key: prefix.clone(), range_end: prefix_end(prefix), ..RangeRequest::default() }
}

async fn read<H: Host>(client: &Client<'_, H>, key: &Bytes) -> Result<RangeResponse, Failure> {
    let request = RangeRequest { key: key.clone(), ..RangeRequest::default() };
    Ok(client.call_untimed::<methods::Range>(request).await?)
}

/// Waits until no older key is in the queue.
async fn wait<H: Host>(
    client: &Client<'_, H>,
    name: &Bytes,
    queued: &QueuedKey,
) -> Result<(), Failure> {
    loop {
        let predecessor = RangeRequest {
            sort_target: SortTarget::Create.into(),
            sort_order: SortOrder::Descend.into(),
            max_create_revision: queued.revision - 1,
            limit: 1,
            ..prefix_request(&prefix(name))
        };
        let answer = client.call_untimed::<methods::Range>(predecessor).await?;
        let Some(predecessor) = answer.kvs.into_iter().next() else { return Ok(()) };
        let mut watches = Watches::new(client);
        let start_revision = answer.header.revision + 1;
        watches.start(WatchCreateRequest {
            key: predecessor.key,
            start_revision,
            ..WATCH_DEFAULTS
        });
        loop {
            let response = watches.next().await;
            let is_deleted = response.events.iter().any(|event| event.kind() == EventType::Delete);
            if is_deleted || response.canceled {
                break;
            }
        }
    }
}

/// Renews the lease of a key while `work` runs, and then revokes the lease.
async fn with_lease<H: Host>(
    client: &Client<'_, H>,
    queued: &QueuedKey,
    work: impl Future<Output = Result<(), Failure>>,
    expiry_message: &str,
) -> Result<(), Failure> {
    let result = match select(pin!(work), pin!(renew_until_expired(client, queued.lease))).await {
        Either::Left((result, _)) => result,
        Either::Right(_) => return Err(Failure::error(expiry_message)),
    };
    // Revoking the lease also deletes the key.
    client.call_untimed::<methods::LeaseRevoke>(LeaseRevokeRequest { id: queued.lease }).await?;
    result
}
