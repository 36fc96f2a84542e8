//! Puts a key: an edit, another expiry, or an old version. Each put compares the version that it
//! replaces. If another is in the way, the user chooses between the two.

use api::kv::{KeyValue, TxnRequest, TxnResponse};
use api::lease::{LeaseGrantRequest, LeaseRevokeRequest};
use api::session::Response;
use api::{Bytes, Error};
use leptos::prelude::*;

use crate::browser::time;
use crate::keys::rules::basis::{self, Basis, Expiry};
use crate::keys::rules::draft::{self, Draft, DraftError, Field};
use crate::keys::rules::unconfirmed::Unconfirmed;
use crate::keys::state::editor::{Editor, POLL_MS, quoted, read};
use crate::page::rules::outcome::{Answered, Outcome};
use crate::page::state::connection::{Connection, unexpected_response};
use crate::shared::rules::command;
use crate::shared::view::focus;

/// A put that the user has asked for.
#[derive(Clone)]
pub(crate) struct Write {
    /// The version of the key that it replaces.
    pub(crate) seen: KeyValue,
    pub(crate) value: Bytes,
    pub(crate) expiry: Expiry,
    pub(crate) source: Source,
}

/// Where the value of a put comes from.
#[derive(Clone)]
pub(crate) enum Source {
    /// The fields, with these contents.
    Fields(Draft),
    /// The stored key: only its expiry changes.
    Stored,
    /// An old version or a backup. The put goes to this cluster.
    Past(Connection),
}

/// A put, and the version that is in its way. Both stay as the user is shown them.
#[derive(Clone)]
pub(crate) struct Conflict {
    pub(crate) yours: Write,
    pub(crate) theirs: KeyValue,
}

impl Editor {
    /// Puts the key and the value of the fields.
    pub(crate) fn put(self) {
        if let Some(write) = self.checked(self.write_of_fields()) {
            self.send(write);
        }
    }

    /// Shows the fields beside the newest version.
    pub(crate) fn compare(self) {
        let (yours, basis) = (self.checked(self.write_of_fields()), self.basis.get_untracked());
        self.conflict
            .set(yours.zip(basis).map(|(yours, it)| Conflict { yours, theirs: it.latest }));
    }

    /// Puts an old version of the open key.
    pub(crate) fn restore(self, old: &KeyValue) {
        if let Some(basis) = self.basis.get_untracked()
            && !self.report.is_busy()
            && self.may_discard()
        {
            let (draft, expiry) = (Draft::of(old), self.expiry_of(old));
            self.set_draft(draft.clone());
            self.ttl.set(String::new());
            let (seen, value) = (basis.seen, old.value.clone());
            self.send(Write { seen, value, expiry, source: Source::Fields(draft) });
        }
    }

    /// Puts an old version, or a key of a backup, into a cluster that does not have the key.
    pub(crate) fn put_back(self, cluster: Connection, old: KeyValue) {
        let (seen, expiry) = (basis::absent(old.key.clone(), 0), self.expiry_of(&old));
        self.send(Write { seen, value: old.value, expiry, source: Source::Past(cluster) });
    }

    /// An old version gets its lease back, unless the user was told that this lease has ended.
    fn expiry_of(self, old: &KeyValue) -> Expiry {
        let is_told = self.ended_lease.get_value() == Some((old.key.clone(), old.lease));
        Expiry::Lease(if is_told { 0 } else { old.lease })
    }

    /// Gives the stored key the TTL in the field, or with `is_removed` none.
    pub(crate) fn change_expiry(self, is_removed: bool) {
        let ttl = if is_removed { Ok(None) } else { draft::ttl(&self.ttl.read_untracked()) };
        if let Some((ttl, Basis { seen, .. })) = self.checked(ttl).zip(self.basis.get_untracked()) {
            let expiry = ttl.map_or(Expiry::Lease(0), Expiry::After);
            self.send(Write { value: seen.value.clone(), seen, expiry, source: Source::Stored });
        }
    }

    /// Resolves the conflict by replacing the version that it shows.
    pub(crate) fn overwrite(self) {
        if let Some(Conflict { yours, theirs }) = self.conflict.get_untracked() {
            self.copies.write_value().remove(&theirs.key);
            // A deleted key has no lease that it could keep.
            let expiry = match (yours.expiry, yours.seen.lease) {
                (Expiry::Keep, lease) if lease != 0 && theirs.version == 0 => Expiry::Again(lease),
                (Expiry::Again(_), _) if theirs.version > 0 => Expiry::Keep,
                (expiry, _) => expiry,
            };
            self.send(Write { seen: theirs, expiry, ..yours });
        }
    }

    /// Loads the newest version into the fields, and follows the cluster again.
    pub(crate) fn take_theirs(self) {
        if let Some(basis) = self.basis.get_untracked() {
            // Without a conflict, the user has not chosen between the copy and this version.
            if self.conflict.read_untracked().is_some() {
                self.copies.write_value().remove(&basis.latest.key);
            }
            self.begin_turn();
            self.report.show(None);
            if !basis.is_gone() {
                self.fill(&basis.latest);
                self.ttl.set(String::new());
            }
            self.basis.set(Some(Basis { is_held: basis.is_gone(), ..Basis::of(basis.latest) }));
        }
    }

    fn write_of_fields(self) -> Result<Write, DraftError> {
        let draft = self.draft.get_untracked();
        let (key, value) = draft.pair()?;
        let expiry = draft::ttl(&self.ttl.read_untracked())?.map_or(Expiry::Keep, Expiry::After);
        // Any other key than the opened one counts as new, so that it is not replaced unasked.
        let opened = self.basis.get_untracked().map(|basis| basis.seen).filter(|kv| kv.key == key);
        let seen = self.copies.read_value().worked_from(opened.unwrap_or(basis::absent(key, 0)));
        Ok(Write { seen, value, expiry, source: Source::Fields(draft) })
    }

    /// Shows the error of a field, and moves the focus there.
    fn checked<T>(self, result: Result<T, DraftError>) -> Option<T> {
        let refuse = |error: DraftError| {
            focus::move_to(match error.0 {
                Field::Key => "#key",
                Field::Ttl => "#ttl",
                Field::Value | Field::Escapes => "#value",
            });
            self.report.show(None);
            self.field_error.set(Some(error));
        };
        result.map_err(refuse).ok()
    }

    fn send(self, write: Write) {
        if self.report.is_busy() {
            return;
        }
        let name = quoted(&write.seen.key);
        let (cluster, description) = match write.source {
            Source::Fields(_) => (self.connection, format!("Put {name}")),
            Source::Stored => (self.connection, format!("Change the expiry of {name}")),
            Source::Past(cluster) => {
                (cluster, format!("Put {name} back into {}", cluster.describe()))
            }
        };
        if let Source::Fields(_) = write.source {
            self.hold();
        }
        let put = Put { editor: self, cluster, turn: self.begin_turn(), description, write };
        self.report.run(put.description.clone(), Box::pin(async move { Some(put.run().await) }));
    }
}

/// A put on its way.
struct Put {
    editor: Editor,
    cluster: Connection,
    turn: u64,
    description: String,
    write: Write,
}

impl Put {
    async fn run(&self) -> Outcome {
        let (Write { seen, value, expiry, .. }, description) = (&self.write, &self.description);
        let lease = match *expiry {
            Expiry::After(ttl) => match self.grant(ttl).await {
                Ok(lease) => Some(lease),
                Err(error) => return Outcome::of_grant(description, &error),
            },
            Expiry::Again(lease) => Some(lease),
            Expiry::Lease(lease) => (!expiry.keeps(seen)).then_some(lease),
            Expiry::Keep => None,
        };
        let known_revision = self.cluster.newest_header().revision;
        let outcome = match txn(self.cluster, basis::put(seen, value.clone(), lease)).await {
            Ok((answer, answered)) => {
                let latest = basis::after(seen, value.clone(), lease, &answer);
                if answer.succeeded {
                    self.editor.connection.command.set(command::put(&latest));
                    return self.saved(latest, &answered);
                }
                self.refused(latest, answered.revision)
            }
            Err(error) if error.may_have_been_applied() => {
                let put = self.editor.report.show_unknown(
                    self.cluster,
                    description,
                    known_revision,
                    &error,
                );
                return self.resolve(&put, lease).await;
            }
            Err(Error::LeaseNotFound) if matches!(expiry, Expiry::Again(_)) => {
                let why = "not done, because its lease has ended. Give it a TTL";
                Outcome::Failed(format!("{description}: {why}."))
            }
            Err(Error::LeaseNotFound) if matches!(expiry, Expiry::Lease(_)) => {
                self.editor.ended_lease.set_value(lease.map(|id| (seen.key.clone(), id)));
                let why = "its lease has ended. Repeat this to save a key that never expires";
                Outcome::Failed(format!("{description}: not done, because {why}."))
            }
            Err(error) => Outcome::of_write(description, &error),
        };
        // No key has the new lease. If revoking it fails, it expires by itself.
        if let Some(id) = lease.filter(|_| matches!(expiry, Expiry::After(_))) {
            let cluster = self.cluster;
            cluster.spawn(
                async move { drop(cluster.request(&LeaseRevokeRequest { id }.into()).await) },
            );
        }
        outcome
    }

    async fn grant(&self, ttl: i64) -> Result<i64, Error> {
        match self.cluster.request(&LeaseGrantRequest::new(0, ttl).into()).await.result? {
            Response::LeaseGrant(lease) => Ok(lease.id),
            _ => Err(unexpected_response()),
        }
    }

    /// Whether the editor still shows what was put.
    fn is_shown(&self) -> bool {
        self.editor.turn.get_value() == self.turn
    }

    fn saved(&self, latest: KeyValue, answered: &Answered) -> Outcome {
        let ended = self.editor.ended_lease.write_value().take();
        let has_lost_lease = latest.lease == 0 && ended.is_some_and(|(key, _)| key == latest.key);
        self.adopt(latest, answered.revision);
        let is_fields = matches!(self.write.source, Source::Fields(_));
        let verb = match is_fields && self.is_shown() && untrack(|| self.editor.is_edited()) {
            true => "saved, without your later edit,",
            false if has_lost_lease => "saved, without its old lease,",
            false => "saved",
        };
        answered.done(&self.description, verb)
    }

    /// Takes a version that has the value of this put as the basis of the fields.
    fn adopt(&self, latest: KeyValue, revision: i64) {
        let editor = self.editor;
        if let Source::Fields(_) = self.write.source {
            editor.copies.write_value().advance(&latest);
        }
        match &self.write.source {
            _ if !self.is_shown() => return,
            Source::Past(_) => return,
            Source::Stored => editor.show_change(latest),
            Source::Fields(draft) => {
                editor.saved.set(draft.clone());
                editor.set_basis(Basis { is_held: true, ..Basis::of(latest) }, revision);
            }
        }
        // Another TTL was typed after this put was made, and is not saved yet.
        let typed = draft::ttl(&editor.ttl.read_untracked());
        if typed.is_ok_and(|ttl| ttl.is_none_or(|ttl| Expiry::After(ttl) == self.write.expiry)) {
            editor.ttl.set(String::new());
        }
    }

    /// Handles a put that has found another version, `theirs`.
    fn refused(&self, theirs: KeyValue, revision: i64) -> Outcome {
        let (Write { seen, value, expiry, source }, description) = (&self.write, &self.description);
        if theirs.version > 0 && theirs.value == value && expiry.keeps(&theirs) {
            self.adopt(theirs, revision);
            return Outcome::Done(format!("{description}: the key has this value already."));
        }
        let offers_choice = match source {
            // Either choice would discard what the user has typed since.
            Source::Fields(draft) => *draft == *self.editor.draft.read_untracked(),
            Source::Past(_) => true,
            Source::Stored => false,
        };
        if self.is_shown() && offers_choice {
            if let Source::Fields(_) = source {
                let basis = Basis { seen: seen.clone(), latest: theirs.clone(), is_held: true };
                self.editor.set_basis(basis, revision);
            }
            self.editor.conflict.set(Some(Conflict { yours: self.write.clone(), theirs }));
        }
        let fact = if seen.version == 0 { "exists already" } else { "has changed" };
        Outcome::Failed(format!("{description}: not done, because the key {fact}."))
    }

    /// Determines the outcome of an unanswered put, as soon as its key can be read.
    async fn resolve(&self, put: &Unconfirmed, lease: Option<i64>) -> Outcome {
        let Write { seen, value, .. } = &self.write;
        let Some((now, revision)) = read_after_outage(self.cluster, &seen.key).await else {
            return put.undecided();
        };
        if put.was_in_conflict(seen, &now) {
            return self.refused(now, revision);
        }
        // A version with another lease is not the result of this put.
        if now.mod_revision != seen.mod_revision
            && now.value == value
            && lease.is_some_and(|id| id != now.lease)
        {
            return put.undecided();
        }
        let outcome = put.of_put(seen, value, &now, revision);
        if outcome.done().is_some() {
            self.adopt(now, revision);
        }
        outcome
    }
}

/// Reads a key and the newest revision as soon as that is possible. Returns `None` if the user may
/// not read the key, or if the cluster is replaced meanwhile.
pub(crate) async fn read_after_outage(cluster: Connection, key: &Bytes) -> Option<(KeyValue, i64)> {
    let before = untrack(|| cluster.history());
    loop {
        time::sleep(POLL_MS).await;
        match read(cluster, key, 0, false).await {
            _ if untrack(|| cluster.history()) != before => return None,
            Ok(found) => return Some(found),
            Err(error) if cluster.login.is_refusal(&error) => return None,
            Err(_) => {}
        }
    }
}

/// Sends a transaction.
pub(crate) async fn txn(
    cluster: Connection,
    txn: TxnRequest,
) -> Result<(TxnResponse, Answered), Error> {
    let answer = cluster.request(&txn.into()).await;
    let response = answer.result?;
    let answered = cluster.answered(&response, answer.millis);
    let Response::Txn(txn) = response else { return Err(unexpected_response()) };
    Ok((txn, answered))
}
