//! The editor of one key: reads the key, watches it, and puts it.

use api::kv::{KeyValue, RangeRequest, RangeResponse};
use api::lease::LeaseGrantRequest;
use api::session::{Request, Response};
use api::watch::{EventType, WatchCreateRequest, WatchResponse};
use api::{Bytes, Error};
use client::WatchId;
use leptos::prelude::*;

use crate::browser::{sight, time, visit};
use crate::keys::rules::basis::{self, Basis};
use crate::keys::rules::draft::{self, Draft, DraftError, Field};
use crate::keys::state::list::Keys;
use crate::page::rules::outcome::{self, Outcome, PendingRequest};
use crate::page::state::connection::{Connection, TIMEOUTS, unexpected_response};
use crate::reactive::{effect, follow};
use crate::shared::rules::{bytes, command, text};
use crate::shared::view::focus;

/// The interval between reads of a key whose put is unanswered, or whose watch was canceled.
const POLL_MS: u32 = 1000;

/// A key as it was at a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Past {
    /// The key's version then, which is 0 if it did not exist.
    pub(crate) kv: KeyValue,
    pub(crate) revision: i64,
}

/// A put that the user has asked for.
struct Put {
    action: u64,
    description: String,
    /// The version of the key that it replaces.
    seen: KeyValue,
    value: Bytes,
}

/// The editor's state. Copies share it.
#[derive(Clone, Copy)]
pub(crate) struct Editor {
    pub(crate) connection: Connection,
    keys: Keys,
    pub(crate) key: RwSignal<String>,
    pub(crate) value: RwSignal<String>,
    pub(crate) escapes: RwSignal<bool>,
    pub(crate) crlf: RwSignal<bool>,
    /// The seconds after which the key of the next put expires, if any.
    pub(crate) ttl: RwSignal<String>,
    /// What the fields held when they were last filled or put.
    saved: RwSignal<Draft>,
    /// The version of the key on which the fields are based; `None` until a key is opened or put.
    pub(crate) basis: RwSignal<Option<Basis>>,
    /// What the fields show, if that is not the newest version. They cannot be edited then.
    pub(crate) past: RwSignal<Option<Past>>,
    pub(crate) field_error: RwSignal<Option<DraftError>>,
    /// The outcome of the last put or read.
    pub(crate) outcome: RwSignal<Option<Outcome>>,
    /// Whether the editor covers the list, on a narrow screen.
    pub(crate) in_front: RwSignal<bool>,
    /// Incremented for each open, put or clear, so that answers to earlier actions are ignored.
    last_action: StoredValue<u64>,
    watch: StoredValue<Option<WatchId>, LocalStorage>,
    /// The key that could not be read. It is tried again at the next revision that is chosen.
    unread: StoredValue<Option<Bytes>>,
}

impl Editor {
    pub(crate) fn new(connection: Connection, keys: Keys) -> Self {
        let editor = Self {
            connection,
            keys,
            key: RwSignal::default(),
            value: RwSignal::default(),
            escapes: RwSignal::default(),
            crlf: RwSignal::default(),
            ttl: RwSignal::default(),
            saved: RwSignal::default(),
            basis: RwSignal::default(),
            past: RwSignal::default(),
            field_error: RwSignal::default(),
            outcome: RwSignal::default(),
            in_front: RwSignal::default(),
            last_action: StoredValue::default(),
            watch: StoredValue::new_local(None),
            unread: StoredValue::default(),
        };
        editor.follow_revision();
        connection.on_replaced(move || editor.forget_stored());
        effect(move || connection.login.has_edit.set(editor.is_edited()));
        visit::ask_before_leaving(move || editor.is_edited());
        editor
    }

    /// Whether the fields hold something that is stored nowhere.
    fn is_edited(self) -> bool {
        let (saved, fields) = (self.saved.read(), self.fields());
        match saved.escapes == fields.escapes {
            _ if !self.ttl.read().trim().is_empty() => true,
            true => *saved != fields,
            false => saved.with_escapes(fields.escapes) != Ok(fields),
        }
    }

    /// Whether the fields may be replaced. The user is asked if that would lose an edit.
    pub(crate) fn may_discard(self) -> bool {
        let key = text::short(&self.key.read_untracked());
        let state = if self.is_busy() { "confirmed yet. Leave" } else { "stored. Discard" };
        let question = format!("Your edit of “{key}” is not {state} it?");
        !untrack(|| self.is_edited()) || window().confirm_with_message(&question) == Ok(true)
    }

    /// Opens the key again when the list goes to another revision, unless the user has edited it.
    fn follow_revision(self) {
        let revision = Memo::new(move |before: Option<&Option<i64>>| {
            let shown = self.keys.table.with(|table| Some(table.answered_scope()?.revision));
            shown.unwrap_or(before.copied().flatten())
        });
        Effect::new(move |before: Option<()>| {
            follow(revision);
            let key = untrack(|| self.shown()).map(|kv| kv.key).or(self.unread.get_value());
            let is_idle = before.is_some() && !self.is_busy() && !untrack(|| self.is_edited());
            if let Some(key) = key.filter(|_| is_idle) {
                let in_front = self.in_front.get_untracked();
                self.open(key);
                self.in_front.set(in_front);
            }
        });
    }

    /// Forgets all that was read, and keeps only what the user has typed.
    fn forget_stored(self) {
        let (draft, in_front) = (self.draft(), self.in_front.get_untracked());
        let is_typed = untrack(|| self.is_edited());
        self.clear();
        self.in_front.set(in_front && is_typed);
        if is_typed {
            self.set_draft(draft);
        }
    }

    /// The version of the key that was put into the fields.
    pub(crate) fn shown(self) -> Option<KeyValue> {
        self.past.get().map(|past| past.kv).or_else(|| Some(self.basis.get()?.seen))
    }

    /// Empties the fields, for a new key.
    pub(crate) fn begin_new(self) {
        self.in_front.set(true);
        if self.may_discard() {
            self.clear();
        }
        focus::move_after_render(&["#key"]);
    }

    fn clear(self) {
        self.begin_action();
        self.unwatch_key();
        self.unread.set_value(None);
        self.fill(&KeyValue::default());
        self.ttl.set(String::new());
        self.basis.set(None);
        self.past.set(None);
        self.field_error.set(None);
        self.outcome.set(None);
    }

    /// Opens a key at the revision that the list shows.
    pub(crate) fn open(self, key: Bytes) {
        let scope = self.keys.table.with_untracked(|table| table.answered_scope().cloned());
        let scope = scope.unwrap_or_default();
        self.open_at(key, scope.revision, scope.serializable);
    }

    /// Opens a key at a revision, or else at the newest one.
    pub(crate) fn open_at(self, key: Bytes, revision: Option<i64>, serializable: bool) {
        self.in_front.set(true);
        if !self.may_discard() {
            return;
        }
        let (action, discarded) = (self.begin_action(), self.draft());
        self.connection.command.set(command::get(&key, revision, serializable));
        self.field_error.set(None);
        let name = bytes::readable_key(&key).text;
        self.set_pending(format!("Read “{}”", text::short(&name)));
        self.connection.spawn(async move {
            let latest = self.read(key.clone(), 0, serializable).await;
            let shown = match revision {
                Some(revision) => self.read(key.clone(), revision, serializable).await,
                None => latest.clone(),
            };
            if self.is_superseded(action) {
                return;
            }
            match (latest, shown) {
                _ if self.draft() != discarded && !self.may_discard() => self.outcome.set(None),
                (Ok((latest, newest_revision)), Ok((shown, _))) => {
                    self.outcome.set(None);
                    self.fill(&shown);
                    self.ttl.set(String::new());
                    sight::reveal_after_render(".editor .past, .editor .entry .field");
                    self.past.set(revision.map(|revision| Past { kv: shown, revision }));
                    self.watch_key(&latest.key, newest_revision + 1);
                    self.basis.set(Some(Basis::of(latest)));
                }
                (Err(error), _) | (_, Err(error)) => {
                    // The fields must not go on showing another key, or another revision of it.
                    self.clear();
                    self.unread.set_value(Some(key));
                    let description = format!("Read “{}”", text::short(&name));
                    self.outcome.set(Some(Outcome::of_read(&description, &error)));
                }
            }
        });
    }

    /// Reads a key at a revision. Also returns the newest revision.
    async fn read(
        self,
        key: Bytes,
        revision: i64,
        serializable: bool,
    ) -> Result<(KeyValue, i64), Error> {
        let range =
            RangeRequest { key: key.clone(), revision, serializable, ..RangeRequest::default() };
        match self.connection.request(&Request::Range(range)).await.result? {
            Response::Range(RangeResponse { header, mut kvs, .. }) => {
                let absent = || basis::absent(key, header.revision);
                Ok((kvs.pop().unwrap_or_else(absent), header.revision))
            }
            _ => Err(unexpected_response()),
        }
    }

    fn begin_action(self) -> u64 {
        self.last_action.update_value(|n| *n += 1);
        self.last_action.get_value()
    }

    fn is_superseded(self, action: u64) -> bool {
        self.last_action.get_value() != action
    }

    fn set_pending(self, description: String) {
        let pending = PendingRequest { description, sent_ms: time::now_ms() };
        self.outcome.set(Some(Outcome::Pending(pending)));
    }

    /// Watches the key for changes by other clients.
    fn watch_key(self, key: &Bytes, start_revision: i64) {
        self.unwatch_key();
        let create = WatchCreateRequest { key: key.clone(), start_revision, ..<_>::default() };
        let watch =
            self.connection.watch(create, move |response| self.handle_watch_response(response));
        self.watch.set_value(watch);
    }

    fn unwatch_key(self) {
        if let Some(watch) = self.watch.try_update_value(Option::take).flatten() {
            self.connection.unwatch(watch);
        }
    }

    fn handle_watch_response(self, response: WatchResponse) {
        if response.canceled {
            self.connection.spawn(self.resume_watch(self.watch.get_value()));
        }
        for event in response.events {
            let is_deleted = event.kind() == EventType::Delete;
            let KeyValue { key, mod_revision, .. } = event.kv.clone();
            self.show_change(if is_deleted { basis::absent(key, mod_revision) } else { event.kv });
        }
    }

    /// Reads the key and watches it anew, after a compaction or an ended token has canceled its
    /// watch. A failed read renews the token.
    async fn resume_watch(self, canceled: Option<WatchId>) {
        let is_wanted = || self.watch.get_value() == canceled;
        loop {
            time::sleep(POLL_MS).await;
            let known = self.basis.get_untracked().filter(|_| is_wanted());
            let Some(Basis { latest: known, .. }) = known else { return };
            match self.read(known.key.clone(), 0, false).await {
                _ if !is_wanted() => return,
                Ok((latest, revision)) => {
                    self.watch_key(&latest.key, revision + 1);
                    if latest != known && latest.version + known.version > 0 {
                        self.show_change(latest);
                    }
                    return;
                }
                Err(error @ Error::PermissionDenied) => {
                    let why = format!("Changes of this key are not shown: {}", error.text());
                    return self.outcome.set(Some(Outcome::Failed(why)));
                }
                Err(_) => {}
            }
        }
    }

    fn show_change(self, kv: KeyValue) {
        if self.past.with_untracked(Option::is_some) {
            return self.basis.set(Some(Basis::of(kv)));
        }
        let fields = self.draft();
        let shows =
            self.basis.try_update(|basis| basis.as_mut()?.merge(kv.clone(), &fields).then_some(()));
        if shows.flatten().is_some() {
            self.fill(&kv);
        }
    }

    pub(crate) fn is_busy(self) -> bool {
        self.outcome
            .with_untracked(|outcome| outcome.as_ref().is_some_and(|o| o.pending().is_some()))
    }

    fn draft(self) -> Draft {
        untrack(|| self.fields())
    }

    pub(crate) fn fields(self) -> Draft {
        let crlf = self.crlf.get() && self.value.read().contains('\n');
        Draft { key: self.key.get(), value: self.value.get(), escapes: self.escapes.get(), crlf }
    }

    fn fill(self, kv: &KeyValue) {
        self.saved.set(Draft::of(kv));
        self.set_draft(Draft::of(kv));
    }

    pub(crate) fn set_draft(self, draft: Draft) {
        self.key.set(draft.key);
        self.value.set(draft.value);
        self.escapes.set(draft.escapes);
        self.crlf.set(draft.crlf);
    }

    /// Clears the messages about the old content of the fields, unless a put is in flight.
    pub(crate) fn clear_messages(self) {
        if self.field_error.with_untracked(Option::is_some) {
            self.field_error.set(None);
        }
        if !self.is_busy() && self.outcome.with_untracked(Option::is_some) {
            self.outcome.set(None);
        }
    }

    /// Switches the fields to escapes, or back to plain text.
    pub(crate) fn set_escapes(self, escapes: bool) {
        self.clear_messages();
        match self.draft().with_escapes(escapes) {
            Ok(draft) => self.set_draft(draft),
            Err(error) => {
                self.field_error.set(Some(error));
                // Redraw the checkbox, to undo the user's click.
                self.escapes.notify();
            }
        }
    }

    /// Writes the key and value from the fields, unless another client has changed the key. Returns
    /// the invalid field as the error.
    pub(crate) fn put(self) -> Result<(), Field> {
        if self.is_busy() {
            return Ok(());
        }
        self.clear_messages();
        let fields = self.draft().pair();
        let fields = fields.and_then(|pair| Ok((pair, draft::ttl(&self.ttl.read_untracked())?)));
        let ((key, value), ttl) = match fields {
            Ok(fields) => fields,
            Err((field, why)) => {
                self.field_error.set(Some((field, why)));
                return Err(field);
            }
        };
        let description = format!("Put “{}”", text::short(&self.key.get_untracked()));
        let action = self.begin_action();
        self.set_pending(description.clone());
        // Any other key than the opened one counts as new, so that it is not replaced unasked.
        let opened = self.basis.get_untracked().map(|basis| basis.seen).filter(|kv| kv.key == key);
        let seen = opened.unwrap_or_else(|| basis::absent(key, 0));
        let put = Put { action, description, seen, value };
        let Some(ttl) = ttl else {
            self.send(put, None);
            return Ok(());
        };
        // A lease whose put fails expires by itself.
        self.connection.spawn(async move {
            match self.connection.request(&LeaseGrantRequest::new(0, ttl).into()).await.result {
                Ok(Response::LeaseGrant(lease)) => self.send(put, Some(lease.id)),
                _ if self.is_superseded(action) => {}
                other => {
                    let error = other.err().unwrap_or_else(unexpected_response);
                    let why = format!(
                        "{}: not done, for lack of a lease: {}",
                        put.description,
                        error.text()
                    );
                    self.outcome.set(Some(Outcome::Failed(why)));
                }
            }
        });
        Ok(())
    }

    fn send(self, put: Put, new_lease: Option<i64>) {
        let Put { action, description, seen, value } = put;
        let lease = new_lease.unwrap_or(seen.lease);
        let written = KeyValue { value: value.clone(), lease, ..seen.clone() };
        self.connection.command.set(command::put(&written));
        let request = Request::Txn(basis::put(&seen, value.clone(), new_lease));
        self.connection.call(&request, TIMEOUTS, move |answer| {
            if self.is_superseded(action) {
                return;
            }
            match answer.result {
                Ok(response) => {
                    let answered = self.connection.answered(&response, answer.millis);
                    let Response::Txn(answer) = response else { return };
                    let latest = basis::after(&seen, value.clone(), new_lease, &answer);
                    let fact = if seen.version == 0 { "exists already" } else { "has changed" };
                    self.conclude_put(seen, &value, latest, answer.header.revision);
                    if answer.succeeded {
                        self.ttl.set(String::new());
                        let rest =
                            untrack(|| self.is_edited()).then_some(", without your later edit");
                        let description = description + rest.unwrap_or_default();
                        self.outcome.set(Some(Outcome::Done(description, answered)));
                    } else {
                        let why = format!("{description}: not done, because the key {fact}.");
                        self.outcome.set(Some(Outcome::Failed(why)));
                    }
                }
                Err(error) => {
                    self.outcome.set(Some(Outcome::of_write(&description, &error)));
                    if outcome::is_unknown(&error) {
                        self.resolve_put(action, description, seen, value);
                    }
                }
            }
        });
    }

    /// Takes the key as it is after a put. Any other value than the one that was put is a conflict.
    fn conclude_put(self, seen: KeyValue, value: &Bytes, latest: KeyValue, revision: i64) {
        self.watch_key(&latest.key, revision + 1);
        let seen = if latest.value == value && latest.version > 0 { latest.clone() } else { seen };
        self.saved.set(Draft::of(&seen));
        self.basis.set(Some(Basis { seen, latest }));
    }

    /// Resolves a conflict by loading the other client's value into the fields.
    pub(crate) fn take_theirs(self) {
        self.clear_messages();
        if let Some(basis) = self.basis.get_untracked() {
            if !basis.is_gone() {
                self.fill(&basis.latest);
                self.ttl.set(String::new());
            }
            self.basis.set(Some(Basis::of(basis.latest)));
        }
    }

    /// Resolves a conflict by overwriting the other client's value with the user's.
    pub(crate) fn overwrite(self) {
        self.basis.update(|basis| {
            if let Some(basis) = basis {
                basis.seen = basis.latest.clone();
            }
        });
        // Ignore the validation result: the put that hit the conflict has validated the fields.
        let _ = self.put();
    }

    /// Determines the outcome of an unanswered put, as soon as its key can be read.
    fn resolve_put(self, action: u64, description: String, seen: KeyValue, value: Bytes) {
        self.connection.spawn(async move {
            loop {
                time::sleep(POLL_MS).await;
                if self.is_superseded(action) {
                    return;
                }
                let Ok((latest, revision)) = self.read(seen.key.clone(), 0, false).await else {
                    continue;
                };
                if !self.is_superseded(action) {
                    let outcome =
                        outcome::resolve_put(&description, &seen, &value, &latest, revision);
                    self.outcome.set(Some(outcome));
                    self.conclude_put(seen, &value, latest, revision);
                }
                return;
            }
        });
    }
}
