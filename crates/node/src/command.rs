//! The commands in log entries.

use api::session::Request;
use prost::Message;

use crate::auth::AuthInfo;
use crate::membership::{Claim, StatusChange};
use crate::request_id::RequestId;

/// The payload of a log entry. Field 4 belongs to [`LevelChange`](crate::level::LevelChange).
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Command {
    #[prost(message, required, tag = "1")]
    pub(crate) id: RequestId,
    /// A request that [changes](Request::is_change) something.
    #[prost(message, required, tag = "2")]
    pub(crate) request: Request,
    /// The user of the request, if permissions were checked when it was proposed.
    #[prost(message, optional, tag = "3")]
    pub(crate) auth: Option<AuthInfo>,
    /// Binds a data directory to a member; set instead of a request.
    #[prost(message, optional, tag = "5")]
    pub(crate) claim: Option<Claim>,
    /// Changes a member's vote or guest status; set instead of a request.
    #[prost(message, optional, tag = "6")]
    pub(crate) status_change: Option<StatusChange>,
}
