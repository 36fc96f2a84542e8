//! The integration tests of `k8s`. They are one program, so that it is linked only once.

mod objects;
mod reader;
