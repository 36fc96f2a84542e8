//! The integration tests of `relay`. They are one program, so that it is linked only once.

mod inquiry;
mod isolation;
mod limits;
mod majority;
mod member_keys;
mod runner;
mod scripts;
