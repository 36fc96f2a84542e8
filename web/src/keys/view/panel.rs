//! The panel of keys, with filters, list and editor.

use std::time::Duration;

use leptos::ev;
use leptos::prelude::*;

use crate::browser::visit;
use crate::data::state::opened_backup::OpenedBackup;
use crate::keys::rules::key_table::{Caption, Freshness, KeyTable};
use crate::keys::rules::link;
use crate::keys::state::bulk_undo::BulkUndo;
use crate::keys::state::deleted::Deleted;
use crate::keys::state::deletions::DeletedKeys;
use crate::keys::state::editor::Editor;
use crate::keys::state::list::Keys;
use crate::keys::state::put_back::PutBack;
use crate::keys::view::builder::Builder;
use crate::keys::view::bulk::DeleteMany;
use crate::keys::view::deleted::Undo;
use crate::keys::view::deleted_keys::DeletedList;
use crate::keys::view::editor::KeyEditor;
use crate::keys::view::feed::Feed;
use crate::keys::view::leases::LeaseList;
use crate::keys::view::list::KeyList;
use crate::keys::view::tabs::{Tab, Tabs};
use crate::page::Page;
use crate::page::rules::section::{self, Section};
use crate::page::state::connection::Connection;
use crate::page::view::context::connection;
use crate::page::view::sections::{Sections, go_to};
use crate::page::view::waiting::Waiting;
use crate::reactive::{Show, memo};
use crate::shared::view::command::Command;

/// The time that the page takes to show another section.
const SECTION_DELAY: Duration = Duration::from_millis(50);

const TABS: &[Tab] = &[
    ("Events", || view! { <Feed/> }.into_any()),
    ("Leases", || view! { <LeaseList/> }.into_any()),
    ("Transaction", || view! { <Builder/> }.into_any()),
    ("Delete many", || view! { <DeleteMany/> }.into_any()),
];

#[component]
pub(crate) fn KeysPanel(
    /// The cluster into which keys are put back.
    cluster: Connection,
    /// Whether the keys are those of a backup.
    #[prop(optional)]
    read_only: bool,
) -> impl IntoView {
    let connection = connection();
    let keys = Keys::open(connection);
    let deleted = Deleted::new(connection);
    provide_context(keys);
    provide_context(deleted);
    // Create the undo state here, so that it outlives the *Delete many* form.
    let bulk_undo = BulkUndo::new(connection);
    provide_context(bulk_undo);
    let editor = Editor::new(connection, keys);
    provide_context(editor);
    provide_context(PutBack::new(cluster));
    let deleted_keys = DeletedKeys::new(keys, deleted.count);
    let shows_deleted = deleted_keys.is_shown;
    open_linked(editor, keys, read_only);
    let has_sections = use_context::<Sections>().is_some();
    if let Some(sections) = use_context::<Sections>().filter(|_| !read_only) {
        keep_key_in_address(editor, sections);
    }
    let on_slash = window_event_listener(ev::keydown, move |event| {
        // A slash moves the focus to the search, unless the user is typing in a field.
        if event.key() == "/" && crate::shared::view::focus::is_outside_inputs() {
            event.prevent_default();
            if has_sections && Section::of(&visit::hash()) != Some(Section::Keys) {
                go_to(Section::Keys);
                set_timeout(|| crate::shared::view::focus::move_to("#search"), SECTION_DELAY);
            }
            crate::shared::view::focus::move_to("#search");
        }
    });
    on_cleanup(move || on_slash.remove());
    connection.on_replaced(move || deleted.dismiss());
    let count = memo(move || keys.table.with(KeyTable::count));
    view! {
        <section class="panel keys" class:read-only=read_only>
            <h2 class="unseen" tabindex="-1">"Keys"</h2>
            <Filters/>
            <ListHeader/>
            <div class="console">
                <div class="browse" class:shows-deleted=shows_deleted>
                    <div class="headings" aria-hidden="true">
                        <span>"Key"</span><span>"Value"</span><span>"Revision"</span>
                    </div>
                    <KeyList/>
                    <Show when=move || shows_deleted.get()><DeletedList deleted_keys/></Show>
                    <div class="below">
                        <p class="count" data-field="count">{move || count.get()}</p>
                        <button type="button" aria-pressed=move || shows_deleted.get().to_string()
                            on:click=move |_| shows_deleted.update(|shows| *shows = !*shows)>
                            "Deleted keys"
                        </button>
                        <button type="button" class="new" on:click=move |_| editor.begin_new()>
                            "New key"
                        </button>
                    </div>
                </div>
                <KeyEditor read_only/>
            </div>
            {(!read_only).then(|| view! {
                <Undo/>
                <Tabs name="More about the keys" tabs=TABS/>
                {use_context::<Page>().map(|_| view! { <EquivalentCommand/> })}
            })}
        </section>
    }
}

/// The command that does the same as the last action, so that the user learns etcdctl.
#[component]
fn EquivalentCommand() -> impl IntoView {
    let connection = connection();
    let line = move || {
        let command = connection.command.get();
        (!command.is_empty()).then(|| view! { <Command command is_done=true/> })
    };
    view! { <ul class="commands same" aria-label="The same with etcdctl">{line}</ul> }
}

/// Opens the key or the prefix that the URL's fragment names, now and whenever that changes.
fn open_linked(editor: Editor, keys: Keys, read_only: bool) {
    let backup = use_context::<OpenedBackup>();
    let open = move || {
        let hash = visit::hash();
        // A link is meant for the panel that is shown: the backup's while there is one.
        if backup.is_some_and(|backup| backup.file.read_untracked().is_some() != read_only) {
            return;
        }
        if let Some((prefix, search)) = section::read_keys_address(&hash) {
            keys.prefix.set(prefix);
            keys.search.set(search);
        }
        if let Some((key, revision)) = link::read(&hash) {
            editor.open_at(key, revision, false);
        }
    };
    open();
    // A key that could not be read without a login is opened after it.
    Effect::new(move |before: Option<()>| {
        editor.connection.login.user.track();
        if before.is_some() && editor.basis.read_untracked().is_none() {
            open();
        }
    });
    let on_hash = window_event_listener(ev::hashchange, move |_| open());
    on_cleanup(move || on_hash.remove());
}

/// Names the open key in the URL's fragment, so that the address can be shared and reloaded.
fn keep_key_in_address(editor: Editor, sections: Sections) {
    let address = memo(move || {
        let revision = editor.past.read().as_ref().map(|past| past.revision);
        Some(link::to(&editor.basis.read().as_ref()?.seen.key, revision))
    });
    Effect::new(move |before: Option<()>| {
        let address = address.get().unwrap_or_else(|| Section::Keys.address());
        if before.is_some() && sections.current.get_untracked() == Section::Keys {
            visit::set_hash(&address);
        }
    });
}

#[component]
fn Filters() -> impl IntoView {
    let keys = expect_context::<Keys>();
    let is_invalid = move || keys.table.with(KeyTable::has_invalid_scope);
    view! {
        <form class="filters" role="search" on:submit=move |event| {
            event.prevent_default();
            keys.read();
        }>
            <div class="field">
                <label for="search">"Search"</label>
                <input id="search" class="mono" type="search" autocomplete="off" spellcheck="false"
                    autocapitalize="off" placeholder="in all keys" bind:value=keys.search/>
            </div>
            <label class="check">
                <input type="checkbox" bind:checked=keys.in_values/>
                <span>"Values, too"</span>
            </label>
            <div class="field">
                <label for="prefix">"Prefix"</label>
                <input id="prefix" class="mono" type="text" autocomplete="off" spellcheck="false"
                    autocapitalize="off" placeholder="all" bind:value=keys.prefix/>
            </div>
            <div class="field narrow">
                <label for="revision">"Read at revision"</label>
                <input id="revision" class="mono" type="text" inputmode="numeric" autocomplete="off"
                    placeholder="now" aria-describedby="read-error"
                    aria-invalid=move || is_invalid().to_string() bind:value=keys.revision/>
            </div>
            <label class="check of-cluster">
                <input type="checkbox" bind:checked=keys.serializable/>
                <span>"Serializable " <small>"(one member’s own copy)"</small></span>
            </label>
        </form>
    }
}

/// The lines above the rows: the caption, and the state of the current read.
#[component]
fn ListHeader() -> impl IntoView {
    let keys = expect_context::<Keys>();
    let caption = memo(move || keys.table.with(|table| table.caption(keys.connectivity())));
    let error = memo(move || keys.table.with(|table| table.error().map(ToOwned::to_owned)));
    view! {
        <div class="above">
            {move || caption.get().map(|caption| view! { <CaptionLine caption/> })}
            <Waiting pending=keys.pending/>
            <p class="done" role="status" data-field="search">{keys.search_note}</p>
            <p id="read-error" class="error" role="alert" data-field="read-error">
                {move || error.get()}
            </p>
        </div>
    }
}

#[component]
fn CaptionLine(caption: Caption) -> impl IntoView {
    let Caption { kind, text, answered } = caption;
    let (name, is_past) = match kind {
        Freshness::Live => ("live", false),
        Freshness::Past => ("past", true),
        Freshness::Behind => ("behind", false),
    };
    view! {
        <div class="caption" role="status" data-field="caption" data-kind=name>
            <p>
                <span class="dot" aria-hidden="true"></span>
                {text}
                " "
                <small data-field="answered">{answered}</small>
            </p>
            {is_past.then(|| view! { <BackToNow/> })}
        </div>
    }
}

#[component]
fn BackToNow() -> impl IntoView {
    let keys = expect_context::<Keys>();
    let back = move |_| {
        keys.revision.set(String::new());
        // Move the focus, because this button is about to disappear.
        crate::shared::view::focus::move_to("#revision");
    };
    view! { <button type="button" on:click=back>"Back to now"</button> }
}
