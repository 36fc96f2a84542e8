//! A watch sees every event of its keys once, in order and in whole revisions, whatever fails.
//!
//! The model has a history of revisions, and members that have applied different parts of it. A
//! member sends answers of any size and in any fragments, and can fail at any time. Messages that
//! are in flight are then lost.

use std::collections::{BTreeMap, VecDeque};

use api::error::Error;
use api::kv::{KeyValue, ResponseHeader};
use api::session::{ClientMessage, End, ServerMessage, WatchCall};
use api::watch::{Event, EventType, WatchCreateRequest, WatchRequest, WatchResponse};
use api::{Bytes, Message};
use client::{Client, Input, Output, WatchId};
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Step {
    /// Adds a revision with this number of events.
    Write(usize),
    /// Starts a watch at this revision; 0 starts it at the next change.
    Watch(i64),
    /// Ends one of the watches.
    Unwatch(usize),
    /// The member of the session applies more revisions.
    CatchUp(usize),
    /// The member sends an answer with this number of events to one of its watches.
    Serve {
        watch: usize,
        events: usize,
    },
    /// Delivers this many of the answers in flight.
    Deliver(usize),
    /// The member fails. The next one is behind by this number of revisions.
    Lose {
        behind: usize,
    },
    /// The link is lost.
    Down,
    Up,
    /// Time passes.
    AdvanceTime(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1_usize..4).prop_map(Step::Write),
        1 => (0_i64..8).prop_map(Step::Watch),
        1 => (0_usize..4).prop_map(Step::Unwatch),
        3 => (1_usize..4).prop_map(Step::CatchUp),
        6 => (0_usize..4, 0_usize..5).prop_map(|(watch, events)| Step::Serve { watch, events }),
        5 => (1_usize..4).prop_map(Step::Deliver),
        2 => (0_usize..5).prop_map(|behind| Step::Lose { behind }),
        1 => Just(Step::Down),
        2 => Just(Step::Up),
        1 => (1_u64..2000).prop_map(Step::AdvanceTime),
    ]
}

/// The state of one watch at a member.
struct ServerWatch {
    /// The next event to send, as an index into the history.
    next: usize,
    /// The history index just past the revision that is being sent in fragments.
    revision_end: usize,
}

/// The member behind the session.
struct Member {
    session: u64,
    applied: i64,
    watches: BTreeMap<i64, ServerWatch>,
    in_flight: VecDeque<WatchResponse>,
}

#[derive(Default)]
struct World {
    now: u64,
    up: bool,
    client: Client,
    history: Vec<Event>,
    /// The number of revisions by which the member of the next session lags.
    behind: usize,
    member: Option<Member>,
    /// For each watch, its first revision (once known) and the events received.
    seen: BTreeMap<WatchId, (Option<i64>, Vec<Event>)>,
    start_revisions: BTreeMap<WatchId, i64>,
    ended: Vec<WatchId>,
}

impl World {
    fn revision(&self) -> i64 {
        self.history.last().map_or(1, |event| event.kv.mod_revision)
    }

    fn apply(&mut self, step: &Step) {
        match *step {
            Step::Write(events) => self.write(events),
            Step::Watch(start_revision) => {
                let create = WatchCreateRequest { start_revision, ..Default::default() };
                let watch = self.client.watch(self.now, create);
                self.start_revisions.insert(watch, start_revision);
                let first = (start_revision > 0).then_some(start_revision);
                self.seen.insert(watch, (first, Vec::new()));
            }
            Step::Unwatch(nth) => {
                if let Some(watch) = self.seen.keys().nth(nth).copied() {
                    self.client.unwatch(watch);
                    self.ended.push(watch);
                }
            }
            Step::CatchUp(revisions) => {
                let newest = self.revision();
                if let Some(member) = &mut self.member {
                    member.applied = newest.min(member.applied + revisions as i64);
                }
            }
            Step::Serve { watch, events } => self.serve(watch, events),
            Step::Deliver(answers) => self.deliver(answers),
            Step::Lose { behind } => self.lose(behind),
            Step::Down => {
                self.up = false;
                self.member = None;
                self.client.handle(self.now, Input::Down { reason: "gone" });
            }
            Step::Up => {
                self.up = true;
                self.member = None;
                self.client.handle(self.now, Input::Up);
            }
            Step::AdvanceTime(ms) => {
                self.now += ms;
                self.client.handle(self.now, Input::Wake);
            }
        }
        self.drain();
    }

    fn write(&mut self, events: usize) {
        let mod_revision = self.revision() + 1;
        for n in 0..events {
            let key = Bytes::from(n.to_string());
            let kv = KeyValue { key, mod_revision, ..KeyValue::default() };
            self.history.push(Event { kind: EventType::Put.into(), kv, prev_kv: None });
        }
    }

    fn serve(&mut self, nth: usize, events: usize) {
        let Some(member) = &mut self.member else { return };
        let Some((id, served)) = member.watches.iter_mut().nth(nth) else { return };
        let end_of_revision = |n: usize| {
            let last = self.history[n - 1].kv.mod_revision;
            n + self.history[n..].iter().take_while(|e| e.kv.mod_revision == last).count()
        };
        let applied = member.applied;
        let available = self.history.partition_point(|event| event.kv.mod_revision <= applied);
        let to = available.min(served.next + events);
        let header = ResponseHeader { revision: applied, ..ResponseHeader::default() };
        let mut response = WatchResponse { header, watch_id: *id, ..WatchResponse::default() };
        if to > served.next {
            response.events = self.history[served.next..to].to_vec();
            served.next = to;
            served.revision_end = end_of_revision(to);
            response.fragment = to < served.revision_end;
        } else if served.next < available || served.next < served.revision_end {
            // Send nothing: a member reports progress only to a watch that has caught up.
            return;
        }
        member.in_flight.push_back(response);
    }

    fn deliver(&mut self, answers: usize) {
        for _ in 0..answers {
            let Some(member) = &mut self.member else { return };
            let Some(response) = member.in_flight.pop_front() else { return };
            let session = member.session;
            self.send_message(session, &ServerMessage::Watch(response));
            self.drain();
        }
    }

    fn send_message(&mut self, session: u64, message: &ServerMessage) {
        let body = message.encode_to_vec();
        self.client.handle(self.now, Input::Message { session, body: &body });
    }

    fn lose(&mut self, behind: usize) {
        self.behind = behind;
        if let Some(member) = self.member.take() {
            let lost = ServerMessage::Lost(Error::Unavailable("gone".into()));
            self.send_message(member.session, &lost);
        }
    }

    fn drain(&mut self) {
        while let Some(output) = self.client.poll() {
            match output {
                Output::Send { session, body } => {
                    assert!(self.up, "sent without a link");
                    self.receive(session, ClientMessage::decode(&*body).unwrap());
                }
                Output::Watch { watch, response } => self.check_response(watch, response),
                other => panic!("{other:?}"),
            }
        }
    }

    fn receive(&mut self, session: u64, message: ClientMessage) {
        let revision = self.revision();
        if self.member.as_ref().is_none_or(|member| member.session < session) {
            let applied = (revision - self.behind as i64).max(1);
            let watches = BTreeMap::new();
            let in_flight = VecDeque::new();
            self.member = Some(Member { session, applied, watches, in_flight });
        }
        let Some(member) = self.member.as_mut().filter(|member| member.session == session) else {
            return;
        };
        match message {
            ClientMessage::Watch(WatchCall { request: WatchRequest::Create(create), .. }) => {
                let start = match create.start_revision {
                    0 => member.applied + 1,
                    start => start,
                };
                let next = self.history.partition_point(|e| e.kv.mod_revision < start);
                let served = ServerWatch { next, revision_end: next };
                assert!(member.watches.insert(create.watch_id, served).is_none(), "duplicate id");
                let header = ResponseHeader { revision: member.applied, ..Default::default() };
                member.in_flight.push_back(WatchResponse {
                    header,
                    watch_id: create.watch_id,
                    created: true,
                    ..WatchResponse::default()
                });
            }
            ClientMessage::Watch(WatchCall { request: WatchRequest::Cancel(cancel), .. }) => {
                member.watches.remove(&cancel.watch_id);
            }
            ClientMessage::End(End {}) => self.member = None,
            other => panic!("{other:?}"),
        }
    }

    fn check_response(&mut self, watch: WatchId, response: WatchResponse) {
        assert!(!self.ended.contains(&watch), "an answer for an ended watch");
        assert!(!response.canceled && !response.fragment, "{response:?}");
        let (first, events) = self.seen.get_mut(&watch).unwrap();
        if response.created {
            assert_eq!(
                self.start_revisions.get(&watch),
                Some(&first.unwrap_or(0)),
                "created twice"
            );
            first.get_or_insert(response.header.revision + 1);
        }
        events.extend(response.events);
        // The events have no gap, no duplicate and no incomplete revision.
        let first = first.expect("`created` precedes all events");
        let from = self.history.partition_point(|e| e.kv.mod_revision < first);
        let expected = &self.history[from..];
        assert_eq!(events[..], expected[..events.len()]);
        let last = events.last().map(|event| event.kv.mod_revision);
        let next = expected.get(events.len()).map(|event| event.kv.mod_revision);
        assert!(last.is_none() || last != next, "a revision was split");
    }

    /// Ends all faults: each watch must now see everything.
    fn heal(&mut self) {
        self.behind = 0;
        self.apply(&Step::Up);
        self.apply(&Step::AdvanceTime(2000));
        self.apply(&Step::CatchUp(1_000_000));
        for nth in 0..self.seen.len() {
            self.apply(&Step::Deliver(1000));
            self.apply(&Step::Serve { watch: nth, events: 1000 });
        }
        self.apply(&Step::Deliver(1000));
        for (watch, (first, events)) in &self.seen {
            if self.ended.contains(watch) {
                continue;
            }
            let first = first.expect("the watch was created");
            let expected = self.history.iter().filter(|event| event.kv.mod_revision >= first);
            assert_eq!(events.iter().collect::<Vec<_>>(), expected.collect::<Vec<_>>());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    #[test]
    fn resumed_watches_see_every_event_once(steps in proptest::collection::vec(step(), 0..120)) {
        let mut world = World::default();
        for step in &steps {
            world.apply(step);
        }
        world.heal();
    }
}
