//! The view *Health*: asks each member for its status, and offers what can be done to it.
//!
//! A `survey` has the answers of one moment, `plot` draws them over time, and `operations`
//! are the actions of an operator.

mod operations;

use std::collections::{BTreeMap, VecDeque};

use api::auth::AuthRoleListRequest;
use api::cluster::{Member, MemberListRequest, MemberListResponse};
use api::kv::RangeRequest;
use api::maintenance::{AlarmType, StatusRequest, StatusResponse};
use api::session::Response;
use api::{Code, Error, Result};
use futures_util::future::{join, join_all};
use kvorum_web::cluster::rules::name;
use kvorum_web::parts::{now_ms, sleep};
use kvorum_web::shared::rules::text::size;
use leptos::prelude::*;

use self::operations::{AddServer, Operation};
use crate::action::{Actions, Outcome};
use crate::page::{PageHandle, explain, with_timeout};
use crate::rules::plot::{Sample, path};
use crate::rules::survey::{NoAnswer, Row, Survey};

/// The pause between surveys, and how many times as long it is while they are not looked at.
const INTERVAL_MS: u32 = 1000;
const HIDDEN_INTERVALS: u32 = 5;
const ANSWER_MS: u32 = 2000;
const UNKNOWN: &str = "unknown";

#[component]
pub(crate) fn Health(page: PageHandle) -> impl IntoView {
    let (survey, samples) = (RwSignal::new(Survey::default()), RwSignal::new(VecDeque::new()));
    let (summary, actions) = (RwSignal::new("Asking the members…".to_owned()), Actions::new(page));
    // What an operation means is taken from a survey, which has to be newer than the last one.
    let (is_root, is_fresh, ended_ms) =
        (RwSignal::new(false), RwSignal::new(true), StoredValue::new(0.0));
    // The time of each member's last answer, by its id.
    let answered_ms = RwSignal::new(BTreeMap::new());
    Effect::new(move |_| {
        actions.ended.track();
        ended_ms.set_value(now_ms());
        is_fresh.set(false);
    });
    page.spawn(async move {
        let (mut before_ms, mut checked) = (None, None);
        loop {
            let (subject, at_ms) = (page.subject.get_untracked(), now_ms());
            let before = survey.get_untracked();
            let (now, latency_ms) = join(ask_all(page), time_read(page, &before)).await;
            let text = now.as_ref().map_or_else(why_unlisted, Survey::summary);
            let now = now.unwrap_or_else(|error| match error {
                Error::UserEmpty | Error::PermissionDenied => Survey::default(),
                _ => unanswered(&before),
            });
            if let Some(before_ms) = before_ms.replace(at_ms) {
                let sample = Sample::between((&before, before_ms), (&now, at_ms), latency_ms);
                samples.update(|samples| sample.append_to(samples));
            }
            if checked.as_ref() != Some(&subject) && now.leader().is_some() {
                // Listing the roles needs the same permission as the operations.
                let roles =
                    with_timeout(ANSWER_MS, page.call::<Response>(AuthRoleListRequest {})).await;
                is_root.set(roles.is_ok() && !subject.is_guest);
                checked = matches!(roles, Ok(_) | Err(Error::PermissionDenied)).then_some(subject);
            }
            if summary.get_untracked() != text {
                summary.set(text);
            }
            let answering = now.rows.iter().filter(|row| row.answer.is_ok());
            answered_ms.update(|all| all.extend(answering.map(|row| (row.member.id, now_ms()))));
            survey.set(now);
            is_fresh.set(at_ms >= ended_ms.get_value());
            for _ in 0..HIDDEN_INTERVALS {
                sleep(INTERVAL_MS).await;
                if page.is_visible() {
                    break;
                }
            }
        }
    });
    let ids = move || survey.read().rows.iter().map(|row| row.member.id).collect::<Vec<_>>();
    view! {
        <section class="panel health" aria-label="Health">
            <p class="summary" role="status" data-field="majority"
                data-condition=move || survey.read().condition()>{summary}</p>
            <table class="figures-of">
                <thead>
                    <tr>
                        <th>"Member"</th><th>"Role"</th><th>"Lag"</th><th>"Data"</th>
                        <th>"File"</th><th>"Version"</th><th>"Alarms"</th>
                        <th><span class="unseen">"Operations"</span></th>
                    </tr>
                </thead>
                <tbody>
                    <For each=ids key=|id| *id let(id)>
                        <MemberRow id survey answered_ms page actions is_root is_fresh/>
                    </For>
                </tbody>
            </table>
            <Outcome actions/>
            <Show when=move || is_root.get()>
                <AddServer page actions survey/>
            </Show>
            <div class="plots">
                <Plot name="Requests a second" samples value=|sample| sample.requests/>
                <Plot name="Latency of a read, in ms" samples value=|sample| sample.latency_ms/>
                <Plot name="Revisions a second" samples value=|sample| sample.revisions/>
            </div>
            <p class="soft">"The plots begin when this view is first opened."</p>
        </section>
    }
}

/// Lists the members, and asks each.
async fn ask_all(page: PageHandle) -> Result<Survey> {
    let list = page.call::<MemberListResponse>(MemberListRequest { linearizable: false });
    let mut members = with_timeout(ANSWER_MS, list).await?.members;
    members.sort_by(|a, b| a.name.cmp(&b.name));
    let ask = async |member: Member| {
        let answer = with_timeout(ANSWER_MS, page.ask(member.id, StatusRequest {})).await;
        let answer = answer.map_err(|error| match error {
            _ if member.name.is_empty() => {
                NoAnswer::Failed("It was added, and has not started yet.".into())
            }
            Error::Timeout => NoAnswer::Silent,
            error => NoAnswer::Failed(explain(&error)),
        });
        let answer = answer.and_then(|asked| {
            let status = StatusResponse::try_from(asked.inner());
            Ok((status.map_err(|_| NoAnswer::Failed(UNKNOWN.into()))?, asked))
        });
        Row { member, answer }
    };
    Ok(Survey { rows: join_all(members.into_iter().map(ask)).await })
}

fn why_unlisted(error: &Error) -> String {
    match error.code() {
        Code::Unavailable => {
            "This page gets no answer from its own member. That is down or paused, \
                              or it has users and no majority, without which nobody can log in."
                .into()
        }
        _ => explain(error),
    }
}

fn unanswered(known: &Survey) -> Survey {
    let row = |row: &Row| Row {
        member: row.member.clone(),
        answer: Err(NoAnswer::Failed(String::new())),
    };
    Survey { rows: known.rows.iter().map(row).collect() }
}

/// The time that a linearizable read on the leader takes, as seen from this page.
async fn time_read(page: PageHandle, known: &Survey) -> Option<f64> {
    let (leader, started) = (known.leader()?.leader, now_ms());
    let read = RangeRequest { key: "health".into(), count_only: true, ..<_>::default() };
    with_timeout(ANSWER_MS, page.ask(leader, read)).await.ok().map(|_| now_ms() - started)
}

#[component]
fn MemberRow(
    id: u64,
    survey: RwSignal<Survey>,
    answered_ms: RwSignal<BTreeMap<u64, f64>>,
    page: PageHandle,
    actions: Actions,
    is_root: RwSignal<bool>,
    is_fresh: RwSignal<bool>,
) -> impl IntoView {
    let row = move || survey.read().rows.iter().find(|row| row.member.id == id).cloned();
    let cell = move |text: fn(&Survey, &Row) -> Option<String>| {
        move || row().and_then(|row| text(&survey.read(), &row)).unwrap_or(UNKNOWN.into())
    };
    let name = cell(|_, row| Some(row.name()));
    let role = cell(|survey, row| Some(survey.role(row).label().into()));
    let label = cell(|survey, row| {
        let all: Vec<String> = survey.rows.iter().map(Row::name).collect();
        Some(if row.member.is_guest { name::label(&row.name(), &all) } else { row.name() })
    });
    let urls = move || row().map(|row| row.member.client_urls.join(" "));
    let version = cell(|_, row| Some(row.status()?.version.clone()));
    let has_left = move || role() == "left";
    let why = move || row().filter(|_| !has_left())?.problem();
    let silence = move || {
        row().filter(|row| row.answer.is_err())?;
        Some(match answered_ms.read().get(&id) {
            Some(at_ms) => format!("Last answer {:.0} s ago.", (now_ms() - at_ms) / 1000.0),
            None => "No answer since this view was opened.".into(),
        })
    };
    let key = move || {
        let text = "No key yet: others can pose as it until it has one, or is removed.";
        row()?.member.lacks_key.then(|| view! { <small class="error keyless">{text}</small> })
    };
    let lag = cell(|survey, row| Some(format!("{} entries", survey.lag(row)?)));
    let data = cell(|_, row| {
        let (status, asked) = row.answer.as_ref().ok()?;
        Some(match status.db_size_quota {
            0 => format!("{}, no quota", size(asked.store_bytes)),
            quota => format!("{} of {}", size(asked.store_bytes), size(quota as u64)),
        })
    });
    let meter = move || {
        let (status, asked) = row()?.answer.ok().filter(|(status, _)| status.db_size_quota > 0)?;
        let share = asked.store_bytes as f64 / status.db_size_quota as f64;
        Some(view! { <meter aria-hidden="true" high="0.8" low="0.8" optimum="0" value=share/> })
    };
    let file = cell(|_, row| Some(size(row.status()?.db_size as u64)));
    let alarms = cell(|survey, row| {
        let names: Vec<_> = survey.alarms(row)?.into_iter().map(AlarmType::name).collect();
        Some(if names.is_empty() { "none".into() } else { names.join(", ") })
    });
    let possible = move || {
        let row = row().filter(|_| is_root.get());
        row.map_or_else(Vec::new, |row| Operation::possible(&survey.read(), &row))
    };
    let ask = move |operation: Operation| {
        untrack(|| {
            row().filter(|_| is_fresh.get()).map(|row| operation.ask(page, actions, survey, row))
        });
    };
    view! {
        <tr data-health=name data-role=role>
            <th scope="row">
                {label}
                <small class="mono" data-field="id">{format!("{id:x}")}</small>
                <small class="mono" data-field="urls">{urls}</small>
            </th>
            <td>
                <span class="role">{role}</span> {key} <small class="error">{why}</small>
                <small data-field="silence">{silence}</small>
            </td>
            <td data-label="Lag">{lag}</td>
            <td data-label="Data">{data} {meter}</td>
            <td data-label="File">{file}</td>
            <td data-label="Version">{version}</td>
            <td data-label="Alarms" data-alarms=alarms>{alarms}</td>
            <td class="operations">
                <For each=possible key=|operation| operation.label() let(operation)>
                    <button type="button" on:click=move |_| ask(operation)
                        aria-disabled=move || (!is_fresh.get()).to_string()>
                        {operation.label()} <span class="unseen">" " {name}</span>
                    </button>
                </For>
            </td>
        </tr>
    }
}

fn rounded(value: f64) -> String {
    if value < 10.0 { format!("{value:.1}") } else { format!("{value:.0}") }
}

#[component]
fn Plot(
    name: &'static str,
    samples: RwSignal<VecDeque<Sample>>,
    value: fn(&Sample) -> Option<f64>,
) -> impl IntoView {
    let drawn = Memo::new(move |_| path(&samples.read(), value));
    let last = move || samples.read().back().and_then(value).map_or("unknown".into(), rounded);
    view! {
        <figure class="plot">
            <figcaption>
                {name} <strong>{last}</strong>
            </figcaption>
            <div class="axis values"><span>{move || drawn.read().1}</span> <span>"0"</span></div>
            <svg viewBox="0 0 300 60" preserveAspectRatio="none" aria-hidden="true">
                <path class="grid" d="M0 2H300M0 30H300M0 58H300"/>
                <path d=move || drawn.get().0/>
            </svg>
            <div class="axis times"><span>"5 min ago"</span> <span>"now"</span></div>
        </figure>
    }
}
