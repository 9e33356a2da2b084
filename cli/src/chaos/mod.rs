//! `quorate chaos`: runs Chaos Mesh experiments, on local processes or through Chaos Mesh.

mod alerts;
mod expected;
mod experiment;
mod fault;
mod kubernetes;
mod local;
mod namespace;
mod observer;
mod target;

use anyhow::{anyhow, bail, ensure};
use quorate_resource_client::ResourceClient;
use tokio::signal::unix::{SignalKind, signal};

use crate::args::{ChaosArgs, ChaosCommand};
use crate::manifest;
use crate::tally::{shorten, summary};

use experiment::Experiment;
use kubernetes::ChaosObject;

pub(crate) async fn chaos(client: &ResourceClient, args: ChaosArgs) -> anyhow::Result<()> {
    let ChaosCommand::Run(args) = args.command;
    let manifest = manifest::read(std::slice::from_ref(&args.file))?;
    ensure!(manifest.errors.is_empty(), "{}", summary(&manifest.errors));
    let [document] = manifest.documents.as_slice() else {
        bail!(
            "{} holds {} experiments; name a file with exactly one",
            args.file.display(),
            manifest.documents.len()
        );
    };
    let invalid = |error: anyhow::Error| anyhow!(shorten(&format!("{error:#}")));
    let document = namespace::resolve(document, client.explicit_namespace(), client.namespace())
        .map_err(invalid)?;
    // Install the handlers before injecting: the default action of a signal would leave the fault.
    let mut hangup = signal(SignalKind::hangup())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupted = async || {
        tokio::select! {
            _ = hangup.recv() => {}
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let Some(dir) = client.state_dir() else {
        let object = ChaosObject::read(document, args.seconds).map_err(invalid)?;
        return kubernetes::run(client, &object, interrupted).await;
    };
    let experiment = Experiment::read(&document, args.seconds).map_err(invalid)?;
    tokio::select! {
        result = local::run(client, dir, &experiment) => result,
        () = interrupted() => bail!("interrupted: the fault was removed"),
    }
}
