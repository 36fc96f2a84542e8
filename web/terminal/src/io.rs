//! The terminal in which commands run. A JavaScript object provides its input and output.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use api::Bytes;
use api::history::HistoryRow;
use backup::{Import, Metadata, Source};
use ctl::{DataDir, File, Host, RestoredMember, Target};
use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{Blob, MessagePort};

use crate::control_plane::{self, DATABASE, MANIFEST};
use crate::endpoints::Page;
use crate::files::{self, Files};
use crate::model::Model;
use crate::node_status::Members;
use crate::origins;
use crate::session::Session;

const UNHEALTHY_HINT: &str = "Hint: etcd changes its members only if a majority is left running, \
    and counts a member once it has been connected for five seconds. Wait, and try again. \
    `etcdctl endpoint health --cluster` shows which members are down.";

#[wasm_bindgen]
extern "C" {
    /// The input and output of one command, implemented in `web/assets/terminal.js`.
    #[derive(Clone)]
    pub type Io;

    /// Opens a port through which the page forwards requests: to this member of its own, or else
    /// to any member. The empty name stands for the backup that the page has opened.
    #[wasm_bindgen(method)]
    pub(crate) fn connect(this: &Io, member: Option<&str>) -> MessagePort;

    #[wasm_bindgen(method)]
    fn describe(this: &Io) -> Description;

    #[wasm_bindgen(method)]
    pub(crate) fn print(this: &Io, text: &str);

    /// Prints an error message.
    #[wasm_bindgen(method)]
    pub(crate) fn complain(this: &Io, text: &str);

    /// Resolves to the next line of input, or to `undefined` when the input has ended.
    #[wasm_bindgen(method)]
    pub(crate) fn line(this: &Io) -> Promise;

    /// Asks for a password. Resolves to the line of input, which is not shown.
    #[wasm_bindgen(method)]
    fn password(this: &Io, prompt: &str) -> Promise;

    /// Resolves when the user interrupts the command.
    #[wasm_bindgen(method)]
    pub(crate) fn interrupted(this: &Io) -> Promise;

    /// Offers a file for download.
    #[wasm_bindgen(method)]
    fn save(this: &Io, name: &str, parts: &Array);

    /// Tells the page of something that lessons count.
    #[wasm_bindgen(method)]
    pub(crate) fn count(this: &Io, fact: &str);

    /// Sends an event to the window. With `start-etcd`, `detail` also restarts the API server.
    #[wasm_bindgen(method)]
    pub(crate) fn announce(this: &Io, name: &str, detail: bool);

    /// Shows the editor of a manifest.
    #[wasm_bindgen(method, js_name = editManifest)]
    pub(crate) fn edit_manifest(this: &Io, path: &str);

    /// The page's description of itself, with the fields of [`Page`].
    type Description;

    #[wasm_bindgen(method, getter)]
    fn url(this: &Description) -> Option<String>;

    #[wasm_bindgen(method, getter, js_name = isServer)]
    fn is_server(this: &Description) -> bool;

    #[wasm_bindgen(method, getter, js_name = isInBrowser)]
    fn is_in_browser(this: &Description) -> bool;

    #[wasm_bindgen(method, getter, js_name = isLesson)]
    fn is_lesson(this: &Description) -> Option<bool>;

    #[wasm_bindgen(method, getter)]
    fn hosted(this: &Description) -> Vec<String>;

    #[wasm_bindgen(method, getter, js_name = hasLeader)]
    fn has_leader(this: &Description) -> Option<bool>;

    #[wasm_bindgen(method, getter)]
    fn stopped(this: &Description) -> Option<Vec<String>>;

    #[wasm_bindgen(method, getter)]
    fn backup(this: &Description) -> Option<String>;

    #[wasm_bindgen(method, getter)]
    fn model(this: &Description) -> Option<Model>;

    #[wasm_bindgen(js_name = setTimeout)]
    fn set_timeout(callback: &js_sys::Function, milliseconds: i32);

    #[wasm_bindgen(js_namespace = performance, js_name = now)]
    fn now() -> f64;
}

impl Io {
    /// The name of the backup that the page shows in place of its cluster.
    pub(crate) fn backup(&self) -> Option<String> {
        self.describe().backup()
    }

    /// The model of Kubernetes, while a lesson runs it.
    pub(crate) fn model(&self) -> Option<Model> {
        self.describe().model()
    }

    /// Whether a lesson runs the command, for which the user's variables do not count.
    pub(crate) fn is_lesson(&self) -> bool {
        self.describe().is_lesson() == Some(true)
    }

    /// The state of the members. Only the user's terminal is told of their faults.
    pub(crate) fn members(&self) -> Members {
        let page = self.describe();
        Members {
            has_leader: page.has_leader() != Some(false),
            stopped: page.stopped().unwrap_or_default(),
        }
    }

    /// The page that shows the terminal.
    pub(crate) fn page(&self) -> Page {
        let page = self.describe();
        Page {
            url: page.url(),
            is_server: page.is_server(),
            is_in_browser: page.is_in_browser(),
            hosted: page.hosted(),
        }
    }
}

/// A terminal that runs one command.
pub(crate) struct Terminal {
    io: Io,
    variables: Vec<(String, String)>,
    /// Whether the command reads the backup that the page shows.
    reads_backup: bool,
    /// Whether the command handles an interruption itself.
    handles_interrupt: Cell<bool>,
    /// Whether the command has connected with a client certificate.
    has_certificate: Cell<bool>,
    /// The contents of the file that the command has opened last.
    opened: RefCell<Bytes>,
}

impl Terminal {
    pub(crate) fn new(io: Io, variables: Vec<(String, String)>, reads_backup: bool) -> Self {
        let (handles_interrupt, has_certificate, opened) = <_>::default();
        Self { io, variables, reads_backup, handles_interrupt, has_certificate, opened }
    }

    /// Resolves when the command must be aborted: at the first interrupt, or at the second if the
    /// command handles the first itself.
    pub(crate) async fn killed(&self) {
        self.interruption().await;
        if self.handles_interrupt.get() {
            self.interruption().await;
        }
    }

    async fn interruption(&self) {
        // Ignore the result: the promise is never rejected.
        let _ = JsFuture::from(self.io.interrupted()).await;
    }
}

impl Host for Terminal {
    type Cluster = Session;

    fn connect(&self, target: Target) -> Result<Session, String> {
        if self.reads_backup {
            return Ok(Session::of_backup(&self.io));
        } else if self.io.page().is_in_browser {
            files::with(|files| control_plane::check_tls(files, &target))?;
            self.has_certificate.set(target.certificate.is_some());
        } else if target.authority.is_some() || target.certificate.is_some() {
            return Err("a page reads no certificates, and uses its own connection: leave out \
                        --cacert, --cert and --key"
                .into());
        }
        Ok(Session::new(&self.io, target.endpoints, target.token))
    }

    fn kubernetes_reader(&self) -> std::rc::Rc<k8s::Reader> {
        crate::objects::READER.with_borrow(Clone::clone)
    }

    fn connects_to_backup(&self) -> bool {
        self.reads_backup
    }

    fn page_endpoint(&self) -> Option<String> {
        Some(self.io.page().endpoint().to_owned())
    }

    fn print(&self, bytes: &[u8]) {
        self.io.print(&String::from_utf8_lossy(bytes));
    }

    fn print_summary(&self, bytes: &[u8]) {
        self.print(bytes);
    }

    fn print_error(&self, bytes: &[u8]) {
        match String::from_utf8_lossy(bytes) {
            text if text.contains(api::Error::Unhealthy.text()) => {
                self.io.complain(&format!("{}\n{UNHEALTHY_HINT}\n", text.trim_end()));
            }
            text => self.io.complain(&text),
        }
    }

    fn variables(&self) -> Vec<(String, String)> {
        self.variables.clone()
    }

    async fn line(&self) -> Vec<u8> {
        let line = JsFuture::from(self.io.line()).await.ok().and_then(|line| line.as_string());
        line.map(|line| line + "\n").unwrap_or_default().into_bytes()
    }

    async fn remaining_input(&self) -> Vec<u8> {
        let mut all = Vec::new();
        loop {
            match self.line().await {
                line if line.is_empty() => return all,
                line => all.extend(line),
            }
        }
    }

    async fn password(&self, prompt: &str) -> Result<String, String> {
        let typed = JsFuture::from(self.io.password(prompt)).await.ok();
        typed.and_then(|typed| typed.as_string()).ok_or_else(|| "nothing was typed".into())
    }

    fn now(&self) -> Duration {
        Duration::from_secs_f64(now() / 1000.0)
    }

    async fn sleep(&self, time: Duration) {
        let milliseconds = i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
        let timer = Promise::new(&mut |resolve, _| set_timeout(&resolve, milliseconds));
        // Ignore the result: the promise is never rejected.
        let _ = JsFuture::from(timer).await;
    }

    async fn interrupted(&self) {
        self.handles_interrupt.set(true);
        self.interruption().await;
    }

    async fn run(&self, words: &[Bytes], _: Vec<(&'static str, String)>) -> Result<u8, String> {
        let program = words.first().map(|word| String::from_utf8_lossy(word)).unwrap_or_default();
        Err(format!("a page cannot run programs: `{program}` cannot be started"))
    }

    fn open(&self, path: &str) -> Result<Arc<dyn Source>, String> {
        let contents = files::with(|files| files.read(path))?;
        self.opened.replace(contents.clone());
        Ok(Arc::new(contents))
    }

    fn create_data_dir(
        &self,
        path: &str,
        _: &Import,
        _: &RestoredMember,
    ) -> Result<impl DataDir, String> {
        files::with(|files| files.check_empty(path))?;
        let snapshot = self.opened.borrow().clone();
        Ok(OutputDir { io: &self.io, path: path.to_owned(), snapshot, rows: Vec::new() })
    }

    fn step_after_restore(&self, dir: &str, _: &RestoredMember) -> String {
        match self.io.page().is_in_browser {
            true => format!(
                "etcd still runs on its old data\nHint: edit its manifest with `vi {MANIFEST}`, so \
                 that the volume etcd-data is {dir}."
            ),
            false => "the directory is only in this page's memory; restore the downloaded file \
                      with kvorum ctl in a shell"
                .into(),
        }
    }

    fn create(&self, path: &str) -> Result<impl File, String> {
        files::with(|files| files.check_creatable(path))?;
        if files::with(|files| control_plane::is_installed(files, path)) {
            return Err(format!("{path} belongs to the node: name a new file"));
        }
        let name = path.to_owned();
        Ok(OutputFile { terminal: self, name, parts: Array::new(), contents: Some(Vec::new()) })
    }
}

/// A data directory that is being restored. It gets a database as from etcdutl, for later commands.
struct OutputDir<'t> {
    io: &'t Io,
    path: String,
    /// The file that is restored.
    snapshot: Bytes,
    /// The rows, which share the memory of the stored backup.
    rows: Vec<HistoryRow>,
}

impl DataDir for OutputDir<'_> {
    fn add(&mut self, rows: Vec<HistoryRow>) -> Result<(), String> {
        self.rows.extend(rows);
        Ok(())
    }

    fn finish(self, metadata: Metadata) -> Result<(), String> {
        let (rows, mut database) = (|| self.rows.iter().cloned().map(Ok), Vec::new());
        let written = backup::write(&metadata, rows, |bytes| {
            database.extend_from_slice(bytes);
            Ok(())
        });
        written.map_err(|error| error.to_string())?;
        if !files::with(|files| files.write(&format!("{}/{DATABASE}", self.path), database)) {
            return Err(
                "the terminal's files are limited to 256 MiB: remove some with rm, or use \
                        Restore under Data"
                    .into(),
            );
        }
        files::with(|files| origins::note_restored(files, &self.path, &self.snapshot));
        self.io.count("restores");
        Ok(())
    }
}

/// A file that is being written. When finished, it is downloaded, and kept in memory for later
/// commands.
struct OutputFile<'t> {
    terminal: &'t Terminal,
    name: String,
    /// The chunks of the download, as blobs.
    parts: Array,
    /// The contents for other commands; `None` if they are too large.
    contents: Option<Vec<u8>>,
}

impl File for OutputFile<'_> {
    fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        // Wrap each chunk in a blob, which the browser can move from memory to disk.
        let part = Blob::new_with_u8_slice_sequence(&Array::of1(&js_sys::Uint8Array::from(bytes)));
        self.parts.push(part.map_err(|_| "the browser has no space for the file")?.as_ref());
        let fits = |contents: &Vec<u8>| Files::is_within_limit(contents.len() + bytes.len());
        self.contents = self.contents.take().filter(fits);
        if let Some(contents) = &mut self.contents {
            contents.extend_from_slice(bytes);
        }
        Ok(())
    }

    fn finish(self) -> Result<(), String> {
        let Terminal { io, has_certificate, .. } = self.terminal;
        io.save(self.name.rsplit('/').next().unwrap_or(&self.name), &self.parts);
        if has_certificate.get() {
            io.count("backups with certificates");
        }
        if let Some(contents) = self.contents {
            if has_certificate.get() {
                files::with(|files| origins::note_certified(files, &contents));
            }
            files::with(|files| files.write(&self.name, contents));
        }
        Ok(())
    }
}
