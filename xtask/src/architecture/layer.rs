//! Architecture check: assigns each crate of the workspace to a layer, and defines which layers may depend on which.

use std::fmt;

use Layer::{
    Api, Backup, Certificates, Check, Cli, Client, Console, Core, DryRun, Durations, Engine,
    EtcdProto, Files, Formats, Fuzzer, H2Authority, History, KafkaDriver, Lab, LabPlan, Local,
    Manager, NetAgent, NetClient, NetPolicy, Outbound, ParserGuard, Plan, Planted, Requirements,
    ResourceClient, Sans, Server, SharedClient, Shell, Sim, StatefulSetModel, StreamSql, Telemetry,
    Tooling, TopicConfigs, Wire, Xtask,
};

/// A crate's layer, derived from its folder as in docs/internals/architecture.md.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layer {
    /// `libs/wire`
    Wire,
    /// `libs/certificates`
    Certificates,
    /// `libs/backup`
    Backup,
    /// `libs/outbound`
    Outbound,
    /// `libs/telemetry`
    Telemetry,
    /// `clients/net`
    NetClient,
    /// `libs/etcd-proto`
    EtcdProto,
    /// `libs/h2-authority`
    H2Authority,
    /// `libs/stream-sql`
    StreamSql,
    /// `libs/topic-configs`
    TopicConfigs,
    /// `workloads/common/kafka-driver`: the sockets of the Kafka client, for servers and the CLI.
    KafkaDriver,
    /// `operator/api`
    Api,
    /// `operator/plan`
    Plan,
    /// `operator/statefulset-model`
    StatefulSetModel,
    /// `operator/engine`
    Engine,
    /// `operator/dry-run`
    DryRun,
    /// `operator/client`
    Client,
    /// `operator/local`
    Local,
    /// `clients/resources`
    ResourceClient,
    /// The other crates in `clients/`, which the CLI, the console and the lab share.
    SharedClient(String),
    /// `operator/manager`
    Manager,
    /// `libs/planted`: planted (deliberately injected) bugs, for any crate that the simulator runs.
    Planted,
    /// `tests/requirements`, for the tests of any crate.
    Requirements,
    /// `tests/fuzzer`, for the tests of any crate.
    Fuzzer,
    /// `libs/parser-guard`, for any crate.
    ParserGuard,
    /// `libs/durations`, for any crate.
    Durations,
    /// `workloads/common/*`, sans-io.
    Sans(String),
    /// `workloads/common/*`, with a runtime, sockets or RocksDB.
    Shell(String),
    /// `workloads/KIND/core`, and its stream operators or DynamoDB API if it has them
    Core(String),
    /// `workloads/KIND/formats`: the types that its core and its clients share
    Formats(String),
    /// `workloads/KIND/files`: the file transfers that its server and the CLI share
    Files(String),
    /// `workloads/KIND/server`, and its Kubernetes backend if it has one
    Server(String),
    /// `net/policy`
    NetPolicy,
    /// `net/agent`
    NetAgent,
    /// `lab/history`
    History,
    /// `lab/check`
    Check,
    /// `lab/plan`
    LabPlan,
    /// `lab/sim`
    Sim,
    /// The crates in `xtask/` and `tests/` that need a checkout and cargo, and so are never shipped.
    Tooling(String),
    /// The other crates in `lab/`, and the test fixtures that build on them.
    Lab(String),
    /// `console`
    Console,
    /// `cli`
    Cli,
    /// `xtask`
    Xtask,
}

/// The sans-io crates of `workloads/common`, which the simulator runs.
const SANS_IO: &[&str] = &[
    "store",
    "raft",
    "multi-raft-core",
    "resp",
    "lua",
    "kafka",
    "kafka-client",
    "avro",
    "breaker",
    "replication",
];
const SHELLS: [&str; 5] = [
    "server-base",
    "rocks",
    "multi-raft",
    "grpc",
    "member-runtime",
];

/// The crates of `lab/` that only the `quorate-lab` binary ships, besides the simulator.
const LAB_BINARY_ONLY: [&str; 4] = ["lab/demos", "lab/report", "lab/runner", "lab/workloads"];

impl Layer {
    /// The layer of a folder; `None` if the folder is unknown.
    pub fn of(folder: &str) -> Option<Self> {
        let layer = match folder.split('/').collect::<Vec<_>>()[..] {
            ["libs", "wire"] => Wire,
            ["libs", "certificates"] => Certificates,
            ["libs", "backup"] => Backup,
            ["libs", "outbound"] => Outbound,
            ["libs", "telemetry"] => Telemetry,
            ["clients", "net"] => NetClient,
            ["libs", "planted"] => Planted,
            ["libs", "etcd-proto"] => EtcdProto,
            ["libs", "h2-authority"] => H2Authority,
            ["libs", "stream-sql"] => StreamSql,
            ["libs", "topic-configs"] => TopicConfigs,
            ["workloads", "common", "kafka-driver"] => KafkaDriver,
            ["operator", "api"] => Api,
            ["operator", "plan"] => Plan,
            ["operator", "statefulset-model"] => StatefulSetModel,
            ["operator", "engine"] => Engine,
            ["operator", "dry-run"] => DryRun,
            ["operator", "client"] => Client,
            ["operator", "local"] => Local,
            ["clients", "resources"] => ResourceClient,
            ["clients", _] => SharedClient(folder.into()),
            ["operator", "manager"] => Manager,
            ["workloads", "common", name] if SANS_IO.contains(&name) => Sans(name.into()),
            ["workloads", "common", name] if SHELLS.contains(&name) => Shell(name.into()),
            ["workloads", "common", _] => return None,
            ["workloads", kind, "core" | "operators" | "dynamodb"] => Core(kind.into()),
            ["workloads", kind, "formats"] => Formats(kind.into()),
            ["workloads", kind, "files"] => Files(kind.into()),
            ["workloads", kind, "server" | "kubernetes"] => Server(kind.into()),
            ["net", "policy"] => NetPolicy,
            ["net", "agent"] => NetAgent,
            ["tests", "requirements"] => Requirements,
            ["tests", "fuzzer"] => Fuzzer,
            ["libs", "parser-guard"] => ParserGuard,
            ["libs", "durations"] => Durations,
            ["lab", "history"] => History,
            ["lab", "check"] => Check,
            ["lab", "plan"] => LabPlan,
            ["lab", "sim"] => Sim,
            ["xtask", _] | ["tests", "cluster"] => Tooling(folder.into()),
            ["lab", _] | ["tests", "testkit"] => Lab(folder.into()),
            ["console"] => Console,
            ["cli"] => Cli,
            ["xtask"] => Xtask,
            _ => return None,
        };
        Some(layer)
    }

    /// Whether this layer may depend on `used`. The permission is transitive.
    pub fn may_use(&self, used: &Layer) -> bool {
        match self {
            Xtask => true,
            _ if matches!(used, Requirements | Fuzzer | ParserGuard | Durations) => true,
            _ if *used == Planted => self.is_simulated(),
            _ if *used == EtcdProto => matches!(
                self,
                Core(_) | Files(_) | Server(_) | Sim | Lab(_) | Tooling(_) | Console | Cli
            ),
            _ if *used == H2Authority => {
                matches!(self, Shell(_) | Server(_) | Cli)
            }
            Planted | Wire | StreamSql | TopicConfigs | EtcdProto | H2Authority
            | StatefulSetModel | History | NetPolicy | Outbound | Requirements | Fuzzer
            | ParserGuard | Durations | Formats(_) => false,
            NetAgent => matches!(used, NetPolicy) || reaches(&Telemetry, used),
            Api | Certificates => matches!(used, Wire),
            Backup => matches!(used, Wire | Outbound),
            Telemetry => matches!(used, Wire | Certificates | Outbound),
            NetClient => matches!(used, Wire | Certificates) || *used == Sans("resp".into()),
            Client => reaches(&Telemetry, used),
            Plan => matches!(used, Api | Wire | StreamSql | TopicConfigs),
            Engine => reaches(&Plan, used),
            DryRun => matches!(used, StatefulSetModel) || reaches(&Engine, used),
            Manager => reaches(&Client, used) || reaches(&Engine, used),
            Local => reaches(&Client, used) || reaches(&DryRun, used),
            ResourceClient => reaches(&Local, used),
            // For its unit tests.
            SharedClient(_) if *used == Lab("tests/testkit".into()) => true,
            SharedClient(_) => {
                matches!(used, SharedClient(_) | NetClient | Formats(_))
                    || reaches(&KafkaDriver, used)
                    || reaches(&ResourceClient, used)
            }
            Sans(_) => matches!(used, Sans(_) | Wire),
            Core(kind) => {
                used == self
                    || *used == Formats(kind.clone())
                    || matches!(used, Sans(_) | Wire | StreamSql | TopicConfigs)
            }
            KafkaDriver => matches!(used, Sans(_)) || reaches(&Certificates, used),
            Shell(_) => matches!(used, Shell(_) | Sans(_) | Backup) || reaches(&Telemetry, used),
            Files(kind) => *used == Formats(kind.clone()) || reaches(&Certificates, used),
            // One workload uses another by its protocol only.
            Server(kind) => {
                matches!(used, Core(other) | Formats(other) | Files(other) | Server(other) if other == kind)
                    || matches!(used, StreamSql | KafkaDriver)
                    || reaches(&Shell(String::new()), used)
            }
            Check | LabPlan => matches!(used, History),
            Sim => {
                matches!(used, Core(_) | Formats(_) | Sans(_) | Check)
                    || reaches(&LabPlan, used)
                    || reaches(&DryRun, used)
            }
            // The `quorate` command links the injectors, and is built before everything else.
            Lab(name) if name == "lab/faults" && used.is_entry_points_only() => false,
            Lab(_) => {
                matches!(used, Lab(_) | Manager)
                    || reaches(&Sim, used)
                    || reaches(&SharedClient(String::new()), used)
            }
            Tooling(_) => {
                matches!(used, Tooling(_) | NetAgent | NetPolicy)
                    || Lab(String::new()).may_use(used)
            }
            // It uses the lab only to inject faults.
            Console => {
                *used == LabPlan
                    || *used == Lab("lab/faults".into())
                    || reaches(&SharedClient(String::new()), used)
            }
            Cli => {
                used.is_entry_points_only()
                    || *used == Console
                    || matches!(used, Lab(_) | Files(_) | Backup | NetPolicy)
                    || reaches(&Sim, used)
                    || reaches(&SharedClient(String::new()), used)
            }
        }
    }

    /// Whether the simulator runs it: then it links neither runtime nor sockets nor RocksDB.
    pub fn is_simulated(&self) -> bool {
        matches!(
            self,
            Sim | Planted
                | ParserGuard
                | Durations
                | EtcdProto
                | Wire
                | StreamSql
                | TopicConfigs
                | Api
                | Plan
                | StatefulSetModel
                | Engine
                | DryRun
                | Sans(_)
                | Core(_)
                | Formats(_)
        )
    }

    /// Whether the `cli` package may use this crate only in `src/bin` and in tests, not in the `quorate` command.
    pub fn is_entry_points_only(&self) -> bool {
        matches!(
            self,
            Manager | NetAgent | Core(_) | Server(_) | Shell(_) | Check | Sim
        ) || matches!(self, Lab(name) if LAB_BINARY_ONLY.contains(&name.as_str()))
    }

    /// Whether this is the package that holds the shipped binaries.
    pub fn is_shipped(&self) -> bool {
        matches!(self, Cli)
    }
}

fn reaches(from: &Layer, to: &Layer) -> bool {
    from == to || from.may_use(to)
}

impl fmt::Display for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wire => f.write_str("libs/wire"),
            Certificates => f.write_str("libs/certificates"),
            Backup => f.write_str("libs/backup"),
            Outbound => f.write_str("libs/outbound"),
            Telemetry => f.write_str("libs/telemetry"),
            NetClient => f.write_str("clients/net"),
            EtcdProto => f.write_str("libs/etcd-proto"),
            H2Authority => f.write_str("libs/h2-authority"),
            StreamSql => f.write_str("libs/stream-sql"),
            TopicConfigs => f.write_str("libs/topic-configs"),
            KafkaDriver => f.write_str("workloads/common/kafka-driver"),
            Api => f.write_str("operator/api"),
            Plan => f.write_str("operator/plan"),
            StatefulSetModel => f.write_str("operator/statefulset-model"),
            Engine => f.write_str("operator/engine"),
            DryRun => f.write_str("operator/dry-run"),
            Client => f.write_str("operator/client"),
            Local => f.write_str("operator/local"),
            ResourceClient => f.write_str("clients/resources"),
            Manager => f.write_str("operator/manager"),
            Requirements => f.write_str("tests/requirements"),
            Fuzzer => f.write_str("tests/fuzzer"),
            ParserGuard => f.write_str("libs/parser-guard"),
            Durations => f.write_str("libs/durations"),
            Planted => f.write_str("libs/planted"),
            Sans(name) => write!(f, "workloads/common/{name}, sans-io"),
            Shell(name) => write!(f, "workloads/common/{name}"),
            Core(kind) => write!(f, "workloads/{kind}/core"),
            Formats(kind) => write!(f, "workloads/{kind}/formats"),
            Files(kind) => write!(f, "workloads/{kind}/files"),
            Server(kind) => write!(f, "workloads/{kind}/server"),
            NetPolicy => f.write_str("net/policy"),
            NetAgent => f.write_str("net/agent"),
            History | Check | Sim => write!(f, "lab/{}", format!("{self:?}").to_lowercase()),
            Tooling(name) | Lab(name) | SharedClient(name) => f.write_str(name),
            LabPlan => f.write_str("lab/plan"),
            Console => f.write_str("console"),
            Cli => f.write_str("cli"),
            Xtask => f.write_str("xtask"),
        }
    }
}
