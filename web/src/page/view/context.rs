//! The state that all components share.

use leptos::prelude::*;

use crate::page::Page;
use crate::page::state::connection::Connection;

/// The state of the page that a component belongs to.
pub(crate) fn page() -> Page {
    expect_context::<Page>()
}

/// The client of the cluster, or of the backup, whose keys a component shows. It ends with the
/// login.
pub(crate) fn connection() -> Connection {
    expect_context::<Connection>()
}
