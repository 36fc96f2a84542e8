//! Finds deleted keys, by a watch that replays the deletions in the history.

use std::cell::RefCell;
use std::rc::Rc;

use api::Error;
use api::session::WatchCall;
use api::watch::{
    FilterType, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use client::StreamId;
use leptos::prelude::*;

use crate::browser::time;
use crate::keys::rules::deletions::Deletions;
use crate::keys::rules::scope::Scope;
use crate::keys::state::list::{DEBOUNCE, Keys, describe_error};
use crate::page::rules::outcome;
use crate::page::state::connection::Connection;
use crate::reactive::{effect, follow};
use crate::shared::rules::progress::Progress;

/// How often the member is asked whether the watch has caught up.
const POLL_INTERVAL_MS: u32 = 50;

/// The deleted keys with the list's prefix. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct DeletedKeys {
    /// Whether they are shown in place of the list.
    pub(crate) is_shown: RwSignal<bool>,
    pub(crate) found: RwSignal<Deletions>,
    pub(crate) progress: RwSignal<Progress>,
}

impl DeletedKeys {
    /// Searches whenever they are shown, the prefix changes, or the user has deleted a key, which
    /// changes `deletions`.
    pub(crate) fn new(keys: Keys, deletions: RwSignal<u32>) -> Self {
        let (is_shown, found, progress) = <_>::default();
        let (deleted, searches) = (Self { is_shown, found, progress }, StoredValue::new(0_u64));
        // A rollback keeps the cluster's id.
        keys.connection.on_replaced(move || deleted.is_shown.notify());
        effect(move || {
            follow(keys.connection.cluster);
            keys.prefix.track();
            deleted.is_shown.track();
            deleted.found.set(Deletions::default());
        });
        effect(move || {
            deletions.track();
            follow(keys.connection.cluster);
            keys.connection.login.track_access();
            searches.update_value(|searches| *searches += 1);
            let (prefix, number) = (keys.prefix.get(), searches.get_value());
            if !deleted.is_shown.get() {
                return;
            }
            deleted.progress.set(Progress::Busy("Reading the history…".into()));
            keys.connection.spawn(async move {
                let is_wanted = || searches.get_value() == number;
                time::sleep(DEBOUNCE.as_millis() as u32).await;
                let create = Scope { prefix, ..Scope::default() }.watch(0);
                match read(keys.connection, create, is_wanted).await {
                    _ if !is_wanted() => {}
                    Ok(found) => {
                        deleted.found.set(found);
                        deleted.progress.set(Progress::Idle);
                    }
                    Err(error) => {
                        if keys.connection.login.is_refusal(&error) {
                            deleted.found.set(Deletions::default());
                        }
                        let why = format!("The history cannot be read: {}", describe_error(&error));
                        deleted.progress.set(Progress::Failed(why));
                    }
                }
            });
        });
        deleted
    }
}

/// Reads the deletions of the keys of `create` from its start revision on, while they are wanted.
pub(crate) async fn read(
    connection: Connection,
    create: WatchCreateRequest,
    is_wanted: impl Fn() -> bool,
) -> Result<Deletions, Error> {
    let create = WatchCreateRequest { filters: vec![FilterType::NoPut as i32], ..create };
    let mut found = Deletions::default();
    let mut replay = Replay::open(connection, &create, create.start_revision.max(1))?;
    while is_wanted() {
        time::sleep(POLL_INTERVAL_MS).await;
        for response in replay.responses.take() {
            let response = response?;
            found.revision = found.revision.max(response.header.revision);
            if response.compact_revision > 0 {
                let compact_revision = response.compact_revision;
                let revision = found.revision;
                found = Deletions::default();
                (found.compact_revision, found.revision) = (compact_revision, revision);
                if compact_revision >= revision {
                    return Ok(found);
                }
                replay = Replay::open(connection, &create, compact_revision + 1)?;
                break;
            } else if response.canceled {
                let error = outcome::cancel_error(&response);
                connection.check_login(&error);
                return Err(error);
            } else if response.events.is_empty() && !response.created {
                return Ok(found);
            }
            found.add(response.events);
        }
        // A member answers this only once the watch has caught up.
        replay.send(WatchRequest::Progress(WatchProgressRequest {}));
    }
    Err(Error::Canceled)
}

/// A watch on a stream of its own, which is closed when this is dropped.
struct Replay {
    connection: Connection,
    stream: StreamId,
    responses: Rc<RefCell<Vec<Result<WatchResponse, Error>>>>,
}

impl Replay {
    fn open(
        connection: Connection,
        create: &WatchCreateRequest,
        start_revision: i64,
    ) -> Result<Self, Error> {
        let responses = Rc::new(RefCell::new(Vec::new()));
        let received = responses.clone();
        let stream = connection.open_stream(move |response| received.borrow_mut().push(response));
        let replay = Self { connection, stream: stream.ok_or(Error::Canceled)?, responses };
        replay.send(WatchRequest::Create(WatchCreateRequest { start_revision, ..create.clone() }));
        Ok(replay)
    }

    fn send(&self, request: WatchRequest) {
        let call = WatchCall { request, credentials: self.connection.credentials() };
        self.connection.send_on_stream(self.stream, call);
    }
}

impl Drop for Replay {
    fn drop(&mut self) {
        self.connection.close_stream(self.stream);
    }
}
