//! Mounts views for the component tests in `web/tests/browser`, without a page around them.

use api::identity::ClusterId;
use client::Input;
use leptos::prelude::*;
use web_sys::HtmlElement;

use crate::keys::view::panel::KeysPanel;
use crate::page::rules::route::Route;
use crate::page::state::connection::{Carrier, Connection};
use crate::shared::view::confirm;

/// A view with a connection whose other end is the test's. Dropping it removes the view.
pub struct Mounted {
    connection: Connection,
    cluster: RwSignal<Option<ClusterId>>,
    owner: Owner,
    _view: UnmountHandle<leptos::tachys::view::any_view::AnyViewState>,
}

impl Mounted {
    /// Mounts the section *Keys*. `send` gets the session and the encoded `ClientMessage`.
    pub fn keys(parent: HtmlElement, send: Box<dyn Fn(u64, Vec<u8>)>) -> Self {
        confirm::ignore_repeats();
        let cluster = RwSignal::new(Some(ClusterId(1)));
        let connection = Connection::new(Memo::new(move |_| cluster.get()), Memo::new(|_| true));
        connection.set_carrier(TestCarrier(send));
        connection.set_route(Some(Route::Hub));
        let cluster_of_login = connection.of_login();
        cluster_of_login.poll_access();
        let panel = move || {
            provide_context(cluster_of_login);
            view! { <KeysPanel cluster=cluster_of_login/> }.into_any()
        };
        let owner = Owner::new();
        let view = owner.with(|| mount_to(parent, panel));
        Self { connection, cluster, owner, _view: view }
    }

    /// Delivers an encoded `ServerMessage`.
    pub fn receive(&self, session: u64, body: &[u8]) {
        self.connection.handle_answer(&Route::Hub, Input::Message { session, body });
    }

    /// Gives the cluster another id, as a restore does.
    pub fn replace_cluster(&self) {
        self.cluster.update(|id| *id = id.map(|ClusterId(old)| ClusterId(old + 1)));
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        // The view's tasks and timers must not outlive its signals.
        self.connection.end_login();
        self.owner.cleanup();
    }
}

struct TestCarrier(Box<dyn Fn(u64, Vec<u8>)>);

impl Carrier for TestCarrier {
    fn send(&self, _: &Route, session: u64, body: Vec<u8>) {
        self.0(session, body);
    }

    fn name(&self) -> String {
        "test".into()
    }

    fn describe(&self) -> String {
        "the cluster “test”".into()
    }

    fn member_name(&self, _: u64) -> String {
        "1".into()
    }
}
