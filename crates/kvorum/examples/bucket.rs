//! An S3-compatible bucket for the JavaScript tests. Prints its `AWS_…` variables as JSON, and runs
//! until it is killed.

#[path = "../tests/program/bucket.rs"]
#[expect(dead_code, reason = "only the Rust tests simulate outages")]
mod bucket;

use std::collections::BTreeMap;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let port = std::env::args().nth(1).and_then(|port| port.parse().ok());
    let bucket = bucket::Bucket::start(port.expect("the argument is a port"));
    println!("{}", serde_json::json!(BTreeMap::from(bucket.env())));
    std::future::pending::<()>().await;
}
