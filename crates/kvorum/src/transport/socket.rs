//! Connects a WebSocket to a link (see [`super::link`]): each binary message is one frame, or a
//! [`bundle`]. Both the dialing and the accepting end use this code, for relays and for peers.
//!
//! ```text
//!  another process ◄──WebSocket──► serve ◄──Link──► the task of the relay or the node
//! ```
//!
//! TCP may take minutes to notice a dead peer. So each end sends pings, and closes the socket once
//! it is [idle](super::idle).

use std::time::Duration;

use api::frame::{CloseCode, Frame};
use api::{Bytes, Reason, limits};
use futures_util::{Sink, SinkExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::CapacityError;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::bundle;
use super::idle::Idle;
use super::link::{Event, Link, LinkSender};
use super::meter::Metered;
use super::ping::{PING_INTERVAL, Pings};
use super::queue::Outgoing;
use super::rate_limit::RateLimit;
use super::rest::{Due, OFFER, Rest};
use super::stop::Stop;

/// A ping also follows this many bytes. Pings queue behind data, so only this lets a slow reader
/// answer one within each timeout.
const PING_BYTES: usize = 128 * 1024;
/// The interval at which the progress of an unfinished message is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The time for which a write may wait without a pong.
const WRITE_TIMEOUT: Duration = Duration::from_secs(8);
/// The number of these timeouts that a write may take with pongs, which can be forged. The system
/// resumes a write only after a part of its buffer has drained, which may be a megabyte.
const WRITE_TIMEOUTS: usize = 16;
/// The time limit for the other end to answer a close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The largest message that is read completely, so that it can be refused with a reason. For a
/// larger one the connection is closed.
const MAX_READ_BYTES: usize = 2 * limits::FRAME_BYTES;
/// The size of a `Refused` frame, whose reason may quote the names of all members.
const REFUSAL_BYTES: usize = 64 * 1024;
/// Frames that are written before the socket is flushed.
const WRITE_BATCH: usize = 128;
/// The bytes after which a batch takes no more frames, because the queue no longer counts them.
const WRITE_BATCH_BYTES: usize = 128 * 1024;
/// The most bytes of a reason that fit into a close frame.
const CLOSE_REASON_BYTES: usize = 123;
/// WebSocket's close code for "going away": this process ends.
const GOING_AWAY: u16 = 1001;

/// Why a socket has ended, as reported to the caller of [`serve`].
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// This process is stopping.
    Stopped,
    /// The connection was lost, or the other end has stopped, for this reason.
    Lost(String),
    /// The other end has replaced this socket by a newer one.
    Replaced,
    /// This end has refused the other, for this reason.
    Refused(String),
    /// The other end has refused this one.
    RefusedByPeer(PeerRefusal),
}

/// The content of a `Refused` frame that has ended a socket.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PeerRefusal {
    pub(crate) code: CloseCode,
    pub(crate) reason: Reason,
}

impl std::fmt::Display for PeerRefusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "refused by the other end ({:?}): {}", self.code, self.reason)
    }
}

/// Why the read or write loop has stopped. This determines how the socket is closed.
enum EndCause {
    /// The connection is lost, or the other end no longer reacts.
    Disconnected(String),
    /// The other end has replaced this socket by a newer one.
    Replaced,
    /// The other end has refused this one.
    RefusedByPeer(PeerRefusal),
    /// This end closes the socket. The reason fits in the close frame.
    Closed { code: CloseCode, reason: String },
    /// This end refuses the other. The reason is sent in a `Refused` frame, and again in the
    /// WebSocket close frame.
    Refused { code: CloseCode, reason: String },
    /// The other end has sent a message that is too large to read.
    Oversized,
    /// This process is stopping.
    Stopped,
}

pub(crate) fn config() -> WebSocketConfig {
    WebSocketConfig::default()
        .max_message_size(Some(MAX_READ_BYTES))
        .max_frame_size(Some(MAX_READ_BYTES))
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Options<'a> {
    /// Restricts how fast the socket is read.
    pub(crate) limit: Option<&'a RateLimit>,
    /// Whether to send an empty text message with each ping. Scripts in browsers cannot see pings,
    /// and could not otherwise distinguish an idle socket from a dead one.
    pub(crate) keepalive: bool,
    /// Whether the other end has asked for [`bundle`]s.
    pub(crate) bundles: bool,
    /// Whether the other end has asked to [rest](super::rest).
    pub(crate) rests: bool,
}

/// Serves a socket until it ends.
pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin, E: Event>(
    socket: WebSocketStream<Metered<S>>,
    mut link: Link<E>,
    options: Options<'_>,
    mut stop: Stop,
) -> Ended {
    let read_bytes = socket.get_ref().read_bytes();
    let (mut sink, mut stream) = socket.split();
    let pings = &Pings::new();
    let rest = options.rests.then(Rest::new);
    // Reading and writing happen at the same time. Otherwise two ends that both write would wait
    // for each other.
    let end = tokio::select! {
        end = read(&mut stream, link.sender(), options, pings, rest.as_ref(), read_bytes) => end,
        end = write(&mut sink, &mut link, pings, rest.as_ref(), options) => end,
        () = stop.signaled() => EndCause::Stopped,
    };
    // Notify the task now, without waiting for the close handshake.
    drop(link);
    let mut socket = sink.reunite(stream).expect("halves of the same socket");
    let is_oversized = matches!(end, EndCause::Oversized);
    let (code, reason, ended) = match end {
        EndCause::Disconnected(reason) => return Ended::Lost(reason),
        EndCause::RefusedByPeer(refusal) => return Ended::RefusedByPeer(refusal),
        EndCause::Replaced => return Ended::Replaced,
        EndCause::Stopped => (GOING_AWAY, stop.reason().into(), Ended::Stopped),
        EndCause::Closed { code: code @ CloseCode::Replaced, reason } => {
            (code as u16, reason.clone(), Ended::Lost(reason))
        }
        EndCause::Closed { code, reason } => (code as u16, reason.clone(), Ended::Refused(reason)),
        EndCause::Refused { code, reason } => refuse(&mut socket, code, reason).await,
        EndCause::Oversized => {
            let reason = format!("a message of more than {MAX_READ_BYTES} bytes");
            refuse(&mut socket, CloseCode::TooLarge, reason).await
        }
    };
    // This fails if the other end has disconnected.
    let _ = timeout(CLOSE_TIMEOUT, close(&mut socket, code, &reason)).await;
    if is_oversized {
        // Wait before dropping the socket: with unread bytes that resets the connection, and the
        // other end might not receive the reason.
        sleep(CLOSE_TIMEOUT).await;
    }
    ended
}

/// Forwards incoming frames to the task until the socket ends.
async fn read<E: Event>(
    stream: &mut (impl Stream<Item = Result<Message, Error>> + Unpin),
    sender: LinkSender<E>,
    Options { limit, bundles, .. }: Options<'_>,
    pings: &Pings,
    rest: Option<&Rest>,
    read_bytes: impl Fn() -> u64,
) -> EndCause {
    let mut idle = Idle::new(Instant::now());
    loop {
        let message = timeout(CHECK_INTERVAL, stream.next()).await;
        let control = match &message {
            Ok(Some(Ok(control @ (Message::Ping(_) | Message::Pong(_))))) => Some(control),
            _ => None,
        };
        let is_text = matches!(message, Ok(Some(Ok(Message::Text(_)))));
        if control.is_some() || is_text || message.is_err() {
            idle.advance(Instant::now(), read_bytes(), control);
            if idle.has_expired(Instant::now()) {
                return EndCause::Disconnected("idle timeout".into());
            }
        }
        let Ok(message) = message else { continue };
        if let Some(round_trip) = pings.round_trip(message.as_ref()) {
            sender.record_round_trip(round_trip);
        }
        match (&message, rest) {
            (Some(Ok(Message::Text(text))), Some(rest)) if *text == OFFER => {
                rest.begin();
                idle.rest(Instant::now(), read_bytes());
                continue;
            }
            (Some(Ok(Message::Text(text))), Some(rest)) if text.is_empty() => {
                rest.end();
                continue;
            }
            _ => {}
        }
        match parse_frame(message) {
            Ok(Some(message)) => {
                rest.inspect(|rest| rest.end());
                let bytes = message.len();
                if let Err(end) = forward(&sender, message, bundles).await {
                    return end;
                }
                if let Some(limit) = limit {
                    limit.charge(bytes).await;
                }
                idle.frame(Instant::now(), read_bytes());
            }
            Ok(None) => {}
            Err(end) => return end,
        }
    }
}

/// Passes the frames of a message to the task.
async fn forward<E: Event>(
    sender: &LinkSender<E>,
    message: Bytes,
    bundles: bool,
) -> Result<(), EndCause> {
    if !(bundles && bundle::is_bundle(&message)) {
        return sender.send(message).await.map_err(|_| EndCause::Stopped);
    }
    // Only a relay sends an empty bundle. It would count as the first frame of a socket.
    let Some(frames) = bundle::unpack(&message).filter(|frames| !frames.is_empty()) else {
        let reason = "a bundle of frames is empty, too large, or ends within a frame".into();
        return Err(EndCause::Refused { code: CloseCode::Malformed, reason });
    };
    for frame in frames {
        sender.send(frame).await.map_err(|_| EndCause::Stopped)?;
    }
    Ok(())
}

/// Writes outgoing frames and pings until the socket ends.
async fn write<E: Event>(
    sink: &mut (impl Sink<Message, Error = Error> + Unpin),
    link: &mut Link<E>,
    pings: &Pings,
    rest: Option<&Rest>,
    Options { keepalive, bundles, .. }: Options<'_>,
) -> EndCause {
    if bundles && let Err(end) = with_write_timeout(pings, sink.send(bundle::EMPTY.into())).await {
        return end;
    }
    let (mut ping, mut unpinged) = (interval(PING_INTERVAL), 0);
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let written = tokio::select! {
            next = link.next() => match next {
                None => return EndCause::Stopped,
                Some(next) => write_all(sink, link, next, bundles, (pings, &mut unpinged)).await,
            },
            _ = ping.tick() => with_write_timeout(pings, async {
                let due = rest.map_or(Due::Ping, Rest::tick);
                match due {
                    Due::Ping if keepalive => sink.feed(Message::text("")).await?,
                    Due::PingAndOffer | Due::Offer => sink.feed(Message::text(OFFER)).await?,
                    Due::Ping | Due::Nothing => {}
                }
                if matches!(due, Due::Ping | Due::PingAndOffer) {
                    sink.feed(pings.next()).await?;
                }
                sink.flush().await
            }).await,
        };
        if let Err(end) = written {
            return end;
        }
    }
}

/// Writes all frames that are queued, up to [`WRITE_BATCH`] and [`WRITE_BATCH_BYTES`], and flushes
/// once. `unpinged` counts the bytes towards [`PING_BYTES`].
async fn write_all<E: Event>(
    sink: &mut (impl Sink<Message, Error = Error> + Unpin),
    link: &mut Link<E>,
    first: Outgoing,
    bundles: bool,
    (pings, unpinged): (&Pings, &mut usize),
) -> Result<(), EndCause> {
    let (mut next, mut frames, mut bytes) = (Some(first), Vec::new(), 0);
    while let Some(Outgoing::Frame(frame)) = &mut next {
        bytes += frame.len();
        frames.push(std::mem::take(frame));
        let has_space = frames.len() < WRITE_BATCH && bytes < WRITE_BATCH_BYTES;
        next = if has_space { link.try_next() } else { None };
    }
    for message in if bundles { bundle::pack(&frames) } else { frames } {
        *unpinged += message.len();
        with_write_timeout(pings, sink.feed(Message::Binary(message))).await?;
        if *unpinged >= PING_BYTES {
            *unpinged = 0;
            with_write_timeout(pings, sink.feed(pings.next())).await?;
        }
    }
    if let Some(Outgoing::Close { code, reason }) = next {
        // Earlier frames should be sent first, if the other end reads them in time.
        let _ = timeout(CLOSE_TIMEOUT, sink.flush()).await;
        return Err(EndCause::Closed { code, reason });
    }
    with_write_timeout(pings, sink.flush()).await
}

/// The frame in a message; `None` for WebSocket's own messages, such as pings.
fn parse_frame(message: Option<Result<Message, Error>>) -> Result<Option<Bytes>, EndCause> {
    let refused = |code, reason| Err(EndCause::Refused { code, reason });
    match message {
        Some(Ok(Message::Binary(frame))) if frame.len() > limits::FRAME_BYTES => {
            let (found, max) = (frame.len(), limits::FRAME_BYTES);
            refused(CloseCode::TooLarge, format!("frame of {found} bytes; the limit is {max}"))
        }
        // A refusal is short. Other frames are decoded only by the link's task, one at a time.
        Some(Ok(Message::Binary(frame))) if frame.len() > REFUSAL_BYTES => Ok(Some(frame)),
        Some(Ok(Message::Binary(frame))) => match Frame::decode(&frame) {
            Ok(Frame::Refused { code: CloseCode::Replaced, .. }) => Err(EndCause::Replaced),
            Ok(Frame::Refused { code, reason, kind }) => {
                let reason = Reason::received(kind, reason);
                Err(EndCause::RefusedByPeer(PeerRefusal { code, reason }))
            }
            // Pass on all other frames, even invalid ones: the link's task validates them.
            _ => Ok(Some(frame)),
        },
        Some(Ok(Message::Text(_))) => {
            refused(CloseCode::Malformed, "a text message; frames are binary".into())
        }
        Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => Ok(None),
        Some(Ok(Message::Close(Some(close)))) => Err(EndCause::Disconnected(format!(
            "closed ({}): {}",
            u16::from(close.code),
            close.reason
        ))),
        Some(Ok(Message::Close(None))) | None => Err(EndCause::Disconnected("closed".into())),
        Some(Err(Error::Capacity(CapacityError::MessageTooLong { .. }))) => {
            Err(EndCause::Oversized)
        }
        Some(Err(error)) => Err(EndCause::Disconnected(error.to_string())),
    }
}

async fn with_write_timeout(
    pings: &Pings,
    work: impl Future<Output = Result<(), Error>>,
) -> Result<(), EndCause> {
    let mut work = std::pin::pin!(work);
    for _ in 0..WRITE_TIMEOUTS {
        let answered = pings.answered();
        match timeout(WRITE_TIMEOUT, &mut work).await {
            Ok(result) => return result.map_err(|error| EndCause::Disconnected(error.to_string())),
            Err(_) if pings.answered() == answered => break,
            Err(_) => {}
        }
    }
    Err(EndCause::Disconnected("write timeout".into()))
}

/// Sends the reason in a `Refused` frame, because it may not fit into the close frame.
async fn refuse<S: AsyncRead + AsyncWrite + Unpin>(
    socket: &mut WebSocketStream<S>,
    code: CloseCode,
    reason: String,
) -> (u16, String, Ended) {
    let frame = Frame::Refused { code, reason: reason.clone(), kind: None }.encode();
    // If this fails, the following close fails as well.
    let _ = timeout(CLOSE_TIMEOUT, socket.feed(Message::binary(frame))).await;
    (code as u16, reason.clone(), Ended::Refused(reason))
}

/// Closes the socket with a reason, and waits until the other end has closed it, too.
async fn close<S: AsyncRead + AsyncWrite + Unpin>(
    socket: &mut WebSocketStream<S>,
    code: u16,
    reason: &str,
) {
    let reason = &reason[..reason.floor_char_boundary(CLOSE_REASON_BYTES)];
    let close = CloseFrame { code: code.into(), reason: reason.into() };
    if socket.close(Some(close)).await.is_err() {
        return;
    }
    while let Some(Ok(_)) = socket.next().await {}
}
