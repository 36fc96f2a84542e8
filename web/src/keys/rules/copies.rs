//! The versions that the user has copied or downloaded. An edited copy may come back after its key
//! was opened anew, and is then still based on the version that was taken.

use api::kv::KeyValue;

/// The most keys whose copy is remembered.
const KEYS_MAX: usize = 20;

/// The first copied version of each key. The key that was copied last is at the end.
#[derive(Clone, Debug, Default)]
pub struct Copies(Vec<KeyValue>);

impl Copies {
    /// Records that the user has taken a version along. An earlier copy of its key stays, because
    /// the user may still have that too.
    pub fn add(&mut self, kv: KeyValue) {
        let kv = self.0.iter().find(|earlier| earlier.key == kv.key).cloned().unwrap_or(kv);
        self.remove(&kv.key);
        if self.0.len() == KEYS_MAX {
            self.0.remove(0);
        }
        self.0.push(kv);
    }

    /// Takes a version that the user has put for the copy of its key, if there is one. The user may
    /// go on editing that copy.
    pub fn advance(&mut self, put: &KeyValue) {
        if let Some(copy) = self.0.iter_mut().find(|kv| kv.key == put.key) {
            *copy = put.clone();
        }
    }

    /// Forgets the copy of a key.
    pub fn remove(&mut self, key: &[u8]) {
        self.0.retain(|kv| kv.key != key);
    }

    /// The version that a put may replace unasked: the `opened` one, unless the user has a copy of
    /// another value.
    pub fn worked_from(&self, opened: KeyValue) -> KeyValue {
        let is_outdated = |kv: &&KeyValue| kv.key == opened.key && kv.value != opened.value;
        self.0.iter().find(is_outdated).filter(|_| opened.version > 0).cloned().unwrap_or(opened)
    }
}
