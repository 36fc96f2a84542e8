//! Mounts a section in the page.

use leptos::mount::{UnmountHandle, mount_to};
use leptos::prelude::*;
use leptos::tachys::view::any_view::AnyViewState;
use wasm_bindgen::prelude::*;
use web_sys::HtmlElement;

use crate::page::{Host, PageHandle, Subject};
use crate::{access, health, space};

/// A section in an element of the page. It ends when it is freed.
#[wasm_bindgen]
pub struct View {
    page: PageHandle,
    _mounted: UnmountHandle<AnyViewState>,
}

#[wasm_bindgen]
impl View {
    /// Draws the section `health`, `space` or `access`.
    #[wasm_bindgen(constructor)]
    #[must_use]
    pub fn new(section: String, element: HtmlElement, host: Host) -> Self {
        let page = PageHandle::new(host, element.clone());
        let view = move || match &*section {
            "health" => view! { <health::Health page/> }.into_any(),
            "space" => view! { <space::Space page/> }.into_any(),
            _ => view! { <access::Access page/> }.into_any(),
        };
        Self { page, _mounted: mount_to(element, view) }
    }

    /// Tells the section that it is shown again, or that its cluster or its user has changed.
    pub fn show(
        &self,
        cluster: Option<String>,
        user: Option<String>,
        is_backup: bool,
        is_guest: bool,
    ) {
        self.page.subject.set(Subject { cluster, user, is_backup, is_guest });
    }
}

impl Drop for View {
    fn drop(&mut self) {
        self.page.close();
    }
}
