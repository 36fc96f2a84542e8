//! Object storage in memory that fails as real services do.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::Bytes;
use async_trait::async_trait;
use sidecar::archive::{Archive, LIST_PAGE, PROBE, Storage, Transient};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::host::Rng;

/// What a service does with `If-None-Match`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Conditions {
    Honored,
    Ignored,
    Refused,
}

/// A deliberate bug in the way that members use the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A 409 counts as "the object is there".
    ConflictIsSuccess,
    /// The probe finds that conditions work, whether they do or not.
    TrustsConditions,
    /// Reading back does not notice damage.
    BlindToDamage,
}

pub(crate) struct State {
    pub(crate) objects: BTreeMap<String, Bytes>,
    /// The content of damaged objects, as it was sent.
    undamaged: BTreeMap<String, Bytes>,
    rng: Rng,
    conditions: Conditions,
    bug: Option<Bug>,
    /// Whether single requests fail, and some full states are stored damaged.
    pub(crate) is_flaky: bool,
    pub(crate) is_away: bool,
    /// Whether the next member that writes changes is frozen, with that write on its way.
    pub(crate) freezes_writer: bool,
    pub(crate) removed: usize,
    pub(crate) reads: usize,
}

#[derive(Clone)]
pub(crate) struct Bucket(Arc<Mutex<State>>);

impl Bucket {
    pub(crate) fn new(seed: u64, conditions: Conditions, bug: Option<Bug>) -> Self {
        let rng = Rng(seed);
        let state = State {
            objects: Default::default(),
            undamaged: Default::default(),
            rng,
            conditions,
            bug,
            is_flaky: Default::default(),
            is_away: Default::default(),
            freezes_writer: Default::default(),
            removed: Default::default(),
            reads: 0,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// The archive as a member sees it. Its requests and answers wait while the member is frozen.
    pub(crate) fn archive(&self, is_frozen: watch::Sender<bool>) -> Archive {
        let storage = Arc::new(Client { bucket: self.clone(), is_frozen });
        Archive { url: "the bucket".into(), storage, key: None, memory_bytes: u64::MAX }
    }

    /// A copy of the objects as they are now, in a service that does not fail.
    pub(crate) fn copy(&self) -> Archive {
        let copy = Self::new(0, Conditions::Honored, None);
        copy.state().objects = self.state().objects.clone();
        copy.archive(watch::Sender::new(false))
    }
}

impl State {
    pub(crate) fn has_damage(&self) -> bool {
        !self.undamaged.is_empty()
    }

    fn put(&mut self, name: &str, bytes: Bytes, is_conditional: bool) -> Result<bool> {
        let is_trusted = self.bug == Some(Bug::TrustsConditions) && name == PROBE;
        match self.conditions {
            Conditions::Refused if is_conditional => bail!("NotImplemented: If-None-Match"),
            Conditions::Ignored if !is_trusted => {}
            _ if is_conditional && self.objects.contains_key(name) => return Ok(false),
            _ => {}
        }
        if let Some((state, end)) = name.rsplit_once("/end-") {
            // A state may be damaged if an earlier one and the changes between can stand in for it.
            let has_earlier =
                self.objects.keys().any(|other| other.contains("/end-") && **other < *state);
            if self.is_flaky && has_earlier && !end.ends_with("gap") && self.rng.one_in(3) {
                let piece = format!("{state}/{:019}", 0);
                if let Some(bytes) = self.objects.insert(piece.clone(), "KVRMARC\x01....?".into()) {
                    self.undamaged.entry(piece).or_insert(bytes);
                }
            }
        }
        self.objects.insert(name.into(), bytes);
        Ok(true)
    }
}

struct Client {
    bucket: Bucket,
    is_frozen: watch::Sender<bool>,
}

impl Client {
    async fn thawed(&self) {
        self.is_frozen.subscribe().wait_for(|is_frozen| !is_frozen).await.unwrap();
    }

    /// Carries out a request, or fails before or after it.
    async fn request<T: Send + 'static>(
        &self,
        effect: impl FnOnce(&mut State) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        self.thawed().await;
        let (is_away, fault, delay) = {
            let mut state = self.bucket.state();
            let fault = if state.is_flaky { state.rng.below(24) } else { u64::MAX };
            (state.is_away, fault, Duration::from_millis(state.rng.below(20_000)))
        };
        let failed = |text: &str| Err(Transient(text.into()).into());
        let result = match fault {
            _ if is_away => failed("connection refused"),
            0 | 1 => failed("503 SlowDown"),
            2 => effect(&mut self.bucket.state()).and(failed("the answer is lost")),
            3 => {
                let bucket = self.bucket.clone();
                tokio::spawn(async move {
                    sleep(delay).await;
                    drop(effect(&mut bucket.state()));
                });
                failed("the request is still on its way")
            }
            4..12 => {
                sleep(delay / 100).await;
                effect(&mut self.bucket.state())
            }
            _ => effect(&mut self.bucket.state()),
        };
        self.thawed().await;
        result
    }

    async fn put(&self, name: &str, bytes: Bytes, is_conditional: bool) -> Result<bool> {
        {
            let mut state = self.bucket.state();
            if name.contains("/changes/") && std::mem::take(&mut state.freezes_writer) {
                self.is_frozen.send_replace(true);
            }
            if state.is_flaky && is_conditional && state.rng.one_in(8) {
                return match state.bug {
                    Some(Bug::ConflictIsSuccess) => Ok(true),
                    _ => Err(Transient("409 ConditionalRequestConflict".into()).into()),
                };
            }
        }
        let name = name.to_owned();
        self.request(move |state| state.put(&name, bytes, is_conditional)).await
    }
}

#[async_trait]
impl Storage for Client {
    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        self.put(name, bytes, true).await
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<()> {
        self.put(name, bytes, false).await.map(drop)
    }

    async fn read(&self, name: &str) -> Result<Bytes> {
        let name = name.to_owned();
        self.request(move |state| {
            state.reads += 1;
            let undamaged =
                state.undamaged.get(&name).filter(|_| state.bug == Some(Bug::BlindToDamage));
            undamaged.or(state.objects.get(&name)).cloned().context("NoSuchKey")
        })
        .await
    }

    async fn remove(&self, name: &str) -> Result<()> {
        let name = name.to_owned();
        self.request(move |state| {
            state.removed += usize::from(state.objects.remove(&name).is_some());
            Ok(())
        })
        .await
    }

    async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>> {
        let (directory, after) = (format!("{directory}/"), after.to_owned());
        self.request(move |state| {
            let is_listed = |name: &&String| name.starts_with(&directory) && **name > after;
            Ok(state.objects.keys().filter(is_listed).take(LIST_PAGE).cloned().collect())
        })
        .await
    }

    async fn directories(&self) -> Result<Vec<String>> {
        self.request(|state| {
            let names =
                state.objects.keys().filter_map(|name| Some(name.split_once('/')?.0.into()));
            let mut names: Vec<String> = names.collect();
            names.dedup();
            Ok(names)
        })
        .await
    }
}
