//! The calls and messages of etcd, in a table that `tests/definitions.rs` generates.

include!("definitions.in");

/// A call of etcd.
#[derive(Debug)]
pub struct Call {
    /// The path in the JSON gateway.
    pub path: &'static str,
    /// The path in gRPC.
    pub method: &'static str,
    /// The message of the call's requests.
    pub request: &'static Message,
    /// The message of the call's answers.
    pub response: &'static Message,
    /// Whether the call is a stream of requests.
    pub takes_many: bool,
    /// Whether the call is a stream of answers.
    pub is_server_streaming: bool,
}

/// The fields of a message.
#[derive(Debug)]
pub struct Message {
    pub(crate) fields: &'static [Field],
}

/// One field.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) number: u32,
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) is_list: bool,
    /// The fields of the same `oneof`, including this one, with a bit for each.
    pub(crate) rivals: u32,
}

/// The type of a field.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Bool,
    Int64,
    Uint32,
    Uint64,
    Enum(&'static [(&'static str, i32)]),
    String,
    Bytes,
    Message(&'static Message),
}

/// All calls. A call with two paths occurs twice.
pub fn calls() -> impl Iterator<Item = &'static Call> {
    CALLS.iter()
}

/// The call with this path; `/v3beta/` is an old name of `/v3/`.
#[must_use]
pub fn call(path: &str) -> Option<&'static Call> {
    let rest = path.strip_prefix("/v3/").or_else(|| path.strip_prefix("/v3beta/"))?;
    CALLS.iter().find(|call| call.path.strip_prefix("/v3/") == Some(rest))
}

impl Field {
    /// Whether this is the field's name in JSON, which is the name in the definition, or
    /// `inCamelCase`.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        let mut raise = false;
        let camel = self.name.chars().filter_map(|c| match c {
            '_' => {
                raise = true;
                None
            }
            c if std::mem::take(&mut raise) => Some(c.to_ascii_uppercase()),
            c => Some(c),
        });
        self.name == name || camel.eq(name.chars())
    }
}

impl Kind {
    /// The name of the type in definitions.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Int64 => "int64",
            Self::Uint32 => "uint32",
            Self::Uint64 => "uint64",
            Self::Enum(_) => "enum",
            Self::String => "string",
            Self::Bytes => "bytes",
            Self::Message(_) => "message",
        }
    }
}
