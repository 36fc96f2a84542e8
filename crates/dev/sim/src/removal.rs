//! A guest returns to a cluster that no longer has it, at each kind of relay. It must learn of its
//! removal, and get nothing else. It may delete its copy only if the cluster has lost no changes.

use api::ErrorKind;
use api::cluster::{Invitation, MemberAddRequest, MemberRemoveRequest};
use api::frame::{CloseCode, Frame, Route};
use api::kv::PutRequest;
use api::report::Role;
use api::session::{Call, ClientMessage, Request, ServerMessage};
use node::{MembershipConfig, StorageLimits};
use relay::AccessPolicy;
use storage::Crash;

use crate::cluster::{Cluster, Links, Settings};
use crate::disk::Image;
use crate::random::Random;
use crate::trace::Kind;
use crate::vopr::{Failure, Outcome, Stats, catch_crash};
use crate::wiretap::Wiretap;

/// The number of consecutive seeds that have each story at each relay, with one voter and three.
pub const CASES: u64 = (2 * RELAYS.len() * STORIES.len()) as u64;

const GUEST: &str = "guest";
const INVITATION_KEY: u128 = 7;
const REQUEST_MS: u64 = 20_000;

/// The time in which members connect, catch up and save their commit index.
const SETTLE_MS: u64 = 3000;

/// The policies for a guest that is not invited: at a hub or the relay of tabs, at a server with
/// other guests and at one without, and at a cluster on Cloudflare.
const RELAYS: [Option<AccessPolicy>; 4] =
    [None, Some(AccessPolicy::OfServer), Some(AccessPolicy::Consoles), Some(GATE)];
const GATE: AccessPolicy = AccessPolicy::Gated { admits_console: false };

/// What happens while the guest is away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Story {
    Removed,
    /// The voters are rolled back to a state after the removal.
    RemovedBeforeRollback,
    Forced,
    /// The voters are rolled back to a state before the admission.
    Forgotten,
    /// They lose the end of a boot, and then remove the guest.
    RemovedAfterLostEntries,
    /// They lose a whole boot, may use its term again, and then remove the guest.
    RemovedAfterLostBoot,
    /// Nothing happens, but the relay says that the guest was removed.
    Slandered,
    /// The voters remove the guest, and cut their logs beyond its last entry.
    RemovedLongAgo,
    /// They do that after they have lost the end of a boot.
    RemovedLongAgoAfterLostEntries,
}

impl Story {
    fn cuts_logs(self) -> bool {
        matches!(self, Self::RemovedLongAgo | Self::RemovedLongAgoAfterLostEntries)
    }
}

const STORIES: [Story; 9] = [
    Story::Removed,
    Story::RemovedBeforeRollback,
    Story::Forced,
    Story::Forgotten,
    Story::RemovedAfterLostEntries,
    Story::RemovedAfterLostBoot,
    Story::Slandered,
    Story::RemovedLongAgo,
    Story::RemovedLongAgoAfterLostEntries,
];

/// What a guest concludes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Conclusion {
    Nothing,
    /// It stops, because its copy may have newer changes.
    KeepsCopy,
    /// It cannot tell, so it keeps its copy and may join again.
    SetsCopyAside,
    DeletesCopy,
}

/// Runs the simulation of a seed. The trace records the kinds of lines in `show`.
#[must_use]
pub fn simulate(seed: u64, show: &[Kind]) -> Outcome {
    let case = (seed % CASES) as usize;
    let (story, rest) = (STORIES[case % STORIES.len()], case / STORIES.len());
    let (relay, count) = (RELAYS[rest % RELAYS.len()], 1 + rest / RELAYS.len() * 2);
    let mut settings = Settings { seed, links: Links::Hub, ..Settings::default() };
    if story.cuts_logs() {
        settings.limits = StorageLimits { flush_entries: 10, keep_entries: 1, ..settings.limits };
    }
    let mut cluster = Cluster::new(settings);
    cluster.trace.show(show.iter().copied());
    let voters = (1..=count).map(|number| number.to_string()).collect();
    let mut run = Run { cluster, random: Random::new(seed), voters, relay, last_id: 0 };
    let result = catch_crash(|| {
        let case = format!("{story:?} at {relay:?} with {count} voters");
        run.play(story).map_err(|text| Failure::Liveness(format!("{text}: {case}")))
    });
    let Run { mut cluster, .. } = run;
    let stats = Stats { runs: 1, virtual_ms: cluster.now(), ..Stats::default() };
    Outcome { stats, hash: cluster.trace.hash(), result, trace: cluster.trace.take() }
}

struct Run {
    cluster: Cluster,
    random: Random,
    voters: Vec<String>,
    relay: Option<AccessPolicy>,
    last_id: u64,
}

impl Run {
    fn play(&mut self, story: Story) -> Result<(), String> {
        self.form()?;
        let before_admission = self.images();
        self.join()?;
        let after_admission = self.images();
        if story == Story::RemovedAfterLostBoot {
            self.restart(&after_admission)?;
        }
        self.write(5)?;
        let id = self.cluster.raft_id(GUEST).ok_or("the guest has not joined")?;
        let revision = self.cluster.report(GUEST).map(|report| report.revision);
        self.cluster.crash(GUEST, Crash::Lose);
        match story {
            Story::Removed
            | Story::RemovedBeforeRollback
            | Story::Slandered
            | Story::RemovedLongAgo => {}
            Story::Forced => self.force()?,
            Story::Forgotten => self.restart(&before_admission)?,
            Story::RemovedAfterLostEntries
            | Story::RemovedAfterLostBoot
            | Story::RemovedLongAgoAfterLostEntries => {
                self.restart(&after_admission)?;
            }
        }
        // The cluster's log may end before the guest's, or after it.
        let writes = self.random.between(0, 12);
        self.write(writes)?;
        if !matches!(story, Story::Forced | Story::Forgotten | Story::Slandered) {
            self.call(&MemberRemoveRequest { id }.into())?;
            self.write(if story.cuts_logs() { 60 } else { 1 })?;
        }
        if story == Story::RemovedBeforeRollback {
            let after_removal = self.images();
            self.write(3)?;
            self.restart(&after_removal)?;
        }
        self.come_back(story)?;
        self.check(story, revision)
    }

    fn form(&mut self) -> Result<(), String> {
        self.cluster.hub.guest_policy = self.relay.map(|_| AccessPolicy::OfServer);
        for name in &self.voters {
            self.cluster.add(name, name, "default", "token", &self.voters);
            self.cluster.start(name)?;
        }
        self.write(1)
    }

    fn join(&mut self) -> Result<(), String> {
        let key = INVITATION_KEY.to_be_bytes().to_vec().into();
        let invitation = Some(Invitation { key, uses: 1, ..Invitation::default() });
        self.call(&MemberAddRequest { invitation, ..<_>::default() }.into())?;
        self.cluster.add(GUEST, GUEST, "default", "token", &[GUEST.into()]);
        let invitation = Some(INVITATION_KEY);
        let options =
            MembershipConfig { joins: true, is_permanent: false, invitation, ..<_>::default() };
        self.cluster.set_membership(GUEST, options);
        self.cluster.start(GUEST)?;
        self.write(1)
    }

    fn images(&self) -> Vec<Image> {
        self.voters.iter().map(|name| self.cluster.image(name)).collect()
    }

    /// Starts all voters again, from these directories.
    fn restart(&mut self, images: &[Image]) -> Result<(), String> {
        self.voters.iter().for_each(|name| self.cluster.crash(name, Crash::Lose));
        for (name, image) in self.voters.iter().zip(images) {
            self.cluster.set_disk(name, image.clone());
            self.cluster.start(name)?;
        }
        self.settle();
        Ok(())
    }

    fn force(&mut self) -> Result<(), String> {
        self.voters.iter().for_each(|name| self.cluster.crash(name, Crash::Lose));
        let options = MembershipConfig { force_new_cluster: true, ..<_>::default() };
        self.cluster.set_membership("1", options);
        self.cluster.start("1")?;
        self.settle();
        Ok(())
    }

    fn come_back(&mut self, story: Story) -> Result<(), String> {
        self.cluster.hub.guest_policy = self.relay;
        self.cluster.hub.wiretap = Some(Wiretap::default());
        self.cluster.start(GUEST)?;
        let end = self.cluster.now() + SETTLE_MS;
        while self.cluster.step(end) {
            let running = self.cluster.machines.get(GUEST).and_then(|it| it.running.as_ref());
            let Some(conn) = running.and_then(|running| running.conn) else { continue };
            let ticket = self.cluster.hub.relay.as_ref().and_then(|relay| relay.ticket(conn));
            match ticket.zip(self.cluster.node("1")).map(|(ticket, node)| node.admits(ticket)) {
                Some(true) => self.cluster.hub_input(relay::Input::Admitted { conn }),
                Some(false) => self.cluster.hub_input(relay::Input::Rejected { conn }),
                None => {}
            }
            if story == Story::Slandered && self.cluster.report(GUEST).is_some() {
                let reason = "the member has been permanently removed from the cluster".into();
                let (code, kind) = (CloseCode::Foreign, Some(ErrorKind::MemberRemoved));
                let frame = Frame::Refused { code, reason, kind }.encode();
                self.cluster.send_from_hub(conn, &frame.into());
                break;
            }
        }
        self.settle();
        Ok(())
    }

    /// `revision` is the guest's when it went away.
    fn check(&self, story: Story, revision: Option<i64>) -> Result<(), String> {
        let expected = match story {
            Story::Removed | Story::RemovedBeforeRollback | Story::RemovedLongAgo => {
                Conclusion::DeletesCopy
            }
            Story::RemovedLongAgoAfterLostEntries | Story::Slandered => Conclusion::SetsCopyAside,
            Story::Forgotten if self.relay == Some(GATE) => Conclusion::SetsCopyAside,
            // At a hub the original cluster may still run, so a fork tells nobody there.
            Story::Forced if self.relay.is_none() => Conclusion::Nothing,
            Story::Forgotten => Conclusion::Nothing,
            _ => Conclusion::KeepsCopy,
        };
        let report = self.cluster.report(GUEST).ok_or("the guest has not started")?;
        let role = &report.role;
        match conclusion(role) {
            found if found == expected => {}
            Conclusion::DeletesCopy => return Err("a guest deletes a copy that it needs".into()),
            Conclusion::Nothing => return Err(format!("a removed guest is not told, as {role:?}")),
            Conclusion::KeepsCopy | Conclusion::SetsCopyAside => {
                return Err(format!("a guest keeps its copy, as {role:?}"));
            }
        }
        if story == Story::Slandered {
            return Ok(());
        }
        if Some(report.revision) > revision {
            return Err("a removed guest has got data".into());
        }
        match self.relay {
            Some(AccessPolicy::Consoles | GATE) => self.check_frames(story != Story::Forgotten),
            _ => Ok(()),
        }
    }

    /// Checks that a relay which turns the guest away has given it no more than one notice.
    fn check_frames(&self, is_told: bool) -> Result<(), String> {
        let sent = self.cluster.hub.wiretap.iter().flat_map(|wiretap| &wiretap.sent);
        let (mut senders, mut notices) = (0, 0);
        for (machine, bytes) in sent {
            match (machine.as_str(), Frame::decode(bytes)) {
                (GUEST, Ok(Frame::Challenge { .. } | Frame::Refused { .. })) => {}
                (GUEST, Ok(Frame::Present(_))) => senders += 1,
                (GUEST, Ok(Frame::Peer { route: Route::Names { .. }, .. })) => notices += 1,
                (GUEST, frame) => {
                    return Err(format!("a guest that is turned away gets {frame:?}"));
                }
                (_, Ok(Frame::Present(from))) if from.name == GUEST => {
                    return Err("a guest that is turned away enters the room".into());
                }
                _ => {}
            }
        }
        let allowed = u32::from(is_told);
        match (senders, notices) == (allowed, allowed) {
            true => Ok(()),
            false => Err(format!("a guest hears {notices} frames from {senders} members")),
        }
    }

    fn write(&mut self, count: u64) -> Result<(), String> {
        self.settle();
        for _ in 0..count {
            self.call(&PutRequest { key: "k".into(), ..PutRequest::default() }.into())?;
        }
        self.settle();
        Ok(())
    }

    /// Repeats a request at the first voter until it succeeds.
    fn call(&mut self, request: &Request) -> Result<(), String> {
        let deadline = self.cluster.now() + REQUEST_MS;
        while self.cluster.now() < deadline {
            self.last_id += 1;
            let id = self.last_id;
            self.cluster.replies.clear();
            self.cluster.send_message("1", &ClientMessage::Request(Call::new(id, request.clone())));
            let has_succeeded = |cluster: &Cluster| {
                cluster.replies.iter().any(|(_, message)| {
                    let ServerMessage::Response(answer) = message else { return false };
                    answer.id == id && answer.result.is_ok()
                })
            };
            let until = self.cluster.now() + SETTLE_MS;
            if self.cluster.run_to(until, has_succeeded) {
                return Ok(());
            }
            self.cluster.run_until(until);
        }
        Err(format!("{request:?} fails"))
    }

    fn settle(&mut self) {
        self.cluster.run_until(self.cluster.now() + SETTLE_MS);
    }
}

/// Decides by the reason with which a member has stopped, as the hosts do.
fn conclusion(role: &Role) -> Conclusion {
    let (Role::Halted(why) | Role::Refused(why)) = role else { return Conclusion::Nothing };
    match why.kind {
        Some(ErrorKind::MemberRemoved) => Conclusion::DeletesCopy,
        Some(ErrorKind::RemovedAfterRollback) => Conclusion::KeepsCopy,
        Some(ErrorKind::RemovalUnverified) => Conclusion::SetsCopyAside,
        _ => Conclusion::Nothing,
    }
}
