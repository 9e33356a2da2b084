//! Arguments of `quorate stream`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Args)]
pub(crate) struct StreamArgs {
    #[command(subcommand)]
    pub(super) command: StreamCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum StreamCommand {
    /// Checks a script and prints its plan.
    Explain {
        /// The script, or - for standard input. [default: that of the running StreamProcessor]
        file: Option<PathBuf>,
        /// The StreamProcessor, if the namespace has several.
        #[arg(long, value_name = "NAME", conflicts_with = "file")]
        of: Option<String>,
    },
    /// Runs a script on this machine and prints its rows. It writes to no topic.
    Run(RunArgs),
}

#[derive(Debug, Args)]
pub(super) struct RunArgs {
    /// The script, or - for standard input. It may have SELECT statements.
    pub file: PathBuf,
    /// Stops after this many rows.
    #[arg(long, value_name = "ROWS", value_parser = clap::value_parser!(u64).range(1..))]
    pub limit: Option<u64>,
    /// The CommitLog of tables that name no brokers, if the namespace has several.
    #[arg(long, value_name = "NAME")]
    pub of: Option<String>,
    /// Bootstrap servers to use instead of a CommitLog.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', conflicts_with_all = ["of", "kubernetes", "context", "kubeconfig"])]
    pub at: Vec<String>,
    /// The schema registry of tables that name none.
    #[arg(long, value_name = "URL", requires = "at")]
    pub registry_url: Option<String>,
    /// Connects to --at with TLS, and trusts the public CAs.
    #[arg(long, requires = "at")]
    pub tls: bool,
    /// Connects to --at with TLS. The folder has ca.crt, or tls.crt and tls.key, or all three.
    #[arg(long, value_name = "DIR", requires = "at")]
    pub tls_dir: Option<String>,
    /// The SASL user. With --at, the password is read from KAFKA_PASSWORD. [default: the CommitLog's first super user]
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    /// The SASL mechanism.
    #[arg(long, value_name = "NAME", requires = "user", default_value = "SCRAM-SHA-512", value_parser = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"])]
    pub mechanism: String,
}
