//! The private key of this member's directory, and the keys that it shares with its peers.

use api::member_keys::{KeyPair, PublicKey};
use api::noise::StaticKeys;
use bytes::Bytes;
use litemap::LiteMap;
use wal::Record;

use crate::host::config::{Config, StartError};
use crate::slot;

/// The number of peers whose shared secrets are kept. Strangers can present any number of keys.
const MAX_SHARED: usize = 4 * api::limits::MEMBERS;

/// This directory's keys.
#[derive(Clone)]
pub(crate) struct Keys {
    pair: KeyPair,
    shared: LiteMap<PublicKey, StaticKeys>,
}

impl Keys {
    /// Reads the key in a directory. If there is none, makes one, with the record that must be
    /// durable before it is used.
    pub(crate) fn open(
        config: &Config,
        slots: &LiteMap<u8, Bytes>,
    ) -> Result<(Self, Option<Record>), StartError> {
        if let Some(bytes) = slots.get(&slot::PRIVATE_KEY) {
            let private = <[u8; 32]>::try_from(&**bytes);
            let corrupt = |_| StartError::Corrupt("its private key cannot be read".into());
            return Ok((Self::new(KeyPair::new(private.map_err(corrupt)?)), None));
        }
        let boot = [config.name.as_bytes(), &config.nonce.to_be_bytes()].concat();
        let pair = KeyPair::derive(config.logins.secret, &boot);
        let record = slot::record(slot::PRIVATE_KEY, pair.private().to_vec());
        Ok((Self::new(pair), Some(record)))
    }

    pub(crate) fn new(pair: KeyPair) -> Self {
        Self { pair, shared: LiteMap::new() }
    }

    pub(crate) fn pair(&self) -> &KeyPair {
        &self.pair
    }

    /// The static keys of this member and a peer. `None` if the peer's key is not valid.
    pub(crate) fn with(&mut self, peer: PublicKey) -> Option<&StaticKeys> {
        if !self.shared.contains_key(&peer) {
            if self.shared.len() >= MAX_SHARED {
                self.shared.clear();
            }
            self.shared.insert(peer, StaticKeys::new(&self.pair, peer)?);
        }
        self.shared.get(&peer)
    }
}
