//! The users that the operator generates for a CommitLog whose spec names no source of users.

use quorate_api::CommitLogSpec;
use quorate_api::commit_log::{AclOperation, AclResource, AclRule, CommitLogAuth, DeclaredUser};

use crate::common::auth::{ADMIN, APPLICATION, generated_secret};

fn has_generated_users(auth: &CommitLogAuth) -> bool {
    !auth.anonymous && auth.users_secret_name.is_none() && auth.client_ca_secret_name.is_none()
}

/// `spec.auth` with the generated Secret and super user filled in. `None` if clients are anonymous.
pub(super) fn resolved(auth: &CommitLogAuth, base: &str) -> Option<CommitLogAuth> {
    let mut resolved = auth.clone();
    if has_generated_users(auth) {
        let admin = format!("User:{ADMIN}");
        resolved.users_secret_name = Some(generated_secret(base));
        resolved.super_users.retain(|it| *it != admin);
        resolved.super_users.insert(0, admin);
    }
    (!auth.anonymous).then_some(resolved)
}

/// `spec.users`, and the rights of [`APPLICATION`] unless they are declared there. It has no right
/// on the cluster, so it cannot change ACLs, users or quotas.
pub(super) fn declared(spec: &CommitLogSpec) -> Vec<DeclaredUser> {
    let mut users = spec.users.clone();
    if has_generated_users(&spec.auth) && users.iter().all(|it| it.name != APPLICATION) {
        let resources = [
            AclResource::Topic,
            AclResource::Group,
            AclResource::TransactionalId,
        ];
        let acls = resources.map(|resource| AclRule {
            resource,
            name: Some("*".into()),
            operations: vec![AclOperation::All],
            deny: false,
            host: None,
        });
        users.push(DeclaredUser {
            name: APPLICATION.into(),
            acls: acls.into(),
            ..DeclaredUser::default()
        });
    }
    users
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn spec(value: Value) -> CommitLogSpec {
        from_value(value).unwrap()
    }

    #[test]
    fn the_shortest_spec_has_a_super_user_and_an_application_without_cluster_rights() {
        let spec = spec(json!({}));
        let auth = resolved(&spec.auth, "a-clg").unwrap();
        assert_eq!(auth.users_secret_name.as_deref(), Some("a-clg-auth"));
        assert_eq!(auth.super_users, ["User:admin"]);
        let [user] = &declared(&spec)[..] else {
            panic!("there is not one user");
        };
        assert_eq!(user.name, "app");
        assert!(
            user.acls
                .iter()
                .all(|it| it.resource != AclResource::Cluster)
        );
    }

    #[test]
    fn nothing_is_generated_beside_other_users() {
        let own = json!({ "usersSecretName": "u", "superUsers": ["User:root"] });
        for auth in [own, json!({ "anonymous": true })] {
            let spec = spec(json!({ "auth": auth }));
            assert_eq!(declared(&spec), []);
            assert!(resolved(&spec.auth, "a-clg").is_none_or(|it| it == spec.auth));
        }
        let narrowed = spec(json!({ "users": [{ "name": "app" }] }));
        assert_eq!(declared(&narrowed), narrowed.users);
    }
}
