//! `quorate console`, and the console of `quorate up`.

use std::fs::File;
use std::io::Write;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context, Result, ensure};
use clap::Args;
use quorate_console::{Console, Options, Token};
use quorate_local::StateDir;
use quorate_resource_client::ResourceClient;
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

use crate::output::print;
use crate::status::args::PrometheusArgs;

/// Where `quorate lab run` writes by default.
const DEFAULT_REPORTS: &str = "lab-runs";

#[derive(Debug, Args)]
pub(crate) struct ConsoleArgs {
    /// The port on 127.0.0.1. [default: a free one]
    #[arg(long)]
    port: Option<u16>,
    /// The folder that holds the lab's runs. [default: ./lab-runs]
    #[arg(long, value_name = "DIR")]
    reports: Option<PathBuf>,
    #[command(flatten)]
    prometheus: PrometheusArgs,
}

/// Serves until a signal arrives.
pub(crate) async fn console(client: ResourceClient, args: ConsoleArgs) -> Result<()> {
    if let Some(folder) = &args.reports {
        ensure!(
            folder.is_dir(),
            "--reports: {} is not a folder",
            folder.display()
        );
    }
    let prometheus = args.prometheus.settings()?;
    // Later failures appear in the browser, but a wrong context should fail here.
    if let Err(error) = client.version().await
        && error.is_host_failure()
    {
        return Err(error.into());
    }
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let console = Console::start(Options {
        client,
        listener: listen(args.port.unwrap_or(0), "--port")?,
        token: Token::generate()?,
        reports: absolute(args.reports.unwrap_or(DEFAULT_REPORTS.into()))?,
        prometheus,
    })?;
    print(&format!(
        "console: {}\nPress Ctrl-C to stop it.\n",
        console.url()
    ))?;
    tokio::select! {
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

fn listen(port: u16, flag: &str) -> Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).with_context(|| {
        format!("the console cannot listen on port {port}; choose another with {flag}")
    })
}

/// The URL of a state folder's console. It is kept, so that an open page reconnects to the next `up`.
#[derive(Serialize, Deserialize)]
struct Address {
    port: u16,
    token: Token,
}

impl Address {
    /// `None` also for a damaged file, which costs only a new URL.
    fn read(file: &Path) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(file).ok()?).ok()
    }

    fn write(&self, file: &Path) -> std::io::Result<()> {
        let mut options = File::options();
        let options = options.write(true).create(true).truncate(true).mode(0o600);
        options.open(file)?.write_all(&serde_json::to_vec(self)?)
    }
}

/// Binds `--console-port`, so that `up` fails before it starts any member.
pub(crate) fn listen_for_up(port: u16) -> Result<TcpListener> {
    listen(port, "--console-port")
}

/// Starts the console of `up`, by default at the state folder's previous URL.
pub(crate) fn start_for_up(dir: &StateDir, requested: Option<TcpListener>) -> Result<Console> {
    let file = dir.console_file();
    let previous = Address::read(&file);
    let listener = requested.or_else(|| listen_for_up(previous.as_ref()?.port).ok());
    let listener = listener.map_or_else(|| listen_for_up(0), Ok)?;
    let port = listener.local_addr()?.port();
    // An open page has sent its token to whatever took the previous port.
    let token = previous.filter(|it| it.port == port).map(|it| it.token);
    let address = Address {
        port,
        token: token.map_or_else(Token::generate, Ok)?,
    };
    let written = address.write(&file);
    written.with_context(|| format!("cannot write {}", file.display()))?;
    Console::start(Options {
        client: ResourceClient::local(dir.clone(), crate::warn),
        listener,
        token: address.token,
        reports: absolute(DEFAULT_REPORTS)?,
        prometheus: None,
    })
}
