//! Finds the credentials of a Cache.

use anyhow::{Context, Result};
use quorate_plan::cache::parse_acl_user;
use quorate_resource_client::Access;

use crate::credentials::Credentials;

/// Those of `user`, or else the shared password or a user of the ACL file. `None` without
/// authentication.
pub async fn credentials(access: &Access, user: Option<&str>) -> Result<Option<Credentials>> {
    if user.is_none_or(|user| user == "default")
        && let Some(credentials) = Credentials::shared_password(access).await?
    {
        return Ok(Some(credentials));
    }
    let Some(name) = access.resource()["spec"]["acl"]["secretName"].as_str() else {
        return Ok(None);
    };
    let secret = access.secret(name).await?;
    let file = secret
        .get("users.acl")
        .with_context(|| format!("the Secret {name} has no key users.acl"))?;
    acl_user(&String::from_utf8_lossy(file), user)
        .map(Some)
        .with_context(|| {
            let user = user.map_or("user".into(), |user| format!("user {user}"));
            format!("the Secret {name} has no enabled {user} with an unhashed password")
        })
}

/// The wanted user of an ACL file. Without one, `default` or else the first usable user.
fn acl_user(file: &str, wanted: Option<&str>) -> Option<Credentials> {
    let users = file.lines().filter_map(parse_acl_user);
    let (user, password) = users
        .filter(|(user, _)| wanted.is_none_or(|wanted| wanted == *user))
        .min_by_key(|(user, _)| *user != "default")?;
    Some(Credentials {
        user: Some(user.into()),
        secret: password.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_a_user_that_can_log_in() {
        let file = "user old off >a\nuser hashed on #00\nuser shop on >B >c <c ~*\nuser ops on >d";
        let password = |file, user| acl_user(file, user).map(|it| it.secret);
        assert_eq!(password(file, None).unwrap(), "B");
        assert_eq!(password(file, Some("ops")).unwrap(), "d");
        assert_eq!(
            password("user a on >a\nuser default on >e", None).unwrap(),
            "e"
        );
        for user in ["old", "hashed", "missing"] {
            assert_eq!(password(file, Some(user)), None);
        }
    }
}
