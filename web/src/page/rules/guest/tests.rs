//! A browser lives through random events of a class. Each sentence must be true, and a user who
//! has a valid link and takes the next actions must become a member.

use std::collections::BTreeSet;

use api::identity::ClusterId;
use api::report::Download;

use super::*;
use crate::page::rules::lifecycle::MemberEvent;
use crate::page::rules::plan::Directory;

const SEEDS: u64 = 500;
const EVENTS: usize = 60;
/// More steps than the longest way into a cluster has.
const STEPS_MAX: usize = 20;
const STATES: usize = 12;

/// A cluster behind a hub, and a browser with one tab.
#[derive(Default)]
struct World {
    cluster: u64,
    members: BTreeSet<String>,
    /// The number of the only link that admits guests.
    valid_link: u64,
    is_leaderless: bool,
    is_offline: bool,
    directories: Directories,
    last: Option<String>,
    names_given: u32,
    has_other_tab: bool,
    tab: Tab,
}

#[derive(Default)]
struct Tab {
    link: Option<u64>,
    member: String,
    /// Whether the member is the stored one, and was not in the URL.
    is_stored: bool,
    lifecycle: Option<Lifecycle>,
    report: Option<MemberReport>,
}

impl World {
    fn binding(&self) -> Binding {
        Binding::Bound(ClusterId(self.cluster))
    }

    fn state(&self) -> GuestState {
        GuestState::of(&Inputs {
            may_host: true,
            lifecycle: self.tab.lifecycle.clone(),
            report: self.tab.report.clone(),
            is_locked: self.has_other_tab,
            is_offline: self.is_offline,
            is_leaderless: self.is_leaderless,
            is_superseded: is_superseded(&self.tab.member, self.binding(), &self.directories),
            ..Inputs::default()
        })
    }

    fn load(&mut self, link: Option<u64>, member: Option<String>, is_stored: bool) {
        self.names_given += 1;
        let member = member.unwrap_or_else(|| format!("ada-{:04x}", self.names_given));
        self.tab = Tab { link, member, is_stored, ..Tab::default() };
        self.has_other_tab = false;
    }

    fn follow(&mut self, link: u64) {
        let stored = stored_member(self.last.clone(), &[], &self.directories);
        self.load(Some(link), stored.clone(), stored.is_some());
    }

    fn apply(&mut self, event: MemberEvent) {
        if let Some(lifecycle) = &mut self.tab.lifecycle {
            lifecycle.apply(0, event);
        }
    }

    fn was_admitted(&self) -> bool {
        self.directories.get(&self.tab.member).is_some_and(|it| !it.clusters.is_empty())
    }

    /// What happens without the user: the page acts, and the member talks to its cluster.
    fn step(&mut self) {
        match self.state() {
            GuestState::Unclaimed => {
                self.tab.lifecycle = Some(Lifecycle::default());
                self.apply(MemberEvent::Started);
            }
            GuestState::OtherCluster if self.tab.is_stored => {
                let member = member_of_owner(self.binding(), &[], &self.directories);
                self.load(self.tab.link, member, false);
            }
            GuestState::InvitationEnded => self.last = None,
            state if state.has_ended() => {}
            _ if self.tab.lifecycle.as_ref().is_some_and(Lifecycle::runs) => self.run_member(),
            _ => {}
        }
    }

    fn run_member(&mut self) {
        let member = self.tab.member.clone();
        self.last = Some(member.clone());
        let (mut role, mut download) = (Role::Follower, None);
        if self.was_admitted() {
            if !self.is_offline && !self.members.contains(&member) {
                let why = Reason { kind: Some(ErrorKind::MemberRemoved), text: "gone".into() };
                return self.apply(MemberEvent::Halted(why));
            }
        } else if self.is_offline || self.is_leaderless || self.tab.link.is_none() {
            self.directories.insert(member, Directory::default());
            role = Role::Waiting { awaited: Vec::new() };
        } else if self.tab.link != Some(self.valid_link) {
            let why = Reason { kind: Some(ErrorKind::InvitationExpired), text: "late".into() };
            role = Role::Refused(why);
        } else {
            self.members.insert(member.clone());
            self.directories.insert(member, Directory { clusters: vec![ClusterId(self.cluster)] });
            download = Some(Download::default());
        }
        self.tab.report = Some(MemberReport { role, download, ..MemberReport::default() });
        self.apply(MemberEvent::Reported);
    }

    fn take_next_action(&mut self) {
        match self.state().next_action(self.tab.link.is_some()) {
            NextAction::Wait | NextAction::Claim => {}
            NextAction::MoveHere => self.has_other_tab = false,
            NextAction::Restart => self.apply(MemberEvent::Started),
            NextAction::JoinAgain => self.load(self.tab.link, None, false),
            NextAction::NewLink => self.follow(self.valid_link),
        }
    }

    fn happen(&mut self, event: u64) {
        match event {
            0 => {
                (self.cluster, self.valid_link) = (self.cluster + 1, self.valid_link + 1);
                self.members.clear();
            }
            1 => self.members.clear(),
            2 => self.valid_link += 1,
            3 => self.is_leaderless ^= true,
            4 => self.is_offline ^= true,
            5 => self.follow(self.valid_link),
            6 => self.load(self.tab.link, Some(self.tab.member.clone()), false),
            7 if self.was_admitted() => self.load(None, Some(self.tab.member.clone()), false),
            8 => (self.has_other_tab, self.tab.lifecycle) = (!self.has_other_tab, None),
            9 => self.apply(MemberEvent::Left),
            10 => self.apply(MemberEvent::Failed { reason: "damaged".into(), retry: false }),
            11 | 12 => self.take_next_action(),
            _ => self.step(),
        }
    }

    /// Whether what the state's sentence says is so. A member may learn late what has happened.
    fn is_true(&self, state: &GuestState) -> bool {
        let phase = self.tab.lifecycle.as_ref().map(|lifecycle| &lifecycle.phase);
        let clusters = self.directories.get(&self.tab.member).map(|it| &it.clusters[..]);
        let is_of_cluster = clusters == Some(&[ClusterId(self.cluster)]);
        match state {
            GuestState::CannotRun => false,
            GuestState::Unclaimed => phase.is_none() && !self.has_other_tab,
            GuestState::OtherTab => phase.is_none() && self.has_other_tab,
            GuestState::Joining => matches!(phase, Some(Phase::Starting | Phase::Running)),
            GuestState::AwaitsLeader => self.is_leaderless && !self.was_admitted(),
            GuestState::CatchingUp | GuestState::Member => {
                is_of_cluster && phase == Some(&Phase::Running) && !self.is_offline
            }
            GuestState::Offline => self.is_offline,
            GuestState::Stopped => phase == Some(&Phase::Stopped),
            GuestState::Removed => is_of_cluster && !self.members.contains(&self.tab.member),
            GuestState::OtherCluster => self.was_admitted() && !is_of_cluster,
            GuestState::InvitationEnded => self.tab.link != Some(self.valid_link),
            GuestState::Refused(why) => phase == Some(&Phase::Failed(why.clone())),
        }
    }
}

#[test]
fn each_state_has_a_true_sentence_and_a_way_into_the_cluster() {
    let mut seen = BTreeSet::new();
    for seed in 0..SEEDS {
        let (mut world, mut random) = (World::default(), seed);
        world.follow(0);
        for _ in 0..EVENTS {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            world.happen((random >> 33) % 26);
            let state = world.state();
            assert!(world.is_true(&state), "seed {seed}: {}", state.sentence(true));
            seen.insert(format!("{state:?}"));
        }
        (world.is_leaderless, world.is_offline) = (false, false);
        for _ in 0..STEPS_MAX {
            world.step();
            world.take_next_action();
        }
        assert_eq!(world.state(), GuestState::Member, "seed {seed}");
        assert!(world.members.contains(&world.tab.member), "seed {seed}");
    }
    assert_eq!(seen.len(), STATES, "{seen:?}");
}

#[test]
fn a_removed_guest_rejoins_only_by_the_button() {
    let mut world = World::default();
    let settle = |world: &mut World| {
        (0..STEPS_MAX).for_each(|_| world.step());
        world.state()
    };
    world.follow(0);
    assert_eq!(settle(&mut world), GuestState::Member);
    world.members.clear();
    world.follow(0);
    assert_eq!(settle(&mut world), GuestState::Removed);
    world.take_next_action();
    assert_eq!((settle(&mut world), world.directories.len()), (GuestState::Member, 2));
}

#[test]
fn a_guest_in_memory_stays_removed_after_a_reload() {
    let inputs = Inputs { may_host: true, was_removed: true, ..Inputs::default() };
    assert_eq!(GuestState::of(&inputs), GuestState::Removed);
    assert!(GuestState::Removed.sentence(false).ends_with("Ask for a new link."));
    assert_eq!(GuestState::of(&Inputs::default()), GuestState::CannotRun);
}
