//! The list of keys as a tree. It is virtualized: only visible and nearby rows are in the DOM.

use std::time::Duration;

use litemap::LiteMap;

use api::Bytes;
use leptos::html;
use leptos::prelude::*;
use web_sys::KeyboardEvent;

use crate::browser::visit;
use crate::keys::rules::key_table::{KeyTable, Line};
use crate::keys::rules::tree::RowKind;
use crate::keys::state::editor::{Editor, Pane};
use crate::keys::state::list::Keys;
use crate::keys::view::controls::button_if;
use crate::keys::view::panel::{Workbench, workbench};
use crate::reactive::{Show, effect, follow, memo};
use crate::shared::rules::{bytes, text};
use crate::shared::view::sorted::sorted;

/// The height of a row, for a mouse and for touch.
const ROW_PX: usize = 30;
const TOUCH_ROW_PX: usize = 44;

/// The fewest rows in the DOM. A tall window has more.
const DRAWN_ROWS_MIN: usize = 48;

/// The rows in the DOM are replaced whenever the user has scrolled by this many rows.
const SCROLL_STEP_ROWS: usize = 8;

/// How many bytes of a key are shown in a row.
const KEY_BYTES_MAX: usize = 1000;

/// The state of the list. Copies share the same state.
#[derive(Clone, Copy)]
struct List {
    keys: Keys,
    editor: Editor,
    /// The rows in the DOM, by id.
    lines: Memo<LiteMap<Bytes, Line>>,
    /// The row with the keyboard cursor.
    cursor: RwSignal<Option<Bytes>>,
    /// The key in the editor.
    opened: Memo<Option<Bytes>>,
    row_px: usize,
    node: NodeRef<html::Div>,
}

#[component]
pub(crate) fn KeyList() -> impl IntoView {
    let Workbench { keys, editor, .. } = workbench();
    let table = keys.table;
    keys.viewport.set((0, drawn_rows()));
    let lines = memo(move || {
        let (from, count) = keys.viewport.get();
        table.with(|table| table.lines(from, count))
    });
    let list = List {
        keys,
        editor,
        lines,
        cursor: RwSignal::default(),
        opened: memo(move || editor.target().map(|(key, _)| key)),
        row_px: if visit::is_touch_device() { TOUCH_ROW_PX } else { ROW_PX },
        node: NodeRef::new(),
    };
    list.reveal_opened();
    let ids = memo(move || lines.with(|lines| lines.keys().cloned().collect::<Vec<_>>()));
    let drawn = NodeRef::<html::Div>::new();
    let parent = move || drawn.get().map(|drawn| (*drawn).clone().into());
    sorted(parent, ids, move |id| view! { <Row id list/> }.into_any());
    let is_outdated = memo(move || table.with(KeyTable::is_outdated));
    let rows = memo(move || table.with(KeyTable::rows));
    let first = memo(move || keys.viewport.get().0);
    let cursor = move || {
        let cursor = list.cursor.get()?;
        lines.with(|lines| lines.contains_key(&cursor)).then_some("cursor")
    };
    view! {
        <div
            id="rows"
            class="list"
            role="tree"
            tabindex="0"
            aria-label="Keys"
            aria-activedescendant=cursor
            data-late=move || is_outdated.get().to_string()
            style=format!("--row: {}px", list.row_px)
            node_ref=list.node
            on:scroll=move |_| list.scrolled()
            on:keydown=move |event| list.handle_key(&event)
        >
            <div style=move || format!("height: {}px", rows.get() * list.row_px)>
                <div
                    node_ref=drawn
                    style=move || format!("transform: translateY({}px)", first.get() * list.row_px)
                ></div>
            </div>
            <p class="empty" hidden=move || keys.search_note.read().is_some()>
                {move || table.with(KeyTable::empty_text)}
            </p>
        </div>
        <BelowList list/>
    }
}

/// The number of keys, and the actions of the folder with the cursor.
#[component]
fn BelowList(list: List) -> impl IntoView {
    let Workbench { keys, many, read_only, .. } = workbench();
    let folder = memo(move || keys.table.read().deletable(list.cursor.read().as_deref()));
    let narrower = move || {
        let prefix = String::from_utf8(folder.get()?.0.into()).ok()?;
        (prefix != *keys.prefix.read()).then_some(prefix)
    };
    let narrow = move || _ = untrack(narrower).map(|prefix| keys.prefix.set(prefix));
    let delete = move |_| _ = folder.get_untracked().map(|(prefix, _)| many.ask(prefix));
    view! {
        <div class="below">
            <p class="count" data-field="count">{move || keys.table.with(KeyTable::count)}</p>
            {button_if(move || narrower().is_some(), "Use as prefix", "", narrow)}
            <Show when=move || !read_only && folder.read().is_some()>
                <button id="delete-many" type="button" class="quiet" on:click=delete
                    title=move || folder.get().map(|(prefix, _)| shown(&prefix))>
                    {move || Some(format!("Delete {}…", text::keys(folder.get()?.1 as u64)))}
                </button>
            </Show>
        </div>
    }
}

/// The number of rows in the DOM.
fn drawn_rows() -> usize {
    let height = window().inner_height().ok().and_then(|height| height.as_f64()).unwrap_or(0.0);
    DRAWN_ROWS_MIN.max(height as usize / ROW_PX + 2 * SCROLL_STEP_ROWS)
}

impl List {
    /// Opens the folders of each key that is opened, and scrolls to its row once that is read.
    fn reveal_opened(self) {
        let (table, is_sought) = (self.keys.table, RwSignal::new(false));
        effect(move || {
            if let Some(key) = self.opened.get() {
                table.update(|table| table.reveal(&key));
                self.cursor.set(Some(api::paging::key_after(&key)));
                is_sought.set(true);
            }
        });
        // A tree that is behind the other pane cannot scroll.
        let is_in_front = memo(move || self.editor.pane.get() == Pane::Tree);
        effect(move || {
            table.track();
            follow(is_in_front);
            let Some(id) = self.cursor.get_untracked().filter(|_| is_sought.get()) else { return };
            self.editor.connection.after(Duration::ZERO, move || {
                let node = self.node.try_get_untracked().flatten();
                if node.is_none_or(|node| node.client_height() == 0) {
                    return;
                }
                if let Some(index) = table.read_untracked().position(&id) {
                    is_sought.update_untracked(|is_sought| *is_sought = false);
                    self.scroll_to_row(index);
                }
            });
        });
    }

    fn scrolled(self) {
        let Some(node) = self.node.get_untracked() else { return };
        let top = usize::try_from(node.scroll_top()).unwrap_or(0) / self.row_px;
        let first = (top / SCROLL_STEP_ROWS * SCROLL_STEP_ROWS).saturating_sub(SCROLL_STEP_ROWS);
        self.keys.scrolled((first, drawn_rows()));
    }

    /// Opens or closes a folder, or opens a key.
    fn choose(self, line: &Line) {
        self.cursor.set(Some(line.id.clone()));
        match line.row.kind {
            RowKind::Key(_) => self.editor.open(line.row.key.clone()),
            RowKind::Folder { open, .. } => self.fold(line, !open),
        }
    }

    fn fold(self, line: &Line, open: bool) {
        self.keys.table.update(|table| table.fold(&line.row.key, open));
    }

    fn handle_key(self, event: &KeyboardEvent) {
        let table = self.keys.table;
        let rows = table.with_untracked(KeyTable::rows);
        let index = self.cursor.with_untracked(|cursor| {
            let cursor = cursor.as_ref()?;
            table.with_untracked(|table| table.position(cursor))
        });
        let line = |index: usize| {
            let lines = table.with_untracked(|table| table.lines(index, 1));
            lines.into_iter().next().map(|(_, line)| line)
        };
        let current = index.and_then(line);
        let folder = current.as_ref().and_then(|line| match line.row.kind {
            RowKind::Folder { open, .. } => Some(open),
            RowKind::Key(_) => None,
        });
        let target = match (event.key().as_str(), index, folder) {
            ("ArrowDown", Some(index), _) => index + 1,
            ("ArrowDown", None, _) | ("Home", ..) => 0,
            ("ArrowUp", index, _) => index.unwrap_or(0).saturating_sub(1),
            ("PageDown", index, _) => index.unwrap_or(0) + 10,
            ("PageUp", index, _) => index.unwrap_or(0).saturating_sub(10),
            ("End", ..) => rows,
            ("Enter" | " ", ..) | ("ArrowRight", _, Some(false)) | ("ArrowLeft", _, Some(true)) => {
                event.prevent_default();
                return current.iter().for_each(|line| self.choose(line));
            }
            ("ArrowRight", Some(index), Some(true)) => index + 1,
            // The cursor moves to the folder that contains the row.
            ("ArrowLeft", Some(_), _) => {
                let parent =
                    current.as_ref().map(|line| line.row.key.slice(..line.row.name_offset));
                let position = parent.and_then(|p| table.with_untracked(|s| s.position(&p)));
                position.unwrap_or(0)
            }
            _ => return,
        };
        event.prevent_default();
        if let Some(line) = line(target.min(rows.saturating_sub(1))) {
            self.cursor.set(Some(line.id));
            self.scroll_to_row(target.min(rows.saturating_sub(1)));
        }
    }

    fn scroll_to_row(self, index: usize) {
        let Some(node) = self.node.get_untracked() else { return };
        let px = |rows: usize| i32::try_from(rows * self.row_px).unwrap_or(i32::MAX);
        let (top, end) = (px(index), px(index + 1));
        if top < node.scroll_top() {
            node.set_scroll_top(top);
        } else if end > node.scroll_top() + node.client_height() {
            node.set_scroll_top(end - node.client_height());
        }
    }
}

/// A row with a key or a folder. Its kind and depth never change.
#[component]
fn Row(id: Bytes, list: List) -> impl IntoView {
    let lookup = id.clone();
    let line = memo(move || list.lines.with(|lines| lines.get(&lookup).cloned()));
    let Some(first) = line.get_untracked() else { return ().into_any() };
    let on_cursor = {
        let id = id.clone();
        memo(move || list.cursor.with(|cursor| cursor.as_ref() == Some(&id)))
    };
    let choose = move |_| line.get_untracked().iter().for_each(|line| list.choose(line));
    let row = first.row;
    let cursor_id = move || on_cursor.get().then_some("cursor");
    let depth = format!("--depth: {}", row.depth);
    let name = shown(&row.key[row.name_offset..]);
    let level = (row.depth + 1).to_string();
    if let RowKind::Folder { .. } = row.kind {
        let folder_state = move || {
            line.with(|line| match line.as_ref()?.row.kind {
                RowKind::Folder { open, keys } => Some((open, keys)),
                RowKind::Key(_) => None,
            })
        };
        return view! {
            <div id=cursor_id class="row folder" role="treeitem" style=depth
                data-folder=shown(&row.key)
                aria-expanded=move || folder_state().is_some_and(|(open, _)| open).to_string()
                on:click=choose>
                <span class="name mono"><Name name/></span>
                <span class="total">
                    {move || folder_state().map(|(_, keys)| text::keys(keys as u64))}
                </span>
            </div>
        }
        .attr("aria-level", level)
        .into_any();
    }
    let key = row.key.clone();
    let opened = memo(move || list.opened.with(|opened| opened.as_ref() == Some(&key)));
    let value =
        move || line.with(|line| line.as_ref()?.value.as_ref().map(|v| v.head.text.clone()));
    let empty = move || value().is_some_and(|value| value.is_empty());
    let flash = move || line.with(|line| flash(line.as_ref()));
    let revision = move || {
        line.with(|line| match line.as_ref()?.row.kind {
            RowKind::Key(meta) => Some(meta.mod_revision),
            RowKind::Folder { .. } => None,
        })
    };
    view! {
        <div id=cursor_id class=move || format!("row {}", flash()) role="treeitem"
            style=depth data-key=shown(&row.key)
            aria-selected=move || opened.get().to_string() on:click=choose>
            <span class="name mono"><Name name/></span>
            <span class="value mono" class:none=empty>{value}</span>
            <span class="number" data-label="revision">{revision}</span>
        </div>
    }
    .attr("aria-level", level)
    .into_any()
}

/// The text of a key in a row. Very long keys are truncated.
fn shown(key: &[u8]) -> String {
    bytes::readable_key(&key[..key.len().min(KEY_BYTES_MAX)]).text
}

/// The CSS class that flashes a changed row. Two classes with the same animation alternate, so that
/// every change restarts the animation.
fn flash(line: Option<&Line>) -> &'static str {
    match line.and_then(|line| line.value.as_ref()).map_or(0, |value| value.changes) {
        0 => "",
        n if n % 2 == 1 => "changed odd",
        _ => "changed even",
    }
}

/// The name of a key or a folder. Spaces at its ends are drawn as marks, because they would be
/// invisible.
#[component]
fn Name(name: String) -> impl IntoView {
    let (before, middle, after) = bytes::blanks(&name);
    let blanks = |blanks: &str| {
        let each = |_| view! { <span class="blank">" "</span> };
        blanks.chars().map(each).collect_view()
    };
    view! { {blanks(before)} {middle.to_owned()} {blanks(after)} }
}
