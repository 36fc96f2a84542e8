//! Code that all commands share: connecting and logging in, timeouts, errors and exit codes.

use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use api::auth::AuthenticateRequest;
use api::{Bytes, Code, Error, Message};
use futures_util::future::{Either, select};

use crate::go;
use crate::grammar::{Input, flags};
use crate::host::{Cluster, Host, Target};
use crate::methods::{self, Method};
use crate::print::{Answer, Format};
use crate::secrets::{HIDDEN, without_login};

/// The default of `--max-request-bytes`.
const MAX_REQUEST_BYTES: i64 = 2 * 1024 * 1024;
/// The default of `--max-recv-bytes`.
const MAX_RESPONSE_BYTES: i64 = i32::MAX as i64;

/// The exit code and the message of a failed command. The constructors use etcdctl's exit codes.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) code: u8,
    /// The message; `None` if it was already printed.
    pub(crate) message: Option<String>,
}

impl Failure {
    const fn new(code: u8, message: String) -> Self {
        Self { code, message: Some(message) }
    }

    /// The cluster returned an error, or a call timed out.
    pub(crate) fn error(message: impl Into<String>) -> Self {
        Self::new(1, message.into())
    }

    /// There is no endpoint, or the login failed. etcdctl also uses this code for lease commands.
    pub(crate) fn connection(message: impl Into<String>) -> Self {
        Self::new(2, message.into())
    }

    /// Standard input is invalid.
    pub(crate) fn input(message: impl Into<String>) -> Self {
        Self::new(3, message.into())
    }

    /// A flag has an unsupported value (etcdctl's `ExitBadFeature`).
    pub(crate) fn feature(message: impl Into<String>) -> Self {
        Self::new(4, message.into())
    }

    /// A watch or a snapshot ended early.
    pub(crate) fn interrupted(message: impl Into<String>) -> Self {
        Self::new(5, message.into())
    }

    /// The arguments are invalid.
    pub(crate) fn args(message: impl Into<String>) -> Self {
        Self::new(128, message.into())
    }

    /// Exits with `code` and prints nothing more.
    pub(crate) const fn silent(code: u8) -> Self {
        Self { code, message: None }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::error(error_text(&error))
    }
}

/// Formats an error as etcdctl does: only the text for etcd's own errors, else as a gRPC status.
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

/// The context of a command before it connects to the cluster.
pub(crate) struct Shell<'h, H> {
    pub(crate) host: &'h H,
    pub(crate) input: Input,
}

/// The context of a command that is connected to the cluster.
pub(crate) struct Client<'h, H: Host> {
    pub(crate) host: &'h H,
    pub(crate) input: Input,
    pub(crate) format: Format,
    pub(crate) cluster: H::Cluster,
    target: Target,
    /// The user's name and password, to log in again when the token has ended.
    login: Option<AuthenticateRequest>,
    /// The connection with the newest token, once the token of `cluster` has ended.
    renewed: RefCell<Option<Rc<H::Cluster>>>,
}

impl<'h, H: Host> Shell<'h, H> {
    /// Connects and logs in, as the flags and environment variables specify.
    pub(crate) async fn connect(mut self) -> Result<Client<'h, H>, Failure> {
        apply_env(self.host, &mut self.input)?;
        if let Some(endpoint) = self.host.page_endpoint() {
            self.input.set_if_unset("endpoints", &endpoint);
        }
        let input = &self.input;
        if input.is_on("debug") {
            for flag in flags(&input.path[..1]) {
                let line = format!("{}={}\n", env_name(flag.name), shown_value(input, flag.name));
                self.host.print_error(line.as_bytes());
            }
        }
        let format = Format::from_name(input.text("write-out"), input.is_on("hex"))
            .ok_or_else(|| Failure::feature("unsupported output format"))?;
        let target = target(input)?;
        let login = login(self.host, input).await?;
        let cluster = self.host.connect(target.clone()).map_err(Failure::args)?;
        let Self { host, input } = self;
        let mut client = Client {
            host,
            input,
            format,
            cluster,
            target,
            login: None,
            renewed: RefCell::default(),
        };
        match login {
            Login::Anonymous => {}
            Login::Token(token) => client.set_token(token)?,
            Login::User(request) => {
                match client.call::<methods::Authenticate>(request.clone()).await {
                    Ok(answer) => {
                        client.set_token(answer.token)?;
                        client.login = Some(request);
                    }
                    Err(error) if error.text() == "etcdserver: authentication is not enabled" => {}
                    Err(error) => return Err(Failure::connection(error_text(&error))),
                }
            }
        }
        // The check follows the login, because only users may read the list of members.
        client.cluster.check_endpoints().await.map_err(Failure::args)?;
        Ok(client)
    }
}

/// The value of a flag, without the secrets in it.
fn shown_value(input: &Input, flag: &str) -> String {
    match (flag, input.text(flag)) {
        (_, "") => String::new(),
        ("password" | "auth-jwt-token", _) => HIDDEN.into(),
        ("user", user) => {
            user.split_once(':').map_or(user.into(), |(name, _)| format!("{name}:{HIDDEN}"))
        }
        ("endpoints", _) => endpoints(input).join(","),
        (_, value) => value.into(),
    }
}

fn endpoints(input: &Input) -> Vec<String> {
    input.list("endpoints").iter().map(|endpoint| without_login(endpoint)).collect()
}

/// Builds the connection settings from the flags.
fn target(input: &Input) -> Result<Target, Failure> {
    if !input.text("discovery-srv").is_empty() {
        let message = "--discovery-srv is not supported: list the members in --endpoints";
        return Err(Failure::feature(message));
    }
    let file = |flag: &str| Some(input.text(flag).to_owned()).filter(|path| !path.is_empty());
    let (authority, certificate) = (file("cacert"), file("cert").zip(file("key")));
    if certificate.is_none() && (input.is_set("cert") || input.is_set("key")) {
        return Err(Failure::error("KeyFile and CertFile must both be present"));
    }
    let has_tls_files = authority.is_some() || certificate.is_some();
    let endpoints = endpoints(input);
    if endpoints.is_empty() {
        return Err(Failure::connection("etcdclient: no available endpoints"));
    }
    Ok(Target {
        endpoints,
        dial_timeout: input.duration("dial-timeout"),
        keepalive_time: input.duration("keepalive-time"),
        keepalive_timeout: input.duration("keepalive-timeout"),
        token: None,
        tls: has_tls_files || !input.is_on("insecure-transport"),
        authority,
        certificate,
        skip_verify: input.is_on("insecure-skip-tls-verify"),
    })
}

/// How the user logs in.
enum Login {
    Anonymous,
    User(AuthenticateRequest),
    /// A token from an earlier login.
    Token(String),
}

async fn login<H: Host>(host: &H, input: &Input) -> Result<Login, Failure> {
    let (user, password) = (input.text("user"), input.text("password"));
    let (name, password) = match (input.text("auth-jwt-token"), user.split_once(':')) {
        ("", _) if user.is_empty() => return Ok(Login::Anonymous),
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
        self.with_command_timeout(&self.cluster, self.call_untimed::<M>(request)).await
    }

    /// Like [`call`](Self::call), but on the given connection.
    pub(crate) async fn call_at<M: Method>(
        &self,
        cluster: &H::Cluster,
        request: M::Request,
    ) -> Result<M::Response, Error> {
        self.with_command_timeout(cluster, self.call_untimed_at::<M>(cluster, request)).await
    }

    /// Runs `work` within `--command-timeout`. On a timeout, prints the connection error, if any.
    pub(crate) async fn with_command_timeout<T>(
        &self,
        cluster: &H::Cluster,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match self.with_timeout(self.input.duration("command-timeout"), work).await {
            Some(result) => result,
            None => {
                if let Some(why) = cluster.connection_error() {
                    self.host.print_error(format!("{why}\n").as_bytes());
                }
                Err(timed_out())
            }
        }
    }

    /// Sends a request, and waits for its answer without a timeout. If the token has ended, logs in
    /// again and repeats the request, as etcdctl does.
    pub(crate) async fn call_untimed<M: Method>(
        &self,
        request: M::Request,
    ) -> Result<M::Response, Error> {
        let renewed = self.renewed.borrow().clone();
        let cluster = renewed.as_deref().unwrap_or(&self.cluster);
        let Some(login) = &self.login else {
            return self.call_untimed_at::<M>(cluster, request).await;
        };
        let ended = match self.call_untimed_at::<M>(cluster, request.clone()).await {
            Err(error @ (Error::InvalidAuthToken | Error::AuthOldRevision)) => error,
            answer => return answer,
        };
        let connect = |token| {
            let target = Target { token, ..self.target.clone() };
            self.host.connect(target).map_err(|_| ended.clone())
        };
        let answer = connect(None)?.call::<methods::Authenticate>(login.clone()).await?;
        let cluster = Rc::new(connect(Some(answer.token))?);
        self.renewed.replace(Some(cluster.clone()));
        self.call_untimed_at::<M>(&cluster, request).await
    }

    /// Like [`call_untimed`](Self::call_untimed), but on the given connection.
    pub(crate) async fn call_untimed_at<M: Method>(
        &self,
        cluster: &H::Cluster,
        request: M::Request,
    ) -> Result<M::Response, Error> {
        let too_large = |action: &str, bytes: usize, limit: i64| {
            let message = format!("{action} message larger than max ({bytes} vs. {limit})");
            Error::Other(Code::ResourceExhausted, message)
        };
        let limit = self.size_limit("max-request-bytes", MAX_REQUEST_BYTES);
        if request.encoded_len() as i64 > limit {
            return Err(too_large("trying to send", request.encoded_len(), limit));
        }
        let answer = cluster.call::<M>(request).await?;
        let limit = self.size_limit("max-recv-bytes", MAX_RESPONSE_BYTES);
        match answer.encoded_len() as i64 > limit {
            true => Err(too_large("grpc: received", answer.encoded_len(), limit)),
            false => Ok(answer),
        }
    }

    fn size_limit(&self, flag: &str, default: i64) -> i64 {
        match self.input.number(flag) {
            0 => default,
            bytes => bytes,
        }
    }

    /// Runs `work` for at most this time. Returns `None` if it takes longer.
    pub(crate) async fn with_timeout<T>(
        &self,
        time: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        match select(pin!(work), pin!(self.host.sleep(time))).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        }
    }

    /// Opens a connection to a single endpoint, with the same settings.
    pub(crate) fn connect_to(&self, endpoint: &str) -> Result<H::Cluster, Failure> {
        let endpoints = vec![endpoint.to_owned()];
        let target = Target { endpoints, ..self.target.clone() };
        self.host.connect(target).map_err(Failure::args)
    }

    /// The settings for connecting to the first endpoint only.
    pub(crate) fn first_target(&self) -> Target {
        let endpoints = self.target.endpoints.iter().take(1).cloned().collect();
        Target { endpoints, ..self.target.clone() }
    }

    /// The endpoints as given by the user.
    pub(crate) fn endpoints(&self) -> &[String] {
        &self.target.endpoints
    }

    /// Prints an answer in the format that `--write-out` selects. The closure `simple` produces
    /// the output for the default format, which has that name.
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

    /// Prints formatted output. `None` means that the format is not supported, which is an error.
    pub(crate) fn print(&self, text: Option<Vec<u8>>) -> Result<(), Failure> {
        let unsupported = || format!("{} not supported as output format", self.format.name());
        self.host.print(&text.ok_or_else(|| Failure::feature(unsupported()))?);
        Ok(())
    }
}

/// Sets global flags from the environment variables `ETCDCTL_…`.
fn apply_env<H: Host>(host: &H, input: &mut Input) -> Result<(), Failure> {
    let names: Vec<&'static str> = flags(&input.path[..1]).map(|flag| flag.name).collect();
    for (name, value) in host.variables() {
        if !name.starts_with("ETCDCTL_") || value.is_empty() {
            continue;
        }
        match names.iter().find(|flag| env_name(flag) == name) {
            Some(flag) if input.is_set(flag) => {
                return Err(Failure::error(format!(
                    "both --{flag} and {name} are set: unset one of them"
                )));
            }
            Some(flag) => input.set_if_unset(flag, &value),
            // Do not warn about these: scripts for old etcdctl versions set `ETCDCTL_API`, and the
            // `watch` command reads `ETCDCTL_WATCH_…`.
            None if name == "ETCDCTL_API" || name.starts_with("ETCDCTL_WATCH_") => {}
            None => {
                let line = format!("Warning: {name} does not match any global flag\n");
                host.print_error(line.as_bytes());
            }
        }
    }
    Ok(())
}

fn env_name(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// Converts an argument to a string, replacing invalid UTF-8.
pub(crate) fn text(word: &Bytes) -> String {
    String::from_utf8_lossy(word).into_owned()
}

/// Parses a hexadecimal member id.
pub(crate) fn member_id(word: &Bytes) -> Result<u64, String> {
    go::hexadecimal(&text(word))
}
