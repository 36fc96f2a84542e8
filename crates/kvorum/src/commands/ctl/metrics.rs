//! Reads a member's `/metrics`, for `kvorum ctl check datascale`.

use std::time::Duration;

use axum::body::to_bytes;
use ctl::Target;
use hyper::Request;

use crate::grpc_client::address::Address;
use crate::grpc_client::http1;

const TIMEOUT: Duration = Duration::from_secs(30);
const MAX_BODY_BYTES: usize = 16 * 1024 * 1024;

/// Reads the metrics of the first endpoint. etcd serves them over HTTP/1.
pub(super) async fn read(target: Target) -> Result<String, String> {
    let name = target.endpoints.first().ok_or("there is no endpoint")?;
    let address = Address::parse(name, &target)?;
    let failed = |why: &dyn std::fmt::Display| format!("cannot read the metrics of {name}: {why}");
    let read = async {
        let response = http1::send(address, Request::get("/metrics"), "").await;
        let response = response.map_err(|error| failed(&error))?;
        if !response.status().is_success() {
            return Err(failed(&response.status()));
        }
        let body = to_bytes(response.into_body(), MAX_BODY_BYTES).await;
        let body = body.map_err(|error| failed(&error))?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    };
    let response = tokio::time::timeout(TIMEOUT, read).await;
    response.map_err(|_| failed(&"timed out"))?
}
