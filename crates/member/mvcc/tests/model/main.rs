//! Property tests that compare the store and its watches with a simple reference model.

mod purge;
mod requests;
mod store;
mod watch;
