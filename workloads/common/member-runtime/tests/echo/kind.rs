//! A minimal server on the shared member runtime, without Raft: a TCP echo server with the common settings, TLS, health endpoints
//! and a graceful shutdown.

use std::future::pending;
use std::io;
use std::process::ExitCode;
use std::time::Duration;

use quorate_member_runtime::{Acceptor, CommonSettings, Incoming, Kind, Member};
use quorate_server_base::config::{ConfigErrors, Program, Settings};
use quorate_server_base::health::StatusSource;
use quorate_server_base::member_info::MemberInfo;
use quorate_wire::MemberStatus;
use tokio_util::sync::CancellationToken;

const KIND: Kind = Kind {
    name: "Echo",
    version: "1",
    feature_level: 1,
    stalled_after: Duration::MAX,
    requires_peer_name: true,
};

#[derive(clap::Args, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EchoSettings {
    #[command(flatten)]
    #[serde(flatten)]
    common: CommonSettings,
    /// Port for clients
    #[arg(long, default_value_t = 7070)]
    client_port: u16,
}

impl Settings for EchoSettings {
    fn check(&self, errors: &mut ConfigErrors) {
        let ports = [("client_port", self.client_port)];
        self.common.check(&ports, errors);
    }
}

struct Status(MemberInfo, CancellationToken);

impl StatusSource for Status {
    fn status(&self) -> MemberStatus {
        self.0.status(String::new(), self.readiness().is_ok())
    }

    fn readiness(&self) -> Result<(), String> {
        match self.1.is_cancelled() {
            true => Err("the member is stopping".into()),
            false => Ok(()),
        }
    }
}

async fn echo(incoming: Incoming) -> io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(incoming.handshake().await?);
    tokio::io::copy(&mut reader, &mut writer).await.map(drop)
}

pub async fn run(settings: EchoSettings) -> anyhow::Result<()> {
    let member = Member::start(KIND, &settings.common)?;
    let clients = member.bind_public("client", settings.client_port).await?;
    let status = Status(member.info.clone(), member.stop.clone());
    member.serve_health(member.bind_health().await?, status);
    let acceptor = Acceptor::new("client", clients, member.info.tls.clone(), 1024);
    let service = async {
        let connections = acceptor.run(member.stop.cancelled(), echo).await;
        connections.wait().await;
        anyhow::Ok(())
    };
    member.serve(service, pending()).await
}

pub fn main() -> ExitCode {
    let program = Program {
        name: "echo",
        version: KIND.version,
        about: "An echo server",
    };
    quorate_server_base::program::main(program, run, |_| None)
}
