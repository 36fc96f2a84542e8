//! The members with their links and their clients, and the loop that runs them.

use std::collections::{BTreeMap, VecDeque};

use api::Error;
use faults::{Fault, Faults, View, member_name};
use storage::{Crash, MemDirectory};

use crate::Time;
use crate::boot::Boot;
use crate::calls::Call;
use crate::clients::{Clients, Door};
use crate::links::Links;
use crate::orders::Running;
use crate::records::{self, Input, Outputs};
use crate::settings::Settings;

/// The turns of each member in one step. Then the host gets its outputs, and can pass new inputs.
const TURNS: usize = 16;

pub(crate) struct World {
    pub(crate) settings: Settings,
    pub(crate) faults: Faults,
    pub(crate) members: Vec<Member>,
    pub(crate) links: Links,
    pub(crate) clients: Clients,
    /// The start, or the fault that is being carried out.
    pub(crate) running: Option<Running>,
    /// The faults that wait for their turn, each with the host's id.
    pub(crate) queue: VecDeque<(u32, Fault)>,
    /// The id of the last call that a fault has made.
    pub(crate) last_call: u64,
}

#[derive(Default)]
pub(crate) struct Member {
    pub(crate) directory: MemDirectory,
    /// The files at the last `save`.
    pub(crate) saved: BTreeMap<String, Vec<u8>>,
    /// `None` while the member is down.
    pub(crate) boot: Option<Boot>,
    /// How the member has stopped by itself, until the rules of faults have heard of it.
    pub(crate) halt: Option<View>,
}

impl World {
    /// Begins the start that has this id.
    pub(crate) fn new(id: u32, mut settings: Settings, out: &mut Outputs) -> Self {
        let Settings { members, failover, timing, port, .. } = settings;
        let election_ms = timing.election_ms;
        let faults =
            Faults::new(faults::Settings { members, election_ms, failover, is_relayed: false });
        let mut clients = Clients::new(members);
        clients.reserve(None, port, out);
        Self {
            running: Some(Running::start(id, &faults, std::mem::take(&mut settings.users))),
            members: (0..members).map(|_| Member::default()).collect(),
            settings,
            faults,
            links: Links::default(),
            clients,
            queue: VecDeque::new(),
            last_call: 0,
        }
    }

    pub(crate) fn handle(&mut self, now: Time, input: Input<'_>, out: &mut Outputs) {
        match input {
            Input::Start { id, .. } => out.end(id, records::CONFLICT, "the cluster runs already"),
            Input::Fault { id, line } => match Fault::parse(line) {
                Ok(fault) => self.queue.push_back((id, fault)),
                Err(error) => out.end(id, records::BAD_REQUEST, &format!("{error}\n")),
            },
            Input::Report { id } => out.end(id, records::OK, &self.faults.lock().report()),
            Input::Reserved { port, url } => self.clients.reserved(port, url, out),
            Input::Connected { id, port } => self.clients.connect(now, id, port, out),
            Input::Disconnected { id } => self.clients.disconnect(id),
            Input::Call { id, connection, head } => {
                let route = self.clients.route(connection);
                let name = route.and_then(|(_, name)| name);
                let call = Call::new(&head, name.and_then(|_| self.clients.urls(name)?.ok()));
                match route.and_then(|(member, _)| self.members[member].boot.as_mut()) {
                    Some(boot) => boot.calls.begin(id, call),
                    None => call.end(id, &Err(Error::Stopped), out),
                }
            }
            Input::OfCall { id, event } => {
                let mut boots = self.members.iter_mut().filter_map(|member| member.boot.as_mut());
                if let Some(boot) = boots.find(|boot| boot.calls.has(id)) {
                    boot.inbox.push((id, event));
                }
            }
        }
    }

    /// Runs the fault and the members. Returns the time at which there is more to do.
    pub(crate) fn advance(&mut self, now: Time, out: &mut Outputs) -> Time {
        self.links.redial(now);
        self.run_faults(now, out);
        for _ in 0..TURNS {
            for index in 0..self.members.len() {
                if self.turn_at(now, index).is_some_and(|at| at <= now) {
                    self.turn(now, index, out);
                }
            }
            self.run_faults(now, out);
            if self.wake_at(now) > now {
                break;
            }
        }
        self.wake_at(now)
    }

    /// Ends a member at once, as a power failure does.
    pub(crate) fn crash(&mut self, now: Time, index: usize, out: &mut Outputs) {
        let member = &mut self.members[index];
        // A store that is dropped writes to its file, so the files are copied before.
        member.directory.crash(Crash::Lose);
        member.directory = MemDirectory::with_files(member.directory.image());
        member.boot = None;
        self.links.disconnect(now, index);
        self.clients.set_door(index, Door::Closed, out);
        self.drop_connections(now, index, out);
    }

    pub(crate) fn drop_connections(&mut self, now: Time, index: usize, out: &mut Outputs) {
        for _ in 0..self.clients.drop_connections(index, out) {
            self.faults.lock().timeline.error(now, &member_name(index), "connection closed".into());
        }
    }

    fn turn(&mut self, now: Time, index: usize, out: &mut Outputs) {
        let Some(boot) = &mut self.members[index].boot else { return };
        let arrived = self.links.take(now, index, &self.faults.lock().network);
        if let Err(reason) = boot.turn(now, arrived, &mut self.links, out) {
            self.crash(now, index, out);
            self.members[index].halt = Some(match reason.is_removal() {
                true => View::Removed,
                false => {
                    View::Stopped(format!("{} has stopped by itself: {reason}", member_name(index)))
                }
            });
        }
    }

    /// The time of a member's next turn; `None` while it is down or frozen.
    fn turn_at(&self, now: Time, index: usize) -> Option<Time> {
        let boot = self.members[index].boot.as_ref().filter(|boot| !boot.is_frozen)?;
        let arrival = self.links.next_arrival(index, &self.faults.lock().network);
        Some(boot.wake_at(now).min(arrival.unwrap_or(Time::MAX)))
    }

    fn wake_at(&self, now: Time) -> Time {
        let turns = (0..self.members.len()).filter_map(|index| self.turn_at(now, index));
        turns.chain(self.running.as_ref().and_then(Running::wake_at)).min().unwrap_or(Time::MAX)
    }
}
