//! One fault as a state machine, which gives its host one order after the other. The steps are
//! written as a future that waits for nothing but the outcomes of its orders.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use api::session::{Request, Response};

use crate::error::Result;
use crate::{Error, Fault, Faults, Time, User, View, WatchStep, member_name};

/// The start of a cluster, or one of its faults. A cluster has one run at a time.
pub struct Run {
    steps: Pin<Box<dyn Future<Output = Result<Vec<String>>>>>,
    exchange: Shared,
}

/// What a [`Run`] needs next.
#[derive(Debug)]
pub enum Step {
    /// The host carries this out, and then takes the next step.
    Order(Order),
    /// The fault has taken effect. It has hit the members with these names; `client` gives
    /// endpoints instead.
    End(Result<Vec<String>>),
}

/// A task for the host. Members are given by their indexes.
#[derive(Debug)]
pub enum Order {
    /// Starts these members, which are down, with what they have synced, and links them.
    Start(Vec<usize>),
    /// Lets clients connect to a member that was started.
    Open(usize),
    /// Ends a member, which may be down already. It loses what it has not synced.
    Crash(usize),
    /// Pauses a member that is awake.
    Freeze(usize),
    /// Lets a frozen member go on.
    Thaw(usize),
    /// Closes the connections of the clients of a member that is not down.
    DropConnections(usize),
    /// The [`Network`](crate::Network) has changed.
    Links,
    /// Makes a call with the member's own credentials. The [answer](Outcome::Answer) is the first
    /// error, or else any response.
    Call {
        /// The members that get the call, all at once.
        members: Vec<usize>,
        /// The call.
        request: Request,
        /// The time after which the answer is a timeout.
        within_ms: Option<u64>,
    },
    /// Gives the node of a member the messages of [`step_watches`](crate::Filter::step_watches).
    Watches(usize, WatchStep),
    /// Waits for these milliseconds.
    Sleep(u64),
    /// Waits until a [`View`] has changed. The host may end the wait earlier.
    Pause {
        /// The latest end of the wait.
        until: Time,
    },
    /// Copies the files of all members. None of them is awake.
    Save,
    /// Gives all members the files of the last [`Save`](Self::Save). They are down.
    Restore,
    /// Returns the endpoints of the client with this name, as [words](Outcome::Words).
    Endpoints(String),
    /// Lets nothing pass to or from a client, and returns one [word](Outcome::Words) for it.
    CutClient {
        /// A name that has got its endpoints; `None` for any connected client.
        name: Option<String>,
        /// A number that chooses among the connected clients.
        turn: usize,
    },
    /// Undoes all [`CutClient`](Self::CutClient).
    HealClients,
}

/// The result of an [`Order`].
#[derive(Debug, Default)]
pub enum Outcome {
    /// The order is carried out, or there was none yet.
    #[default]
    Done,
    /// The order has failed for this reason.
    Failed(String),
    /// The texts that the order returns.
    Words(Vec<String>),
    /// The answer to a call.
    Answer(api::Result<Response>),
}

/// The cluster, as the steps of a run see it. Its time and views change only during an order.
pub(crate) struct Cluster {
    pub(crate) faults: Faults,
    pub(crate) now: Time,
    pub(crate) views: Vec<View>,
    /// Why a member has stopped by itself during this run.
    pub(crate) stopped: Vec<(usize, String)>,
    exchange: Shared,
}

/// What the host and the steps tell each other.
#[derive(Default)]
struct Exchange {
    order: Option<Order>,
    news: Option<(Time, Vec<View>, Outcome)>,
    compacted: Option<i64>,
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Exchange>>);

impl Run {
    /// Starts all members, waits until each can serve writes, and adds these users.
    #[must_use]
    pub fn start(faults: &Faults, users: Vec<User>) -> Self {
        Self::new(faults, async move |cluster| cluster.start(&users).await.map(|()| Vec::new()))
    }

    /// Causes a fault, and waits until it has taken effect.
    #[must_use]
    pub fn fault(faults: &Faults, fault: Fault) -> Self {
        Self::new(faults, async move |cluster| cluster.inject(&fault).await)
    }

    /// Takes the next step, given the view of each member and the outcome of the last order.
    ///
    /// # Panics
    /// Panics after the [end](Step::End).
    pub fn step(&mut self, now: Time, views: Vec<View>, outcome: Outcome) -> Step {
        self.exchange.lock().news = Some((now, views, outcome));
        match self.steps.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Step::End(result),
            Poll::Pending => {
                Step::Order(self.exchange.lock().order.take().expect("steps wait only for orders"))
            }
        }
    }

    /// The revision at which the fault `compact` has compacted the history.
    #[must_use]
    pub fn compacted(&self) -> Option<i64> {
        self.exchange.lock().compacted
    }

    pub(crate) fn new(
        faults: &Faults,
        steps: impl AsyncFnOnce(&mut Cluster) -> Result<Vec<String>> + 'static,
    ) -> Self {
        let (exchange, (now, views, stopped)) = (Shared::default(), <_>::default());
        let mut cluster =
            Cluster { faults: faults.clone(), now, views, stopped, exchange: exchange.clone() };
        let steps = Box::pin(async move {
            cluster.next_outcome().await;
            steps(&mut cluster).await
        });
        Self { steps, exchange }
    }
}

impl Cluster {
    /// Gives an order, and returns its words.
    pub(crate) async fn order(&mut self, order: Order) -> Result<Vec<String>> {
        match self.outcome_of(order).await {
            Outcome::Failed(reason) => Err(Error::Host(reason)),
            Outcome::Words(words) => Ok(words),
            Outcome::Done | Outcome::Answer(_) => Ok(Vec::new()),
        }
    }

    /// Makes a call at a member, with the rights of root.
    pub(crate) async fn call<A: TryFrom<Response>>(
        &mut self,
        index: usize,
        request: impl Into<Request>,
    ) -> Result<A> {
        let request = request.into();
        let call = request.name();
        let order = Order::Call { members: vec![index], request, within_ms: None };
        let answer = match self.outcome_of(order).await {
            Outcome::Answer(answer) => answer,
            Outcome::Failed(reason) => return Err(Error::Host(reason)),
            Outcome::Done | Outcome::Words(_) => Ok(Response::Nothing),
        };
        let answer =
            answer.map_err(|reason| Error::Call { call, member: member_name(index), reason })?;
        answer.try_into().map_err(|_| Error::Host(format!("{call} has got another call's answer")))
    }

    pub(crate) async fn outcome_of(&mut self, order: Order) -> Outcome {
        self.exchange.lock().order = Some(order);
        self.next_outcome().await
    }

    pub(crate) fn record_compaction(&self, revision: i64) {
        self.exchange.lock().compacted = Some(revision);
    }

    /// Waits for the host's next step.
    async fn next_outcome(&mut self) -> Outcome {
        let take = |_: &mut Context<'_>| {
            self.exchange.lock().news.take().map_or(Poll::Pending, Poll::Ready)
        };
        let (now, views, outcome) = std::future::poll_fn(take).await;
        (self.now, self.views) = (now, views);
        for (index, view) in self.views.iter_mut().enumerate() {
            if let View::Stopped(why) = view {
                self.faults.lock().timeline.fault(now, why.clone());
                self.stopped.push((index, std::mem::take(why)));
                *view = View::Down;
            } else if let View::Removed = view {
                let state = &mut *self.faults.lock();
                if !std::mem::replace(&mut state.participants.members[index].is_removed, true) {
                    state.timeline.fault(now, format!("{} was removed", member_name(index)));
                }
                *view = View::Down;
            }
        }
        outcome
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Exchange> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
