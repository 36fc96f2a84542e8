//! Imports a file of keys, into a new cluster or into one that has keys.
//!
//! The file is read twice: first to check that it is complete, then to put its keys. A file
//! that is not an export is turned into one by the module `console`, and shown first.

use api::kv::RangeRequest;
use api::session::{Request, Response};
use api::{Bytes, Code};
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::spawn_local;
use web_sys::File;

use super::{BulkUndo, Page, progress};
use crate::browser::script::{self, CONSOLE};
use crate::browser::{files, js, time};
use crate::rules::export::Reader;
use crate::rules::import::{self, Batcher, Pair};
use crate::rules::progress::Progress;
use crate::rules::text;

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
}

/// The import of this page. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Import {
    page: Page,
    pub(crate) progress: RwSignal<Progress>,
    /// Whether to import into a cluster that is not new, overwriting its keys.
    pub(crate) overwrite: RwSignal<bool>,
    /// The name and size of the file whose import was interrupted. Choosing it again resumes the
    /// import, although the cluster is no longer new.
    unfinished_file: StoredValue<Option<(String, f64)>>,
    pub(crate) undo: BulkUndo,
    pub(crate) previewed: RwSignal<Option<Preview>, LocalStorage>,
    /// The text that is put before each key of a previewed file.
    pub(crate) prefix: RwSignal<String>,
}

impl Import {
    pub(crate) fn new(page: Page) -> Self {
        let import = Self {
            page,
            progress: RwSignal::default(),
            overwrite: RwSignal::default(),
            unfinished_file: StoredValue::new(None),
            undo: BulkUndo::new(page.connection),
            previewed: RwSignal::new_local(None),
            prefix: RwSignal::default(),
        };
        Effect::new(move |_| {
            import.prefix.track();
            if let Some(preview) = import.previewed.get_untracked() {
                import.preview(preview.source);
            }
        });
        import
    }

    /// Imports an export at once, and previews any other file.
    pub(crate) fn choose(self, file: File) {
        spawn_local(async move {
            match files::read(&file, 0.0, EXPORT_HEAD.len() as f64).await {
                Ok(head) if head == EXPORT_HEAD => self.start(file),
                _ => self.preview(file),
            }
        });
    }

    pub(crate) fn preview(self, source: File) {
        let prefix = self.prefix.get_untracked();
        let job = js::object(&[("file", source.clone().into()), ("prefix", (&prefix).into())]);
        spawn_local(async move {
            let read = script::call(CONSOLE, "readImport", job).await;
            if self.prefix.get_untracked() != prefix || self.progress.read_untracked().is_busy() {
                return;
            }
            self.progress.set(read.clone().map_or_else(Progress::Failed, |_| Progress::Idle));
            self.undo.progress.set(Progress::Idle);
            self.previewed.set(read.ok().map(|read| Preview {
                source,
                export: js::get(&read, "file").unchecked_into(),
                summary: js::get_string(&read, "summary").unwrap_or_default(),
                sample: js::get_string(&read, "sample").unwrap_or_default(),
            }));
        });
    }

    /// Puts the keys of the preview.
    pub(crate) fn confirm(self) {
        if let Some(preview) = self.previewed.get_untracked() {
            self.start(preview.export);
        }
    }

    /// Puts the keys of an export, if the cluster is new or `overwrite` is set.
    fn start(self, file: File) {
        spawn_local(progress::run(self.progress, "Checking the file…", Box::pin(self.run(file))));
    }

    async fn run(self, file: File) -> Result<String, String> {
        let total = self.read(&file, async |_| Ok(())).await?;
        let chosen = Some((file.name(), file.size()));
        if self.unfinished_file.get_value() != chosen && !self.overwrite.get_untracked() {
            self.ensure_new_cluster().await?;
        }
        if self.unfinished_file.get_value() != chosen {
            self.undo.remember(None);
        }
        self.unfinished_file.set_value(chosen);
        let (mut batcher, mut done) = (Batcher::default(), 0);
        let put = async |pairs: Option<Vec<Pair>>| {
            let is_last = pairs.is_none();
            batcher.push(pairs.unwrap_or_default());
            while let Some(batch) = batcher.next(is_last) {
                self.put(&batch).await.map_err(|why| {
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
        self.previewed.set(None);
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

    async fn put(self, pairs: &[Pair]) -> Result<(), String> {
        let txn = import::txn(pairs, self.overwrite.get_untracked());
        match self.request_with_retries(&Request::Txn(txn)).await? {
            Response::Txn(answer) => {
                import::check_imported(pairs, &answer)?;
                self.undo.remember_puts(&answer);
                Ok(())
            }
            _ => Err("The response has an unexpected type.".into()),
        }
    }

    async fn request_with_retries(self, request: &Request) -> Result<Response, String> {
        let mut attempts = 1;
        loop {
            match self.page.connection.request(request).await.result {
                Ok(response) => return Ok(response),
                Err(error) if attempts < ATTEMPTS && error.code() == Code::Unavailable => {
                    attempts += 1;
                    time::sleep(RETRY_INTERVAL_MS).await;
                }
                Err(error) => return Err(format!("It stopped: {}.", error.text())),
            }
        }
    }
}
