//! The script command `forge`, which replaces a frame by a raft message that no correct member
//! sends.

use api::frame::{Frame, MemberIdentity, Route};
use api::identity::RaftId;
use api::member_keys::KeyPair;
use goldenscript::ArgumentConsumer;
use node::testing::{Forged, Impostor};

use super::{NAME, Result, Runner, TOKEN, ends, list, next_arg, number};
use crate::cluster::Cluster;

impl Runner {
    /// Replaces the next frame by a forged raft message.
    pub(super) fn forge(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<()> {
        let (from, to) = ends(args)?;
        let id = |cluster: &Cluster, name: &str| {
            cluster.trace.id_of(name).ok_or_else(|| format!("no id of {name} is known"))
        };
        let term = self.cluster.report(&to).map_or(0, |report| report.term);
        let id_arg =
            |key: &str, args: &mut ArgumentConsumer<'_>, fallback: &str| match args.take_key(key) {
                Some("stranger") => Ok(4242),
                Some(name) => id(&self.cluster, name),
                None => id(&self.cluster, fallback),
            };
        let mut forged = Forged {
            kind: args.take_key("kind").ok_or("missing kind=")?.to_string(),
            from: id_arg("named_from", args, &from)?,
            to: id_arg("named_to", args, &to)?,
            term: number(args, "term")?.unwrap_or(term),
            index: number(args, "index")?.unwrap_or(0),
            log_term: number(args, "log_term")?.unwrap_or(0),
            commit: number(args, "commit")?.unwrap_or(0),
            entries: Vec::new(),
            entry_type: args.take_key("entry_type").map_or(Ok(0), str::parse)?,
        };
        for entry in list(args.take_key("entries")) {
            let mut parts = entry.split(':');
            let mut part = || parts.next().unwrap_or("").to_string();
            let (term, index, data) = (part().parse()?, part().parse()?, part().into_bytes());
            forged.entries.push((term, index, data));
        }
        let body = forged.body().ok_or_else(|| format!("unknown kind {:?}", forged.kind))?;
        self.replace(&from, &to, &body, number(args, "counter")?)
    }

    /// Tells a member of its removal, in the name of another one but with a key of its own.
    pub(super) fn dismiss(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<()> {
        let name = args.take_key("as").ok_or("missing as=")?.to_string();
        let to = next_arg(args)?;
        let (victim, pair) = self.cluster.node(&to).ok_or("it does not run")?.credentials();
        let id = RaftId(self.cluster.trace.id_of(&name).ok_or("unknown member")?);
        let formed = victim.formed.map(|(cluster, _)| (cluster, id));
        let claimed = MemberIdentity { name, formed, ..MemberIdentity::default() };
        let own = Some(KeyPair::derive(0, b"stranger"));
        let mut impostor = Impostor::new((NAME, TOKEN), claimed.clone(), Vec::new(), own);
        self.cluster.deliver(&to, Frame::Present(claimed).encode());
        self.cluster.deliver(&to, impostor.removal(&victim, pair.as_ref().map(KeyPair::public)));
        Ok(())
    }

    /// Intercepts the next frame between two members, and delivers another body in its place,
    /// optionally with another `counter`, the frame's sequence number.
    pub(super) fn replace(
        &mut self,
        from: &str,
        to: &str,
        body: &[u8],
        counter: Option<u64>,
    ) -> Result<()> {
        let bytes = self.next_frame(from, to)?;
        match Frame::decode(&bytes) {
            Ok(
                Frame::Peer { route: mut route @ Route::Members { .. }, body: model }
                | Frame::Sealed { route: mut route @ Route::Members { .. }, body: model },
            ) => {
                if let (Route::Members { counter, .. }, Some(other)) = (&mut route, counter) {
                    *counter = other;
                }
                let body = &self.cluster.trace.keyring.seal(&route, model, body);
                self.cluster.deliver(to, Frame::Peer { route, body }.encode());
                Ok(())
            }
            _ => Err("the intercepted frame is not between members".into()),
        }
    }
}
