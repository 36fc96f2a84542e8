//! The integration tests of `storage`. They are one program, so that it is linked only once.

mod common;
mod crash;
mod emptied;
mod flip;
mod golden;
mod long_keys;
mod lost_log;
mod mixed_files;
mod reserve;
mod restore;
mod std_fs;
mod store_worker;
mod sweep;
