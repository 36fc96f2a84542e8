//! Starts a [`Cluster`], and connects clients to its members.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use kvorum::testing::{Cluster, ClusterBuilder};
use tonic::transport::Channel;

use super::{Hub, LONG_ELECTION_MS};

pub(crate) const NAMES: [&str; 3] = ["m1", "m2", "m3"];

/// Starts three members with long timeouts.
pub(crate) async fn start() -> Cluster {
    long_timeouts(builder()).start().await.expect("start the cluster")
}

/// Starts three members with the product's election timeout, for a test of a failover or of what
/// else depends on it, such as the shortest lease.
pub(crate) async fn start_with_short_timeouts() -> Cluster {
    builder().start().await.expect("start the cluster")
}

/// Starts three members that reach each other only through a hub, as those in browsers do.
pub(crate) async fn behind(hub: &Hub) -> Cluster {
    long_timeouts(relayed(hub)).start().await.expect("start the cluster")
}

/// Like [`behind`], with the timeouts of [`start_with_short_timeouts`].
pub(crate) async fn behind_with_short_timeouts(hub: &Hub) -> Cluster {
    relayed(hub).start().await.expect("start the cluster")
}

/// Gives the members timeouts that a busy machine does not reach.
pub(crate) fn long_timeouts(builder: ClusterBuilder) -> ClusterBuilder {
    builder.flag("election-timeout", LONG_ELECTION_MS)
}

fn relayed(hub: &Hub) -> ClusterBuilder {
    builder().behind_relay(&format!("http://{}", hub.address()))
}

/// Sets bcrypt's lowest cost, so that tests with passwords run fast. Failovers are those of real
/// servers, which these tests are about.
fn builder() -> ClusterBuilder {
    Cluster::builder().flag("bcrypt-cost", "4").quick_failover()
}

/// Clients of the member with a name.
pub(crate) trait Clients {
    fn address(&self, member: &str) -> String;

    fn channel(&self, member: &str) -> Channel {
        let url = format!("http://{}", self.address(member));
        Channel::from_shared(url).expect("a URL").connect_lazy()
    }

    fn kv(&self, member: &str) -> KvClient<Channel> {
        KvClient::new(self.channel(member))
    }

    fn maintenance(&self, member: &str) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.channel(member))
    }

    async fn status(&self, member: &str) -> pb::StatusResponse {
        self.maintenance(member).status(pb::StatusRequest {}).await.expect("a status").into_inner()
    }
}

impl Clients for Cluster {
    fn address(&self, member: &str) -> String {
        self.endpoint(member).expect("a member").trim_start_matches("http://").into()
    }
}
