//! Web Locks. Each member has two. Only the page that holds `kvorum/<cluster>/<member>` may run the
//! member. `kvorum-at-work/<cluster>/<member>` shows other tabs that the member is running or about
//! to restart. The browser releases both when their page is closed.

use std::collections::BTreeSet;

use js_sys::{Array, Function, Promise, Reflect};
use leptos::prelude::window;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortController, AbortSignal};

use super::{js, time};

/// Releases a lock when it is dropped.
pub(crate) struct LockGuard {
    release: Function,
}

impl Drop for LockGuard {
    fn drop(&mut self) {
        // `release` only resolves a promise, so it cannot throw.
        let _ = self.release.call0(&JsValue::UNDEFINED);
    }
}

/// The browser's `LockManager`. web-sys exposes it only as an unstable API.
fn manager() -> Result<JsValue, JsValue> {
    let locks = js::get(&window().navigator(), "locks");
    if locks.is_undefined() { Err("no Web Locks".into()) } else { Ok(locks) }
}

fn method(object: &JsValue, name: &str) -> Result<Function, JsValue> {
    Reflect::get(object, &name.into())?.dyn_into()
}

/// Acquires a lock, or returns `None` if another page still holds it after `wait_ms`. The request
/// is made immediately, not on the first poll.
pub(crate) fn acquire(name: &str, wait_ms: u32) -> impl Future<Output = Option<LockGuard>> + use<> {
    let name = name.to_owned();
    let requested = AbortController::new()
        .and_then(|controller| Ok((request(&name, &controller.signal())?, controller)));
    async move {
        let (granted, controller) = requested.ok()?;
        // On a busy page the timer can fire before a grant that is on its way. So the request is
        // withdrawn only if the browser says that it waits behind a holder.
        loop {
            let first = Promise::race(&Array::of2(&granted, &time::after(wait_ms)));
            if JsFuture::from(first).await.ok()?.is_function() {
                break;
            } else if names("pending").await.ok()?.contains(&name) {
                controller.abort();
                break;
            }
        }
        Some(LockGuard { release: JsFuture::from(granted).await.ok()?.dyn_into().ok()? })
    }
}

/// Requests a lock. The promise resolves to the function that releases it.
fn request(name: &str, signal: &AbortSignal) -> Result<Promise, JsValue> {
    let locks = manager()?;
    let mut on_granted = None;
    let granted = Promise::new(&mut |resolve: Function, _| {
        // The browser holds the lock until the promise that the callback returns is settled.
        on_granted = Some(Closure::once_into_js(move |_lock: JsValue| {
            Promise::new(&mut |release: Function, _| {
                let _ = resolve.call1(&JsValue::UNDEFINED, &release);
            })
        }));
    });
    let callback = on_granted.ok_or("the executor runs synchronously")?;
    let options = js::object(&[("signal", signal.into())]);
    // `settled` rejects if the request fails. After a success it resolves only on release, so
    // `granted` wins the race.
    let settled = method(&locks, "request")?.call3(&locks, &name.into(), &options, &callback)?;
    Ok(Promise::race(&Array::of2(&granted, &settled)))
}

/// The names of all locks that start with `prefix` and that any page of this browser holds.
pub(crate) async fn held(prefix: &str) -> BTreeSet<String> {
    let names = names("held").await.unwrap_or_default();
    names.into_iter().filter(|name| name.starts_with(prefix)).collect()
}

/// The number of polls for a pending request, and their interval.
const POLLS: u32 = 10;
const POLL_MS: u32 = 50;

/// Whether any tab is waiting for a lock. Polls several times, because a tab's `HandOver` message
/// can arrive before the browser lists that tab's lock request.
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
