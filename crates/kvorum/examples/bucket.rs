//! A bucket that speaks S3, for the tests in JavaScript. It prints its variables as JSON, and runs
//! until it is killed.

#[path = "../tests/program/bucket.rs"]
#[expect(dead_code, reason = "only the tests in Rust cut the bucket off")]
mod bucket;

use std::collections::BTreeMap;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let port = std::env::args().nth(1).and_then(|port| port.parse().ok());
    let bucket = bucket::Bucket::start(port.expect("the argument is a port"));
    println!("{}", serde_json::json!(BTreeMap::from(bucket.env())));
    std::future::pending::<()>().await;
}
