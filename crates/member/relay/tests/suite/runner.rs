//! Runs golden scripts against a relay, and prints each output. In a script, `inc` is the id of a
//! member's data directory, `boot` the id of its current run, and `formed` its cluster and raft id.
//!
//! ```text
//! relay build=b1 default=c1         a new relay; the name `default` is bound to cluster c1
//! register 1 member=1 inc=7 boot=1.9 formed=c1.a1
//! register 5                        a console (a client such as the page)
//! ---
//! 1 <- Attached, bound to c1
//! ```

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write as _;
use std::num::ParseIntError;

use api::Bytes;
use api::Message;
use api::frame::{ClientKind, Frame, MemberIdentity, Register, Route};
use api::identity::{Boot, ClusterId, Incarnation, RaftId};
use api::limits;
use api::report::{MemberReport, Role};
use api::session::{ClientMessage, End, ServerMessage};
use relay::{AccessPolicy, Config, Input, Output, Relay};

/// Runs a script, and returns it with the actual output.
pub(crate) fn run(script: &str) -> String {
    let mut runner = Runner { relay: Relay::new(Config::default()), opened: BTreeSet::new() };
    goldenscript::generate(&mut runner, script).unwrap_or_else(|error| panic!("{error}"))
}

#[derive(goldenscript::Command)]
enum Command {
    /// Starts a new relay.
    Relay {
        #[arg(key, optional)]
        build: String,
        #[arg(key, many, optional)]
        bindings: Vec<(String, String)>,
    },
    /// Opens a connection. If `invites` is given, the relay belongs to a server, and the value is
    /// whether it accepts members.
    Open {
        conn: u64,
        #[arg(key)]
        invites: Option<bool>,
    },
    /// Registers a member; without `member`, a console. `page` is the secret of the client's page.
    Register {
        conn: u64,
        #[arg(key)]
        member: Option<String>,
        #[arg(key, optional)]
        inc: String,
        #[arg(key)]
        boot: Option<String>,
        #[arg(key)]
        formed: Option<String>,
        #[arg(key)]
        cluster: Option<String>,
        #[arg(key, optional)]
        build: String,
        #[arg(key)]
        page: Option<String>,
    },
    /// The binding is durable.
    Saved { name: Option<String> },
    /// The binding could not be made durable.
    NotSaved { reason: String },
    /// The connection has closed.
    Close { conn: u64 },
    /// Too many bytes wait to be sent on the connection.
    Slow { conn: u64 },
    /// The queue of the connection is nearly full.
    Full { conn: u64 },
    /// The queue of the connection has space again.
    Room { conn: u64 },
    /// The host asks the relay to check for unresponsive members.
    Look,
    /// A frame between members, addressed by member name.
    Names { conn: u64, from: String, to: String, body: String },
    /// A frame between members, addressed by `CLUSTER.ID` and boot.
    Members {
        conn: u64,
        body: String,
        #[arg(key)]
        from: String,
        #[arg(key)]
        from_boot: String,
        #[arg(key)]
        to: String,
        #[arg(key)]
        to_boot: String,
    },
    /// A member's status report.
    Report {
        conn: u64,
        role: String,
        #[arg(key)]
        member: String,
        #[arg(key)]
        boot: String,
        #[arg(key)]
        formed: Option<String>,
        #[arg(key)]
        leader: Option<String>,
        /// The member is a `guest` without a vote, a `voting-guest` or a `learner`.
        #[arg(key)]
        rank: Option<String>,
    },
    /// Console to member; the body is text.
    Ask { conn: u64, session: u64, body: String },
    /// Console to member: the session is over.
    End { conn: u64, session: u64 },
    /// Member to console; the body is text.
    Reply { conn: u64, session: u64, body: String },
    /// Member to console: the session is over.
    Lose { conn: u64, session: u64, reason: String },
    /// Releases the name. `NAME=BOOT` are the members of the console's page.
    Rebind {
        conn: u64,
        #[arg(key, many, optional)]
        hosted: Vec<(String, String)>,
    },
    /// Raw bytes, in hex.
    Bytes { conn: u64, hex: Option<String> },
    /// A frame that exceeds the limit by this many bytes.
    Large { conn: u64, extra: i64 },
}

struct Runner {
    relay: Relay,
    opened: BTreeSet<u64>,
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _context: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Relay { build, bindings } => self.restart(build, bindings)?,
            Command::Open { conn, invites } => {
                let policy = match invites {
                    None => AccessPolicy::All,
                    Some(true) => AccessPolicy::OfServer,
                    Some(false) => AccessPolicy::Consoles,
                };
                self.open(*conn, policy);
            }
            Command::Saved { name } => self.relay.handle(Input::Saved { name: room(name) }),
            Command::NotSaved { reason } => {
                self.relay.handle(Input::NotSaved { name: room(&None), reason: reason.clone() });
            }
            Command::Close { conn } => self.relay.handle(Input::Closed { conn: *conn }),
            Command::Slow { conn } => self.relay.handle(Input::Slow { conn: *conn }),
            Command::Full { conn } => self.relay.handle(Input::Full { conn: *conn }),
            Command::Room { conn } => self.relay.handle(Input::Writable { conn: *conn }),
            Command::Look => {
                self.relay.handle(Input::CheckLiveness);
            }
            Command::Bytes { conn, hex } => self.bytes(*conn, hex_bytes(hex)?),
            Command::Large { conn, extra } => {
                let size = limits::FRAME_BYTES as i64 + extra;
                self.bytes(*conn, vec![api::frame::VERSION; usize::try_from(size)?]);
            }
            frame => {
                if let Command::Register { conn, page: Some(page), .. } = frame {
                    self.open(*conn, AccessPolicy::Page(page.parse()?));
                }
                self.frame(frame)?;
            }
        }
        let mut text = String::new();
        while let Some(output) = self.relay.poll() {
            writeln!(text, "{}", show(&output))?;
        }
        Ok(text)
    }
}

impl Runner {
    fn restart(
        &mut self,
        build: &str,
        bindings: &[(String, String)],
    ) -> Result<(), Box<dyn Error>> {
        let mut config =
            Config { build: build.into(), page: "http://page/".into(), ..Config::default() };
        for (name, cluster) in bindings {
            config.bindings.insert(name.clone(), ClusterId(hex(cluster)?));
        }
        self.relay = Relay::new(config);
        self.opened.clear();
        Ok(())
    }

    fn open(&mut self, conn: u64, policy: AccessPolicy) {
        self.opened.insert(conn);
        self.relay.handle(Input::Opened { conn, policy });
    }

    fn bytes(&mut self, conn: u64, bytes: Vec<u8>) {
        if !self.opened.contains(&conn) {
            self.open(conn, AccessPolicy::All);
        }
        self.relay.handle(Input::Frame { conn, bytes: Bytes::from(bytes) });
    }

    fn frame(&mut self, command: &Command) -> Result<(), Box<dyn Error>> {
        let body;
        let (conn, frame) = match command {
            Command::Register { conn, member, inc, boot, formed, cluster, build, .. } => {
                let who = match member {
                    None => ClientKind::Console,
                    Some(name) => ClientKind::Member(MemberIdentity {
                        name: name.clone(),
                        incarnation: Incarnation(inc.parse()?),
                        boot: parse_boot(boot.as_deref().unwrap_or("1.1"))?,
                        formed: formed.as_deref().map(parse_formed).transpose()?,
                    }),
                };
                let register =
                    Register { cluster: room(cluster), build: build.clone(), who, key: None };
                (conn, Frame::Register(register))
            }
            Command::Names { conn, from, to, body } => {
                let route = Route::Names { from: from.clone(), to: to.clone() };
                (conn, Frame::Peer { route, body: body.as_bytes() })
            }
            Command::Members { conn, body, from, from_boot, to, to_boot } => {
                let (cluster, from) = parse_formed(from)?;
                let (_, to) = parse_formed(to)?;
                let from_boot = parse_boot(from_boot)?;
                let to_boot = parse_boot(to_boot)?;
                let route = Route::Members { cluster, from, from_boot, to, to_boot, counter: 1 };
                (conn, Frame::Peer { route, body: body.as_bytes() })
            }
            Command::Report { conn, role, member, boot, formed, leader, rank } => {
                let ids = formed.as_deref().map(parse_formed).transpose()?;
                let mut report = report(member, parse_boot(boot)?, ids, role, leader)?;
                if let Some("guest" | "learner") = rank.as_deref() {
                    report.observers.push(member.clone());
                }
                if let Some("guest" | "voting-guest") = rank.as_deref() {
                    report.guests.push(member.clone());
                }
                (conn, Frame::Report(report))
            }
            Command::Ask { conn, session, body } => {
                (conn, Frame::Client { session: *session, body: body.as_bytes() })
            }
            Command::End { conn, session } => {
                body = ClientMessage::End(End {}).encode_to_vec();
                (conn, Frame::Client { session: *session, body: &body })
            }
            Command::Reply { conn, session, body } => {
                (conn, Frame::Server { session: *session, body: body.as_bytes() })
            }
            Command::Lose { conn, session, reason } => {
                body = ServerMessage::Lost(api::Error::Unavailable(reason.clone())).encode_to_vec();
                (conn, Frame::Server { session: *session, body: &body })
            }
            Command::Rebind { conn, hosted } => {
                let parse = |(name, boot): &(String, String)| Ok((name.clone(), parse_boot(boot)?));
                let hosted: Result<_, ParseIntError> = hosted.iter().map(parse).collect();
                (conn, Frame::Rebind { hosted: hosted? })
            }
            _ => return Err("not a frame".into()),
        };
        self.bytes(*conn, frame.encode());
        Ok(())
    }
}

fn room(name: &Option<String>) -> String {
    name.clone().unwrap_or_else(|| "default".into())
}

fn hex(text: &str) -> Result<u64, ParseIntError> {
    u64::from_str_radix(text, 16)
}

fn hex_bytes(text: &Option<String>) -> Result<Vec<u8>, ParseIntError> {
    let text = text.as_deref().unwrap_or_default();
    let pairs = (0..text.len() / 2).map(|i| u8::from_str_radix(&text[2 * i..2 * i + 2], 16));
    pairs.collect()
}

/// `COUNTER.NONCE`
fn parse_boot(text: &str) -> Result<Boot, ParseIntError> {
    let (counter, nonce) = text.split_once('.').unwrap_or((text, "0"));
    Ok(Boot { counter: counter.parse()?, nonce: nonce.parse()? })
}

/// `CLUSTER.ID`, in hex
fn parse_formed(text: &str) -> Result<(ClusterId, RaftId), ParseIntError> {
    let (cluster, raft) = text.split_once('.').unwrap_or((text, "0"));
    Ok((ClusterId(hex(cluster)?), RaftId(hex(raft)?)))
}

fn report(
    name: &str,
    boot: Boot,
    ids: Option<(ClusterId, RaftId)>,
    role: &str,
    leader: &Option<String>,
) -> Result<MemberReport, Box<dyn Error>> {
    Ok(MemberReport {
        name: name.into(),
        cluster: ids.map(|(cluster, _)| cluster),
        raft: ids.map(|(_, raft)| raft),
        boot,
        role: match role {
            "leader" => Role::Leader,
            "follower" => Role::Follower,
            "candidate" => Role::Candidate,
            "waiting" => Role::Waiting { awaited: Vec::new() },
            "refused" => Role::Refused("wiped".into()),
            "halted" => Role::Halted("sync failed".into()),
            other => return Err(format!("no role {other:?}").into()),
        },
        leader: leader.clone(),
        ..MemberReport::default()
    })
}

fn show(output: &Output) -> String {
    match output {
        Output::Send { conn, frame } => match Frame::decode(frame) {
            Ok(frame) => format!("{conn} <- {}", show_frame(&frame)),
            Err(error) => format!("{conn} <- not a frame: {error}"),
        },
        Output::Close { conn, code, reason } => {
            format!("{conn} closed {} {code:?}: {reason}", *code as u16)
        }
        Output::SaveBinding { name, cluster: Some(id) } => format!("save {name} -> {id}"),
        Output::SaveBinding { name, cluster: None } => format!("save {name} -> nobody"),
    }
}

fn show_frame(frame: &Frame<'_>) -> String {
    match frame {
        Frame::Attached(attached) => match attached.bound {
            Some(id) => format!("Attached, bound to {id}"),
            None => "Attached, unbound".into(),
        },
        Frame::Present(identity) => format!("Present {}", show_identity(identity)),
        Frame::Gone(identity) => format!("Gone {}", show_identity(identity)),
        Frame::Report(MemberReport { name, role, .. }) => match role {
            Role::Refused(reason) => format!("Report {name} Refused({:?})", reason.text),
            Role::Halted(reason) => format!("Report {name} Halted({:?})", reason.text),
            role => format!("Report {name} {role:?}"),
        },
        Frame::Peer { route, body } => format!("Peer {} {}", show_route(route), show_text(body)),
        Frame::Client { session, body } => {
            let end = ClientMessage::decode(*body) == Ok(ClientMessage::End(End {}));
            format!("Client {session} {}", if end { "End".into() } else { show_text(body) })
        }
        Frame::Server { session, body } => match ServerMessage::decode(*body) {
            Ok(ServerMessage::Lost(error)) => format!("Server {session} Lost: {error}"),
            _ => format!("Server {session} {}", show_text(body)),
        },
        Frame::Rebound { reason } if reason.is_empty() => "Rebound".into(),
        Frame::Rebound { reason } => format!("Rebound not: {reason}"),
        Frame::Refused { code, reason, .. } => format!("Refused {code:?}: {reason}"),
        other => format!("{other:?}"),
    }
}

fn show_text(body: &[u8]) -> String {
    format!("{:?}", String::from_utf8_lossy(body))
}

fn show_boot(boot: &Boot) -> String {
    format!("{}.{}", boot.counter, boot.nonce)
}

fn show_identity(identity: &MemberIdentity) -> String {
    let MemberIdentity { name, incarnation, boot, formed } = identity;
    let formed = match formed {
        Some((cluster, raft)) => format!("formed={cluster}.{raft}"),
        None => "unformed".into(),
    };
    format!("{name} inc={} boot={} {formed}", incarnation.0, show_boot(boot))
}

fn show_route(route: &Route) -> String {
    match route {
        Route::Names { from, to } => format!("{from} -> {to}"),
        Route::Members { cluster, from, from_boot, to, to_boot, counter } => {
            let from_boot = show_boot(from_boot);
            let to_boot = show_boot(to_boot);
            format!("{cluster}: {from}@{from_boot} -> {to}@{to_boot} #{counter}")
        }
    }
}
