//! The hellos of releases before 0.6.0. Forged ones must end no session, and a real one must get
//! nothing but the leader's refusal.

use std::collections::BTreeSet;

use api::frame::{Hello, MemberIdentity, Route};
use api::identity::Boot;
use api::member_keys::KeyPair;
use api::report::Role;
use node::Input;
use node::testing::Impostor;
use storage::Crash;

use super::{CLUSTER, CONSOLE, HostileRelay, MEMBERS, NAME, SECRET, put};
use crate::cluster::Links;
use crate::invariants::ensure;
use crate::vopr::Failure;
use crate::wiretap::old_introductions;

impl HostileRelay {
    pub(super) fn meet_old_releases(&mut self) -> Result<(), Failure> {
        self.cluster.drop_console(CONSOLE);
        self.forge_old_hellos()?;
        self.cluster.settings.links = Links::Both;
        MEMBERS.iter().for_each(|name| self.cluster.dial_all(name));
        self.forge_old_hellos()?;
        self.roll_back("1")
    }

    /// Sends each member, on all its links, old introductions in the names of the running others.
    fn forge_old_hellos(&mut self) -> Result<(), Failure> {
        self.run(3000)?;
        for to in MEMBERS {
            let state = |it: &Self| (it.cluster.links(to), it.node(to).accepted_boots());
            let before = state(self);
            for from in MEMBERS.into_iter().filter(|from| *from != to) {
                let (me, pair) = self.node(from).credentials();
                let hello = Hello { me, key: pair.as_ref().map(KeyPair::public), ..<_>::default() };
                let route = Route::Names { from: from.into(), to: to.into() };
                for bytes in &old_introductions(&route, hello) {
                    for link in self.cluster.links(to) {
                        self.cluster.input(to, Input::Frame { link, bytes });
                    }
                }
            }
            ensure(state(self) == before, NAME, || format!("a hello has disconnected {to}"))?;
        }
        Ok(self.run(300)?)
    }

    /// Lets the next boot of a member greet the others as an old release, with the member's key.
    fn roll_back(&mut self, name: &str) -> Result<(), Failure> {
        let (me, pair) = self.node(name).credentials();
        self.cluster.crash(name, Crash::Keep);
        let other = MEMBERS.into_iter().find(|other| *other != name).expect("there are three");
        self.call(other, put(SECRET))?;
        let boot = Boot { counter: me.boot.counter + 1, nonce: self.random.next_u64() };
        let mut old = Impostor::new(CLUSTER, MemberIdentity { boot, ..me }, vec![me.boot], pair);
        old.claim_old_release();
        old.keep_to_handshakes();
        let conn = self.connect(old);
        self.run(1000)?;
        let refusals = &self.cluster.hub.impostors[&conn].refusals;
        let explained = refusals.iter().filter(|(_, reason)| reason.contains("before 0.6.0"));
        let refusers: BTreeSet<&str> = explained.map(|(from, _)| from.as_str()).collect();
        let leads = |name: &&str| {
            self.cluster.is_running(name)
                && self.cluster.report(name).is_some_and(|report| report.role == Role::Leader)
        };
        let leaders: BTreeSet<&str> = MEMBERS.into_iter().filter(leads).collect();
        Ok(ensure(!leaders.is_empty() && refusers == leaders, NAME, || {
            format!("{leaders:?} leads, and an old release is refused by {refusers:?}")
        })?)
    }

    fn node(&self, name: &str) -> &node::Node {
        self.cluster.node(name).expect("the member runs")
    }
}
