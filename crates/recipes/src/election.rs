//! etcd's Election service.

use std::collections::VecDeque;

use api::kv::{KeyValue, PutRequest, TxnResponse};
use api::lock::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use api::watch::EventType;
use api::{Bytes, Error, Result};

use crate::queue::{self, Queue, QueuedKey};
use crate::{Events as _, Member, call_typed, to_service_error, unknown};

/// Waits until the caller is elected. Dropping the future withdraws the candidate.
///
/// # Errors
/// Fails if a call fails or the lease ends.
pub async fn campaign(member: &impl Member, request: CampaignRequest) -> Result<CampaignResponse> {
    let CampaignRequest { name, lease, value } = request;
    let queue = Queue::new(member, &name);
    let queued = queue.join(lease, value).await?;
    let header = queue.wait(&queued).await?;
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
    Ok(ProclaimResponse { header: queue::proclaim(member, &key, rev, put).await? })
}

/// Returns the current leader.
///
/// # Errors
/// Fails if a call fails or nobody leads.
pub async fn leader(member: &impl Member, request: LeaderRequest) -> Result<LeaderResponse> {
    let (header, kv) = Queue::new(member, &request.name).first().await?;
    match kv.is_some() {
        true => Ok(LeaderResponse { header, kv }),
        false => Err(unknown("election: no leader")),
    }
}

/// Gives up leadership.
///
/// # Errors
/// Fails if a call fails.
pub async fn resign(member: &impl Member, request: ResignRequest) -> Result<ResignResponse> {
    let LeaderKey { key, rev, .. } = leader_key(request.leader)?;
    let answer: TxnResponse = call_typed(member, queue::deletion(&key, rev).into()).await?;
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
    leader: Option<KeyValue>,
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
        let (header, _) = queue.first().await?;
        let events = queue.events(header.revision);
        let mut observer = Self { member, name, events, leader: None, answers: VecDeque::new() };
        observer.read_leader().await?;
        Ok(observer)
    }

    /// Reads the current leader and, if there is one, queues a response.
    async fn read_leader(&mut self) -> Result<()> {
        let (header, kv) = Queue::new(&self.member, &self.name).first().await?;
        self.leader.clone_from(&kv);
        if kv.is_some() {
            self.answers.push_back(LeaderResponse { header, kv });
        }
        Ok(())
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
            let response = self.events.next().await.map_err(to_service_error)?;
            if response.canceled {
                return Err(to_service_error(Error::Compacted));
            }
            for event in response.events {
                let (kind, kv) = (event.kind(), event.kv);
                match &self.leader {
                    None if kind == EventType::Put => self.read_leader().await?,
                    // Handle only changes of the leader's key that `read_leader` has not seen.
                    Some(leader)
                        if leader.key == kv.key && leader.mod_revision < kv.mod_revision =>
                    {
                        match kind {
                            EventType::Delete => self.read_leader().await?,
                            EventType::Put => {
                                self.leader = Some(kv.clone());
                                let answer =
                                    LeaderResponse { header: response.header, kv: Some(kv) };
                                self.answers.push_back(answer);
                            }
                        }
                    }
                    _ => {}
                }
            }
        }
    }
}
