//! Deletes all keys with a prefix, after showing them.

use api::kv::{RangeResponse, ResponseOp};
use api::{Bytes, Error};
use leptos::prelude::*;

use crate::browser::time;
use crate::keys::rules::bulk;
use crate::keys::state::bulk_undo::{BulkUndo, Undoable};
use crate::keys::state::editor::{Editor, POLL_MS, Pane, range};
use crate::keys::state::list::Keys;
use crate::keys::state::write::txn;
use crate::page::rules::outcome::Outcome;
use crate::reactive::effect;
use crate::shared::rules::{command, text};
use crate::shared::view::focus;

/// What reads show about an unanswered deletion.
enum Deletion {
    /// The keys are gone since this revision.
    At(i64),
    /// Some of the keys still exist at this revision.
    NotUpTo(i64),
}

/// The deletion of many keys. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct DeleteMany {
    editor: Editor,
    pub(crate) undo: BulkUndo,
    /// The prefix, and the keys that would be deleted.
    pub(crate) preview: RwSignal<Option<(Bytes, RangeResponse)>>,
}

impl DeleteMany {
    pub(crate) fn new(keys: Keys, editor: Editor) -> Self {
        let connection = editor.connection;
        let many = Self {
            editor,
            undo: BulkUndo::new(connection, editor.report),
            preview: RwSignal::default(),
        };
        connection.on_replaced(move || many.withdraw());
        // A preview must not be taken for the results of a search, or outlive its permission.
        effect(move || {
            keys.search.track();
            connection.login.auth_revision.track();
            many.withdraw();
        });
        many
    }

    pub(crate) fn withdraw(self) {
        self.preview.set(None);
        if self.editor.pane.get_untracked() == Pane::DeleteMany {
            self.editor.pane.set(Pane::Tree);
        }
    }

    /// Shows the keys with a prefix, and asks whether to delete them.
    pub(crate) fn ask(self, prefix: Bytes) {
        let description = format!("Read {}", bulk::describe(&prefix));
        self.editor.report.run(
            description.clone(),
            Box::pin(async move {
                match range(self.editor.connection, bulk::preview_request(&prefix)).await {
                    Ok(found) if found.count == 0 => {
                        Some(Outcome::Done("No key has this prefix.".into()))
                    }
                    Ok(found) => {
                        self.preview.set(Some((prefix, found)));
                        self.editor.pane.set(Pane::DeleteMany);
                        focus::move_after_render(&[".doomed .cancel"]);
                        None
                    }
                    Err(error) => Some(Outcome::of_read(&description, &error)),
                }
            }),
        );
    }

    /// Deletes the keys of the preview, if none has changed or was added since.
    pub(crate) fn delete(self) {
        let report = self.editor.report;
        let preview = self.preview.get_untracked().filter(|_| !report.is_busy());
        let Some((prefix, found)) = preview else { return };
        let (description, previewed) =
            (format!("Delete {}", bulk::describe(&prefix)), found.header.revision);
        self.withdraw();
        focus::move_after_render(&["#rows"]);
        report.run(description.clone(), Box::pin(self.send(description, prefix, previewed)));
    }

    async fn send(self, description: String, prefix: Bytes, previewed: i64) -> Option<Outcome> {
        let Editor { connection, report, .. } = self.editor;
        let (outcome, revision) = match txn(connection, bulk::delete(&prefix, previewed)).await {
            Ok((answer, answered)) => {
                let [ResponseOp::DeleteRange(done)] = &answer.responses[..] else {
                    let why = format!("{description}: not done, because some have changed.");
                    return Some(Outcome::Failed(why));
                };
                let verb = format!("deleted {}", text::keys(done.deleted as u64));
                connection.command.set(command::delete(&prefix, true));
                (answered.done(&description, &verb), answered.revision)
            }
            Err(error) if error.may_have_been_applied() => {
                let delete = report.show_unknown(connection, &description, previewed, &error);
                let at = match self.resolve(&prefix, previewed).await {
                    Some(Deletion::At(revision)) => revision,
                    Some(Deletion::NotUpTo(revision)) => return Some(delete.not_done(revision)),
                    None => return Some(delete.undecided()),
                };
                let gone = format!("no answer arrived, but they are gone since revision {at}");
                (Outcome::Done(format!("{description}: {gone}.")), at)
            }
            Err(error) => return Some(Outcome::of_write(&description, &error)),
        };
        self.undo.remember(Undoable::Deleted(prefix, revision, <_>::default()));
        Some(outcome)
    }

    /// Finds the revision of an unanswered deletion, as soon as the keys can be read.
    async fn resolve(self, prefix: &Bytes, previewed: i64) -> Option<Deletion> {
        let history = || untrack(|| self.editor.connection.history());
        let before = history();
        loop {
            time::sleep(POLL_MS).await;
            match self.find_deletion(prefix, previewed).await {
                _ if history() != before => return None,
                Err(error) if error.code() == api::Code::Unavailable => {}
                Err(error) if self.editor.connection.login.awaits_token(&error) => {}
                found => return found.ok(),
            }
        }
    }

    /// The first revision at which no key of the preview is left, by a binary search.
    async fn find_deletion(self, prefix: &Bytes, previewed: i64) -> Result<Deletion, Error> {
        let survivor =
            |at| range(self.editor.connection, bulk::survivor_request(prefix, previewed, at));
        let now = survivor(0).await?;
        if !now.kvs.is_empty() {
            return Ok(Deletion::NotUpTo(now.header.revision));
        }
        let (mut exist, mut gone) = (previewed, now.header.revision);
        while gone - exist > 1 {
            let middle = exist.midpoint(gone);
            *(if survivor(middle).await?.kvs.is_empty() { &mut gone } else { &mut exist }) = middle;
        }
        Ok(Deletion::At(gone))
    }
}
