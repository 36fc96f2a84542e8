//! The integration tests of `wal`. They are one program, so that it is linked only once.

mod decode;
mod golden;
