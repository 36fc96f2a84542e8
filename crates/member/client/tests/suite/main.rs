//! The integration tests of `client`. They are one program, so that it is linked only once.

mod limits;
mod resume;
mod runner;
mod scripts;
