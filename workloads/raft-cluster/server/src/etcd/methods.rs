//! The table of all methods, which drives gRPC, the JSON gateway and the recorded surface.

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use quorate_grpc::unary::prefixed;

use super::call::{Call, Chunks, Response};
use super::error::Result;
use super::metrics::MethodLabels;
use super::{auth, cluster, election, kv, lease, maintenance, range, snapshot, watch};
use crate::reply_memory;

pub struct Method {
    /// The gRPC path.
    pub path: &'static str,
    /// The paths in the JSON gateway, below `/v3/`.
    pub json_paths: &'static [&'static str],
    pub kind: Kind,
    pub needs: Needs,
    pub handler: Handler,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A unary call that counts towards the SLOs.
    Unary,
    /// A unary call that may wait or fail by design.
    Slow,
    Streaming,
    Bidirectional,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// The role root, which is checked before the handler runs.
    Root,
    /// Rights that the handler checks.
    Rights,
}

pub enum Handler {
    Message(fn(Call, Bytes) -> BoxFuture<'static, Result<Response>>),
    Stream(fn(Call, Chunks) -> BoxFuture<'static, Result<Response>>),
}

impl Method {
    /// The names of the service and the method.
    pub fn names(&self) -> (&'static str, &'static str) {
        self.path[1..]
            .split_once('/')
            .expect("a gRPC path has two parts")
    }

    pub fn labels(&self) -> MethodLabels {
        let (service, name) = self.names();
        [name, service, self.kind.grpc_type()]
    }
}

impl Kind {
    pub fn grpc_type(self) -> &'static str {
        match self {
            Self::Unary | Self::Slow => "unary",
            Self::Streaming => "server_stream",
            Self::Bidirectional => "bidi_stream",
        }
    }
}

/// Adapts a handler: `unary` returns a message, `raw` a [`Response`], and `stream` also takes a stream.
macro_rules! handler {
    (unary $handle:path) => {
        Handler::Message(|call, request| {
            Box::pin(async move {
                let response = $handle(&call, Message::decode(request)?).await?;
                Ok(Response::Message(reply_memory::charge(prefixed(&response))))
            })
        })
    };
    (raw $handle:path) => {
        Handler::Message(|call, request| {
            Box::pin(async move { $handle(&call, Message::decode(request)?).await })
        })
    };
    (stream $handle:path) => {
        Handler::Stream(|call, requests| Box::pin($handle(call, requests)))
    };
}

macro_rules! methods {
    ($($path:literal [$($json:literal)*] $kind:ident $needs:ident $shape:ident $handle:path,)*) => {
        &[$(Method {
            path: $path,
            json_paths: &[$($json),*],
            kind: Kind::$kind,
            needs: Needs::$needs,
            handler: handler!($shape $handle),
        }),*]
    };
}

/// The most frequent methods come first, because the search is linear.
pub static METHODS: &[Method] = methods! {
    "/etcdserverpb.KV/Range" ["kv/range"]
        Unary Rights raw range::range,
    "/etcdserverpb.KV/Put" ["kv/put"]
        Unary Rights raw kv::put,
    "/etcdserverpb.KV/Txn" ["kv/txn"]
        Unary Rights raw kv::txn,
    "/etcdserverpb.KV/DeleteRange" ["kv/deleterange"]
        Unary Rights raw kv::delete_range,
    "/etcdserverpb.KV/Compact" ["kv/compaction"]
        Slow Root unary kv::compact,
    "/etcdserverpb.Watch/Watch" ["watch"]
        Bidirectional Rights stream watch::watch,
    "/etcdserverpb.Lease/LeaseGrant" ["lease/grant"]
        Unary Rights unary lease::grant,
    "/etcdserverpb.Lease/LeaseRevoke" ["lease/revoke" "kv/lease/revoke"]
        Unary Rights unary lease::revoke,
    "/etcdserverpb.Lease/LeaseKeepAlive" ["lease/keepalive"]
        Bidirectional Rights stream lease::keep_alive,
    "/etcdserverpb.Lease/LeaseTimeToLive" ["lease/timetolive" "kv/lease/timetolive"]
        Unary Rights raw lease::time_to_live,
    "/etcdserverpb.Lease/LeaseLeases" ["lease/leases" "kv/lease/leases"]
        Unary Rights unary lease::leases,
    "/v3lockpb.Lock/Lock" ["lock/lock"]
        Slow Rights unary election::lock,
    "/v3lockpb.Lock/Unlock" ["lock/unlock"]
        Unary Rights unary election::unlock,
    "/v3electionpb.Election/Campaign" ["election/campaign"]
        Slow Rights unary election::campaign,
    "/v3electionpb.Election/Proclaim" ["election/proclaim"]
        Slow Rights unary election::proclaim,
    "/v3electionpb.Election/Leader" ["election/leader"]
        Slow Rights unary election::leader,
    "/v3electionpb.Election/Observe" ["election/observe"]
        Streaming Rights raw election::observe,
    "/v3electionpb.Election/Resign" ["election/resign"]
        Slow Rights unary election::resign,
    "/etcdserverpb.Cluster/MemberList" ["cluster/member/list"]
        Unary Rights unary cluster::member_list,
    "/etcdserverpb.Cluster/MemberAdd" ["cluster/member/add"]
        Unary Root unary cluster::refuse_change,
    "/etcdserverpb.Cluster/MemberRemove" ["cluster/member/remove"]
        Unary Root unary cluster::refuse_change,
    "/etcdserverpb.Cluster/MemberUpdate" ["cluster/member/update"]
        Unary Root unary cluster::refuse_change,
    "/etcdserverpb.Cluster/MemberPromote" ["cluster/member/promote"]
        Unary Root unary cluster::refuse_change,
    "/etcdserverpb.Maintenance/Alarm" ["maintenance/alarm"]
        Unary Rights unary maintenance::alarm,
    "/etcdserverpb.Maintenance/Status" ["maintenance/status"]
        Unary Rights unary maintenance::status,
    "/etcdserverpb.Maintenance/Defragment" ["maintenance/defragment"]
        Slow Root unary maintenance::defragment,
    "/etcdserverpb.Maintenance/Hash" ["maintenance/hash"]
        Slow Root unary maintenance::hash,
    "/etcdserverpb.Maintenance/HashKV" ["maintenance/hashkv"]
        Slow Root unary maintenance::hash_kv,
    "/etcdserverpb.Maintenance/Snapshot" ["maintenance/snapshot"]
        Streaming Root raw snapshot::snapshot,
    "/etcdserverpb.Maintenance/MoveLeader" ["maintenance/transfer-leadership"]
        Slow Root unary maintenance::move_leader,
    "/etcdserverpb.Maintenance/Downgrade" ["maintenance/downgrade"]
        Unary Root unary cluster::refuse_downgrade,
    "/etcdserverpb.Auth/Authenticate" ["auth/authenticate"]
        Slow Rights unary auth::authenticate,
    "/etcdserverpb.Auth/AuthEnable" ["auth/enable"]
        Unary Root unary auth::enable,
    "/etcdserverpb.Auth/AuthDisable" ["auth/disable"]
        Unary Root unary auth::disable,
    "/etcdserverpb.Auth/AuthStatus" ["auth/status"]
        Unary Rights unary auth::status,
    "/etcdserverpb.Auth/UserAdd" ["auth/user/add"]
        Slow Root unary auth::user_add,
    "/etcdserverpb.Auth/UserGet" ["auth/user/get"]
        Unary Rights unary auth::user_get,
    "/etcdserverpb.Auth/UserList" ["auth/user/list"]
        Unary Rights unary auth::user_list,
    "/etcdserverpb.Auth/UserDelete" ["auth/user/delete"]
        Unary Root unary auth::user_delete,
    "/etcdserverpb.Auth/UserChangePassword" ["auth/user/changepw"]
        Slow Root unary auth::user_change_password,
    "/etcdserverpb.Auth/UserGrantRole" ["auth/user/grant"]
        Unary Root unary auth::user_grant_role,
    "/etcdserverpb.Auth/UserRevokeRole" ["auth/user/revoke"]
        Unary Root unary auth::user_revoke_role,
    "/etcdserverpb.Auth/RoleAdd" ["auth/role/add"]
        Unary Root unary auth::role_add,
    "/etcdserverpb.Auth/RoleGet" ["auth/role/get"]
        Unary Rights unary auth::role_get,
    "/etcdserverpb.Auth/RoleList" ["auth/role/list"]
        Unary Rights unary auth::role_list,
    "/etcdserverpb.Auth/RoleDelete" ["auth/role/delete"]
        Unary Root unary auth::role_delete,
    "/etcdserverpb.Auth/RoleGrantPermission" ["auth/role/grant"]
        Unary Root unary auth::role_grant_permission,
    "/etcdserverpb.Auth/RoleRevokePermission" ["auth/role/revoke"]
        Unary Root unary auth::role_revoke_permission,
};
