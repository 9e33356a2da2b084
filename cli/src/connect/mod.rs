//! `quorate connect`: a loopback proxy through which the user's own clients reach a resource.
//!
//! The proxy terminates TLS and rewrites advertised addresses. Clients authenticate themselves, so
//! a web page that reaches a port gains no password. The ports still carry the user's right to
//! forward, and therefore accept only that user's processes.

mod args;
mod child;
mod client_config;
mod direct;
mod http_proxy;
mod kafka;
mod kinds;
mod listeners;
mod profile;
mod resp;
mod socket_owner;
mod tls;
mod upstream;
mod wrappers;

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use quorate_resource_client::{Access, ClientError, Member, Query, ResourceClient, Watch};

pub(crate) use args::ConnectArgs;
use child::Signals;
use client_config::ClientConfig;
pub(crate) use direct::Members;
use listeners::Listeners;
use profile::LOOPBACK;
use tls::Tls;
pub(crate) use tls::read_identity;
use upstream::{Route, Upstream};

const WATCH_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Serves until a signal arrives, or until the command exits.
pub(crate) async fn connect(client: &ResourceClient, args: ConnectArgs) -> Result<()> {
    connect_with(client, args, &|_, _| Ok(Vec::new())).await
}

/// Computes further arguments of the command from each protocol's local `HOST:PORT`, and from the
/// user and the password.
type ExtraArguments<'a> = &'a dyn Fn(&[String], Option<(&str, &str)>) -> Result<Vec<String>>;

pub(crate) async fn connect_with(
    client: &ResourceClient,
    args: ConnectArgs,
    extra: ExtraArguments<'_>,
) -> Result<()> {
    let (resource_type, name) = crate::selection::named_target(&args.kind, args.name.as_deref())?;
    let profile = kinds::profile(&resource_type.kind)?;
    profile.validate(&args)?;
    let title = format!("{}/{name}", resource_type.singular);
    let resource = client
        .get(resource_type, Some(client.namespace()), Some(name))
        .await?;
    let mut pods = client.watch(Query::pods_of(&resource));
    let profile = &profile.enabled_in(&resource["spec"]);
    profile.validate(&args)?;
    let access = Access::new(client, resource_type, resource);

    pods.next().await?;
    let members = members_of(&pods);
    let first = members.first().with_context(|| {
        let quorate = crate::invocation::command();
        format!("{title} has no pods; `{quorate} describe {title}` shows why")
    })?;
    client.check_port_forward(first).await?;
    if let Some(pod) = &args.member {
        let names = Vec::from_iter(members.iter().map(|it| it.name.as_str()));
        ensure!(
            names.contains(&pod.as_str()),
            "--member must be one of {}",
            names.join(", ")
        );
    }
    let route = args.member.clone().map_or(Route::Any, Route::Member);
    let credentials = if args.no_credentials {
        None
    } else {
        let read = (profile.credentials)(&access, &args).await;
        read.map_err(|error| {
            if error.downcast_ref().is_some_and(ClientError::is_forbidden) {
                return anyhow!("{error:#} (with --no-credentials, clients bring their own)");
            }
            error
        })?
    };
    ensure!(
        args.user.is_none() || credentials.is_some(),
        "{title} has no users: omit --user"
    );
    let tls = Tls::load(&access, args.cert.as_deref().zip(args.key.as_deref())).await?;
    let upstream = Arc::new(Upstream::new(client.clone(), tls, members));

    let (mut listeners, mut ports) = (Vec::new(), Vec::new());
    let requested = args.port.iter().copied().chain(std::iter::repeat(0));
    for (service, port) in profile.services.iter().zip(requested) {
        let of_service = Listeners::new(*service, upstream.clone());
        ports.push(of_service.listen(route.clone(), port)?);
        listeners.push(of_service);
    }

    // Before the credentials are written, so that a signal cannot leave them behind.
    let mut signals = Signals::new()?;
    let config = ClientConfig::write(profile, &ports, upstream.is_cluster(), credentials.as_ref())?;
    let command = match args.command.split_first() {
        Some((program, arguments)) => Some(config.command(program, arguments)?),
        None if args.shell => {
            let line = address_line(&title, &route, &listeners)?;
            eprintln!("{line}\nThe clients in this shell use these ports. `exit` disconnects.");
            Some(config.shell()?)
        }
        None => None,
    };
    if let Some(mut command) = command {
        let addresses: Vec<_> = ports
            .iter()
            .map(|port| format!("{LOOPBACK}:{port}"))
            .collect();
        let login = credentials
            .as_ref()
            .and_then(|it| Some((it.user.as_deref()?, &*it.secret)));
        command.args(extra(&addresses, login)?);
        let code = tokio::select! {
            code = child::run(command, &mut signals) => code?,
            () = async { loop { update_members(&mut pods, &access, &upstream).await } } => unreachable!(),
        };
        drop(config);
        std::process::exit(code);
    }

    let mut out = std::io::stdout();
    let line = address_line(&title, &route, &listeners)?;
    let footer = "Press Ctrl-C to disconnect. Each member also has its own ports:";
    out.write_all(format!("{line}\n\n{}\n{footer}\n", config.instructions()).as_bytes())?;
    let mut printed = std::collections::HashSet::new();
    loop {
        for member in upstream.members() {
            if printed.insert(member.name.clone()) {
                let route = Route::Member(member.name.clone());
                let line = address_line(&member.name, &route, &listeners)?;
                // A script may have closed the pipe after reading the first line.
                let _ = writeln!(out, "  {line}");
            }
        }
        tokio::select! {
            _ = signals.next() => return Ok(()),
            () = update_members(&mut pods, &access, &upstream) => {}
        }
    }
}

/// The pods that serve clients, by StatefulSet and ordinal.
fn members_of(pods: &Watch) -> Vec<Member> {
    let members = pods.objects().map(Member::of);
    let mut members: Vec<_> = members
        .filter(|member| member.port("client").is_some())
        .collect();
    members.sort_by_cached_key(|member| {
        (
            upstream::stateful_set(member).to_owned(),
            member.name.len(),
            member.name.clone(),
        )
    });
    members
}

/// Applies the next change of the pods. While the watch fails, the last members stay in use.
async fn update_members(pods: &mut Watch, access: &Access, upstream: &Upstream) {
    match pods.next().await {
        Ok(_) => upstream.set_members(members_of(pods)),
        Err(error) => {
            upstream.warn(&error.into());
            tokio::time::sleep(WATCH_RETRY_INTERVAL).await;
            // An error ends a watch.
            *pods = access.client().watch(Query::pods_of(access.resource()));
        }
    }
}

fn address_line(name: &str, route: &Route, listeners: &[Arc<Listeners>]) -> Result<String> {
    let mut line = name.to_owned();
    for of_service in listeners {
        let port = of_service.listen(route.clone(), 0)?;
        line += &format!("  {} {LOOPBACK}:{port}", of_service.service.protocol.name());
    }
    Ok(line)
}
