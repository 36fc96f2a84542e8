//! etcd's gRPC services, over the messages of [`api`].
//!
//! `proto/` has etcd's definitions (v3.7). Only the services are generated from them; the messages
//! are the structs of [`api`].

mod codec;
mod error;
mod request;

pub use error::to_status;
pub use request::Encoded;

/// The answer of calls that return an empty message without a header.
pub type Empty = ();

/// etcd's main services, with their clients and messages.
pub mod etcdserverpb {
    pub use api::auth::*;
    pub use api::cluster::*;
    pub use api::kv::*;
    pub use api::lease::*;
    pub use api::maintenance::*;
    pub use api::watch::*;

    #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
    #[allow(clippy::use_self, clippy::redundant_closure_for_method_calls)]
    mod generated {
        tonic::include_proto!("etcdserverpb");
    }
    pub use generated::*;
}

/// Locks.
pub mod v3lockpb {
    pub use api::lock::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};

    #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
    #[allow(clippy::use_self, clippy::redundant_closure_for_method_calls)]
    mod generated {
        tonic::include_proto!("v3lockpb");
    }
    pub use generated::*;
}

/// Elections.
pub mod v3electionpb {
    pub use api::lock::{
        CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse,
        ProclaimRequest, ProclaimResponse, ResignRequest, ResignResponse,
    };

    #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
    #[allow(clippy::use_self, clippy::redundant_closure_for_method_calls)]
    mod generated {
        tonic::include_proto!("v3electionpb");
    }
    pub use generated::*;
}

/// Calls that etcd does not have.
pub mod kvorumpb {
    pub use api::follow::{FinishRequest, FinishResponse, VerifyRequest, VerifyResponse};

    #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
    #[allow(clippy::use_self, clippy::redundant_closure_for_method_calls)]
    mod generated {
        tonic::include_proto!("kvorumpb");
    }
    pub use generated::*;
}
