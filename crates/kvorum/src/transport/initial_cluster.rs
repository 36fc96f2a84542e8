//! The members of a new cluster with their peer URLs, as servers and restores take them.

use std::collections::BTreeMap;

use anyhow::{Result, bail};

use super::url::ListenUrl;

/// Replaces the peer URL in `--initial-cluster` for a member behind a relay.
const BEHIND_RELAY: &str = "relay";

/// Parses the value of `--initial-cluster`.
pub(crate) fn parse_members(text: &str) -> Result<BTreeMap<String, Vec<ListenUrl>>> {
    let mut members: BTreeMap<String, Vec<ListenUrl>> = BTreeMap::new();
    for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        let Some((name, url)) = part.split_once('=').filter(|(name, _)| !name.is_empty()) else {
            bail!(
                "--initial-cluster: {part:?} must look like NAME=http://HOST:PORT, or \
                 NAME={BEHIND_RELAY} for a member behind a relay"
            );
        };
        if url == BEHIND_RELAY {
            if members.insert(name.to_owned(), Vec::new()).is_some() {
                bail!("--initial-cluster: {name:?} is behind a relay, so it must be listed once");
            }
            continue;
        }
        if members.get(name).is_some_and(Vec::is_empty) {
            bail!("--initial-cluster: {name:?} is behind a relay, so it must be listed once");
        }
        let url: ListenUrl = url
            .parse()
            .map_err(|error| anyhow::anyhow!("--initial-cluster: the URL {url:?}: {error}"))?;
        if let Some((other, _)) = members.iter().find(|(_, urls)| urls.contains(&url)) {
            bail!("--initial-cluster: {url} belongs to {other:?} already; URLs must be unique");
        }
        members.entry(name.to_owned()).or_default().push(url);
    }
    Ok(members)
}
