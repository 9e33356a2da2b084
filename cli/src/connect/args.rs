//! The arguments of `quorate connect`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Default, Args)]
pub(crate) struct ConnectArgs {
    /// KIND, or KIND/NAME.
    pub kind: String,
    /// The resource's name, unless given as KIND/NAME.
    pub name: Option<String>,
    /// The local port of each protocol, in the printed order. 0 is any free port. [default: 0]
    #[arg(short, long, value_name = "PORT", value_delimiter = ',')]
    pub port: Vec<u16>,
    /// The Cache or CommitLog user whose password is read. [default: `default` or the first ACL
    /// user; the first super user]
    #[arg(long, value_name = "NAME", group = "identity")]
    pub user: Option<String>,
    /// The JobQueue tenant whose token is read. [default: the first]
    #[arg(long, value_name = "NAME", group = "identity")]
    pub tenant: Option<String>,
    /// Reads the token of a JobQueue's administrator.
    #[arg(long, group = "identity")]
    pub admin: bool,
    /// A client certificate in PEM format, to present to a CommitLog.
    #[arg(long, value_name = "FILE", group = "identity", requires = "key")]
    pub cert: Option<PathBuf>,
    /// The private key of --cert.
    #[arg(long, value_name = "FILE", requires = "cert",
          conflicts_with_all = ["user", "tenant", "admin", "no_credentials"])]
    pub key: Option<PathBuf>,
    /// Reads no password or token. Clients bring their own.
    #[arg(long, group = "identity")]
    pub no_credentials: bool,
    /// The pod that the ports lead to, such as one in another region. [default: the first ready one]
    #[arg(long, value_name = "POD")]
    pub member: Option<String>,
    /// Starts $SHELL, in which curl, redis-cli, etcdctl, kcat and aws reach the resource.
    #[arg(long, conflicts_with = "command")]
    pub shell: bool,
    /// A command to run with the addresses and credentials in its environment.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

impl ConnectArgs {
    /// The given flag that only some kinds accept.
    pub(super) fn identity_flag(&self) -> Option<&'static str> {
        let flags = [
            ("--user", self.user.is_some()),
            ("--tenant", self.tenant.is_some()),
            ("--admin", self.admin),
            ("--cert", self.cert.is_some()),
        ];
        flags
            .into_iter()
            .find_map(|(flag, is_given)| is_given.then_some(flag))
    }
}
