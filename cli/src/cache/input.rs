//! Turns the arguments into the source of an import or a comparison.

use anyhow::{Context, Result, ensure};
use quorate_redis_import::{Input, Login, Reporter, Source};

use super::args::CommonArgs;
use crate::outbound::outbound;

/// A flag would show the password in the process list.
const PASSWORD_VARIABLE: &str = "REDISCLI_AUTH";

pub(super) fn input(args: &CommonArgs, reporter: Reporter) -> Result<Input> {
    let Some(url) = &args.from else {
        return Ok(Input::Files(args.file.clone()));
    };
    ensure!(
        !url.contains('@'),
        "--from takes no credentials: use --from-user and {PASSWORD_VARIABLE}"
    );
    let url: http::Uri = url.parse().context("--from is not a URL")?;
    let is_tls = url.scheme_str() == Some("rediss");
    ensure!(
        is_tls || url.scheme_str() == Some("redis"),
        "--from must begin with redis:// or rediss://"
    );
    let identity = args.from_cert.as_deref().zip(args.from_key.as_deref());
    ensure!(
        is_tls || (args.from_ca.is_none() && identity.is_none()),
        "--from-ca and --from-cert need a --from that begins with rediss://"
    );
    ensure!(
        url.path() == "/" && url.query().is_none(),
        "--from must end after the port: all databases are imported"
    );
    let host = url.host().context("--from has no host")?;
    let has_port = url.authority().is_some_and(|it| it != host);
    ensure!(
        has_port == url.port().is_some(),
        "--from has an invalid port"
    );
    let tls = is_tls.then(|| outbound(args.from_ca.as_deref(), identity));
    let password = std::env::var(PASSWORD_VARIABLE)
        .ok()
        .filter(|it| !it.is_empty());
    let user = args.from_user.clone();
    ensure!(
        user.is_none() || password.is_some(),
        "--from-user needs {PASSWORD_VARIABLE}"
    );
    let seed = (
        host.trim_matches(['[', ']']).into(),
        url.port_u16().unwrap_or(6379),
    );
    let login = password.map(|password| Login { user, password });
    let source = Source::new(seed, tls.transpose()?, login, reporter);
    Ok(Input::Server(Box::new(source)))
}
