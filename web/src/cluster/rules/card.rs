//! Derives a member's card: the box on the page with the member's state and buttons.

use api::identity::ClusterId;
use api::report::{Download, MemberReport, Role};

use crate::page::rules::lifecycle::{Lifecycle, Phase, Storage};
use crate::page::rules::plan::Binding;
use crate::shared::rules::text;

/// The inputs from which a member's card is derived.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Facts {
    /// The member's state in this page, if this page holds its lock.
    pub lifecycle: Option<Lifecycle>,
    /// Whether another page of this browser holds its lock.
    pub is_locked_elsewhere: bool,
    /// Whether the member is connected to the hub.
    pub is_connected: bool,
    /// The member's role according to a peer that is connected to it, possibly by another relay.
    pub linked_as: Option<State>,
    /// The newest status report since the member last started.
    pub report: Option<MemberReport>,
    /// The cluster id, if any, to which the hub has bound this cluster's name.
    pub binding: Binding,
    /// Whether the member's data is or was in this browser.
    pub belongs_here: bool,
    /// Whether this browser denies the page access to files.
    pub is_storage_denied: bool,
    /// Whether this page may run members at all.
    pub may_host: bool,
    /// Whether the page has lost its hub, and so cannot tell which members run elsewhere.
    pub is_hub_lost: bool,
    /// Whether the member is this page's own guest.
    pub is_own_guest: bool,
}

/// The state of a member, as its card shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The member leads.
    Leader,
    /// The member follows a leader.
    Follower,
    /// The member asks for votes.
    Candidate,
    /// The member does not run.
    Stopped,
    /// The member is starting or stopping, or waits for the hub or its peers.
    Waiting,
    /// The member's peers or the hub refuse it.
    Refused,
    /// The member's data is lost.
    Lost,
    /// The member's data is not in this browser.
    Away,
    /// The member is a guest that does not run, which is no fault.
    Left,
}

/// Where a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// In this page.
    Here,
    /// In another tab of this browser.
    OtherTab,
    /// In another browser or process.
    OtherBrowser,
    /// In the server that this page comes from.
    Server,
    /// In another server.
    OtherServer,
    /// In a server, but the page does not know which one.
    SomeServer,
    /// The member does not run.
    Nowhere,
    /// Outside of this browser, if it runs. The page has no connection by which to tell.
    Unknown,
}

impl Location {
    /// The location, for the user.
    pub fn text(self) -> &'static str {
        match self {
            Self::Here => "in this tab",
            Self::OtherTab => "in another tab",
            Self::OtherBrowser => "elsewhere",
            Self::Server => "on this server",
            Self::OtherServer => "on another server",
            Self::SomeServer => "on a server",
            Self::Nowhere => "runs nowhere",
            Self::Unknown => "out of reach",
        }
    }
}

/// The contents of a member's card.
#[derive(Clone, Debug, PartialEq)]
pub struct Card {
    /// The member's state.
    pub state: State,
    /// The state, as text.
    pub text: String,
    /// More details: a reason, or what can be done.
    pub note: Option<String>,
    /// Where the member runs.
    pub location: Location,
    /// Whether the button `Stop` is shown.
    pub can_stop: bool,
    /// Whether the button `Restart` is shown.
    pub can_restart: bool,
    /// Whether the button `Run here` is shown.
    pub can_run_here: bool,
    /// Whether the member can move to a tab of its own.
    pub can_move_to_own_tab: bool,
    /// Whether to offer starting a new cluster, because this member cannot recover.
    pub offers_new_cluster: bool,
    /// Whether an empty member can replace this one, because its data is lost.
    pub can_replace: bool,
    /// Whether the member can be removed from the cluster, because it does not run.
    pub can_remove: bool,
}

impl Card {
    /// A card without buttons.
    pub(crate) fn read_only((state, text, note): StateText, location: Location) -> Self {
        Self {
            state,
            text,
            note,
            location,
            can_stop: false,
            can_restart: false,
            can_run_here: false,
            can_move_to_own_tab: false,
            offers_new_cluster: false,
            can_replace: false,
            can_remove: false,
        }
    }
}

impl State {
    /// The value of `data-role`.
    pub fn role(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Stopped
            | Self::Waiting
            | Self::Refused
            | Self::Lost
            | Self::Away
            | Self::Left => "stopped",
        }
    }

    /// The value of `data-reason`.
    pub fn reason(self) -> Option<&'static str> {
        match self {
            Self::Leader | Self::Follower | Self::Candidate | Self::Stopped => None,
            Self::Waiting => Some("waiting"),
            Self::Refused => Some("refused"),
            Self::Lost => Some("lost"),
            Self::Away => Some("away"),
            Self::Left => Some("left"),
        }
    }

    /// Whether the member takes part in the cluster.
    pub fn runs(self) -> bool {
        matches!(self, Self::Leader | Self::Follower | Self::Candidate)
    }
}

/// A state, its text, and a note.
pub(crate) type StateText = (State, String, Option<String>);

pub(crate) fn state_text(state: State, text: &str, note: Option<String>) -> StateText {
    (state, text.into(), note)
}

/// Creates the card of a member.
pub fn card(facts: &Facts) -> Card {
    let (state, text, note) = match &facts.lifecycle {
        Some(lifecycle) if facts.is_own_guest => own_guest_state(lifecycle, facts.report.as_ref()),
        Some(lifecycle) => hosted_state(lifecycle, facts.report.as_ref()),
        None => unhosted_state(facts),
    };
    let location = location(facts);
    let nowhere = location == Location::Nowhere;
    let startable = facts.may_host && !matches!(state, State::Away | State::Lost);
    Card {
        can_stop: facts.lifecycle.as_ref().is_some_and(Lifecycle::can_stop),
        can_restart: facts.lifecycle.as_ref().is_some_and(Lifecycle::can_restart),
        can_run_here: nowhere && startable,
        // A member in memory cannot move, because the other tab would start an empty one.
        can_move_to_own_tab: startable
            && location != Location::OtherBrowser
            && !facts.lifecycle.as_ref().is_some_and(Lifecycle::in_memory),
        offers_new_cluster: matches!(state, State::Refused | State::Lost)
            || facts.lifecycle.as_ref().is_some_and(Lifecycle::is_broken),
        can_replace: facts.lifecycle.is_some() && matches!(state, State::Refused | State::Lost),
        can_remove: nowhere && matches!(facts.binding, Binding::Bound(_)),
        state,
        text,
        note,
        location,
    }
}

/// Adapts the card of a member without a vote, which is a guest or a learner.
pub fn without_vote(card: Card, is_guest: bool) -> Card {
    let is_elsewhere = !matches!(card.location, Location::Here | Location::OtherTab);
    match card.state {
        State::Follower => Card { text: if is_guest { "guest" } else { "learner" }.into(), ..card },
        State::Stopped | State::Away | State::Lost if is_guest && is_elsewhere => {
            Card { state: State::Left, text: "left".into(), note: None, ..card }
        }
        _ => card,
    }
}

/// The state of this page's guest, without the notes that are meant for operators.
fn own_guest_state(lifecycle: &Lifecycle, report: Option<&MemberReport>) -> StateText {
    match (&lifecycle.phase, report.map(|report| &report.role)) {
        (Phase::Halted(why), _) if why.is_removal() => state_text(State::Stopped, "removed", None),
        (Phase::Running, Some(Role::Waiting { .. })) => state_text(State::Waiting, "joining", None),
        _ => hosted_state(lifecycle, report),
    }
}

/// The state of a member whose lock this page holds.
fn hosted_state(lifecycle: &Lifecycle, report: Option<&MemberReport>) -> StateText {
    match &lifecycle.phase {
        Phase::WaitingForHub => {
            state_text(State::Waiting, "waiting", Some("Waiting for the hub.".into()))
        }
        Phase::Starting => state_text(State::Waiting, "starting", None),
        Phase::Running => match report {
            Some(report) => reported(report),
            None => state_text(State::Waiting, "starting", None),
        },
        Phase::Leaving => state_text(State::Waiting, "stopping", None),
        Phase::Stopped => state_text(State::Stopped, "stopped", None),
        Phase::Killed => {
            let note = "Its Worker was killed. Its synced data is in this browser’s files.";
            state_text(State::Stopped, "crashed", Some(note.into()))
        }
        Phase::Paused => {
            let note = "Paused: its data is in this page's memory.";
            state_text(State::Stopped, "stopped", Some(note.into()))
        }
        Phase::Crashed { reason } => {
            let note = format!("{} It restarts shortly.", as_sentence(reason));
            state_text(State::Waiting, "crashed", Some(note))
        }
        Phase::Halted(reason) => {
            state_text(State::Stopped, "halted", Some(as_sentence(&reason.text)))
        }
        Phase::Failed(reason) => {
            state_text(State::Stopped, "cannot start", Some(as_sentence(reason)))
        }
        Phase::Lost => state_text(State::Lost, "lost", Some(LOST.into())),
    }
}

const LOST: &str = "Its data is lost: it was in memory, as this browser cannot store files.";

/// The state of a member according to its report.
pub(crate) fn reported(report: &MemberReport) -> StateText {
    let download = report.download.map(|Download { received, total }| {
        format!("Catching up: {} of {}.", text::size(received), text::size(total))
    });
    match &report.role {
        Role::Leader => state_text(State::Leader, "leader", None),
        Role::Follower => state_text(State::Follower, "follower", download),
        Role::Candidate => state_text(State::Candidate, "candidate", download),
        Role::Waiting { awaited } if awaited.is_empty() => {
            state_text(State::Waiting, "waiting", Some("The cluster is forming.".into()))
        }
        Role::Waiting { awaited } => {
            let note = format!("Waiting for {}.", text::members(awaited));
            state_text(State::Waiting, "waiting", Some(note))
        }
        Role::Refused(reason) => {
            state_text(State::Refused, "refused", Some(as_sentence(&reason.text)))
        }
        Role::Halted(reason) => {
            state_text(State::Stopped, "halted", Some(as_sentence(&reason.text)))
        }
    }
}

/// The state of a member that does not run in this page.
fn unhosted_state(facts: &Facts) -> StateText {
    if facts.is_connected {
        return match &facts.report {
            Some(report) => reported(report),
            None => state_text(State::Waiting, "connected", None),
        };
    }
    if let Some(state) = facts.linked_as {
        return state_text(state, state.role(), None);
    }
    if facts.is_locked_elsewhere {
        return if facts.binding == Binding::Unknown {
            state_text(
                State::Stopped,
                "unknown",
                Some("This page is not connected to the hub.".into()),
            )
        } else {
            state_text(State::Stopped, "stopped", None)
        };
    }
    match facts.binding {
        _ if is_out_of_reach(facts) => state_text(State::Away, "unknown", None),
        Binding::Bound(_) if !facts.belongs_here => without_local_data(facts.is_storage_denied),
        _ => state_text(State::Stopped, "not running", None),
    }
}

fn is_out_of_reach(facts: &Facts) -> bool {
    facts.is_hub_lost && matches!(facts.binding, Binding::Bound(_)) && !facts.belongs_here
}

fn without_local_data(is_storage_denied: bool) -> StateText {
    if is_storage_denied {
        return state_text(State::Lost, "lost", Some(LOST.into()));
    }
    state_text(State::Away, "not here", Some("Its data is not in this browser.".into()))
}

fn location(facts: &Facts) -> Location {
    if facts.lifecycle.is_some() {
        Location::Here
    } else if facts.is_locked_elsewhere {
        Location::OtherTab
    } else if facts.is_connected || facts.linked_as.is_some() {
        Location::OtherBrowser
    } else if is_out_of_reach(facts) {
        Location::Unknown
    } else {
        Location::Nowhere
    }
}

pub(crate) fn as_sentence(reason: &str) -> String {
    let text = text::sentence(reason);
    if text.ends_with(['.', '!', '?']) { text } else { text + "." }
}

/// A short text for where a member keeps its data.
pub fn storage_label(lifecycle: Option<&Lifecycle>) -> Option<&'static str> {
    match lifecycle?.storage.as_ref()? {
        Storage::Files => Some("on disk"),
        Storage::Memory(_) => Some("in memory only"),
    }
}

/// The id of the cluster, from the hub or from a member's report.
pub fn cluster_id<'a>(
    binding: Binding,
    mut reports: impl Iterator<Item = &'a MemberReport>,
) -> Option<ClusterId> {
    match binding {
        Binding::Bound(cluster) => Some(cluster),
        _ => reports.find_map(|report| report.cluster),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_guest_that_does_not_run_has_left_and_a_learner_is_missing() {
        let text = |state, is_guest| {
            let card = Card::read_only(state_text(state, "before", None), Location::Nowhere);
            without_vote(card, is_guest).text
        };
        assert_eq!(
            [text(State::Follower, true), text(State::Follower, false)],
            ["guest", "learner"]
        );
        assert_eq!([text(State::Away, true), text(State::Away, false)], ["left", "before"]);
    }

    const OURS: ClusterId = ClusterId(7);

    fn report(role: Role) -> Option<MemberReport> {
        let (name, cluster) = ("1".into(), Some(OURS));
        Some(MemberReport { name, cluster, role, ..MemberReport::default() })
    }

    fn facts() -> Facts {
        let binding = Binding::Bound(OURS);
        Facts { binding, belongs_here: true, may_host: true, ..Facts::default() }
    }

    fn hosting(phase: Phase) -> Facts {
        Facts { lifecycle: Some(Lifecycle { phase, ..Lifecycle::default() }), ..facts() }
    }

    fn attributes(card: &Card) -> (&'static str, Option<&'static str>) {
        (card.state.role(), card.state.reason())
    }

    #[test]
    fn a_running_member_shows_its_role_and_can_be_stopped() {
        for (role, name) in
            [(Role::Leader, "leader"), (Role::Follower, "follower"), (Role::Candidate, "candidate")]
        {
            let card = card(&Facts { report: report(role), ..hosting(Phase::Running) });
            assert_eq!(attributes(&card), (name, None));
            assert!(card.can_stop && !card.can_restart && !card.can_run_here);
            assert_eq!(card.location, Location::Here);
        }
    }

    #[test]
    fn a_stopped_member_keeps_its_card_and_shows_no_reason() {
        // The last report of a stopped member must not be shown as current.
        let card = card(&Facts { report: report(Role::Leader), ..hosting(Phase::Stopped) });
        assert_eq!(attributes(&card), ("stopped", None));
        assert!(card.can_restart && !card.can_stop && !card.can_run_here);
    }

    #[test]
    fn a_waiting_member_shows_for_whom_it_waits() {
        let role = Role::Waiting { awaited: vec!["2".into(), "3".into()] };
        let card = card(&Facts { report: report(role), ..hosting(Phase::Running) });
        assert_eq!(attributes(&card), ("stopped", Some("waiting")));
        assert_eq!(card.note.as_deref(), Some("Waiting for members 2 and 3."));
    }

    #[test]
    fn a_refused_member_shows_why_and_offers_a_new_cluster() {
        let role = Role::Refused("the data of this member is gone".into());
        let card = card(&Facts { report: report(role), ..hosting(Phase::Running) });
        assert_eq!(attributes(&card), ("stopped", Some("refused")));
        assert_eq!(card.note.as_deref(), Some("The data of this member is gone."));
        assert!(card.offers_new_cluster);
    }

    #[test]
    fn a_halted_member_offers_a_new_cluster_and_a_restart() {
        for phase in [Phase::Failed("log is damaged".into()), Phase::Halted("disk full".into())] {
            let card = card(&hosting(phase));
            assert!(card.offers_new_cluster && card.can_restart);
        }
        for phase in [Phase::Stopped, Phase::Crashed { reason: "trap".into() }, Phase::Starting] {
            assert!(!card(&hosting(phase)).offers_new_cluster);
        }
    }

    #[test]
    fn a_member_that_runs_nowhere_can_run_here() {
        let card = card(&facts());
        assert_eq!(attributes(&card), ("stopped", None));
        assert!(card.can_run_here && card.can_move_to_own_tab);
        assert_eq!(card.location, Location::Nowhere);
    }

    #[test]
    fn a_member_whose_data_is_in_another_browser_cannot_run_here() {
        let card = card(&Facts { belongs_here: false, ..facts() });
        assert_eq!(attributes(&card), ("stopped", Some("away")));
        assert!(!card.can_run_here && !card.can_move_to_own_tab);
    }

    #[test]
    fn without_a_hub_the_state_of_remote_members_is_unknown() {
        let card = card(&Facts { belongs_here: false, is_hub_lost: true, ..facts() });
        assert_eq!((&*card.text, card.location), ("unknown", Location::Unknown));
        assert!(!card.can_remove && !card.can_run_here);
    }

    #[test]
    fn data_that_was_in_memory_is_lost() {
        let gone = Facts { belongs_here: false, is_storage_denied: true, ..facts() };
        assert_eq!(attributes(&card(&gone)), ("stopped", Some("lost")));
        let crashed = card(&hosting(Phase::Lost));
        assert_eq!(attributes(&crashed), ("stopped", Some("lost")));
        assert!(crashed.offers_new_cluster);
    }

    #[test]
    fn remote_members_show_the_reports_from_the_hub() {
        let remote = card(&Facts { linked_as: Some(State::Follower), ..facts() });
        assert_eq!((remote.state, remote.location), (State::Follower, Location::OtherBrowser));
        assert!(!remote.can_remove, "a running member must not be removable");
        let elsewhere = Facts { is_connected: true, report: report(Role::Follower), ..facts() };
        assert_eq!(card(&elsewhere).location, Location::OtherBrowser);
        let tab = Facts { is_locked_elsewhere: true, ..elsewhere };
        let shown = card(&tab);
        assert_eq!(shown.location, Location::OtherTab);
        assert_eq!(attributes(&shown), ("follower", None));
        assert!(shown.can_move_to_own_tab && !shown.can_stop && !shown.can_run_here);
    }

    #[test]
    fn a_locked_member_without_a_connection_is_stopped() {
        let card = card(&Facts { is_locked_elsewhere: true, ..facts() });
        assert_eq!(attributes(&card), ("stopped", None));
        assert!(!card.can_run_here);
    }

    #[test]
    fn a_page_that_may_not_run_members_offers_no_start() {
        let card = card(&Facts { may_host: false, ..facts() });
        assert!(!card.can_run_here && !card.can_move_to_own_tab);
    }
}
