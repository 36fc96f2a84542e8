//! Collects all that an HTTP/2 connection writes in one poll, and sends it at once.
//!
//! h2 flushes after each data frame of 256 bytes or more, which costs a system call and a wake-up
//! of the client. It has no setting for that, and tokio's `BufWriter` would obey each flush.

use std::future::poll_fn;
use std::io::{ErrorKind, IoSlice, Result};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes that wait. Beyond them, a writer waits for the stream.
const BUFFER_BYTES: usize = 128 * 1024;
/// The capacity that an empty buffer keeps, so that idle connections take little memory.
const KEPT_BYTES: usize = 16 * 1024;

/// A stream whose writes can be [held back](Self::enable). Clones share the stream.
pub(crate) struct Cork<S>(Arc<Mutex<State<S>>>);

struct State<S> {
    stream: S,
    /// The bytes that wait; `None` while writes go straight to the stream.
    buffer: Option<Vec<u8>>,
    /// The bytes at the start of `buffer` that were sent.
    sent: usize,
}

impl<S: AsyncWrite + Unpin> State<S> {
    /// Sends the bytes that wait, and flushes the stream.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        if let Some(buffer) = &mut self.buffer {
            while self.sent < buffer.len() {
                let rest = &buffer[self.sent..];
                match ready!(Pin::new(&mut self.stream).poll_write(context, rest))? {
                    0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                    bytes => self.sent += bytes,
                }
            }
            buffer.clear();
            self.sent = 0;
        }
        Pin::new(&mut self.stream).poll_flush(context)
    }
}

impl<S> Clone for Cork<S> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<S> Cork<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self(Arc::new(Mutex::new(State { stream, buffer: None, sent: 0 })))
    }

    /// Holds back all later writes, which then must come from a connection in [`Self::run`]. That
    /// rules out HTTP/1, whose stream may pass to a WebSocket.
    pub(crate) fn enable(&self) {
        self.state().buffer.get_or_insert_default();
    }

    fn state(&self) -> MutexGuard<'_, State<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: AsyncWrite + Unpin> Cork<S> {
    /// Runs a connection, and sends what it has written after each of its polls.
    pub(crate) async fn run<C: Future>(&self, connection: C) -> C::Output {
        let mut connection = pin!(connection);
        poll_fn(|context| {
            let ended = connection.as_mut().poll(context);
            let mut state = self.state();
            // A stream that fails here also fails the connection's next read or write.
            if state.buffer.is_some() && state.poll_send(context).is_ready() {
                let is_spare = |it: &&mut Vec<u8>| it.is_empty() && it.capacity() > KEPT_BYTES;
                state.buffer.iter_mut().filter(is_spare).for_each(|buffer| *buffer = Vec::new());
            }
            ended
        })
        .await
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Cork<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.state().stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Cork<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let state = &mut *self.state();
        let bytes: usize = slices.iter().map(|slice| slice.len()).sum();
        if state.buffer.as_ref().is_some_and(|buffer| buffer.len() + bytes > BUFFER_BYTES) {
            ready!(state.poll_send(context))?;
        }
        let Some(buffer) = state.buffer.as_mut().filter(|_| bytes <= BUFFER_BYTES) else {
            return Pin::new(&mut state.stream).poll_write_vectored(context, slices);
        };
        if buffer.len() + bytes > KEPT_BYTES {
            buffer.reserve_exact(BUFFER_BYTES - buffer.len());
        }
        slices.iter().for_each(|slice| buffer.extend_from_slice(slice));
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.state().stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        let mut state = self.state();
        if state.buffer.is_some() { Poll::Ready(Ok(())) } else { state.poll_send(context) }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        let mut state = self.state();
        ready!(state.poll_send(context))?;
        Pin::new(&mut state.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
    use tokio::task::{unconstrained, yield_now};

    use super::*;

    /// An enabled cork on a stream that takes so many bytes, and the client's end.
    fn corked(capacity: usize) -> (Cork<DuplexStream>, DuplexStream) {
        let (server, client) = duplex(capacity);
        let cork = Cork::new(server);
        cork.enable();
        (cork, client)
    }

    /// The bytes that have arrived by now.
    fn arrived(client: &mut DuplexStream) -> Vec<u8> {
        let mut bytes = Vec::new();
        while let Some(Ok(1..)) = unconstrained(client.read_buf(&mut bytes)).now_or_never() {}
        bytes
    }

    #[tokio::test]
    async fn flushed_writes_are_sent_together_after_the_poll() {
        let (cork, mut client) = corked(1000);
        let mut stream = cork.clone();
        let connection = async {
            for frame in [b"one", b"two"] {
                stream.write_all(frame).await.unwrap();
                stream.flush().await.unwrap();
            }
            assert_eq!(arrived(&mut client), b"");
            yield_now().await;
            assert_eq!(arrived(&mut client), b"onetwo");
        };
        cork.run(connection).await;
    }

    #[tokio::test]
    async fn writes_pass_at_once_until_the_cork_is_enabled() {
        let (server, mut client) = duplex(1000);
        Cork::new(server).write_all(b"one").await.unwrap();
        assert_eq!(arrived(&mut client), b"one");
    }

    #[tokio::test]
    async fn a_slow_reader_holds_up_the_writer_and_gets_all_bytes_in_order() {
        let (cork, mut client) = corked(1000);
        let sizes = [1, 300, KEPT_BYTES, BUFFER_BYTES, 7, BUFFER_BYTES + 1, 9];
        let frames = Vec::from_iter(sizes.into_iter().zip(1..).map(|(size, it)| vec![it; size]));
        let (expected, mut stream) = (frames.concat(), cork.clone());
        let connection = async move {
            for frame in frames {
                stream.write_all(&frame).await.unwrap();
                let capacity = stream.state().buffer.as_ref().map(Vec::capacity);
                assert!(capacity <= Some(BUFFER_BYTES));
            }
            // The last bytes have to arrive although the connection writes nothing more.
            pending::<()>().await;
        };
        let running = cork.clone();
        let server = tokio::spawn(async move { running.run(connection).await });
        let mut received = vec![0; expected.len()];
        client.read_exact(&mut received).await.unwrap();
        assert!(received == expected);
        assert!(cork.state().buffer.as_ref().map(Vec::capacity) <= Some(KEPT_BYTES));
        server.abort();
    }

    #[tokio::test]
    async fn a_shutdown_waits_for_the_bytes_that_are_held_back() {
        let (mut cork, mut client) = corked(10);
        cork.write_all(&[7; 1000]).await.unwrap();
        assert!(cork.shutdown().now_or_never().is_none());
        let mut received = Vec::new();
        let (ended, read) = tokio::join!(cork.shutdown(), client.read_to_end(&mut received));
        assert_eq!((ended.unwrap(), read.unwrap()), ((), 1000));
    }

    #[tokio::test]
    async fn a_client_that_has_gone_fails_the_writer() {
        let (mut cork, client) = corked(10);
        drop(client);
        cork.write_all(&[7; 1000]).await.unwrap();
        assert!(cork.write_all(&vec![7; BUFFER_BYTES]).await.is_err());
    }
}
