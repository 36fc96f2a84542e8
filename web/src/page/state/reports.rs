//! Stores the members' reports, and notifies the views of them in batches. Each write brings
//! several reports from every member, and a page that was stopped receives thousands at once.

use api::report::MemberReport;
use leptos::prelude::*;
use litemap::LiteMap;
use wasm_bindgen_futures::spawn_local;

use crate::browser::time;

/// The most members whose reports are shown within one frame of the display.
const PROMPT_MEMBERS_MAX: usize = 7;
const FRAME_MS: u32 = 16;
/// How long the reports of more members are collected.
const LARGE_BATCH_MS: u32 = 500;

/// The reports of one signal that are stored, but not shown yet. Copies share the same state.
#[derive(Clone, Copy, Default)]
pub(crate) struct ReportBatch {
    is_scheduled: StoredValue<bool>,
}

impl ReportBatch {
    /// Stores a report at once. In a small cluster, a new role or leader is also shown at once.
    pub(crate) fn insert(
        self,
        reports: RwSignal<LiteMap<String, MemberReport>>,
        report: MemberReport,
    ) {
        let is_routine = reports.read_untracked().get(&report.name).is_some_and(|previous| {
            previous.role == report.role && previous.leader == report.leader
        });
        reports.write_untracked().insert(report.name.clone(), report);
        let is_small = reports.read_untracked().len() <= PROMPT_MEMBERS_MAX;
        if is_small && !is_routine {
            reports.notify();
        } else if !std::mem::replace(&mut self.is_scheduled.write_value(), true) {
            spawn_local(async move {
                time::sleep(if is_small { FRAME_MS } else { LARGE_BATCH_MS }).await;
                // A branch's page may have been closed meanwhile.
                if self.is_scheduled.try_set_value(false).is_none() {
                    reports.notify();
                }
            });
        }
    }
}
