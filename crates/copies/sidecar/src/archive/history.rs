//! The calls with which the archive reads from its member.

use anyhow::{Context, Result};
use api::history::{HistoryPartRequest, HistoryPartResponse};
use api::maintenance::{StatusRequest, StatusResponse};

use crate::member::Member;

pub(super) async fn read_history(
    member: &Member,
    request: HistoryPartRequest,
) -> Result<HistoryPartResponse> {
    member.call(request).await.context("the member's history cannot be read")
}

pub(super) async fn status(member: &Member) -> Result<StatusResponse> {
    member.call(StatusRequest {}).await.context("the member does not answer")
}

/// The member's status, once a majority has confirmed that it has all committed entries.
pub(super) async fn confirmed_status(member: &Member) -> Result<StatusResponse> {
    member.catch_up().await.context("the member does not reach a majority")?;
    status(member).await
}
