//! The state that all components share.

use leptos::prelude::*;

use crate::page::{Connection, Page};

/// The state of the page that a component belongs to.
pub(super) fn page() -> Page {
    expect_context::<Page>()
}

/// The client of the cluster, or of the backup, whose keys a component shows. It ends with the
/// login.
pub(super) fn connection() -> Connection {
    expect_context::<Connection>()
}
