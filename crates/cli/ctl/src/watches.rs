//! Watches that share one stream. If the stream breaks, or its token has ended, they resume on a
//! new one. The crate `client` tracks where each has to resume.

use api::watch::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use api::{Code, Error};
use client::WatchAction;
use futures_util::future::pending;

use crate::host::{Cluster, Host, Stream};
use crate::methods;
use crate::shell::{ATTEMPT_TIMEOUT, Client, RETRY_DELAY, error_text};

/// The watch id in responses that belong to no single watch.
const NO_WATCH_ID: i64 = -1;
/// The logins in a row after which a refusal is final.
const LOGINS_MAX: usize = 3;

pub(crate) struct Watches<'c, H: Host> {
    client: &'c Client<'c, H>,
    stream: Option<<H::Cluster as Cluster>::Stream<methods::Watch>>,
    watches: client::Watches,
    /// What has to happen before a new stream is opened.
    recovery: Option<Recovery>,
    requires_leader: bool,
    /// Whether to warn if the new stream gets no answer.
    is_awaited: bool,
    /// The logins, and the refusals for lack of a leader, since a watch was last created.
    logins: usize,
    leaderless: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Recovery {
    Pause,
    Login,
}

impl<'c, H: Host> Watches<'c, H> {
    pub(crate) fn new(client: &'c Client<'c, H>) -> Self {
        Self {
            client,
            stream: Default::default(),
            watches: Default::default(),
            recovery: Default::default(),
            requires_leader: Default::default(),
            is_awaited: Default::default(),
            logins: Default::default(),
            leaderless: Default::default(),
        }
    }

    /// Makes the watches end if no endpoint has a leader, and warn if none answers.
    pub(crate) fn requiring_leader(self) -> Self {
        Self { requires_leader: true, ..self }
    }

    /// Starts a watch, and returns its id.
    pub(crate) fn start(&mut self, create: WatchCreateRequest) -> i64 {
        let id = self.watches.next_id();
        self.watches.start(id, create);
        self.create_pending();
        id.0
    }

    /// Asks for the progress of all watches, if there is a stream.
    pub(crate) fn request_progress(&mut self) {
        if let Some(stream) = &mut self.stream {
            stream.send(WatchRequest::Progress(WatchProgressRequest {}));
        }
    }

    fn create_pending(&mut self) {
        while self.recovery.is_none()
            && let Some(request) = self.watches.pop_create_request()
        {
            match &mut self.stream {
                Some(stream) => stream.send(request),
                None => {
                    self.stream = Some(self.client.cluster().open(request));
                    self.is_awaited = self.requires_leader;
                }
            }
        }
    }

    /// The next response: changes, progress, or the end of a watch. Cancel safe.
    pub(crate) async fn next(&mut self) -> WatchResponse {
        let client = self.client;
        loop {
            if let Some(recovery) = self.recovery {
                client.host.sleep(RETRY_DELAY).await;
                if recovery == Recovery::Login
                    && let Err(error) = client.repeat(ATTEMPT_TIMEOUT, || client.log_in()).await
                {
                    return self.fail(&error);
                }
                self.recovery = None;
                self.create_pending();
            }
            let Some(stream) = &mut self.stream else { return pending().await };
            let next = match self.is_awaited {
                true => client.with_timeout(ATTEMPT_TIMEOUT, stream.next()).await,
                false => Some(stream.next().await),
            };
            self.is_awaited = false;
            let Some(next) = next else {
                client.warn_of_outage(&client.why_unanswered());
                continue;
            };
            let response = match next {
                Some(Ok(response)) => self.handle_response(response),
                Some(Err(error)) => self.handle_error(&error),
                None => self.recover(Recovery::Pause),
            };
            if let Some(response) = response {
                return response;
            }
        }
    }

    /// Returns what a response has for the caller, if anything.
    fn handle_response(&mut self, response: WatchResponse) -> Option<WatchResponse> {
        match (response.created, response.canceled) {
            (true, true) if response.needs_login() && self.may_log_in() => {
                return self.recover(Recovery::Login);
            }
            (true, false) => (self.logins, self.leaderless) = (0, 0),
            (false, false) if response.watch_id == NO_WATCH_ID => return Some(response),
            _ => {}
        }
        let (WatchAction::Deliver(_, response) | WatchAction::Abort(_, response)) =
            self.watches.handle(response)
        else {
            return None;
        };
        match response.created {
            true => response.canceled.then(|| canceled(response.cancel_reason)),
            false => Some(response),
        }
    }

    fn handle_error(&mut self, error: &Error) -> Option<WatchResponse> {
        self.leaderless += usize::from(self.requires_leader && *error == Error::NoLeader);
        match error.code() {
            _ if self.leaderless >= self.client.endpoints().len() => Some(self.fail(error)),
            _ if Error::OF_LOGINS.contains(error) && self.may_log_in() => {
                self.recover(Recovery::Login)
            }
            Code::Unavailable | Code::Internal => self.recover(Recovery::Pause),
            _ => Some(self.fail(error)),
        }
    }

    fn may_log_in(&self) -> bool {
        self.client.can_log_in() && self.logins < LOGINS_MAX
    }

    /// Gives up the stream, so that the watches resume on a new one. The caller hears nothing.
    fn recover(&mut self, recovery: Recovery) -> Option<WatchResponse> {
        self.logins += usize::from(recovery == Recovery::Login);
        (self.stream, self.recovery) = (None, Some(recovery));
        self.watches.session_lost();
        None
    }

    /// Ends all watches.
    fn fail(&mut self, error: &Error) -> WatchResponse {
        (self.stream, self.recovery, self.logins, self.leaderless) = <_>::default();
        self.watches.clear();
        canceled(error_text(error))
    }
}

impl<H: Host> recipes::Events for Watches<'_, H> {
    async fn next(&mut self) -> api::Result<WatchResponse> {
        Ok(Self::next(self).await)
    }
}

fn canceled(cancel_reason: String) -> WatchResponse {
    WatchResponse { watch_id: NO_WATCH_ID, canceled: true, cancel_reason, ..<_>::default() }
}
