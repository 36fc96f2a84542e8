//! The connections of clients, and the fault `cut-client`. All come from 127.0.0.1, so a client is
//! known by ports of its own, or guessed from the times at which connections were made.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result};
use tokio::sync::watch;

use crate::server::faults::Faults;

#[derive(Default)]
pub(super) struct Clients {
    known: Mutex<Known>,
    cut: watch::Sender<Vec<Client>>,
}

#[derive(Default)]
struct Known {
    last_id: u64,
    connections: BTreeMap<u64, Connection>,
}

struct Connection {
    member: SocketAddr,
    name: Option<String>,
    made: Instant,
}

pub(super) enum Client {
    Named(String),
    /// The ids of its connections.
    Guessed(Vec<u64>),
}

/// What a port for clients leads to.
#[derive(Clone)]
pub(super) struct Entrance {
    pub(super) clients: Arc<Clients>,
    pub(super) faults: Arc<Faults>,
    pub(super) member: SocketAddr,
    /// The name of the only client that uses this port.
    pub(super) name: Option<String>,
}

/// Forgets a connection when it is dropped.
struct Listed<'a>(&'a Entrance, u64, SocketAddr);

impl Clients {
    /// The client with this name. Without one, `turn` decides among those that are connected.
    pub(super) fn choose(&self, name: Option<&str>, turn: usize) -> Result<Client> {
        let known = self.known();
        if let Some(name) = name {
            return Ok(Client::Named(name.into()));
        }
        let index = turn.checked_rem(known.connections.len()).context("no client is connected")?;
        let chosen = known.connections.values().nth(index).expect("the index is below the length");
        if let Some(name) = &chosen.name {
            return Ok(Client::Named(name.clone()));
        }
        let unnamed = known.connections.iter().filter(|(_, other)| other.name.is_none());
        let apart = |made: Instant| made.max(chosen.made) - made.min(chosen.made);
        let others = unnamed.map(|(&id, other)| (id, other.member, apart(other.made)));
        Ok(Client::Guessed(faults::guess_client(others)))
    }

    pub(super) fn cut(&self, client: Client) {
        self.cut.send_modify(|cut| cut.push(client));
    }

    pub(super) fn heal(&self) {
        self.cut.send_modify(Vec::clear);
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entrance {
    /// Runs the forwarding of a new connection, except while its client is cut off. The member
    /// sees that connection come `from` an address.
    pub(super) async fn carry<T>(
        &self,
        from: SocketAddr,
        forwarding: impl Future<Output = T>,
    ) -> T {
        let id = {
            let mut known = self.clients.known();
            known.last_id += 1;
            let (id, name) = (known.last_id, self.name.clone());
            known
                .connections
                .insert(id, Connection { member: self.member, name, made: Instant::now() });
            id
        };
        if let Some(name) = &self.name {
            self.faults.named().connections.insert((self.member, from), name.clone());
        }
        let _listed = Listed(self, id, from);
        let is_this = |client: &Client| match client {
            Client::Named(name) => self.name.as_ref() == Some(name),
            Client::Guessed(ids) => ids.contains(&id),
        };
        let (mut forwarding, mut cut) = (std::pin::pin!(forwarding), self.clients.cut.subscribe());
        loop {
            let is_cut = cut.borrow_and_update().iter().any(is_this);
            tokio::select! {
                biased;
                _ = cut.changed() => {}
                result = &mut forwarding, if !is_cut => return result,
            }
        }
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        let Self(entrance, id, from) = self;
        entrance.clients.known().connections.remove(id);
        entrance.faults.named().connections.remove(&(entrance.member, *from));
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => f.write_str(name),
            Self::Guessed(ids) => write!(f, "(connections: {})", ids.len()),
        }
    }
}
