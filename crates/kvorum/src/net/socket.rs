//! A WebSocket that carries a link: each binary message is a frame. Both ends use this code, for
//! the relay's links as well as for those between members.
//!
//! ```text
//!  another process ◄──WebSocket──► serve ◄──Link──► the task of the relay or the node
//! ```
//!
//! A socket seems to be open for minutes after the other end has disappeared. So each end sends
//! pings, and closes the socket after [`SILENCE_MAX`] without a message.

use std::time::Duration;

use api::frame::{CloseCode, Frame};
use api::{Bytes, limits};
use futures_util::{Sink, SinkExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::CapacityError;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::link::{Event, Link, LinkSender};
use super::ping::Pings;
use super::queue::Outgoing;
use super::rate_limit::RateLimit;
use super::stop::Stop;

/// The interval between pings.
const PING_EVERY: Duration = Duration::from_secs(2);
/// The silence after which the other end counts as disconnected. Browsers answer pings at once,
/// even in a hidden tab.
const SILENCE_MAX: Duration = Duration::from_secs(8);
/// The time limit for writing a frame.
const WRITE_MAX: Duration = Duration::from_secs(8);
/// The time limit for the other end to answer a close.
const CLOSE_MAX: Duration = Duration::from_secs(1);
/// The largest message that is read completely, so that it can be refused with a reason. For a
/// larger one the connection is closed.
const READ_BYTES: usize = 2 * limits::FRAME_BYTES;
/// Frames that are written before the socket is flushed.
const WRITE_BATCH: usize = 128;
/// The most bytes of a reason that fit into a close frame.
const CLOSE_REASON_BYTES: usize = 123;
/// WebSocket's close code for "going away": this process ends.
const GOING_AWAY: u16 = 1001;

/// The reason why a socket has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Ended {
    /// This process is stopping.
    Stopped,
    /// The connection was lost, or the other end has stopped, for this reason.
    Lost(String),
    /// The other end has replaced this socket by a newer one.
    Replaced,
    /// One end has refused the other, for this reason.
    Refused(String),
}

/// The way in which a socket ends.
enum End {
    /// The connection is lost, or the other end no longer reacts.
    Gone(String),
    /// The other end has replaced this socket by a newer one.
    Replaced,
    /// The other end has refused this one.
    Unwanted(String),
    /// This end closes the socket. The reason fits in the close frame.
    Closed { code: CloseCode, reason: String },
    /// This end refuses the other. The reason is sent in a frame and in the close frame.
    Refused { code: CloseCode, reason: String },
    /// The other end has sent a message that is too large to read.
    CutOff,
    /// This process is stopping.
    Stopped,
}

/// The limits of a socket.
pub(crate) fn config() -> WebSocketConfig {
    WebSocketConfig::default().max_message_size(Some(READ_BYTES)).max_frame_size(Some(READ_BYTES))
}

/// How a socket is served.
#[derive(Clone, Copy, Default)]
pub(crate) struct Options<'a> {
    /// Restricts how fast the socket is read.
    pub(crate) limit: Option<&'a RateLimit>,
    /// Whether an empty text goes with each ping. Scripts in browsers see no pings, and could not
    /// tell a quiet socket from a dead one.
    pub(crate) keepalive: bool,
}

/// Serves a socket until it ends.
pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin, E: Event>(
    socket: WebSocketStream<S>,
    mut link: Link<E>,
    Options { limit, keepalive }: Options<'_>,
    mut stop: Stop,
) -> Ended {
    let (mut sink, mut stream) = socket.split();
    let pings = Pings::new();
    // Reading and writing happen at the same time. Otherwise two ends that both write would wait
    // for each other.
    let end = tokio::select! {
        end = read(&mut stream, link.sender(), limit, pings) => end,
        end = write(&mut sink, &mut link, pings, keepalive) => end,
        () = stop.ordered() => End::Stopped,
    };
    // The task learns that the link is down before the other end has answered the close.
    drop(link);
    let mut socket = sink.reunite(stream).expect("they are of one socket");
    let cut_off = matches!(end, End::CutOff);
    let (code, reason, ended) = match end {
        End::Gone(reason) => return Ended::Lost(reason),
        End::Unwanted(reason) => return Ended::Refused(reason),
        End::Replaced => return Ended::Replaced,
        End::Stopped => (GOING_AWAY, stop.reason().into(), Ended::Stopped),
        End::Closed { code: code @ CloseCode::Replaced, reason } => {
            (code as u16, reason.clone(), Ended::Lost(reason))
        }
        End::Closed { code, reason } => (code as u16, reason.clone(), Ended::Refused(reason)),
        End::Refused { code, reason } => refuse(&mut socket, code, reason).await,
        End::CutOff => {
            let reason = format!("a message of more than {READ_BYTES} bytes");
            refuse(&mut socket, CloseCode::TooLarge, reason).await
        }
    };
    // This fails if the other end has disconnected.
    let _ = timeout(CLOSE_MAX, close(&mut socket, code, &reason)).await;
    if cut_off {
        // There are unread bytes. Closing now would reset the connection, and the other end might
        // not receive the reason.
        sleep(CLOSE_MAX).await;
    }
    ended
}

/// Forwards incoming frames to the task until the socket ends.
async fn read<E: Event>(
    stream: &mut (impl Stream<Item = Result<Message, Error>> + Unpin),
    sender: LinkSender<E>,
    limit: Option<&RateLimit>,
    pings: Pings,
) -> End {
    let (opened, mut spoke) = (Instant::now(), false);
    loop {
        let Ok(message) = timeout(SILENCE_MAX, stream.next()).await else {
            return End::Gone("it is silent".into());
        };
        if let Some(took) = pings.took(message.as_ref()) {
            sender.answered(took);
        }
        match frame_of(message) {
            Ok(Some(frame)) => {
                spoke = true;
                let bytes = frame.len();
                if sender.send(frame).await.is_err() {
                    return End::Stopped;
                }
                if let Some(limit) = limit {
                    limit.charge(bytes).await;
                }
            }
            // Answers to pings do not count here, because browsers send them even for a page that
            // never registers.
            Ok(None) if !spoke && opened.elapsed() > SILENCE_MAX => {
                return End::Gone("it does not say who it is".into());
            }
            Ok(None) => {}
            Err(end) => return end,
        }
    }
}

/// Writes outgoing frames and pings until the socket ends.
async fn write<E: Event>(
    sink: &mut (impl Sink<Message, Error = Error> + Unpin),
    link: &mut Link<E>,
    pings: Pings,
    keepalive: bool,
) -> End {
    let mut ping = interval(PING_EVERY);
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let written = tokio::select! {
            next = link.next() => match next {
                None => return End::Stopped,
                Some(next) => write_all(sink, link, next).await,
            },
            _ = ping.tick() => in_time(async {
                if keepalive {
                    sink.feed(Message::text("")).await?;
                }
                sink.send(pings.next()).await
            }).await,
        };
        if let Err(end) = written {
            return end;
        }
    }
}

/// Writes all frames that are queued, up to [`WRITE_BATCH`], and flushes once.
async fn write_all<E: Event>(
    sink: &mut (impl Sink<Message, Error = Error> + Unpin),
    link: &mut Link<E>,
    first: Outgoing,
) -> Result<(), End> {
    let mut next = Some(first);
    let mut written = 0;
    while let Some(outgoing) = next {
        match outgoing {
            Outgoing::Close { code, reason } => {
                // Earlier frames should be sent first, if the other end reads them in time.
                let _ = timeout(CLOSE_MAX, sink.flush()).await;
                return Err(End::Closed { code, reason });
            }
            Outgoing::Frame(frame) => in_time(sink.feed(Message::Binary(frame))).await?,
        }
        written += 1;
        next = if written < WRITE_BATCH { link.try_next() } else { None };
    }
    in_time(sink.flush()).await
}

/// The frame in a message; `None` for WebSocket's own messages, such as pings.
fn frame_of(message: Option<Result<Message, Error>>) -> Result<Option<Bytes>, End> {
    let refused = |code, reason| Err(End::Refused { code, reason });
    match message {
        Some(Ok(Message::Binary(frame))) if frame.len() > limits::FRAME_BYTES => {
            let (found, max) = (frame.len(), limits::FRAME_BYTES);
            refused(CloseCode::TooLarge, format!("frame of {found} bytes; the limit is {max}"))
        }
        Some(Ok(Message::Binary(frame))) => match Frame::decode(&frame) {
            Ok(Frame::Refused { code: CloseCode::Replaced, .. }) => Err(End::Replaced),
            Ok(Frame::Refused { code, reason }) => {
                Err(End::Unwanted(format!("it refuses this end ({code:?}): {reason}")))
            }
            // The task checks all other frames.
            _ => Ok(Some(frame)),
        },
        Some(Ok(Message::Text(_))) => {
            refused(CloseCode::Malformed, "a text message; frames are binary".into())
        }
        Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => Ok(None),
        Some(Ok(Message::Close(Some(close)))) => {
            Err(End::Gone(format!("closed ({}): {}", u16::from(close.code), close.reason)))
        }
        Some(Ok(Message::Close(None))) | None => Err(End::Gone("closed".into())),
        Some(Err(Error::Capacity(CapacityError::MessageTooLong { .. }))) => Err(End::CutOff),
        Some(Err(error)) => Err(End::Gone(error.to_string())),
    }
}

async fn in_time(work: impl Future<Output = Result<(), Error>>) -> Result<(), End> {
    match timeout(WRITE_MAX, work).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(End::Gone(error.to_string())),
        Err(_) => Err(End::Gone("it does not read".into())),
    }
}

/// Sends the reason in a frame, because a close frame may be too short for it.
async fn refuse<S: AsyncRead + AsyncWrite + Unpin>(
    socket: &mut WebSocketStream<S>,
    code: CloseCode,
    reason: String,
) -> (u16, String, Ended) {
    let frame = Frame::Refused { code, reason: reason.clone() }.encode();
    // If this fails, the following close fails as well.
    let _ = timeout(CLOSE_MAX, socket.feed(Message::binary(frame))).await;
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
