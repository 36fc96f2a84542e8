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

/// Acquires a lock. Every `wait_ms`, while the request waits behind a holder, `keeps_waiting` says
/// whether to go on. The request is made immediately, not on the first poll.
pub(crate) fn acquire<'a>(
    name: &str,
    wait_ms: u32,
    keeps_waiting: &'a dyn Fn() -> bool,
) -> impl Future<Output = Option<LockGuard>> + use<'a> {
    let name = name.to_owned();
    let requested = AbortController::new()
        .and_then(|controller| Ok((request(&name, &controller.signal())?, controller)));
    async move {
        let (granted, controller) = requested.ok()?;
        loop {
            let first = Promise::race(&Array::of2(&granted, &time::after(wait_ms)));
            if let Ok(release) = JsFuture::from(first).await.ok()?.dyn_into() {
                return Some(LockGuard { release });
            }
            // On a busy page the timer can fire before a grant that is on its way.
            if is_awaited(&name).await && !keeps_waiting() {
                controller.abort();
            }
        }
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

/// Whether any tab is waiting for a lock.
pub(crate) async fn is_awaited(name: &str) -> bool {
    names("pending").await.is_ok_and(|names| names.iter().any(|awaited| awaited == name))
}

/// The names of all locks in this state, `held` or `pending`.
async fn names(state: &str) -> Result<Vec<String>, JsValue> {
    let locks = manager()?;
    let all = method(&locks, "query")?.call0(&locks)?.dyn_into::<Promise>()?;
    let all = js::get(&JsFuture::from(all).await?, state);
    Ok(Array::from(&all).iter().filter_map(|lock| js::get_string(&lock, "name")).collect())
}
