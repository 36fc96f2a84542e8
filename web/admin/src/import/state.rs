//! The stages of the row *Import*, from the choice of a file to the undo.
//!
//! ```text
//!                         ┌─ another prefix ─┐
//!           file          ▼                  │        confirm
//!  Idle ──────────────► Reading ───────► Previewed ──────────► Putting ──► Idle
//!                         │                  ▲                  │  ▲   done, or canceled
//!                         │                  └──── stopped ─────┘  │
//!                         └──────── an export that is harmless ────┘
//!
//!           undo
//!  Idle ──────────────► Asking, for objects of Kubernetes ──► Undoing ──► Idle
//! ```
//!
//! `Putting` and `Undoing` write, and end only with their task. From any other stage, a file leads
//! to `Reading`, an undo to `Asking` or `Undoing`, and *Cancel* to `Idle`.

use std::cell::Cell;
use std::rc::Rc;

use api::kv::{TxnRequest, TxnResponse};
use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use kvorum_web::parts::{read_file, restore_focus_after_render, sleep};
use kvorum_web::shared::rules::progress::Progress;
use kvorum_web::shared::rules::text;
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use web_sys::File;

use super::batches::{Doubtful, Export};
use super::journal::Journal;
use super::plan::Plan;
use super::requests::{Session, Stop};
use super::texts::reason;
use super::{Converted, EXPORT_HEAD, convert};
use crate::page::PageHandle;

/// The size of the largest file that is converted to an export. It is read as a whole.
const CONVERTED_BYTES_MAX: u64 = 64 * 1024 * 1024;
const PIECE_BYTES: u64 = 1024 * 1024;
const RETRY_INTERVAL_MS: u32 = 1000;
const CHECKING: &str = "Checking the file…";

#[wasm_bindgen]
extern "C" {
    /// The part of the row that the page draws: see `web/src/data/state/import.rs`.
    pub type Row;

    /// The cluster in words.
    #[wasm_bindgen(method, getter)]
    fn cluster(this: &Row) -> String;

    /// Whether the user allows an import into a cluster that is not new.
    #[wasm_bindgen(method, js_name = mayOverwrite)]
    fn may_overwrite(this: &Row) -> bool;

    /// Tells the page whether the import shows anything, and whether it is writing.
    #[wasm_bindgen(method)]
    pub(super) fn report(this: &Row, is_shown: bool, is_writing: bool);
}

pub(super) enum Stage {
    Idle,
    /// A file is read, and its keys are looked up. The preview is that of the former prefix.
    Reading(Task, Option<Preview>),
    /// The keys that are left wait for the user's confirmation.
    Previewed(Preview, Box<Plan>),
    Putting(Task, Preview),
    /// An undo waits for the user's confirmation.
    Asking,
    Undoing,
}

/// A file, as it is shown before its keys are put.
#[derive(Clone)]
pub(super) struct Preview {
    /// The file that the user has chosen.
    file: File,
    export: Content,
    pub(super) summary: String,
    /// The first keys with their values, one in a line.
    pub(super) sample: String,
    /// A sentence about the keys that would be overwritten.
    pub(super) overwritten: String,
    /// A sentence about the keys whose lease the file lacks, if there are any.
    pub(super) doubtful: String,
    /// The number of values that are objects of Kubernetes.
    pub(super) objects: u64,
}

/// The keys of a file, as an export.
#[derive(Clone)]
enum Content {
    File(File),
    Converted(Rc<String>),
}

/// The session of a running stage. Clones share their cancellation.
#[derive(Clone)]
pub(super) struct Task {
    import: Import,
    is_canceled: Rc<Cell<bool>>,
}

/// The state of the row. Copies share it.
#[derive(Clone, Copy)]
pub(super) struct Import {
    page: PageHandle,
    pub(super) row: StoredValue<Row, LocalStorage>,
    pub(super) stage: RwSignal<Stage, LocalStorage>,
    /// The progress of the running stage, or the outcome of the last one.
    pub(super) progress: RwSignal<Progress>,
    /// The puts that can be undone. A task that writes holds them until it ends.
    pub(super) journal: RwSignal<Journal>,
    /// The text that is put before each key.
    pub(super) prefix: RwSignal<String>,
    pub(super) doubtful: RwSignal<Doubtful>,
}

impl Stage {
    pub(super) fn preview(&self) -> Option<&Preview> {
        match self {
            Self::Reading(_, preview) => preview.as_ref(),
            Self::Previewed(preview, _) | Self::Putting(_, preview) => Some(preview),
            Self::Idle | Self::Asking | Self::Undoing => None,
        }
    }

    pub(super) fn is_writing(&self) -> bool {
        matches!(self, Self::Putting(..) | Self::Undoing)
    }
}

impl Import {
    pub(super) fn new(page: PageHandle, row: Row) -> Self {
        Self {
            page,
            row: StoredValue::new_local(row),
            stage: RwSignal::new_local(Stage::Idle),
            progress: RwSignal::default(),
            journal: RwSignal::default(),
            prefix: RwSignal::default(),
            doubtful: RwSignal::default(),
        }
    }

    /// Previews a file. An export that was not dropped is imported at once, if that is harmless.
    pub(super) fn choose(self, file: File, is_dropped: bool) {
        if !self.is_writing() {
            self.prefix.set(String::new());
            self.doubtful.set(Doubtful::LeftOut);
            self.read(file, None, !is_dropped);
        }
    }

    pub(super) fn set_prefix(self, prefix: String) {
        let shown = self.stage.with_untracked(|stage| stage.preview().cloned());
        if let Some(shown) = shown.filter(|_| !self.is_writing()) {
            self.prefix.set(prefix);
            self.read(shown.file.clone(), Some(shown), false);
        }
    }

    pub(super) fn set_doubtful(self, choice: Doubtful) {
        let shown = self.stage.with_untracked(|stage| stage.preview().cloned());
        if let Some(shown) = shown.filter(|_| !self.is_writing()) {
            self.doubtful.set(choice);
            // A file with doubtful keys is not harmless, so its import does not start.
            let is_as_it_is =
                matches!(shown.export, Content::File(_)) && self.prefix.read_untracked().is_empty();
            self.read(shown.file.clone(), Some(shown), is_as_it_is);
        }
    }

    /// Puts the keys of the preview, if that is still true.
    pub(super) fn confirm(self) {
        if self.stage.with_untracked(|stage| matches!(stage, Stage::Previewed(..)))
            && let Some(Stage::Previewed(preview, plan)) = self.enter(Stage::Idle)
        {
            self.put(preview, *plan, true);
        }
    }

    pub(super) fn cancel(self) {
        if !self.is_writing() {
            // The outcome of a stopped import stays, because it says what was written.
            let outcome = Some(self.progress.get_untracked()).filter(|it| !it.is_busy());
            return self.end(outcome.unwrap_or_default());
        }
        self.stage.with_untracked(|stage| {
            if let Stage::Putting(task, _) = stage {
                task.is_canceled.set(true);
            }
        });
    }

    /// Undoes the last import. For objects of Kubernetes it first asks, unless `is_confirmed`.
    pub(super) fn undo(self, is_confirmed: bool) {
        if self.is_writing() {
            return;
        } else if self.journal.read_untracked().has_objects && !is_confirmed {
            self.enter(Stage::Asking);
            return self.progress.set(Progress::Idle);
        }
        self.enter(Stage::Undoing);
        self.progress.set(Progress::Busy("Reading the old values…".into()));
        let mut journal = std::mem::take(&mut *self.journal.write());
        self.page.spawn(async move {
            let outcome = journal.undo(&self.task()).await;
            self.journal.set(journal);
            self.end(outcome);
        });
    }

    fn is_writing(self) -> bool {
        self.stage.with_untracked(Stage::is_writing)
    }

    fn task(self) -> Task {
        Task { import: self, is_canceled: Rc::default() }
    }

    /// Changes the stage, and returns the one before. A reading ends with its stage.
    fn enter(self, next: Stage) -> Option<Stage> {
        let before = self.stage.try_update(|stage| std::mem::replace(stage, next));
        if let Some(Stage::Reading(task, _)) = &before {
            task.is_canceled.set(true);
        }
        before
    }

    fn end(self, outcome: Progress) {
        self.enter(Stage::Idle);
        self.progress.set(outcome);
        // The button that had the focus may be gone.
        restore_focus_after_render(&["[data-deed=import] button"]);
    }

    fn read(self, file: File, shown: Option<Preview>, may_start: bool) {
        let task = self.task();
        self.enter(Stage::Reading(task.clone(), shown));
        self.progress.set(Progress::Busy(CHECKING.into()));
        self.page.spawn(async move {
            let result = self.preview(&task, file, may_start).await;
            match result {
                _ if task.is_canceled() => {}
                Err(stop) => self.end(Progress::Failed(reason(&stop))),
                Ok((preview @ Preview { export: Content::File(_), .. }, plan))
                    if plan.is_harmless() =>
                {
                    self.put(preview, plan, false);
                }
                Ok((preview, plan)) => self.show(preview, plan, Progress::Idle),
            }
        });
    }

    /// Reads a file, and looks up its keys. With `may_start`, an export is taken as it is.
    async fn preview(
        self,
        task: &Task,
        file: File,
        may_start: bool,
    ) -> Result<(Preview, Plan), Stop> {
        let head = read_file(&file, 0.0, EXPORT_HEAD.len() as f64).await.map_err(Stop::Refused)?;
        let (export, summary, sample) = if may_start && head == EXPORT_HEAD.as_bytes() {
            (Content::File(file.clone()), None, String::new())
        } else {
            let converted = convert_file(&file, &self.prefix.get_untracked()).await;
            let Converted { lines, summary, sample } = converted.map_err(Stop::Refused)?;
            (Content::Converted(Rc::new(lines)), Some(summary), sample)
        };
        let plan = Plan::new(task, &export, file.name(), self.doubtful.get_untracked()).await?;
        if matches!(export, Content::File(_)) {
            self.require_permission(&plan)?;
        }
        let (summary, doubtful) =
            (summary.unwrap_or_else(|| plan.summary()), plan.describe_doubtful());
        let (overwritten, objects) = (self.describe_overwritten(&plan), plan.objects);
        Ok((Preview { file, export, summary, sample, overwritten, doubtful, objects }, plan))
    }

    fn show(self, preview: Preview, plan: Plan, outcome: Progress) {
        let preview = Preview { overwritten: self.describe_overwritten(&plan), ..preview };
        self.enter(Stage::Previewed(preview, Box::new(plan)));
        self.progress.set(outcome);
    }

    /// Puts the keys that are left. A plan that `has_waited` for the user is checked first.
    fn put(self, preview: Preview, mut plan: Plan, has_waited: bool) {
        let task = self.task();
        self.enter(Stage::Putting(task.clone(), preview.clone()));
        self.progress.set(Progress::Busy(CHECKING.into()));
        let mut journal = std::mem::take(&mut *self.journal.write());
        self.page.spawn(async move {
            let run = async {
                if has_waited {
                    plan.check(&task, &preview.export, &journal).await?;
                    self.require_permission(&plan)?;
                }
                plan.put(&task, &preview.export, &mut journal).await
            };
            let result = run.await;
            let outcome = plan.outcome(&result, &journal);
            self.journal.set(journal);
            match result.is_ok() || task.is_canceled() {
                true => self.end(outcome),
                false => self.show(preview, plan, outcome),
            }
        });
    }

    fn require_permission(self, plan: &Plan) -> Result<(), Stop> {
        if self.row.with_value(Row::may_overwrite) { Ok(()) } else { plan.require_new_cluster() }
    }

    fn describe_overwritten(self, plan: &Plan) -> String {
        plan.describe_overwritten(&self.row.with_value(Row::cluster))
    }
}

async fn convert_file(file: &File, prefix: &str) -> Result<Converted, String> {
    if file.size() > CONVERTED_BYTES_MAX as f64 {
        return Err(format!(
            "{} is larger than {}. Split it; or, if it is a backup, use Look inside or Restore. An \
             export of any size is taken by the button Import.",
            file.name(),
            text::size(CONVERTED_BYTES_MAX)
        ));
    }
    convert(&file.name(), &read_file(file, 0.0, file.size()).await?, prefix)
}

impl Export for Content {
    async fn read(&self, offset: u64) -> Result<Vec<u8>, String> {
        match self {
            Self::File(file) => read_file(file, offset as f64, (offset + PIECE_BYTES) as f64).await,
            Self::Converted(lines) => {
                let rest = &lines.as_bytes()[offset as usize..];
                Ok(rest[..rest.len().min(PIECE_BYTES as usize)].to_vec())
            }
        }
    }
}

impl Session for Task {
    async fn txn(&self, txn: TxnRequest) -> api::Result<TxnResponse> {
        self.import.page.call(txn).await
    }

    async fn grant(&self, grant: LeaseGrantRequest) -> api::Result<LeaseGrantResponse> {
        self.import.page.call(grant).await
    }

    async fn pause(&self) {
        sleep(RETRY_INTERVAL_MS).await;
    }

    fn is_canceled(&self) -> bool {
        self.is_canceled.get()
    }

    fn show(&self, line: String) {
        self.import.progress.set(Progress::Busy(line));
    }
}
