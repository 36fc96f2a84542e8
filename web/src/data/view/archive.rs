//! The rows of the *Data* panel that show the archive and, on a read replica, the state of
//! replication.

use api::status_lines::ArchiveStatus;
use js_sys::Date;
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::data::rules::archive;
use crate::data::view::field::Field;
use crate::page::view::context::page;
use crate::page::view::dialog::RebindPrompt;
use crate::reactive::Show;
use crate::shared::rules::progress::Progress;
use crate::shared::view::progress::{ProgressButton, ProgressLines};

/// Shows how far the archive and a read replica lag behind. Shows nothing if the cluster has no
/// archive and is not a replica.
#[component]
pub(crate) fn SidecarStatus() -> impl IntoView {
    let page = page();
    let follows = move || {
        let line = format!(
            "This server {}.",
            page.alarms.replica()?.to_string().replacen(": ", " and ", 1)
        );
        Some(view! { <p data-field="follows">{line}</p> })
    };
    let archived = move || {
        let ArchiveStatus { until, failure } = page.alarms.archive()?;
        let seconds =
            until.map(|until| ((Date::now() - Date::parse(&until)) / 1000.0).ceil() as u64);
        // Only the error's first sentence is shown, because the rest explains command-line flags.
        let failure = failure.as_deref().and_then(|text| text.split(". ").next());
        let failure = failure.map(|text| format!(" Archiving is failing: {text}."));
        Some(view! {
            <p data-field="archived">
                {archive::age(seconds)} <span class="error">{failure}</span>
            </p>
        })
    };
    (follows, archived)
}

/// Chooses the folder into which the members of this browser archive.
#[component]
pub(crate) fn FolderRow() -> impl IntoView {
    let (page, progress) = (page(), RwSignal::new(Progress::Idle));
    let change = move |function: &'static str| {
        spawn_local(async move {
            let result = page.archive_folder.change(function).await;
            progress.try_set(result.map_or_else(Progress::Failed, |()| Progress::Idle));
        });
    };
    let location = move || match &*page.archive_folder.name.get() {
        "" => "an empty folder of your choice".into(),
        name => format!("the folder “{name}”"),
    };
    let needs_permission =
        move || page.alarms.archive().is_some_and(|it| archive::needs_permission(&it));
    view! {
        <div class="deed" data-deed="archive">
            <p><strong>"Archive"</strong> " every change within seconds, into " {location} "."</p>
            <Show when=needs_permission>
                <ProgressButton progress name="Allow again" start=move || change("allow")/>
            </Show>
            <ProgressButton progress name="Choose a folder" start=move || change("choose")/>
            <Show when=move || !page.archive_folder.name.with(String::is_empty)>
                <ProgressButton progress name="Stop archiving" start=move || change("forget")/>
            </Show>
            <ProgressLines progress/>
        </div>
    }
}

/// Creates a new cluster from an earlier state in an archive folder.
#[component]
pub(crate) fn RewindRow() -> impl IntoView {
    let (page, prompt) = (page(), expect_context::<RebindPrompt>());
    let (at, progress) = (RwSignal::new(String::new()), RwSignal::new(Progress::Idle));
    let start = move || prompt.restore(page, at.get_untracked().trim().into(), progress);
    view! {
        <div class="deed" data-deed="rewind">
            <p>
                <strong>"Rewind"</strong>
                " to an earlier state in an archive folder. Enter a revision, a time in UTC, or \
                how long ago, such as 10m."
            </p>
            <Field label="Moment " placeholder="newest" value=at/>
            <ProgressButton progress name="Rewind" start/>
            <ProgressLines progress/>
        </div>
    }
}
