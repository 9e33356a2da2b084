//! The Cluster service. The operator owns membership and versions, so clients can only list members.

use quorate_etcd_proto::{
    Empty, EtcdError, HeaderResponse, Member, MemberListRequest, MemberListResponse,
};
use quorate_multi_raft::{GroupAccess, parse_id};
use quorate_wire::Suffrage;
use tonic::Code;

use super::call::Call;
use super::error::{Error, Result};

/// Needs no credentials, unlike in current etcd. Clients such as Patroni 4.0 discover the members
/// before they log in.
pub async fn member_list(call: &Call, request: MemberListRequest) -> Result<MemberListResponse> {
    if request.linearizable {
        call.read_index().await?;
    }
    let (server, settings) = (&call.server, &call.server.settings);
    let configured = server
        .group
        .status()
        .ok_or(EtcdError::Stopped)?
        .configuration
        .members;
    let members = configured.into_iter().filter_map(|member| {
        let url = |port| settings.member_url(&server.resolver, &member.address, port);
        Some(Member {
            id: parse_id(&member.id)?.0,
            peer_ur_ls: vec![url(settings.raft.peer_port)?],
            client_ur_ls: vec![url(settings.etcd_port?)?],
            is_learner: member.suffrage == Suffrage::Learner,
            name: member.name,
        })
    });
    Ok(MemberListResponse {
        header: server.current_header()?,
        members: members.collect(),
    })
}

pub async fn refuse_change(call: &Call, _: Empty) -> Result<HeaderResponse> {
    let why = format!(
        "the operator manages the members; run `quorate scale {} --replicas N`",
        resource(call)
    );
    Err(Error::other(Code::FailedPrecondition, why))
}

pub async fn refuse_downgrade(call: &Call, _: Empty) -> Result<HeaderResponse> {
    let why = format!(
        "the operator manages the version; run `quorate rollout undo {}`",
        resource(call)
    );
    Err(Error::other(Code::FailedPrecondition, why))
}

/// A member is named after its resource and its ordinal.
fn resource(call: &Call) -> String {
    let name = call
        .server
        .settings
        .common
        .name
        .rsplit_once('-')
        .map_or("NAME", |(name, _)| name);
    format!("raftcluster/{name}")
}
