//! Arguments of `quorate kafka`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::acls::{AclArgs, principal};
use super::reset::ResetArgs;
use super::topics::{AlterTopicArgs, CreateTopicArgs};

#[derive(Debug, Args)]
pub(crate) struct KafkaArgs {
    #[command(subcommand)]
    pub command: KafkaCommand,
    /// The CommitLog to connect to, if the namespace has several.
    #[arg(long, global = true, value_name = "NAME")]
    pub of: Option<String>,
    /// Bootstrap servers of a remote CommitLog or a Kafka cluster.
    #[arg(
        long,
        global = true,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        conflicts_with_all = ["of", "context", "kubeconfig"]
    )]
    pub at: Vec<String>,
    /// The CA certificate in PEM format. With `--at`, it enables TLS. [default: the CommitLog's CA]
    #[arg(long, global = true, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// Authenticates as this user with SCRAM-SHA-512. The password is read from KAFKA_PASSWORD, or else from the CommitLog's Secret. [default: its first super user]
    #[arg(long, global = true, value_name = "NAME")]
    pub user: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum KafkaCommand {
    /// Lists topics, or the leader, replicas and ISR of each partition of one topic.
    Topics {
        /// The topic whose partitions to show.
        topic: Option<String>,
    },
    /// Lists the configs of a topic, and where each value comes from.
    Configs {
        /// The topic.
        topic: String,
    },
    /// Creates a topic.
    CreateTopic(CreateTopicArgs),
    /// Adds partitions to a topic, or changes its configs.
    AlterTopic(AlterTopicArgs),
    /// Deletes a topic with all its records.
    DeleteTopic {
        /// The topic.
        topic: String,
    },
    /// Produces each line of standard input as a record.
    ///
    /// The producer is idempotent and uses acks=all: each line is written once and in order, even if a broker fails.
    Produce {
        /// The topic. It is created if it does not exist.
        topic: String,
        /// Splits each line into key and value at this separator. Keys are partitioned with murmur2, as in the Java client.
        #[arg(long, value_name = "SEPARATOR")]
        keys: Option<String>,
    },
    /// Prints the last records of a topic.
    Tail {
        /// The topic.
        topic: String,
        /// The number of records per partition.
        #[arg(long, value_name = "RECORDS", default_value_t = 10)]
        tail: u64,
        /// Prints all records.
        #[arg(long, conflicts_with = "tail")]
        all: bool,
        /// Streams new records.
        #[arg(short, long)]
        follow: bool,
        /// Also prints partition, offset and key.
        #[arg(long)]
        keys: bool,
    },
    /// Prints the latest value of each key of a topic, now or as of an offset or a time.
    Replay(ReplayArgs),
    /// Lists consumer groups with their state, member count and lag.
    Groups,
    /// Shows a consumer group's committed offset, lag and consumer for each partition.
    Lag {
        /// The group.
        group: String,
    },
    /// Shows how a consumer group's offsets would change, and with --execute changes them.
    ResetOffsets(ResetArgs),
    /// Lists ACLs.
    Acls {
        /// Lists only those of this NAME or User:NAME.
        #[arg(value_name = "PRINCIPAL", value_parser = principal)]
        owner: Option<String>,
    },
    /// Allows or denies operations to a user.
    CreateAcl(AclArgs),
    /// Deletes the ACLs that `create-acl` creates with the same arguments.
    DeleteAcl(AclArgs),
    /// Reads every record, verifies checksums, and checks that no offset is missing from an uncompacted topic.
    Verify {
        /// The topics to verify. The default is all.
        topics: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    /// The topic. Records without a key are skipped.
    pub topic: String,
    /// Replays only this partition.
    #[arg(long)]
    pub partition: Option<i32>,
    /// The last offset to apply.
    #[arg(long)]
    pub offset: Option<i64>,
    /// Skips records with a later timestamp than this, such as 2026-05-01T12:00:00Z.
    #[arg(long)]
    pub time: Option<jiff::Timestamp>,
}
