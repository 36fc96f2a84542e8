//! What a node and its *host*, the code that runs it, tell each other.
//!
//! The host starts the node with a [`config`], and then exchanges the inputs and outputs of [`io`]
//! with it. Outputs wait in the [`outbox`] until what they depend on is durable.

pub(crate) mod advice;
pub(crate) mod config;
pub(crate) mod hosting;
pub(crate) mod io;
pub(crate) mod notice;
pub(crate) mod outbox;
pub(crate) mod phase;
pub(crate) mod policies;
pub(crate) mod status;
