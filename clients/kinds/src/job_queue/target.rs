//! The connection options of a JobQueue client, which are also the flags of `quorate jobs`.

use std::path::PathBuf;

use clap::Args;

/// Which JobQueue to use, and as whom.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Connection")]
pub struct Target {
    /// The JobQueue, if the namespace has several.
    #[arg(long, global = true, value_name = "NAME")]
    pub of: Option<String>,
    /// The tenant whose token is read from its Secret. [default: the first]
    #[arg(long, global = true, env = "QUORATE_TENANT")]
    pub tenant: Option<String>,
    /// Use the administrator's token. It sees all tenants, or the one in --tenant.
    #[arg(long, global = true)]
    pub admin: bool,
    /// The URLs of schedulers, for a direct connection. The token comes from QUORATE_TOKEN or --token-file.
    #[arg(long, global = true, env = "QUORATE_JOBS_URL", value_name = "URL", value_delimiter = ',', conflicts_with_all = ["of", "namespace", "context", "kubeconfig", "admin"])]
    pub at: Vec<String>,
    /// A file with the token.
    #[arg(long, global = true, value_name = "FILE", conflicts_with = "admin")]
    pub token_file: Option<PathBuf>,
    /// The CA certificate for https URLs.
    #[arg(long, global = true, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// The name to verify in the certificate, if it differs from the URL's host.
    #[arg(long, global = true, value_name = "NAME", requires = "ca")]
    pub server_name: Option<String>,
}
