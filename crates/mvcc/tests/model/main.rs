//! Compares the store and its watches with a model that is too simple to be wrong.

mod requests;
mod store;
mod watch;
