//! The open watches of one member, which the fault `compact` lets fall behind.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::session::{ClientMessage, Hold, WatchCall};
use api::watch::{WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse};

use crate::accesses::Keys;

/// The steps by which the watches of a member fall behind a compaction.
#[derive(Clone, Copy, Debug)]
pub enum WatchStep {
    /// The open watches get no more events.
    Hold,
    /// The held watches end, because history is compacted at this revision. With `None` the
    /// compaction has failed, and they go on.
    Release(Option<i64>),
}

#[derive(Default)]
pub(crate) struct Watches {
    /// By their session: the watches whose creation is not answered yet, in order.
    requested: BTreeMap<u64, VecDeque<Watch>>,
    /// By their session and their id.
    open: BTreeMap<(u64, i64), Watch>,
    held_sessions: BTreeSet<u64>,
}

#[derive(Default)]
struct Watch {
    keys: Keys,
    start_revision: i64,
    state: State,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Live,
    Held,
    /// The node was asked to cancel the watch. Its client is told of this compaction instead.
    Compacted(i64),
}

impl Watches {
    pub(crate) fn record_request(&mut self, session: u64, create: &WatchCreateRequest) -> Keys {
        let (keys, start_revision) =
            (Keys::new(&create.key, &create.range_end), create.start_revision);
        let watch = Watch { keys: keys.clone(), start_revision, state: State::Live };
        self.requested.entry(session).or_default().push_back(watch);
        keys
    }

    /// Passes a response on its way to a client. Returns the keys of a watch that it ends.
    pub(crate) fn answer(&mut self, session: u64, response: &mut WatchResponse) -> Option<Keys> {
        let watch_id = response.watch_id;
        let watch = match response.created {
            true => self.requested.get_mut(&session)?.pop_front()?,
            false if response.canceled => self.open.remove(&(session, watch_id))?,
            false => return None,
        };
        if !response.canceled {
            self.open.insert((session, watch_id), watch);
            return None;
        }
        if let State::Compacted(compact_revision) = watch.state {
            // As in etcd, this response has no revision in its header.
            let header = api::kv::ResponseHeader { revision: 0, ..response.header };
            let canceled = true;
            *response =
                WatchResponse { header, watch_id, canceled, compact_revision, ..<_>::default() };
        }
        Some(watch.keys)
    }

    /// The messages that make the node take this step, each with its session.
    pub(crate) fn step(&mut self, step: WatchStep) -> Vec<(u64, ClientMessage)> {
        let hold = |is_held| move |session| (session, ClientMessage::Hold(Hold { is_held }));
        let WatchStep::Release(compacted) = step else {
            self.open.values_mut().for_each(|watch| watch.state = State::Held);
            self.held_sessions = self.open.keys().map(|(session, _)| *session).collect();
            return self.held_sessions.iter().copied().map(hold(true)).collect();
        };
        let mut messages = Vec::new();
        for (&(session, watch_id), watch) in &mut self.open {
            if watch.state == State::Held {
                // A watch from a later revision has missed nothing.
                let missed = compacted.filter(|revision| watch.start_revision < *revision);
                watch.state = missed.map_or(State::Live, State::Compacted);
                let cancel = WatchCall::from(WatchRequest::Cancel(WatchCancelRequest { watch_id }));
                messages.extend(missed.map(|_| (session, ClientMessage::Watch(cancel))));
            }
        }
        messages.extend(std::mem::take(&mut self.held_sessions).into_iter().map(hold(false)));
        messages
    }

    pub(crate) fn forget(&mut self, session: u64) {
        self.open.extract_if((session, i64::MIN)..=(session, i64::MAX), |_, _| true).count();
        self.requested.remove(&session);
        self.held_sessions.remove(&session);
    }
}
