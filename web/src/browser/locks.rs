//! Web Locks. Each member has two of them. Only the page that holds `kvorum/<cluster>/<member>` may
//! run the member. `kvorum-at-work/<cluster>/<member>` is held while the member is at work, so that
//! the other pages of this browser know. The browser frees both when their page is closed.

use std::collections::BTreeSet;

use js_sys::{Array, Function, Promise, Reflect};
use leptos::prelude::window;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::AbortSignal;

use super::{js, time};

/// A lock that this page holds, until it is dropped.
pub(crate) struct Held {
    release: Function,
}

impl Drop for Held {
    fn drop(&mut self) {
        // The function only resolves a promise.
        let _ = self.release.call0(&JsValue::UNDEFINED);
    }
}

/// The browser's lock manager. web-sys has it among its unstable parts only.
fn manager() -> Result<JsValue, JsValue> {
    let locks = js::get(&window().navigator(), "locks");
    if locks.is_undefined() { Err("no Web Locks".into()) } else { Ok(locks) }
}

fn method(of: &JsValue, name: &str) -> Result<Function, JsValue> {
    Reflect::get(of, &name.into())?.dyn_into()
}

/// Requests a lock at once, before the result is awaited, and waits this long for a page that holds
/// it. A browser that is busy with a new page may take longer to give a lock that is free: then it
/// is requested again.
pub(crate) fn take(name: &str, wait_ms: u32) -> impl Future<Output = Option<Held>> + use<> {
    let name = name.to_owned();
    let mut taken = request(&name, wait_ms);
    async move {
        loop {
            if let Ok(release) = JsFuture::from(taken.ok()?).await {
                return Some(Held { release: release.dyn_into().ok()? });
            }
            if names("held").await.ok()?.contains(&name) {
                return None;
            }
            taken = request(&name, wait_ms);
        }
    }
}

/// A promise of the function that frees the lock.
fn request(name: &str, wait_ms: u32) -> Result<Promise, JsValue> {
    let locks = manager()?;
    let mut held = None;
    let granted = Promise::new(&mut |resolve: Function, _| {
        // The browser holds the lock until the promise that the callback returns is settled.
        held = Some(Closure::once_into_js(move |_lock: JsValue| {
            Promise::new(&mut |release: Function, _| {
                let _ = resolve.call1(&JsValue::UNDEFINED, &release);
            })
        }));
    });
    let callback = held.ok_or("a promise runs its function at once")?;
    let patience = AbortSignal::timeout_with_u32(wait_ms);
    let options = js::object(&[("signal", patience.into())]);
    // Settles on failure, or long after `granted`, when the lock is freed.
    let ended = method(&locks, "request")?.call3(&locks, &name.into(), &options, &callback)?;
    Ok(Promise::race(&Array::of2(&granted, &ended)))
}

/// The names of all locks that start with `prefix` and that any page of this browser holds.
pub(crate) async fn held(prefix: &str) -> BTreeSet<String> {
    let names = names("held").await.unwrap_or_default();
    names.into_iter().filter(|name| name.starts_with(prefix)).collect()
}

/// How many times the page looks for a waiting request, and the pause between.
const POLLS: u32 = 10;
const POLL_MS: u32 = 50;

/// Whether any page of this browser waits for a lock. The message of such a page may arrive before
/// the browser lists its request, so this looks several times.
pub(crate) async fn is_awaited(name: &str) -> bool {
    for _ in 0..POLLS {
        if names("pending").await.is_ok_and(|names| names.iter().any(|awaited| awaited == name)) {
            return true;
        }
        time::sleep(POLL_MS).await;
    }
    false
}

/// The names of all locks in this state, `held` or `pending`.
async fn names(state: &str) -> Result<Vec<String>, JsValue> {
    let locks = manager()?;
    let all = method(&locks, "query")?.call0(&locks)?.dyn_into::<Promise>()?;
    let all = js::get(&JsFuture::from(all).await?, state);
    Ok(Array::from(&all).iter().filter_map(|lock| js::get_string(&lock, "name")).collect())
}
