//! Parses the command line of `quorate` or `kubectl quorate`, and rejects global flags that do not
//! apply to the subcommand.

use std::ffi::OsString;
use std::path::Path;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, CommandFactory, Error, FromArgMatches};

use crate::args::Quorate;
use crate::host::HostArgs;

/// The program name under which the CLI is a kubectl plugin.
const PLUGIN: &str = "kubectl-quorate";

/// The subcommands that do not work on Kubernetes, each with the alternative.
const LOCAL_ONLY: [(&str, &str); 4] = [
    ("up", "create resources there with `kubectl apply -f FILE`"),
    ("down", "remove resources there with `kubectl delete`"),
    ("demo", "`quorate demo` runs on local processes"),
    (
        "completion",
        "`quorate completion` also covers `quorate -k`",
    ),
];

pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Quorate, Error> {
    let mut arguments = arguments.into_iter().peekable();
    let program = arguments.peek();
    let is_plugin = program.is_some_and(|program| Path::new(program).ends_with(PLUGIN));
    let mut command = definition(is_plugin);
    let matches = command.try_get_matches_from_mut(arguments)?;
    let mut quorate = Quorate::from_arg_matches(&matches)?;
    quorate.host.is_plugin = is_plugin;
    match conflict(&quorate.host, &matches) {
        Some(message) => Err(command.error(ErrorKind::ArgumentConflict, message)),
        None => Ok(quorate),
    }
}

/// The index of the subcommand's name, even if the arguments are not valid.
pub(crate) fn subcommand_position(arguments: &[OsString]) -> Option<usize> {
    let command = Quorate::command();
    let is_flag_value = |position: usize| {
        let previous = [&arguments[0], &arguments[position - 1]];
        let parsed = HostArgs::augment_args(Command::new("quorate")).try_get_matches_from(previous);
        parsed.is_err_and(|error| error.kind() == ErrorKind::InvalidValue)
    };
    (1..arguments.len())
        .find(|&at| command.find_subcommand(&arguments[at]).is_some() && !is_flag_value(at))
}

pub(crate) fn is_lab(arguments: &[OsString]) -> bool {
    subcommand_position(arguments).is_some_and(|position| arguments[position] == "lab")
}

fn alternative(subcommand: &str) -> Option<&'static str> {
    let entry = LOCAL_ONLY.iter().find(|(name, _)| *name == subcommand);
    entry.map(|(_, alternative)| *alternative)
}

fn uses_client(subcommand: &str) -> bool {
    alternative(subcommand).is_none() && subcommand != "example"
}

fn conflict(host: &HostArgs, matches: &ArgMatches) -> Option<String> {
    let (name, arguments) = matches.subcommand()?;
    let is_given = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
    if host.is_kubernetes() {
        if let Some(advice) = alternative(name) {
            return Some(format!("`{name}` does not apply to Kubernetes; {advice}"));
        }
        // An exported URL must not silently redirect a command that is meant for the cluster.
        if arguments.ids().any(|id| id == "at")
            && (arguments.value_source("at") == Some(ValueSource::EnvVariable)
                || ["kubernetes", "context", "kubeconfig"]
                    .into_iter()
                    .any(is_given))
        {
            let direct = "--at, QUORATE_KV_URL and QUORATE_JOBS_URL";
            return Some(format!(
                "{direct} connect directly; remove them to use Kubernetes"
            ));
        }
        // Released versions accept both flags on these two commands.
        if is_given("state_dir") && !["backup", "rebuild"].contains(&name) {
            return Some("--state-dir selects a local `quorate up`, not Kubernetes".into());
        }
    }
    (is_given("namespace") && !uses_client(name))
        .then(|| format!("--namespace does not apply to `{name}`"))
}

/// The command's definition. Its help omits what [`conflict`] rejects.
fn definition(is_plugin: bool) -> Command {
    let command = Quorate::command();
    let client_flags = command
        .get_arguments()
        .filter(|flag| flag.get_id() != "state_dir");
    let hidden: Vec<_> = client_flags.map(|flag| flag.clone().hide(true)).collect();
    let command = command.mut_subcommands(|subcommand| {
        if uses_client(subcommand.get_name()) {
            return subcommand;
        }
        let is_hidden = is_plugin && alternative(subcommand.get_name()).is_some();
        subcommand.args(&hidden).hide(is_hidden)
    });
    let command = crate::help::with_groups(command);
    if !is_plugin {
        return command;
    }
    with_plugin_examples(command)
        .bin_name("kubectl quorate")
        .about("Manages Quorate resources on Kubernetes")
        .mut_arg("kubernetes", |flag| flag.hide(true))
        .mut_arg("state_dir", |flag| flag.hide(true))
}

fn with_plugin_examples(mut command: Command) -> Command {
    if alternative(command.get_name()).is_some() {
        return command;
    }
    if let Some(examples) = command.get_after_help().map(ToString::to_string) {
        let examples = examples.replace("quorate up -f", "kubectl apply -f");
        command = command.after_help(examples.replace("quorate ", "kubectl quorate "));
    }
    command.mut_subcommands(with_plugin_examples)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Quorate, String> {
        parse(line.split(' ').map(Into::into)).map_err(|error| error.to_string())
    }

    #[test]
    fn the_subcommand_is_distinguished_from_the_value_of_a_flag() {
        for (line, position) in [
            ("quorate lab run lab", Some(1)),
            ("quorate -kn lab --context get lab run", Some(5)),
            ("quorate --namespace=a --wrong lab", Some(3)),
            ("quorate --state-dir lab", None),
        ] {
            let arguments: Vec<_> = line.split(' ').map(OsString::from).collect();
            assert_eq!(subcommand_position(&arguments), position, "{line}");
        }
    }

    #[test]
    fn global_flags_work_in_every_position() {
        for line in [
            "get pods",
            "describe pod/a",
            "logs a",
            "delete pod/a",
            "scale a/b --replicas=1",
            "wait pod/a --for=delete",
            "rollout status a/b",
            "backup create a/b",
            "rebuild a/b --from=c",
            "kv get a",
            "stream explain",
            "kafka topics",
            "jobs top",
        ] {
            for flags in ["-n team", "-kn team", "--context c --namespace=team"] {
                let words: Vec<_> = line.split(' ').collect();
                for position in 0..=words.len() {
                    let (before, after) = words.split_at(position);
                    let line = [&["quorate"], before, &[flags], after].concat().join(" ");
                    let host = parsed(&line).unwrap().host;
                    assert_eq!(host.namespace.as_deref(), Some("team"), "{line}");
                    assert_eq!(host.is_kubernetes(), flags != "-n team", "{line}");
                }
            }
        }
        let job = parsed("quorate jobs submit -- sort -n -k 2").unwrap().host;
        assert!(job.namespace.is_none() && !job.is_kubernetes());
        parsed("quorate --state-dir d backup list a/b -k").unwrap();
    }

    #[test]
    fn flags_and_commands_that_do_not_apply_are_rejected() {
        for (line, cause) in [
            ("quorate -k up", "kubectl apply"),
            ("quorate down --context c", "does not apply to Kubernetes"),
            ("/bin/kubectl-quorate down", "does not apply to Kubernetes"),
            ("quorate demo --kubeconfig f", "local processes"),
            ("quorate down -n team", "--namespace does not apply"),
            ("quorate -n team up", "--namespace does not apply"),
            ("quorate -k get pods --state-dir d", "--state-dir selects"),
            ("quorate -k kv get a --at http://a", "connect directly"),
            ("quorate up --timeout 1s", "--detach"),
        ] {
            let error = parsed(line).unwrap_err();
            assert!(error.contains(cause), "{line}: {error}");
        }
    }

    #[test]
    fn the_help_of_the_plugin_says_kubectl_quorate() {
        definition(true).debug_assert();
        for command in ["", "get ", "example ", "chaos run "] {
            let help = parsed(&format!("{PLUGIN} {command}-h")).unwrap_err();
            let usage = format!("Usage: kubectl quorate {command}");
            assert!(help.contains(&usage), "{help}");
            for local in ["  quorate ", "quorate up", "--state-dir", "\n  down "] {
                assert!(!help.contains(local), "{help}");
            }
        }
    }
}
