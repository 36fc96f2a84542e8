//! A reference model of etcd's state machine, with which the answers of members are compared. It
//! adds alarms to the store model of `mvcc`.

use std::collections::BTreeSet;

use api::Error;
use api::kv::{RequestOp, ResponseHeader, ResponseOp, TxnResponse};
use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use api::maintenance::{AlarmAction, AlarmMember, AlarmRequest, AlarmResponse, AlarmType};
use api::session::{Request, Response};

/// The state after all applied requests.
#[derive(Clone, Debug, Default)]
pub struct Model {
    /// Keys and leases.
    pub store: mvcc::model::Model,
    alarms: BTreeSet<AlarmMember>,
}

impl Model {
    /// The revision of the last change.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.store.revision()
    }

    /// The alarms that are raised.
    #[must_use]
    pub fn alarms(&self) -> Vec<AlarmMember> {
        self.alarms.iter().copied().collect()
    }

    /// Applies a request, and returns the response or the error that etcd would return. The headers
    /// inside a transaction's response stay empty.
    pub fn apply(&mut self, request: &Request) -> Result<Response, Error> {
        let no_space = self.alarms.iter().any(|alarm| alarm.alarm() == AlarmType::NoSpace);
        if no_space && needs_space(request) {
            return Err(Error::NoSpace);
        }
        let store = &mut self.store;
        let mut response = match request {
            Request::Put(put) => Response::Put(store.put(put)?),
            Request::DeleteRange(delete) => Response::DeleteRange(store.delete_range(delete)),
            Request::Txn(txn) => Response::Txn(store.txn(txn)?),
            Request::Range(range) => Response::Range(store.range(range)?),
            Request::Compact(compact) => {
                store.compact(compact.revision)?;
                Response::Compact(<_>::default())
            }
            Request::Alarm(alarm) => Response::Alarm(self.alarm(alarm)),
            &Request::LeaseGrant(LeaseGrantRequest { id, ttl, .. }) => {
                match store.leases.insert(id) {
                    true => Response::LeaseGrant(LeaseGrantResponse { id, ttl, ..<_>::default() }),
                    false => return Err(Error::LeaseExist),
                }
            }
            Request::LeaseRevoke(revoke) => {
                store.revoke(revoke.id)?;
                Response::LeaseRevoke(<_>::default())
            }
            _ => unreachable!("other requests are not in the log"),
        };
        response.header_mut().expect("every response has a header").revision = self.revision();
        Ok(strip_headers(response))
    }

    fn alarm(&mut self, request: &AlarmRequest) -> AlarmResponse {
        let AlarmRequest { member_id, alarm, .. } = *request;
        let any_type = request.alarm() == AlarmType::None;
        let alarms = match request.action() {
            AlarmAction::Get => {
                let wanted = |raised: &&AlarmMember| {
                    (member_id == 0 || raised.member_id == member_id)
                        && (any_type || raised.alarm == alarm)
                };
                self.alarms.iter().filter(wanted).copied().collect()
            }
            _ if any_type => Vec::new(),
            AlarmAction::Activate => {
                let raised = AlarmMember { member_id, alarm };
                self.alarms.insert(raised);
                vec![raised]
            }
            AlarmAction::Deactivate => {
                self.alarms.take(&AlarmMember { member_id, alarm }).into_iter().collect()
            }
        };
        AlarmResponse { alarms, ..AlarmResponse::default() }
    }

    /// The answer to a read, or to a read-only transaction, at a revision.
    #[must_use]
    pub fn read_at(&self, request: &Request, revision: i64) -> Response {
        let mut response = match request {
            Request::Range(range) => Response::Range(self.store.range_at(range, revision)),
            Request::Txn(txn) => {
                let (succeeded, ops) = self.store.branch(txn, revision);
                let read = |op: &RequestOp| match op {
                    RequestOp::Range(range) => {
                        ResponseOp::Range(self.store.range_at(range, revision))
                    }
                    _ => unreachable!("a transaction that writes is in the log"),
                };
                let responses = ops.iter().map(read).collect();
                Response::Txn(TxnResponse { succeeded, responses, ..TxnResponse::default() })
            }
            _ => unreachable!("the request is not a read"),
        };
        response.header_mut().expect("every response has a header").revision = revision;
        strip_headers(response)
    }
}

/// Whether the NOSPACE alarm rejects a request: it puts a key or grants a lease.
fn needs_space(request: &Request) -> bool {
    fn puts(ops: &[RequestOp]) -> bool {
        ops.iter().any(|op| match op {
            RequestOp::Put(_) => true,
            RequestOp::Txn(txn) => puts(&txn.success) || puts(&txn.failure),
            _ => false,
        })
    }
    match request {
        Request::Put(_) | Request::LeaseGrant(_) => true,
        Request::Txn(txn) => puts(&txn.success) || puts(&txn.failure),
        _ => false,
    }
}

/// Keeps only the revision in a response's header, and clears the headers nested in a transaction.
/// The model cannot predict the member id and the term.
#[must_use]
pub fn strip_headers(mut response: Response) -> Response {
    if let Some(outer) = response.header_mut() {
        *outer = ResponseHeader { revision: outer.revision, ..ResponseHeader::default() };
    }
    if let Response::Txn(txn) = &mut response {
        strip_op_headers(txn);
    }
    response
}

fn strip_op_headers(txn: &mut TxnResponse) {
    for op in &mut txn.responses {
        let header = match op {
            ResponseOp::Range(response) => &mut response.header,
            ResponseOp::Put(response) => &mut response.header,
            ResponseOp::DeleteRange(response) => &mut response.header,
            ResponseOp::Txn(response) => {
                strip_op_headers(response);
                &mut response.header
            }
            ResponseOp::Nothing => continue,
        };
        *header = ResponseHeader::default();
    }
}
