//! What an operator does to the members: each operation says first what it means for the majority.

use api::cluster::{
    Invitation, MemberAddRequest, MemberAddResponse, MemberPromoteRequest, MemberRemoveRequest,
    MemberRemoveResponse, RELAY_URL_SUFFIX,
};
use api::maintenance::{
    AlarmAction, AlarmRequest, AlarmType, DefragmentRequest, MoveLeaderRequest,
};
use api::session::Response;
use api::{Error, Result};
use kvorum_web::parts::sleep;
use leptos::prelude::*;

use crate::action::Actions;
use crate::page::PageHandle;
use crate::rules::survey::{Role, Row, Survey};
use crate::rules::texts::start_hint;

/// The attempts at a change, and their interval. etcd wants members to be connected for 5 seconds.
const ATTEMPTS: u32 = 14;
const RETRY_MS: u32 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Promote,
    MakeLeader,
    Disarm,
    Defragment,
    Remove,
}

use Operation::{Defragment, Disarm, MakeLeader, Promote, Remove};

impl Operation {
    /// The operations that can succeed on a member now.
    pub(super) fn possible(survey: &Survey, row: &Row) -> Vec<Self> {
        let (has_leader, role) = (survey.leader().is_some(), survey.role(row));
        let is_possible = |operation: &Self| match operation {
            Promote => has_leader && matches!(role, Role::Learner | Role::Guest),
            MakeLeader => has_leader && role == Role::Follower,
            Disarm => has_leader && survey.alarms(row).is_some_and(|alarms| !alarms.is_empty()),
            Defragment => row.answer.is_ok(),
            Remove => has_leader && !survey.is_only_voter(row),
        };
        [Promote, MakeLeader, Disarm, Defragment, Remove].into_iter().filter(is_possible).collect()
    }

    pub(super) fn label(self) -> &'static str {
        ["Promote", "Make leader", "Disarm", "Defragment", "Remove"][self as usize]
    }

    fn consequences(self, survey: &Survey, row: &Row) -> String {
        let name = row.name();
        let has_other_alarm = |other: &Row| {
            let has_alarm = survey.alarms(other).is_some_and(|alarms| !alarms.is_empty());
            has_alarm && other.member.id != row.member.id
        };
        match self {
            Promote if row.member.is_guest && survey.voters().0 % 2 == 1 => format!(
                "{name} is a guest, and votes only if that makes the number of voters odd. It is \
                 odd already, so the majority stays as it is."
            ),
            Promote => format!("{name} gets a vote. {}", survey.with_another_voter()),
            MakeLeader => format!(
                "The leader hands over to {name}. Writes wait for a moment; the majority stays as \
                 it is."
            ),
            Disarm if survey.alarms(row).is_some_and(|all| all.contains(&AlarmType::Corrupt)) => {
                format!(
                    "The data of {name} has differed from the others'. Disarming repairs nothing: \
                     replace the member first. The majority stays as it is."
                )
            }
            Disarm if survey.rows.iter().any(has_other_alarm) => format!(
                "The alarms of {name} end, but those of other members still hold. The majority \
                 stays as it is."
            ),
            Disarm => format!(
                "Writes are accepted again, unless {name} still lacks space: delete keys and \
                 compact first. The majority stays as it is."
            ),
            Defragment => format!(
                "{name} copies its data into a new file, and needs the disk space for that. It \
                 keeps serving and voting, so the majority stays as it is."
            ),
            Remove => {
                format!("{name} leaves for good, and cannot return. {}", survey.after_removal(row))
            }
        }
    }

    pub(super) fn ask(
        self,
        page: PageHandle,
        actions: Actions,
        survey: RwSignal<Survey>,
        row: Row,
    ) {
        let label = format!("{} {}", self.label(), row.name());
        let id = row.member.id;
        let consequences = move || {
            let survey = survey.read();
            let row = survey.rows.iter().find(|row| row.member.id == id)?;
            Self::possible(&survey, row).contains(&self).then(|| self.consequences(&survey, row))
        };
        actions.ask(consequences, label, move || {
            let (survey, row) = (survey.get_untracked(), row.clone());
            with_retries(move || self.run(page, survey.clone(), row.clone()))
        });
    }

    async fn run(self, page: PageHandle, survey: Survey, row: Row) -> Result<String> {
        let (id, name) = (row.member.id, row.name());
        let done = match self {
            Promote => {
                page.call::<Response>(MemberPromoteRequest { id }).await.map(|_| "is promoted")
            }
            Remove => {
                let removed = page.call::<MemberRemoveResponse>(MemberRemoveRequest { id }).await?;
                match Invitation::warning(removed.invitations.iter().map(|open| open.id)) {
                    Some(warning) => return Ok(format!("{name} is removed. {warning}")),
                    None => Ok("is removed"),
                }
            }
            Defragment => page.ask(id, DefragmentRequest {}).await.map(|_| "is defragmented"),
            MakeLeader => {
                let leader = survey.leader().map_or(0, |status| status.leader);
                page.ask(leader, MoveLeaderRequest { target_id: id }).await.map(|_| "leads now")
            }
            Disarm => {
                for alarm in survey.alarms(&row).unwrap_or_default() {
                    let (action, alarm) = (AlarmAction::Deactivate.into(), alarm.into());
                    page.call::<Response>(AlarmRequest { action, member_id: id, alarm }).await?;
                }
                Ok("has its alarms disarmed")
            }
        };
        Ok(format!("{name} {}.", done?))
    }
}

/// Repeats a change of members while the cluster refuses it for a reason that passes in seconds.
async fn with_retries<F: Future<Output = Result<String>>>(
    change: impl Fn() -> F,
) -> Result<String> {
    for _ in 1..ATTEMPTS {
        match change().await {
            Err(Error::Unhealthy | Error::LearnerNotReady) => sleep(RETRY_MS).await,
            result => return result,
        }
    }
    change().await
}

/// Whether a server can join: some member must have a peer URL, and all voters must answer.
pub(super) fn takes_servers(survey: &Survey) -> bool {
    let mut urls = survey.rows.iter().flat_map(|row| &row.member.peer_urls);
    let (all, up) = survey.voters();
    survey.leader().is_some() && up == all && urls.any(|url| !url.ends_with(RELAY_URL_SUFFIX))
}

#[component]
pub(super) fn AddServer(
    page: PageHandle,
    actions: Actions,
    survey: RwSignal<Survey>,
) -> impl IntoView {
    let (name, url) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let [name, url] = [name, url].map(|field| field.get_untracked().trim().to_owned());
        let text = format!(
            "{name} joins as a learner, without a vote, so the majority stays as it is. Promote it \
             once it has caught up."
        );
        let consequences = move || Some(text.clone());
        actions.ask(consequences, format!("Add {name}"), move || {
            let (name, url) = (name.clone(), url.clone());
            with_retries(move || add(page, name.clone(), url.clone()))
        });
    };
    let is_possible = Memo::new(move |_| takes_servers(&survey.read()));
    view! {
        <form class="inline-form" hidden=move || !is_possible.get() on:submit=submit>
            <label class="inline">
                "New server "
                <input type="text" required size="8" placeholder="name" autocapitalize="off"
                    bind:value=name/>
            </label>
            <label class="inline">
                "Peer URL "
                <input type="text" required size="26" placeholder="http://10.0.0.4:2380"
                    autocapitalize="off" bind:value=url/>
            </label>
            <button type="submit">"Add"</button>
        </form>
    }
}

async fn add(page: PageHandle, name: String, url: String) -> Result<String> {
    let peer_urls = vec![url.clone()];
    let request = MemberAddRequest { peer_urls, is_learner: true, ..<_>::default() };
    let added: MemberAddResponse = page.call(request).await?;
    Ok(start_hint(&name, &url, &added.members))
}
