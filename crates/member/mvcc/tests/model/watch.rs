//! Compares watches with the model's history: each event comes once, in order, in whole revisions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::Bytes;
use api::kv::{DeleteRangeRequest, PutRequest, TxnRequest};
use api::limits::TXN_OPS;
use api::watch::{
    Event, EventType, FilterType, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest,
    WatchRequest, WatchResponse,
};
use mvcc::model::Model;
use mvcc::testing::MemWorker;
use mvcc::{Store, Watchers, check};
use proptest::prelude::*;

use crate::requests;
use crate::store::{BaseOp, base_op};

type Checked = Result<(), TestCaseError>;

#[derive(Clone, Debug)]
enum Action {
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    /// Compacts to this distance below the newest revision.
    Compact(i64),
    /// Starts a watch at this distance from the newest revision; `None` for new events only.
    Create(u64, WatchCreateRequest, Option<i64>),
    Cancel(u64, i64),
    Progress(u64),
    Hold(u64, bool),
    End(u64),
    Changed,
    Step,
    BaseOp(BaseOp),
}

fn session() -> impl Strategy<Value = u64> {
    1..4_u64
}

fn create() -> impl Strategy<Value = WatchCreateRequest> {
    (requests::key(), requests::range_end(), any::<(bool, bool, bool)>(), 0..3_i64).prop_map(
        |(key, range_end, flags, watch_id)| WatchCreateRequest {
            key,
            range_end,
            filters: [(flags.1, FilterType::NoPut), (flags.2, FilterType::NoDelete)]
                .into_iter()
                .filter(|(set, _)| flags.0 && *set)
                .map(|(_, filter)| filter.into())
                .collect(),
            prev_kv: flags.1,
            watch_id,
            ..WatchCreateRequest::default()
        },
    )
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        8 => requests::put().prop_map(Action::Put),
        4 => requests::delete_range().prop_map(Action::DeleteRange),
        4 => requests::txn().prop_map(Action::Txn),
        1 => (0..8_i64).prop_map(Action::Compact),
        6 => (session(), create(), prop::option::of(-12..4_i64))
            .prop_map(|(session, create, start)| Action::Create(session, create, start)),
        1 => (session(), 0..4_i64).prop_map(|(session, id)| Action::Cancel(session, id)),
        2 => session().prop_map(Action::Progress),
        2 => (session(), any::<bool>()).prop_map(|(session, held)| Action::Hold(session, held)),
        1 => session().prop_map(Action::End),
        4 => Just(Action::Changed),
        6 => Just(Action::Step),
        6 => base_op().prop_map(Action::BaseOp),
    ]
}

/// One of 20 keys, whose prefixes have one, four or all of them.
fn prefixed_key() -> impl Strategy<Value = String> {
    (0..5, 0..4).prop_map(|(prefix, key)| format!("p{prefix}{key}"))
}

/// Many watches of narrow and wide prefixes that fall behind: by bursts of writes, by deletions of
/// many keys, by resuming together, and in held sessions.
fn crowded_actions() -> impl Strategy<Value = Vec<Action>> {
    let prefix = || (prefixed_key(), 1..4_usize).prop_map(|(key, len)| key[..len].to_owned());
    let range =
        move || prefix().prop_map(|key| (api::prefix_end(key.as_bytes()), Bytes::from(key)));
    let put = prefixed_key().prop_map(|key| PutRequest { key: key.into(), ..<_>::default() });
    let watch = (session(), range(), any::<bool>(), prop::option::of(-40..2_i64)).prop_map(
        |(session, (range_end, key), prev_kv, start)| {
            let create = WatchCreateRequest { key, range_end, prev_kv, ..<_>::default() };
            Action::Create(session, create, start)
        },
    );
    let delete = range().prop_map(|(range_end, key)| {
        vec![Action::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })]
    });
    let purge = (0..30_i64).prop_map(|distance| {
        let jobs = [BaseOp::Freeze, BaseOp::Flush(usize::MAX), BaseOp::Purge(usize::MAX)];
        [Action::Compact(distance)].into_iter().chain(jobs.map(Action::BaseOp)).collect()
    });
    let burst = prop_oneof![
        3 => prop::collection::vec(put.prop_map(Action::Put), 1..20),
        2 => prop::collection::vec(watch, 1..10),
        1 => delete,
        1 => purge,
        4 => prop::collection::vec(Just(Action::Step), 1..12),
        5 => prop::collection::vec(action(), 1..4),
    ];
    prop::collection::vec(burst, 1..30).prop_map(|bursts| bursts.concat())
}

/// A watch from the view of its client.
#[derive(Clone, Debug)]
struct ClientWatch {
    request: WatchCreateRequest,
    start: i64,
    events: Vec<Event>,
}

/// The clients of all sessions.
#[derive(Default)]
struct Clients {
    /// Watches that were requested and not created yet, with their first revision, by session.
    requested: BTreeMap<u64, VecDeque<(WatchCreateRequest, i64)>>,
    watches: BTreeMap<(u64, i64), ClientWatch>,
    /// The number of progress reports for a whole session.
    progress: usize,
    /// Watches that a compaction has cancelled, each with the reported compact revision.
    compacted: Vec<(ClientWatch, i64)>,
}

impl ClientWatch {
    /// The events that the watch must send, from its start to the newest revision.
    fn expected(&self, model: &Model) -> Vec<Event> {
        let WatchCreateRequest { key, range_end, .. } = &self.request;
        let key = if key.is_empty() { &Bytes::from_static(b"\0") } else { key };
        let wanted = |event: &&Event| {
            !self.request.has_filter(match event.kind() {
                EventType::Put => FilterType::NoPut,
                EventType::Delete => FilterType::NoDelete,
            })
        };
        let events = model.events(key, range_end, self.start, model.revision());
        events.into_iter().filter(wanted).cloned().collect()
    }

    fn receive(&mut self, model: &Model, events: Vec<Event>) -> Checked {
        let expected = self.expected(model);
        let received = self.events.len();
        let unreceived = &expected[received..];
        prop_assert!(events.len() <= unreceived.len(), "more events than there were: {:?}", events);
        for (event, expected) in events.iter().zip(unreceived) {
            prop_assert_eq!(event.kind, expected.kind);
            prop_assert_eq!(&event.kv, &expected.kv);
            self.check_prev(model, event)?;
        }
        // The next expected event must have a later revision, or this answer has split one.
        if let (Some(last), Some(next)) = (events.last(), unreceived.get(events.len())) {
            prop_assert!(next.kv.mod_revision > last.kv.mod_revision, "a revision was split");
        }
        self.events.extend(events);
        Ok(())
    }

    fn check_prev(&self, model: &Model, event: &Event) -> Checked {
        let before = event.kv.mod_revision - 1;
        let created = event.kv.create_revision == event.kv.mod_revision;
        let expected_prev = model.state(&event.kv.key, &[], before).pop().filter(|_| !created);
        match &event.prev_kv {
            Some(prev) => {
                prop_assert!(self.request.prev_kv);
                prop_assert_eq!(Some(prev), expected_prev.as_ref());
            }
            None => prop_assert!(
                !self.request.prev_kv || expected_prev.is_none() || before < model.compacted,
                "prev_kv is missing in {:?}",
                event
            ),
        }
        Ok(())
    }
}

impl Clients {
    fn receive(&mut self, model: &Model, session: u64, response: WatchResponse) -> Checked {
        let id = response.watch_id;
        let revision = response.header.revision;
        if response.created {
            let requested = self.requested.get_mut(&session).and_then(VecDeque::pop_front);
            let Some((request, start)) = requested else {
                return Err(TestCaseError::fail("created without a request"));
            };
            if response.canceled {
                prop_assert_eq!(id, -1);
                return Ok(());
            }
            prop_assert!(request.watch_id == 0 || request.watch_id == id);
            let client_watch = ClientWatch { request, start, events: vec![] };
            prop_assert!(
                self.watches.insert((session, id), client_watch).is_none(),
                "duplicate id"
            );
        } else if response.canceled {
            let ended = self.watches.remove(&(session, id)).expect("the cancelled watch exists");
            if response.compact_revision != 0 {
                prop_assert_eq!(revision, 0);
                prop_assert!(ended.start < response.compact_revision);
                self.compacted.push((ended, response.compact_revision));
            }
        } else if id == -1 {
            self.progress += 1;
            for ((_, _), client_watch) in self.watches.range((session, 0)..=(session, i64::MAX)) {
                let expected = client_watch.expected(model);
                let upto = expected.iter().filter(|e| e.kv.mod_revision <= revision).count();
                prop_assert!(client_watch.events.len() >= upto, "progress overtook events");
                prop_assert!(
                    client_watch.request.start_revision <= revision,
                    "progress was reported below the start revision"
                );
            }
        } else {
            prop_assert!(!response.events.is_empty(), "an empty response");
            let last = response.events.last().map_or(0, |event| event.kv.mod_revision);
            prop_assert!(revision >= last);
            let client_watch = self.watches.get_mut(&(session, id));
            client_watch.expect("the watch exists").receive(model, response.events)?;
        }
        Ok(())
    }
}

/// The store, its watches, the model and the clients.
struct World {
    store: Store,
    worker: MemWorker,
    watchers: Watchers,
    model: Model,
    clients: Clients,
}

impl World {
    fn new(events: usize, rows: usize) -> Self {
        let store = Store::new();
        let watchers = Watchers::with_step_limits(&store, events, rows);
        let worker = MemWorker::default();
        let model = Model::default();
        let clients = Clients::default();
        Self { store, worker, watchers, model, clients }
    }

    fn step(&mut self) -> Result<bool, TestCaseError> {
        let step = self.watchers.step(&self.store).unwrap();
        for (session, response) in step.messages {
            self.clients.receive(&self.model, session, response)?;
        }
        Ok(step.more)
    }

    fn drain(&mut self) -> Checked {
        // The history is short, so needing more steps than this means that the watches are stuck.
        for _ in 0..50_000 {
            if !self.step()? {
                return Ok(());
            }
        }
        Err(TestCaseError::fail("the watches never catch up"))
    }

    fn write(&mut self, action: &Action) {
        match action {
            Action::Put(put) => {
                let _ = (self.store.put(put), self.model.put(put));
            }
            Action::DeleteRange(delete) => {
                let _ = (self.store.delete_range(delete), self.model.delete_range(delete));
            }
            Action::Txn(txn) if check::txn(txn, TXN_OPS).is_ok() => self.txn(txn),
            Action::Compact(distance) => {
                let revision = self.model.revision() - distance;
                let _ = (self.store.compact(revision), self.model.compact(revision));
            }
            _ => {}
        }
    }

    fn txn(&mut self, txn: &TxnRequest) {
        let before = self.model.clone();
        let _ = self.model.txn(txn);
        // Undo transactions that slip through etcd's checks: sibling transactions that put and
        // delete one key, or `ignore_value` on a key that the transaction has deleted.
        let events = self.model.events(&[], &[0], before.revision() + 1, i64::MAX);
        let keys: BTreeSet<_> = events.iter().map(|event| &event.kv.key).collect();
        if keys.len() < events.len() || self.store.txn(txn).is_err() {
            self.model = before;
        }
    }

    fn create(&mut self, session: u64, request: &WatchCreateRequest, start: Option<i64>) {
        let now = self.model.revision();
        let start_revision = start.map_or(0, |start| (now + start).max(1));
        let request = WatchCreateRequest { start_revision, ..request.clone() };
        let first = if start_revision == 0 { now + 1 } else { start_revision };
        self.send_request(session, WatchRequest::Create(request.clone()));
        self.clients.requested.entry(session).or_default().push_back((request, first));
    }

    fn send_request(&mut self, session: u64, request: WatchRequest) {
        self.watchers.request(&self.store, session, &request).unwrap();
    }

    fn apply(&mut self, action: &Action) -> Checked {
        match action {
            Action::Create(session, request, start) => self.create(*session, request, *start),
            Action::Cancel(session, id) => {
                self.send_request(*session, WatchCancelRequest { watch_id: *id }.into());
            }
            Action::Progress(session) => {
                self.send_request(*session, WatchProgressRequest {}.into());
            }
            Action::Hold(session, held) => self.watchers.hold(*session, *held),
            Action::End(session) => {
                self.watchers.end(*session);
                self.clients.requested.remove(session);
                self.clients.watches.retain(|(owner, _), _| owner != session);
            }
            Action::Changed => drop(self.watchers.changed(&self.store).unwrap()),
            Action::BaseOp(base_op) => base_op.apply(&mut self.worker, &mut self.store),
            Action::Step => drop(self.step()?),
            write => self.write(write),
        }
        Ok(())
    }

    /// Whether the action asks for progress, and must get an answer if no watch is behind.
    fn progress_is_due(&self, action: &Action) -> bool {
        let Action::Progress(session) = action else { return false };
        let mut watches = self.clients.watches.range((*session, 0)..=(*session, i64::MAX));
        watches.clone().next().is_some()
            && watches.all(|(_, client_watch)| {
                client_watch.request.start_revision <= self.model.revision()
            })
    }

    /// Lets all watches read to the end, and checks that no event is missing.
    fn finish(mut self) -> Checked {
        for session in 1..4 {
            self.watchers.hold(session, false);
        }
        self.drain()?;
        prop_assert_eq!(self.watchers.len(), self.clients.watches.len());
        for (key, client_watch) in &self.clients.watches {
            let expected = client_watch.expected(&self.model);
            prop_assert_eq!(client_watch.events.len(), expected.len(), "{:?} lost events", key);
        }
        Ok(())
    }
}

proptest! {
    #[test]
    fn watches_see_each_event_once_in_order(
        actions in prop::collection::vec(action(), 1..80),
        events in 1..5_usize,
        rows in 1..20_usize,
    ) {
        let mut world = World::new(events, rows);
        for action in &actions {
            world.apply(action)?;
        }
        world.finish()?;
    }

    #[test]
    fn many_prefix_watches_that_fall_behind_see_each_event_once_in_order(
        actions in crowded_actions(),
        events in 1..30_usize,
        rows in 1..30_usize,
    ) {
        let mut world = World::new(events, rows);
        for action in &actions {
            world.apply(action)?;
        }
        world.finish()?;
    }

    /// A compaction cancels only watches that start too early, never one that keeps up. A session
    /// gets a progress report when it asks for one.
    #[test]
    fn compaction_cancels_no_watch_that_keeps_up(
        actions in prop::collection::vec(action(), 1..80),
        events in 1..5_usize,
        rows in 1..20_usize,
    ) {
        let mut world = World::new(events, rows);
        for action in actions.iter().filter(|action| !matches!(action, Action::Hold(..))) {
            let compacted = world.model.compacted;
            let canceled = world.clients.compacted.len();
            let due = world.progress_is_due(action);
            let received = world.clients.progress;
            world.apply(action)?;
            world.drain()?;
            prop_assert_eq!(world.clients.progress - received, usize::from(due));
            let too_low = matches!(action, Action::Create(..))
                && world.clients.compacted.iter().all(|(_, at)| *at <= compacted);
            prop_assert!(world.clients.compacted.len() == canceled || too_low);
        }
        world.finish()?;
    }
}
