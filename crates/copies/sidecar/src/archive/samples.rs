//! Samples of the store's revision over time, by which a time is restored. Each member takes them
//! in a task of its own, so that neither a slow archive nor a change of the leader leaves some out.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use archive::Moment;

use super::history::status;
use crate::member::{Member, lock};
use crate::runtime::{now_ms, sleep};

/// The limit on the samples that wait for the archive. At the limit, every other one is dropped.
const SAMPLES_MAX: usize = 100_000;

/// The samples that are not archived yet, oldest first.
#[derive(Clone, Default)]
pub(super) struct Samples(Arc<Mutex<Vec<Moment>>>);

impl Samples {
    pub(super) fn start(member: &Arc<Member>, interval: Duration) -> Self {
        let samples = Self::default();
        let (taken, sampled) = (samples.clone(), member.clone());
        member.spawn(async move {
            let mut last = 0;
            loop {
                sleep(interval).await;
                let Ok(status) = status(&sampled).await else { continue };
                let revision = status.header.revision;
                if std::mem::replace(&mut last, revision) != revision {
                    // The time is read last, so that a restore never has changes after its time.
                    taken.add(Moment { time_ms: now_ms(), revision });
                }
            }
        });
        samples
    }

    fn add(&self, sample: Moment) {
        let mut samples = lock(&self.0);
        if samples.len() >= SAMPLES_MAX {
            *samples = samples.iter().copied().step_by(2).collect();
        }
        samples.push(sample);
    }

    /// The samples of the revisions after `after`, up to and including `revision`.
    pub(super) fn between(&self, after: i64, revision: i64) -> Vec<Moment> {
        let is_within = |sample: &Moment| sample.revision > after && sample.revision <= revision;
        lock(&self.0).iter().copied().filter(is_within).collect()
    }

    pub(super) fn forget_until(&self, revision: i64) {
        lock(&self.0).retain(|sample| sample.revision > revision);
    }
}
