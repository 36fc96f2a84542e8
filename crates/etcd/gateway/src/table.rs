//! The calls and messages of etcd, in a table that the test `definitions` generates.

include!("definitions.in");

/// A call of etcd.
#[derive(Debug)]
pub struct Call {
    /// The path in the JSON gateway.
    pub path: &'static str,
    /// The path in gRPC.
    pub method: &'static str,
    /// The request type.
    pub request: &'static Message,
    /// The response type.
    pub response: &'static Message,
    /// Whether the client sends a stream of requests.
    pub is_client_streaming: bool,
    /// Whether the server sends a stream of responses.
    pub is_server_streaming: bool,
}

/// The fields of a message.
#[derive(Debug)]
pub struct Message {
    pub(crate) fields: &'static [Field],
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) number: u32,
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) is_list: bool,
    /// A bit mask, by field index, of this field and the others in its `oneof`.
    pub(crate) conflicts: u32,
}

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
    /// Whether a JSON key names this field, either as in the `.proto` file or in camelCase.
    pub(crate) fn matches_name(&self, name: &str) -> bool {
        let mut capitalize = false;
        let camel = self.name.chars().filter_map(|c| match c {
            '_' => {
                capitalize = true;
                None
            }
            c if std::mem::take(&mut capitalize) => Some(c.to_ascii_uppercase()),
            c => Some(c),
        });
        self.name == name || camel.eq(name.chars())
    }
}

impl Kind {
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
