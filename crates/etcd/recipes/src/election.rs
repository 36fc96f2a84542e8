//! etcd's Election service.

use std::collections::VecDeque;

use api::kv::{KeyValue, PutRequest, RangeResponse, ResponseHeader, TargetUnion, TxnResponse};
use api::lock::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use api::watch::{Event, EventType};
use api::{Bytes, Result};

use crate::queue::{self, Queue, QueuedKey};
use crate::{Member, call_typed, unknown};

/// Waits until the caller is elected. Dropping the future withdraws the candidate.
///
/// # Errors
/// Fails if a call fails or the lease ends.
pub async fn campaign(member: &impl Member, request: CampaignRequest) -> Result<CampaignResponse> {
    let CampaignRequest { name, lease, value } = request;
    let (queued, header) = Queue::new(member, &name).acquire(lease, value).await?;
    let QueuedKey { key, lease, created: rev } = queued;
    Ok(CampaignResponse { header, leader: Some(LeaderKey { name, key, rev, lease }) })
}

/// Changes the value that the leader proclaims.
///
/// # Errors
/// Fails if a call fails or the caller does not lead.
pub async fn proclaim(member: &impl Member, request: ProclaimRequest) -> Result<ProclaimResponse> {
    let ProclaimRequest { leader, value } = request;
    let LeaderKey { key, rev, lease, .. } = leader_key(leader)?;
    let put = PutRequest { key: key.clone(), value, lease, ..PutRequest::default() };
    let txn = queue::only_if(&key, TargetUnion::CreateRevision(rev), put.into());
    let answer: TxnResponse = call_typed(member, txn.into()).await?;
    match answer.succeeded {
        true => Ok(ProclaimResponse { header: answer.header }),
        false => Err(unknown("election: not leader")),
    }
}

/// Returns the current leader.
///
/// # Errors
/// Fails if a call fails or nobody leads.
pub async fn leader(member: &impl Member, request: LeaderRequest) -> Result<LeaderResponse> {
    let mut first = Queue::new(member, &request.name).oldest(1).await?;
    let kv = first.kvs.pop().ok_or_else(|| unknown("election: no leader"))?;
    Ok(LeaderResponse { header: first.header, kv: Some(kv) })
}

/// Gives up leadership.
///
/// # Errors
/// Fails if a call fails.
pub async fn resign(member: &impl Member, request: ResignRequest) -> Result<ResignResponse> {
    let LeaderKey { key, rev, .. } = leader_key(request.leader)?;
    let deletion = queue::deletion(&key, TargetUnion::CreateRevision(rev));
    let answer: TxnResponse = call_typed(member, deletion.into()).await?;
    Ok(ResignResponse { header: answer.header })
}

fn leader_key(leader: Option<LeaderKey>) -> Result<LeaderKey> {
    leader.ok_or_else(|| unknown("\"leader\" field must be provided"))
}

/// Observes the leaders, and the values that they proclaim.
pub struct Observer<M: Member> {
    member: M,
    name: Bytes,
    /// The events of all keys of the election.
    events: M::Events,
    /// The keys of the election, the oldest first.
    candidates: Vec<KeyValue>,
    /// The create revision and the mod revision of the leader's key in the last answer.
    reported: (i64, i64),
    answers: VecDeque<LeaderResponse>,
}

impl<M: Member> Observer<M> {
    /// Starts with the current leader, if there is one.
    ///
    /// # Errors
    /// Fails if a call fails.
    pub async fn new(member: M, request: LeaderRequest) -> Result<Self> {
        let name = request.name;
        let queue = Queue::new(&member, &name);
        let RangeResponse { header, kvs: candidates, .. } = queue.oldest(0).await?;
        let (events, answers) = (queue.events(header.revision, false), VecDeque::new());
        let mut observer = Self { member, name, events, candidates, reported: (0, 0), answers };
        observer.report(header);
        Ok(observer)
    }

    /// Waits for the next change of the leader or its value.
    ///
    /// # Errors
    /// Fails if the watch or a call fails. An error ends the observation.
    pub async fn next(&mut self) -> Result<LeaderResponse> {
        loop {
            if let Some(answer) = self.answers.pop_front() {
                return Ok(answer);
            }
            let Some(response) = queue::next_changes(&mut self.events).await? else {
                let queue = Queue::new(&self.member, &self.name);
                let RangeResponse { header, kvs, .. } = queue.oldest(0).await?;
                (self.candidates, self.events) = (kvs, queue.events(header.revision, false));
                self.report(header);
                continue;
            };
            for changes in response.events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision) {
                changes.iter().for_each(|event| self.apply(event));
                // The response's own header has the last of its revisions.
                let revision = changes[0].kv.mod_revision;
                self.report(ResponseHeader { revision, ..response.header });
            }
        }
    }

    fn apply(&mut self, event: &Event) {
        let is_new = event.kv.version == 1;
        let find = || self.candidates.iter().position(|kv| kv.key == event.kv.key);
        match (event.kind(), if is_new { None } else { find() }) {
            (EventType::Put, Some(index)) => self.candidates[index] = event.kv.clone(),
            (EventType::Put, None) => self.candidates.push(event.kv.clone()),
            (EventType::Delete, Some(index)) => drop(self.candidates.remove(index)),
            (EventType::Delete, None) => {}
        }
    }

    /// Queues an answer if the leader or its value has changed.
    fn report(&mut self, header: ResponseHeader) {
        let Some(leader) = self.candidates.first() else { return };
        let revisions = (leader.create_revision, leader.mod_revision);
        if std::mem::replace(&mut self.reported, revisions) != revisions {
            self.answers.push_back(LeaderResponse { header, kv: Some(leader.clone()) });
        }
    }
}
