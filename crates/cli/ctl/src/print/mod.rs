//! The output formats.

mod fields;
mod json;
mod table;

use api::kv::KeyValue;

pub(crate) use fields::{Answer, Fields, event_type_name};
pub(crate) use json::{Json, Object};
pub(crate) use table::table;

/// The values of `--write-out`. `hex` is the flag `--hex`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Simple { hex: bool },
    Fields { hex: bool },
    Json { hex: bool },
    Protobuf,
    Table,
}

impl Format {
    pub(crate) fn from_name(name: &str, hex: bool) -> Option<Self> {
        Some(match name {
            "simple" => Self::Simple { hex },
            "fields" => Self::Fields { hex },
            "json" => Self::Json { hex },
            "protobuf" => Self::Protobuf,
            "table" => Self::Table,
            _ => return None,
        })
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Simple { .. } => "simple",
            Self::Fields { .. } => "fields",
            Self::Json { .. } => "json",
            Self::Protobuf => "protobuf",
            Self::Table => "table",
        }
    }

    pub(crate) fn is_simple(self) -> bool {
        matches!(self, Self::Simple { .. })
    }

    /// Formats keys and values, each on a line.
    pub(crate) fn pairs<'a>(self, pairs: impl IntoIterator<Item = &'a KeyValue>) -> Vec<u8> {
        let mut out = Vec::new();
        for pair in pairs {
            self.line(&pair.key, &mut out);
            self.line(&pair.value, &mut out);
        }
        out
    }

    /// Appends bytes and a newline.
    pub(crate) fn line(self, bytes: &[u8], out: &mut Vec<u8>) {
        match self {
            Self::Simple { hex: true } => {
                bytes.iter().for_each(|byte| out.extend(format!("\\x{byte:02x}").into_bytes()));
            }
            _ => out.extend_from_slice(bytes),
        }
        out.push(b'\n');
    }
}
