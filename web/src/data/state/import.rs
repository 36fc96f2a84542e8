//! Imports a file of keys, into a new cluster or into one that has keys.
//!
//! The file is read twice: first to check that it is complete, then to put its keys. A file
//! that is not an export is turned into one by the module `console`, and shown first. So is an
//! export that would overwrite keys, or has objects of Kubernetes.

use api::kv::RangeRequest;
use api::session::{Request, Response};
use api::{Bytes, Code};
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::File;

use crate::browser::script::{self, CONSOLE};
use crate::browser::{files, js, time, visit};
use crate::data::rules::export::Reader;
use crate::data::rules::import::{self, Batcher, Overwritten, Pair, Replaces};
use crate::keys::rules::kube;
use crate::keys::state::bulk_undo::BulkUndo;
use crate::page::state::connection::Connection;
use crate::reactive::effect;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::text;
use crate::shared::state::progress;

const PIECE_BYTES: f64 = 1024.0 * 1024.0;

/// The number of attempts for a request, and their interval. A cluster may briefly have no leader.
const ATTEMPTS: u32 = 5;
const RETRY_INTERVAL_MS: u32 = 1000;

/// The beginning of an export.
const EXPORT_HEAD: &[u8] = br#"{"kvorum":"#;

/// A file whose keys wait for the user's confirmation.
#[derive(Clone)]
pub(crate) struct Preview {
    /// The file as the user has chosen it, and as an export.
    source: File,
    export: File,
    pub(crate) summary: String,
    /// The first keys with their values, one in a line.
    pub(crate) sample: String,
    /// A sentence about the keys that would be overwritten.
    pub(crate) overwritten: String,
    /// The number of values that are objects of Kubernetes.
    pub(crate) objects: u64,
}

impl Preview {
    fn of_export(file: File, (keys, objects): (u64, u64), overwritten: String) -> Self {
        let summary = format!("{}, read as an export, has {}.", file.name(), text::keys(keys));
        let (source, sample) = (file.clone(), String::new());
        Self { source, export: file, summary, sample, overwritten, objects }
    }
}

/// The import of this page. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Import {
    connection: Connection,
    pub(crate) progress: RwSignal<Progress>,
    /// Whether to import into a cluster that is not new, overwriting its keys.
    pub(crate) overwrite: RwSignal<bool>,
    /// The revision at which the keys that would be overwritten were last looked up.
    checked_revision: StoredValue<Option<i64>>,
    /// The name and size of the file whose import was interrupted. Choosing it again resumes the
    /// import, although the cluster is no longer new.
    unfinished_file: StoredValue<Option<(String, f64)>>,
    pub(crate) undo: BulkUndo,
    pub(crate) previewed: RwSignal<Option<Preview>, LocalStorage>,
    /// The text that is put before each key of a previewed file.
    pub(crate) prefix: RwSignal<String>,
    /// Incremented for each preview, so that an older one is dropped.
    previews: StoredValue<u64>,
    /// Whether the preview is of another file or prefix than the one that was chosen last.
    pub(crate) is_outdated: RwSignal<bool>,
    /// Whether the running import must send no further request.
    is_canceled: StoredValue<bool>,
}

impl Import {
    pub(crate) fn new(connection: Connection) -> Self {
        let import = Self {
            connection,
            progress: RwSignal::default(),
            overwrite: RwSignal::default(),
            checked_revision: StoredValue::default(),
            unfinished_file: StoredValue::new(None),
            undo: BulkUndo::new(connection),
            previewed: RwSignal::new_local(None),
            prefix: RwSignal::default(),
            previews: StoredValue::default(),
            is_outdated: RwSignal::default(),
            is_canceled: StoredValue::default(),
        };
        visit::ask_before_leaving(move || import.progress.read().is_busy());
        effect(move || {
            import.prefix.track();
            if let Some(preview) = import.previewed.get_untracked() {
                import.preview(preview.source);
            }
        });
        connection.on_replaced(move || {
            import.is_canceled.set_value(true);
            import.unfinished_file.set_value(None);
            if !import.progress.read().is_busy() {
                import.progress.set(Progress::Idle);
            }
        });
        import
    }

    /// Imports an export at once if it overwrites nothing and has no objects of Kubernetes, and
    /// previews any other file.
    pub(crate) fn choose(self, file: File) {
        self.connection.spawn(async move {
            match files::read(&file, 0.0, EXPORT_HEAD.len() as f64).await {
                Ok(head) if head == EXPORT_HEAD => self.check_export(file).await,
                _ => self.preview(file),
            }
        });
    }

    async fn check_export(self, file: File) {
        if self.progress.read_untracked().is_busy() {
            return;
        }
        self.cancel();
        self.is_canceled.set_value(false);
        if !self.overwrite.get_untracked() {
            return self.start(file, false);
        }
        self.progress.set(Progress::Busy("Checking the file…".into()));
        let check = async {
            let overwritten = self.overwritten(&file, || true).await?;
            if overwritten.count == 0 {
                return Ok(None);
            }
            let overwritten = overwritten.text(&self.connection.describe());
            Ok(Some(Preview::of_export(file.clone(), self.count(&file).await?, overwritten)))
        };
        let found: Result<_, String> = check.await;
        self.progress.set(found.clone().map_or_else(Progress::Failed, |_| Progress::Idle));
        match found {
            Ok(None) => self.start(file, false),
            Ok(preview) => self.previewed.set(preview),
            Err(_) => {}
        }
    }

    pub(crate) fn preview(self, source: File) {
        if self.progress.read_untracked().is_busy() {
            return;
        }
        self.previews.update_value(|previews| *previews += 1);
        let number = self.previews.get_value();
        let is_wanted = move || self.previews.get_value() == number;
        self.is_outdated.set(true);
        self.connection.spawn(async move {
            let preview = self.read_preview(source, is_wanted).await;
            if is_wanted() {
                self.progress
                    .set(preview.clone().map_or_else(Progress::Failed, |_| Progress::Idle));
                self.undo.progress.set(Progress::Idle);
                self.previewed.set(preview.ok());
                self.is_outdated.set(false);
            }
        });
    }

    async fn read_preview(
        self,
        source: File,
        is_wanted: impl Fn() -> bool,
    ) -> Result<Preview, String> {
        let prefix = self.prefix.get_untracked();
        let job = js::object(&[("file", source.clone().into()), ("prefix", prefix.into())]);
        let read = script::call(CONSOLE, "readImport", job).await?;
        let export: File = js::get(&read, "file").unchecked_into();
        let overwritten = self.describe_overwritten(&export, is_wanted).await;
        let (_, objects) = self.count(&export).await?;
        let text = |name| js::get_string(&read, name).unwrap_or_default();
        Ok(Preview {
            source,
            export,
            summary: text("summary"),
            sample: text("sample"),
            overwritten,
            objects,
        })
    }

    async fn describe_overwritten(self, export: &File, is_wanted: impl Fn() -> bool) -> String {
        match self.overwritten(export, is_wanted).await {
            Ok(overwritten) => overwritten.text(&self.connection.describe()),
            Err(why) => format!("It is unknown which keys would be overwritten. {why}"),
        }
    }

    /// Checks an export, and counts its keys and the objects of Kubernetes among them.
    async fn count(self, file: &File) -> Result<(u64, u64), String> {
        let mut objects = 0;
        let count = async |pairs: Option<Vec<Pair>>| {
            let is_object = |(key, value): &&Pair| kube::may_be_object(key, value);
            objects += pairs.iter().flatten().filter(is_object).count() as u64;
            Ok(())
        };
        Ok((self.read(file, count).await?, objects))
    }

    /// Finds the keys of an export that the cluster has.
    async fn overwritten(
        self,
        file: &File,
        is_wanted: impl Fn() -> bool,
    ) -> Result<Overwritten, String> {
        let (mut batcher, mut overwritten) = (Batcher::default(), Overwritten::default());
        let look_up = async |pairs: Option<Vec<Pair>>| {
            let is_last = pairs.is_none();
            batcher.push(pairs.into_iter().flatten().map(|(key, _)| (key, Bytes::new())).collect());
            while let Some(batch) = batcher.next(is_last).filter(|_| is_wanted()) {
                let answer = self.connection.request(&Overwritten::txn(&batch).into()).await.result;
                match answer.map_err(|error| format!("The cluster says: {}.", error.text()))? {
                    Response::Txn(answer) => overwritten.add(answer),
                    _ => return Err("The response has an unexpected type.".into()),
                }
            }
            Ok(())
        };
        let read = self.read(file, look_up).await;
        if is_wanted() {
            self.checked_revision.set_value(overwritten.revision);
        }
        read.map(|_| overwritten)
    }

    /// Stops the import, and closes the preview. Its prefix stays only for a resumption.
    pub(crate) fn cancel(self) {
        self.is_canceled.set_value(true);
        self.previews.update_value(|previews| *previews += 1);
        self.previewed.set(None);
        if self.unfinished_file.read_value().is_none() {
            self.prefix.set(String::new());
        }
        self.is_outdated.set(false);
    }

    /// Puts the keys of the preview, if that is still true.
    pub(crate) fn confirm(self) {
        let is_ready =
            !self.is_outdated.get_untracked() && !self.progress.read_untracked().is_busy();
        let Some(preview) = self.previewed.get_untracked().filter(|_| is_ready) else { return };
        self.is_canceled.set_value(false);
        if self.is_unfinished(&preview.export) && !self.overwrite.get_untracked() {
            return self.start(preview.export, true);
        }
        let check_and_run = async move {
            let overwritten = self.describe_overwritten(&preview.export, || true).await;
            if overwritten == preview.overwritten || self.is_canceled.get_value() {
                return self.run(preview.export, true).await;
            }
            self.previewed.set(Some(Preview { overwritten, ..preview }));
            Err("Nothing was put: the cluster has changed since the preview. Read it again.".into())
        };
        self.connection.spawn(progress::run(
            self.progress,
            "Checking the file…",
            Box::pin(check_and_run),
        ));
    }

    fn is_unfinished(self, file: &File) -> bool {
        self.unfinished_file.get_value() == Some((file.name(), file.size()))
    }

    /// Puts the keys of an export, if the cluster is new or `overwrite` is set. Objects of
    /// Kubernetes are put only after a preview.
    fn start(self, file: File, is_previewed: bool) {
        self.connection.spawn(progress::run(
            self.progress,
            "Checking the file…",
            Box::pin(self.run(file, is_previewed)),
        ));
    }

    async fn run(self, file: File, is_previewed: bool) -> Result<String, String> {
        let (total, objects) = self.count(&file).await?;
        let chosen = Some((file.name(), file.size()));
        if self.unfinished_file.get_value() != chosen && !self.overwrite.get_untracked() {
            self.ensure_new_cluster().await?;
        }
        if objects > 0 && !is_previewed {
            let overwritten = self.describe_overwritten(&file, || true).await;
            self.previewed.set(Some(Preview::of_export(file, (total, objects), overwritten)));
            return Ok(String::new());
        }
        if self.unfinished_file.get_value() != chosen {
            self.undo.remember(None);
        }
        // What was written during a pause is not the import's own.
        self.undo
            .import
            .update_value(|it| it.base_revision = it.base_revision.filter(|_| it.is_in_doubt));
        self.unfinished_file.set_value(chosen);
        let (mut batcher, mut done) = (Batcher::default(), 0);
        let put = async |pairs: Option<Vec<Pair>>| {
            let is_last = pairs.is_none();
            batcher.push(pairs.unwrap_or_default());
            while let Some(batch) = batcher.next(is_last) {
                self.put(&file, &batch).await.map_err(|why| {
                    format!(
                        "{why} {done} of {total} keys imported. Choose the same file to resume."
                    )
                })?;
                done += batch.len();
                self.progress.set(Progress::Busy(format!("Importing: {done} of {total} keys…")));
            }
            Ok(())
        };
        let keys = self.read(&file, put).await?;
        self.unfinished_file.set_value(None);
        self.undo.import.update_value(|import| import.keys = Some(keys));
        self.cancel();
        Ok(format!("{} imported.", text::keys(keys)))
    }

    /// Reads the whole file. `on_pairs` receives batches of pairs, and `None` at the end. Returns
    /// the number of pairs.
    async fn read(
        self,
        file: &File,
        mut on_pairs: impl AsyncFnMut(Option<Vec<Pair>>) -> Result<(), String>,
    ) -> Result<u64, String> {
        let (mut reader, mut offset) = (Reader::default(), 0.0);
        while offset < file.size() {
            let piece = files::read(file, offset, offset + PIECE_BYTES).await?;
            on_pairs(Some(reader.feed(&piece)?)).await?;
            offset += PIECE_BYTES;
        }
        on_pairs(None).await?;
        reader.end()
    }

    /// Fails unless the cluster is at revision 1.
    async fn ensure_new_cluster(self) -> Result<(), String> {
        let all_keys = RangeRequest {
            key: Bytes::from_static(&[0]),
            range_end: Bytes::from_static(&[0]),
            count_only: true,
            ..RangeRequest::default()
        };
        let answer = self.request_with_retries(&Request::Range(all_keys)).await?;
        match answer.header().revision {
            1 => Ok(()),
            revision => Err(format!(
                "This cluster is not new: it is at revision {revision}. Import into a new \
                 cluster, or allow overwriting keys."
            )),
        }
    }

    async fn put(self, file: &File, pairs: &[Pair]) -> Result<(), String> {
        let replaces = match self.overwrite.get_untracked() {
            true => self.checked_revision.get_value().map_or(Replaces::AnyKey, Replaces::KeysAt),
            false => Replaces::Nothing,
        };
        let txn = import::txn(pairs, replaces);
        if self.undo.import.with_value(|import| import.base_revision.is_none()) {
            let key = pairs.first().map(|(key, _)| key.clone()).unwrap_or_default();
            let read = RangeRequest { key, count_only: true, ..RangeRequest::default() };
            // A user who may only write is refused, and cannot undo anyway.
            let answer = self.request_with_retries(&read.into()).await;
            let revision = answer.ok().map(|answer| answer.header().revision);
            self.undo.import.update_value(|import| import.base_revision = revision);
        }
        let is_sent = !self.is_canceled.get_value();
        let answer = self.request_with_retries(&Request::Txn(txn)).await;
        self.undo.import.update_value(|import| import.is_in_doubt = is_sent && answer.is_err());
        match answer? {
            Response::Txn(answer) => {
                import::check_imported(pairs, &answer)?;
                self.undo.remember_puts(file.name(), pairs, &answer);
                Ok(())
            }
            _ => Err("The response has an unexpected type.".into()),
        }
    }

    async fn request_with_retries(self, request: &Request) -> Result<Response, String> {
        let mut attempts = 1;
        while !self.is_canceled.get_value() {
            match self.connection.request(request).await.result {
                Ok(response) => return Ok(response),
                Err(error) if attempts < ATTEMPTS && error.code() == Code::Unavailable => {
                    attempts += 1;
                    time::sleep(RETRY_INTERVAL_MS).await;
                }
                Err(error) => return Err(format!("It stopped: {}.", error.text())),
            }
        }
        Err("It was canceled.".into())
    }
}
