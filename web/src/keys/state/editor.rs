//! The open key: reads it, watches it, and holds the text of its fields. `write` puts it.

use api::kv::{KeyValue, RangeRequest, RangeResponse};
use api::session::Response;
use api::watch::{EventType, WatchCreateRequest, WatchResponse};
use api::{Bytes, Error};
use client::WatchId;
use leptos::prelude::*;

use crate::browser::{time, visit};
use crate::keys::rules::basis::{self, Basis};
use crate::keys::rules::copies::Copies;
use crate::keys::rules::draft::{self, Draft, DraftError};
use crate::keys::rules::key_table::KeyTable;
use crate::keys::state::list::Keys;
use crate::keys::state::report::{self, Report};
use crate::keys::state::write::Conflict;
use crate::page::rules::outcome::Outcome;
use crate::page::state::connection::{Connection, unexpected_response};
use crate::reactive::{effect, follow, memo};
use crate::shared::rules::{bytes, command, text};
use crate::shared::view::focus;

/// The interval between reads that are repeated until they succeed.
pub(crate) const POLL_MS: u32 = 1000;

/// What the section shows in front. With room for two panes, the tree stays beside it, and `Tree`
/// shows the open key too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Pane {
    #[default]
    Tree,
    Key,
    Events,
    Leases,
    Transaction,
    DeleteMany,
}

/// A key as it was at a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Past {
    /// The key's version then, which is 0 if it did not exist.
    pub(crate) kv: KeyValue,
    pub(crate) revision: i64,
}

/// A key that the user has asked for, and that is not shown yet.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Wanted {
    key: Bytes,
    revision: Option<i64>,
    /// The read that is pending, or has failed.
    pub(crate) outcome: Outcome,
}

/// The editor's state. Copies share it.
#[derive(Clone, Copy)]
pub(crate) struct Editor {
    pub(crate) connection: Connection,
    keys: Keys,
    pub(crate) report: Report,
    pub(crate) pane: RwSignal<Pane>,
    pub(crate) shows_history: RwSignal<bool>,
    /// The contents of the fields.
    pub(crate) draft: RwSignal<Draft>,
    /// Fires when the page has changed the fields, and not the user.
    pub(crate) filled: Trigger,
    /// The seconds after which the key of the next put expires, if any.
    pub(crate) ttl: RwSignal<String>,
    /// What the fields held when they were last filled or put.
    pub(super) saved: RwSignal<Draft>,
    /// The version of the key on which the fields are based; `None` until a key is opened or put.
    pub(crate) basis: RwSignal<Option<Basis>>,
    pub(super) copies: StoredValue<Copies>,
    /// What the fields show, if that is not the newest version. They cannot be edited then.
    pub(crate) past: RwSignal<Option<Past>>,
    pub(crate) wanted: RwSignal<Option<Wanted>>,
    pub(crate) conflict: RwSignal<Option<Conflict>>,
    pub(crate) field_error: RwSignal<Option<DraftError>>,
    /// The key and the ended lease of an old version whose put was refused.
    pub(super) ended_lease: StoredValue<Option<(Bytes, i64)>>,
    /// The revision of the tree to which the open key has followed it.
    pub(super) followed: StoredValue<Option<i64>>,
    /// Incremented for each open, put or clear, so that earlier answers leave the fields alone.
    pub(super) turn: StoredValue<u64>,
    /// The watch of the key, and the number of those that have ended before it.
    watch: StoredValue<(Option<WatchId>, u64)>,
}

impl Editor {
    pub(crate) fn new(keys: Keys, report: Report) -> Self {
        let connection = keys.connection;
        let editor = Self {
            connection,
            keys,
            report,
            pane: RwSignal::default(),
            shows_history: RwSignal::default(),
            draft: RwSignal::default(),
            filled: Trigger::new(),
            ttl: RwSignal::default(),
            saved: RwSignal::default(),
            basis: RwSignal::default(),
            copies: StoredValue::default(),
            past: RwSignal::default(),
            wanted: RwSignal::default(),
            conflict: RwSignal::default(),
            field_error: RwSignal::default(),
            ended_lease: StoredValue::default(),
            followed: StoredValue::default(),
            turn: StoredValue::default(),
            watch: StoredValue::default(),
        };
        editor.follow_revision();
        connection.on_replaced(move || {
            editor.copies.set_value(Copies::default());
            editor.forget_stored();
        });
        // The error of a field must not hide the outcome of a later action.
        effect(move || {
            if report.outcome.read().is_some() {
                editor.field_error.set(None);
            }
        });
        effect(move || {
            connection.login.track_access();
            untrack(|| editor.watch_anew(0));
        });
        effect(move || {
            connection.login.track_access();
            follow(connection.has_leader);
            untrack(|| editor.retry());
        });
        effect(move || connection.login.has_edit.set(editor.is_edited()));
        visit::ask_before_leaving(move || editor.is_edited());
        editor
    }

    /// Whether the fields hold something that is stored nowhere.
    pub(crate) fn is_edited(self) -> bool {
        self.has_unsaved_text() || !self.ttl.read().trim().is_empty()
    }

    pub(crate) fn has_unsaved_text(self) -> bool {
        *self.saved.read() != *self.draft.read()
    }

    pub(crate) fn has_unsaved_value(self) -> bool {
        self.saved.read().value != self.draft.read().value
    }

    /// Whether the field was filled with a value, and not left empty.
    pub(crate) fn has_saved_value(self) -> bool {
        !self.saved.read().value.is_empty()
    }

    pub(crate) fn has_saved_crlf(self) -> bool {
        self.saved.read().crlf
    }

    /// Whether the fields may be replaced. The user is asked if that would lose an edit.
    pub(crate) fn may_discard(self) -> bool {
        let key = text::short(&self.draft.read_untracked().key);
        let state = if self.report.is_busy() { "confirmed yet. Leave" } else { "stored. Discard" };
        let question = format!("Your edit of “{key}” is not {state} it?");
        !untrack(|| self.is_edited()) || window().confirm_with_message(&question) == Ok(true)
    }

    /// The version of the key that was put into the fields.
    pub(crate) fn shown(self) -> Option<KeyValue> {
        self.past.get().map(|past| past.kv).or_else(|| Some(self.basis.get()?.seen))
    }

    /// The basis, unless the user has typed another name, and so begun a copy.
    pub(crate) fn basis_of_name(self) -> Option<Basis> {
        let name = self.draft.with(|draft| draft::key(&draft.key, draft.escapes));
        self.basis.get().filter(|basis| name.as_deref() == Some(&basis.seen.key))
    }

    /// The key that is open or being opened, and the revision at which it is read.
    pub(crate) fn target(self) -> Option<(Bytes, Option<i64>)> {
        let revision = self.past.read().as_ref().map(|past| past.revision);
        let wanted = self.wanted.get().map(|wanted| (wanted.key, wanted.revision));
        wanted.or_else(|| Some((self.basis.get()?.seen.key, revision)))
    }

    /// Stops following the cluster, because the user may now work from the value.
    pub(crate) fn hold(self) {
        self.basis.update_untracked(|basis| basis.iter_mut().for_each(|it| it.is_held = true));
    }

    /// Holds the key, and remembers the version from which the user now works elsewhere.
    pub(crate) fn note_copy(self) {
        self.hold();
        let seen = self.basis.get_untracked().map(|basis| basis.seen);
        if let Some(kv) = seen.filter(|kv| kv.version > 0) {
            self.copies.write_value().add(kv);
        }
    }

    /// Applies what the user has typed.
    pub(crate) fn edit(self, change: &mut dyn FnMut(&mut Draft)) {
        self.hold();
        self.draft.update(change);
        self.clear_messages();
    }

    /// Withdraws what was said or asked about the former contents of the fields.
    pub(crate) fn clear_messages(self) {
        self.field_error.set(None);
        self.conflict.set(None);
        self.report.clear_done();
    }

    /// Switches the fields to escapes, or back to plain text.
    pub(crate) fn set_escapes(self, escapes: bool) {
        self.clear_messages();
        let converted = self.draft.read_untracked().with_escapes(escapes);
        match converted {
            Ok(draft) => {
                self.saved.update(|saved| {
                    if let Ok(converted) = saved.with_escapes(escapes) {
                        *saved = converted;
                    }
                });
                self.set_draft(draft);
            }
            Err(error) => self.field_error.set(Some(error)),
        }
    }

    /// Empties the fields, for a new key.
    pub(crate) fn begin_new(self) {
        self.show_value();
        if self.may_discard() {
            self.clear();
            self.report.clear_done();
        }
        focus::move_after_render(&["#key"]);
    }

    /// Opens a key at the revision that the tree shows.
    pub(crate) fn open(self, key: Bytes) {
        let revision = self.keys.table.with_untracked(|table| table.answered_scope()?.revision);
        self.open_at(key, revision);
    }

    /// Opens a key at a revision, or else at the newest one, unless the user keeps an edit.
    pub(crate) fn open_at(self, key: Bytes, revision: Option<i64>) {
        self.show_value();
        if self.may_discard() {
            self.report.clear_done();
            self.load(key, revision);
        }
    }

    fn show_value(self) {
        self.pane.set(Pane::Key);
        self.shows_history.set(false);
    }

    /// Opens the key again when the tree goes to another revision, unless the user has edited it.
    fn follow_revision(self) {
        let scope = |table: &KeyTable| Some(table.answered_scope()?.revision);
        let revision = memo(move || self.keys.table.with(scope));
        effect(move || {
            let Some(revision) = revision.get() else { return };
            let is_other =
                std::mem::replace(&mut *self.followed.write_value(), revision) != revision;
            if let Some((key, _)) =
                untrack(|| self.target().filter(|_| is_other && !self.is_edited()))
            {
                self.load(key, revision);
            }
        });
    }

    /// Reads a key again that could not be read.
    fn retry(self) {
        let failed = self.wanted.get().filter(|wanted| wanted.outcome.pending().is_none());
        if let Some(Wanted { key, revision, .. }) = failed.filter(|_| !self.is_edited()) {
            self.load(key, revision);
        }
    }

    fn load(self, key: Bytes, revision: Option<i64>) {
        let (turn, discarded) = (self.begin_turn(), self.draft.get_untracked());
        let serializable = self.keys.serializable.get_untracked();
        self.connection.command.set(command::get(&key, revision, serializable));
        let outcome = report::pending(format!("Read {}", quoted(&key)));
        self.wanted.set(Some(Wanted { key: key.clone(), revision, outcome }));
        self.connection.spawn(async move {
            let latest = read(self.connection, &key, 0, serializable).await;
            let shown = match revision {
                Some(revision) => read(self.connection, &key, revision, serializable).await,
                None => latest.clone(),
            };
            if self.turn.get_value() != turn {
                return;
            } else if *self.draft.read_untracked() != discarded && !self.may_discard() {
                return self.wanted.set(None);
            }
            // The fields must not go on showing another key, or another revision of it.
            self.clear();
            match (latest, shown) {
                (Ok((latest, newest_revision)), Ok((shown, _))) => {
                    self.fill(&shown);
                    self.past.set(revision.map(|revision| Past { kv: shown, revision }));
                    self.set_basis(Basis::of(latest), newest_revision);
                }
                (Err(error), _) | (_, Err(error)) => self.fail(key, revision, &error),
            }
        });
    }

    fn fail(self, key: Bytes, revision: Option<i64>, error: &Error) {
        let outcome = Outcome::of_read(&format!("Read {}", quoted(&key)), error);
        self.wanted.set(Some(Wanted { key, revision, outcome }));
    }

    /// Begins an action on the fields. Returns its number.
    pub(super) fn begin_turn(self) -> u64 {
        self.wanted.set(None);
        self.conflict.set(None);
        self.field_error.set(None);
        self.turn.update_value(|turn| *turn += 1);
        self.turn.get_value()
    }

    fn clear(self) {
        self.fill(&KeyValue::default());
        self.ttl.set(String::new());
        self.forget_stored();
    }

    /// Forgets all that was read, and keeps only unsaved text.
    fn forget_stored(self) {
        self.begin_turn();
        self.unwatch();
        if !untrack(|| self.has_unsaved_text()) {
            self.set_draft(Draft::default());
        } else if !untrack(|| self.has_unsaved_value()) {
            self.set_draft(Draft { value: String::new(), ..self.draft.get_untracked() });
        }
        self.saved.set(Draft::default());
        self.basis.set(None);
        self.past.set(None);
    }

    pub(super) fn fill(self, kv: &KeyValue) {
        let draft = Draft::of(kv);
        self.saved.set(draft.clone());
        self.set_draft(draft);
    }

    pub(crate) fn set_draft(self, draft: Draft) {
        self.draft.set(draft);
        self.filled.notify();
    }

    /// Takes a basis that was current at a revision, and watches its key from there.
    pub(super) fn set_basis(self, basis: Basis, revision: i64) {
        self.watch(basis.latest.key.clone(), revision);
        self.basis.set(Some(basis));
    }

    fn watch(self, key: Bytes, revision: i64) {
        let ended = self.unwatch();
        let create = WatchCreateRequest { key, start_revision: revision + 1, ..<_>::default() };
        let watch = self.connection.watch(create, move |response| self.handle_events(response));
        self.watch.set_value((watch, ended));
    }

    /// Ends the watch. Returns the number of those that have ended.
    fn unwatch(self) -> u64 {
        let (watch, ended) = self.watch.get_value();
        self.watch.set_value((None, ended + 1));
        if let Some(watch) = watch {
            self.connection.unwatch(watch);
        }
        ended + 1
    }

    fn handle_events(self, response: WatchResponse) {
        if response.canceled {
            self.watch_anew(POLL_MS);
        }
        for event in response.events {
            let is_deleted = event.kind() == EventType::Delete;
            let KeyValue { key, mod_revision, .. } = event.kv.clone();
            self.show_change(if is_deleted { basis::absent(key, mod_revision) } else { event.kv });
        }
    }

    /// Reads the key and watches it anew, after its watch was canceled or permissions have changed.
    /// A refusal drops the key.
    fn watch_anew(self, delay_ms: u32) {
        let Some(Basis { latest: KeyValue { key, .. }, .. }) = self.basis.get_untracked() else {
            return;
        };
        let ended = self.unwatch();
        self.connection.spawn(async move {
            time::sleep(delay_ms).await;
            while self.watch.get_value().1 == ended {
                match read(self.connection, &key, 0, false).await {
                    _ if self.watch.get_value().1 != ended => {}
                    Ok((latest, revision)) => {
                        self.watch(key.clone(), revision);
                        self.show_change(latest);
                    }
                    Err(error) if self.connection.login.is_refusal(&error) => {
                        let revision = self.past.get_untracked().map(|past| past.revision);
                        self.forget_stored();
                        self.fail(key.clone(), revision, &error);
                    }
                    Err(_) => time::sleep(POLL_MS).await,
                }
            }
        });
    }

    /// Handles a new version of a key, if that is the open one.
    pub(super) fn show_change(self, kv: KeyValue) {
        let Some(mut basis) = self.basis.get_untracked().filter(|it| it.seen.key == kv.key) else {
            return;
        };
        let typed = self.draft.read_untracked().pair().ok().filter(|(key, _)| *key == kv.key);
        let typed = typed.as_ref().map(|(_, value)| &value[..]);
        if self.past.read_untracked().is_some() {
            basis.is_held = false;
            basis.merge(kv, None);
        } else if basis.merge(kv, typed) {
            self.fill(&basis.latest);
        } else if !basis.is_gone() && typed == Some(&basis.latest.value) {
            self.saved.set(self.draft.get_untracked());
        }
        self.basis.set(Some(basis));
    }
}

/// Reads a key at a revision. Also returns the newest revision.
pub(super) async fn read(
    connection: Connection,
    key: &Bytes,
    revision: i64,
    serializable: bool,
) -> Result<(KeyValue, i64), Error> {
    let request = RangeRequest { key: key.clone(), revision, serializable, ..<_>::default() };
    let RangeResponse { header, mut kvs, .. } = range(connection, request).await?;
    Ok((kvs.pop().unwrap_or_else(|| basis::absent(key.clone(), header.revision)), header.revision))
}

pub(super) async fn range(
    connection: Connection,
    range: RangeRequest,
) -> Result<RangeResponse, Error> {
    match connection.request(&range.into()).await.result? {
        Response::Range(found) => Ok(found),
        _ => Err(unexpected_response()),
    }
}

/// The name of a key, for a message.
pub(crate) fn quoted(key: &[u8]) -> String {
    format!("“{}”", text::short(&bytes::readable_key(key).text))
}
