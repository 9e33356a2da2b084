//! Uses clap to read a server's command-line flags and to parse each value into its type.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use clap::builder::{OsStringValueParser, Resettable};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, Command, FromArgMatches};

use super::{ConfigError, ConfigErrors};

/// The parsed command line.
pub(super) enum Flags {
    /// Values as they were given, by the field's name.
    Given(BTreeMap<String, OsString>),
    /// Help or version output was requested.
    Print(String),
}

/// Reads the flags without parsing their values.
pub(super) fn read(
    command: &Command,
    mut arguments: Vec<OsString>,
    errors: &mut ConfigErrors,
) -> Flags {
    let raw = bare(command).mut_args(|arg| match arg.get_action() {
        // A repeated flag must not hide other errors; `given` reports it.
        ArgAction::Set => arg
            .value_parser(OsStringValueParser::new())
            .action(ArgAction::Append),
        ArgAction::SetTrue => {
            let id = arg.get_id().clone();
            arg.overrides_with(id)
        }
        _ => arg,
    });
    loop {
        let error = match raw.clone().try_get_matches_from(&arguments) {
            Ok(matches) => return Flags::Given(given(&raw, &matches, errors)),
            Err(error) => error,
        };
        if matches!(
            error.kind(),
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion
        ) {
            // The bare command shows neither defaults nor variables.
            let full = command
                .clone()
                .try_get_matches_from(&arguments)
                .err()
                .unwrap_or(error);
            return Flags::Print(full.render().to_string());
        }
        errors.other(one_line_message(&error));
        if !drop_unknown(&error, &mut arguments) {
            return Flags::Given(BTreeMap::new());
        }
    }
}

/// Parses one value alone. Returns whether it is valid.
pub(super) fn check(
    command: &Command,
    arg: &Arg,
    value: &OsStr,
    source: &str,
    errors: &mut ConfigErrors,
) -> bool {
    let id = arg.get_id().as_str();
    let parsed =
        bare(command).try_get_matches_from(command_line(command, &[(id, value.to_owned())]));
    if let Err(error) = &parsed {
        errors.add(
            id,
            format_args!("{} (from the {source})", one_line_message(error)),
        );
    }
    parsed.is_ok()
}

/// Builds the settings from values that passed `check`.
pub(super) fn build<S: FromArgMatches>(
    command: &Command,
    values: &[(&str, OsString)],
    errors: &mut ConfigErrors,
) -> Result<S, ConfigError> {
    // Defaults come from clap here; the environment has been looked at already.
    let command = command.clone().mut_args(|arg| arg.env(Resettable::Reset));
    let built = command
        .clone()
        .try_get_matches_from(command_line(&command, values))
        .and_then(|matches| S::from_arg_matches(&matches));
    built.map_err(|error| {
        errors.other(one_line_message(&error));
        ConfigError::new(one_line_message(&error))
    })
}

/// The command without required arguments, defaults and environment.
fn bare(command: &Command) -> Command {
    command.clone().mut_args(|arg| {
        arg.env(Resettable::Reset)
            .default_value(Resettable::Reset)
            .required(false)
    })
}

/// A command line that gives these values.
fn command_line(command: &Command, values: &[(&str, OsString)]) -> Vec<OsString> {
    let flags = values.iter().map(|(id, value)| {
        let mut flag = OsString::from(super::SettingNames::of(id).flag);
        flag.push("=");
        flag.push(value);
        flag
    });
    std::iter::once(command.get_name().into())
        .chain(flags)
        .collect()
}

fn given(
    command: &Command,
    matches: &clap::ArgMatches,
    errors: &mut ConfigErrors,
) -> BTreeMap<String, OsString> {
    let mut given = BTreeMap::new();
    for arg in command.get_arguments() {
        let id = arg.get_id().as_str();
        if matches.value_source(id) != Some(clap::parser::ValueSource::CommandLine) {
            continue;
        }
        let value = match arg.get_action() {
            ArgAction::Append => {
                let mut values = matches.get_many::<OsString>(id).unwrap_or_default();
                if values.len() > 1 {
                    errors.add(id, "is given more than once; give it once");
                }
                values.next_back().cloned()
            }
            _ => Some("true".into()),
        };
        given.extend(value.map(|value| (id.to_owned(), value)));
    }
    given
}

/// Removes an unknown argument, so that parsing can continue and find further errors.
fn drop_unknown(error: &clap::Error, arguments: &mut Vec<OsString>) -> bool {
    let (ErrorKind::UnknownArgument, Some(ContextValue::String(unknown))) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    else {
        return false;
    };
    let is_it = |argument: &OsString| {
        let text = argument.to_string_lossy();
        text == *unknown
            || text
                .strip_prefix(unknown.as_str())
                .is_some_and(|rest| rest.starts_with('='))
    };
    match arguments.iter().skip(1).position(is_it) {
        Some(at) => {
            arguments.remove(at + 1);
            true
        }
        None => false,
    }
}

/// clap's message in one line, without its usage lines.
fn one_line_message(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let lines = text.lines().take_while(|line| {
        !line.starts_with("Usage:") && !line.starts_with("For more information")
    });
    let parts: Vec<&str> = lines
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    let parts = parts.join("; ");
    parts.strip_prefix("error: ").unwrap_or(&parts).to_owned()
}
