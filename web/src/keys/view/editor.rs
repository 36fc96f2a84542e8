//! The open key: its value in a field, its history, or a conflict.

use leptos::html;
use leptos::prelude::*;
use web_sys::KeyboardEvent;

use crate::browser::reader;
use crate::keys::rules::draft::{Draft, Field};
use crate::keys::rules::highlight::{self, Syntax};
use crate::keys::rules::{json, kube, yaml};
use crate::keys::state::editor::{Editor, Pane, Past};
use crate::keys::view::conflict::{NewerVersion, Sides};
use crate::keys::view::controls::{button_if, message, toggle};
use crate::keys::view::header::{KeyHeader, is_invalid};
use crate::keys::view::history::KeyHistory;
use crate::keys::view::panel::{Workbench, workbench};
use crate::keys::view::value::{Decoded, LARGE_BYTES};
use crate::page::view::waiting::Waiting;
use crate::reactive::{Show, effect, memo};
use crate::shared::view::focus;

/// Formats the value, and undoes that. Copies share the same state.
#[derive(Clone, Copy)]
struct Formatter {
    editor: Editor,
    /// The text before the last formatting, and after it. Setting a field empties the browser's own
    /// list of changes.
    last: StoredValue<Option<[String; 2]>>,
    /// The YAML that was checked last, and the result.
    checked: RwSignal<[String; 2]>,
}

#[component]
pub(crate) fn KeyEditor() -> impl IntoView {
    let Workbench { editor, value, .. } = workbench();
    let formatter =
        Formatter { editor, last: StoredValue::default(), checked: RwSignal::default() };
    let has_conflict = memo(move || editor.conflict.read().is_some());
    let shows_history = memo(move || editor.shows_history.get() && editor.basis.read().is_some());
    let syntax = memo(move || match &editor.draft.read().value {
        text if json::looks_like_json(text) => Syntax::Json,
        text if yaml::is_likely(text) => Syntax::Yaml,
        _ => Syntax::Plain,
    });
    let on_key = move |event: KeyboardEvent| {
        let is_command = event.ctrl_key() || event.meta_key();
        if is_command
            && event.key() == "Enter"
            && untrack(|| value.is_editable() && !has_conflict.get())
        {
            event.prevent_default();
            editor.put();
        }
    };
    let view_button = move |name, is_history| {
        let is_on = move || shows_history.get() == is_history;
        toggle(is_on, name, "view", move || editor.shows_history.set(is_history))
    };
    view! {
        <div class="editor" on:keydown=on_key on:copy=move |_| editor.hold()
            hidden=move || !matches!(editor.pane.get(), Pane::Tree | Pane::Key)>
            <KeyHeader/>
            <Notes/>
            <div class="views" hidden=has_conflict>
                {view_button("Value", false)}
                <Show when=move || editor.basis.read().is_some()>
                    {view_button("History", true)}
                </Show>
                <div class="options" hidden=shows_history><Options formatter syntax/></div>
            </div>
            <div class="entry" hidden=move || has_conflict.get() || shows_history.get()
                on:copy=move |_| editor.note_copy() on:cut=move |_| editor.note_copy()>
                <Decoded/>
                <ValueField formatter syntax/>
                <Remarks formatter/>
            </div>
            <Show when=move || shows_history.get() && !has_conflict.get()><KeyHistory/></Show>
            <Show when=move || has_conflict.get()><Sides/></Show>
            <NewerVersion/>
        </div>
    }
}

/// Says why a key is not shown, or that the shown value is not the newest.
#[component]
fn Notes() -> impl IntoView {
    let editor = workbench().editor;
    let pending = Signal::derive(move || editor.wanted.get()?.outcome.pending().cloned());
    let error = move || editor.wanted.get()?.outcome.failed().map(String::from);
    let state = move || {
        let now = editor.basis.get()?.latest;
        let Some(Past { kv, revision }) = editor.past.get() else {
            let is_gone = editor.basis_of_name()?.seen.version + now.version == 0;
            let text = "This key does not exist. If it was deleted, History has its values.";
            return is_gone.then(|| text.into());
        };
        let since = match (kv.version, now.version) {
            (0, _) => return Some(format!("This key did not exist at revision {revision}.")),
            (_, 0) => "It was deleted later.".into(),
            _ if now.mod_revision == kv.mod_revision => "It has not changed since.".into(),
            _ => format!("It was last changed at revision {}.", now.mod_revision),
        };
        Some(format!("This is the value at revision {revision}. {since}"))
    };
    view! {
        <Waiting pending/>
        {message("key-error", "error strip", error)}
        {message("past", "strip", state)}
    }
}

/// The field of the value. Its text is transparent, above a layer with the same text in colours.
#[component]
fn ValueField(formatter: Formatter, syntax: Memo<Syntax>) -> impl IntoView {
    let Workbench { editor, value, .. } = workbench();
    let field = NodeRef::<html::Textarea>::new();
    // The field is set only when the page replaces its text, because that moves the caret.
    effect(move || {
        editor.filled.track();
        let draft = editor.draft.read_untracked();
        let text = if value.is_reading.get() { "" } else { &draft.value };
        if let Some(field) = field.get().filter(|field| field.value() != text) {
            field.set_value(text);
        }
    });
    let is_coloured = memo(move || highlight::is_quick(&editor.draft.read().value));
    let layer = move || match is_coloured.get() && !value.is_reading.get() {
        true => highlight::html(&editor.draft.read().value, syntax.get()),
        false => String::new(),
    };
    let on_key = move |event: KeyboardEvent| {
        if (event.ctrl_key() || event.meta_key()) && event.key() == "z" && formatter.undo() {
            event.prevent_default();
        }
    };
    let is_new = move || value.stored.read().is_none() && !value.is_fixed.get();
    view! {
        <div class="code" class:coloured=is_coloured hidden=value.is_reading>
            <div class="lines" aria-hidden="true" inner_html=layer></div>
            <textarea id="value" autocomplete="off" spellcheck="false" autocapitalize="off"
                aria-label="Value" aria-describedby="put-hint put-error" node_ref=field
                placeholder=move || if is_new() { "Text, JSON or YAML" } else { "" }
                aria-invalid=move || is_invalid(editor, Field::Value) readonly=value.is_fixed
                on:focus=move |_| editor.hold() on:keydown=on_key
                on:input=move |event| {
                    editor.edit(&mut |draft| draft.value = event_target_value(&event));
                }
            ></textarea>
        </div>
    }
}

/// The controls for the form in which the value is shown.
#[component]
fn Options(formatter: Formatter, syntax: Memo<Syntax>) -> impl IntoView {
    let Workbench { editor, value, .. } = workbench();
    let can_format = move || {
        let text = &editor.draft.read().value;
        let differs =
            || text.len() > LARGE_BYTES || json::pretty(text).is_some_and(|it| it != *text);
        value.is_editable() && syntax.get() == Syntax::Json && differs()
    };
    let format_json = move || {
        let pretty = json::pretty(&editor.draft.read_untracked().value);
        pretty.into_iter().for_each(|pretty| formatter.replace(pretty));
    };
    let can_check = move || value.is_editable() && syntax.get() == Syntax::Yaml;
    let has_preview = move || {
        !value.is_reading.get() && value.decoded.read().is_some() && !editor.has_unsaved_text()
    };
    let is_crlf = move || editor.draft.read().crlf;
    let offers_crlf = move || is_crlf() || editor.has_saved_crlf();
    let hides_bytes = move || value.is_reading.get() && value.is_fixed.get();
    let format_yaml = move || editor.connection.spawn(formatter.format_yaml());
    // The checkbox is drawn again after an error, to undo the user's click.
    let has_escapes = move || {
        editor.field_error.track();
        editor.draft.read().escapes
    };
    view! {
        {button_if(has_preview, "Preview", "", move || value.chosen.set(Some(true)))}
        {button_if(hides_bytes, "Show bytes", "", move || value.chosen.set(Some(false)))}
        {button_if(can_format, "Format JSON", "", format_json)}
        {button_if(can_check, "Format YAML", "", format_yaml)}
        <label class="check" hidden=move || value.is_reading.get() || !offers_crlf()>
            <input type="checkbox" prop:checked=is_crlf disabled=value.is_fixed
                on:change=move |event| {
                    editor.edit(&mut |draft| draft.crlf = event_target_checked(&event));
                }/>
            "CRLF"
        </label>
        <label class="check" hidden=value.is_reading>
            <input id="escapes" type="checkbox" prop:checked=has_escapes
                on:change=move |event| editor.set_escapes(event_target_checked(&event))/>
            r"Bytes as \xff"
        </label>
    }
}

/// Says whether the value is valid, and warns of edits that Kubernetes would not check.
#[component]
fn Remarks(formatter: Formatter) -> impl IntoView {
    let Workbench { editor, value, .. } = workbench();
    let remark = move || {
        let (text, checked) = (&editor.draft.read().value, formatter.checked.read());
        match &*checked {
            _ if !value.is_editable() => None,
            [yaml, result] if yaml == text && !result.is_empty() => Some(result.clone()),
            _ => json::syntax_error(text),
        }
    };
    let warning = move || {
        (value.is_editable() && value.is_of_kubernetes.get()).then(|| kube::RAW_EDIT.into())
    };
    view! {
        {message("syntax", "strip", remark)}
        {message("raw-edit", "strip warns", warning)}
    }
}

impl Formatter {
    fn replace(self, text: String) {
        let before = self.editor.draft.get_untracked();
        self.last.set_value(Some([before.value.clone(), text.clone()]));
        self.set(Draft { value: text, ..before });
    }

    /// Takes the last formatting back, if nothing was typed since. Returns whether it has.
    fn undo(self) -> bool {
        let now = self.editor.draft.get_untracked();
        let last = self.last.write_value().take_if(|[_, after]| *after == now.value);
        last.map(|[value, _]| self.set(Draft { value, ..now })).is_some()
    }

    fn set(self, draft: Draft) {
        self.editor.hold();
        self.editor.set_draft(draft);
        self.editor.clear_messages();
        focus::move_to("#value");
    }

    /// Checks and formats YAML. Unlike JSON, this needs a click: the parser is loaded on demand.
    async fn format_yaml(self) {
        let text = self.editor.draft.read_untracked().value.clone();
        match reader::yaml(&text).await {
            _ if self.editor.draft.read_untracked().value != text => {}
            Ok(formatted) => {
                self.replace(formatted.clone());
                self.checked.set([formatted, "Valid YAML.".into()]);
            }
            Err(why) => self.checked.set([text, format!("Invalid YAML: {why}.")]),
        }
    }
}
