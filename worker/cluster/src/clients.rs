//! The ports for clients, and the connections to them. The host has the sockets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::Time;
use crate::records::Outputs;

pub(crate) struct Clients {
    /// By member.
    doors: Vec<Door>,
    /// By their ids. A port that the host could not reserve stays in the list, without a URL.
    ports: Vec<Port>,
    connections: BTreeMap<u32, Connection>,
    cut_names: BTreeSet<String>,
}

/// What a member's clients meet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Door {
    Closed,
    Open,
    /// Connections are accepted, but no bytes pass.
    Frozen,
}

struct Port {
    member: usize,
    /// The name of the only client that uses this port.
    client: Option<String>,
    /// The host's answer: the URL, or why there is none.
    url: Option<Result<String, String>>,
}

struct Connection {
    port: usize,
    made: Time,
    is_cut: bool,
    passes: bool,
}

impl Clients {
    pub(crate) fn new(members: usize) -> Self {
        let (ports, connections, cut_names) = <_>::default();
        Self { doors: vec![Door::Closed; members], ports, connections, cut_names }
    }

    /// Asks for a port at each member, for all clients or for one, unless there is one already.
    pub(crate) fn reserve(&mut self, client: Option<&str>, first: Option<u16>, out: &mut Outputs) {
        for member in 0..self.doors.len() {
            let port = self.port_of(member, client);
            if port.is_none_or(|port| matches!(port.url, Some(Err(_)))) {
                let number = first.map_or(0, |first| u32::from(first) + member as u32);
                out.reserve(self.ports.len() as u32, number);
                self.ports.push(Port { member, client: client.map(Into::into), url: None });
            }
        }
    }

    pub(crate) fn reserved(&mut self, id: u32, url: Result<String, String>, out: &mut Outputs) {
        let port = &mut self.ports[id as usize];
        if url.is_ok() && self.doors[port.member] != Door::Closed {
            out.listen(id, true);
        }
        port.url = Some(url.map_err(|why| format!("a port for clients cannot be used: {why}")));
    }

    /// The URL of each member for a client; `None` until the host has answered for all.
    pub(crate) fn urls(&self, client: Option<&str>) -> Option<Result<Vec<String>, String>> {
        let url = |member| self.port_of(member, client)?.url.clone();
        let answers: Option<Vec<_>> = (0..self.doors.len()).map(url).collect();
        Some(answers?.into_iter().collect())
    }

    /// Sets what the clients of a member meet from now on. This closes no connection.
    pub(crate) fn set_door(&mut self, member: usize, door: Door, out: &mut Outputs) {
        let before = std::mem::replace(&mut self.doors[member], door);
        if (before == Door::Closed) != (door == Door::Closed) {
            for (id, port) in (0..).zip(&self.ports) {
                if port.member == member && matches!(port.url, Some(Ok(_))) {
                    out.listen(id, door != Door::Closed);
                }
            }
        }
        self.update(out);
    }

    pub(crate) fn connect(&mut self, now: Time, id: u32, port: u32, out: &mut Outputs) {
        let port = port as usize;
        if self.doors[self.ports[port].member] == Door::Closed {
            return out.drop_connection(id);
        }
        self.connections.insert(id, Connection { port, made: now, is_cut: false, passes: false });
        self.update(out);
    }

    pub(crate) fn disconnect(&mut self, id: u32) {
        self.connections.remove(&id);
    }

    /// The member to which a connection leads, and the name of its client.
    pub(crate) fn route(&self, id: u32) -> Option<(usize, Option<&str>)> {
        let port = &self.ports[self.connections.get(&id)?.port];
        Some((port.member, port.client.as_deref()))
    }

    /// Closes the connections to a member, and returns their number.
    pub(crate) fn drop_connections(&mut self, member: usize, out: &mut Outputs) -> usize {
        let dropped = self.connections.extract_if(.., |_, it| self.ports[it.port].member == member);
        dropped.map(|(id, _)| out.drop_connection(id)).count()
    }

    /// Cuts off the client with this name, or else the one that `turn` picks. Returns its
    /// description; `None` if there is none to pick.
    pub(crate) fn cut(
        &mut self,
        name: Option<String>,
        turn: usize,
        out: &mut Outputs,
    ) -> Option<String> {
        let picked = turn.checked_rem(self.connections.len());
        let picked = picked.and_then(|index| self.connections.values().nth(index));
        let description = match name.or_else(|| self.ports[picked?.port].client.clone()) {
            Some(name) => {
                self.cut_names.insert(name.clone());
                name
            }
            None => format!("(connections: {})", self.cut_nearest(picked?.made)),
        };
        self.update(out);
        Some(description)
    }

    pub(crate) fn heal(&mut self, out: &mut Outputs) {
        self.cut_names.clear();
        self.connections.values_mut().for_each(|connection| connection.is_cut = false);
        self.update(out);
    }

    /// Cuts the connection to each member that was made nearest to a time. Returns their number.
    fn cut_nearest(&mut self, made: Time) -> usize {
        let others = self.connections.iter().filter_map(|(&id, other)| {
            let Port { member, client: None, .. } = self.ports[other.port] else { return None };
            Some((id, member, Duration::from_millis(other.made.abs_diff(made))))
        });
        let ids = faults::guess_client(others);
        self.connections.iter_mut().for_each(|(id, other)| other.is_cut |= ids.contains(id));
        ids.len()
    }

    /// Tells the host which connections begin or cease to pass bytes.
    fn update(&mut self, out: &mut Outputs) {
        for (&id, connection) in &mut self.connections {
            let Port { member, client, .. } = &self.ports[connection.port];
            let is_cut = client.as_ref().is_some_and(|name| self.cut_names.contains(name));
            let passes = self.doors[*member] == Door::Open && !is_cut && !connection.is_cut;
            if std::mem::replace(&mut connection.passes, passes) != passes {
                out.pass(id, passes);
            }
        }
    }

    fn port_of(&self, member: usize, client: Option<&str>) -> Option<&Port> {
        self.ports.iter().rfind(|port| port.member == member && port.client.as_deref() == client)
    }
}
