//! The integration tests of `client`. They are one program, so that it is linked only once.

#[macro_use]
extern crate portable_test;

mod limits;
mod outcomes;
mod resume;
mod runner;
mod scripts;
