//! Reads the alarms of the cluster, and disarms them.

use std::time::Duration;

use api::maintenance::{AlarmAction, AlarmMember, AlarmRequest, AlarmType, StatusRequest};
use api::session::{Request, Response};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::{Page, progress};
use crate::browser::time;
use crate::rules::progress::Progress;
use crate::rules::{alarm, outcome};

/// How often the alarms are read. Other clients may raise and disarm them, too.
const POLL_INTERVAL_MS: u32 = 5000;

/// How long to wait after a refused write before the alarms are read: the alarm is raised a moment
/// after the refusal.
const RAISE_DELAY: Duration = Duration::from_millis(300);

impl Page {
    /// Reads the alarms regularly, as long as the page is open.
    pub(super) fn watch_alarms(self) {
        Effect::new(move |_| {
            self.reroutes.track();
            self.has_leader.track();
            spawn_local(self.refresh_alarms());
        });
        spawn_local(async move {
            loop {
                time::sleep(POLL_INTERVAL_MS).await;
                self.refresh_alarms().await;
            }
        });
    }

    /// Reads the alarms, if a member is reachable. Uses a Status request, because an Alarm request
    /// goes through the raft log even if it only reads.
    pub(super) async fn refresh_alarms(self) {
        if !self.has_leader.get_untracked() || !self.has_route() {
            return;
        }
        if let Ok(Response::Status(status)) =
            self.request(&Request::Status(StatusRequest {})).await.result
        {
            let raised = alarm::raised(&status.errors);
            if self.alarms.get_untracked() != raised {
                self.alarms.set(raised);
            }
            self.status_lines.set(status.errors);
        }
    }

    /// The first line in the `errors` of the last Status response that starts with `prefix`.
    pub(crate) fn status_line(self, prefix: &str) -> Option<String> {
        self.status_lines.with(|lines| lines.iter().find(|line| line.starts_with(prefix)).cloned())
    }

    /// Schedules a read of the alarms, after an alarm has caused a request to fail.
    pub(super) fn refresh_alarms_soon(self) {
        set_timeout(move || spawn_local(self.refresh_alarms()), RAISE_DELAY);
    }

    /// The alarms that were read last, with the names of their members.
    pub(super) fn alarms(self) -> Vec<(String, AlarmType)> {
        let named = |raised: &AlarmMember| (self.display_name(raised.member_id), raised.alarm());
        self.alarms.with(|alarms| alarms.iter().map(named).collect())
    }
}

/// The action that disarms NOSPACE alarms. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Disarm {
    page: Page,
    pub(crate) progress: RwSignal<Progress>,
}

impl Disarm {
    pub(crate) fn new(page: Page) -> Self {
        Self { page, progress: RwSignal::default() }
    }

    /// Disarms every NOSPACE alarm.
    pub(crate) async fn start(self) {
        progress::run(self.progress, "Disarming…", Box::pin(self.run())).await;
    }

    async fn run(self) -> Result<String, String> {
        for AlarmMember { member_id, alarm } in self.page.alarms.get_untracked() {
            if alarm == AlarmType::NoSpace as i32 {
                let action = AlarmAction::Deactivate.into();
                let request = AlarmRequest { action, member_id, alarm };
                let answer = self.page.request(&Request::Alarm(request)).await;
                answer.result.map_err(|error| outcome::of_failed_write("Disarm", &error))?;
            }
        }
        self.page.refresh_alarms().await;
        Ok("Disarmed. Members that still lack space raise the alarm again.".into())
    }
}
