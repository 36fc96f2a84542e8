//! The API server: the only client of etcd. It answers lists from its cache, and single objects
//! from etcd, and makes each write a transaction on the revision that the writer has seen.
//!
//! Like the real one it waits for as long as etcd is unavailable. Its callers set the deadlines.

mod admission;
mod cache;
mod reflector;
mod status;
mod writers;

use std::cell::{Cell, Ref, RefCell};
use std::rc::Rc;

use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp,
    ResponseOp, TargetUnion, TxnRequest,
};
use api::session::{Request, Response};
use api::{Bytes, Code, Error};
use serde_json::Value;

pub(crate) use self::admission::SYSTEM_NAMESPACES;
pub(crate) use self::cache::Cache;
pub(crate) use self::status::Status;
pub(crate) use self::writers::Writer;
use self::writers::Writers;
use crate::kind::{Kind, Name, ROOT, Stored};
use crate::runtime::Runtime;

/// The most objects of all kinds together.
const OBJECTS_MAX: usize = 300;
/// The pause before a call to etcd is made again.
const RETRY_MS: u64 = 250;
/// Every real API server writes a Service, and the model never does.
const SERVICES: &str = "/registry/services/";
const FOREIGN: &str = "this cluster has the data of a real Kubernetes: keys below \
    /registry/services/, or objects of other kinds. The model does not touch it. Wipe the \
    cluster under Data, or delete those keys";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It waits for its first list.
    Starting,
    Ready,
    /// Its watch was cancelled, and it waits for a new list.
    Relisting,
    Failed(Status),
}

pub(crate) struct ApiServer {
    pub(crate) runtime: Rc<Runtime>,
    state: RefCell<State>,
    cache: RefCell<Cache>,
    /// The number of restarts.
    pub(crate) starts: Cell<u64>,
    /// The number of times that the cache was filled.
    pub(crate) lists: Cell<u64>,
    pub(crate) writers: RefCell<Writers>,
    /// Whether the watch is to be asked how far it is.
    wants_progress: Cell<bool>,
}

/// What a transaction has found.
enum Swap {
    /// The key is as wanted.
    Done,
    Missing,
    Changed,
}

impl ApiServer {
    pub(crate) fn new(runtime: Rc<Runtime>) -> Self {
        let state = State::Starting.into();
        Self {
            runtime,
            state,
            cache: Default::default(),
            starts: Default::default(),
            lists: Default::default(),
            writers: Default::default(),
            wants_progress: Default::default(),
        }
    }

    pub(crate) fn restart(&self) {
        self.state.replace(State::Starting);
        self.starts.update(|starts| starts + 1);
    }

    pub(crate) fn state(&self) -> State {
        self.state.borrow().clone()
    }

    /// The cache, which other parts see through their own watches; `None` while it is not filled.
    pub(crate) fn cache(&self) -> Option<Ref<'_, Cache>> {
        (*self.state.borrow() == State::Ready).then(|| self.cache.borrow())
    }

    async fn ready(&self) -> Result<(), Status> {
        let outcome = || match self.state() {
            State::Starting | State::Relisting => None,
            State::Ready => Some(Ok(())),
            State::Failed(why) => Some(Err(why)),
        };
        self.runtime.wait_for(outcome).await
    }

    /// Checks that etcd answers a read.
    pub(crate) async fn ping(&self) -> Result<(), Status> {
        self.range(single(ROOT)).await.map(drop)
    }

    /// Waits until the cache has reached etcd's current revision. A cache that is ahead passes.
    pub(crate) async fn catch_up(&self) -> Result<(), Status> {
        loop {
            self.ready().await?;
            let current = self.range(single(ROOT)).await?.header.revision;
            let has_it = || self.cache().is_some_and(|cache| cache.revision >= current);
            self.wants_progress.set(self.wants_progress.get() || !has_it());
            if self.runtime.within(2 * RETRY_MS, self.runtime.until(has_it)).await.is_some() {
                return Ok(());
            }
        }
    }

    /// The objects of a kind, from the cache.
    pub(crate) async fn list(&self, kind: Kind) -> Result<Vec<Rc<Stored>>, Status> {
        self.catch_up().await?;
        self.cache.borrow().entries(kind).cloned().collect()
    }

    /// One object, from etcd.
    pub(crate) async fn get(&self, name: &Name) -> Result<Rc<Stored>, Status> {
        self.ready().await?;
        match self.range(single(&name.key())).await?.kvs.first() {
            Some(pair) => cache::decode(pair).map(Rc::new),
            None => Err(Status::NotFound(name.clone())),
        }
    }

    pub(crate) async fn create(&self, by: Writer, mut json: Value) -> Result<Name, Status> {
        self.ready().await?;
        let name = admission::admit(&self.runtime, &mut json, None)?;
        let forbid = |why: String| Err(Status::Forbidden(name.clone(), why));
        if name.kind.is_namespaced() {
            let namespace = self.get(&Kind::Namespace.name("", &name.namespace)).await?;
            if namespace.object.is_terminating() {
                let namespace = &name.namespace;
                return forbid(format!(
                    "unable to create new content in namespace {namespace} because it is being \
                     terminated"
                ));
            }
        }
        // The control plane's own objects have to come back, however full it is.
        let is_own = matches!(name.kind, Kind::Lease | Kind::Node);
        if self.cache.borrow().len() >= OBJECTS_MAX && !is_own {
            return forbid(format!("the model holds {OBJECTS_MAX} objects at most"));
        }
        match self.swap(by, &name, 0, Some(admission::encode(&json)?)).await? {
            Swap::Done => Ok(name),
            Swap::Missing | Swap::Changed => Err(Status::AlreadyExists(name)),
        }
    }

    /// Replaces an object, if it is still as it was read. Returns whether anything has changed.
    pub(crate) async fn update(
        &self,
        by: Writer,
        old: &Stored,
        mut json: Value,
    ) -> Result<bool, Status> {
        self.ready().await?;
        admission::admit(&self.runtime, &mut json, Some(old))?;
        let value = admission::encode(&json)?;
        if admission::encode(old.json())? == value {
            return Ok(false);
        }
        self.replace(by, old, Some(value)).await.map(|()| true)
    }

    /// Deletes an object, if it is still as it was read. A namespace and a pod on a node are only
    /// marked: their controller and their node [`remove`](Self::remove) them.
    pub(crate) async fn delete(&self, by: Writer, old: &Stored) -> Result<(), Status> {
        let mut json = old.json().clone();
        match old.name.kind {
            Kind::Namespace if SYSTEM_NAMESPACES.contains(&&*old.name.name) => {
                let why = "this namespace may not be deleted".into();
                return Err(Status::Forbidden(old.name.clone(), why));
            }
            Kind::Namespace => json["status"]["phase"] = "Terminating".into(),
            Kind::Pod if self.has_node(old.text("/spec/nodeName")) => {
                json["metadata"]["deletionGracePeriodSeconds"] = 30.into();
            }
            _ => return self.remove(by, old).await,
        }
        if !old.object.is_terminating() {
            json["metadata"]["deletionTimestamp"] = self.runtime.timestamp().into();
        }
        self.update(by, old, json).await.map(drop)
    }

    pub(crate) async fn remove(&self, by: Writer, old: &Stored) -> Result<(), Status> {
        self.ready().await?;
        self.replace(by, old, None).await
    }

    fn has_node(&self, name: &str) -> bool {
        self.cache.borrow().has(&Kind::Node.name("", name))
    }

    async fn replace(&self, by: Writer, old: &Stored, value: Option<Bytes>) -> Result<(), Status> {
        match self.swap(by, &old.name, old.revision, value).await? {
            Swap::Done => Ok(()),
            Swap::Missing => Err(Status::NotFound(old.name.clone())),
            Swap::Changed => Err(Status::Conflict(old.name.clone())),
        }
    }

    /// Puts or deletes a key if it was last changed at `revision`, which is 0 for a missing key.
    async fn swap(
        &self,
        by: Writer,
        name: &Name,
        revision: i64,
        new: Option<Bytes>,
    ) -> Result<Swap, Status> {
        let key = Bytes::from(name.key());
        let equal = |key: Bytes, operand| Compare::new(key, CompareResult::Equal, operand);
        // The cache does not notice a restore, so each write checks itself whose data it meets.
        let no_services = equal(SERVICES.into(), TargetUnion::Version(0));
        let range_end = api::prefix_end(SERVICES.as_bytes());
        let services = RangeRequest { range_end, count_only: true, ..single(SERVICES) };
        let txn = TxnRequest {
            compare: vec![
                equal(key.clone(), TargetUnion::ModRevision(revision)),
                Compare { range_end: services.range_end.clone(), ..no_services },
            ],
            success: vec![match new.clone() {
                Some(value) => RequestOp::Put(PutRequest { key, value, ..<_>::default() }),
                None => RequestOp::DeleteRange(DeleteRangeRequest { key, ..<_>::default() }),
            }],
            failure: vec![RequestOp::Range(single(&name.key())), RequestOp::Range(services)],
        };
        let (answer, was_repeated) = self.call(&Request::Txn(txn)).await?;
        let Response::Txn(answer) = answer else { return Err(unexpected()) };
        let found = match &*answer.responses {
            _ if answer.succeeded => {
                self.writers.borrow_mut().record(by, name, answer.header.revision);
                return Ok(Swap::Done);
            }
            [ResponseOp::Range(own), ResponseOp::Range(all)] if all.count == 0 => own.kvs.first(),
            _ => return Err(self.stop(FOREIGN)),
        };
        Ok(match found {
            // An earlier attempt, whose answer was lost, has taken effect.
            _ if was_repeated && found.map(|pair| &pair.value) == new.as_ref() => {
                let revision = found.map_or(answer.header.revision, |pair| pair.mod_revision);
                self.writers.borrow_mut().record(by, name, revision);
                Swap::Done
            }
            Some(_) => Swap::Changed,
            None => Swap::Missing,
        })
    }

    /// Serves nothing until a new list finds the data in order.
    fn stop(&self, why: &'static str) -> Status {
        self.restart();
        self.state.replace(State::Failed(Status::Foreign(why)));
        Status::Foreign(why)
    }

    async fn range(&self, range: RangeRequest) -> Result<RangeResponse, Status> {
        let (lists, cached) = (self.lists.get(), self.cache.borrow().revision);
        let (answer, _) = self.call(&Request::Range(range)).await?;
        let answer: RangeResponse = answer.try_into().map_err(|_| unexpected())?;
        if lists == self.lists.get() {
            self.cache.borrow_mut().compare(cached, answer.header.revision);
        }
        Ok(answer)
    }

    /// Calls etcd until it is available. Also returns whether that took several attempts.
    async fn call(&self, request: &Request) -> Result<(Response, bool), Status> {
        let mut was_repeated = false;
        loop {
            match self.runtime.call(request).await {
                Ok(response) => return Ok((response, was_repeated)),
                Err(error) if is_temporary(&error) => self.runtime.sleep(RETRY_MS).await,
                Err(error) => return Err(Status::Etcd(error.text().into())),
            }
            was_repeated = true;
        }
    }
}

fn is_temporary(error: &Error) -> bool {
    matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Canceled)
        || matches!(error, Error::TimeoutLeaderTransfer | Error::TooManyRequests)
}

fn single(key: &str) -> RangeRequest {
    RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() }
}

fn unexpected() -> Status {
    Status::Etcd("etcd has answered another request".into())
}
