//! The form that creates a branch, and links to the branches that are saved in this browser.

use leptos::prelude::*;

use crate::branch::rules::branch;
use crate::branch::state::branch::Branch;
use crate::data::view::field::Field;
use crate::page::view::context::page;

#[component]
pub(crate) fn BranchRow() -> impl IntoView {
    let (page, folder, at) = (page(), RwSignal::default(), RwSignal::default());
    let open = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let (folder, at): (String, String) = (folder.get_untracked(), at.get_untracked());
        page.connection.navigate(&branch::address(&folder, &at));
    };
    let times = move || {
        let text = " From the archive it can also copy a time in UTC, or an age such as 10m.";
        page.alarms.archive().map(|_| text)
    };
    let saved = Branch::saved().into_iter().map(|record| {
        let address = format!("?branch={}", record.name);
        view! { <p class="whole">"Kept: " <a href=address>{record.describe()}</a></p> }
    });
    view! {
        <form class="deed" data-deed="branch" on:submit=open>
            <p>
                <strong>"Branch"</strong>
                " copies keys into this tab, to try changes and send them back." {times}
            </p>
            <Field label="Prefix to copy " placeholder="all keys" value=folder/>
            <Field label="As of " placeholder="newest revision" value=at/>
            <button type="submit">"Try it here"</button>
            {saved.collect_view()}
        </form>
    }
}
