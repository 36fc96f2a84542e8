//! What happens while the guests write. Each incident ends by itself.

use api::error::Code;
use api::maintenance::{AlarmAction, AlarmRequest, AlarmType, MoveLeaderRequest};
use api::report::Role;
use api::session::{Cancel, ClientMessage};
use api::{Error, limits};
use storage::Crash;

use super::{GUESTS, LARGE_BYTES, Run, Sizes};
use crate::hosts::NO_RELAY;
use crate::invariants::Check;
use crate::net::{Filter, FrameFault};
use crate::vopr::Failure;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Incident {
    /// A guest's socket is reset.
    Reset,
    /// A guest's socket carries nothing, until its host replaces it.
    SilentSocket,
    /// A client cancels a write that has gone into a silent socket.
    Cancel,
    /// A guest's frames are lost or late in one direction, on a socket that stays.
    OneWay,
    /// A guest receives data slowly.
    SlowLine,
    /// A guest has no network for more than a minute.
    Outage,
    /// A guest's process is suspended.
    Pause,
    GuestCrash,
    LeaderCrash,
    /// The leader stops gracefully.
    LeaderLeaves,
    LeaderMoves,
    /// The relay closes the link of the leader, and not those of the guests.
    LeaderTurnedAway,
    RelayCrash,
    /// The leader refuses puts for a moment, and its refusals are lost or late.
    Alarm,
    /// The leader's disk hangs while all guests write much.
    Burst,
    /// A guest's client asks for an invitation.
    Invitation,
}

impl Incident {
    const ALL: [(Self, u64); 16] = [
        (Self::Reset, 4),
        (Self::SilentSocket, 4),
        (Self::Cancel, 2),
        (Self::OneWay, 4),
        (Self::SlowLine, 2),
        (Self::Outage, 1),
        (Self::Pause, 1),
        (Self::GuestCrash, 1),
        (Self::LeaderCrash, 2),
        (Self::LeaderLeaves, 1),
        (Self::LeaderMoves, 3),
        (Self::LeaderTurnedAway, 2),
        (Self::RelayCrash, 1),
        (Self::Alarm, 4),
        (Self::Burst, 3),
        (Self::Invitation, 1),
    ];
}

impl Run {
    pub(super) fn suffer_incident(&mut self) -> Result<(), Failure> {
        let incident = self.random.pick_weighted(&Incident::ALL).unwrap_or(Incident::Reset);
        let guest = self.random.pick(&GUESTS).unwrap_or_default();
        let leader = self.leader();
        let ms = self.random.pick(&[50, 1200, 9000]).unwrap_or(0);
        let remark = format!("{incident:?} of {guest}, {leader} for {ms} ms");
        self.cluster.trace.remark(self.cluster.now(), &remark);
        self.stats.count("incidents", 1);
        match incident {
            Incident::Reset => self.disconnect(guest, ms)?,
            Incident::Outage => self.outage(guest)?,
            Incident::SilentSocket => self.silence(guest, ms, false)?,
            Incident::Cancel => self.silence(guest, 1200, true)?,
            Incident::OneWay => self.impair(guest, ms)?,
            Incident::SlowLine => self.throttle(guest, ms)?,
            Incident::Pause => {
                self.cluster.freeze(guest);
                self.run(ms)?;
                self.cluster.thaw(guest);
            }
            Incident::GuestCrash => self.restart(guest, ms)?,
            Incident::LeaderCrash => self.restart(&leader, ms)?,
            Incident::LeaderLeaves if self.guests.contains_key(&leader) => {}
            Incident::LeaderLeaves => {
                self.cluster.leave(&leader);
                self.wait("a server does not stop", |run| !run.cluster.is_running(&leader))?;
                self.start(&leader)?;
            }
            Incident::LeaderMoves => {
                let target = self.random.pick(&self.voters).unwrap_or_default();
                let target_id = self.cluster.raft_id(&target).unwrap_or_default();
                self.request(&leader, MoveLeaderRequest { target_id }.into());
            }
            Incident::LeaderTurnedAway => self.cluster.turn_away(&leader),
            Incident::RelayCrash => {
                self.cluster.kill_hub();
                self.run(ms)?;
                self.cluster.start_hub();
            }
            Incident::Alarm => self.refuse_puts(&leader)?,
            Incident::Burst => self.burst(&leader)?,
            Incident::Invitation => self.invite_at(guest)?,
        }
        Ok(())
    }

    /// The newest leader, or a voter if there is none.
    fn leader(&self) -> String {
        let names = self.voters.iter().chain(self.guests.keys());
        let reports = names.filter_map(|name| self.cluster.report(name));
        let leader = reports.filter(|it| it.role == Role::Leader).max_by_key(|it| it.term);
        leader.map_or(&self.voters[0], |report| &report.name).clone()
    }

    fn disconnect(&mut self, guest: &str, ms: u64) -> Check {
        self.write(guest, 10);
        let flight_ms = self.random.between(0, 4 * self.plan.latency_ms);
        self.run(flight_ms)?;
        self.cluster.unlink(guest);
        self.run(ms)?;
        self.cluster.link(guest);
        Ok(())
    }

    fn outage(&mut self, guest: &str) -> Check {
        self.is_writing = false;
        self.disconnect(guest, node::REPEAT_MS + limits::LINK_IDLE_MS)?;
        self.is_writing = true;
        Ok(())
    }

    fn silence(&mut self, guest: &str, ms: u64, cancels: bool) -> Check {
        self.cluster.net.rule(from(guest), FrameFault::Drop);
        self.cluster.net.rule(to(guest), FrameFault::Drop);
        let leads = self.leader() == guest;
        let id = self.write(guest, 10);
        self.run(50)?;
        if cancels && !leads && self.history.is_pending(id) {
            self.cluster.send_message(guest, &ClientMessage::Cancel(Cancel { id }));
            self.guests.values_mut().for_each(|guest| guest.forget(id));
            // Rule 3: the only frame with this write is lost, so the write counts as refused.
            let refusal = Err(Error::TooManyRequests);
            self.history.answered(guest, id, refusal, &self.invariants.truth)?;
        }
        self.run(ms)?;
        self.cluster.unlink(guest);
        self.run(2 * self.plan.latency_ms)?;
        self.cluster.net.clear();
        self.cluster.link(guest);
        Ok(())
    }

    fn impair(&mut self, guest: &str, ms: u64) -> Check {
        let writes = Filter { kinds: vec!["forward".into()], ..from(guest) };
        let filter = self.random.pick(&[from(guest), to(guest), writes]).unwrap_or_default();
        let faults = [FrameFault::Drop, FrameFault::Lose(500), FrameFault::Delay(3000)];
        self.cluster.net.rule(filter, self.random.pick(&faults).unwrap_or(FrameFault::Drop));
        self.write(guest, 10);
        self.run(ms)?;
        self.cluster.net.clear();
        Ok(())
    }

    fn throttle(&mut self, guest: &str, ms: u64) -> Check {
        self.cluster.net.throttle(guest, Some(2));
        for other in GUESTS.into_iter().filter(|other| *other != guest) {
            self.write(other, 10_000);
        }
        self.run(ms)?;
        self.cluster.net.throttle(guest, None);
        Ok(())
    }

    fn restart(&mut self, name: &str, ms: u64) -> Result<(), Failure> {
        self.check_step()?;
        self.cluster.crash(name, Crash::Lose);
        self.run(ms)?;
        self.start(name)
    }

    fn refuse_puts(&mut self, leader: &str) -> Check {
        let refusals = Filter { kinds: vec!["no-room".into()], ..Filter::default() };
        let delay = FrameFault::Delay(self.random.between(500, 1000));
        let fault = self.random.pick(&[FrameFault::Drop, delay, delay]).unwrap_or(delay);
        self.cluster.net.rule(refusals, fault);
        for action in [AlarmAction::Activate, AlarmAction::Deactivate] {
            let alarm = AlarmType::NoSpace.into();
            let request = AlarmRequest { action: action.into(), member_id: 1, alarm };
            self.request(leader, request.into());
            self.run(8 * self.plan.latency_ms)?;
            for guest in GUESTS {
                self.write(guest, 10);
            }
            self.run(4 * self.plan.latency_ms)?;
        }
        self.cluster.net.clear();
        Ok(())
    }

    fn burst(&mut self, leader: &str) -> Check {
        let bytes = if self.plan.sizes == Sizes::SmallQueue { LARGE_BYTES } else { 10 };
        self.voters.iter().for_each(|voter| self.cluster.hold_syncs(voter, true));
        self.cluster.hold_syncs(leader, true);
        for guest in [GUESTS, GUESTS].concat() {
            self.write(guest, bytes);
        }
        self.run(1500)?;
        self.voters.iter().for_each(|voter| self.cluster.hold_syncs(voter, false));
        self.cluster.hold_syncs(leader, false);
        Ok(())
    }

    fn invite_at(&mut self, guest: &str) -> Result<(), Failure> {
        let is_connected = self.guests[guest].is_connected();
        let id = self.request(guest, self.invitation());
        self.check_step()?;
        let refusal = Error::Other(Code::FailedPrecondition, NO_RELAY.into());
        match !is_connected || self.history.error_of(id) == Some(&refusal) {
            true => Ok(()),
            false => Err(Failure::Liveness(format!("{guest} has not refused an invitation"))),
        }
    }
}

fn from(guest: &str) -> Filter {
    Filter { from: Some(guest.into()), ..Filter::default() }
}

fn to(guest: &str) -> Filter {
    Filter { to: Some(guest.into()), ..Filter::default() }
}
