//! The place of a section that the module `admin` draws. That is loaded when the first of them is
//! opened, and reaches the cluster through a port, as the terminal does.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::MessagePort;

use crate::browser::js;
use crate::browser::script::{self, CONSOLE};
use crate::data::state::opened_backup::OpenedBackup;
use crate::page::rules::section::Section;
use crate::page::state::ports::Ports;
use crate::page::view::context::{connection, page};
use crate::page::view::sections::sections;
use crate::reactive::{effect, memo};

#[component]
pub(crate) fn AdminSection(section: Section) -> impl IntoView {
    let (page, sections, backup) = (page(), sections(), expect_context::<OpenedBackup>());
    let (node, error) = (NodeRef::<html::Div>::new(), RwSignal::new(None));
    let (of_login, ports) = (connection(), Ports::new(page, connection()));
    let serve = Closure::<dyn Fn(MessagePort)>::new(move |port| ports.serve(port)).into_js_value();
    let (is_guest, is_drawn) =
        (memo(move || page.members.is_page_of_guest()), StoredValue::new(false));
    on_cleanup(move || {
        if is_drawn.get_value() {
            spawn_local(async { drop(script::call(CONSOLE, "closeRemoved", JsValue::NULL).await) });
        }
    });
    let is_shown = memo(move || sections.shows(section));
    effect(move || {
        let Some(element) = node.get().filter(|_| is_shown.get()) else { return };
        let is_backup = section == Section::Space && backup.file.with(Option::is_some);
        let connection = if is_backup { backup.connection } else { page.connection };
        let cluster = connection.cluster.get().map(|id| id.to_string());
        let view = js::object(&[
            ("element", element.into()),
            ("section", section.name().into()),
            ("serve", serve.clone()),
            ("cluster", cluster.into()),
            ("user", connection.login.user.get().into()),
            ("isBackup", is_backup.into()),
            ("isGuest", is_guest.get().into()),
        ]);
        is_drawn.set_value(true);
        of_login.spawn(async move { error.set(script::call(CONSOLE, "show", view).await.err()) });
    });
    let failure = |why| format!("This section could not be loaded ({why}). Reload the page.");
    view! {
        <p class="error" role="alert">{move || error.get().map(failure)}</p>
        <div class="loaded" node_ref=node></div>
    }
}
