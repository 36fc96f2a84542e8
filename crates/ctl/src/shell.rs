//! The common parts of all commands: the connection to the cluster, time limits, errors and exit
//! codes.

use std::time::Duration;

use api::auth::AuthenticateRequest;
use api::{Bytes, Code, Error, Message};
use futures_util::future::{Either, select};
use std::pin::pin;

use crate::go;
use crate::grammar::{Input, flags};
use crate::host::{Cluster, Host, Target};
use crate::methods::{self, Method};
use crate::print::{Answer, Format};

/// The default size of the largest request.
const REQUEST_BYTES: i64 = 2 * 1024 * 1024;
/// The default size of the largest answer.
const RESPONSE_BYTES: i64 = i32::MAX as i64;

/// The exit code and the message of a command that failed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) code: u8,
    /// The message; `None` if it was already printed.
    pub(crate) words: Option<String>,
}

impl Failure {
    const fn new(code: u8, words: String) -> Self {
        Self { code, words: Some(words) }
    }

    /// For errors of the cluster, and calls that time out.
    pub(crate) fn error(words: impl Into<String>) -> Self {
        Self::new(1, words.into())
    }

    /// For a missing endpoint, and for failed logins and commands on leases.
    pub(crate) fn connection(words: impl Into<String>) -> Self {
        Self::new(2, words.into())
    }

    /// For invalid text on standard input.
    pub(crate) fn input(words: impl Into<String>) -> Self {
        Self::new(3, words.into())
    }

    /// For an invalid value of a flag.
    pub(crate) fn feature(words: impl Into<String>) -> Self {
        Self::new(4, words.into())
    }

    /// For an unexpected end.
    pub(crate) fn interrupted(words: impl Into<String>) -> Self {
        Self::new(5, words.into())
    }

    /// For invalid arguments.
    pub(crate) fn args(words: impl Into<String>) -> Self {
        Self::new(128, words.into())
    }

    /// For a message that was already printed.
    pub(crate) const fn silent(code: u8) -> Self {
        Self { code, words: None }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::error(error_text(&error))
    }
}

/// The text of an error as in etcdctl. For etcd's own errors this is only their text.
pub(crate) fn error_text(error: &Error) -> String {
    let text = error.text();
    match text.starts_with("etcdserver: ") || *error == timed_out() {
        true => text.to_owned(),
        false => format!("rpc error: code = {:?} desc = {text}", error.code()),
    }
}

fn timed_out() -> Error {
    Error::Other(Code::DeadlineExceeded, "context deadline exceeded".into())
}

/// A command without a connection to the cluster.
pub(crate) struct Shell<'h, H> {
    pub(crate) host: &'h H,
    pub(crate) input: Input,
}

/// A command with a connection to the cluster.
pub(crate) struct Client<'h, H: Host> {
    pub(crate) host: &'h H,
    pub(crate) input: Input,
    pub(crate) format: Format,
    pub(crate) cluster: H::Cluster,
    target: Target,
}

impl<'h, H: Host> Shell<'h, H> {
    /// Connects to the cluster in the flags and environment variables.
    pub(crate) async fn connect(mut self) -> Result<Client<'h, H>, Failure> {
        take_variables(self.host, &mut self.input)?;
        let input = &self.input;
        if input.is_on("debug") {
            for flag in flags(&input.path[..1]) {
                let line = format!("{}={}\n", variable(flag.name), input.text(flag.name));
                self.host.print_error(line.as_bytes());
            }
        }
        let format = Format::of(input.text("write-out"), input.is_on("hex"))
            .ok_or_else(|| Failure::feature("unsupported output format"))?;
        let target = target(input)?;
        let login = login(self.host, input).await?;
        let cluster = self.host.connect(target.clone()).map_err(Failure::args)?;
        let Self { host, input } = self;
        let mut client = Client { host, input, format, cluster, target };
        match login {
            Login::Nobody => {}
            Login::Token(token) => client.set_token(token)?,
            Login::User(request) => match client.call::<methods::Authenticate>(request).await {
                Ok(answer) => client.set_token(answer.token)?,
                Err(error) if error.text() == "etcdserver: authentication is not enabled" => {}
                Err(error) => return Err(Failure::connection(error_text(&error))),
            },
        }
        Ok(client)
    }
}

/// The cluster in the flags, and the settings for connecting to it.
fn target(input: &Input) -> Result<Target, Failure> {
    if !input.text("discovery-srv").is_empty() {
        let words = "--discovery-srv is not in this version: name the members in --endpoints";
        return Err(Failure::feature(words));
    }
    let file = |flag: &str| Some(input.text(flag).to_owned()).filter(|path| !path.is_empty());
    let (authority, certificate) = (file("cacert"), file("cert").zip(file("key")));
    if certificate.is_none() && (input.is_set("cert") || input.is_set("key")) {
        return Err(Failure::error("KeyFile and CertFile must both be present"));
    }
    let is_named = authority.is_some() || certificate.is_some();
    let endpoints = input.list("endpoints");
    if endpoints.is_empty() {
        return Err(Failure::connection("etcdclient: no available endpoints"));
    }
    Ok(Target {
        endpoints,
        dial_timeout: input.duration("dial-timeout"),
        keepalive_time: input.duration("keepalive-time"),
        keepalive_timeout: input.duration("keepalive-timeout"),
        token: None,
        tls: is_named || !input.is_on("insecure-transport"),
        authority,
        certificate,
        takes_any: input.is_on("insecure-skip-tls-verify"),
    })
}

/// How the user logs in.
enum Login {
    Nobody,
    User(AuthenticateRequest),
    /// With a token of an earlier login.
    Token(String),
}

async fn login<H: Host>(host: &H, input: &Input) -> Result<Login, Failure> {
    let (user, password) = (input.text("user"), input.text("password"));
    let (name, password) = match (input.text("auth-jwt-token"), user.split_once(':')) {
        ("", _) if user.is_empty() => return Ok(Login::Nobody),
        ("", _) if !password.is_empty() => (user, password.to_owned()),
        ("", Some((name, password))) => (name, password.to_owned()),
        ("", None) => (user, host.password("Password: ").await.map_err(Failure::error)?),
        (token, _) => return Ok(Login::Token(token.to_owned())),
    };
    let name = name.to_owned();
    Ok(Login::User(AuthenticateRequest { name, password, ..AuthenticateRequest::default() }))
}

impl<H: Host> Client<'_, H> {
    /// Sends this token with all later requests.
    fn set_token(&mut self, token: String) -> Result<(), Failure> {
        self.target.token = Some(token);
        self.cluster = self.host.connect(self.target.clone()).map_err(Failure::args)?;
        Ok(())
    }

    /// Sends a request, and waits for its answer within `--command-timeout`.
    pub(crate) async fn call<M: Method>(&self, request: M::Request) -> Result<M::Response, Error> {
        self.call_at::<M>(&self.cluster, request).await
    }

    /// Like [`call`](Self::call), for the members of this connection.
    pub(crate) async fn call_at<M: Method>(
        &self,
        cluster: &H::Cluster,
        request: M::Request,
    ) -> Result<M::Response, Error> {
        self.in_time(cluster, self.ask_at::<M>(cluster, request)).await
    }

    /// Runs `work` within `--command-timeout`. If it takes longer, prints why `cluster` may not
    /// have answered.
    pub(crate) async fn in_time<T>(
        &self,
        cluster: &H::Cluster,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match self.within(self.input.duration("command-timeout"), work).await {
            Some(done) => done,
            None => {
                if let Some(why) = cluster.connection_error() {
                    self.host.print_error(format!("{why}\n").as_bytes());
                }
                Err(timed_out())
            }
        }
    }

    /// Sends a request, and waits for its answer without a time limit.
    pub(crate) async fn ask<M: Method>(&self, request: M::Request) -> Result<M::Response, Error> {
        self.ask_at::<M>(&self.cluster, request).await
    }

    /// Like [`ask`](Self::ask), for the members of this connection.
    pub(crate) async fn ask_at<M: Method>(
        &self,
        cluster: &H::Cluster,
        request: M::Request,
    ) -> Result<M::Response, Error> {
        let too_large = |what: &str, bytes: usize, limit: i64| {
            let words = format!("{what} message larger than max ({bytes} vs. {limit})");
            Error::Other(Code::ResourceExhausted, words)
        };
        let limit = self.bytes("max-request-bytes", REQUEST_BYTES);
        if request.encoded_len() as i64 > limit {
            return Err(too_large("trying to send", request.encoded_len(), limit));
        }
        let answer = cluster.call::<M>(request).await?;
        let limit = self.bytes("max-recv-bytes", RESPONSE_BYTES);
        match answer.encoded_len() as i64 > limit {
            true => Err(too_large("grpc: received", answer.encoded_len(), limit)),
            false => Ok(answer),
        }
    }

    fn bytes(&self, flag: &str, default: i64) -> i64 {
        match self.input.number(flag) {
            0 => default,
            bytes => bytes,
        }
    }

    /// Runs `work` for at most this time. Returns `None` if it takes longer.
    pub(crate) async fn within<T>(
        &self,
        time: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        match select(pin!(work), pin!(self.host.sleep(time))).await {
            Either::Left((done, _)) => Some(done),
            Either::Right(_) => None,
        }
    }

    /// A connection to a single endpoint.
    pub(crate) fn only(&self, endpoint: &str) -> Result<H::Cluster, Failure> {
        let endpoints = vec![endpoint.to_owned()];
        let target = Target { endpoints, ..self.target.clone() };
        self.host.connect(target).map_err(Failure::args)
    }

    /// The settings for connecting to the first endpoint only.
    pub(crate) fn first(&self) -> Target {
        let endpoints = self.target.endpoints.iter().take(1).cloned().collect();
        Target { endpoints, ..self.target.clone() }
    }

    /// The endpoints as given by the user.
    pub(crate) fn endpoints(&self) -> &[String] {
        &self.target.endpoints
    }

    /// Prints an answer in the format of `--write-out`. `simple` returns it in the simple format.
    pub(crate) fn show<A: Answer>(
        &self,
        answer: &A,
        simple: impl FnOnce() -> Vec<u8>,
    ) -> Result<(), Failure> {
        let text = match self.format {
            Format::Simple { .. } => Some(simple()),
            Format::Fields { hex } => answer.fields(hex).map(String::into_bytes),
            Format::Json { hex } => Some(format!("{}\n", answer.json(hex)).into()),
            Format::Protobuf => answer.protobuf(),
            Format::Table => None,
        };
        self.print(text)
    }

    /// Prints an answer. If `text` is `None`, the output format does not support the answer, and
    /// there is an error.
    pub(crate) fn print(&self, text: Option<Vec<u8>>) -> Result<(), Failure> {
        let unsupported = || format!("{} not supported as output format", self.format.name());
        self.host.print(&text.ok_or_else(|| Failure::feature(unsupported()))?);
        Ok(())
    }
}

/// Sets global flags from the environment variables `ETCDCTL_…`.
fn take_variables<H: Host>(host: &H, input: &mut Input) -> Result<(), Failure> {
    let names: Vec<&'static str> = flags(&input.path[..1]).map(|flag| flag.name).collect();
    for (name, value) in host.variables() {
        if !name.starts_with("ETCDCTL_") || value.is_empty() {
            continue;
        }
        match names.iter().find(|flag| variable(flag) == name) {
            Some(flag) if input.is_set(flag) => {
                return Err(Failure::error(format!(
                    "both --{flag} and {name} are set: leave one of them out"
                )));
            }
            Some(flag) => input.set_if_unset(flag, &value),
            // Old versions needed the first variable, and the others are for `watch`.
            None if name == "ETCDCTL_API" || name.starts_with("ETCDCTL_WATCH_") => {}
            None => {
                let line = format!("Warning: no flag of all commands is called {name}\n");
                host.print_error(line.as_bytes());
            }
        }
    }
    Ok(())
}

fn variable(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// The text of an argument.
pub(crate) fn text(word: &Bytes) -> String {
    String::from_utf8_lossy(word).into_owned()
}

/// The id of a member.
pub(crate) fn member_id(word: &Bytes) -> Result<u64, String> {
    go::hexadecimal(&text(word))
}
