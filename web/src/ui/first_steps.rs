//! The first steps of a visitor, next to the diagram that shows their effect.

use api::kv::{PutRequest, RangeRequest};
use api::report::Role;
use api::session::Response;
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::context::page;
use crate::browser::time;
use crate::page::Page;
use crate::rules::first_steps::Step;

/// How long to wait for enough voters, and for a new leader. Each usually takes under two seconds.
const ELECTION_TIMEOUT_MS: f64 = 15_000.0;

const POLL_INTERVAL_MS: u32 = 20;

/// Shows one task at a time: put a key, crash the leader, restart it.
#[component]
pub(super) fn FirstSteps() -> impl IntoView {
    let page = page();
    let step = RwSignal::new(Step::default());
    let (key, value) = (RwSignal::new("key1".to_owned()), RwSignal::new("value1".to_owned()));
    let put = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        spawn_local(async move {
            step.try_set(put(page, key.get_untracked(), value.get_untracked()).await);
        });
    };
    let crash = move |_| {
        spawn_local(async move { crash_leader(page, key.get_untracked(), step).await });
    };
    let controls = move || match step.get() {
        Step::Put | Step::Failed(_) => view! {
            <form on:submit=put>
                <input type="text" class="mono" aria-label="Your first key" bind:value=key/>
                <input type="text" class="mono" aria-label="Its value" bind:value=value/>
                <button type="submit" class="primary">"Put it"</button>
            </form>
        }
        .into_any(),
        Step::Stored { .. } => view! {
            <button type="button" class="primary" on:click=crash>"Crash the leader"</button>
        }
        .into_any(),
        Step::Joining | Step::Electing => ().into_any(),
        Step::Done => view! {
            <a class="button primary" href="#/learn">"To the lessons"</a>
            <button type="button" on:click=move |_| step.set(Step::Put)>"Once more"</button>
        }
        .into_any(),
        Step::Survived { crashed, .. } => {
            let name = crashed.clone();
            let restart_crashed = move |_| {
                page.restart(&name);
                step.set(Step::Done);
            };
            view! {
                <button type="button" class="primary" on:click=restart_crashed>
                    {format!("Bring member {crashed} back")}
                </button>
            }
            .into_any()
        }
    };
    view! {
        <div class="first-steps">
            <p role="status">{move || step.with(Step::text)}</p>
            {controls}
        </div>
    }
}

async fn put(page: Page, key: String, value: String) -> Step {
    let request =
        PutRequest { key: key.clone().into(), value: value.into(), ..PutRequest::default() };
    match page.connection.request(&request.into()).await.result {
        Ok(_) => Step::Stored { key, in_memory: untrack(|| page.in_memory()).is_some() },
        Err(error) => Step::Failed(format!("Not put: {}", error.text())),
    }
}

/// Kills the leader. Then shows how long the election took, and that the key still exists.
async fn crash_leader(page: Page, key: String, step: RwSignal<Step>) {
    let leader = || {
        let leads =
            |name: &String| page.report(name).is_some_and(|report| report.role == Role::Leader);
        untrack(|| page.names().into_iter().find(leads))
    };
    let can_crash_here = |name: &String| {
        untrack(|| page.lifecycle(name)).is_some_and(|lifecycle| lifecycle.can_crash())
    };
    // Wait until the cluster can survive a crash: just after it has formed, the last member may
    // still be catching up without a vote.
    let survives = || untrack(|| page.quorum()).survives_a_crash();
    if !survives() {
        step.set(Step::Joining);
    }
    if !wait_until(survives).await {
        let text = "There would be no majority without the leader: start the others first.";
        return step.set(Step::Failed(text.into()));
    }
    let Some(crashed) = leader().filter(can_crash_here) else {
        let text = "The leader does not run in this tab: crash it where it does.";
        return step.set(Step::Failed(text.into()));
    };
    page.crash(&crashed);
    let crashed_ms = time::now_ms();
    step.set(Step::Electing);
    if !wait_until(|| leader().is_some_and(|name| name != crashed)).await {
        let text = "There is no majority without it: restart it on its card.";
        return step.set(Step::Failed(text.into()));
    }
    let ms = (time::now_ms() - crashed_ms) as u64;
    let range = RangeRequest { key: key.clone().into(), ..RangeRequest::default() };
    let value = match page.connection.request(&range.into()).await.result {
        Ok(Response::Range(range)) => {
            range.kvs.first().map(|pair| String::from_utf8_lossy(&pair.value).into_owned())
        }
        _ => None,
    };
    step.try_set(Step::Survived { ms, key, value, crashed });
}

/// Polls until `condition` holds. Returns false after [`ELECTION_TIMEOUT_MS`].
async fn wait_until(condition: impl Fn() -> bool) -> bool {
    let deadline = time::now_ms() + ELECTION_TIMEOUT_MS;
    while !condition() {
        if time::now_ms() > deadline {
            return false;
        }
        time::sleep(POLL_INTERVAL_MS).await;
    }
    true
}
