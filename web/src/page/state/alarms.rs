//! Reads the alarms of the cluster, and disarms them.

use std::time::Duration;

use api::maintenance::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmType, StatusRequest, StatusResponse,
};
use api::session::{Request, Response};
use api::status_lines::{ArchiveStatus, ReplicaStatus};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::browser::time;
use crate::page::rules::outcome;
use crate::page::state::connection::Connection;
use crate::reactive::effect;
use crate::shared::rules::progress::Progress;
use crate::shared::state::progress;

/// How often the alarms are read. Other clients may raise and disarm them, too.
const POLL_INTERVAL_MS: u32 = 5000;

/// How long to wait after a refused write before the alarms are read: the alarm is raised a moment
/// after the refusal.
const RAISE_DELAY: Duration = Duration::from_millis(300);

/// The alarms of the cluster, and the states of its archive and replica. Copies share them.
#[derive(Clone, Copy)]
pub(crate) struct Alarms {
    connection: Connection,
    /// The alarms that a member reported last.
    pub(crate) raised: RwSignal<Vec<AlarmMember>>,
    /// The last status of a member.
    pub(crate) status: RwSignal<StatusResponse>,
}

impl Alarms {
    pub(crate) fn new(connection: Connection) -> Self {
        Self { connection, raised: RwSignal::default(), status: RwSignal::default() }
    }

    /// Reads the alarms regularly, as long as the page is open.
    pub(crate) fn watch(self) {
        effect(move || {
            self.connection.login.number.track();
            self.raised.set(Vec::new());
            self.status.set(<_>::default());
        });
        effect(move || {
            self.connection.reroutes.track();
            self.connection.has_leader.track();
            spawn_local(self.refresh());
        });
        spawn_local(async move {
            loop {
                time::sleep(POLL_INTERVAL_MS).await;
                self.refresh().await;
            }
        });
    }

    /// Reads the alarms, if a member is reachable. Uses a Status request, because an Alarm request
    /// goes through the raft log even if it only reads.
    pub(crate) async fn refresh(self) {
        if !self.connection.has_leader.get_untracked() || self.connection.route().is_none() {
            return;
        }
        if let Ok(Response::Status(status)) =
            self.connection.request(&Request::Status(StatusRequest {})).await.result
        {
            let raised = status.alarms();
            if self.raised.get_untracked() != raised {
                self.raised.set(raised);
            }
            self.status.set(status);
        }
    }

    /// The state of the archive in the last status, if the member has one.
    pub(crate) fn archive(self) -> Option<ArchiveStatus> {
        self.status.with(StatusResponse::archive)
    }

    /// The state of the replica in the last status, if the cluster is one.
    pub(crate) fn replica(self) -> Option<ReplicaStatus> {
        self.status.with(StatusResponse::replica)
    }

    /// Schedules a read of the alarms, after an alarm has caused a request to fail.
    pub(crate) fn refresh_soon(self) {
        set_timeout(move || spawn_local(self.refresh()), RAISE_DELAY);
    }
}

/// The action that disarms NOSPACE alarms. Copies share the same state.
#[derive(Clone, Copy)]
pub(crate) struct Disarm {
    alarms: Alarms,
    pub(crate) progress: RwSignal<Progress>,
}

impl Disarm {
    pub(crate) fn new(alarms: Alarms) -> Self {
        Self { alarms, progress: RwSignal::default() }
    }

    /// Disarms every NOSPACE alarm.
    pub(crate) async fn start(self) {
        progress::run(self.progress, "Disarming…", Box::pin(self.run())).await;
    }

    async fn run(self) -> Result<String, String> {
        for AlarmMember { member_id, alarm } in self.alarms.raised.get_untracked() {
            if alarm == AlarmType::NoSpace as i32 {
                let action = AlarmAction::Deactivate.into();
                let request = AlarmRequest { action, member_id, alarm };
                let answer = self.alarms.connection.request(&Request::Alarm(request)).await;
                answer.result.map_err(|error| outcome::of_failed_write("Disarm", &error))?;
            }
        }
        self.alarms.refresh().await;
        Ok("Disarmed. Members that still lack space raise the alarm again.".into())
    }
}
