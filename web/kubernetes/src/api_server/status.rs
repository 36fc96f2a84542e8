//! The API server's errors, in its words.

use std::fmt;

use crate::kind::Name;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    NotFound(Name),
    AlreadyExists(Name),
    Conflict(Name),
    /// An object is invalid: the field, and why.
    Invalid(Name, String),
    Forbidden(Name, String),
    BadRequest(String),
    /// A stored value cannot be read.
    Internal(String),
    /// etcd has refused a request with this text.
    Etcd(String),
    /// The model does not run on this data, for this reason.
    Foreign(&'static str),
}

impl Status {
    /// The line that kubectl prints for it.
    pub(crate) fn line(&self) -> String {
        let reason = match self {
            Self::NotFound(_) => " (NotFound)",
            Self::AlreadyExists(_) => " (AlreadyExists)",
            Self::Conflict(_) => " (Conflict)",
            Self::Forbidden(..) => " (Forbidden)",
            Self::BadRequest(_) => " (BadRequest)",
            Self::Internal(_) => " (InternalError)",
            Self::Etcd(_) => "",
            Self::Foreign(why) => return format!("error: {why}"),
            Self::Invalid(Name { kind, name, .. }, why) => {
                return format!("The {kind:?} {name:?} is invalid: {why}");
            }
        };
        format!("Error from server{reason}: {self}")
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |name: &Name| format!("{} {:?}", name.kind.resource().full_name(), name.name);
        match self {
            Self::NotFound(name) => write!(f, "{} not found", shown(name)),
            Self::AlreadyExists(name) => write!(f, "{} already exists", shown(name)),
            Self::Conflict(name) => write!(
                f,
                "Operation cannot be fulfilled on {}: the object has been modified; please apply \
                 your changes to the latest version and try again",
                shown(name)
            ),
            Self::Invalid(Name { kind, name, .. }, why) => {
                write!(f, "{kind:?} {name:?} is invalid: {why}")
            }
            Self::Forbidden(name, why) => write!(f, "{} is forbidden: {why}", shown(name)),
            Self::BadRequest(text) | Self::Internal(text) | Self::Etcd(text) => f.write_str(text),
            Self::Foreign(why) => f.write_str(why),
        }
    }
}
