//! A member whose cluster follows another one. [`Replica`] owns the parts, and runs their tasks.
//!
//! Each part owns its state, and holds the parts that it may call. Those are always created before
//! it in [`Replica::new`], so they form no circle.

use std::sync::Arc;

use api::Result;
use api::follow::{FinishRequest, FinishResponse, VerifyResponse};
use api::sidecar::SessionMessage;

use super::compare::Comparer;
use super::finish::Cutover;
use super::import::Importer;
use super::leader::LeaderCheck;
use super::prefix;
use super::replicator::Replicator;
use super::router::Router;
use super::source::Source;
use super::status::Status;
use super::users::Users;
use super::waits::Waits;
use crate::member::Member;

/// The parts of a read replica.
pub(crate) struct Replica {
    source: Arc<Source>,
    member: Arc<Member>,
    status: Arc<Status>,
    waits: Arc<Waits>,
    leader: Arc<LeaderCheck>,
    comparer: Arc<Comparer>,
    users: Arc<Users>,
    cutover: Cutover,
    router: Arc<Router>,
}

impl Replica {
    pub(super) fn new(source: Source, member: Arc<Member>) -> Self {
        let source = Arc::new(source);
        let status = Arc::new(Status::new(source.clone(), member.clone()));
        let waits = Arc::new(Waits::new(member.clone(), status.clone()));
        let leader = Arc::new(LeaderCheck::new(member.clone(), status.clone()));
        let comparer = Arc::new(Comparer::new(source.clone(), member.clone(), status.clone()));
        let users = Arc::new(Users::new(source.clone(), member.clone(), status.clone()));
        let cutover = Cutover::new(
            source.clone(),
            member.clone(),
            status.clone(),
            waits.clone(),
            leader.clone(),
            comparer.clone(),
            users.clone(),
        );
        let router = Arc::new(Router::new(
            source.clone(),
            member.clone(),
            status.clone(),
            waits.clone(),
            leader.clone(),
            users.clone(),
        ));
        Self { source, member, status, waits, leader, comparer, users, cutover, router }
    }

    /// Runs the tasks of the parts, until this cluster stops following or the member must halt.
    pub(super) async fn run(&self) {
        let Self { source, member, status, waits, leader, comparer, users, cutover, .. } = self;
        let importer = Importer { source, member, status, comparer, users };
        let replicator = Replicator { source, member, status, waits, comparer, cutover, importer };
        // Other members, and replicas of this one, tell by this line that this member follows.
        status.update(|_| {});
        tokio::select! {
            biased;
            () = member.until(|state| state.follows == Some(false)) => tracing::info!(
                target: crate::USER_LOG,
                "this cluster has stopped following another one: --follow has no effect any more"
            ),
            reason = prefix::until_conflict(source, member) => member.host.halt(reason),
            never = status.probe_source() => match never {},
            never = leader.watch_leader() => match never {},
            never = comparer.compare_after_imports() => match never {},
            never = users.poll() => match never {},
            reason = replicator.run() => member.host.halt(reason),
        }
        member.update_status(|lines| (lines.follow, lines.is_unfed) = (String::new(), false));
        member.host.set_follow_lag(None);
    }

    /// Answers a message of a client, or passes it back to the member.
    pub(crate) fn route(&self, message: SessionMessage) {
        self.router.route(message);
    }

    /// Answers `follow finish`.
    pub(crate) async fn finish(&self, request: FinishRequest) -> Result<FinishResponse> {
        self.cutover.finish(request).await
    }

    /// Answers `follow verify`.
    pub(crate) async fn verify(&self) -> VerifyResponse {
        self.comparer.verify().await
    }
}
