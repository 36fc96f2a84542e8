//! The editor for a key. It is next to the list, or covers it if there is little space.

use leptos::prelude::*;
use web_sys::KeyboardEvent;

use crate::browser::reader;
use crate::keys::rules::basis::Basis;
use crate::keys::rules::draft::{Draft, Field};
use crate::keys::rules::{json, link, yaml};
use crate::keys::state::deleted::Deleted;
use crate::keys::state::editor::Editor;
use crate::keys::view::difference::Difference;
use crate::keys::view::history::KeyHistory;
use crate::keys::view::past::PastVersion;
use crate::keys::view::value::{Decoded, TakeAlong, Value};
use crate::page::rules::outcome::{Outcome, PendingRequest};
use crate::page::state::connection::Connection;
use crate::page::view::waiting::Waiting;
use crate::reactive::{Show, effect, memo};
use crate::shared::view::focus;
use crate::shared::view::fold::Fold;

/// The lines of the value's field, in browsers that do not size it to its content.
const ROWS_MIN: usize = 4;
const ROWS_MAX: usize = 24;
/// A longer value is too costly to format or to measure at each keystroke.
const LARGE_BYTES: usize = 64 * 1024;

/// Drops the reason of a failure that was caused by unavailability, once the cluster has a leader.
fn update_outdated_failure(connection: Connection, outcome: RwSignal<Option<Outcome>>) {
    effect(move || {
        if connection.has_leader.get()
            && let Some(Outcome::Unavailable { afterwards, .. }) = outcome.get_untracked()
        {
            outcome.set(afterwards.map(Outcome::Failed));
        }
    });
}

/// Puts the key, or moves the focus to the invalid field.
fn put(editor: Editor) {
    if let Err(field) = editor.put() {
        focus::move_to(match field {
            Field::Key => "#key",
            Field::Ttl => "#ttl",
            Field::Value | Field::Escapes => "#value",
        });
    }
}

#[component]
pub(crate) fn KeyEditor(read_only: bool) -> impl IntoView {
    let editor = expect_context::<Editor>();
    update_outdated_failure(editor.connection, editor.outcome);
    let value = Value::of(editor);
    let is_past = Signal::derive(move || read_only || editor.past.read().is_some());
    let close = move |_| {
        editor.in_front.set(false);
        focus::move_to("#rows");
    };
    view! {
        <div class="editor" data-front=move || editor.in_front.get().to_string()
            on:keydown=move |event| if event.key() == "Escape" { close(()) }>
            <button type="button" class="back" on:click=move |_| close(())>"← All keys"</button>
            <PastVersion value is_backup=read_only/>
            <Fields value read_only=is_past/>
            <Conflict/>
            <Metadata/>
            <Show when=move || editor.basis.with(Option::is_some)>
                <Fold name="History"><KeyHistory read_only/></Fold>
            </Show>
        </div>
    }
}

#[component]
fn Fields(value: Value, read_only: Signal<bool>) -> impl IntoView {
    let editor = expect_context::<Editor>();
    let rows =
        move || editor.value.with(|value| value.lines().take(ROWS_MAX).count().max(ROWS_MIN));
    let pending =
        Signal::derive(move || editor.outcome.with(|outcome| outcome.as_ref()?.pending().cloned()));
    let is_invalid =
        move |field| editor.field_error.with(|error| error.as_ref().is_some_and(|w| w.0 == field));
    let had_crlf = move || value.stored.read().as_ref().is_some_and(|kv| Draft::of(kv).crlf);
    let enter = move |event: KeyboardEvent| {
        let command = event.ctrl_key() || event.meta_key();
        if event.key() == "Enter" && command && !read_only.get_untracked() {
            event.prevent_default();
            put(editor);
        }
    };
    // Setting the field to what it has would lay out all of a large value again.
    let text = NodeRef::<leptos::html::Textarea>::new();
    effect(move || {
        let value = editor.value.read();
        if let Some(text) = text.get().filter(|text| text.value() != *value) {
            text.set_value(&value);
        }
    });
    let is_large = memo(move || editor.value.read().len() > LARGE_BYTES);
    // The form is never submitted, because Enter in any of its fields or checkboxes would do that.
    view! {
        <form class="entry" class:fixed=read_only
            class:decoded=move || value.decoded.read().is_some()
            on:submit=|event| event.prevent_default() on:keydown=enter>
            <div class="field">
                <label for="key">"Key"</label>
                <input id="key" readonly=read_only class="mono" type="text" autocomplete="off"
                    spellcheck="false" autocapitalize="off" aria-describedby="put-error"
                    aria-invalid=move || is_invalid(Field::Key).to_string() prop:value=editor.key
                    on:keydown=focus::on_enter("#value")
                    on:input=move |event| {
                        editor.key.set(event_target_value(&event));
                        editor.clear_messages();
                    }/>
            </div>
            <div class="field value">
                <header>
                    <label for="value">"Value"</label>
                    <TakeAlong value is_past=read_only/>
                </header>
                <Decoded value/>
                <textarea id="value" class="mono" rows=rows autocomplete="off" spellcheck="false"
                    autocapitalize="off" aria-describedby="put-hint put-error"
                    aria-invalid=move || is_invalid(Field::Value).to_string()
                    node_ref=text class:large=is_large readonly=read_only
                    on:input=move |event| {
                        editor.value.set(event_target_value(&event));
                        editor.clear_messages();
                    }></textarea>
            </div>
            <Json is_large/>
            <Yaml/>
            <Ttl/>
            <div class="actions">
                <button type="button" class="primary" on:click=move |_| put(editor)
                    aria-busy=move || pending.with(Option::is_some).to_string()>
                    "Put"
                </button>
                <button type="button" class="new" on:click=move |_| editor.begin_new()>
                    "New"
                </button>
                <Delete/>
                <label class="check">
                    <input type="checkbox" prop:checked=editor.escapes
                        on:change=move |event| editor.set_escapes(event_target_checked(&event))/>
                    <span>r"Bytes as \xff"</span>
                </label>
                <label class="check" hidden=move || !editor.crlf.get() && !had_crlf()>
                    <input type="checkbox" bind:checked=editor.crlf/>
                    <span>"Lines end with CRLF"</span>
                </label>
            </div>
            <Feedback pending/>
        </form>
    }
}

/// The field for the time to live, and what a put without one does to the lease.
#[component]
fn Ttl() -> impl IntoView {
    let editor = expect_context::<Editor>();
    let leased_key = memo(move || {
        let basis = editor.basis.read();
        Some(Draft::of(Some(&basis.as_ref()?.latest).filter(|kv| kv.lease != 0)?).key)
    });
    let note = move || match leased_key.get() {
        _ if !editor.ttl.read().trim().is_empty() => "The key gets a new lease, and ends with it.",
        Some(key) if key == *editor.key.read() => "The key keeps its lease.",
        Some(_) => "This copy gets no lease, and stays when the original expires.",
        None => "",
    };
    let is_invalid = move || matches!(*editor.field_error.read(), Some((Field::Ttl, _)));
    view! {
        <p class="ttl">
            <label for="ttl">"TTL in seconds"</label>
            <input id="ttl" class="mono" type="text" inputmode="numeric" size="7" autocomplete="off"
                aria-describedby="ttl-note put-error" bind:value=editor.ttl
                aria-invalid=move || is_invalid().to_string()/>
            <span id="ttl-note" class="soft" role="status">{note}</span>
        </p>
    }
}

/// Shows whether the value is valid JSON, and offers to format it.
#[component]
fn Json(is_large: Memo<bool>) -> impl IntoView {
    let editor = expect_context::<Editor>();
    let error = memo(move || editor.value.with(|value| json::syntax_error(value)));
    let can_format = memo(move || {
        let value = editor.value.read();
        match is_large.get() {
            true => json::looks_like_json(&value) && error.read().is_none(),
            false => json::pretty(&value).is_some_and(|pretty| pretty != *value),
        }
    });
    view! {
        <p class="json" class:none=move || error.with(Option::is_none) role="status">
            {move || error.get()}
        </p>
        <Show when=move || can_format.get()>
            <button type="button" class="format" on:click=move |_| {
                if let Some(pretty) = editor.value.with_untracked(|value| json::pretty(value)) {
                    editor.value.set(pretty);
                    editor.clear_messages();
                }
            }>"Format JSON"</button>
        </Show>
    }
}

/// A button that checks and formats YAML. Unlike JSON, this needs a click, because the parser is
/// loaded on demand.
#[component]
fn Yaml() -> impl IntoView {
    let editor = expect_context::<Editor>();
    // The last checked value, and the result.
    let checked = RwSignal::new((String::new(), String::new()));
    let is_yaml = memo(move || editor.value.with(|value| yaml::is_likely(value)));
    let is_checked = move || checked.with(|(last, _)| editor.value.with(|value| last == value));
    let check = move |_| {
        editor.connection.spawn(async move {
            let value = editor.value.get_untracked();
            let read = reader::yaml(&value).await;
            if editor.value.with_untracked(|current| *current != value) {
                return;
            }
            match read {
                Ok(formatted) => {
                    if formatted != value {
                        editor.value.set(formatted.clone());
                        editor.clear_messages();
                    }
                    checked.set((formatted, "Valid YAML.".into()));
                }
                Err(why) => checked.set((value, format!("Invalid YAML: {why}."))),
            }
        });
    };
    view! {
        <p class="json" class:none=move || !is_yaml.get() || !is_checked() role="status">
            {move || checked.with(|(_, text)| text.clone())}
        </p>
        <Show when=move || is_yaml.get() && !is_checked()>
            <button type="button" class="format" on:click=check>"Format YAML"</button>
        </Show>
    }
}

/// The button that deletes the key. It is shown only if the key exists.
#[component]
fn Delete() -> impl IntoView {
    let editor = expect_context::<Editor>();
    let deleted = expect_context::<Deleted>();
    let key = memo(move || {
        let basis = editor.basis.get()?;
        let is_shown = editor.key.with(|key| *key == Draft::of(&basis.seen).key);
        (is_shown && !basis.is_gone()).then_some(basis.latest)
    });
    view! {
        <Show when=move || key.with(Option::is_some)>
            <button type="button" class="quiet" on:click=move |_| {
                if let (Some(key), false) = (key.get_untracked(), editor.is_busy()) {
                    deleted.delete(key, editor.outcome);
                }
            }>"Delete"</button>
        </Show>
    }
}

/// The outcome of the put, or instructions before the first one.
#[component]
fn Feedback(pending: Signal<Option<PendingRequest>>) -> impl IntoView {
    let editor = expect_context::<Editor>();
    let done = move || editor.outcome.with(|outcome| outcome.as_ref().and_then(Outcome::done));
    let error = move || {
        let error = editor.field_error.with(|error| error.as_ref().map(|(_, why)| why.clone()));
        error.or_else(|| {
            editor.outcome.with(|outcome| outcome.as_ref()?.failed().map(ToOwned::to_owned))
        })
    };
    let has_no_message =
        move || editor.field_error.with(Option::is_none) && editor.outcome.with(Option::is_none);
    view! {
        <div class="outcome">
            <p id="put-hint" class="hint" hidden=move || !has_no_message()>
                "Ctrl+Enter puts the key."
                {move || editor.escapes.get().then_some(r" Type a backslash as \\.")}
            </p>
            <Waiting pending/>
            <p class="done" role="status" data-field="put-answer">{done}</p>
            <p id="put-error" class="error" role="alert">{error}</p>
        </div>
    }
}

/// Shows that another client has changed the key. The user sees both values and chooses one.
#[component]
fn Conflict() -> impl IntoView {
    let editor = expect_context::<Editor>();
    let theirs = memo(move || {
        let busy = editor.outcome.with(|o| o.as_ref().is_some_and(|o| o.pending().is_some()));
        let basis: Basis =
            editor.basis.get().filter(|basis| basis.seen != basis.latest && !busy)?;
        let (_, value) = editor.fields().pair().ok().filter(|(key, _)| *key == basis.seen.key)?;
        basis.theirs(&value).cloned().map(|theirs| (theirs, value))
    });
    let text = move || {
        theirs.with(|theirs| {
            let (theirs, _) = theirs.as_ref()?;
            let change = if theirs.version == 0 { "deleted" } else { "changed" };
            let revision = theirs.mod_revision;
            Some(match editor.basis.read().as_ref()?.seen.version {
                0 => format!("This key exists already, with a value from revision {revision}."),
                _ => format!("This key was {change} at revision {revision}, during your edit."),
            })
        })
    };
    let theirs_exists =
        move || theirs.with(|theirs| theirs.as_ref().is_some_and(|t| t.0.version > 0));
    let lines = Signal::derive(move || {
        theirs.with(|theirs| {
            let (theirs, mine) = theirs.as_ref().filter(|(theirs, _)| theirs.version > 0)?;
            Some((theirs.value.clone(), mine.clone()))
        })
    });
    view! {
        <Show when=move || theirs.with(Option::is_some)>
            <div class="conflict" role="alert" data-field="conflict">
                <p>{text}</p>
                <Show when=theirs_exists>
                    <Difference values=lines old="Theirs" new="Yours"/>
                </Show>
                <div class="actions">
                    <Show when=theirs_exists>
                        <button type="button" on:click=move |_| editor.take_theirs()>
                            "Use theirs"
                        </button>
                    </Show>
                    <button type="button" class="danger" on:click=move |_| editor.overwrite()>
                        {move || if theirs_exists() { "Overwrite theirs" } else { "Put it again" }}
                    </button>
                </div>
            </div>
        </Show>
    }
}

#[component]
fn Metadata() -> impl IntoView {
    let editor = expect_context::<Editor>();
    let facts = move || {
        let past = editor.past.get().map(|past| past.kv);
        let (is_past, current) = (past.is_some(), past.or(editor.basis.get().map(|b| b.latest))?);
        if current.version == 0 {
            let text = "This key does not exist. If it was deleted, History has its values.";
            return (!is_past).then(|| view! { <p class="soft">{text}</p> }.into_any());
        }
        let latest_link = link::to(&current.key, None);
        let revision_link = link::to(&current.key, Some(current.mod_revision));
        let lease = (current.lease != 0).then(|| format!("{:x}", current.lease));
        let fact = |name: &'static str, value: String| {
            view! { <div><dt>{name}</dt><dd class="mono">{value}</dd></div> }
        };
        Some(
            view! {
                <dl class="facts">
                    {fact("Version", current.version.to_string())}
                    {fact("Changed at", current.mod_revision.to_string())}
                    {fact("Created at", current.create_revision.to_string())}
                    {lease.map(|lease| fact("Lease", lease))}
                    <div>
                        <dt>"Link"</dt>
                        <dd>
                            <a href=latest_link>"as it is"</a>
                            " · "
                            <a href=revision_link>"at this revision"</a>
                        </dd>
                    </div>
                </dl>
            }
            .into_any(),
        )
    };
    view! { <div data-field="facts">{facts}</div> }
}
