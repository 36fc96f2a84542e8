//! Saves all keys of a cluster or a backup, or those with a prefix, at one revision as a file.

use api::Error;
use api::kv::RangeRequest;
use leptos::prelude::*;

use crate::browser::files::Download;
use crate::data::rules::export::{Life, Writer};
use crate::keys::rules::readable;
use crate::keys::rules::scope::Scope;
use crate::keys::state::leases;
use crate::page::state::connection::Connection;
use crate::page::state::pager::RangePager;
use crate::shared::rules::progress::Progress;
use crate::shared::rules::{bytes, text};
use crate::shared::state::progress;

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
            let ttls = leases::times_to_live(source, &part.kvs).await;
            let (ttls, mut lines) = (ttls.map_err(|error| error_text(&error))?, String::new());
            for kv in &part.kvs {
                let ttl = ttls.get(&kv.lease).copied();
                if ttl.is_some_and(i64::is_negative) {
                    ended += 1;
                    continue;
                }
                let life = Life::new(kv.lease, ttl);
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

fn error_text(error: &Error) -> String {
    match error {
        Error::Compacted => "The history was compacted while it was read. Export again.".into(),
        error => format!("Not exported: {}", error.text()),
    }
}
