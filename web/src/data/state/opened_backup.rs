//! A backup that the user looks into. A Worker reads the file, and answers reads as a member would.

use std::rc::Rc;

use api::identity::ClusterId;
use client::Input;
use js_sys::{Function, Uint8Array};
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::File;

use crate::browser::js;
use crate::browser::script::{self, CONSOLE};
use crate::data::rules::overview::Column;
use crate::page::rules::route::Route;
use crate::page::state::connection::{Carrier, Connection, now};
use crate::reactive::memo;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::text;

/// The backup that *Keys* and *Space* show in place of the cluster, and *Export* saves. Copies
/// share the same state.
#[derive(Clone, Copy)]
pub(crate) struct OpenedBackup {
    pub(crate) connection: Connection,
    /// The file, from when it is chosen until it is closed.
    pub(crate) file: RwSignal<Option<Rc<File>>, LocalStorage>,
    /// `Done` describes the backup, once it can be read.
    pub(crate) progress: RwSignal<Progress>,
    /// What it has of Kubernetes, once it can be read.
    pub(crate) overview: StoredValue<Vec<Column>>,
    /// The function that sends a message to the Worker.
    send: StoredValue<Option<Function>, LocalStorage>,
}

impl OpenedBackup {
    pub(crate) fn new() -> Self {
        let progress = RwSignal::new(Progress::Idle);
        let is_read = memo(move || progress.with(|state| matches!(state, Progress::Done(_))));
        // Each file counts as another cluster.
        let cluster = memo(move || is_read.get().then(|| ClusterId(now())));
        let (connection, file) = (Connection::new(cluster, is_read), RwSignal::new_local(None));
        let (overview, send) = <_>::default();
        let backup = Self { connection, file, progress, overview, send };
        connection.set_carrier(backup);
        backup
    }

    pub(crate) fn file_name(self) -> Option<String> {
        self.file.with(|file| file.as_ref().map(|file| file.name()))
    }

    /// Reads a file, in place of the one before.
    pub(crate) fn open(self, file: File) {
        self.forget();
        let connection = self.connection.of_login();
        let is_current = move || !connection.has_ended();
        self.file.set(Some(Rc::new(file.clone())));
        self.progress.set(Progress::Busy("Reading…".into()));
        let show = Closure::<dyn Fn(String)>::new(move |line| {
            if is_current() {
                self.progress.set(Progress::Busy(line));
            }
        });
        let receive = Closure::<dyn Fn(f64, Vec<u8>)>::new(move |session: f64, body: Vec<u8>| {
            let message = Input::Message { session: session as u64, body: &body };
            self.connection.handle_answer(&Route::Backup, message);
        });
        let job = js::object(&[
            ("file", file.into()),
            ("show", show.into_js_value()),
            ("receive", receive.into_js_value()),
        ]);
        spawn_local(async move {
            match script::call(CONSOLE, "openBackup", job).await {
                _ if !is_current() => {}
                Err(why) => self.progress.set(Progress::Failed(text::sentence(&why) + ".")),
                Ok(opened) => {
                    self.send.set_value(js::get(&opened, "send").dyn_into().ok());
                    let overview = js::get_string(&opened, "overview").unwrap_or_default();
                    self.overview.set_value(serde_json::from_str(&overview).unwrap_or_default());
                    self.connection.set_route(Some(Route::Backup));
                    let summary = js::get_string(&opened, "summary").unwrap_or_default();
                    self.progress.set(Progress::Done(summary));
                }
            }
        });
    }

    /// Goes back to the cluster.
    pub(crate) fn close(self) {
        if self.file.with_untracked(Option::is_none) {
            return;
        }
        self.forget();
        spawn_local(async { drop(script::call(CONSOLE, "closeBackup", JsValue::UNDEFINED).await) });
    }

    fn forget(self) {
        // What was read from a file ends with it, as what was read from a cluster does with a
        // login.
        self.connection.end_login();
        self.connection.set_route(None);
        self.file.set(None);
        self.progress.set(Progress::Idle);
    }
}

impl Carrier for OpenedBackup {
    fn send(&self, _: &Route, session: u64, body: Vec<u8>) {
        let (session, body) = ((session as f64).into(), Uint8Array::from(&*body));
        // Posting a message cannot fail.
        let _ = self.send.get_value().map(|send| send.call2(&JsValue::UNDEFINED, &session, &body));
    }

    fn name(&self) -> String {
        self.member_name(0).trim_end_matches(".db").into()
    }

    fn describe(&self) -> String {
        format!("the backup {}", self.member_name(0))
    }

    fn member_name(&self, _: u64) -> String {
        untrack(|| self.file_name()).unwrap_or_default()
    }
}
