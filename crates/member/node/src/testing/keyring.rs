//! The private keys and the sessions of all simulated members, with which a trace reads their
//! frames and a script forges them.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;

use api::Message as _;
use api::frame::{PeerBody, Route};
use api::identity::Boot;
use api::member_keys::PublicKey;
use api::noise::{Entropy, Session};

use crate::identity::private_key::Keys;
use crate::node::Node;
use crate::peers::noise;

/// The keys of all members that have run.
#[derive(Default)]
pub struct Keyring {
    /// The name of each key's member, and the secrets that it has needed.
    keys: RefCell<BTreeMap<PublicKey, (String, Keys)>>,
    /// Both ends of each session: by its sender's boot, its id, and whether the end sends.
    sessions: BTreeMap<(Boot, u64, bool), Session>,
}

impl Keyring {
    /// Adds the key of a member that has just started.
    pub fn add(&mut self, node: &Node) {
        let (identity, Some(pair)) = node.credentials() else { return };
        let keys = self.keys.get_mut().entry(pair.public());
        keys.or_insert_with(|| (identity.name, Keys::new(pair)));
    }

    /// Adds the sessions that a member has now.
    pub fn add_sessions(&mut self, node: &Node) {
        node.visit_sessions(|id, session| {
            self.sessions.entry(id).or_insert_with(|| session.clone());
        });
    }

    /// The body inside an envelope. Any other body, or an empty envelope, is returned as it is.
    #[must_use]
    pub fn open<'a>(&self, route: &Route, body: &'a [u8]) -> Cow<'a, [u8]> {
        let Ok(outer) = &PeerBody::decode(body) else { return body.into() };
        let mut all = self.keys.borrow_mut();
        let opened = match (route, outer) {
            (Route::Names { to, .. }, _) => {
                let mut named = all.values_mut().filter(|(name, _)| name == to);
                named.find_map(|(_, keys)| open_named(keys, route, outer))
            }
            (
                Route::Members { from_boot, .. },
                PeerBody::Transport { session, nonce, sealed, .. },
            ) => {
                let session = self.sessions.get(&(*from_boot, *session, false));
                session.and_then(|it| it.open(*nonce, &route.encode_to_vec(), sealed))
            }
            (Route::Members { .. }, _) => None,
        };
        opened.filter(|opened| !opened.is_empty()).map_or(body.into(), Cow::Owned)
    }

    /// The body that the sender of a route between members would send, if it had a bug. It has the
    /// envelope of `model`, a body that was really sent between the two.
    #[must_use]
    pub fn seal(&self, route: &Route, model: &[u8], body: &[u8]) -> Vec<u8> {
        let (
            Route::Members { from_boot, .. },
            Ok(PeerBody::Transport { session, nonce, kind, .. }),
        ) = (route, PeerBody::decode(model))
        else {
            return body.to_vec();
        };
        let sending = &self.sessions[&(*from_boot, session, true)];
        let sealed = &sending.seal(&mut { nonce }, &route.encode_to_vec(), body);
        PeerBody::Transport { session, nonce, sealed, kind }.encode()
    }
}

/// The body in an initiation, if it is meant for the owner of `keys`.
pub(super) fn open_named(keys: &mut Keys, route: &Route, outer: &PeerBody<'_>) -> Option<Vec<u8>> {
    Some(noise::receive(keys, &Entropy::seeded(0), route, outer)?.1)
}
