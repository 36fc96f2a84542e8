//! Parses the options for following a cluster and for archiving. Their values have the same syntax
//! as the flags of a server.

use std::sync::Arc;

use send_wrapper::SendWrapper;
use sidecar::archive::{self, Archive, Key, RestorePoint, Users, parse_keep, parse_moment};
use sidecar::follow::{self, Source};
use units::duration::parse_duration;
use wasm_bindgen::prelude::*;

use crate::storage::{JsStorage, Storage};
use crate::upstream::{JsUpstream, Upstream};

#[wasm_bindgen]
extern "C" {
    /// The cluster to follow.
    pub type FollowOptions;

    /// The HTTP transport to that cluster.
    #[wasm_bindgen(method, getter)]
    fn upstream(this: &FollowOptions) -> Upstream;

    /// The prefix of the followed keys.
    #[wasm_bindgen(method, getter)]
    fn prefix(this: &FollowOptions) -> Option<String>;

    /// `NAME:PASSWORD`.
    #[wasm_bindgen(method, getter)]
    fn user(this: &FollowOptions) -> Option<String>;

    /// Whether the transport presents a client certificate.
    #[wasm_bindgen(method, getter, js_name = hasCertificate)]
    fn has_certificate(this: &FollowOptions) -> Option<bool>;

    /// The archive.
    pub type ArchiveOptions;

    /// The bucket or the directory.
    #[wasm_bindgen(method, getter)]
    fn storage(this: &ArchiveOptions) -> Storage;

    /// Where the archive is, for messages.
    #[wasm_bindgen(method, getter)]
    fn url(this: &ArchiveOptions) -> String;

    /// How often changes are written, such as `5s`.
    #[wasm_bindgen(method, getter)]
    fn interval(this: &ArchiveOptions) -> Option<String>;

    /// The retention rules, such as `48h,14d,8w`.
    #[wasm_bindgen(method, getter)]
    fn keep(this: &ArchiveOptions) -> Option<String>;

    /// The key that encrypts the archive.
    #[wasm_bindgen(method, getter)]
    fn key(this: &ArchiveOptions) -> Option<Vec<u8>>;

    /// The revision, time or age that a new cluster restores, or `true` for the latest revision.
    #[wasm_bindgen(method, getter)]
    fn restore(this: &ArchiveOptions) -> Option<String>;

    /// The users that a restore takes: `newest` or `moment`.
    #[wasm_bindgen(method, getter, js_name = restoreUsers)]
    fn restore_users(this: &ArchiveOptions) -> Option<String>;
}

impl FollowOptions {
    pub(crate) fn parse(&self, memory_bytes: u64) -> Result<Source, String> {
        let upstream = self.upstream();
        let settings = follow::Settings {
            urls: upstream.urls().join(","),
            prefix: self.prefix().unwrap_or_default().into(),
            user: self.user(),
            has_certificate: self.has_certificate().unwrap_or(false),
            // `fetch` is half-duplex: it cannot send progress requests on an open watch.
            has_progress_requests: false,
            memory_bytes,
            new_spool: None,
            saved_files: None,
            data_dir: None,
        };
        Source::new(JsUpstream(SendWrapper::new(upstream)), settings)
    }
}

impl ArchiveOptions {
    /// Whether the restore point is relative to the current time, such as `10m`.
    pub(crate) fn restore_is_relative(&self) -> bool {
        self.restore().is_some_and(|point| parse_duration(&point).is_ok())
    }

    /// The users that a restore takes.
    pub(crate) fn users(&self) -> Result<Users, String> {
        self.restore_users().map_or(Ok(Users::default()), |text| text.parse())
    }

    /// Returns the settings and the restore point.
    pub(crate) fn parse(
        &self,
        memory_bytes: u64,
    ) -> Result<(archive::Settings, Option<RestorePoint>), String> {
        let invalid =
            |option: &str, error: String| format!("the archive's option {option}: {error}");
        let key = self.key().map(|key| Key::new(&key)).transpose();
        let key = key.map_err(|error| invalid("key", error.to_string()))?;
        let interval = parse_duration(self.interval().as_deref().unwrap_or("5s"));
        let interval = interval.map_err(|error| invalid("interval", error.to_string()))?;
        let keep = self.keep().as_deref().map(parse_keep).transpose();
        let keep = keep.map_err(|error| invalid("keep", error))?;
        let restore = match self.restore().as_deref() {
            None | Some("false") => None,
            Some("true") => Some(RestorePoint::Newest),
            Some(point) => Some(parse_moment(point).map_err(|error| invalid("restore", error))?),
        };
        let storage = Arc::new(JsStorage(SendWrapper::new(self.storage())));
        let archive = Archive { url: self.url(), storage, key, memory_bytes };
        Ok((archive::Settings { archive, interval, keep, origin: None }, restore))
    }
}
