//! Connects the member to the relay of its own server, so that the page can reach it there. Both
//! are tasks of this process; this copies frames between their links.

use std::time::Duration;

use node::LinkKind;
use relay::AccessPolicy;
use tokio::time::sleep;

use super::host::{NodeHandle, NodeLink};
use crate::services::relay::{RelayHandle, RelayLink};
use crate::transport::link::Ended;
use crate::transport::queue::Outgoing;

/// Pause before the member connects again after the relay has closed its link.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// Passes frames between the relay and the node until one of them ends.
pub(crate) async fn bridge_to_relay(node: NodeHandle, relay: RelayHandle) {
    while let (Ok(relay_link), Ok(node_link)) =
        (relay.open(AccessPolicy::All).await, node.open(LinkKind::OwnRelay).await)
    {
        if exchange(relay_link, node_link).await.is_err() {
            return;
        }
        sleep(RECONNECT_DELAY).await;
    }
}

/// Passes frames on until the relay or the node closes its link. Fails if the server ends.
async fn exchange(mut relay_link: RelayLink, mut node_link: NodeLink) -> Result<(), Ended> {
    let (to_relay, to_node) = (relay_link.sender(), node_link.sender());
    loop {
        tokio::select! {
            out = relay_link.next() => match out.ok_or(Ended)? {
                Outgoing::Frame(frame) => to_node.send(frame).await?,
                Outgoing::Close { reason, .. } => {
                    tracing::warn!("the relay disconnected the member: {reason}");
                    return Ok(());
                }
            },
            out = node_link.next() => match out.ok_or(Ended)? {
                Outgoing::Frame(frame) => to_relay.send(frame).await?,
                Outgoing::Close { .. } => return Ok(()),
            },
        }
    }
}
