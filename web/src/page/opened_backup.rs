//! A backup that the user looks into. A Worker reads the file, and answers reads as a member would.

use std::rc::Rc;

use api::identity::ClusterId;
use client::Input;
use js_sys::{Function, Uint8Array};
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;
use web_sys::File;

use super::connection::{Carrier, Connection};
use crate::browser::js;
use crate::browser::script::{self, CONSOLE};
use crate::rules::progress::Progress;
use crate::rules::route::Route;
use crate::rules::text;

/// The backup that *Keys* and *Space* show in place of the cluster. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct OpenedBackup {
    pub(crate) connection: Connection,
    /// The file, from when it is chosen until it is closed.
    pub(crate) file: RwSignal<Option<Rc<File>>, LocalStorage>,
    /// `Done` describes the backup, once it can be read.
    pub(crate) progress: RwSignal<Progress>,
    /// Incremented for each file, so that it counts as another cluster.
    number: RwSignal<u64>,
    /// The function that sends a message to the Worker.
    send: StoredValue<Option<Function>, LocalStorage>,
}

impl OpenedBackup {
    pub(crate) fn new() -> Self {
        let (progress, number) = (RwSignal::new(Progress::Idle), RwSignal::new(0));
        let is_read = Memo::new(move |_| progress.with(|state| matches!(state, Progress::Done(_))));
        let cluster = Memo::new(move |_| is_read.get().then(|| ClusterId(number.get())));
        let (connection, file) = (Connection::new(cluster, is_read), RwSignal::new_local(None));
        let backup = Self { connection, file, progress, number, send: StoredValue::default() };
        connection.set_carrier(backup);
        backup
    }

    pub(crate) fn name(self) -> Option<String> {
        self.file.with(|file| file.as_ref().map(|file| file.name()))
    }

    /// Reads a file, in place of the one before.
    pub(crate) fn open(self, file: File) {
        self.forget();
        let number = self.number.get_untracked();
        let is_current = move || self.number.get_untracked() == number;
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
                    self.connection.set_route(Some(Route::Backup));
                    let summary = js::get_string(&opened, "summary").unwrap_or_default();
                    self.progress.set(Progress::Done(summary));
                }
            }
        });
    }

    /// Goes back to the cluster.
    pub(crate) fn close(self) {
        self.forget();
        spawn_local(async { drop(script::call(CONSOLE, "closeBackup", JsValue::UNDEFINED).await) });
    }

    fn forget(self) {
        self.connection.set_route(None);
        self.number.update(|number| *number += 1);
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

    fn member_name(&self, _: u64) -> String {
        untrack(|| self.name()).unwrap_or_default()
    }
}
