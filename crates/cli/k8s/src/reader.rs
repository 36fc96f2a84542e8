//! Reads a value in any form in which an API server stores it. The page's model of Kubernetes needs
//! only [`Object::read`], and so contains none of this.

use serde_json::Value;

use crate::cbor;
use crate::encryption::{self, Key};
use crate::object::{ENCRYPTED, KeyProblem, Object, Unreadable, key_name};

/// The most `[` and `{` in a row in YAML. Deep nesting takes quadratic time to parse.
const NESTING_MAX: usize = 128;

/// Reads stored values, with the keys that it has been given. They stay in memory.
#[derive(Default)]
pub struct Reader {
    keys: Vec<Key>,
}

impl Reader {
    /// A reader with the keys of an `EncryptionConfiguration`.
    ///
    /// # Errors
    /// Says what is wrong with the file, without quoting it.
    pub fn with_keys(config: &[u8]) -> Result<Self, String> {
        Ok(Self { keys: encryption::keys(config)? })
    }

    /// Whether it has been given any key.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Reads the value of a key in etcd. `revision` is as for [`Object::read`].
    ///
    /// # Errors
    /// Says why the value is not an object that can be shown.
    pub fn read(&self, etcd_key: &[u8], value: &[u8], revision: i64) -> Result<Object, Unreadable> {
        let (provider, key) = match read_plain(value, revision) {
            Err(Unreadable::Encrypted { provider, key, problem: KeyProblem::NotGiven })
                if self.has_keys() =>
            {
                (provider, key)
            }
            read => return read,
        };
        let of_provider = |own: &&Key| provider == format!("{} v1", own.provider);
        let mut keys: Vec<&Key> = self.keys.iter().filter(of_provider).collect();
        // A key may have been renamed, so the others are tried after those with its name.
        keys.sort_by_key(|own| own.name != key);
        let header = ENCRYPTED.len() + provider.len() + 1;
        let after_provider = value.get(header..).unwrap_or_default();
        for own in &keys {
            // The name of a key may have colons.
            let name = [own.name.as_bytes(), b":"].concat();
            let bytes = after_provider.strip_prefix(&*name);
            let bytes = bytes.or_else(|| after_provider.get(key_name(after_provider).len() + 1..));
            let plain = bytes.and_then(|bytes| own.decrypt(etcd_key, bytes));
            match plain.map(|plain| read_plain(&plain, revision)) {
                None => {}
                Some(Err(Unreadable::Foreign)) if own.provider == "aescbc" => {}
                Some(read) => return read,
            }
        }
        let is_named =
            |own: &&&Key| after_provider.starts_with(format!("{}:", own.name).as_bytes());
        let (key, problem) = match keys.iter().find(is_named) {
            Some(own) => (own.name.clone(), KeyProblem::Wrong),
            None => (key, KeyProblem::NotListed),
        };
        Err(Unreadable::Encrypted { provider, key, problem })
    }
}

fn read_plain(value: &[u8], revision: i64) -> Result<Object, Unreadable> {
    let converted = match Object::read(value, revision) {
        Err(Unreadable::Cbor) => cbor::to_json(value).ok_or(Unreadable::Damaged)?,
        Err(Unreadable::Foreign) => from_yaml(value).ok_or(Unreadable::Foreign)?,
        read => return read,
    };
    Object::from_json(converted, revision)
}

/// Reads a value of `--storage-media-type=application/yaml`, in which only empty lists and maps
/// have brackets.
fn from_yaml(value: &[u8]) -> Option<Value> {
    let text = str::from_utf8(value).ok()?;
    let is_nested = |run: &str| run.matches(['[', '{']).count() > NESTING_MAX;
    let is_object = text.lines().any(|line| line.starts_with("apiVersion: "))
        && !text.split([']', '}']).any(is_nested);
    is_object.then(|| text_file::yaml::parse(value).ok())?
}
