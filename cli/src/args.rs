//! The arguments of the `quorate` command, and their help texts.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use quorate_lab_plan::{DemoArgs, LabArgs, image_entry};
use quorate_resource_client::LabelSelector;

use super::{
    BackupArgs, ConnectArgs, ConsoleArgs, EnvoyArgs, JobsArgs, KafkaArgs, KvArgs, LogsArgs,
    RebuildArgs, RedisArgs, ReportArgs, StatusArgs, StreamArgs,
};
use crate::completion::CompletionArgs;
use crate::host::HostArgs;
use crate::net::NetArgs;
use crate::template::Template;
use crate::units;
use crate::version::VersionArgs;
use crate::wait::WaitArgs;

/// Runs and manages Quorate resources, on this machine or on Kubernetes.
#[derive(Debug, Parser)]
#[command(
    name = "quorate",
    version,
    after_help = "Examples:\n  quorate example        (lists the kinds)\n  quorate example cache | quorate up -f -\n  quorate status\n  quorate help COMMAND"
)]
pub(crate) struct Quorate {
    #[command(flatten)]
    pub host: HostArgs,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Runs resources as processes on this machine until Ctrl-C or SIGTERM.
    ///
    /// Members left running by a killed `up` are adopted, not restarted. The first Ctrl-C stops the members gracefully,
    /// and a second one kills them.
    #[command(
        after_help = "Examples:\n  quorate example cache | quorate up -f -\n  quorate up -d -f mine.yaml        (in the background)\n  quorate up -f mine.yaml --state-dir /tmp/mine --image raft:2=./next-build\n  quorate up -f mine.yaml --observe        (with dashboards and alerts)\n  quorate up        (runs the resources in the state folder)"
    )]
    Up(UpArgs),
    /// Stops the running `up` and its members, and keeps their data.
    ///
    /// It also stops members left running by a killed `up`. The members stop gracefully, and a
    /// second `down` kills them.
    #[command(after_help = "Example:\n  quorate down")]
    Down,
    /// Prints an example resource of a kind, with every default in a comment.
    ///
    /// Without a kind, it lists the kinds.
    #[command(
        after_help = "Examples:\n  quorate example\n  quorate example cache > mine.yaml\n  quorate example cache | quorate up -f -"
    )]
    Example(ExampleArgs),
    /// Lists objects.
    #[command(
        after_help = "Examples:\n  quorate get all\n  quorate get pods -o wide -w\n  quorate get pods -l app.kubernetes.io/instance=demo -o name\n  quorate get KIND NAME -o json\n  quorate get pod/NAME -o yaml\n  quorate get KIND NAME -o jsonpath='{.status.endpoints.client[0]}'"
    )]
    Get(GetArgs),
    /// Shows the details of one object: spec, status, pods and events.
    #[command(after_help = "Example:\n  quorate describe KIND NAME")]
    Describe(ObjectArgs),
    /// Shows the health of all resources, or of one in detail.
    ///
    /// The details are its roles, lag, rollout, last backup, certificate expiry and error budget.
    #[command(after_help = "Examples:\n  quorate status\n  quorate status KIND/NAME")]
    Status(StatusArgs),
    /// Opens loopback ports to a resource, for clients such as redis-cli, kcat and curl.
    #[command(
        after_help = "Examples:\n  quorate connect cache/demo --port 6379\n  quorate connect cache/demo -- redis-cli get greeting\n  quorate connect KIND/NAME --shell\n  quorate connect KIND/NAME -- kcat -L"
    )]
    Connect(ConnectArgs),
    /// Serves the web console on a loopback port, with your own rights.
    ///
    /// It prints a URL with a secret token. `up` serves a console of its own. On Kubernetes it lists
    /// all namespaces, or the one in --namespace, and deploys nothing.
    #[command(after_help = "Examples:\n  quorate console\n  quorate console --port 8080 -n shop")]
    Console(ConsoleArgs),
    /// Writes a support archive without secrets, and a postmortem draft.
    #[command(after_help = "Example:\n  quorate report KIND/NAME --since 2h")]
    Report(ReportArgs),
    /// Creates or updates resources from manifests.
    ///
    /// A field that a manifest omits is left unchanged, unless the previously applied manifest set it: then it is reset to its
    /// default. Changes are printed. After an invalid document the command continues, and exits with 1.
    #[command(
        after_help = "Examples:\n  quorate apply -f mine.yaml\n  quorate example cache | quorate apply -f -"
    )]
    Apply(ApplyArgs),
    /// Shows what `apply` would do, without changing anything.
    ///
    /// Prints a diff of each object, which members would restart in which order and why, and which safety check would block a
    /// step. The plan is a dry run of the operator against the current objects. Locally, every
    /// object is new if no `up` is running.
    #[command(after_help = "Example:\n  quorate plan -f mine.yaml")]
    Plan(PlanArgs),
    /// Sets the size of a resource, as `kubectl scale` does.
    ///
    /// For a cache this is the number of shards (`spec.shards`), not the replicas per shard. For the other kinds it is the
    /// number of members.
    #[command(after_help = "Example:\n  quorate scale KIND/NAME --replicas 5")]
    Scale(ScaleArgs),
    /// Shows, controls, restarts or undoes a rollout.
    #[command(
        after_help = "Examples:\n  quorate rollout status KIND/NAME --watch\n  quorate rollout promote KIND/NAME\n  quorate rollout restart KIND/NAME\n  quorate rollout undo KIND/NAME"
    )]
    Rollout(RolloutArgs),
    /// Waits until objects meet a condition, and exits with 1 after the timeout.
    #[command(
        after_help = "Examples:\n  quorate wait KIND/NAME --for=condition=Ready --timeout=2m\n  quorate wait KIND/NAME --for=jsonpath='{.status.readyReplicas}'=3\n  quorate wait pods -l app.kubernetes.io/instance=demo --for=delete"
    )]
    Wait(WaitArgs),
    /// Deletes objects. A resource's data is kept or deleted according to its retention policy.
    #[command(
        after_help = "Examples:\n  quorate delete KIND NAME\n  quorate delete pod NAME      (the pod is recreated)\n  quorate delete -f mine.yaml"
    )]
    Delete(DeleteArgs),
    /// Prints the log of a pod, or of all pods of a resource.
    #[command(after_help = "Examples:\n  quorate logs POD -f\n  quorate logs KIND/NAME --tail 20")]
    Logs(LogsArgs),
    /// Manages Kafka topics, records, ACLs and consumer groups.
    #[command(
        after_help = "Examples:\n  quorate kafka topics\n  quorate kafka tail greetings -f\n  seq 1000 | quorate kafka produce numbers\n  quorate kafka lag readers\n  quorate kafka create-topic orders --partitions 6 -c retention.ms=7d\n  quorate kafka create-acl shop --topic orders --operation read,write\n  quorate kafka reset-offsets readers --to-earliest"
    )]
    Kafka(KafkaArgs),
    /// Submits and inspects jobs and workflows.
    #[command(
        after_help = "Examples:\n  quorate jobs submit -- sh -c 'echo hi'\n  quorate jobs submit -f workflow.yaml\n  quorate jobs explain 7\n  quorate jobs top"
    )]
    Jobs(JobsArgs),
    /// Imports the keys of a Redis or Valkey into a Cache or a GeoStore, or compares them.
    #[command(
        after_help = "Examples:\n  quorate cache import demo --from redis://10.0.0.7:6379\n  quorate cache import demo -f dump.rdb\n  quorate cache compare demo -f dump.rdb"
    )]
    Cache(RedisArgs),
    /// Reads and writes the keys of a RaftCluster or a KvStore.
    #[command(
        after_help = "Examples:\n  quorate kv put config/mode fast\n  quorate kv get config/mode\n  quorate kv list config/\n  quorate kv watch --prefix config/"
    )]
    Kv(KvArgs),
    /// Explains and tries the SQL of a StreamProcessor, and lowers its watermark.
    #[command(
        after_help = "Examples:\n  quorate stream explain job.sql\n  quorate stream run job.sql --limit 10\n  quorate stream lower-watermark"
    )]
    Stream(StreamArgs),
    /// Prints an Envoy configuration that puts a RateLimiter in front of a service.
    Envoy(EnvoyArgs),
    /// Explains whether NetworkPolicies allow a connection.
    #[command(after_help = "Example:\n  quorate net explain web db-0:5432 -f manifests/")]
    Net(NetArgs),
    /// Creates, lists and verifies backups.
    #[command(
        after_help = "Examples:\n  quorate backup create KIND/NAME\n  quorate backup verify KIND/NAME\n  quorate backup list s3://BUCKET/PREFIX"
    )]
    Backup(BackupArgs),
    /// Rebuilds a resource from a survivor after a quorum loss, or cuts a sole damaged log.
    Rebuild(RebuildArgs),
    /// Injects faults into a resource.
    #[command(
        after_help = "Example:\n  quorate chaos run experiment.yaml --duration 20s        (`quorate chaos run --help` shows such a file)"
    )]
    Chaos(ChaosArgs),
    /// Breaks a system under load, checks its history and writes a report.
    #[command(
        after_help = "Examples:\n  quorate lab example        (lists the built-in plans)\n  quorate lab run register\n  quorate lab check history.jsonl"
    )]
    Lab(LabArgs),
    /// Runs a demo of a kind on local processes, and checks the result.
    ///
    /// A demo takes about a minute, prints its progress, and exits with 1 if a check fails. Without a name, the command lists
    /// the demos. Each runs in a temporary state folder, which is kept only on failure.
    #[command(after_help = "Examples:\n  quorate demo\n  quorate demo KIND NAME --brief")]
    Demo(DemoArgs),
    /// Prints the version of the CLI, and of the server.
    #[command(after_help = "Example:\n  quorate version -o json")]
    Version(VersionArgs),
    /// Prints a shell completion script.
    #[command(
        after_help = "Examples:\n  source <(quorate completion bash)\n  source <(quorate completion zsh)\n  quorate completion fish | source"
    )]
    Completion(CompletionArgs),
    /// Starts a pod's process; `up` calls it.
    #[command(name = "__launch", hide = true)]
    Launch {
        /// The pod's folder.
        folder: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct UpArgs {
    /// YAML or JSON files, or directories of them; `-` is standard input. At most 8 MiB and 5000 documents in all. Without
    /// any, the resources of the state folder run.
    #[arg(short = 'f', long = "file", value_name = "FILE", num_args = 1..)]
    pub files: Vec<PathBuf>,
    /// Runs in the background until `quorate down`, and returns once every resource is ready.
    /// The output goes to up.log in the state folder.
    #[arg(short, long)]
    pub detach: bool,
    /// With --detach, exits with 1 if a resource is not ready after this long. The resources keep
    /// running. Zero means no limit.
    #[arg(long, value_name = "DURATION", default_value = "2m", requires = "detach", value_parser = units::timeout)]
    pub timeout: Duration,
    /// Marks the background process that --detach starts.
    #[arg(long, hide = true, requires = "detach")]
    pub daemon: bool,
    /// Maps an image to a local binary; repeatable. Any other image runs the kind's own binary, which is looked up next to
    /// `quorate`, then on PATH.
    #[arg(long = "image", value_name = "NAME=PATH", value_parser = image_entry)]
    pub images: Vec<(String, PathBuf)>,
    /// Also starts Prometheus (from PATH) with each resource's SLO rules and alerts, and serves dashboards at this address.
    #[arg(
        long,
        value_name = "ADDRESS",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "127.0.0.1:9095"
    )]
    pub observe: Option<SocketAddr>,
    /// The console's port on 127.0.0.1. [default: that of the previous run, else a free one]
    #[arg(long, value_name = "PORT")]
    pub console_port: Option<u16>,
    /// Serves no console.
    #[arg(long, conflicts_with = "console_port")]
    pub no_console: bool,
    /// Mounts a FUSE file system over the volumes, so that `quorate chaos run` can inject disk latency and errors.
    #[arg(long)]
    pub chaos: bool,
    /// Opens a copy of a state folder although the original still exists. The copy gets its own addresses and runs
    /// independently.
    #[arg(long)]
    pub allow_copy: bool,
    /// New resources that omit `auth` and `tls` serve clients without a password and without TLS.
    /// Existing resources stay as they are.
    #[arg(long, env = quorate_local::INSECURE_VARIABLE)]
    pub insecure: bool,
    /// Prints details: what each step waits for, and which fields have no effect on this machine.
    #[arg(short, long)]
    pub verbose: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExampleArgs {
    /// A kind's name, plural or short name.
    pub kind: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// KIND, or KIND/NAME. KIND is the name, plural or short name of a Quorate kind or a built-in kind such as pods.
    ///
    /// Separate several kinds with commas. `all` selects Quorate's kinds, pods, services and StatefulSets.
    #[arg(default_value = "all")]
    pub kind: String,
    /// Object names, or more KIND/NAME.
    pub names: Vec<String>,
    /// Selects objects by label, such as app=a,tier!=b.
    #[arg(short = 'l', long)]
    pub selector: Option<LabelSelector>,
    /// Keeps running, and prints each object again when it changes.
    #[arg(short, long)]
    pub watch: bool,
    /// Omits the header of tables.
    #[arg(long)]
    pub no_headers: bool,
    /// Lists objects in all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// The output format. The default is a table.
    ///
    /// `jsonpath=TEMPLATE` renders a JSONPath template, as kubectl does. A template of only one field fails if it is missing.
    #[arg(short, long, value_name = "FORMAT", value_parser = OutputParser)]
    pub output: Option<Output>,
}

impl GetArgs {
    pub fn is_wide(&self) -> bool {
        self.output == Some(Output::Format(Format::Wide))
    }

    pub fn is_table(&self) -> bool {
        self.output.is_none() || self.is_wide()
    }
}

/// The value of `get --output`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Output {
    Format(Format),
    JsonPath(Template),
}

/// Parses `jsonpath=TEMPLATE` or the name of a [`Format`].
#[derive(Clone)]
struct OutputParser;

impl TypedValueParser for OutputParser {
    type Value = Output;

    fn parse_ref(
        &self,
        command: &clap::Command,
        arg: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Output, clap::Error> {
        if value.as_encoded_bytes().starts_with(b"jsonpath") {
            return json_path.parse_ref(command, arg, value);
        }
        let names = PossibleValuesParser::new(output_formats());
        let format = names.try_map(|name| Format::from_str(&name, false));
        format.parse_ref(command, arg, value).map(Output::Format)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(output_formats()))
    }
}

fn output_formats() -> impl Iterator<Item = PossibleValue> {
    let json_path = PossibleValue::new("jsonpath").help("A JSONPath template: jsonpath=TEMPLATE");
    let formats = Format::value_variants().iter();
    formats
        .filter_map(Format::to_possible_value)
        .chain([json_path])
}

fn json_path(text: &str) -> Result<Output, String> {
    let template = text.strip_prefix("jsonpath=").unwrap_or_default();
    template.parse().map(Output::JsonPath)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// The object or a List, as JSON.
    Json,
    /// The object or a List, as YAML.
    Yaml,
    /// A table with more columns.
    Wide,
    /// KIND/NAME, one per line.
    Name,
}

#[derive(Debug, Args)]
pub(crate) struct ObjectArgs {
    /// KIND, or KIND/NAME.
    pub kind: String,
    /// The object's name, unless given as KIND/NAME.
    pub name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// YAML or JSON files, or directories of them; `-` is standard input. At most 8 MiB and 5000 documents in all.
    #[arg(short = 'f', long = "file", value_name = "FILE", num_args = 1.., required = true)]
    pub files: Vec<PathBuf>,
    /// Validates and prints what would change, without changing anything. Without a value it is `client`.
    #[arg(long, value_name = "MODE", num_args = 0..=1, require_equals = true, default_value = "none", default_missing_value = "client")]
    pub dry_run: DryRun,
}

/// The value of `apply --dry-run`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DryRun {
    /// Applies the manifests.
    None,
    /// Compares with the running `up` if there is one.
    Client,
    /// Requires a running `up`.
    Server,
}

#[derive(Debug, Args)]
pub(crate) struct PlanArgs {
    /// YAML or JSON files, or directories of them; `-` is standard input. At most 8 MiB and 5000 documents in all.
    #[arg(short = 'f', long = "file", value_name = "FILE", num_args = 1.., required = true)]
    pub files: Vec<PathBuf>,
    /// Also prints the full contents of new objects.
    #[arg(long)]
    pub whole: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ScaleArgs {
    /// KIND/NAME, or KIND.
    pub kind: String,
    /// The resource's name, unless given as KIND/NAME.
    pub name: Option<String>,
    /// The new size: shards for a cache, members for the other kinds.
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub replicas: i64,
}

#[derive(Debug, Args)]
pub(crate) struct RolloutArgs {
    #[command(subcommand)]
    pub command: RolloutCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RolloutCommand {
    /// Shows the status of the rollout. Unlike kubectl, it returns at once unless --watch or --timeout is given.
    Status(RolloutStatusArgs),
    /// Advances a paused canary rollout to its next step.
    Promote(ObjectArgs),
    /// Rolls a canary rollout back. The previous revision stays until the spec changes.
    Abort(ObjectArgs),
    /// Retries a rollout that was rolled back, or repeats an inconclusive analysis.
    Retry(ObjectArgs),
    /// Restarts all members with a rolling upgrade, one at a time.
    Restart(ObjectArgs),
    /// Rolls back to the previous revision with a rolling upgrade. Size and storage do not change.
    Undo(ObjectArgs),
}

#[derive(Debug, Args)]
pub(crate) struct RolloutStatusArgs {
    #[command(flatten)]
    pub object: ObjectArgs,
    /// Waits until the rollout finishes or pauses for approval. Exits with 1 if it was rolled back.
    #[arg(short, long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub watch: Option<bool>,
    /// Exits with 1 after waiting this long, such as 90s or 5m. Zero means no limit. Implies --watch.
    #[arg(long, value_name = "DURATION", value_parser = units::timeout)]
    pub timeout: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// KIND, or KIND/NAME.
    #[arg(required_unless_present = "files", conflicts_with = "files")]
    pub kind: Option<String>,
    /// Object names, or more KIND/NAME.
    pub names: Vec<String>,
    /// YAML or JSON files, or directories of them; `-` is standard input. At most 8 MiB and 5000 documents in all.
    #[arg(short = 'f', long = "file", value_name = "FILE", num_args = 1..)]
    pub files: Vec<PathBuf>,
    /// Selects objects by label, such as app=a,tier!=b.
    #[arg(short = 'l', long, conflicts_with = "files")]
    pub selector: Option<LabelSelector>,
    /// Confirms the deletion of a resource whose volumes and data are deleted with it.
    #[arg(long)]
    pub delete_data: bool,
    /// Returns without waiting until the object is gone.
    #[arg(long)]
    pub no_wait: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ChaosArgs {
    #[command(subcommand)]
    pub command: ChaosCommand,
}

const CHAOS_RUN_EXAMPLE: &str = "\
Example, which kills one member of the resource `demo`:
quorate chaos run - <<EOF
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
spec:
  action: pod-kill
  mode: one
  selector:
    labelSelectors:
      app.kubernetes.io/instance: demo
EOF";

#[derive(Debug, Subcommand)]
pub(crate) enum ChaosCommand {
    /// Runs a Chaos Mesh experiment, and reports how the resource reacted.
    ///
    /// The command waits until the resource is Ready before and after the fault. It exits with 1 if
    /// the fault is not injected or an expected condition is not observed. Ctrl-C removes the fault.
    /// `-n` replaces the namespace in the file.
    ///
    /// On Kubernetes, Chaos Mesh must be installed. Local members can be killed, paused or
    /// partitioned (needs root), and disk faults need `up --chaos`. With `up --observe` the command
    /// also reports the alerts that fired.
    #[command(after_help = CHAOS_RUN_EXAMPLE)]
    Run(ChaosRunArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ChaosRunArgs {
    /// One experiment, as YAML or JSON; `-` is standard input.
    pub file: PathBuf,
    /// Overrides the experiment's duration.
    #[arg(long, visible_alias = "duration", value_name = "DURATION", value_parser = experiment_seconds)]
    pub seconds: Option<u64>,
}

fn experiment_seconds(text: &str) -> Result<u64, String> {
    match units::seconds::<u64>(text)? {
        seconds @ 1..=86_400 => Ok(seconds),
        _ => Err("it must be from 1s to 1d".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn every_command_has_an_example_in_its_help() {
        Quorate::command().debug_assert();
        for command in Quorate::command()
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
        {
            let help = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            assert!(
                help.contains(&format!("quorate {}", command.get_name())),
                "{}",
                command.get_name()
            );
        }
    }

    #[test]
    fn no_help_text_needs_the_checkout() {
        let mut commands = vec![Quorate::command()];
        while let Some(mut command) = commands.pop() {
            let help = command.render_long_help().to_string();
            for path in ["examples/", "chaos-mesh/", "docs/", "target/"] {
                assert!(!help.contains(path), "{help}");
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }

    #[test]
    fn the_output_is_a_format_or_a_json_path_template() {
        let parse = |text: &str| OutputParser.parse_ref(&Quorate::command(), None, text.as_ref());
        assert_eq!(parse("yaml").unwrap(), Output::Format(Format::Yaml));
        let path = Output::JsonPath("{.a[0]}".parse().unwrap());
        assert_eq!(parse("jsonpath={.a[0]}").unwrap(), path);
        for bad in ["xml", "jsonpath", "jsonpath=.a", "jsonpath={.a}:{.b"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
        for arguments in [["quorate", "get", "-h"], ["quorate", "get", "-oxml"]] {
            let printed = Quorate::try_parse_from(arguments).unwrap_err().to_string();
            assert!(printed.contains("jsonpath]"), "{printed}");
        }
    }

    #[test]
    fn an_image_entry_has_a_name_and_a_path() {
        assert_eq!(
            image_entry("a:1=/x=y"),
            Ok(("a:1".to_owned(), "/x=y".into()))
        );
        for bad in ["a", "=b", "a="] {
            assert!(image_entry(bad).is_err());
        }
    }
}
