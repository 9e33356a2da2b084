//! The arguments of `quorate net`.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Subcommand};
use quorate_net_policy::Protocol;

#[derive(Debug, Args)]
pub(crate) struct NetArgs {
    #[command(subcommand)]
    pub(super) command: NetCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum NetCommand {
    /// Prints `allowed` or `denied` for a connection, then the NetworkPolicy that decides.
    ///
    /// It reads the Kubernetes cluster, or with -f only the manifests. With -f and -k it answers as if the manifests had been
    /// applied to the cluster. It sends no packet, and exits with 0 for both answers.
    #[command(
        after_help = "Examples:\n  quorate net explain web-0 db-0:5432\n  quorate net explain shop/deploy/web data/svc/db:5432 -f manifests/\n  quorate net explain web-0 10.0.0.53:53/udp\n  quorate net explain web-0 db-0:5432 -k -f new-policy.yaml"
    )]
    Explain(ExplainArgs),
}

#[derive(Debug, Args)]
pub(super) struct ExplainArgs {
    /// The client: [NAMESPACE/]POD, [NAMESPACE/]KIND/NAME or an IP address.
    ///
    /// KIND is pod, service, a workload such as deployment, or a Quorate kind.
    #[arg(value_name = "POD")]
    pub source: Target,
    /// The server in the same form, with a port's number or name. Add /udp or /sctp unless it is TCP.
    #[arg(value_name = "POD:PORT")]
    pub destination: Destination,
    /// YAML or JSON files, or directories of them; `-` is standard input. Repeatable.
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

/// One end of the connection, as written.
#[derive(Clone, Debug)]
pub(super) enum Target {
    Address(IpAddr),
    /// One to three segments.
    Path(Vec<String>),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unbracketed = text.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        if let Ok(address) = unbracketed.unwrap_or(text).parse() {
            return Ok(Self::Address(address));
        }
        let segments: Vec<String> = text.split('/').map(Into::into).collect();
        if segments.len() > 3 || segments.iter().any(|it| it.is_empty() || it.contains(':')) {
            return Err("write [NAMESPACE/]POD, [NAMESPACE/]KIND/NAME or an IP address".into());
        }
        Ok(Self::Path(segments))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Destination {
    pub target: Target,
    pub port: Port,
    pub protocol: Protocol,
}

#[derive(Clone, Debug)]
pub(super) enum Port {
    Number(u16),
    Name(String),
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}

impl FromStr for Destination {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (target, port) = (text.rsplit_once(':')).ok_or("add a port, as in db-0:5432")?;
        let (port, protocol) = port.split_once('/').unwrap_or((port, "TCP"));
        let protocol = protocol.to_ascii_uppercase().parse();
        let port = match port.parse() {
            Ok(number @ 1..) => Port::Number(number),
            _ if port.contains(|c: char| c.is_ascii_lowercase()) => Port::Name(port.into()),
            _ => return Err("the port must be a number from 1 to 65535, or a name".into()),
        };
        Ok(Self {
            target: target.parse()?,
            port,
            protocol: protocol.map_err(|_| "the protocol must be tcp, udp or sctp")?,
        })
    }
}
