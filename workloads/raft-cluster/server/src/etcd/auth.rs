//! The Auth service.

use bytes::Bytes;
use quorate_etcd_proto::permission::Type;
use quorate_etcd_proto::{
    AuthRoleGetResponse, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest,
    AuthStatusResponse, AuthUserAddRequest, AuthUserChangePasswordRequest,
    AuthUserGrantRoleRequest, AuthUserListResponse, AuthUserRevokeRoleRequest, AuthenticateRequest,
    AuthenticateResponse, Empty, EtcdError, HeaderResponse, NameRequest, Permission, RoleRequest,
    RolesResponse,
};
use quorate_raft_cluster_core::Op;
use quorate_raft_cluster_core::auth::{AuthCommand, AuthOp, PasswordHash, ROOT, UserPassword};
use tonic::Code;

use super::call::Call;
use super::error::{Error, Result};
use crate::access::{Rights, password};

pub async fn authenticate(
    call: &Call,
    request: AuthenticateRequest,
) -> Result<AuthenticateResponse> {
    let access = &call.server.access;
    // The password file needs no quorum, so root can still inspect a cluster that has none.
    if !(request.name == ROOT && access.has_password_file()) {
        call.read_index().await?;
    }
    if !access.is_required() {
        return Err(EtcdError::AuthNotEnabled.into());
    }
    let identity = access
        .log_in(&request.name, request.password.as_bytes())
        .await;
    let token = identity
        .and_then(|it| access.token(&it, request.password.as_bytes()))
        .ok_or(EtcdError::AuthFailed)?;
    Ok(AuthenticateResponse {
        header: call.server.current_header()?,
        token,
    })
}

pub async fn enable(call: &Call, _: Empty) -> Result<HeaderResponse> {
    change(call, AuthOp::Enable(true)).await
}

pub async fn disable(call: &Call, _: Empty) -> Result<HeaderResponse> {
    if call.server.access.has_password_file() {
        return Err(Error::other(
            Code::FailedPrecondition,
            "spec.auth requires authentication; set auth.anonymous first",
        ));
    }
    change(call, AuthOp::Enable(false)).await
}

/// Needs no credentials, so that a client can find out whether to log in.
pub async fn status(call: &Call, _: Empty) -> Result<AuthStatusResponse> {
    call.read_index().await?;
    let state = call.server.replica.auth();
    Ok(AuthStatusResponse {
        header: call.server.current_header()?,
        enabled: state.enabled || call.server.access.has_password_file(),
        auth_revision: state.revision + 1,
    })
}

pub async fn user_add(call: &Call, request: AuthUserAddRequest) -> Result<HeaderResponse> {
    let password = match request.options {
        Some(options) if options.no_password => None,
        _ => Some(
            hash(
                call,
                &request.name,
                request.password,
                &request.hashed_password,
            )
            .await?,
        ),
    };
    change(
        call,
        AuthOp::UserAdd(UserPassword {
            name: request.name,
            password,
        }),
    )
    .await
}

pub async fn user_change_password(
    call: &Call,
    request: AuthUserChangePasswordRequest,
) -> Result<HeaderResponse> {
    let password = Some(
        hash(
            call,
            &request.name,
            request.password,
            &request.hashed_password,
        )
        .await?,
    );
    change(
        call,
        AuthOp::UserChangePassword(UserPassword {
            name: request.name,
            password,
        }),
    )
    .await
}

async fn hash(call: &Call, user: &str, password: String, hashed: &str) -> Result<PasswordHash> {
    if !hashed.is_empty() {
        return Err(Error::other(
            Code::InvalidArgument,
            "hashedPassword is not supported; send the password",
        ));
    }
    let access = &call.server.access;
    if user == ROOT && access.has_password_file() && !access.is_admin(None, password.as_bytes()) {
        return Err(Error::other(
            Code::FailedPrecondition,
            "root has the password of spec.auth; change it in that Secret",
        ));
    }
    Ok(password::hash(password).await)
}

pub async fn user_get(call: &Call, NameRequest { name }: NameRequest) -> Result<RolesResponse> {
    if matches!(call.begin_read(false).await?, Rights::Of(user, _) if *user != *name) {
        return Err(EtcdError::PermissionDenied.into());
    }
    let roles = call
        .server
        .replica
        .auth()
        .users
        .get(&name)
        .ok_or(EtcdError::UserNotFound)?
        .roles
        .clone();
    Ok(RolesResponse {
        header: call.server.current_header()?,
        roles,
    })
}

pub async fn user_list(call: &Call, _: Empty) -> Result<AuthUserListResponse> {
    call.begin_read(false).await?.check_root()?;
    let users = call.server.replica.auth().users.keys().cloned().collect();
    Ok(AuthUserListResponse {
        header: call.server.current_header()?,
        users,
    })
}

pub async fn role_get(
    call: &Call,
    RoleRequest { role }: RoleRequest,
) -> Result<AuthRoleGetResponse> {
    if matches!(call.begin_read(false).await?, Rights::Of(user, state) if !state.has_role(&user, &role))
    {
        return Err(EtcdError::PermissionDenied.into());
    }
    let mut perm = call
        .server
        .replica
        .auth()
        .roles
        .get(&role)
        .ok_or(EtcdError::RoleNotFound)?
        .permissions
        .clone();
    if role == ROOT {
        perm = vec![Permission {
            perm_type: Type::Readwrite.into(),
            key: Bytes::new(),
            range_end: "\0".into(),
        }];
    }
    Ok(AuthRoleGetResponse {
        header: call.server.current_header()?,
        perm,
    })
}

pub async fn role_list(call: &Call, _: Empty) -> Result<RolesResponse> {
    call.begin_read(false).await?.check_root()?;
    let roles = call.server.replica.auth().roles.keys().cloned().collect();
    Ok(RolesResponse {
        header: call.server.current_header()?,
        roles,
    })
}

pub async fn user_delete(call: &Call, request: NameRequest) -> Result<HeaderResponse> {
    change(call, AuthOp::UserDelete(request.name)).await
}

pub async fn user_grant_role(
    call: &Call,
    request: AuthUserGrantRoleRequest,
) -> Result<HeaderResponse> {
    change(call, AuthOp::UserGrantRole(request)).await
}

pub async fn user_revoke_role(
    call: &Call,
    request: AuthUserRevokeRoleRequest,
) -> Result<HeaderResponse> {
    change(call, AuthOp::UserRevokeRole(request)).await
}

pub async fn role_add(call: &Call, request: NameRequest) -> Result<HeaderResponse> {
    change(call, AuthOp::RoleAdd(request.name)).await
}

pub async fn role_delete(call: &Call, request: RoleRequest) -> Result<HeaderResponse> {
    change(call, AuthOp::RoleDelete(request.role)).await
}

pub async fn role_grant_permission(
    call: &Call,
    request: AuthRoleGrantPermissionRequest,
) -> Result<HeaderResponse> {
    change(call, AuthOp::RoleGrantPermission(request)).await
}

pub async fn role_revoke_permission(
    call: &Call,
    request: AuthRoleRevokePermissionRequest,
) -> Result<HeaderResponse> {
    change(call, AuthOp::RoleRevokePermission(request)).await
}

/// Commits a change. The method table requires root for it.
async fn change(call: &Call, op: AuthOp) -> Result<HeaderResponse> {
    let (header, _) = call.propose(Op::Auth(AuthCommand { op: Some(op) })).await?;
    Ok(HeaderResponse { header })
}
