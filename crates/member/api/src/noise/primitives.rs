//! Gives `snow` its primitives. X25519 and SHA-256 are the ones that a member contains anyway, so
//! that the wasm module has each only once.

use sha2::{Digest as _, Sha256};
use snow::Error;
use snow::params::{
    BaseChoice, CipherChoice, DHChoice, HandshakeChoice, HandshakeModifierList, HandshakePattern,
    HashChoice, NoiseParams,
};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};

use super::{Entropy, StaticKeys};
use crate::member_keys::{KeyPair, PublicKey};

/// The parameters of the protocol. Parsing its name would add the parser to the wasm module.
pub(super) fn protocol() -> NoiseParams {
    let modifiers = HandshakeModifierList { list: Vec::new() };
    NoiseParams::new(
        "Noise_KK_25519_ChaChaPoly_SHA256".into(),
        BaseChoice::Noise,
        HandshakeChoice { pattern: HandshakePattern::KK, modifiers },
        DHChoice::Curve25519,
        CipherChoice::ChaChaPoly,
        HashChoice::SHA256,
    )
}

pub(super) struct Primitives {
    pub(super) keys: StaticKeys,
    pub(super) entropy: Entropy,
}

impl CryptoResolver for Primitives {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(self.entropy.clone()))
    }

    fn resolve_dh(&self, _: &DHChoice) -> Option<Box<dyn Dh>> {
        let private = self.keys.own.private();
        let public = self.keys.own.public();
        Some(Box::new(X25519 { keys: self.keys.clone(), ephemeral: None, private, public }))
    }

    fn resolve_hash(&self, _: &HashChoice) -> Option<Box<dyn Hash>> {
        Some(Box::new(Sha(Sha256::new())))
    }

    fn resolve_cipher(&self, _: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(&CipherChoice::ChaChaPoly)
    }
}

impl Random for Entropy {
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Error> {
        for part in bytes.chunks_mut(32) {
            part.copy_from_slice(&self.bytes()[..part.len()]);
        }
        Ok(())
    }
}

/// The static key pair, or an ephemeral one once `snow` has generated it. What the static keys
/// alone determine is not computed again for each handshake.
struct X25519 {
    keys: StaticKeys,
    ephemeral: Option<KeyPair>,
    private: [u8; 32],
    public: PublicKey,
}

impl Dh for X25519 {
    fn name(&self) -> &'static str {
        "25519"
    }

    fn pub_len(&self) -> usize {
        32
    }

    fn priv_len(&self) -> usize {
        32
    }

    fn set(&mut self, private: &[u8]) {
        assert!(private == self.private, "only the static key is ever set");
    }

    fn generate(&mut self, random: &mut dyn Random) -> Result<(), Error> {
        random.try_fill_bytes(&mut self.private)?;
        self.public = self.ephemeral.insert(KeyPair::new(self.private)).public();
        Ok(())
    }

    fn pubkey(&self) -> &[u8] {
        &self.public.0
    }

    fn privkey(&self) -> &[u8] {
        &self.private
    }

    fn dh(&self, remote: &[u8], out: &mut [u8]) -> Result<(), Error> {
        let remote = PublicKey(*remote.first_chunk().ok_or(Error::Dh)?);
        let shared = match &self.ephemeral {
            Some(ephemeral) => ephemeral.shared(remote),
            None if remote == self.keys.remote => Some(self.keys.shared),
            None => self.keys.own.shared(remote),
        };
        out[..32].copy_from_slice(&shared.ok_or(Error::Dh)?);
        Ok(())
    }
}

struct Sha(Sha256);

impl Hash for Sha {
    fn name(&self) -> &'static str {
        "SHA256"
    }

    fn block_len(&self) -> usize {
        64
    }

    fn hash_len(&self) -> usize {
        32
    }

    fn reset(&mut self) {
        self.0.reset();
    }

    fn input(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    fn result(&mut self, out: &mut [u8]) {
        out[..32].copy_from_slice(&self.0.finalize_reset());
    }
}
