//! The private keys of all simulated members, with which a trace reads their frames and a script
//! forges them.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;

use api::frame::{PeerBody, Route};
use api::identity::Boot;
use api::member_keys::PublicKey;

use crate::Node;
use crate::peers::private_key::Keys;

/// The keys of all members that have run.
#[derive(Default)]
pub struct Keyring {
    /// The name of each key's member, and the ciphers that it has needed.
    keys: RefCell<BTreeMap<PublicKey, (String, Keys)>>,
    boots: BTreeMap<Boot, PublicKey>,
}

impl Keyring {
    /// Adds the key of a member that has just started.
    pub fn add(&mut self, node: &Node) {
        let (identity, Some(pair)) = node.credentials() else { return };
        self.boots.insert(identity.boot, pair.public());
        let keys = self.keys.get_mut().entry(pair.public());
        keys.or_insert_with(|| (identity.name, Keys::new(pair, [0; 32])));
    }

    /// The body in a keyed body; any other body as it is.
    #[must_use]
    pub fn open<'a>(&self, route: &Route, body: &'a [u8]) -> Cow<'a, [u8]> {
        let Ok(keyed @ PeerBody::Keyed { sender, plain, .. }) = &PeerBody::decode(body) else {
            return body.into();
        };
        let mut all = self.keys.borrow_mut();
        let opened = match route {
            _ if !plain.is_empty() => Some(Cow::Borrowed(*plain)),
            Route::Names { to, .. } => {
                let mut named = all.values_mut().filter(|(name, _)| name == to);
                named.find_map(|(_, keys)| keys.unseal((*sender)?, route, keyed))
            }
            Route::Members { from_boot, to_boot, .. } => {
                let ends = self.boots.get(from_boot).zip(self.boots.get(to_boot));
                ends.and_then(|(from, to)| all.get_mut(to)?.1.unseal(*from, route, keyed))
            }
        };
        opened.unwrap_or(body.into())
    }

    /// The body that the sender of a route between members would send, if it had a bug.
    #[must_use]
    pub fn seal(&self, route: &Route, body: &[u8]) -> Vec<u8> {
        let Route::Members { from_boot, to_boot, .. } = route else { return body.to_vec() };
        let (ends, mut all) =
            (self.boots.get(from_boot).zip(self.boots.get(to_boot)), self.keys.borrow_mut());
        let sealed =
            ends.and_then(|(from, to)| all.get_mut(from)?.1.seal_bytes(*to, route, body, None));
        sealed.unwrap_or_else(|| body.to_vec())
    }
}
