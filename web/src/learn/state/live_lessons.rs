//! Connects the lessons to the members of this page: it collects their facts, and carries out the
//! orders with which a step is started again.

use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use web_sys::MessagePort;

use crate::browser::{js, page_cache, script, storage, time, visit};
use crate::cluster::rules::card::{Location, State};
use crate::cluster::rules::live;
use crate::cluster::rules::scene::{FaultKind, Scene};
use crate::cluster::state::membership::Membership;
use crate::learn::rules::lesson::{Facts, IN_OTHER_TABS, Stage};
use crate::learn::state::orders::{Order, wait_until};
use crate::learn::view::course::Lessons;
use crate::page::Page;
use crate::page::rules::route::Route;
use crate::page::state::ports::Ports;
use crate::reactive::{effect, follow, memo};

const SCRIPT: &str = "assets/lesson-commands.js";

/// How often the removal of a member is tried. The cluster refuses it until the other members have
/// been connected for five seconds.
const REMOVALS_MAX: u32 = 30;
const REMOVAL_DELAY_MS: u32 = 500;

const IN_OTHER_TAB: &str = "its members run in another tab";

/// Creates the lessons about this page's cluster, which is drawn as `scene`.
pub(crate) fn open(page: Page, scene: RwSignal<Scene>) -> Lessons {
    let facts = Signal::derive(move || facts(page, scene));
    let is_settled = Signal::derive(move || {
        let is_starting = |name: &String| page.members.card(name).state == State::Waiting;
        let runs = |name: &&String| {
            page.members.card(name).state.runs()
                && page.members.is_voter(name)
                && !page.experiments.is_frozen(name)
        };
        let (facts, names) = (facts.read(), page.members.names());
        page.connection.has_leader.get()
            && !names.iter().any(is_starting)
            && page.hosting.pending_locks.get() == 0
            && facts.get("running").parse().unwrap_or(0) >= names.iter().filter(runs).count()
            && facts.get("leader") != "none"
            && facts.get("majority") == "yes"
    });
    let mut lessons = Lessons::new(Stage::Live, facts, is_settled);
    let open = lessons;
    let needed = memo(move || {
        let lesson = open.lesson().filter(|_| visit::is_practice());
        lesson.map(|lesson| lesson.keys()).unwrap_or_default()
    });
    lessons.knows_keys = Signal::derive(move || page.lesson_facts.has_read(&needed.read()));
    let cluster = memo(move || page.cluster_id());
    effect(move || {
        // Restart the watches when the cluster changes, because its revisions start at 1 again.
        follow(cluster);
        page.connection.login.number.track();
        page.lesson_facts.watch_keys(page.connection.of_login(), needed.get());
    });
    let executor = Executor { page, lessons, keys: needed };
    lessons.set_executor(move |order| Box::pin(executor.carry_out(order)));
    // Remove all faults when a lesson is opened, because lessons assume a healthy cluster.
    effect(move || {
        lessons.begun.track();
        if lessons.open.get().is_some() && visit::is_practice() {
            untrack(|| executor.revive());
        }
    });
    // Bring back the members that a task has crashed, when it is closed.
    let is_task = memo(move || executor.is_task());
    Effect::new(move |was_task: Option<bool>| {
        if !is_task.get() && was_task == Some(true) {
            untrack(|| executor.revive());
        }
        is_task.get()
    });
    lessons.show_if_requested();
    lessons
}

fn facts(page: Page, scene: RwSignal<Scene>) -> Facts {
    let (votes, mut scene) = (page.members.votes(), scene.get());
    // The drawing keeps an initial member that was removed.
    scene.members.retain(|one| votes.is_empty() || votes.iter().any(|m| m.0 == one.name));
    let mut facts = live::facts(&scene);
    page.lesson_facts.add_to(&mut facts);
    if !votes.is_empty() {
        let voters = votes.iter().filter(|(_, is_voter)| *is_voter).count();
        facts.set("voters", voters);
        facts.set("learners", votes.len() - voters);
    }
    for (name, _) in &votes {
        let id = page.members.raft_id_of(name).map(|id| format!("{id:x}"));
        facts.set_if(format!("id of {name}"), id);
    }
    page.connection.reroutes.track();
    if let Some(Route::Local(name)) = page.connection.route() {
        facts.set("serving member", name);
    }
    let initial = page.address().initial;
    facts.set(IN_OTHER_TABS, initial.iter().filter(|name| runs_in_other_tab(page, name)).count());
    facts
}

/// Whether a member has lost its data, or a leader says that it was removed.
fn is_lost(page: Page, name: &str) -> bool {
    let (card, votes) = (page.members.card(name), page.members.votes());
    let is_removed = !votes.is_empty() && votes.iter().all(|(other, _)| other != name);
    card.can_replace || is_removed && card.state != State::Waiting
}

fn runs_in_other_tab(page: Page, name: &str) -> bool {
    let card = page.members.card(name);
    card.location == Location::OtherTab && card.state.runs()
}

/// Carries out orders on the members of this page.
#[derive(Clone, Copy)]
struct Executor {
    page: Page,
    lessons: Lessons,
    /// The keys that the open lesson watches.
    keys: Memo<Vec<String>>,
}

impl Executor {
    async fn carry_out(self, order: Order) -> Result<String, String> {
        assert!(visit::is_practice(), "only the practice cluster shows lessons");
        match order {
            Order::Heal => self.heal().await?,
            Order::ResetFiles => drop(script::call(SCRIPT, "resetNode", JsValue::NULL).await?),
            Order::Run(line) => return self.run(line).await,
            Order::ReadKeys => {
                let connection = self.page.connection.of_login();
                self.page.lesson_facts.watch_keys(connection, self.keys.get_untracked());
                wait_until("the keys", || self.lessons.knows_keys.get()).await?;
            }
            Order::Arrange(faults) => {
                for fault in faults.split(',').map(str::trim).filter(|fault| !fault.is_empty()) {
                    self.inject(fault).await?;
                }
            }
        }
        Ok(String::new())
    }

    fn is_task(self) -> bool {
        self.lessons.lesson().is_some_and(|lesson| lesson.is_task)
    }

    fn fact(self, name: &str) -> String {
        self.lessons.facts.read_untracked().get(name).to_owned()
    }

    /// Mends all links, and restarts the members that are stopped and were not removed.
    fn revive(self) {
        let (page, votes) = (self.page, self.page.members.votes());
        page.hosting.lost_in_task.maybe_update(|lost| !std::mem::take(lost).is_empty());
        page.experiments.heal();
        for name in page.members.names() {
            let is_member = votes.is_empty() || votes.iter().any(|(other, _)| *other == name);
            if is_member && page.members.card(&name).can_restart {
                page.restart(&name);
            }
        }
    }

    /// Brings back all initial members, with new data if they were removed, and gives the model of
    /// Kubernetes a new cache. Removes the members that were added.
    async fn heal(self) -> Result<(), String> {
        let page = self.page;
        let is_member = |name: &String| page.members.votes().iter().any(|(other, _)| other == name);
        let runs = |name: &String| page.members.card(name).state.runs() && is_member(name);
        let initial = page.address().initial;
        // A task has to crash and restore the members, which only their own tab can do.
        let is_taken =
            || self.is_task() && initial.iter().any(|name| runs_in_other_tab(page, name));
        // Members that are still stopping can be restarted only a moment later.
        wait_until("a majority of the members", || {
            self.revive();
            let are_back = initial.iter().all(|name| runs(name) || is_lost(page, name));
            is_taken() || self.lessons.is_settled.get() && are_back
        })
        .await?;
        if untrack(is_taken) {
            return Err(IN_OTHER_TAB.into());
        }
        let is_whole = |name: &String| runs(name) && page.members.is_voter(name);
        let membership = Membership::new(page, page.connection.of_login());
        for name in &initial {
            match untrack(|| (is_lost(page, name), page.members.is_voter(name))) {
                (false, true) => {}
                (true, _) => membership.replace(name.clone()).await?,
                (false, false) => membership.promote(name).await?,
            }
            wait_until("a member to vote", || is_whole(name)).await?;
        }
        for name in untrack(|| page.members.names()) {
            if !initial.contains(&name) {
                self.remove(membership, &name).await?;
            }
        }
        let is_drawn = || self.fact("running").parse().unwrap_or(0) >= initial.len();
        wait_until("all members", || {
            self.lessons.is_settled.get() && initial.iter().all(is_whole) && is_drawn()
        })
        .await?;
        if untrack(|| self.lessons.lesson()).is_some_and(|lesson| lesson.needs_kubernetes) {
            wait_until("the model", || self.fact("API server") != "none").await?;
            let lists = self.fact("API server lists");
            script::call(SCRIPT, "restartApiServer", JsValue::NULL).await?;
            let has_listed = || self.fact("API server lists") != lists;
            wait_until("the API server", || match &*self.fact("API server") {
                "ready" => has_listed(),
                state => state == "failed",
            })
            .await?;
        }
        Ok(())
    }

    /// Removes a member from the cluster, ends it, and deletes its data.
    async fn remove(self, membership: Membership, name: &str) -> Result<(), String> {
        let cached = page_cache::signal();
        let (page, mut attempts) = (self.page, 1);
        while let Err(why) = membership.remove_member(name).await {
            if attempts == REMOVALS_MAX {
                return Err(why);
            }
            attempts += 1;
            time::sleep(REMOVAL_DELAY_MS).await;
        }
        page.release_member(name);
        storage::remove_member(&page.address().cluster, name, &cached).await?;
        wait_until("the removal", || !page.members.is_voter(name)).await
    }

    async fn run(self, line: String) -> Result<String, String> {
        let ports = Ports::new(self.page, self.page.connection.of_login().unobserved());
        let serve = Closure::<dyn Fn(MessagePort)>::new(move |port| ports.serve(port));
        let job = js::object(&[("line", line.into()), ("serve", serve.into_js_value())]);
        Ok(script::call(SCRIPT, "run", job).await?.as_string().unwrap_or_default())
    }

    /// Makes one of the faults that `web/lessons/README.md` lists, and waits until it is drawn.
    async fn inject(self, fault: &str) -> Result<(), String> {
        let page = self.page;
        wait_until("a leader", || self.fact("leader") != "none" || self.fact("majority") == "no")
            .await?;
        let leader = self.fact("leader");
        let mut others = untrack(|| page.members.names());
        others.retain(|name| untrack(|| page.members.card(name).state.runs()) && *name != leader);
        // The learner's next command would time out if it went to the member that is cut off.
        let is_route = |name: &String| page.connection.route() == Some(Route::Local(name.clone()));
        if fault == "follower cut off" && others.first().is_some_and(is_route) {
            others.reverse();
        }
        let follower = others.first().cloned().unwrap_or_default();
        let set_link = |to: &String, kind| {
            let (a, b) = (to.min(&follower), to.max(&follower));
            page.experiments.set_fault(a, b, Some(kind));
        };
        let victims = match fault {
            "leader down" => vec![leader],
            "follower down" => vec![follower],
            "no majority" => others.into_iter().skip(1).chain([leader]).collect(),
            "slow link" => {
                set_link(&leader, FaultKind::Slow);
                return wait_until("the link", || self.fact("troubled links") != "0").await;
            }
            "follower cut off" => {
                others.iter().skip(1).chain([&leader]).for_each(|to| set_link(to, FaultKind::Cut));
                return wait_until("the links", || self.fact("members cut off") != "0").await;
            }
            _ => match fault.strip_prefix("down ") {
                Some(names) => {
                    let named = |name: &String| names.split(' ').any(|other| other == name);
                    others.into_iter().chain([leader]).filter(named).collect()
                }
                None => return Err(format!("`{fault}` is not a fault; see lessons/README.md")),
            },
        };
        let running = || self.fact("running").parse::<usize>().unwrap_or(0);
        let left = running().saturating_sub(victims.len());
        victims.iter().for_each(|name| page.crash(name));
        if untrack(|| self.is_task()) {
            page.hosting.lost_in_task.update(|lost| lost.extend(victims.iter().cloned()));
        }
        let is_calm = || self.fact("leader") != "none" || self.fact("majority") == "no";
        wait_until("the crash", || running() <= left && is_calm()).await
    }
}
