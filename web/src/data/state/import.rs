//! Hands the files to import to the module `console`, which previews, imports and undoes them
//! (`web/admin/src/import`). It reaches the cluster through a port, as the terminal does.

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::{File, MessagePort};

use crate::browser::script::{self, CONSOLE};
use crate::browser::{js, visit};
use crate::page::Page;
use crate::page::state::connection::Connection;
use crate::page::state::ports::Ports;
use crate::shared::rules::progress::Progress;

/// The import of this page. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Import {
    page: Page,
    connection: Connection,
    /// The element in which the module draws.
    pub(crate) element: NodeRef<html::Div>,
    /// Whether the module shows anything or is writing, without its texts; or why it is not loaded.
    pub(crate) progress: RwSignal<Progress>,
    /// Whether to import into a cluster that is not new, overwriting its keys.
    pub(crate) overwrite: RwSignal<bool>,
    /// What the module knows of the page, from the first file on.
    row: StoredValue<Option<JsValue>, LocalStorage>,
}

impl Import {
    pub(crate) fn new(page: Page, connection: Connection) -> Self {
        let import = Self {
            page,
            connection,
            element: NodeRef::new(),
            progress: RwSignal::default(),
            overwrite: RwSignal::default(),
            row: StoredValue::default(),
        };
        visit::ask_before_leaving(move || import.progress.read().is_busy());
        connection.on_replaced(move || {
            import.close();
            import.progress.set(Progress::Idle);
        });
        on_cleanup(move || import.close());
        import
    }

    /// Previews or imports a file. A file that was dropped on the page is always previewed.
    pub(crate) fn choose(self, file: File, is_dropped: bool) {
        let row = self.row.get_value().unwrap_or_else(|| self.new_row());
        self.row.set_value(Some(row.clone()));
        let job =
            js::object(&[("row", row), ("file", file.into()), ("isDropped", is_dropped.into())]);
        self.connection.spawn(async move {
            if let Err(why) = script::call(CONSOLE, "importFile", job).await {
                let text = format!("The import could not be loaded ({why}). Reload the page.");
                self.progress.set(Progress::Failed(text));
            }
        });
    }

    fn new_row(self) -> JsValue {
        let ports = Ports::new(self.page, self.connection);
        let serve = Closure::<dyn Fn(MessagePort)>::new(move |port| ports.serve(port));
        let may_overwrite = Closure::<dyn Fn() -> bool>::new(move || {
            self.overwrite.try_get_untracked() == Some(true)
        });
        let report = Closure::<dyn Fn(bool, bool)>::new(move |is_shown, is_writing| {
            self.progress.try_set(match (is_shown, is_writing) {
                (_, true) => Progress::Busy(String::new()),
                (true, false) => Progress::Done(String::new()),
                (false, false) => Progress::Idle,
            });
        });
        js::object(&[
            ("element", self.element.get_untracked().into()),
            ("cluster", untrack(|| self.connection.describe()).into()),
            ("serve", serve.into_js_value()),
            ("mayOverwrite", may_overwrite.into_js_value()),
            ("report", report.into_js_value()),
        ])
    }

    /// Ends a running import, and drops the preview and the undo.
    fn close(self) {
        if let Some(row) = self.row.try_update_value(Option::take).flatten() {
            spawn_local(async { drop(script::call(CONSOLE, "closeImport", row).await) });
        }
    }
}
