//! The root component of the page.

use leptos::prelude::*;

use super::backup::{BackupOffer, Backups};
use super::branch::BranchPage;
use super::data::Data;
use super::dialog::{RebindDialog, RebindPrompt};
use super::first_commands::FirstCommands;
use super::header::Header;
use super::keys::KeysPanel;
use super::lessons::{LessonPanel, Lessons, PracticeOffer};
use super::live::Live;
use super::login::LoginForm;
use super::members::Members;
use super::notices::Notices;
use super::terminal::{self, Terminal};
use crate::browser::visit;
use crate::page::Page;
use crate::rules::address::Address;
use crate::rules::lesson::Stage;
use crate::rules::live;
use crate::rules::source::Source;
use crate::rules::title;

/// The page for an address, or the error in the address.
#[component]
pub(crate) fn App(address: Result<Address, String>, source: Source) -> impl IntoView {
    provide_context(RebindPrompt::default());
    provide_context(terminal::TerminalInput::default());
    match address {
        Ok(address) if source == Source::Server && visit::parameter("branch").is_some() => {
            view! { <BranchPage address/> }.into_any()
        }
        Ok(address) => view! { <Cluster address source/> }.into_any(),
        Err(error) => view! { <InvalidAddress error/> }.into_any(),
    }
}

#[component]
fn Cluster(address: Address, source: Source) -> impl IntoView {
    let cluster = address.cluster.clone();
    let page = Page::open(address, source);
    let title = Memo::new(move |_| title::title(&cluster, &page.local_members()));
    Effect::new(move |_| title.with(|title| document().set_title(title)));
    provide_context(page);
    let live = Live::open(page);
    let is_in_browser = Memo::new(move |_| page.is_in_browser());
    let lessons = lessons(page, live, is_in_browser);
    provide_context(Backups::new(page));
    if terminal::is_standalone() {
        return view! {
            <main>
                <h1 class="unseen">"Terminal"</h1>
                <Terminal alone=true/>
            </main>
        }
        .into_any();
    }
    view! {
        <Header/>
        <main>
            <LoginForm/>
            <Notices/>
            <BackupOffer/>
            <Show
                when=move || is_in_browser.get()
                fallback=move || view! { <PracticeOffer lessons/> }
            >
                <LessonPanel lessons/>
            </Show>
            <Members live lessons/>
            <FirstCommands/>
            <KeysPanel/>
            <Data/>
        </main>
        <Show when=move || source.runs_members()>
            <RebindDialog/>
        </Show>
        <Terminal alone=false/>
    }
    .into_any()
}

fn lessons(page: Page, live: Live, is_in_browser: Memo<bool>) -> Lessons {
    let facts = Signal::derive(move || {
        let mut facts = live.static_scene.with(live::facts);
        page.lesson_facts.add_to(&mut facts);
        facts
    });
    let lessons = Lessons::new(Stage::Live, facts);
    let keys = Memo::new(move |_| {
        let lesson = lessons.lesson().filter(|_| is_in_browser.get());
        lesson.map(|lesson| lesson.keys()).unwrap_or_default()
    });
    let cluster = Memo::new(move |_| page.cluster_id());
    Effect::new(move |_| {
        // Restart the watches when the cluster changes, because its revisions start at 1 again.
        cluster.track();
        page.watch_lesson_keys(keys.get());
    });
    // Remove all faults when a lesson is opened, because lessons assume a healthy cluster.
    Effect::new(move |_| {
        if lessons.open.get().is_some() && is_in_browser.get_untracked() {
            untrack(|| page.heal_all());
        }
    });
    lessons.show_if_requested();
    lessons
}

#[component]
fn InvalidAddress(error: String) -> impl IntoView {
    view! {
        <main>
            <section class="panel" role="alert">
                <h1>"This address is invalid"</h1>
                <p>{error}</p>
                <p><a href="?">"Go to the default cluster"</a></p>
            </section>
        </main>
    }
}
