//! Connects the member to the relay of its own server, where the page's consoles find it.

use std::time::Duration;

use node::LinkKind;
use relay::AccessPolicy;
use tokio::time::sleep;

use super::host::{NodeHandle, NodeLink};
use crate::net::link::Ended;
use crate::net::queue::Outgoing;
use crate::net::relay::{RelayHandle, RelayLink};

/// Pause before the member connects again after the relay has closed its link.
const PAUSE: Duration = Duration::from_millis(100);

/// Passes frames between the relay and the node until one of them ends.
pub(crate) async fn bridge_to_relay(node: NodeHandle, relay: RelayHandle) {
    while let (Ok(at_relay), Ok(at_node)) =
        (relay.open(AccessPolicy::All).await, node.open(LinkKind::OwnRelay).await)
    {
        if exchange(at_relay, at_node).await.is_err() {
            return;
        }
        sleep(PAUSE).await;
    }
}

/// Passes frames on until the relay or the node closes its link. Fails if the server ends.
async fn exchange(mut at_relay: RelayLink, mut at_node: NodeLink) -> Result<(), Ended> {
    let (to_relay, to_node) = (at_relay.sender(), at_node.sender());
    loop {
        tokio::select! {
            out = at_relay.next() => match out.ok_or(Ended)? {
                Outgoing::Frame(frame) => to_node.send(frame).await?,
                Outgoing::Close { reason, .. } => {
                    tracing::warn!("the relay let go of the member: {reason}");
                    return Ok(());
                }
            },
            out = at_node.next() => match out.ok_or(Ended)? {
                Outgoing::Frame(frame) => to_relay.send(frame).await?,
                Outgoing::Close { .. } => return Ok(()),
            },
        }
    }
}
