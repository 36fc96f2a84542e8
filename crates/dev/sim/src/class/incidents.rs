//! What happens to the guests between their rests. Each incident ends by itself, and no put
//! follows.

use api::kv::PutRequest;
use storage::Crash;

use super::GuestSimulation;
use crate::net::{Filter, FrameFault};

#[derive(Clone, Copy, Debug)]
enum Incident {
    /// Frames to or from a guest are lost.
    Loss,
    /// Half of the frames to all guests are lost.
    Congestion,
    /// A guest's process is suspended.
    Pause,
    /// A guest loses its connection.
    Disconnect,
    /// A guest crashes, and loses what it has not synced.
    GuestCrash,
    /// A voter crashes.
    VoterCrash,
    /// The relay restarts.
    RelayCrash,
}

impl GuestSimulation {
    pub(super) fn suffer_incident(&mut self) -> Result<(), String> {
        use Incident::{Congestion, Disconnect, GuestCrash, Loss, Pause, RelayCrash, VoterCrash};
        let all = [Loss, Congestion, Pause, Disconnect, GuestCrash, VoterCrash, RelayCrash];
        let incident = self.random.pick(&all).unwrap_or(Loss);
        let guest = self.pick_guest();
        let voter = self.random.pick(&self.voters).unwrap_or_default();
        // The last write has just reached the guests, so some incidents find them not yet at rest.
        let delay_ms = self.random.pick(&[0, 0, 300, 3000]).unwrap_or(0);
        self.run(delay_ms);
        self.cluster.trace.remark(self.cluster.now(), &format!("{incident:?} of {guest}, {voter}"));
        match incident {
            Loss => self.lose_frames(&guest),
            Congestion => {
                for to in self.guests.iter().cloned().map(Some) {
                    self.cluster.net.rule(Filter { to, ..<_>::default() }, FrameFault::Lose(500));
                }
            }
            Pause => self.cluster.freeze(&guest),
            Disconnect => self.cluster.unlink(&guest),
            GuestCrash => self.cluster.crash(&guest, Crash::Lose),
            VoterCrash => self.cluster.crash(&voter, Crash::Lose),
            RelayCrash => self.cluster.kill_hub(),
        }
        for _ in 0..self.random.pick(&[0, 0, 1, 3]).unwrap_or(0) {
            self.send("1", PutRequest { key: "k".into(), ..<_>::default() }.into());
            self.run(100);
        }
        let duration_ms = self.random.pick(&[50, 1200, 9000]).unwrap_or(0);
        self.run(duration_ms);
        match incident {
            Loss | Congestion => self.cluster.net.clear(),
            Pause => self.cluster.thaw(&guest),
            Disconnect => self.cluster.link(&guest),
            GuestCrash => self.cluster.start(&guest)?,
            VoterCrash => self.cluster.start(&voter)?,
            RelayCrash => self.cluster.start_hub(),
        }
        self.run(1000);
        Ok(())
    }

    fn lose_frames(&mut self, guest: &str) {
        let name = Some(guest.to_owned());
        let filter = match self.random.in_1000(500) {
            true => Filter { from: name, ..Filter::default() },
            false => Filter { to: name, ..Filter::default() },
        };
        let cases = self.random.pick(&[500, 1000]).unwrap_or(0);
        self.cluster.net.rule(filter, FrameFault::Lose(cases));
    }
}
