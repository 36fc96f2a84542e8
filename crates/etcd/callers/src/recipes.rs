//! Runs *recipes*: locks, elections and health checks, which are built from several requests to the
//! node. Each call is a future, and this module is their executor.
//!
//! ```text
//!  begin ─► a future per call ── LocalClient ──► node
//!               ▲                                 │
//!               └── step polls answered futures ◄─┘
//! ```

use std::convert::Infallible;
use std::pin::Pin;
use std::task::Context;

use api::session::Credentials;
use api::{Code, Error, Message, Result};
use litemap::LiteMap;
use recipes::election::{self, Observer};
use recipes::{Waiters, health, lock};

use crate::Caller;
use crate::local_client::{LocalClient, RecipeClient, WatchEvents};

/// The maximum number of running calls. Each may wait for hours, for example for a lock.
const CALLS_MAX: usize = 10_000;

/// The body of a successful `/health` response.
const HEALTHY: &str = r#"{"health":"true","reason":""}"#;

const OBSERVE: &str = "/v3electionpb.Election/Observe";

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The running recipes.
#[derive(Default)]
pub(crate) struct Recipes {
    pub(crate) client: LocalClient,
    waiters: Waiters<WatchEvents>,
    running: LiteMap<u64, Running>,
    last_id: u64,
    answers: Vec<(Caller, Result<Vec<u8>>)>,
}

struct Running {
    caller: Caller,
    task: Task,
    /// Whether the call streams answers. Only then is its watch held for a slow caller.
    is_streaming: bool,
}

/// A request for a recipe.
pub(crate) enum RecipeRequest {
    /// A call of etcd's Lock or Election service, by its path in gRPC, with its message.
    Call(String, Vec<u8>),
    /// `/health` or `/version`, with an optional query.
    HealthCheck(String),
}

impl Recipes {
    /// Whether a call is a recipe, by its path in gRPC.
    pub(crate) fn handles(method: &str) -> bool {
        ["/v3lockpb.Lock/", "/v3electionpb.Election/"]
            .iter()
            .any(|prefix| method.starts_with(prefix))
    }

    /// Whether a call returns a stream of answers.
    pub(crate) fn is_server_streaming(method: &str) -> bool {
        method == OBSERVE
    }

    /// Starts a call. Fails if too many calls are running.
    pub(crate) fn begin(
        &mut self,
        caller: Caller,
        request: RecipeRequest,
        credentials: Option<Credentials>,
    ) -> Result<()> {
        if self.running.len() >= CALLS_MAX {
            let text = format!("{CALLS_MAX} lock and election calls are already waiting");
            return Err(Error::Unavailable(text));
        }
        self.last_id += 1;
        let (client, waiters) = (self.client.clone(), self.waiters.clone());
        let member = RecipeClient { client, waiters, recipe: self.last_id, credentials };
        let is_streaming = matches!(&request, RecipeRequest::Call(method, _) if method == OBSERVE);
        let task = Box::pin(run(member, request));
        self.running.insert(self.last_id, Running { caller, task, is_streaming });
        self.step(self.last_id);
        Ok(())
    }

    /// Ends all calls of a session, or one of them.
    pub(crate) fn end(&mut self, session: u64, call: Option<u64>) {
        let is_target =
            |caller: &Caller| caller.0 == session && call.is_none_or(|id| id == caller.1);
        self.running.retain(|_, running| !is_target(&running.caller));
    }

    /// Holds or releases the watch of the election that a session observes.
    pub(crate) fn hold(&self, session: u64, is_held: bool) {
        let observes = |running: &Running| running.is_streaming && running.caller.0 == session;
        for (recipe, _) in self.running.iter().filter(|(_, running)| observes(running)) {
            self.client.hold(*recipe, is_held);
        }
    }

    /// Polls the recipes that the node has answered. Returns the answers for their callers.
    pub(crate) fn advance(&mut self) -> Vec<(Caller, Result<Vec<u8>>)> {
        while let Some(recipe) = self.client.pop_woken() {
            self.step(recipe);
        }
        std::mem::take(&mut self.answers)
    }

    fn step(&mut self, recipe: u64) {
        let Some(Running { caller, task, .. }) = self.running.get_mut(&recipe) else { return };
        let waker = self.client.begin_poll(recipe);
        let is_done = task.as_mut().poll(&mut Context::from_waker(&waker)).is_ready();
        self.answers.extend(self.client.take_answers().into_iter().map(|answer| (*caller, answer)));
        if is_done {
            self.running.remove(&recipe);
        }
    }
}

async fn run(member: RecipeClient, request: RecipeRequest) {
    let result = match request {
        RecipeRequest::HealthCheck(path) => health_check(&member, &path).await,
        RecipeRequest::Call(method, message) if method == OBSERVE => {
            observe(&member, &message).await.map(|never| match never {})
        }
        RecipeRequest::Call(method, message) => run_unary(&member, &method, &message).await,
    };
    member.answer(result);
}

async fn health_check(member: &RecipeClient, path: &str) -> Result<Vec<u8>> {
    match path.split_once('?').unwrap_or((path, "")) {
        ("/version", _) => Ok(health::version().into()),
        ("/health", query) => {
            health::health(member, query).await.map_err(Error::Unavailable)?;
            Ok(HEALTHY.into())
        }
        _ => Err(Error::Other(Code::NotFound, "Not Found".into())),
    }
}

async fn run_unary(member: &RecipeClient, method: &str, message: &[u8]) -> Result<Vec<u8>> {
    Ok(match method {
        "/v3lockpb.Lock/Lock" => lock::lock(member, decode(message)?).await?.encode_to_vec(),
        "/v3lockpb.Lock/Unlock" => lock::unlock(member, decode(message)?).await?.encode_to_vec(),
        "/v3electionpb.Election/Campaign" => {
            election::campaign(member, decode(message)?).await?.encode_to_vec()
        }
        "/v3electionpb.Election/Proclaim" => {
            election::proclaim(member, decode(message)?).await?.encode_to_vec()
        }
        "/v3electionpb.Election/Leader" => {
            election::leader(member, decode(message)?).await?.encode_to_vec()
        }
        "/v3electionpb.Election/Resign" => {
            election::resign(member, decode(message)?).await?.encode_to_vec()
        }
        _ => return Err(Error::Unimplemented(format!("unknown method {method}"))),
    })
}

/// Streams the values that leaders proclaim to the caller, until an error occurs.
async fn observe(member: &RecipeClient, message: &[u8]) -> Result<Infallible> {
    let mut observer = Observer::new(member.clone(), decode(message)?).await?;
    loop {
        let answer = observer.next().await?;
        member.answer(Ok(answer.encode_to_vec()));
    }
}

fn decode<M: Message + Default>(message: &[u8]) -> Result<M> {
    M::decode(message)
        .map_err(|error| Error::Invalid(format!("the request cannot be read: {error}")))
}

#[cfg(test)]
mod tests;
