//! Tries each kind of relay with each kind of stranger that claims to be a member.

use std::time::Duration;

use api::frame::{Frame, MemberIdentity, Route};
use api::identity::{Boot, RaftId};
use api::member_keys::KeyPair;
use futures_util::future::join_all;
use futures_util::{SinkExt as _, StreamExt as _};
use node::testing::Impostor;
use tokio::time::timeout;
use tokio_tungstenite::connect_async;
use tokio_tungstenite::tungstenite::Message;

use super::KVORUM;
use super::table::{Relay, STRANGERS, Stranger};
use crate::common::etcd::run;
use crate::common::server::{free_port, members, start_one};
use crate::common::tab::{self, Running};
use crate::common::wait::eventually;
use crate::common::{Hub, Socket};
use crate::from_etcd::run_line;

/// The time without a frame after which a stranger has heard all that it will.
const QUIET: Duration = Duration::from_millis(300);

/// The longest time for which a stranger listens. A copy of a boot hears that one's heartbeats.
const LISTENING: Duration = Duration::from_secs(2);

const SECRET: &str = "only-for-members";

#[tokio::test(flavor = "multi_thread")]
async fn no_stranger_becomes_a_member_at_the_client_port() {
    try_strangers(Relay::ClientPort).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_stranger_becomes_a_member_at_the_peer_port() {
    try_strangers(Relay::PeerPort).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_stranger_becomes_a_member_at_a_hub() {
    try_strangers(Relay::Hub).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_stranger_becomes_a_member_at_a_public_hub() {
    try_strangers(Relay::PublicHub).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_members_with_addresses_do_not_form_through_a_relay() {
    let hub = Hub::start().await;
    let relay = format!("--relay=http://{}", hub.address());
    let elsewhere = || format!("--listen-peer-urls=http://127.0.0.1:{}", free_port());
    let servers = members(&["a", "b"]).into_iter();
    let mut servers: Vec<_> = servers.map(|server| server.with(&[&relay, &elsewhere()])).collect();
    servers.iter_mut().for_each(super::super::common::server::Server::start);
    let mut console = crate::consoles::console(&hub.address()).await;
    for _ in 0..20 {
        let Ok(bytes) = timeout(LISTENING, crate::common::receive(&mut console)).await else {
            break;
        };
        if let Ok(Frame::Report(report)) = Frame::decode(&bytes) {
            assert_eq!(report.cluster, None, "{report:?}");
        }
    }
    for server in &mut servers {
        assert!(!server.has_exited() && server.status().await.is_none_or(|s| s.leader == 0));
    }
}

async fn try_strangers(kind: Relay) {
    let hub = match kind {
        Relay::PublicHub => Hub::start_with(&["--public"]).await,
        _ => Hub::start().await,
    };
    let mut server = start_one().await;
    let relay = match kind {
        Relay::ClientPort => server.address(),
        Relay::PeerPort => format!("127.0.0.1:{}", server.peer),
        Relay::Hub | Relay::PublicHub => {
            server.terminate();
            server = server.with(&[&format!("--relay=http://{}", hub.address())]);
            server.start_and_wait().await;
            hub.address()
        }
    };
    let address = server.address();
    let ctl = |line: &str| run_line(KVORUM.as_ref(), &address, line);
    let link = ctl("member invite --uses 3");
    let (_, invitation) = link.trim().split_once("#join=").expect("a link");
    let invitation = u128::from_str_radix(invitation, 16).expect("a key");
    let guest = tab::join(connect(&relay).await, "guest", invitation).await;
    let removed = tab::join(connect(&relay).await, "removed", invitation).await;
    let (_, id) = removed.identity().formed.expect("it has joined");
    let printed = run(KVORUM.as_ref(), &address, &["member", "remove", &id.to_string()], b"");
    assert!(printed.err.contains("knows the open invitation"), "{printed:?}");
    ctl("put k after-the-removal");
    eventually("the guest knows of the removal", async || guest.revision() == 2).await;

    let strangers = STRANGERS.into_iter().flat_map(|kind| impostors(kind, &guest, &removed));
    let posing = strangers.map(async |(stranger, mut impostor)| {
        let mut socket = connect(&relay).await;
        let mut frames = impostor.register();
        if matches!(stranger, Stranger::HasSeenAllTraffic) {
            let is_peers = |frame: &Vec<u8>| match Frame::decode(frame) {
                // The removed guest can still read what was sent to it.
                Ok(Frame::Peer { route: Route::Names { to, .. }, .. }) => to != "removed",
                frame => matches!(frame, Ok(Frame::Peer { .. })),
            };
            frames.extend(guest.sent().into_iter().filter(is_peers));
        }
        let _ = timeout(LISTENING, pose(&mut socket, &mut impostor, frames)).await;
        (stranger, impostor, socket)
    });
    let mut strangers = join_all(posing).await;
    ctl(&format!("put k {SECRET}"));
    if kind == Relay::Hub {
        assert_eq!(run_line(KVORUM.as_ref(), &relay, "get k --print-value-only").trim(), SECRET);
    }
    let listening = strangers.iter_mut().map(async |(_, impostor, socket)| {
        let _ = timeout(LISTENING, pose(socket, impostor, Vec::new())).await;
    });
    join_all(listening).await;

    // The guest tells the removed member of its admission, and that frame may arrive only now.
    let own_admission = format!("the admission of {:x}", id.0);
    for (stranger, impostor, _) in &mut strangers {
        if matches!(stranger, Stranger::WasRemoved) {
            impostor.gains.retain(|gain| *gain != own_admission);
        }
        assert_eq!(impostor.gains, [""; 0], "{stranger:?}");
    }
    assert!(strangers.iter().any(|(_, impostor, _)| impostor.hellos > 0), "none reached a member");
    let status = server.status().await.expect("the server still runs");
    assert!(!Impostor::has_led(status.raft_term), "{status:?}");
    let revision = status.header.revision;
    eventually("the guest follows", async || guest.revision() == revision).await;
    let shows = |frame: &Vec<u8>| frame.windows(SECRET.len()).any(|part| part == SECRET.as_bytes());
    assert!(!guest.received().iter().any(shows), "the relay has seen a value");
}

/// The members that a kind of stranger can claim to be.
fn impostors(kind: Stranger, guest: &Running, removed: &Running) -> Vec<(Stranger, Impostor)> {
    let (real, nonce) = (guest.identity(), kind as u64 + 100);
    let next_boot = |of: MemberIdentity| MemberIdentity {
        boot: Boot { counter: of.boot.counter + 1, nonce },
        ..of
    };
    let formed = real.formed.map(|(cluster, _)| (cluster, RaftId(nonce)));
    let unknown =
        MemberIdentity { name: format!("new-{nonce}"), formed, ..next_boot(real.clone()) };
    let claims = [real.clone(), next_boot(real.clone()), next_boot(removed.identity()), unknown];
    let impostor = |(me, is_old)| {
        let pair = match kind {
            Stranger::HasNoKey | Stranger::HasSeenAllTraffic => None,
            Stranger::HasAnotherKey => Some(KeyPair::derive(1, b"stranger")),
            Stranger::WasRemoved => Some(removed.key.clone()),
        };
        let mut impostor =
            Impostor::new(("default", node::DEFAULT_TOKEN), me, vec![real.boot], pair);
        if matches!(kind, Stranger::HasSeenAllTraffic) {
            impostor.claim_key(guest.key.public());
        }
        if is_old {
            impostor.claim_old_release();
        }
        (kind, impostor)
    };
    claims.into_iter().flat_map(|me| [(me.clone(), false), (me, true)]).map(impostor).collect()
}

async fn connect(relay: &str) -> Socket {
    connect_async(format!("ws://{relay}/relay")).await.expect("open the WebSocket").0
}

/// Sends frames, and answers all that arrive, until the relay is quiet or closes the socket.
async fn pose(
    socket: &mut Socket,
    impostor: &mut Impostor,
    mut frames: Vec<Vec<u8>>,
) -> Option<()> {
    loop {
        for frame in frames.drain(..) {
            socket.send(Message::binary(frame)).await.ok()?;
        }
        if let Message::Binary(frame) = timeout(QUIET, socket.next()).await.ok()??.ok()? {
            frames = impostor.handle(&frame);
        }
    }
}
