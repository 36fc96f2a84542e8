//! A stream wrapper that accounts for a connection: its descriptor, and its bytes for the metrics.

use std::io::{IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll};

use prometheus::IntCounter;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;

use crate::metrics::Metrics;

/// A connection, and the counters of the bytes that it receives and sends.
pub(crate) struct Metered<S> {
    stream: S,
    /// The permit for the descriptor. It stays with the stream when that becomes a WebSocket.
    _permit: Option<OwnedSemaphorePermit>,
    counters: Option<(IntCounter, IntCounter)>,
}

impl<S> Metered<S> {
    /// Counts the bytes of `stream` in these metrics, if there are any.
    pub(crate) fn new(stream: S, permit: OwnedSemaphorePermit, metrics: Option<&Metrics>) -> Self {
        Self { stream, _permit: Some(permit), counters: metrics.map(Metrics::client_counters) }
    }

    /// Counts the bytes of a WebSocket, in no metric.
    pub(crate) fn socket(stream: S) -> Self {
        let counter = || IntCounter::new("bytes", "bytes").expect("a valid name");
        Self { stream, _permit: None, counters: Some((counter(), counter())) }
    }

    /// A function that returns the bytes that were read so far.
    pub(super) fn read_bytes(&self) -> impl Fn() -> u64 + use<S> {
        let received = self.counters.as_ref().map(|(received, _)| received.clone());
        move || received.as_ref().map_or(0, IntCounter::get)
    }

    fn sent(&self, polled: &Poll<Result<usize>>) {
        if let (Some((_, sent)), Poll::Ready(Ok(bytes))) = (&self.counters, polled) {
            sent.inc_by(*bytes as u64);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        if let Some((received, _)) = &self.counters {
            received.inc_by((buffer.filled().len() - before) as u64);
        }
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.sent(&polled);
        polled
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.sent(&polled);
        polled
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
