//! The arguments of `quorate kv`.

use std::ffi::OsString;
use std::io::{self, Read};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use clap::{Args, Subcommand, ValueEnum};

#[derive(Debug, Args)]
pub(crate) struct KvArgs {
    #[command(subcommand)]
    pub(super) command: KvCommand,
    /// The resource as NAME or KIND/NAME, if the namespace has several.
    #[arg(long, global = true, value_name = "NAME")]
    pub(super) of: Option<String>,
    /// The URLs of members, for a direct connection. A password is read from QUORATE_KV_PASSWORD.
    #[arg(long, global = true, env = "QUORATE_KV_URL", value_name = "URL", value_delimiter = ',', conflicts_with_all = ["of", "namespace", "context", "kubeconfig"])]
    pub(super) at: Vec<String>,
    /// The CA certificate for https URLs.
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) ca: Option<PathBuf>,
    /// The name to verify in the certificate, if it differs from the URL's host.
    #[arg(long, global = true, value_name = "NAME", requires = "ca")]
    pub(super) server_name: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(super) enum KvCommand {
    /// Prints a key's value, and exits with 1 if there is none.
    Get {
        /// The key.
        key: OsString,
        #[command(flatten)]
        options: ReadOptions,
    },
    /// Sets a key, and prints the revision or version.
    Put {
        /// The key.
        key: OsString,
        /// The value. Without it, standard input is read.
        #[arg(allow_negative_numbers = true)]
        value: Option<OsString>,
        /// Deletes the key after this long, such as 90s or 7d.
        #[arg(long, value_name = "DURATION", value_parser = crate::units::seconds::<u64>)]
        ttl: Option<u64>,
        #[command(flatten)]
        options: WriteOptions,
    },
    /// Deletes a key, and prints the revision or version.
    Delete {
        /// The key.
        key: OsString,
        #[command(flatten)]
        options: WriteOptions,
    },
    /// Prints the revision, key and value of each key with a prefix.
    List {
        /// The prefix. [default: all keys]
        prefix: Option<OsString>,
        #[command(flatten)]
        options: ReadOptions,
        /// The output format.
        #[arg(short, long, value_enum, default_value_t)]
        output: Format,
    },
    /// Prints each change of a key, and continues on another member after a failure (RaftCluster).
    Watch {
        /// The key. [default: all keys]
        key: Option<OsString>,
        /// Watches all keys that begin with KEY.
        #[arg(long)]
        prefix: bool,
        /// The first revision to print. [default: the next]
        #[arg(long, value_name = "REVISION")]
        from: Option<u64>,
        /// The output format.
        #[arg(short, long, value_enum, default_value_t)]
        output: Format,
    },
    /// Copies a running etcd into an empty RaftCluster, or DynamoDB tables into a KvStore.
    ///
    /// A RaftCluster follows etcd until you stop its writers and press Ctrl-C, and prints the last
    /// revision. Keys keep their revisions and leases. It refuses other writes meanwhile.
    ///
    /// A KvStore reads any DynamoDB endpoint, or a folder in DynamoDB's JSON export format. Requests
    /// are signed with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN and AWS_REGION.
    ///
    /// The import ends by comparing all keys, and fails if any differ. An interrupted import can be
    /// run again.
    #[command(
        after_help = "Examples:\n  quorate kv import --from http://127.0.0.1:2379\n  quorate kv import --from http://127.0.0.1:8000 --table orders --follow"
    )]
    Import(ImportArgs),
    /// Copies a KvStore's DynamoDB tables to another DynamoDB endpoint, or to a folder.
    ///
    /// A folder gets DynamoDB's JSON export format. Requests to an endpoint are signed as for
    /// `import`. The export ends by comparing all items, and fails if any differ. An interrupted
    /// export resumes when it is run again.
    #[command(after_help = "Example:\n  quorate kv export --to ./tables")]
    Export(ExportArgs),
    /// Prints the table, status, size in bytes and ARN of each DynamoDB stream (KvStore).
    ///
    /// The size is that of one replica, before compression. The stream of a deleted table is listed
    /// for 24 hours.
    Streams {
        /// The table. [default: all tables]
        table: Option<String>,
    },
    /// Deletes the old records of a table's DynamoDB streams, also on a full disk (KvStore).
    ///
    /// It prints the number of deleted records and the ARN of each stream. A consumer that has not
    /// read them gets TrimmedDataAccessException.
    #[command(after_help = "Example:\n  quorate kv trim-stream orders --older-than 1h")]
    TrimStream {
        /// The table, which may have been deleted, or the ARN of one stream.
        stream: String,
        /// Keeps the newer records. 0s deletes all.
        #[arg(long, value_name = "DURATION", value_parser = crate::units::seconds::<u64>)]
        older_than: u64,
    },
}

impl KvCommand {
    /// Whether the arguments can only mean DynamoDB tables.
    pub fn needs_dynamodb(&self) -> bool {
        let Self::Import(args @ ImportArgs { copy, from, .. }) = self else {
            return matches!(
                self,
                Self::Export(_) | Self::Streams { .. } | Self::TrimStream { .. }
            );
        };
        copy.follow
            || args.read_capacity.is_some()
            || copy.profile.is_some()
            || copy.overwrite
            || copy.parallel.is_some()
            || copy.checkpoint.is_some()
            || !copy.table.is_empty()
            || Path::new(&from.join(",")).is_dir()
    }
}

#[derive(Debug, Args)]
pub(super) struct ImportArgs {
    /// The client URLs of etcd's members, the URLs of a DynamoDB endpoint, or a folder of exports.
    #[arg(long, required = true, value_name = "SOURCE", value_delimiter = ',')]
    pub from: Vec<String>,
    /// The source's CA certificate, if it is not a public one.
    #[arg(long, value_name = "FILE")]
    pub from_ca: Option<PathBuf>,
    /// A client certificate to present to etcd.
    #[arg(long, value_name = "FILE", requires = "from_key")]
    pub from_cert: Option<PathBuf>,
    /// The key of that certificate.
    #[arg(long, value_name = "FILE", requires = "from_cert")]
    pub from_key: Option<PathBuf>,
    /// An etcd user that may read all keys. Its password is read from ETCDCTL_PASSWORD.
    #[arg(long, value_name = "NAME")]
    pub from_user: Option<String>,
    /// The most read capacity units per second that the source's tables are read with (KvStore). [default: no limit]
    #[arg(long, value_name = "UNITS")]
    pub read_capacity: Option<NonZeroU32>,
    /// The URL of the source's Streams API, for a FIPS, dual-stack or VPC endpoint of AWS (KvStore).
    #[arg(long, value_name = "URL", requires = "follow")]
    pub streams_endpoint: Option<String>,
    #[command(flatten)]
    pub copy: CopyOptions,
}

#[derive(Debug, Args)]
pub(super) struct ExportArgs {
    /// The URLs of a DynamoDB endpoint, or a folder.
    #[arg(long, required = true, value_name = "TARGET", value_delimiter = ',')]
    pub to: Vec<String>,
    /// The endpoint's CA certificate, if it is not a public one.
    #[arg(long, value_name = "FILE")]
    pub to_ca: Option<PathBuf>,
    #[command(flatten)]
    pub copy: CopyOptions,
}

#[derive(Debug, Args)]
pub(super) struct CopyOptions {
    /// A DynamoDB table to copy; repeatable (KvStore). [default: all]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub table: Vec<String>,
    /// The AWS profile whose credentials the other endpoint gets (KvStore). [default: AWS_ACCESS_KEY_ID, then AWS_PROFILE]
    #[arg(long, value_name = "NAME")]
    pub profile: Option<String>,
    /// How many segments or files are copied at once (KvStore). [default: 8]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=64))]
    pub parallel: Option<u8>,
    /// Also copies into tables that have items, and replaces those with the same key (KvStore).
    #[arg(long)]
    pub overwrite: bool,
    /// The file that an interrupted copy resumes from (KvStore). [default: kv-COMMAND.checkpoint]
    #[arg(long, value_name = "FILE")]
    pub checkpoint: Option<PathBuf>,
    /// Copies later changes from the source's streams, until you stop its writers and press Ctrl-C (KvStore).
    #[arg(long)]
    pub follow: bool,
    /// Finishes without Ctrl-C, once the source has had no write for this long.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::seconds::<u64>)]
    pub idle: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub(super) enum Format {
    /// Fields separated by tabs, with control characters escaped.
    #[default]
    Text,
    /// JSON lines, with keys and values in base64.
    Json,
}

#[derive(Debug, Args)]
pub(super) struct TableOptions {
    /// The table (KvStore). [default: default]
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// The consistency level (KvStore). [default: strong]
    #[arg(long, value_name = "LEVEL", value_parser = ["strong", "eventual", "local"])]
    consistency: Option<String>,
    /// How many replicas must answer an eventual request (KvStore). [default: a majority]
    #[arg(long, value_name = "COUNT", requires = "consistency")]
    quorum: Option<u32>,
}

impl TableOptions {
    /// The options with their names as query parameters. `quorum` is `r` or `w`.
    pub fn parameters(self, quorum: &str) -> Vec<(&str, Option<String>)> {
        vec![
            ("table", self.table),
            ("consistency", self.consistency),
            (quorum, self.quorum.map(|it| it.to_string())),
        ]
    }

    pub fn is_empty(&self) -> bool {
        self.table.is_none() && self.consistency.is_none()
    }
}

#[derive(Debug, Args)]
pub(super) struct ReadOptions {
    /// Reads one replica, without a leader. The result may be out of date.
    #[arg(long, conflicts_with_all = ["consistency", "quorum"])]
    pub stale: bool,
    #[command(flatten)]
    pub table: TableOptions,
}

#[derive(Debug, Args)]
pub(super) struct WriteOptions {
    /// Requires the key to have this revision or version; 0 means that it must not exist.
    #[arg(long, visible_alias = "if-version", value_name = "REVISION")]
    pub if_revision: Option<u64>,
    #[command(flatten)]
    pub table: TableOptions,
}

/// The value of `put`: the argument, or else standard input.
pub(super) fn read_value(argument: Option<OsString>) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    match argument {
        Some(value) => bytes = value.into_encoded_bytes(),
        None => _ = io::stdin().read_to_end(&mut bytes)?,
    }
    Ok(bytes.into())
}
