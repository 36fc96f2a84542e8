//! Looking into a backup: files that are dropped on the page, the banner of the open one, and its
//! keys in place of the cluster's.

use leptos::ev::{self, DragEvent};
use leptos::html;
use leptos::mount::mount_to;
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::{File, HtmlElement};

use crate::data::rules::import;
use crate::data::state::import::Import;
use crate::data::state::opened_backup::OpenedBackup;
use crate::data::view::overview::Overview;
use crate::keys::view::panel::KeysPanel;
use crate::page::rules::section::Section;
use crate::page::view::context::{connection, page};
use crate::page::view::dialog::RebindPrompt;
use crate::page::view::login::PerLogin;
use crate::page::view::sections::{go_to, sections};
use crate::reactive::{Show, effect, follow, memo};
use crate::shared::rules::progress::Progress;
use crate::shared::view::progress::{ProgressButton, ProgressLines};

pub(crate) fn look_into(backup: OpenedBackup, file: File) {
    backup.open(file);
    go_to(Section::Keys);
}

/// Opens a backup that is dropped anywhere, and offers to import a file of keys.
pub(crate) fn accept_drops(backup: OpenedBackup, import: Import) {
    let has_files = |event: &DragEvent| {
        event.data_transfer().is_some_and(|data| data.types().includes(&"Files".into(), 0))
    };
    let over = window_event_listener(ev::dragover, move |event| {
        if has_files(&event) {
            event.prevent_default();
        }
    });
    let dropped = window_event_listener(ev::drop, move |event| {
        let file = event.data_transfer().and_then(|data| data.files()?.get(0));
        let Some(file) = file.filter(|_| !event.default_prevented()) else { return };
        event.prevent_default();
        if import::is_text_file(&file.name()) {
            import.choose(file, true);
            go_to(Section::Data);
        } else {
            look_into(backup, file);
        }
    });
    on_cleanup(move || {
        over.remove();
        dropped.remove();
    });
}

#[component]
pub(crate) fn BackupBanner() -> impl IntoView {
    let (page, sections) = (page(), sections());
    let (backup, prompt) = (expect_context::<OpenedBackup>(), expect_context::<RebindPrompt>());
    let progress = RwSignal::new(Progress::Idle);
    let restore = move || {
        if let Some(file) = backup.file.get_untracked() {
            prompt.restore(page, (*file).clone().into(), progress);
        }
    };
    // A backup that was restored has become the cluster.
    let restores = memo(move || prompt.restores.get());
    Effect::new(move |before: Option<()>| {
        follow(restores);
        if before.is_some() {
            backup.close();
        }
    });
    let is_restored = move || matches!(*progress.read(), Progress::Done(_));
    effect(move || {
        if backup.file.with(Option::is_some) && untrack(is_restored) {
            progress.set(Progress::Idle);
        }
    });
    let text = move || {
        let cluster = page.connection.describe();
        match (backup.progress.read().failed(), sections.current.get()) {
            (Some(_), _) => " cannot be opened. Close it to see the cluster again.".into(),
            (_, Section::Keys | Section::Space) => {
                " is shown, read-only, and not the cluster. Nothing is uploaded.".into()
            }
            (_, Section::Data) => {
                format!(" is open. Export saves its keys; all else here acts on {cluster}.")
            }
            _ => {
                format!(" is open under Keys and Space. This section shows and changes {cluster}.")
            }
        }
    };
    view! {
        <Show when=move || backup.file.with(Option::is_some)>
            <div class="notice" data-notice="opened-backup">
                <p>
                    <strong>{move || backup.file_name()}</strong>
                    {text}
                </p>
                <div class="actions">
                    <Show when=move || {
                        page.source.runs_members() && backup.connection.has_leader.get()
                    }>
                        <ProgressButton progress name="Restore it" start=restore/>
                    </Show>
                    <button type="button" on:click=move |_| backup.close()>"Close it"</button>
                </div>
                <ProgressLines progress=backup.progress/>
                <ProgressLines progress/>
            </div>
        </Show>
        <Show when=is_restored>
            <div class="notice" data-notice="restored" role="status">
                <p>{move || progress.with(Progress::text)}</p>
                <button type="button" on:click=move |_| progress.set(Progress::Idle)>
                    "Dismiss"
                </button>
            </div>
        </Show>
    }
}

/// The keys of the open backup, or else those of the cluster. The cluster's panel keeps its state
/// outside of the document meanwhile, where its ids do not collide.
#[component]
pub(crate) fn KeysOfClusterOrBackup() -> impl IntoView {
    let (backup, cluster) = (expect_context::<OpenedBackup>(), connection());
    let element = document().create_element("div").expect("`div` is a valid tag name");
    let element: HtmlElement = element.unchecked_into();
    let mounted = mount_to(element.clone(), move || view! { <KeysPanel cluster/> }.into_any());
    let mounted = StoredValue::new_local(Some(mounted));
    on_cleanup(move || drop(mounted.try_update_value(Option::take)));
    let (node, has_backup) =
        (NodeRef::<html::Div>::new(), move || backup.file.with(Option::is_some));
    effect(move || match node.get() {
        Some(node) if has_backup() => node.replace_children_with_node_0(),
        Some(node) => node.replace_children_with_node_1(&element),
        None => {}
    });
    let is_read = backup.connection.has_leader;
    view! {
        <div class="keys-of" hidden=has_backup node_ref=node></div>
        <PerLogin connection=backup.connection>
            <Show when=move || is_read.get()>
                <Overview columns=backup.overview.get_value()/>
                <KeysPanel cluster read_only=true/>
            </Show>
        </PerLogin>
    }
}
