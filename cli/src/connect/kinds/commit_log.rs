//! The client ports and credentials of a CommitLog.

use anyhow::{Result, ensure};
use quorate_kind_clients::commit_log::login;
use quorate_kind_clients::credentials::Credentials;
use quorate_resource_client::Access;
use serde::Deserialize;

use crate::connect::args::ConnectArgs;
use crate::connect::profile::{BodyLinks, Profile, Protocol, Service};

pub(super) const PROFILE: Profile = Profile {
    kind: "CommitLog",
    services: &[
        Service::new("client", Protocol::Kafka),
        Service::new("http", Protocol::Http(Some(LINKS))),
    ],
    flags: &["--user", "--cert"],
    credentials: |access, args| Box::pin(credentials(access, args)),
    example_path: "/topics",
    has_grpc: false,
    cli_variables: None,
};

async fn credentials(access: &Access, args: &ConnectArgs) -> Result<Option<Credentials>> {
    let auth = access.auth();
    if args.cert.is_some() {
        ensure!(
            auth["clientCaSecretName"].is_string(),
            "--cert needs a CommitLog with auth.clientCaSecretName"
        );
        return Ok(None);
    }
    ensure!(
        auth.is_null() || auth["usersSecretName"].is_string(),
        "this CommitLog accepts only client certificates: pass --cert and --key"
    );
    let login = login(access, args.user.as_deref()).await?;
    Ok(login.map(|(user, secret)| Credentials {
        user: Some(user),
        secret,
    }))
}

const LINKS: BodyLinks = BodyLinks {
    path_prefixes: &["/topics/", "/groups"],
    find: find_links,
};

/// The fields of a response that name other brokers. No response has both.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Links<'a> {
    #[serde(borrow)]
    partitions: Vec<Partition<'a>>,
    #[serde(borrow)]
    more_at: Vec<&'a str>,
}

#[derive(Deserialize)]
struct Partition<'a> {
    at: Option<&'a str>,
}

fn find_links(body: &str) -> Vec<&str> {
    let Ok(links) = serde_json::from_str::<Links<'_>>(body) else {
        return Vec::new();
    };
    links
        .partitions
        .iter()
        .filter_map(|it| it.at)
        .chain(links.more_at)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_have_no_links() {
        let body = r#"{"partitions": [{"records": [{"value": {"at": "a"}}]}, {"at": "b"}]}"#;
        assert_eq!(find_links(body), ["b"]);
        assert_eq!(find_links(r#"{"groups": [], "moreAt": ["c"]}"#), ["c"]);
    }
}
