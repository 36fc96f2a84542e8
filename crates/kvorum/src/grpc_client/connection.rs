//! gRPC connections to another cluster, for `bench` and discovery: in clear text or with TLS, and
//! with a user's token if one is needed. Flags are named as in etcd's benchmark tool and etcdctl.

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use ctl::Target;
use etcd_grpc::etcdserverpb::AuthenticateRequest;
use etcd_grpc::etcdserverpb::auth_client::AuthClient;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::grpc_client::address::{Address, connect};
use crate::grpc_client::members::root_cause;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that adds the user's token to each call.
pub(crate) type Connection = InterceptedService<Channel, Token>;

/// Flags for the connections to members.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ConnectionArgs {
    /// CA certificates that the certificates of members are checked against, in PEM
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) cacert: Option<String>,
    /// The client certificate, in PEM
    #[arg(long, global = true, value_name = "FILE", requires = "key")]
    pub(crate) cert: Option<String>,
    /// The private key of the client certificate, in PEM
    #[arg(long, global = true, value_name = "FILE", requires = "cert")]
    pub(crate) key: Option<String>,
    /// What precedes `cacert`, `cert` and `key` in the flags that the user has given.
    #[arg(skip = "--")]
    pub(crate) flag_prefix: &'static str,
    /// Accept any certificate of a member
    #[arg(long, global = true)]
    pub(crate) insecure_skip_tls_verify: bool,
    /// Whether an endpoint without a scheme gets TLS, also without any of the flags above.
    #[arg(skip)]
    pub(crate) requires_tls: bool,
    /// The user, as NAME:PASSWORD
    #[arg(long, global = true, value_name = "USER")]
    pub(crate) user: Option<String>,
}

/// The token that identifies the user, if one has logged in.
#[derive(Clone, Default)]
pub(crate) struct Token(Option<MetadataValue<Ascii>>);

impl Interceptor for Token {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

impl ConnectionArgs {
    /// Opens `count` connections, distributed over these members.
    pub(crate) async fn connect(
        &self,
        endpoints: &[String],
        count: usize,
    ) -> Result<Vec<Connection>> {
        let target = Target {
            endpoints: endpoints.to_vec(),
            authority: self.cacert.clone(),
            certificate: self.cert.clone().zip(self.key.clone()),
            flag_prefix: Some(self.flag_prefix),
            skip_verify: self.insecure_skip_tls_verify,
            tls: self.requires_tls
                || self.cacert.is_some()
                || self.cert.is_some()
                || self.insecure_skip_tls_verify,
            ..Target::default()
        };
        let mut channels = Vec::new();
        for name in endpoints.iter().cycle().take(count) {
            let address = Address::parse(name, &target).map_err(|why| anyhow!("{why}"))?;
            let endpoint = Endpoint::from_shared(address.url())?.connect_timeout(CONNECT_TIMEOUT);
            let connector = tower::service_fn(move |_| connect(address.clone()));
            let channel = endpoint.connect_with_connector(connector).await;
            channels
                .push(channel.map_err(|error| {
                    anyhow!("{name} cannot be reached: {}", root_cause(&error))
                })?);
        }
        let token = self.token(&channels[0]).await?;
        let connection = |channel| InterceptedService::new(channel, token.clone());
        Ok(channels.into_iter().map(connection).collect())
    }

    /// Logs in the user, if the flags name one.
    async fn token(&self, channel: &Channel) -> Result<Token> {
        let Some(user) = &self.user else { return Ok(Token::default()) };
        let (name, password) = user.split_once(':').context("--user must be NAME:PASSWORD")?;
        let (name, password) = (name.to_owned(), password.to_owned());
        let request = AuthenticateRequest { name: name.clone(), password, ..<_>::default() };
        let answer = AuthClient::new(channel.clone()).authenticate(request).await;
        let answer = answer.map_err(|status| anyhow!("{name} cannot log in: {}", status.message()));
        Ok(Token(Some(answer?.into_inner().token.parse()?)))
    }
}
