//! Runs the sidecar beside a real node, against other systems that misbehave. Time is paused and
//! skips all waits, and each run follows from its seed.

mod archive;
mod bucket;
mod cluster;
mod forks;
mod founding;
mod histories;
mod host;
mod replica;
mod source;
mod unfed;
mod users;
