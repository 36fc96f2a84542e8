//! Saves all keys of a cluster or a backup, or those with a prefix, at one revision as a file.

use std::collections::BTreeMap;

use api::Error;
use api::kv::{KeyValue, RangeRequest};
use api::session::Response;
use leptos::prelude::*;

use crate::browser::files::Download;
use crate::data::rules::export::{Life, Writer};
use crate::keys::rules::readable;
use crate::keys::rules::scope::Scope;
use crate::keys::state::leases;
use crate::page::state::connection::{Connection, TIMEOUTS, unexpected_response};
use crate::page::state::pager::RangePager;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::{bytes, text};
use crate::shared::state::progress;

/// The most keys that are read again at once.
const READS_MAX: usize = 100;

/// The export of this page. Copies share the same state.
#[derive(Clone, Copy, Default)]
pub(crate) struct Export {
    pub(crate) progress: RwSignal<Progress>,
    /// The prefix of the keys to export, as it was typed.
    pub(crate) prefix: RwSignal<String>,
    /// Whether to write human-readable YAML instead of a file for import.
    pub(crate) readable: RwSignal<bool>,
}

impl Export {
    /// Exports the keys of the cluster, or else of a backup, which has no id.
    pub(crate) fn start(self, source: Connection, is_backup: bool) {
        source.spawn(progress::run(
            self.progress,
            "Reading…",
            Box::pin(self.run(source, is_backup)),
        ));
    }

    async fn run(self, source: Connection, is_backup: bool) -> Result<String, String> {
        let (cluster, id) = (source.name(), source.cluster.get_untracked().filter(|_| !is_backup));
        let id = id.map(|id| id.to_string()).unwrap_or_default();
        let title = if is_backup {
            format!("Backup {cluster}")
        } else {
            format!("Cluster {cluster} ({id})")
        };
        let (mut writer, download) = (Writer::default(), Download::new());
        let (readable, mut keys) = (self.readable.get_untracked(), 0);
        let mut ended = 0;
        let scope = Scope { prefix: self.prefix.get_untracked(), ..Scope::default() };
        let range = RangeRequest { keys_only: false, ..scope.range(0) };
        let (mut pager, mut revision) = (RangePager::new(source, range), 0);
        while let Some(part) = pager.next().await.map_err(|error| error_text(&error))? {
            if revision == 0 {
                revision = part.header.revision;
                download.push(&match readable {
                    true => format!(
                        "# {} at revision {revision}\n{}",
                        bytes::with_signs(title.as_bytes()),
                        readable::LEGEND
                    ),
                    false => writer.head(&cluster, &id, revision),
                })?;
            }
            let lives = lives(source, &part.kvs).await.map_err(|error| error_text(&error))?;
            let mut lines = String::new();
            for (kv, life) in part.kvs.iter().zip(lives) {
                let Some(life) = life else {
                    ended += 1;
                    continue;
                };
                lines += &if readable { readable::entry(kv, life) } else { writer.pair(kv, life) };
                keys += 1;
            }
            download.push(&lines)?;
            let text = format!("{keys} of {} keys read.", part.count);
            self.progress.set(Progress::Busy(text));
        }
        if !readable {
            download.push(&writer.end())?;
        }
        let kind = if readable { "yaml" } else { "jsonl" };
        let name = format!("kvorum-{cluster}-{revision}.{kind}");
        download.save(&name)?;
        let saved = format!("{} at revision {revision} saved as {name}.", text::keys(keys));
        Ok(match ended {
            0 => saved,
            _ => format!("{saved} {} left out, whose lease has ended.", text::keys(ended)),
        })
    }
}

/// How long each key lasts; `None` if it has gone with its lease since the export began.
///
/// In a store, a lease also ends when its key is put again, so such keys are read again.
async fn lives(source: Connection, pairs: &[KeyValue]) -> Result<Vec<Option<Life>>, Error> {
    let mut ttls = leases::times_to_live(source, pairs).await?;
    let has_ended = |kv: &&KeyValue| ttls.get(&kv.lease).is_some_and(|ttl| *ttl < 0);
    let ended: Vec<&KeyValue> = pairs.iter().filter(has_ended).collect();
    let mut current = Vec::new();
    for part in ended.chunks(READS_MAX) {
        let mut reads = Vec::new();
        for kv in part {
            let read = RangeRequest { key: kv.key.clone(), keys_only: true, ..<_>::default() };
            reads.push(source.begin_request(&read.into(), TIMEOUTS));
        }
        for read in reads {
            let Response::Range(range) = read.await.result? else {
                return Err(unexpected_response());
            };
            current.extend(range.kvs);
        }
    }
    ttls.extend(leases::times_to_live(source, &current).await?);
    let current: BTreeMap<_, _> = current.iter().map(|kv| (&kv.key, kv)).collect();
    Ok(pairs.iter().map(|kv| life_of(kv, current.get(&kv.key).copied(), &ttls)).collect())
}

/// The life of an exported key. `now` is its current version, if its lease has ended.
fn life_of(kv: &KeyValue, now: Option<&KeyValue>, ttls: &BTreeMap<i64, i64>) -> Option<Life> {
    let ttl = |lease: i64| ttls.get(&lease).copied().filter(|ttl| *ttl >= 0);
    if kv.lease == 0 || ttl(kv.lease).is_some() {
        return Some(Life::new(kv.lease, ttl(kv.lease)));
    }
    // A key that still has its lease is overdue, as in an old backup.
    let now = now.filter(|it| it.create_revision == kv.create_revision && it.lease != kv.lease)?;
    Some(match now.lease {
        0 => Life::Doubtful(kv.lease),
        lease => Life::new(lease, ttl(lease)),
    })
}

fn error_text(error: &Error) -> String {
    match error {
        Error::Compacted => "The history was compacted while it was read. Export again.".into(),
        error => format!("Not exported: {}", error.text()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_outlives_its_lease_is_exported() {
        let kv = |create_revision, lease| KeyValue { create_revision, lease, ..<_>::default() };
        let ttls = BTreeMap::from([(7, -1), (8, 57)]);
        let expiring = Some(Life::Expiring { lease: 8, ttl: 57 });
        for (exported, now, life) in [
            (kv(2, 0), None, Some(Life::Permanent)),
            (kv(2, 8), None, expiring),
            (kv(2, 7), None, None),
            (kv(2, 7), Some(kv(2, 7)), None),
            (kv(2, 7), Some(kv(5, 8)), None),
            (kv(2, 7), Some(kv(2, 8)), expiring),
            (kv(2, 7), Some(kv(2, 0)), Some(Life::Doubtful(7))),
        ] {
            assert_eq!(life_of(&exported, now.as_ref(), &ttls), life);
        }
    }
}
