//! The scope of a read: keys with a prefix, now or at a past revision.

use api::auth::{Permission, PermissionType};
use api::kv::RangeRequest;
use api::watch::WatchCreateRequest;
use api::{Bytes, prefix_end};

use crate::shared::rules::text;

/// The scope of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The prefix of the keys.
    pub prefix: String,
    /// The revision at which to read; `None` is the newest.
    pub revision: Option<i64>,
    /// Whether the read is serializable, so that any member can answer it from its own state.
    pub serializable: bool,
}

impl Scope {
    /// Parses the user's input. The error is about the revision, for the user.
    pub fn parse(prefix: &str, revision: &str, serializable: bool) -> Result<Self, String> {
        let revision = match revision.trim() {
            "" => None,
            text => match text.parse() {
                Ok(number) if number > 0 => Some(number),
                _ => return Err(format!("“{}” is not a revision: {HINT}", text::short(text))),
            },
        };
        Ok(Self { prefix: prefix.into(), revision, serializable })
    }

    /// The first key of the range. In etcd, the byte 0 stands for the smallest key.
    pub fn start(&self) -> Bytes {
        if self.prefix.is_empty() {
            Bytes::from_static(&[0])
        } else {
            Bytes::copy_from_slice(self.prefix.as_bytes())
        }
    }

    /// The request for the first keys, without their values.
    pub fn range(&self, limit: i64) -> RangeRequest {
        RangeRequest {
            key: self.start(),
            range_end: prefix_end(self.prefix.as_bytes()),
            limit,
            revision: self.revision.unwrap_or(0),
            serializable: self.serializable,
            keys_only: true,
            ..RangeRequest::default()
        }
    }

    /// The request to watch every change from a revision on.
    pub fn watch(&self, start_revision: i64) -> WatchCreateRequest {
        WatchCreateRequest {
            key: self.start(),
            range_end: prefix_end(self.prefix.as_bytes()),
            start_revision,
            ..WatchCreateRequest::default()
        }
    }

    /// Describes the keys.
    pub fn describe_keys(&self) -> String {
        if self.prefix.is_empty() {
            "all keys".into()
        } else {
            format!("keys with the prefix “{}”", text::short(&self.prefix))
        }
    }

    /// Describes the read.
    pub fn describe_read(&self) -> String {
        let at = self.revision.map_or_else(String::new, |r| format!(" at revision {r}"));
        format!("Read {}{at}", self.describe_keys())
    }
}

const HINT: &str = "enter a positive integer, or nothing for the latest.";

/// The prefix whose keys a permission lets its user read, if it is one for a prefix.
pub fn readable_prefix(permission: &Permission) -> Option<String> {
    let Permission { key, range_end, .. } = permission;
    let is_prefix = !key.is_empty() && prefix_end(key) == range_end;
    let may_read = permission.perm_type() != PermissionType::Write;
    str::from_utf8(key).ok().filter(|_| is_prefix && may_read).map(String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_prefix_has_its_last_byte_incremented() {
        assert_eq!(prefix_end(b"key"), Bytes::from_static(b"kez"));
        assert_eq!(prefix_end(b"a\xff\xff"), Bytes::from_static(b"b"));
        assert_eq!(prefix_end(b"\xff"), Bytes::from_static(&[0]));
        assert_eq!(prefix_end(b""), Bytes::from_static(&[0]));
    }

    #[test]
    fn a_revision_is_a_positive_number_or_empty() {
        let revision = |text| Scope::parse("", text, false).map(|scope| scope.revision);
        assert_eq!(revision(" "), Ok(None));
        assert_eq!(revision(" 4 "), Ok(Some(4)));
        for text in ["abc", "-5", "0", "1.5", "99999999999999999999"] {
            let error = revision(text).expect_err(text);
            assert!(error.starts_with(&format!("“{text}” is not a revision")), "{error}");
        }
    }

    #[test]
    fn a_scope_is_described() {
        let scope = Scope::parse("key/", "4", false).expect("the scope is valid");
        assert_eq!(scope.describe_read(), "Read keys with the prefix “key/” at revision 4");
        assert_eq!(Scope::default().describe_read(), "Read all keys");
        assert_eq!(Scope::default().start(), Bytes::from_static(&[0]));
    }
}
