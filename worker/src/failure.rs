//! Gives the failures of a member's files their kind, by which the host decides.

use std::fmt::Display;

use api::{ErrorKind, Reason};
use js_sys::Reflect;
use storage::{FileError, FileErrorKind, LogError, OpenError, RestoreError};
use wasm_bindgen::prelude::*;

/// An error of the log or the store.
pub(crate) trait Failure: Display {
    /// Whether space is all that lacks. A file that has failed for good needs more than that.
    fn is_disk_full(&self) -> bool;
}

impl Failure for FileError {
    fn is_disk_full(&self) -> bool {
        self.kind == FileErrorKind::NoSpace
    }
}

impl Failure for LogError {
    fn is_disk_full(&self) -> bool {
        matches!(self, Self::NoSpace(_))
    }
}

impl Failure for OpenError {
    fn is_disk_full(&self) -> bool {
        match self {
            Self::Log(error) => error.is_disk_full(),
            Self::Store(error) => error.is_disk_full(),
            Self::InvalidGeneration(_) => false,
        }
    }
}

impl Failure for RestoreError {
    fn is_disk_full(&self) -> bool {
        match self {
            Self::Log(error) => error.is_disk_full(),
            Self::Store(error) => error.is_disk_full(),
            Self::NoSpace => true,
            Self::Invalid(_) | Self::NotOpen => false,
        }
    }
}

/// The reason for which a member halts after this failure.
pub(crate) fn reason_of(failure: &dyn Failure) -> Reason {
    let kind = failure.is_disk_full().then_some(ErrorKind::DiskFull);
    Reason { kind, text: failure.to_string() }
}

/// The exception for this failure. If the failure has a kind, the property `kind` has its name.
pub(crate) fn thrown(failure: impl Failure) -> JsError {
    let Reason { kind, text } = reason_of(&failure);
    let error = JsError::new(&text);
    if kind.is_some() {
        // The clone refers to the same object, which is new and so takes any property.
        let _ = Reflect::set(&error.clone().into(), &"kind".into(), &name_of(kind));
    }
    error
}

/// A kind as scripts know it: its name, or `undefined`.
pub(crate) fn name_of(kind: Option<ErrorKind>) -> JsValue {
    serde_wasm_bindgen::to_value(&kind).expect("a kind is serializable")
}
