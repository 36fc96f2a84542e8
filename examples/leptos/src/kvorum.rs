//! Typed bindings to Kvorum's npm package, which must be served at `kvorum/` beside the page.
//!
//! This file knows nothing of the application or of Leptos, so you can copy it. It needs the crates
//! js-sys, serde, serde-wasm-bindgen, wasm-bindgen and wasm-bindgen-futures. To bind another
//! method, declare it as the package's `index.d.ts` does. Pass options as structs: a Rust map would
//! become a JavaScript `Map`, not an object.
//!
//! Keys and values are text here. A value that is not UTF-8 cannot be read, so for binary data, add
//! the package's option `bytes` to the reads.

use std::fmt;
use std::rc::Rc;

use js_sys::{Function, Reflect};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use wasm_bindgen::prelude::*;

/// The time after which a call fails. A server that has stalled would otherwise never end it.
const CALL_TIMEOUT_MS: u32 = 15_000;

/// A client of a store in this browser, of a server, or of a test cluster. Clones share it.
#[derive(Clone)]
pub struct Client(JsClient);

impl Client {
    /// Opens the store in this directory of the origin's private file system. All tabs share it.
    pub async fn open_store(dir: &str) -> Result<Self, Error> {
        #[derive(Serialize)]
        struct Options<'a> {
            dir: &'a str,
        }
        Ok(Self(open_store(to_js(&Options { dir })?).await?.unchecked_into()))
    }

    /// Returns a client of a server. It connects at its first call.
    pub fn connect(url: &str) -> Result<Self, Error> {
        Ok(Self(connect(url)?))
    }

    /// Reads a key.
    pub async fn get(&self, key: &str) -> Result<Option<KeyValue>, Error> {
        #[derive(Deserialize)]
        struct Response {
            kvs: Vec<KeyValue>,
        }
        let Response { kvs } = from_js(self.0.get(key, call_options()?).await?)?;
        Ok(kvs.into_iter().next())
    }

    /// Writes a key.
    pub async fn put(&self, key: &str, value: &str) -> Result<(), Error> {
        self.0.put(key, value, call_options()?).await?;
        Ok(())
    }

    /// Deletes a key, if it exists.
    pub async fn delete(&self, key: &str) -> Result<(), Error> {
        self.0.delete(key, call_options()?).await?;
        Ok(())
    }

    /// Runs the operations atomically if all conditions hold. Returns whether they have held.
    pub async fn txn(&self, when: &[Condition<'_>], then: &[Operation<'_>]) -> Result<bool, Error> {
        #[derive(Serialize)]
        struct Txn<'a> {
            r#if: &'a [Condition<'a>],
            then: &'a [Operation<'a>],
        }
        #[derive(Deserialize)]
        struct Response {
            succeeded: bool,
        }
        let response = self.0.txn(to_js(&Txn { r#if: when, then })?, call_options()?).await?;
        Ok(from_js::<Response>(response)?.succeeded)
    }

    /// Calls `listener` with the keys that have this prefix, and again after each change, until the
    /// subscription is dropped.
    pub fn live(
        &self,
        prefix: &str,
        listener: impl Fn(LiveEvent) + 'static,
    ) -> Result<Subscription, Error> {
        #[derive(Serialize)]
        #[serde(rename_all = "camelCase")]
        struct Options {
            prefix: bool,
            #[serde(with = "serde_wasm_bindgen::preserve")]
            on_error: JsValue,
            #[serde(with = "serde_wasm_bindgen::preserve")]
            on_recover: JsValue,
        }
        let listener: Rc<dyn Fn(LiveEvent)> = Rc::new(listener);
        // JavaScript owns the callbacks, because it may still call one after the subscription ends.
        let callback = |to_event: fn(JsValue) -> LiveEvent| {
            let listener = Rc::downgrade(&listener);
            let call = move |value| {
                if let Some(listener) = listener.upgrade() {
                    listener(to_event(value));
                }
            };
            Closure::<dyn Fn(JsValue)>::new(call).into_js_value()
        };
        let options = Options {
            prefix: true,
            on_error: callback(|error| LiveEvent::Interrupted(error.into())),
            on_recover: callback(|_| LiveEvent::Recovered),
        };
        let unsubscribe = self.0.live(prefix, to_js(&options)?)?.subscribe(
            callback(|kvs| from_js(kvs).map_or_else(LiveEvent::Ended, LiveEvent::Keys)),
            callback(|error| LiveEvent::Ended(error.into())),
        );
        Ok(Subscription { unsubscribe, _listener: listener })
    }
}

/// A key and its value.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyValue {
    /// The whole key, with its prefix.
    pub key: String,
    /// The value, as text.
    pub value: String,
    /// The revision at which the key was last written.
    pub mod_revision: u64,
}

/// A condition of a transaction: the key was last written at this revision.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Condition<'a> {
    /// The key to compare.
    pub key: &'a str,
    /// The expected revision, or 0 if the key must not exist.
    pub mod_revision: u64,
}

/// A step of a transaction.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Operation<'a> {
    /// Writes a key and its value.
    Put(&'a str, &'a str),
    /// Deletes a key.
    Delete(&'a str),
}

/// An event of [`Client::live`].
pub enum LiveEvent {
    /// The current keys, in their order.
    Keys(Vec<KeyValue>),
    /// The connection is lost, so the keys may be outdated. The client reconnects by itself.
    Interrupted(Error),
    /// The connection is back.
    Recovered,
    /// An error that no retry can fix has ended the updates.
    Ended(Error),
}

/// Keeps the updates of [`Client::live`] coming until it is dropped.
#[must_use]
pub struct Subscription {
    unsubscribe: Function,
    _listener: Rc<dyn Fn(LiveEvent)>,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.unsubscribe.call0(&JsValue::NULL).ok();
    }
}

/// An error of the package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The kind to decide by, such as `NoSpace`. Timeouts and wrong arguments have none.
    pub kind: Option<String>,
    /// The text for people.
    pub message: String,
    /// True if a write certainly had no effect. Otherwise it may have been applied.
    pub not_applied: bool,
}

impl From<JsValue> for Error {
    fn from(error: JsValue) -> Self {
        let field = |name: &str| Reflect::get(&error, &name.into()).unwrap_or_default();
        Self {
            kind: field("kind").as_string(),
            message: field("message").as_string().unwrap_or_else(|| format!("{error:?}")),
            not_applied: field("notApplied").is_truthy(),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

fn call_options() -> Result<JsValue, Error> {
    #[derive(Serialize)]
    struct Options {
        #[serde(with = "serde_wasm_bindgen::preserve")]
        signal: JsValue,
    }
    to_js(&Options { signal: timeout(CALL_TIMEOUT_MS) })
}

fn to_js(value: &impl Serialize) -> Result<JsValue, Error> {
    Ok(serde_wasm_bindgen::to_value(value).map_err(JsValue::from)?)
}

fn from_js<T: DeserializeOwned>(value: JsValue) -> Result<T, Error> {
    Ok(serde_wasm_bindgen::from_value(value).map_err(JsValue::from)?)
}

#[wasm_bindgen(raw_module = "./kvorum/browser/index.js")]
extern "C" {
    #[wasm_bindgen(catch, js_name = openStore)]
    async fn open_store(options: JsValue) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(catch)]
    fn connect(url: &str) -> Result<JsClient, JsValue>;
}

#[wasm_bindgen]
extern "C" {
    #[derive(Clone)]
    type JsClient;
    #[wasm_bindgen(method, catch)]
    async fn get(this: &JsClient, key: &str, options: JsValue) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(method, catch)]
    async fn put(this: &JsClient, key: &str, value: &str, options: JsValue) -> Result<(), JsValue>;
    #[wasm_bindgen(method, catch)]
    async fn delete(this: &JsClient, key: &str, options: JsValue) -> Result<(), JsValue>;
    #[wasm_bindgen(method, catch)]
    async fn txn(this: &JsClient, txn: JsValue, options: JsValue) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(method, catch)]
    fn live(this: &JsClient, key: &str, options: JsValue) -> Result<JsLive, JsValue>;

    type JsLive;
    #[wasm_bindgen(method)]
    fn subscribe(this: &JsLive, on_keys: JsValue, on_end: JsValue) -> Function;

    #[wasm_bindgen(js_namespace = AbortSignal)]
    fn timeout(ms: u32) -> JsValue;
}

/// Bindings to `kvorum/testing`.
#[cfg(test)]
pub mod testing {
    use wasm_bindgen::prelude::*;

    use super::{Client, Error, JsClient, from_js};

    /// Three real members in memory, which fail on command.
    pub struct Cluster(JsCluster);

    impl Cluster {
        /// Starts the members, and waits until they serve.
        pub async fn start() -> Result<Self, Error> {
            Ok(Self(cluster().await?.unchecked_into()))
        }

        /// Returns a new client, which follows the leader.
        pub fn connect(&self) -> Client {
            Client(self.0.connect())
        }

        /// Causes a fault in the words of `kvorum ctl fault`, such as `crash leader`, and waits
        /// until it has taken effect. Returns the names of the members that it has picked.
        pub async fn fault(&self, words: &str) -> Result<Vec<String>, Error> {
            from_js(self.0.fault(words).await?)
        }

        /// Lets the next write be applied, but fail for its client with a timeout.
        pub async fn lose_next_answer(&self) -> Result<(), Error> {
            Ok(self.0.lose_next_answer().await?)
        }

        /// Ends all members and clients.
        pub async fn close(self) -> Result<(), Error> {
            Ok(self.0.close().await?)
        }
    }

    #[wasm_bindgen(raw_module = "./kvorum/browser/testing.js")]
    extern "C" {
        #[wasm_bindgen(catch)]
        async fn cluster() -> Result<JsValue, JsValue>;
    }

    #[wasm_bindgen]
    extern "C" {
        type JsCluster;
        #[wasm_bindgen(method)]
        fn connect(this: &JsCluster) -> JsClient;
        #[wasm_bindgen(method, catch)]
        async fn fault(this: &JsCluster, words: &str) -> Result<JsValue, JsValue>;
        #[wasm_bindgen(method, catch, js_name = loseNextAnswer)]
        async fn lose_next_answer(this: &JsCluster) -> Result<(), JsValue>;
        #[wasm_bindgen(method, catch)]
        async fn close(this: &JsCluster) -> Result<(), JsValue>;
    }
}
