//! The integration tests of `mvcc`. They are one program, so that it is linked only once.

mod answers;
mod limits;
mod runner;
mod scripts;
