//! An empty target. A cargo command that names it gives all libraries the features that they have
//! in `cargo test`, without compiling any test.

fn main() {}
