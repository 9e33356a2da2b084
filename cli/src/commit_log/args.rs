//! What `quorate kafka` takes.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Args)]
pub(crate) struct TopicsArgs {
    #[command(subcommand)]
    pub command: TopicsCommand,
    /// Which CommitLog of the running `up`, if there are several.
    #[arg(long, global = true, value_name = "NAME")]
    pub of: Option<String>,
    /// Where it lives.
    #[arg(short, long, global = true, default_value = "default")]
    pub namespace: String,
    /// Brokers that run elsewhere, or Kafka's: any of them do.
    #[arg(
        long,
        global = true,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        conflicts_with = "of"
    )]
    pub at: Vec<String>,
    /// The authority that signed the certificates of such brokers, in PEM form: TLS is spoken with them. What runs here is trusted by
    /// what its resource names.
    #[arg(long, global = true, value_name = "FILE", requires = "at")]
    pub ca: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TopicsCommand {
    /// Lists topics; of one, who keeps and leads each partition.
    Topics {
        /// Only this one, partition by partition.
        topic: Option<String>,
    },
    /// Writes each line of standard input as a record.
    ///
    /// A line is written when it is on the disks of all replicas that are in sync, once and in order, also when a broker dies meanwhile.
    Produce {
        /// Where to. A topic that is not there is made.
        topic: String,
        /// What stands before this is the record's key. Records of one key go to one partition, the same as with other clients.
        #[arg(long, value_name = "SEPARATOR")]
        keys: Option<String>,
    },
    /// Prints the last records of a topic.
    Tail {
        /// The topic.
        topic: String,
        /// So many of each partition.
        #[arg(long, value_name = "RECORDS", default_value_t = 10)]
        tail: u64,
        /// All that there is.
        #[arg(long, conflicts_with = "tail")]
        all: bool,
        /// Goes on printing what is added.
        #[arg(short, long)]
        follow: bool,
        /// Prints partition, offset and key, too.
        #[arg(long)]
        keys: bool,
    },
    /// Lists consumer groups: what they do, who is in, and how many records they have before them.
    Groups,
    /// Tells how far a group has come in each partition, and who reads it.
    Lag {
        /// The group.
        group: String,
    },
    /// Reads all that there is, and looks whether it is whole: checksums, and no offset missing that was not compacted away.
    Verify {
        /// Only these topics.
        topics: Vec<String>,
    },
}
