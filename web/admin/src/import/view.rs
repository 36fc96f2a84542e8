//! Draws the preview, the outcome and the undo of an import, below the page's row *Import*.

use kvorum_web::keys::rules::kube;
use kvorum_web::parts::{ProgressLines, move_focus_after_render};
use kvorum_web::shared::rules::progress::Progress;
use kvorum_web::shared::rules::text;
use leptos::mount::{UnmountHandle, mount_to};
use leptos::prelude::*;
use leptos::tachys::view::any_view::AnyViewState;
use wasm_bindgen::prelude::*;
use web_sys::{File, HtmlElement};

use super::batches::Doubtful;
use super::state::{Import, Preview, Row, Stage};
use crate::page::{Host, PageHandle};

/// The imports into one cluster by one user. They end when this is freed.
#[wasm_bindgen]
pub struct ImportView {
    page: PageHandle,
    import: Import,
    _mounted: UnmountHandle<AnyViewState>,
    _owner: Owner,
}

#[wasm_bindgen]
impl ImportView {
    /// Draws into an element of the page.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new(element: HtmlElement, host: Host, row: Row) -> Self {
        let (page, owner) = (PageHandle::new(host, element.clone()), Owner::new());
        let import = owner.with(|| Import::new(page, row));
        let mounted = mount_to(element, move || view! { <Stages import/> }.into_any());
        Self { page, import, _mounted: mounted, _owner: owner }
    }

    /// Takes a file that the user has chosen, or has dropped on the page.
    pub fn choose(&self, file: File, is_dropped: bool) {
        self.import.choose(file, is_dropped);
    }
}

impl Drop for ImportView {
    fn drop(&mut self) {
        self.page.close();
    }
}

#[component]
fn Stages(import: Import) -> impl IntoView {
    let Import { stage, progress, journal, .. } = import;
    Effect::new(move |_| {
        let is_shown = *progress.read() != Progress::Idle || stage.read().preview().is_some();
        let is_writing = stage.read().is_writing();
        import.row.with_value(|row| row.report(is_shown, is_writing));
    });
    let undo = move |_| {
        import.undo(false);
        move_focus_after_render(&[".importing .question"]);
    };
    view! {
        <Show when=move || stage.read().preview().is_some()>
            <PreviewBox import/>
        </Show>
        <ProgressLines progress/>
        <Show when=move || journal.read().can_undo()>
            <button type="button" on:click=undo>
                "Undo the import of " {move || text::short(&journal.read().name)}
            </button>
        </Show>
        <Show when=move || matches!(*stage.read(), Stage::Asking)>
            <div class="question notice" role="alert" tabindex="-1" data-field="raw-key">
                <p>
                    <strong>{kube::IF_TERMINATING}</strong>
                    " Nothing was written yet. " {kube::RAW_WRITE}
                </p>
                <div class="actions">
                    <button type="button" on:click=move |_| import.cancel()>"Cancel"</button>
                    <button type="button" class="danger" on:click=move |_| import.undo(true)>
                        "Undo it anyway"
                    </button>
                </div>
            </div>
        </Show>
    }
}

#[component]
fn PreviewBox(import: Import) -> impl IntoView {
    let stage = import.stage;
    let part =
        move |select: fn(&Preview) -> &String| move || stage.read().preview().map(select).cloned();
    let sample = part(|preview| &preview.sample);
    let doubtful = part(|preview| &preview.doubtful);
    let choose = move |event: leptos::ev::Event| {
        let is_checked = event_target_checked(&event);
        import.set_doubtful(if is_checked { Doubtful::Permanent } else { Doubtful::LeftOut });
    };
    let is_busy = move || (!matches!(*stage.read(), Stage::Previewed(..))).to_string();
    let objects = Memo::new(move |_| stage.read().preview().map_or(0, |preview| preview.objects));
    let warning = move || {
        let keys = text::keys(Some(objects.get()).filter(|count| *count > 0)?);
        Some(view! {
            <p class="notice" role="alert" data-field="raw-keys">
                <span>
                    <strong>"This file has objects of Kubernetes, in " {keys} ". "</strong>
                    {kube::RAW_WRITE} " " {kube::IF_TERMINATING}
                    " To avoid all that, use kubectl apply."
                </span>
            </p>
        })
    };
    view! {
        <div class="preview" data-field="preview" aria-busy=is_busy>
            <p role="status">{part(|preview| &preview.summary)}</p>
            <pre class="mono" tabindex="0" hidden=move || sample().is_none_or(|s| s.is_empty())>
                {sample}
            </pre>
            <p role="status" data-field="overwritten">{part(|preview| &preview.overwritten)}</p>
            <Show when=move || doubtful().is_some_and(|text| !text.is_empty())>
                <p role="status" data-field="doubtful">{doubtful}</p>
                <label class="check">
                    <input type="checkbox" disabled=move || stage.read().is_writing()
                        prop:checked=move || import.doubtful.get() == Doubtful::Permanent
                        on:change=choose/>
                    <span>"Put these keys too, without a lease"</span>
                </label>
            </Show>
            {warning}
            <div class="actions">
                <label class="deed-name">
                    "Prefix to add "
                    <input class="mono" type="text" autocomplete="off" spellcheck="false"
                        autocapitalize="off" placeholder="none" prop:value=import.prefix
                        readonly=move || stage.read().is_writing()
                        on:input=move |event| import.set_prefix(event_target_value(&event))/>
                </label>
                <button type="button" aria-disabled=is_busy on:click=move |_| import.confirm()>
                    "Put these keys"
                </button>
                <button type="button" on:click=move |_| import.cancel()>"Cancel"</button>
            </div>
        </div>
    }
}
