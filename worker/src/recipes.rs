//! Runs the calls that the member does not answer itself. Each is a recipe that sends several
//! requests.
//!
//! ```text
//!  begin ─► a future for each call ── OwnMember ──► node
//!                ▲                                   │
//!                └── step polls answered futures ◄───┘
//! ```

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Waker};

use api::session::Credentials;
use api::{Code, Error, Message, Result};
use litemap::LiteMap;
use recipes::election::{self, Observer};
use recipes::{health, lock};

use crate::own_calls::{OwnCalls, OwnMember};

/// The most calls at once. Each may wait for hours, for example for a lock.
const CALLS_MAX: usize = 10_000;

/// The answer to `/health` if the member is healthy, which hosts send with status 200. Otherwise
/// they send an error.
const HEALTHY: &str = r#"{"health":"true","reason":""}"#;

const OBSERVE: &str = "/v3electionpb.Election/Observe";

/// A caller that waits for an answer, by its session and the number of its call.
pub(crate) type Caller = (u64, u64);

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The calls without an answer.
#[derive(Default)]
pub(crate) struct Recipes {
    pub(crate) own: OwnCalls,
    running: LiteMap<u64, (Caller, Work)>,
    last: u64,
    answers: Vec<(Caller, Result<Vec<u8>>)>,
}

/// A request for a recipe.
pub(crate) enum RecipeRequest {
    /// A call of etcd's Lock or Election service, by its path in gRPC, with its message.
    Call(String, Vec<u8>),
    /// `/health` or `/version`, with an optional query.
    Probe(String),
}

impl Recipes {
    /// Whether a call is a recipe, by its path in gRPC.
    pub(crate) fn have(method: &str) -> bool {
        ["/v3lockpb.Lock/", "/v3electionpb.Election/"].iter().any(|it| method.starts_with(it))
    }

    /// Whether such a call is a stream of answers.
    pub(crate) fn is_server_streaming(method: &str) -> bool {
        method == OBSERVE
    }

    /// Begins a call.
    ///
    /// # Errors
    /// If too many calls wait already.
    pub(crate) fn begin(
        &mut self,
        caller: Caller,
        asked: RecipeRequest,
        credentials: Option<Credentials>,
    ) -> Result<()> {
        if self.running.len() >= CALLS_MAX {
            let text = format!("{CALLS_MAX} calls wait for locks and elections here already");
            return Err(Error::Unavailable(text));
        }
        self.last += 1;
        let member = OwnMember { calls: self.own.clone(), recipe: self.last, credentials };
        self.running.insert(self.last, (caller, Box::pin(run(member, asked))));
        self.step(self.last);
        Ok(())
    }

    /// Ends all calls of a session, or one of them.
    pub(crate) fn end(&mut self, session: u64, call: Option<u64>) {
        let is_its = |caller: &Caller| caller.0 == session && call.is_none_or(|id| id == caller.1);
        self.running.retain(|_, (caller, _)| !is_its(caller));
    }

    /// Continues the calls for which the member has answered. Returns the answers for callers.
    pub(crate) fn advance(&mut self) -> Vec<(Caller, Result<Vec<u8>>)> {
        while let Some(recipe) = self.own.woken() {
            self.step(recipe);
        }
        std::mem::take(&mut self.answers)
    }

    fn step(&mut self, recipe: u64) {
        let Some((caller, work)) = self.running.get_mut(&recipe) else { return };
        // The waker does nothing, because an answer of the member wakes the recipe by its number.
        let is_done = work.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        self.answers.extend(self.own.answers().into_iter().map(|answer| (*caller, answer)));
        if is_done {
            self.running.remove(&recipe);
        }
    }
}

async fn run(member: OwnMember, asked: RecipeRequest) {
    let result = match asked {
        RecipeRequest::Probe(path) => probe(&member, &path).await,
        RecipeRequest::Call(method, message) if method == OBSERVE => {
            observe(&member, &message).await.map(|never| match never {})
        }
        RecipeRequest::Call(method, message) => answer(&member, &method, &message).await,
    };
    member.answer(result);
}

async fn probe(member: &OwnMember, path: &str) -> Result<Vec<u8>> {
    match path.split_once('?').unwrap_or((path, "")) {
        ("/version", _) => Ok(health::version().into()),
        ("/health", query) => {
            health::health(member, query).await.map_err(Error::Unavailable)?;
            Ok(HEALTHY.into())
        }
        _ => Err(Error::Other(Code::NotFound, "Not Found".into())),
    }
}

async fn answer(member: &OwnMember, method: &str, message: &[u8]) -> Result<Vec<u8>> {
    Ok(match method {
        "/v3lockpb.Lock/Lock" => lock::lock(member, read(message)?).await?.encode_to_vec(),
        "/v3lockpb.Lock/Unlock" => lock::unlock(member, read(message)?).await?.encode_to_vec(),
        "/v3electionpb.Election/Campaign" => {
            election::campaign(member, read(message)?).await?.encode_to_vec()
        }
        "/v3electionpb.Election/Proclaim" => {
            election::proclaim(member, read(message)?).await?.encode_to_vec()
        }
        "/v3electionpb.Election/Leader" => {
            election::leader(member, read(message)?).await?.encode_to_vec()
        }
        "/v3electionpb.Election/Resign" => {
            election::resign(member, read(message)?).await?.encode_to_vec()
        }
        _ => return Err(Error::Unimplemented(format!("unknown method {method}"))),
    })
}

/// Returns the values that leaders proclaim, until there is an error.
async fn observe(member: &OwnMember, message: &[u8]) -> Result<Infallible> {
    let mut observer = Observer::new(member.clone(), read(message)?).await?;
    loop {
        let answer = observer.next().await?;
        member.answer(Ok(answer.encode_to_vec()));
    }
}

fn read<M: Message + Default>(message: &[u8]) -> Result<M> {
    M::decode(message)
        .map_err(|error| Error::Invalid(format!("the request cannot be read: {error}")))
}
