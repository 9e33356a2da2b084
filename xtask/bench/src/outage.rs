//! Installs the peers and the clients of the outage benchmark, and runs its Python program.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum, value_parser};
use quorate_devtools::shipped::build_release;
use quorate_devtools::{target_folder, tool};
use quorate_testkit::commit_log::Kafka;
use quorate_testkit::{cached, redis_py_path};

/// Measures what a killed leader and a rolling restart cost a client, beside etcd, Valkey and Kafka.
#[derive(Debug, Args)]
#[command(
    after_help = "Requires Go, Java, Maven, pip and micromamba. Example:\n  cargo xtask bench outage raft-cluster cache --rounds 5"
)]
pub struct Bench {
    /// The kinds to measure, one at a time.
    #[arg(value_enum, default_values = ["raft-cluster", "cache", "commit-log"])]
    kinds: Vec<Kind>,
    /// How often each outage is repeated.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// A folder with `quorate` and the members' binaries, to use instead of building them.
    #[arg(long)]
    bin_dir: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    RaftCluster,
    Cache,
    CommitLog,
}

impl Bench {
    /// Runs the benchmark.
    pub fn run(&self, root: &Path) -> Result<()> {
        let binaries = self.bin_dir.clone().map_or_else(build_release, Ok)?;
        let confluent_kafka = cached(
            "confluent-kafka-2.17.0",
            "python3 -m pip install -q --target . confluent-kafka==2.17.0",
        )?;
        let python_path = format!("{}:{}", redis_py_path()?, confluent_kafka.display());
        for kind in &self.kinds {
            let mut python = Command::new("python3");
            python.env("PYTHONPATH", &python_path).args(["-B", "-u"]);
            python.arg(root.join("xtask/bench/outage/main.py"));
            python.arg(format!("--rounds={}", self.rounds));
            python.arg(format!("{kind:?}")).arg(&binaries);
            match kind {
                Kind::RaftCluster => {
                    python.arg(quorate_cluster::binary(root, "etcd")?);
                    python.arg("--etcd-client").arg(build_etcd_client(root)?)
                }
                Kind::Cache => python.arg(install_valkey()?),
                Kind::CommitLog => python.arg(Kafka::get()?.libraries),
            };
            let status = python.status().context("cannot run python3")?;
            ensure!(status.success(), "the benchmark of {kind:?} failed");
        }
        Ok(())
    }
}

/// Builds in the module of the etcd server, which pins the client's version too.
fn build_etcd_client(root: &Path) -> Result<PathBuf> {
    let module = root.join("xtask/modules/etcd");
    let module = module.to_str().context("non-UTF-8 path")?;
    let program = target_folder()?.join("outage-etcd-client");
    let output = program.to_str().context("non-UTF-8 path")?;
    let source = "../../bench/outage/etcd_client.go";
    tool::run("go", &["-C", module, "build", "-o", output, source])?;
    Ok(program)
}

fn install_valkey() -> Result<PathBuf> {
    let install = "micromamba create -qy -p $PWD/env -c conda-forge valkey-server=9.1.0";
    Ok(cached("valkey-9.1.0", install)?.join("env/bin/valkey-server"))
}
