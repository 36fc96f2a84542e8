//! Accepts any `:authority` in HTTP/2, as etcd does.
//!
//! Some gRPC clients send a list of members or the path of a socket in place of a host name, and h2
//! resets such streams. If the first request of a connection has such a value, it is replaced in
//! all requests before h2 reads them. Other connections are not looked at after their first
//! request.

mod frames;
#[cfg(test)]
mod fuzz;
mod hpack;

use std::io::{IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use self::frames::Rewriter;

/// A connection whose requests have a valid `:authority`.
pub(crate) struct AnyAuthority<S> {
    stream: S,
    /// `None` once the connection is known to need no changes.
    rewriter: Option<Box<Rewriter>>,
}

impl<S> AnyAuthority<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self { stream, rewriter: Some(Box::default()) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AnyAuthority<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let Self { stream, rewriter: slot } = self.get_mut();
        while let Some(rewriter) = slot {
            let bytes = rewriter.take(buffer.remaining());
            if !bytes.is_empty() || buffer.remaining() == 0 {
                buffer.put_slice(&bytes);
                return Poll::Ready(Ok(()));
            }
            if rewriter.is_done() {
                *slot = None;
                break;
            }
            // The caller's buffer holds the bytes until the rewriter has copied them.
            let before = buffer.filled().len();
            ready!(Pin::new(&mut *stream).poll_read(context, buffer))?;
            match &buffer.filled()[before..] {
                [] => rewriter.finish(),
                received => rewriter.push(received),
            }
            buffer.set_filled(before);
        }
        Pin::new(stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AnyAuthority<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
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
