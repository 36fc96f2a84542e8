//! Browser storage: the members' data directories in the origin private file system, local and
//! session storage, and the quota. The page only lists and removes directories; Workers read and
//! write the files.
//!
//! ```text
//!  kvorum/<cluster>/<member>/log-00000001, store-00000001 …
//!  kvorum/<cluster>/<member>/cluster-<id in hex>    empty; made when the cluster has formed
//! ```

use api::identity::ClusterId;
use js_sys::{Array, AsyncIterator, Function, Promise};
use leptos::prelude::window;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortSignal, FileSystemDirectoryHandle, FileSystemRemoveOptions};

use super::constants::{MEMBERS_DIR, RESTORES_DIR};
use super::{js, locks, script, visit};
use crate::page::rules::plan::{Directories, Directory};

const MARKER_PREFIX: &str = "cluster-";
/// How long [`shared_by_tabs`] waits for its lock, which other tabs hold only briefly.
const LOCK_WAIT_MS: u32 = 2000;

/// Lists the members' data directories under a cluster's name. Fails if the browser provides no
/// file system.
pub(crate) async fn list(cluster: &str) -> Result<Directories, String> {
    list_in(cluster).await.map_err(|e| js::error_text(&e))
}

async fn list_in(cluster: &str) -> Result<Directories, JsValue> {
    if child(&root().await?, RESTORES_DIR).await?.is_some() {
        script::call(script::RESTORE, "recover", cluster.into()).await?;
    }
    let Some(top) = child(&root().await?, MEMBERS_DIR).await? else {
        return Ok(Directories::new());
    };
    let Some(members) = child(&top, cluster).await? else { return Ok(Directories::new()) };
    let mut directories = Directories::new();
    for member in names(&members).await? {
        if let Some(member_directory) = child(&members, &member).await? {
            let clusters =
                names(&member_directory).await?.iter().filter_map(|n| marker_cluster(n)).collect();
            directories.insert(member, Directory { clusters });
        }
    }
    Ok(directories)
}

fn marker_cluster(entry: &str) -> Option<ClusterId> {
    u64::from_str_radix(entry.strip_prefix(MARKER_PREFIX)?, 16).ok().map(ClusterId)
}

/// Removes all directories under a cluster's name. Fails while a Worker still has one open, and
/// once `cached`, a [signal](super::page_cache::signal) of the back-forward cache, has aborted.
pub(crate) async fn remove(cluster: &str, cached: &AbortSignal) -> Result<(), String> {
    let remove = async || -> Result<(), JsValue> {
        let Some(top) = child(&root().await?, MEMBERS_DIR).await? else { return Ok(()) };
        remove_entry(&top, cluster, cached).await
    };
    remove().await.map_err(|e| js::error_text(&e))
}

async fn remove_entry(
    parent: &FileSystemDirectoryHandle,
    name: &str,
    cached: &AbortSignal,
) -> Result<(), JsValue> {
    // The script frees the quota of the files. It may not load offline, and they must go anyway.
    let entry = Array::of3(parent, &name.into(), cached);
    let _ = script::call(script::RESTORE, "free", entry.into()).await;

    if cached.aborted() {
        return Err("the page was left meanwhile".into());
    }
    let options = FileSystemRemoveOptions::new();
    options.set_recursive(true);
    match JsFuture::from(parent.remove_entry_with_options(name, &options)).await {
        Err(e) if is_not_found(&e) => Ok(()),
        other => other.map(drop),
    }
}

/// Removes a member's directory. Fails like [`remove`].
pub(crate) async fn remove_member(
    cluster: &str,
    member: &str,
    cached: &AbortSignal,
) -> Result<(), String> {
    let remove = async || -> Result<(), JsValue> {
        let Some(top) = child(&root().await?, MEMBERS_DIR).await? else { return Ok(()) };
        let Some(members) = child(&top, cluster).await? else { return Ok(()) };
        remove_entry(&members, member, cached).await
    };
    remove().await.map_err(|e| js::error_text(&e))
}

/// Returns the value that all tabs of this browser share under `name`. The first tab creates it
/// with `make`.
pub(crate) async fn shared_by_tabs(name: &str, make: impl Fn() -> String) -> String {
    let _lock = locks::acquire(&format!("kvorum-shared/{name}"), LOCK_WAIT_MS, &|| false).await;
    // If the browser refuses local storage, each tab has a value of its own.
    let Some(storage) = window().local_storage().ok().flatten() else { return make() };
    if let Ok(Some(stored)) = storage.get_item(name) {
        return stored;
    }
    let value = make();
    let _ = storage.set_item(name, &value);
    value
}

/// Writes an item to local storage. Errors are ignored.
pub(crate) fn set_local(name: &str, text: &str) {
    if let Some(storage) = window().local_storage().ok().flatten() {
        let _ = storage.set_item(name, text);
    }
}

pub(crate) fn get_local(name: &str) -> Option<String> {
    window().local_storage().ok().flatten()?.get_item(name).ok()?
}

/// Writes or removes an item of session storage, which lasts until the tab is closed.
pub(crate) fn set_session(name: &str, text: Option<&str>) {
    let Some(storage) = window().session_storage().ok().flatten() else { return };
    let name = &session_name(name);
    // Ignore a failure: it only means that the item is missing after a reload.
    let _ = match text {
        Some(text) => storage.set_item(name, text),
        None => storage.remove_item(name),
    };
}

pub(crate) fn get_session(name: &str) -> Option<String> {
    window().session_storage().ok().flatten()?.get_item(&session_name(name)).ok()?
}

/// The name under which an item is stored. The frames of a tab share its session storage, so that
/// of an embedded lesson ends with the name of its cluster.
pub(crate) fn session_name(name: &str) -> String {
    [name, visit::own_practice().unwrap_or_default()].concat()
}

/// Asks the browser not to evict this site's data.
pub(crate) async fn request_persistence() {
    // Ignore the answer: callers query it with `persisted`.
    let _ = call_storage_manager("persist").await;
}

/// Whether this site's data is safe from eviction; `None` if the browser does not report that.
pub(crate) async fn persisted() -> Option<bool> {
    call_storage_manager("persisted").await.ok()?.as_bool()
}

/// The usage and the quota of this site in bytes, if the browser reports them.
pub(crate) async fn usage_and_quota() -> Option<(u64, u64)> {
    let estimate = call_storage_manager("estimate").await.ok()?;
    let bytes = |name| js::get(&estimate, name).as_f64().map(|bytes| bytes as u64);
    Some((bytes("usage")?, bytes("quota")?))
}

/// Calls a method of `navigator.storage`. Fails in browsers that lack the method.
async fn call_storage_manager(method: &str) -> Result<JsValue, JsValue> {
    let storage = js::get(&window().navigator(), "storage");
    let method: Function = js::get(&storage, method).dyn_into()?;
    JsFuture::from(method.call0(&storage)?.dyn_into::<Promise>()?).await
}

async fn root() -> Result<FileSystemDirectoryHandle, JsValue> {
    let storage = js::get(&window().navigator(), "storage");
    if js::get(&storage, "getDirectory").is_undefined() {
        return Err("this browser has no private file system".into());
    }
    let root: Promise = window().navigator().storage().get_directory();
    JsFuture::from(root).await?.dyn_into()
}

/// Opens a subdirectory, if it exists.
async fn child(
    parent: &FileSystemDirectoryHandle,
    name: &str,
) -> Result<Option<FileSystemDirectoryHandle>, JsValue> {
    match JsFuture::from(parent.get_directory_handle(name)).await {
        Ok(handle) => handle.dyn_into().map(Some),
        Err(e) if is_not_found(&e) || is_file(&e) => Ok(None),
        Err(e) => Err(e),
    }
}

async fn names(directory: &FileSystemDirectoryHandle) -> Result<Vec<String>, JsValue> {
    let entries: AsyncIterator = directory.keys();
    let mut names = Vec::new();
    loop {
        let step = JsFuture::from(entries.next()?).await?;
        if js::get(&step, "done").is_truthy() {
            return Ok(names);
        }
        names.extend(js::get_string(&step, "value"));
    }
}

fn is_not_found(error: &JsValue) -> bool {
    js::get_string(error, "name").as_deref() == Some("NotFoundError")
}

fn is_file(error: &JsValue) -> bool {
    js::get_string(error, "name").as_deref() == Some("TypeMismatchError")
}
