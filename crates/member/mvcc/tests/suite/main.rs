//! The integration tests of `mvcc`. They are one program, so that it is linked only once.

#[macro_use]
extern crate portable_test;

mod answers;
mod growth;
mod limits;
mod runner;
mod scripts;
