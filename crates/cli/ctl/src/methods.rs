//! One marker type for each of etcd's gRPC methods, with its path and message types. A browser has
//! no gRPC, so most methods also map to the messages of Kvorum's own protocol, `api::session`.

use api::Message;
use api::auth::*;
use api::cluster::*;
use api::follow::{FinishRequest, FinishResponse, VerifyRequest, VerifyResponse};
use api::kv::*;
use api::lease::*;
use api::maintenance::*;
use api::session::{Request, Response};
use api::watch::*;

/// A gRPC method of etcd.
pub trait Method: 'static {
    /// The request message.
    type Request: Message + Default + Clone + 'static;
    /// The response message. A streaming method returns several.
    type Response: Message + Default + 'static;
    /// The path of the method in gRPC.
    const PATH: &'static str;

    /// Converts the request to Kvorum's own protocol; `None` if that protocol lacks the method.
    #[must_use]
    fn to_session(_: Self::Request) -> Option<Request> {
        None
    }

    /// Converts a response from Kvorum's own protocol; `None` if it belongs to another method.
    #[must_use]
    fn from_session(_: Response) -> Option<Self::Response> {
        None
    }
}

macro_rules! methods {
    ($($name:ident($request:ident) -> $response:ident = $path:literal $(, $session:ident)?;)*) => {
        $(
            #[doc = concat!("`", $path, "`")]
            #[derive(Clone, Copy, Debug)]
            pub enum $name {}

            impl Method for $name {
                type Request = $request;
                type Response = $response;
                const PATH: &'static str = concat!("/etcdserverpb.", $path);
                $(
                    fn to_session(request: $request) -> Option<Request> {
                        Some(Request::$session(request))
                    }

                    fn from_session(response: Response) -> Option<$response> {
                        response.try_into().ok()
                    }
                )?
            }
        )*
    };
}

/// `Follow/Finish`, which etcd does not have.
#[derive(Clone, Copy, Debug)]
pub enum FollowFinish {}

impl Method for FollowFinish {
    type Request = FinishRequest;
    type Response = FinishResponse;
    const PATH: &'static str = "/kvorumpb.Follow/Finish";
}

/// `Follow/Verify`, which etcd does not have.
#[derive(Clone, Copy, Debug)]
pub enum FollowVerify {}

impl Method for FollowVerify {
    type Request = VerifyRequest;
    type Response = VerifyResponse;
    const PATH: &'static str = "/kvorumpb.Follow/Verify";
}

// The identifier after the path is the variant of `session::Request`, if there is one.
methods! {
    Range(RangeRequest) -> RangeResponse = "KV/Range", Range;
    RangeStream(RangeRequest) -> RangeStreamResponse = "KV/RangeStream";
    Put(PutRequest) -> PutResponse = "KV/Put", Put;
    DeleteRange(DeleteRangeRequest) -> DeleteRangeResponse = "KV/DeleteRange", DeleteRange;
    Txn(TxnRequest) -> TxnResponse = "KV/Txn", Txn;
    Compact(CompactionRequest) -> CompactionResponse = "KV/Compact", Compact;
    Watch(WatchRequest) -> WatchResponse = "Watch/Watch";

    LeaseGrant(LeaseGrantRequest) -> LeaseGrantResponse = "Lease/LeaseGrant", LeaseGrant;
    LeaseRevoke(LeaseRevokeRequest) -> LeaseRevokeResponse = "Lease/LeaseRevoke", LeaseRevoke;
    LeaseKeepAlive(LeaseKeepAliveRequest) -> LeaseKeepAliveResponse = "Lease/LeaseKeepAlive",
        LeaseKeepAlive;
    LeaseTimeToLive(LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse = "Lease/LeaseTimeToLive",
        LeaseTimeToLive;
    LeaseLeases(LeaseLeasesRequest) -> LeaseLeasesResponse = "Lease/LeaseLeases", LeaseLeases;

    MemberList(MemberListRequest) -> MemberListResponse = "Cluster/MemberList", MemberList;
    MemberAdd(MemberAddRequest) -> MemberAddResponse = "Cluster/MemberAdd",
        MemberAdd;
    MemberRemove(MemberRemoveRequest) -> MemberRemoveResponse = "Cluster/MemberRemove",
        MemberRemove;
    MemberUpdate(MemberUpdateRequest) -> MemberUpdateResponse = "Cluster/MemberUpdate",
        MemberUpdate;
    MemberPromote(MemberPromoteRequest) -> MemberPromoteResponse = "Cluster/MemberPromote",
        MemberPromote;

    Status(StatusRequest) -> StatusResponse = "Maintenance/Status", Status;
    Alarm(AlarmRequest) -> AlarmResponse = "Maintenance/Alarm", Alarm;
    HashKv(HashKvRequest) -> HashKvResponse = "Maintenance/HashKV", HashKv;
    Defragment(DefragmentRequest) -> DefragmentResponse = "Maintenance/Defragment", Defragment;
    MoveLeader(MoveLeaderRequest) -> MoveLeaderResponse = "Maintenance/MoveLeader", MoveLeader;
    Downgrade(DowngradeRequest) -> DowngradeResponse = "Maintenance/Downgrade";
    Snapshot(SnapshotRequest) -> SnapshotResponse = "Maintenance/Snapshot";

    AuthEnable(AuthEnableRequest) -> AuthEnableResponse = "Auth/AuthEnable", AuthEnable;
    AuthDisable(AuthDisableRequest) -> AuthDisableResponse = "Auth/AuthDisable", AuthDisable;
    AuthStatus(AuthStatusRequest) -> AuthStatusResponse = "Auth/AuthStatus", AuthStatus;
    Authenticate(AuthenticateRequest) -> AuthenticateResponse = "Auth/Authenticate", Authenticate;
    UserAdd(AuthUserAddRequest) -> AuthUserAddResponse = "Auth/UserAdd", UserAdd;
    UserGet(AuthUserGetRequest) -> AuthUserGetResponse = "Auth/UserGet", UserGet;
    UserList(AuthUserListRequest) -> AuthUserListResponse = "Auth/UserList", UserList;
    UserDelete(AuthUserDeleteRequest) -> AuthUserDeleteResponse = "Auth/UserDelete", UserDelete;
    UserChangePassword(AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse =
        "Auth/UserChangePassword", UserChangePassword;
    UserGrantRole(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse =
        "Auth/UserGrantRole", UserGrantRole;
    UserRevokeRole(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse =
        "Auth/UserRevokeRole", UserRevokeRole;
    RoleAdd(AuthRoleAddRequest) -> AuthRoleAddResponse = "Auth/RoleAdd", RoleAdd;
    RoleGet(AuthRoleGetRequest) -> AuthRoleGetResponse = "Auth/RoleGet", RoleGet;
    RoleList(AuthRoleListRequest) -> AuthRoleListResponse = "Auth/RoleList", RoleList;
    RoleDelete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse = "Auth/RoleDelete", RoleDelete;
    RoleGrantPermission(AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse =
        "Auth/RoleGrantPermission", RoleGrantPermission;
    RoleRevokePermission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse =
        "Auth/RoleRevokePermission", RoleRevokePermission;
}
